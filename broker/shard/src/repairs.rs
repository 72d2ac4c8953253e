//! Damaged stretches of logs, repaired one at a time for each log.
//!
//! 1. the rest of the stretch is searched for readable entries, on another thread;
//! 2. other replicas are asked, one after the other, for the entries that are missing here;
//! 3. the segment is built anew beside the old one, on another thread, and checked against the chain value at its end;
//! 4. a job puts it in the place of the damaged one.
//!
//! Readers wait meanwhile. A repair only restores: entries that no replica has stay missing until a [recovery] gives them up.

mod failures;
mod fetching;
mod history;
mod last_resort;
mod later_start;
mod lending;
mod peer_check;
mod quarantine;
mod recovery;
mod reporting;
mod state;
mod verdict;
mod verification;

use std::io;

use caudal_broker_base::ids::{Index, NodeId, PartitionId, ReplicaId};
use caudal_broker_base::mark;
use caudal_broker_log::{Built, Job, JobDone, Progress, Provenance, Rebuild, Stretch};
use caudal_broker_node::{LogEvent, Now, producers_of};
use caudal_proto::peer;

use self::fetching::Fetch;
use self::history::History;
pub(super) use self::last_resort::lend_discarded;
pub(super) use self::lending::Lending;
pub(super) use self::peer_check::PeerCheck;
pub(super) use self::reporting::offsets;
pub(super) use self::state::Repairs;
use self::state::Waiting;
use self::verdict::Wait;
pub(super) use self::verification::ByteCounter;
use super::reading::Work;
use super::{Owner, Shard, ShardEffect};
use crate::limits::{REPAIR_AGAIN_TICKS, REPAIR_RETRY_TICKS};

/// A step of a repair.
#[derive(Debug)]
pub enum RepairStep {
    /// A read found damage.
    Found { partition: PartitionId },
    /// Work on another thread is done.
    Worked { partition: PartitionId, number: u64, progress: io::Result<Box<Progress>> },
    /// The response to another replica has been read; `None` if that failed.
    Lent { partition: PartitionId, to: ReplicaId, wanted: peer::Entries, message: Option<Box<peer::Message>> },
}

/// A repair under way.
struct Repair {
    number: u64,
    stretch: Stretch,
    /// The replica that sent the last entries. It is asked first for those up to this index.
    source: Option<(ReplicaId, Index)>,
    /// Set if the stretch begins at another replica's log start.
    start: Option<Box<peer::Snapshot>>,
    history: History,
}

impl Repair {
    fn new(number: u64, stretch: Stretch) -> Repair {
        Repair { number, stretch, source: None, start: None, history: History::default() }
    }
}

/// What a repair waits for.
enum Waits {
    /// Work on another thread.
    Work,
    /// Entries of another replica.
    Entries(Fetch),
    /// The job that writes the producers before an adopted start.
    Producers(Built),
    /// The job that installs the new segment.
    Place(Built),
}

impl Shard {
    /// Called once a second: begins waiting repairs, and goes on without replicas that do not respond.
    pub(super) fn look_for_damage(&mut self, now: Now) {
        self.repairs.forget_idle();
        let mut all = self.repairs.matching(|state| state.reported.is_some() || state.running.is_some());
        for (partition, open) in self.logs.iter() {
            if open.log.is_damaged() || open.log.has_damaged_clean_files() {
                all.insert(*partition);
            }
        }
        self.expire_failures();
        self.report_repairs(now, &all);
        for partition in all {
            match &self.repairs.state(partition).running {
                Some((_, Waits::Entries(fetch))) if fetch.due <= self.ticks => self.ask_next(now, partition),
                Some(_) => {}
                None => self.begin_repair(now, partition),
            }
            if !self.repairs.is_busy(partition) {
                self.look_at_failure(now, partition);
            }
            // Without a running repair, the first commit and the repair may wait for each other.
            if self.repairs.state(partition).running.is_none() && self.is_blocked_leader(partition) {
                mark!("quarantine: damage keeps a new leader from committing");
                self.begin_quarantine(now, partition);
            }
            self.note_stall(partition);
            self.tell_damage(partition);
        }
    }

    /// A ready leader in that situation keeps serving reads, so it must report its wait. Otherwise no recovery would be accepted.
    fn note_stall(&mut self, partition: PartitionId) {
        let open = self.logs.get(&partition).filter(|open| open.meta.can_be_quarantined(partition));
        let is_stalled = !self.repairs.is_busy(partition) && self.node.is_stalled_by_damage(partition);
        let index = open.filter(|_| is_stalled).and_then(|open| open.log.damaged_indexes().first().copied());

        let wait = &mut self.repairs.state(partition).wait;
        match index {
            Some(index) => {
                _ = wait.get_or_insert(Waiting { reason: Wait::Stalled, index, since: self.ticks })
            }
            None => _ = wait.take_if(|wait| wait.reason == Wait::Stalled),
        }
    }

