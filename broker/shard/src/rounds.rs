//! Sends rounds to the disk thread, and handles their completion.
//!
//! A round has only what is quick: meta changes, releases, and writes that the journal can take. Other segments are
//! [synced directly](super::direct_syncs), and [jobs](super::jobs) run after their round.

use caudal_broker_base::by_partition::PartitionSet;
use caudal_broker_base::ids::{PartitionId, ReplicaId};
use caudal_broker_log::{Committed, Fatal, Job, MetaChange, Round, SyncFile};
use caudal_broker_node::{LogEvent, Now};

use super::direct_syncs::{Stage, SyncPriority};
use super::opening::created_field;
use super::outputs::note;
use super::{Owner, Shard};

/// The round that is at the disk.
pub(super) struct InFlight {
    number: u64,
    /// They may begin when it is complete.
    pub(super) jobs: Vec<(Owner, Job)>,
    /// Logs that have a plan in it.
    pub(super) logs: PartitionSet,
    /// Logs that have none, and may wait for its meta changes.
    bystanders: Vec<PartitionId>,
    /// Replicas whose creation it records.
    pub(super) created: Vec<(PartitionId, ReplicaId)>,
}

impl Shard {
    /// The next round; `None` while another one is at the disk, or if it would be empty. Direct syncs and jobs may be due
    /// afterwards in either case.
    pub fn take_round(&mut self, now: Now) -> Option<Round> {
        if self.in_flight.is_some() {
            return None;
        }
        let created = self.record_created_logs();
        let mut round = std::mem::take(&mut self.gathering);
        let mut owners = std::mem::take(&mut self.owners);

        let mut logs = PartitionSet::default();
        let mut bystanders = Vec::new();
        while let Some(partition) = self.touched.pop_first() {
            if self.add_plan(now, partition, &mut round) {
                logs.insert(partition);
                owners.resize(round.jobs.len(), Owner::Log(partition));
            } else {
                bystanders.push(partition);
            }
        }

        let jobs = owners.into_iter().zip(round.take_jobs()).collect();
        if round.is_empty() && created.is_empty() {
            // Whatever the jobs depend on was in an earlier round.
            self.jobs.extend(jobs);
            return None;
        }
        round.number = self.next_round();
        self.in_flight = Some(InFlight { number: round.number, jobs, logs, bystanders, created });
        self.node.set_round_running(true);
        Some(round)
    }

    /// Adds the records of the logs whose files have been created. Returns their replicas.
    fn record_created_logs(&mut self) -> Vec<(PartitionId, ReplicaId)> {
        let mut created = Vec::new();
        for partition in self.logs.changing() {
            let Some(creating) = self.logs.creating_mut(&partition).filter(|it| it.made) else { continue };
            if creating.recorded.is_none() {
                self.gathering.meta.push(MetaChange { partition, what: created_field(creating) });
            }
            created.push((partition, creating.replica));
        }
        created
    }

    /// Adds a log's plan to the round, or begins it elsewhere. Returns whether the round has it.
    fn add_plan(&mut self, now: Now, partition: PartitionId, round: &mut Round) -> bool {
        let Some(open) = self.logs.get_mut(&partition) else { return false };
        let earlier_changes = round.meta.len();
        match &mut open.stage {
            Stage::Synced(rest) => {
                round.releases.append(&mut rest.releases);
                round.meta.append(&mut rest.meta);
                round.sync.append(&mut rest.sync);
                round.jobs.append(&mut rest.jobs);
                open.stage = Stage::Idle;
            }
            _ if open.config.is_paced() => {
                self.paced_due.insert(partition);
                return false;
            }
            // The end of its plan shows whether it has more to do.
            Stage::Syncing { .. } | Stage::RemovingFiles => return false,
            Stage::Idle if open.log.needs_direct_sync() => {
                let priority = if open.log.has_journaled_writes() {
                    SyncPriority::Occasional
                } else {
                    SyncPriority::Normal
                };
                let mut plan = Round::default();
                open.log.plan(now.wall_ms, &mut plan);
                self.sync_directly(partition, plan, priority);
                return false;
            }
            Stage::Idle => open.log.plan(now.wall_ms, round),
        }
        for change in &round.meta[earlier_changes..] {
            note(&mut open.meta, change);
        }
        true
    }

