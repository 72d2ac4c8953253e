//! The kinds of faults, and those that affect processes, clocks and the network.

pub(crate) mod budget;
pub(crate) mod damage;
mod episodes;
mod handovers;
mod severe;
pub(crate) mod stored_log;

use caudal_broker::node::Input;
use caudal_broker::shard::{Shard, ShardInput};
use caudal_harness::lying_fs::{self, Crash, Op};

use crate::agreement::partitions;
use crate::hosts::node;
use crate::runner::Runner;
use crate::runner::scenario::{Durability, Scenario, WorkloadKind};
use crate::world::World;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    Crash,
    Shutdown,
    /// The power fails in the middle of one of the next disk operations.
    PowerCut,
    /// All brokers crash at once.
    Blackout,
    /// Most machines lose power while a memory topic shows records that are not synced.
    BlackoutBeforeSync,
    FailedSync,
    FailedWrite,
    FullDisk,
    StalledDisk,
    Pause,
    CutLink,
    WrongClock,
    Handover,
    /// A leader hands over to a broker that dies, while the topics change.
    FailedHandover,
    /// Replicas move, and brokers join, drain and leave.
    Operator,
    /// A log is deleted, truncated or has its files swapped.
    LostLog,
    LostMetaLog,
    LostJournal,
    /// One bit changes in the meta log and in the journal, which a start corrects.
    FlippedBit,
    /// A lone broker loses the log or the snapshot of its control partition.
    LostControl,
    /// A lone broker loses the last entry of its control log.
    ShortControl,
    /// Flipped bits, or zeroed or unreadable sectors, below the durable mark.
    BadSector,
    /// The same on both sides of the log start, in a segment that begins earlier than those of the other replicas.
    TrimmedBadSector,
    /// Bad sectors in neighbouring entries on all replicas at once.
    ScatteredBadSectors,
    /// A bad sector among the entries that a running leader could not commit.
    UncommittedBadSector,
    /// An old bad sector, and one above the durable mark, in entries that only one other replica has.
    BadTail,
    /// A file that the cleaner has written changes or vanishes. Its workload injects this.
    BadCleanFile,
    /// The oldest segments are deleted on several brokers or on all, and perhaps different later ones.
    DeletedFiles,
    /// Brokers start with damage on full disks, which may stay full when the faults end.
    DamageOnFullDisks,
    /// A broker starts with damage after a graceful shutdown, while another one is down.
    DamageAfterShutdown,
    /// The same entry is damaged on all replicas. In such a run, the other faults may destroy last copies too.
    LastCopies,
}

/// Each kind with its usual weight.
pub(crate) const FAULTS: [(Fault, u64); 27] = [
    (Fault::Crash, 4),
    (Fault::Shutdown, 1),
    (Fault::PowerCut, 4),
    (Fault::Blackout, 1),
    (Fault::BlackoutBeforeSync, 6),
    (Fault::FailedSync, 2),
    (Fault::FailedWrite, 1),
    (Fault::FullDisk, 2),
    (Fault::StalledDisk, 1),
    (Fault::Pause, 1),
    (Fault::CutLink, 3),
    (Fault::WrongClock, 2),
    (Fault::Handover, 3),
    (Fault::FailedHandover, 2),
    (Fault::Operator, 1),
    (Fault::LostLog, 2),
    (Fault::LostMetaLog, 1),
    (Fault::LostJournal, 1),
    (Fault::FlippedBit, 1),
    (Fault::LostControl, 1),
    (Fault::ShortControl, 1),
    (Fault::BadSector, 5),
    (Fault::TrimmedBadSector, 1),
    (Fault::ScatteredBadSectors, 4),
    (Fault::UncommittedBadSector, 2),
    (Fault::BadTail, 1),
    (Fault::BadCleanFile, 1),
];

/// The kinds that combine damage with something else, with their usual weights.
pub(crate) const SEVERE_FAULTS: [(Fault, u64); 4] = [
    (Fault::LastCopies, 4),
    (Fault::DeletedFiles, 6),
    (Fault::DamageOnFullDisks, 3),
    (Fault::DamageAfterShutdown, 2),
];

