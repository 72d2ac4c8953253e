//! Everything that a seed chooses before its run begins.
//!
//! Each run has only some kinds of faults, at its own rates ("swarm testing"). With all kinds in every run, frequent ones would
//! undo the states that rare ones need.

use crate::copies::Copies;
use crate::faults::{FAULTS, Fault, SEVERE_FAULTS};
use crate::guarded::Rule;
use crate::remedies::setbacks::Setbacks;
use crate::rng::Rng;
use crate::world::World;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WorkloadKind {
    Records,
    Transactions,
    Queues,
    Compaction,
    Tiering,
    Import,
    Guarded,
}

/// Each workload with its share of the seeds.
const WORKLOADS: [(WorkloadKind, u64); 6] = [
    (WorkloadKind::Records, 7),
    (WorkloadKind::Transactions, 3),
    (WorkloadKind::Queues, 2),
    (WorkloadKind::Compaction, 3),
    (WorkloadKind::Tiering, 3),
    (WorkloadKind::Import, 1),
];

/// Lower seeds have no [`SEVERE_FAULTS`]: the fixed tests use them, and planted bugs rely on the course of those runs.
pub(crate) const FIRST_SEVERE_SEED: u64 = 1_000_000;

/// All seeds from here on have the workload `Guarded`, and no lower one has. A share of all seeds would change the other runs.
pub(crate) const FIRST_GUARDED_SEED: u64 = 2_000_000_000_000_000;

/// Each number of brokers with its share of the seeds.
const SIZES: [(usize, u64); 3] = [(1, 2), (3, 7), (5, 1)];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Durability {
    Synced,
    /// A memory topic whose machines never lose power, so that it may lose no record.
    MemoryWithoutPowerCuts,
    Memory,
    /// The topic's owner keeps changing it.
    Changing,
}

#[derive(Debug, Clone)]
pub(crate) struct Scenario {
    pub(crate) seed: u64,
    pub(crate) workload: WorkloadKind,
    pub(crate) brokers: usize,
    pub(crate) durability: Durability,
    pub(crate) follower_fetching: bool,
    /// A partition has room for only a few uncommitted batches, so that others wait.
    pub(crate) has_little_memory: bool,
    /// Logs write an index file after every few batches.
    pub(crate) indexes_often: bool,
    /// Segments are rolled by age, so replicas get different boundaries. Some workloads always do that.
    pub(crate) rolls_by_age: bool,
    /// The size at which the meta log is rewritten.
    pub(crate) meta_bytes: u64,
    pub(crate) steps: u64,
    /// The average distance between two faults.
    pub(crate) steps_per_fault: u64,
    /// The average distance between two attempts to end a lasting fault.
    pub(crate) steps_per_relief: u64,
    /// The host whose disk suffers all damage; `None` if any disk can.
    pub(crate) bad_disk: Option<usize>,
    /// The kinds of faults, with their weights.
    pub(crate) faults: Vec<(Fault, u64)>,
    /// Whether outputs and disks are hashed, which is slow.
    pub(crate) is_hashed: bool,
    /// Only set to test the checks of the workload `Guarded`.
    pub(crate) omitted_rule: Option<Rule>,
}

impl Scenario {
    pub(crate) fn new(seed: u64) -> Scenario {
        let mut rng = Rng::new(seed, "scenario");
        let workload =
            if seed < FIRST_GUARDED_SEED { rng.weighted(&WORKLOADS) } else { WorkloadKind::Guarded };
        let brokers = if workload == WorkloadKind::Import { 3 } else { rng.weighted(&SIZES) };
        let is_records = workload == WorkloadKind::Records;
        let durability = rng.weighted(&[
            (Durability::Synced, 10),
            (Durability::MemoryWithoutPowerCuts, u64::from(brokers > 1)),
            (Durability::Memory, if workload == WorkloadKind::Queues { 0 } else { 2 }),
            (Durability::Changing, u64::from(is_records)),
        ]);
        // The steps of the records workload are much smaller than those of the others.
        let scale = if is_records && brokers > 1 { 2 } else { 1 };
        let mut scenario = Scenario {
            seed,
            workload,
            brokers,
            durability,
            follower_fetching: brokers > 1 && rng.once_in(5),
            has_little_memory: Rng::new(seed, "memory").once_in(6),
            indexes_often: rng.once_in(5),
            rolls_by_age: rng.once_in(2),
            meta_bytes: rng.pick(&[4096, 16_384, 65_536]),
            steps: scale * rng.weighted(&[(250, 4), (500, 3), (1000, 1)]),
            steps_per_fault: scale * rng.pick(&[20, 40, 80]),
            steps_per_relief: scale * rng.pick(&[5, 15, 40]),
            bad_disk: rng.once_in(2).then(|| rng.below(brokers as u64) as usize),
            faults: Vec::new(),
            is_hashed: false,
            omitted_rule: None,
        };
        while scenario.faults.is_empty() {
            let tenths = rng.pick(&[2, 5, 8]);
            for (fault, weight) in FAULTS {
                // Moves are the main reason to have five brokers.
                let tenths = if fault == Fault::Operator { 7 } else { tenths };
                if fault.applies_to(&scenario) && rng.below(10) < tenths {
                    scenario.faults.push((fault, weight * rng.pick(&[1, 2, 4])));
                }
            }
        }
        if seed >= FIRST_SEVERE_SEED {
            scenario.add_severe_faults();
        }
        scenario
    }

