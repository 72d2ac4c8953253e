//! One seeded run: a workload takes its steps while faults are injected, and then the cluster must heal.

mod availability;
pub(crate) mod fixed;
pub(crate) mod healing;
mod narrator;
mod panics;
pub(crate) mod scenario;

use self::healing::Healing;
use self::narrator::Narrator;
use self::scenario::{Scenario, WorkloadKind};
use crate::coverage::Counts;
use crate::faults::Fault;
use crate::key_indexes::KeyIndexes;
use crate::trace::Digest;
use crate::world::World;
use crate::{compaction, guarded, import, queues, records, tiering, transactions};

/// The clients of one feature, and their checks.
pub(crate) trait Workload {
    /// The cluster that the clients use.
    fn cluster(&mut self) -> &mut dyn Healing;

    /// One action of a client, or some work of the broker on host `at`, which may be down or paused.
    fn step(&mut self, at: usize);

    /// Called after each step: the clients handle their responses, and the checks run.
    fn observe(&mut self);
}

#[derive(Default)]
pub(crate) struct Outcome {
    /// Empty if the run has passed.
    pub(crate) violations: Vec<String>,
    /// Only meaningful if the scenario is hashed.
    pub(crate) digest: Digest,
    pub(crate) counts: Counts,
}

pub(crate) struct Runner<'a> {
    pub(crate) scenario: &'a Scenario,
    workload: Box<dyn Workload>,
    key_indexes: Option<KeyIndexes>,
    narrator: Narrator,
}

/// Runs a scenario. Any panic is a violation, even one that a broker has caught.
pub(crate) fn run(scenario: &Scenario) -> Outcome {
    let (outcome, panics) = panics::record(|| Runner::new(scenario).run());
    let mut outcome = outcome.unwrap_or_default();
    outcome.violations.splice(0..0, panics);
    outcome
}

impl Runner<'_> {
    fn new(scenario: &Scenario) -> Runner<'_> {
        let world = scenario.world();
        let workload: Box<dyn Workload> = match scenario.workload {
            WorkloadKind::Records => Box::new(records::Records::new(world)),
            WorkloadKind::Transactions => Box::new(transactions::workload(world)),
            WorkloadKind::Queues => Box::new(queues::chaos::Chaos::new(world, scenario)),
            WorkloadKind::Compaction => Box::new(compaction::chaos::Chaos::new(world, scenario)),
            WorkloadKind::Tiering => Box::new(tiering::workload(world)),
            WorkloadKind::Import => Box::new(import::Importers::new(world)),
            WorkloadKind::Guarded => Box::new(guarded::clients::Clients::new(world, scenario.omitted_rule)),
        };
        Runner { scenario, workload, key_indexes: KeyIndexes::new(scenario), narrator: Narrator::default() }
    }

    pub(crate) fn world(&mut self) -> &mut World {
        self.workload.cluster().world()
    }

    fn run(mut self) -> Outcome {
        let scenario = self.scenario;
        self.world().network.faulty = true;
        while self.world().steps < scenario.steps && self.world().wrong.is_empty() {
            self.step();
            // The last step always has a fault, whose effects no later one can hide.
            let world = self.world();
            if world.steps == scenario.steps {
                let fault = scenario.choose_last_fault(&mut world.faults);
                self.inject(fault);
            } else if world.faults.once_in(scenario.steps_per_fault) {
                let fault = scenario.choose_fault(&mut world.faults);
                self.inject(fault);
            } else if scenario.has(Fault::BlackoutBeforeSync) && world.faults.once_in(50) {
                // Its moment is short, so it needs more attempts than other faults.
                world.cut_power_before_sync();
            }
        }

        let cluster = self.workload.cluster();
        healing::end_faults(cluster);
        // While replicas move or disks are full, any broker can be needed for a majority.
        if scenario.keeps_copies() && !cluster.world().hosts.iter().any(|host| host.stays_full) {
            healing::require_progress_of_majority(cluster);
        }
        if let Some(at) = scenario.bad_disk.filter(|_| scenario.tests_availability()) {
            healing::settle(cluster, "without a restart");
            availability::require_commits_despite_damage(cluster, at);
        }
        if scenario.tests_shutdown() {
            healing::settle(cluster, "without a restart");
            availability::require_leaders_after_shutdown(cluster);
        }
        healing::heal(cluster);

        let world = cluster.world();
        for at in 0..world.hosts.len() {
            world.hash_disk(at);
        }
        world.coverage.counts.add("leaders", world.agreement.leaders());
        Outcome {
            violations: std::mem::take(&mut world.wrong),
            digest: std::mem::take(&mut world.trace).digest(),
            counts: std::mem::take(&mut world.coverage.counts),
        }
    }

    /// Continues the workload without new faults, for so many tenths of a second.
    pub(crate) fn advance(&mut self, ticks: u64) {
        let until = self.world().ticks + ticks;
        while self.world().ticks < until && self.world().wrong.is_empty() {
            self.step();
        }
    }

    fn step(&mut self) {
        let world = self.workload.cluster().world();
        world.steps += 1;
        let _span = tracing::info_span!("step", n = world.steps).entered();
        let at = world.rng.below(world.hosts.len() as u64) as usize;
        let host = &world.hosts[at];
        let may_start = host.broker.is_none() && host.down_until <= world.steps;
        if may_start && (world.founders == 1 || world.rng.once_in(6)) {
            world.start(at);
        }
        if world.faults.once_in(self.scenario.steps_per_relief) {
            world.relieve();
        }
        if self.scenario.has(Fault::Operator) && world.faults.once_in(50) {
            world.operate();
        }

        self.workload.step(at);
        self.world().check_replicas();
        self.workload.observe();
        if let Some(key_indexes) = &mut self.key_indexes {
            key_indexes.step(self.workload.cluster().world(), at);
        }
        self.narrator.report(self.workload.cluster().world());
    }
}