impl Fault {
    /// Whether the guarantees cover this fault in a scenario, which has chosen among the kinds before it.
    pub(crate) fn applies_to(self, scenario: &Scenario) -> bool {
        let Scenario { brokers, durability, workload, .. } = *scenario;
        // An unsynced record may be on only one disk.
        let is_synced = durability == Durability::Synced;
        let keeps_copies = scenario.keeps_copies();
        let may_destroy = scenario.has(Fault::LastCopies);
        match self {
            Fault::Crash | Fault::Shutdown | Fault::Blackout | Fault::FullDisk | Fault::FlippedBit => true,
            Fault::PowerCut | Fault::FailedSync | Fault::FailedWrite => {
                durability != Durability::MemoryWithoutPowerCuts
            }
            Fault::BlackoutBeforeSync => matches!(durability, Durability::Memory | Durability::Changing),
            Fault::StalledDisk | Fault::Pause | Fault::CutLink | Fault::WrongClock => brokers > 1,
            Fault::Handover | Fault::FailedHandover => brokers > 1,
            Fault::Operator => brokers > 3,
            Fault::LostLog => (brokers > 1 && is_synced) || may_destroy,
            // Guarantee 4: only the meta log knows that a topic was once paced, and so must still skip offsets after a power cut.
            Fault::LostMetaLog => is_synced || (brokers == 1 && durability != Durability::Changing),
            Fault::LostJournal | Fault::BadTail => brokers == 3 && is_synced,
            // Guarantee 4: without both, nothing says that a topic is paced.
            Fault::LostControl | Fault::ShortControl => {
                brokers == 1 && (is_synced || !scenario.has(Fault::LostMetaLog))
            }
            Fault::BadSector | Fault::DeletedFiles | Fault::DamageOnFullDisks => keeps_copies || may_destroy,
            Fault::TrimmedBadSector => keeps_copies,
            Fault::DamageAfterShutdown => brokers == 3 && is_synced,
            // Only these checks can excuse single records.
            Fault::LastCopies => workload == WorkloadKind::Records && is_synced,
            Fault::ScatteredBadSectors => keeps_copies && scenario.bad_disk.is_none(),
            Fault::UncommittedBadSector => brokers == 3 && is_synced,
            Fault::BadCleanFile => keeps_copies && workload == WorkloadKind::Compaction,
        }
    }
}

impl Runner<'_> {
    /// Some faults have several stages, between which the workload continues.
    pub(crate) fn inject(&mut self, fault: Fault) {
        let scenario = self.scenario;
        let world = self.world();
        let at = world.faults.below(world.hosts.len() as u64) as usize;
        let disk = scenario.bad_disk.unwrap_or(at);
        tracing::info!("fault: {fault:?} on host {at}, or damage on host {disk}");
        match fault {
            Fault::Crash => world.crash(at),
            Fault::Shutdown => _ = world.shut_down(at),
            Fault::PowerCut | Fault::FailedSync | Fault::FailedWrite => world.plan_disk_failure(at, fault),
            Fault::Blackout => world.black_out(),
            Fault::BlackoutBeforeSync => world.cut_power_before_sync(),
            Fault::FullDisk => {
                let fs = &world.hosts[at].fs;
                fs.set_quota(Some(fs.used() + world.faults.below(200_000)));
            }
            Fault::StalledDisk => world.stall_disk(at),
            Fault::Pause => world.hosts[at].paused = true,
            Fault::CutLink => world.cut_link(at),
            Fault::WrongClock => world.set_clock(at),
            Fault::Handover => world.transfer_some_leaderships(at),
            Fault::FailedHandover => self.fail_handover(at),
            Fault::Operator => world.operate(),
            Fault::LostLog => world.lose_log(disk),
            Fault::LostMetaLog => world.lose_meta_log(disk),
            Fault::LostJournal => world.lose_journal(disk),
            Fault::FlippedBit => world.flip_shared_files(at),
            Fault::LostControl => world.lose_control(scenario.has(Fault::LostMetaLog)),
            Fault::ShortControl => self.shorten_control_log(),
            Fault::BadSector => self.damage_sectors(disk),
            Fault::TrimmedBadSector => self.damage_trimmed_segment(disk),
            Fault::ScatteredBadSectors => self.damage_all_replicas(),
            Fault::UncommittedBadSector => self.damage_uncommitted_entries(disk),
            Fault::BadTail => self.damage_tail(disk),
            Fault::BadCleanFile => {}
            Fault::DeletedFiles => world.delete_old_files(disk),
            Fault::DamageOnFullDisks => self.damage_on_full_disks(disk),
            Fault::DamageAfterShutdown => self.damage_after_shutdown(disk),
            Fault::LastCopies => world.damage_last_copies(at),
        }
    }
}