    /// Whether a new leader needs a repair for its first commit, and can leave Raft for it.
    fn is_blocked_leader(&self, partition: PartitionId) -> bool {
        let Some(open) = self.logs.get(&partition) else { return false };
        open.log.is_damaged()
            && open.meta.can_be_quarantined(partition)
            && self.node.is_blocked_by_damage(partition)
    }

    /// Handles a step of a repair.
    pub(super) fn repair_step(&mut self, now: Now, step: RepairStep) {
        match step {
            RepairStep::Found { partition } => {
                self.begin_repair(now, partition);
                self.look_at_cleaning(now, partition);
            }
            RepairStep::Worked { partition, number, progress } => {
                self.repairs.state(partition).is_cancelled = false;
                if let Some((repair, _)) = self.repairs.take(partition, number) {
                    self.worked(now, partition, repair, progress.map(|progress| *progress));
                }
            }
            RepairStep::Lent { partition, to, wanted, message } => {
                self.lent(now, partition, (to, wanted), message)
            }
        }
    }

    pub(super) fn repair_message(&mut self, now: Now, partition: PartitionId, message: peer::Message) {
        match message.wanted {
            Some(wanted) => self.lend(now, partition, &message, wanted),
            None if self.repairs.is_reopening(partition) => {}
            None => {
                if !self.note_peer_state(partition, &message)
                    && !self.discards.note_peer_state(partition, &message)
                {
                    self.fetched(now, partition, message);
                }
            }
        }
    }

    /// Begins with the first damaged stretch of a log, unless a repair is under way there.
    fn begin_repair(&mut self, now: Now, partition: PartitionId) {
        if self.repairs.is_busy(partition) {
            return;
        }
        let is_final = self.is_closed_sole_replica(partition);
        let Some(open) = self.logs.get_mut(&partition) else { return };
        let probe = self.node.probe(partition);
        if probe.is_none() && !open.log.is_quarantined() {
            let lost = if is_final { open.log.give_up_all() } else { Vec::new() };
            return self.tell_lost(partition, &lost);
        }
        let found = open.log.damaged_stretch(probe.map_or(Index(0), |probe| probe.commit), self.ticks);
        if open.log.has_work() {
            self.touched.insert(partition);
        }
        let Some(stretch) = found else { return };
        let first_damaged = open.log.damaged_indexes().first().copied().unwrap_or_default();
        // The new file has the same name as that of an earlier attempt.
        if self.repairs.state(partition).is_cancelled || self.has_job_of(Owner::Unfinished(partition)) {
            return;
        }
        let repair = Repair::new(self.repairs.next_number(), stretch);
        // A replica that has not applied the trim yet would send entries for which this disk has no space.
        match self.latest_start(partition).filter(|start| start.index >= first_damaged.0) {
            Some(start) => self.adopt_start(now, partition, repair, None, start),
            None => self.start_attempt(partition, repair),
        }
        self.tell_damage(partition);
    }

    /// A closed replica is not repaired. If there is no other, it still serves reads, which must not wait.
    pub(super) fn is_closed_sole_replica(&self, partition: PartitionId) -> bool {
        if self.node.probe(partition).is_some() || self.repairs.is_reopening(partition) {
            return false;
        }
        let peers = self.node.repair_peers(partition);
        peers.up.is_empty() && !peers.is_any_down
    }

    fn start_attempt(&mut self, partition: PartitionId, repair: Repair) {
        let producers = repair.start.as_deref().and_then(producers_of);
        self.work_on(partition, Work::Repair { number: repair.number, stretch: repair.stretch, producers });
        self.repairs.run(partition, repair, Waits::Work);
    }

    fn worked(
        &mut self,
        now: Now,
        partition: PartitionId,
        mut repair: Repair,
        progress: io::Result<Progress>,
    ) {
        let stretch = repair.stretch;
        let Some(open) = self.logs.get(&partition) else { return };
        match progress {
            Ok(Progress::Lacks(rebuild, run)) => {
                let fetch = Fetch::new(self.repairs.next_request(now), rebuild, run, self.ticks);
                self.repairs.run(partition, repair, Waits::Entries(fetch));
                self.ask_next(now, partition);
            }
            Ok(Progress::Built(built)) => match &repair.start {
                Some(start) => {
                    self.job(Owner::Install(partition, repair.number), open.producers_job(partition, start));
                    self.repairs.run(partition, repair, Waits::Producers(built));
                }
                None => self.install(partition, repair, built),
            },
            Ok(Progress::Whole) => {
                open.log.is_whole(&stretch);
                self.repairs.state(partition).failure = None;
                self.mended(now, partition);
            }
            Ok(Progress::Differs(rebuild)) => {
                if repair.history.reject_contradicted(rebuild.first_unconfirmed()) {
                    mark!("repair: the checksum chain rejects another replica's entries");
                    return self.start_attempt(partition, Repair { source: None, ..repair });
                }
                self.remove_unfinished(partition, &rebuild);
                let error = io::Error::other("the remaining entries of the segment do not match the log");
                self.repair_failed(now, partition, &stretch, error);
            }
            Err(error) => self.repair_failed(now, partition, &stretch, error),
        }
    }