    fn add_severe_faults(&mut self) {
        let mut rng = Rng::new(self.seed, "severe faults");
        for (fault, weight) in SEVERE_FAULTS {
            let tenths = if fault == Fault::LastCopies { 8 } else { 5 };
            if fault.applies_to(self) && rng.below(10) < tenths {
                self.faults.push((fault, weight * rng.pick(&[1, 2, 4])));
            }
        }
        // A log needs several segments to lose one.
        self.rolls_by_age |= self.has(Fault::DeletedFiles) || self.has(Fault::DamageAfterShutdown);
        if !self.has(Fault::LastCopies) {
            return;
        }

        // Without these files, nothing says which entries a disk had synced.
        self.faults.retain(|(fault, _)| !matches!(fault, Fault::LostMetaLog | Fault::LostJournal));
        self.bad_disk = None;
        // Lone brokers and moves can have these too now.
        for (fault, weight) in [(Fault::BadSector, 8), (Fault::LostLog, 2)] {
            if !self.has(fault) && rng.once_in(2) {
                self.faults.push((fault, weight));
            }
        }
    }

    /// Whether another replica can keep a copy of what is damaged. A move may drop that one before the damage is noticed.
    pub(crate) fn keeps_copies(&self) -> bool {
        self.brokers > 1 && !self.has(Fault::Operator)
    }

    pub(crate) fn has(&self, fault: Fault) -> bool {
        self.faults.iter().any(|(kind, _)| *kind == fault)
    }

    /// About how often a fault is attempted.
    pub(crate) fn expected_count(&self, fault: Fault) -> u64 {
        let total: u64 = self.faults.iter().map(|(_, weight)| weight).sum();
        let weight = self.faults.iter().find(|(kind, _)| *kind == fault).map_or(0, |(_, weight)| *weight);
        self.steps / self.steps_per_fault * weight / total
    }

    pub(crate) fn kinds_of_faults(&self) -> impl Iterator<Item = Fault> {
        self.faults.iter().map(|(kind, _)| *kind)
    }

    /// Whether the bad disk is damaged once more after the other faults have ended.
    pub(super) fn tests_availability(&self) -> bool {
        self.workload == WorkloadKind::Records && self.brokers == 3 && self.has(Fault::BadSector)
    }

    pub(super) fn choose_fault(&self, rng: &mut Rng) -> Fault {
        rng.weighted(&self.faults)
    }

    /// A severe fault is preferred, because its effects then remain for the operator.
    pub(super) fn choose_last_fault(&self, rng: &mut Rng) -> Fault {
        let mut severe = self.faults.clone();
        severe.retain(|(fault, _)| SEVERE_FAULTS.iter().any(|(kind, _)| kind == fault));
        if severe.is_empty() || rng.once_in(3) { self.choose_fault(rng) } else { rng.weighted(&severe) }
    }

    /// Whether a broker is damaged after a graceful shutdown once more, after the other faults have ended.
    pub(super) fn tests_shutdown(&self) -> bool {
        self.workload == WorkloadKind::Records
            && self.has(Fault::DamageAfterShutdown)
            && self.seed.is_multiple_of(2)
    }

    /// The world before any broker has started.
    pub(super) fn world(&self) -> World {
        let mut world = World::new(self.seed, self.brokers);
        world.memory = self.durability != Durability::Synced;
        world.power_cuts = self.durability != Durability::MemoryWithoutPowerCuts;
        world.switches_durability = self.durability == Durability::Changing;
        world.follower_fetching = self.follower_fetching;
        world.indexes_often = self.indexes_often;
        world.meta_bytes = self.meta_bytes;
        world.damage.has_one_bad_disk = self.bad_disk.is_some();
        world.copies = self.has(Fault::LastCopies).then(Copies::default);
        world.rolls_often = self.has(Fault::DeletedFiles);
        world.traced = self.is_hashed;
        if self.seed >= FIRST_SEVERE_SEED {
            world.operator.setbacks = Setbacks::new(self.seed);
        }
        if self.has_little_memory {
            world.shard_memory.uncommitted_bytes = 1024;
        }
        if self.rolls_by_age {
            world.settings.push(("segment.ms", "1000"));
        }
        world
    }
}