impl World {
    /// Ends a lasting fault, if there is one of the chosen kind.
    pub(crate) fn relieve(&mut self) {
        let at = self.faults.below(self.hosts.len() as u64) as usize;
        match self.faults.below(7) {
            0..3 => self.hosts[at].fs.set_quota(None),
            3 => self.resume(),
            4 => self.network.heal(),
            5 => self.reconnect(),
            // A scrub is slow, so a reader or a replica usually meets the damage first.
            _ if self.faults.once_in(4) => self.scrub_damaged_logs(at),
            _ => {}
        }
    }

    fn plan_disk_failure(&mut self, at: usize, fault: Fault) {
        let soon = 1 + self.faults.below(12);
        let host = &mut self.hosts[at];
        host.planned = true;
        match fault {
            Fault::PowerCut => host.fs.cut_after(soon),
            Fault::FailedWrite => host.fs.fail(Op::Write, "", soon, lying_fs::Fault::Io),
            _ => {
                // In a cluster, a replica with unreadable blocks is replaced, which only the budget of damage may cause.
                host.fs.set_failed_unreadable(self.founders == 1);
                match soon % 3 {
                    0 => host.fs.fail_writeback(".log"),
                    _ => host.fs.fail(Op::Sync, "", soon / 3, lying_fs::Fault::Io),
                }
            }
        }
    }

    /// A graceful shutdown, which is cut short if the broker does not drain in time. Returns whether it completed.
    fn shut_down(&mut self, at: usize) -> bool {
        if !self.is_working(at) {
            return false;
        }
        self.tell(at, &|| ShardInput::Machine(Input::Stop));
        let rounds = 2 + self.faults.below(8) as usize;
        self.exchange(rounds);
        self.round_trip(at);
        let broker = self.hosts[at].broker.as_mut();
        let is_complete = broker
            .is_some_and(|broker| broker.shards.iter().all(Shard::is_drained) && broker.close().is_ok());
        self.coverage.counts.add("graceful shutdowns", u64::from(is_complete));
        self.crash(at);
        is_complete
    }

    fn black_out(&mut self) {
        if !self.power_cuts || self.faults.once_in(3) {
            return self.crash_all();
        }
        for at in 0..self.hosts.len() {
            self.crash_as(at, Crash::PowerDies);
        }
    }

    /// Only one disk stalls at a time, so that another broker can take over.
    fn stall_disk(&mut self, at: usize) {
        if self.hosts.iter().any(|host| host.slow_until > self.steps) {
            return;
        }
        self.hosts[at].slow_until = self.steps + 100 + self.faults.below(400);
        let leads = partitions().into_iter().any(|id| self.probe(at, id).is_some_and(|probe| probe.leads));
        self.coverage.counts.add("stalled leaders", u64::from(leads));
    }

    fn cut_link(&mut self, at: usize) {
        let other = self.other_host(at);
        self.network.cut(at, other, self.faults.once_in(2));
        if self.faults.once_in(2) {
            self.tell(other, &|| ShardInput::Machine(Input::PeerDown(node(at))));
        }
    }

    pub(crate) fn other_host(&mut self, at: usize) -> usize {
        let hosts = self.hosts.len();
        (at + 1 + self.faults.below(hosts as u64 - 1) as usize) % hosts
    }

    /// Whether a broker runs, and no failure of its disk is planned.
    fn is_working(&self, at: usize) -> bool {
        let host = &self.hosts[at];
        host.broker.is_some() && !host.paused && !host.planned
    }
}
