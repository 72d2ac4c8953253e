//! Replaces a log by one that begins at a leader's snapshot: it is built beside the old one, and one meta record switches to
//! it.
//!
//! 1. jobs create the new generation's folder, its first segment, its producers, and the state machine's snapshot;
//! 2. a round writes the meta record that refers to all of it, and syncs it;
//! 3. the log is opened, and a job discards the old generation, or removes it if its records have been deleted.
//!
//! A crash before the record is durable leaves the old log as it was; after that the new one counts.

use caudal_broker_base::ids::{Index, Offset, PartitionId, ReplicaId, Term};
use caudal_broker_log::{Discard, Job, JobDone, Jumped, MetaField, PartitionMeta, Provenance, paths};
use caudal_broker_node::{LogEvent, Now, producers_of, start_of, voters_of};
use caudal_proto::peer;

use super::discards::provenance_of;
use super::records::LogState;
use super::{OpenLog, Owner, Shard};

/// A log that is being replaced.
pub(super) struct RestartingLog {
    jumped: Jumped,
    meta: PartitionMeta,
    snapshot: Box<peer::Snapshot>,
    /// Whether the old log has records that the partition still has.
    has_records: bool,
    /// How many jobs are not done.
    jobs: usize,
    /// The disk had no room for one of them: all are tried again once a second.
    no_room: bool,
    /// That has happened at least once.
    has_lacked_room: bool,
    /// The round that writes the record, once it was sent.
    recorded: Option<u64>,
}

impl RestartingLog {
    /// The replica that the log belongs to.
    pub(super) fn replica(&self) -> ReplicaId {
        ReplicaId(self.meta.replica_id)
    }

    pub(super) fn has_lacked_room(&self) -> bool {
        self.has_lacked_room
    }

    /// What is known about the old log.
    pub(super) fn provenance(&self) -> Provenance {
        provenance_of(&self.meta)
    }

    /// The log's record if the restart is given up: the old one, unless the new one is already being written.
    pub(super) fn into_meta(self, partition: PartitionId) -> PartitionMeta {
        let what = MetaField::Jumped(Box::new(self.jumped));
        let change = caudal_broker_log::MetaChange { partition, what };
        let jumped = self.recorded.and_then(|_| PartitionMeta::after(Some(self.meta.clone()), &change).ok());
        jumped.unwrap_or(self.meta)
    }
}

impl Shard {
    /// Begins to build the log that a leader's snapshot describes.
    pub(super) fn restart_log(
        &mut self,
        partition: PartitionId,
        term: Term,
        vote: u64,
        snapshot: Box<peer::Snapshot>,
    ) {
        let Some(open) = self.logs.take_open(&partition) else { return };
        let OpenLog { log, meta, .. } = open;
        let first_kept = log.start().next_offset.max(Offset(snapshot.log_start));
        let has_records = log.last().2 > first_kept && !partition.topic.holds_state();
        drop(log);
        self.touched.remove(&partition);
        self.unmarked.remove(&partition);
        self.repairs.remove(partition);
        let jumped = Jumped {
            start: start_of(&snapshot, meta.generation + 1),
            voters: voters_of(&snapshot),
            applied: Index(snapshot.voters_index).max(Index(snapshot.index)),
            term,
            vote,
            snapshot: (Index(snapshot.state_index), Term(snapshot.state_term)),
        };
        let mut restarting = RestartingLog {
            jumped,
            meta,
            snapshot,
            has_records,
            jobs: 0,
            no_room: false,
            has_lacked_room: false,
            recorded: None,
        };
        self.build(partition, &mut restarting);
        self.logs.set(partition, LogState::Restarting(Box::new(restarting)));
    }

    fn build(&mut self, partition: PartitionId, restarting: &mut RestartingLog) {
        let start = restarting.jumped.start;
        let producers = producers_of(&restarting.snapshot).unwrap_or_default();
        self.job(Owner::Restart(partition), Job::Create { partition, start, producers });
        restarting.jobs = 1;
        let (index, term) = restarting.jumped.snapshot;
        if index > Index(0) {
            let data = restarting.snapshot.state.clone();
            self.job(Owner::Restart(partition), Job::Snapshot { partition, index, term, data });
            restarting.jobs = 2;
        }
    }

    /// Handles a finished job of a restart. After the last one the record is written.
    pub(super) fn restart_job_done(&mut self, partition: PartitionId, done: &JobDone) {
        let Some(restarting) = self.logs.restarting_mut(&partition) else { return };
        restarting.jobs -= 1;
        restarting.no_room |= matches!(done, JobDone::NoSpace);
        restarting.has_lacked_room |= restarting.no_room;
        if restarting.jobs == 0 && !restarting.no_room {
            restarting.recorded = Some(self.rounds + 1);
            let what = MetaField::Jumped(Box::new(restarting.jumped.clone()));
            self.change(partition, what);
        }
    }

    /// Tries again to build logs that the disk had no room for.
    pub(super) fn restart_again(&mut self) {
        for partition in self.logs.changing() {
            if self.logs.restarting_mut(&partition).is_some_and(|it| it.jobs == 0 && it.no_room)
                && let Some(mut restarting) = self.logs.take_restarting(&partition)
            {
                restarting.no_room = false;
                self.build(partition, &mut restarting);
                self.logs.set(partition, LogState::Restarting(Box::new(restarting)));
            }
        }
    }

    /// Called after each round: opens the logs whose record it wrote.
    pub(super) fn restarts_done(&mut self, now: Now, number: u64) {
        for partition in self.logs.changing() {
            let recorded = self.logs.restarting_mut(&partition).and_then(|it| it.recorded);
            if recorded.is_none_or(|at| at > number) {
                continue;
            }
            let Some(RestartingLog { jumped, meta, has_records, .. }) = self.logs.take_restarting(&partition)
            else {
                continue;
            };
            let (generation, before) = (meta.generation, meta.snapshot_index);
            let provenance = provenance_of(&meta);
            let what = MetaField::Jumped(Box::new(jumped));
            match PartitionMeta::after(Some(meta), &caudal_broker_log::MetaChange { partition, what }) {
                Ok(meta) => {
                    if has_records {
                        self.discard(partition, Discard::Generation(generation), provenance);
                    } else {
                        self.job(Owner::Nobody, Job::RemoveGeneration { partition, generation });
                    }
                    if before > 0 && before != meta.snapshot_index {
                        let home = paths::partition_home(&self.root, partition);
                        let files = vec![paths::snapshot_path(&home, Index(before))];
                        self.job(Owner::Nobody, Job::Remove { partition, files, lasting: false });
                    }
                    self.open_again(now, partition, meta);
                }
                Err(error) => self.log_event(now, partition, LogEvent::OpenFailed(error.to_string())),
            }
        }
    }
}