    /// Handles the end of the round at the disk. Flush, effects and the next round follow.
    ///
    /// # Errors
    /// A write failed: the process must stop.
    pub fn round_done(&mut self, now: Now, done: Committed) -> Result<(), Fatal> {
        let Some(mut in_flight) = self.in_flight.take_if(|in_flight| in_flight.number == done.number) else {
            return Ok(());
        };
        self.node.set_round_running(false);
        self.jobs.extend(in_flight.jobs);

        // These plans are not complete yet.
        for sync in done.declined {
            in_flight.logs.remove(&sync.partition);
            in_flight.bystanders.push(sync.partition);
            if self.logs.get(&sync.partition).is_some() {
                let partition = sync.partition;
                let plan = Round { sync: vec![sync], ..Round::default() };
                self.sync_directly(partition, plan, SyncPriority::Normal);
            }
        }
        for sync in &done.journaled {
            if !self.is_in_place(sync) {
                in_flight.logs.remove(&sync.partition);
                in_flight.bystanders.push(sync.partition);
            }
        }

        for (partition, replica) in in_flight.created {
            self.created(now, partition, replica);
        }
        self.restarts_done(now, done.number);
        self.take_overs_done(now, done.number);
        for partition in in_flight.logs.iter() {
            self.plan_done(now, partition)?;
        }
        for partition in in_flight.bystanders {
            self.tell_durable(now, partition);
        }
        self.recover_waiting_logs(now);
        Ok(())
    }

    /// Checks a journaled segment before its writes are acknowledged. If it is missing, the next round restores it.
    fn is_in_place(&mut self, sync: &SyncFile) -> bool {
        let Some(open) = self.logs.get_mut(&sync.partition) else { return true };
        open.log.note_journaled();
        if !sync.is_missing() {
            return true;
        }
        open.stage = Stage::Synced(Box::new(Round { sync: vec![sync.without_copy()], ..Round::default() }));
        self.touched.insert(sync.partition);
        false
    }

    /// Reports what has become durable of a partition's entries and meta changes.
    fn tell_durable(&mut self, now: Now, partition: PartitionId) {
        let Some(open) = self.logs.get_mut(&partition) else { return };
        let (synced, number) = (open.log.synced(), self.rounds - u64::from(self.in_flight.is_some()));
        let mut persisted = None;
        while let Some(done) =
            open.unsynced.pop_front_if(|unsynced| unsynced.last <= synced && unsynced.meta_round <= number)
        {
            // The last one stands for all before it.
            persisted = Some(LogEvent::Persisted { incarnation: done.incarnation, ready: done.ready });
        }
        let mut kept = Vec::new();
        while let Some((_, applied)) = open.confs.pop_front_if(|(round, _)| *round <= number) {
            kept.push(LogEvent::ConfKept(applied));
        }
        for event in persisted.into_iter().chain(kept) {
            self.log_event(now, partition, event);
        }
    }

    /// Handles the end of a log's plan, unless that has to wait for jobs.
    pub(super) fn plan_done(&mut self, now: Now, partition: PartitionId) -> Result<(), Fatal> {
        let Some(open) = self.logs.get_mut(&partition) else { return Ok(()) };
        if open.log.plan_awaits_jobs() {
            open.stage = Stage::RemovingFiles;
            self.tell_durable(now, partition);
            return Ok(());
        }
        open.stage = Stage::Idle;
        open.log.plan_done()?;
        let start = open.log.start();
        let moved = std::mem::replace(&mut open.start, start) != start;
        self.tell_durable(now, partition);
        if moved {
            self.log_event(now, partition, LogEvent::Began(start));
        }
        self.log_advanced(now, partition);
        Ok(())
    }

    /// Follows up on a plan or a job, after which the log may have written waiting entries, found no space for them,
    /// or sealed a segment.
    pub(super) fn log_advanced(&mut self, now: Now, partition: PartitionId) {
        let Some(open) = self.logs.get_mut(&partition) else { return };
        let rolled = open.log.sequence() != open.sequence;
        if open.log.has_work() && !open.waits_for_pace() {
            self.touched.insert(partition);
        }
        self.unmarked.insert(partition);
        self.tell_written(now, partition);
        self.tell_of_full(now, partition);
        if rolled {
            self.look_at_segments(now, partition);
        }
    }
}