    fn install(&mut self, partition: PartitionId, repair: Repair, built: Built) {
        let Some(open) = self.logs.get(&partition) else { return };
        if open.log.is_quarantined() {
            // This may be the active segment, whose frames may get other positions than the journal has.
            self.gathering.releases.push(partition);
        }
        let job =
            Job::Install { partition, generation: open.meta.generation, sequence: repair.stretch.sequence() };
        // Before the new start is recorded, because a start after a crash deletes the segments below it.
        if let Some(start) = repair.start.as_ref().filter(|start| start.next_offset > start.log_start) {
            let what = open.log.entries_before(&repair.stretch);
            self.discard(partition, what, Provenance::Committed(Index(start.index)));
        }
        self.job(Owner::Install(partition, repair.number), job);
        self.repairs.run(partition, repair, Waits::Place(built));
    }

    pub(super) fn repair_job_done(&mut self, now: Now, partition: PartitionId, number: u64, done: &JobDone) {
        let Some((repair, waits)) = self.repairs.take(partition, number) else { return };
        let Some(open) = self.logs.get_mut(&partition) else { return };
        if matches!((done, &waits), (JobDone::Done, Waits::Place(_))) {
            self.repairs.state(partition).failure = None;
        }
        match (done, waits) {
            (JobDone::Done, Waits::Producers(built)) => self.install(partition, repair, built),
            (JobDone::Done, Waits::Place(built)) if open.log.reopens_after_repair() => {
                open.log.index_installed(&repair.stretch, &built);
                if let Some(start) = &repair.start {
                    self.record_start(partition, &repair.stretch, start);
                }
                self.tell_installed(partition, &repair.stretch, &built);
                self.reopen_after_repair(now, partition, &repair.stretch);
            }
            (JobDone::Done, Waits::Place(built)) => {
                open.log.installed(&repair.stretch, &built);
                self.tell_installed(partition, &repair.stretch, &built);
                self.mended(now, partition);
            }
            _ => self.repair_failed(now, partition, &repair.stretch, io::ErrorKind::StorageFull.into()),
        }
    }

    fn remove_unfinished(&mut self, partition: PartitionId, rebuild: &Rebuild) {
        if let Some(file) = rebuild.unfinished() {
            self.job(
                Owner::Unfinished(partition),
                Job::Remove { partition, files: vec![file], lasting: false },
            );
        }
    }

    /// A running state machine has the effects of its damaged commands in memory, so it needs no copy of them.
    fn replace_with_snapshot(&mut self, now: Now, partition: PartitionId, stretch: &Stretch) {
        let Some(open) = self.logs.get(&partition) else { return };
        mark!("repair: a snapshot replaces damaged commands");
        open.log.put_off(stretch, self.ticks + REPAIR_RETRY_TICKS);
        let last = stretch.last_index();
        if last.0 <= open.meta.snapshot_index {
            self.set_log_start(partition, open.log.start().log_start, last);
        } else {
            self.log_event(now, partition, LogEvent::SnapshotWanted(last));
        }
    }

    /// The damaged records of a sole voter are lost, unless their file is restored.
    fn give_up(&mut self, now: Now, partition: PartitionId, stretch: &Stretch) {
        let Some(open) = self.logs.get(&partition) else { return };
        let lost = open.log.give_up(stretch, self.ticks + REPAIR_AGAIN_TICKS);
        self.repairs.state(partition).wait = None;
        self.tell_lost(partition, &lost);
        self.mended(now, partition);
    }

    /// Makes requests that wait for damaged records try again.
    fn mended(&mut self, now: Now, partition: PartitionId) {
        self.effects.push_back(ShardEffect::Mended { partition });
        // Begins with the next stretch, if there is one.
        self.begin_repair(now, partition);
        self.tell_damage(partition);
    }

    /// Tries repairs again when another broker comes up: it may have what the others lack.
    pub(super) fn try_repairs_again(&mut self, peer: NodeId) {
        let damaged = self.logs.iter().filter(|(_, open)| open.log.is_damaged());
        damaged.for_each(|(_, open)| open.log.try_repairs_again());

        for (partition, state) in self.repairs.iter_mut() {
            if let Some((_, Waits::Entries(fetch))) = &mut state.running {
                // A start corrects a byte of a header, so that broker may now have an entry that it has reported as damaged.
                fetch.forget_responses(|replica| self.node.home_of(partition, replica) == Some(peer));
                fetch.end_pause(self.ticks);
            }
        }
    }
}
