//! Queues the jobs of completed rounds for the job thread, and handles their results.
//!
//! Jobs run in the order in which they were queued, so those of one partition never overtake each other. A shard has one list at
//! the job thread at a time, and handles its results before a later job can change the same files.

use std::collections::VecDeque;

use caudal_broker_base::ids::{Index, PartitionId, ReplicaId};
use caudal_broker_log::{Fatal, Job, JobDone, MetaField, paths};
use caudal_broker_node::{LogEvent, NO_ROOM_FOR_LOG, Now};

use super::direct_syncs::Stage;
use super::{Owner, Shard};
use crate::limits::JOBS_AT_ONCE;

#[derive(Default)]
pub(super) struct JobQueue {
    waiting: VecDeque<(Owner, Job)>,
    running: Vec<(Owner, PartitionId)>,
}

impl JobQueue {
    /// Adds jobs whose round is complete.
    pub(super) fn extend(&mut self, jobs: Vec<(Owner, Job)>) {
        self.waiting.extend(jobs);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.running.is_empty()
    }
}

impl Shard {
    /// The next jobs; `None` while others are running, or if there are none.
    pub fn take_jobs(&mut self) -> Option<Vec<Job>> {
        let JobQueue { waiting, running } = &mut self.jobs;
        if !running.is_empty() || waiting.is_empty() {
            return None;
        }
        let mut jobs = Vec::new();
        for (owner, job) in waiting.drain(..waiting.len().min(JOBS_AT_ONCE)) {
            running.push((owner, job.partition()));
            jobs.push(job);
        }
        Some(jobs)
    }

    /// How many jobs have not begun, such as logs to create or remove.
    pub fn waiting_jobs(&self) -> usize {
        let in_round = self.in_flight.as_ref().map_or(0, |round| round.jobs.len());
        self.gathering.jobs.len() + in_round + self.jobs.waiting.len()
    }

    /// Whether a job or a round may still change a partition's files, so that its log cannot be recovered yet.
    pub(super) fn has_pending_work(&self, partition: PartitionId) -> bool {
        let in_round = self.in_flight.iter().flat_map(|round| &round.jobs);
        let queued = in_round.chain(&self.jobs.waiting).map(|(_, job)| job);
        self.in_flight.as_ref().is_some_and(|round| round.logs.contains(&partition))
            || queued.chain(&self.gathering.jobs).any(|job| job.partition() == partition)
            || self.jobs.running.iter().any(|(_, running)| *running == partition)
    }

    pub(super) fn has_job_of(&self, wanted: Owner) -> bool {
        let in_round = self.in_flight.iter().flat_map(|round| &round.jobs);
        self.owners.contains(&wanted)
            || in_round.chain(&self.jobs.waiting).any(|(owner, _)| *owner == wanted)
            || self.jobs.running.iter().any(|(owner, _)| *owner == wanted)
    }

    /// Handles the results of the jobs from [`Shard::take_jobs`], in their order.
    ///
    /// # Errors
    /// A write failed: the process must stop.
    ///
    /// # Panics
    /// These are not their results.
    pub fn jobs_done(&mut self, now: Now, results: &[JobDone]) -> Result<(), Fatal> {
        let running = std::mem::take(&mut self.jobs.running);
        assert_eq!(running.len(), results.len(), "invariant: each job has one result");
        for ((owner, _), result) in running.into_iter().zip(results) {
            match owner {
                Owner::Log(partition) => self.log_job_done(now, partition, result)?,
                Owner::Create(partition, replica) => self.create_done(now, partition, replica, result),
                Owner::Snapshot(partition) => self.snapshot_done(now, partition, result),
                Owner::Restart(partition) => self.restart_job_done(partition, result),
                Owner::Install(partition, number) => self.repair_job_done(now, partition, number, result),
                Owner::Discarded(partition) => self.discard_job_done(partition),
                Owner::Unfinished(_) | Owner::Nobody => {}
            }
        }
        self.recover_waiting_logs(now);
        Ok(())
    }

    fn log_job_done(&mut self, now: Now, partition: PartitionId, result: &JobDone) -> Result<(), Fatal> {
        // If the log was closed, its successor opens only after this job.
        let Some(open) = self.logs.get_mut(&partition) else { return Ok(()) };
        open.log.job_done(result)?;
        if matches!(open.stage, Stage::RemovingFiles) {
            return self.plan_done(now, partition);
        }
        self.log_advanced(now, partition);
        Ok(())
    }

    fn create_done(&mut self, now: Now, partition: PartitionId, replica: ReplicaId, job: &JobDone) {
        let creating = self.logs.creating_mut(&partition).filter(|creating| creating.replica == replica);
        let Some(creating) = creating else { return };
        match job {
            JobDone::Done => creating.made = true,
            JobDone::NoSpace => {
                creating.no_room = true;
                if !std::mem::replace(&mut creating.told, true) {
                    let why = NO_ROOM_FOR_LOG.to_owned();
                    self.log_event(now, partition, LogEvent::OpenFailed(why));
                }
            }
        }
    }

    /// Tries again to create logs that the disk had no room for.
    pub(super) fn create_again(&mut self) {
        for partition in self.logs.changing() {
            let Some(creating) = self.logs.creating_mut(&partition).filter(|it| it.no_room) else { continue };
            creating.no_room = false;
            let replica = creating.replica;
            let start = creating.start;
            self.job(
                Owner::Create(partition, replica),
                Job::Create { partition, start, producers: Vec::new() },
            );
        }
    }

    fn snapshot_done(&mut self, now: Now, partition: PartitionId, job: &JobDone) {
        let Some(snapshot) = self.snapshots.remove(&partition) else { return };
        let done = matches!(job, JobDone::Done);
        if done {
            self.change(partition, MetaField::Snapshot { index: snapshot.index, term: snapshot.term });
            if snapshot.before > Index(0) {
                let home = paths::partition_home(&self.root, partition);
                let files = vec![paths::snapshot_path(&home, snapshot.before)];
                self.job(Owner::Nobody, Job::Remove { partition, files, lasting: false });
            }
            let start = self.logs.get(&partition).map(|open| open.meta.start().log_start).unwrap_or_default();
            self.set_log_start(partition, start, snapshot.cut);
        }
        self.log_event(now, partition, LogEvent::SnapshotDone { index: snapshot.index, done });
    }
}
