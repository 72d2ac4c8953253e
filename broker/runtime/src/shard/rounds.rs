//! Sends rounds to the disk thread, and handles their completion.

use caudal_broker_base::by_partition::PartitionSet;
use caudal_broker_base::ids::{Index, PartitionId, ReplicaId};
use caudal_broker_log::{Fatal, Job, JobDone, MetaField, Round, RoundDone, paths};
use caudal_broker_node::{LogEvent, NO_ROOM_FOR_LOG, Now};

use super::opening::created_field;
use super::outputs::note;
use super::paced::Stage;
use super::{InFlight, Owner, Shard};
use crate::limits::{LOGS_MADE_AT_ONCE, LOGS_REMOVED_AT_ONCE};

impl Shard {
    /// The next round; `None` while another one is at the disk, or if there is nothing to do.
    pub fn take_round(&mut self, now: Now) -> Option<Round> {
        if self.in_flight.is_some() {
            return None;
        }
        let mut created = Vec::new();
        for partition in self.logs.changing() {
            let Some(creating) = self.logs.creating_mut(&partition).filter(|it| it.made) else { continue };
            if creating.recorded.is_none() {
                self.gathering
                    .meta
                    .push(caudal_broker_log::MetaChange { partition, what: created_field(creating) });
            }
            created.push((partition, creating.replica));
        }
        let mut round = std::mem::take(&mut self.gathering);
        let mut owners = std::mem::take(&mut self.owners);
        let in_use = |partition: PartitionId| self.logs.get(&partition).is_some();
        (self.gathering.jobs, self.owners) = put_off(&mut round.jobs, &mut owners, in_use);
        let (mut logs, mut paced) = (PartitionSet::default(), Vec::new());
        while let Some(partition) = self.touched.pop_first() {
            let Some(open) = self.logs.get_mut(&partition) else { continue };
            let before = round.meta.len();
            match &mut open.stage {
                Stage::Idle if !open.config.is_paced() => open.log.plan(now.wall_ms, &mut round),
                Stage::Idle | Stage::Syncing(_) => {
                    self.paced_due.insert(partition);
                    paced.push(partition);
                    continue;
                }
                Stage::Synced(rest) => {
                    round.releases.append(&mut rest.releases);
                    round.meta.append(&mut rest.meta);
                    round.sync.append(&mut rest.sync);
                    round.jobs.append(&mut rest.jobs);
                    open.stage = Stage::Idle;
                }
            }
            logs.insert(partition);
            owners.resize(round.jobs.len(), Owner::Log(partition));
            for change in &round.meta[before..] {
                note(&mut open.meta, change);
            }
        }
        if round.is_empty() && created.is_empty() {
            return None;
        }
        round.number = self.next_round();
        self.in_flight = Some(InFlight { number: round.number, owners, logs, paced, created });
        self.node.set_round_running(true);
        Some(round)
    }

    /// Handles the end of the round at the disk. Flush, effects and the next round follow.
    ///
    /// # Errors
    /// A write failed: the process must stop.
    pub fn round_done(&mut self, now: Now, done: RoundDone) -> Result<(), Fatal> {
        let Some(in_flight) = self.in_flight.take_if(|in_flight| in_flight.number == done.number) else {
            return Ok(());
        };
        self.node.set_round_running(false);
        for (partition, replica) in in_flight.created {
            self.created(now, partition, replica);
        }
        let mut of_logs: std::collections::BTreeMap<PartitionId, Vec<JobDone>> = Default::default();
        for (owner, job) in in_flight.owners.into_iter().zip(done.jobs) {
            match owner {
                Owner::Log(partition) => of_logs.entry(partition).or_default().push(job),
                Owner::Create(partition, replica) => self.create_done(now, partition, replica, &job),
                Owner::Snapshot(partition) => self.snapshot_done(now, partition, &job),
                Owner::Restart(partition) => self.restart_job_done(partition, &job),
                Owner::Install(partition, sequence) => self.installed(now, partition, sequence, &job),
                Owner::Nobody => {}
            }
        }
        self.restarts_done(now, done.number);
        self.take_overs_done(now, done.number);
        for partition in in_flight.logs.iter() {
            let jobs = of_logs.remove(&partition).unwrap_or_default();
            self.log_done(now, partition, &jobs)?;
        }
        in_flight.paced.into_iter().for_each(|partition| self.tell_durable(now, partition));
        self.take_over_all(now);
        Ok(())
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

    /// Handles the end of a log's plan.
    pub(super) fn log_done(
        &mut self,
        now: Now,
        partition: PartitionId,
        jobs: &[JobDone],
    ) -> Result<(), Fatal> {
        let Some(open) = self.logs.get_mut(&partition) else { return Ok(()) };
        open.log.round_done(jobs)?;
        let rolled = open.log.sequence() != open.sequence;
        if open.log.has_work() && !open.waits_for_pace() {
            self.touched.insert(partition);
        }
        let start = open.log.start();
        let moved = std::mem::replace(&mut open.start, start) != start;
        self.tell_durable(now, partition);
        if moved {
            self.log_event(now, partition, LogEvent::Began(start));
        }
        self.unmarked.insert(partition);
        self.tell_written(now, partition)?;
        if rolled {
            self.look_at_segments(now, partition);
        }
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
            let (replica, start) = (creating.replica, creating.start);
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

/// Moves jobs out of a long round into the next one: all shards wait for a round, and one pass opens all logs that it created.
fn put_off(
    jobs: &mut Vec<Job>,
    owners: &mut Vec<Owner>,
    in_use: impl Fn(PartitionId) -> bool,
) -> (Vec<Job>, Vec<Owner>) {
    let (mut removed, mut made) = (0, 0);
    let too_many = jobs.iter().position(|job| {
        removed += usize::from(matches!(job, Job::RemoveLog { .. }));
        made += usize::from(matches!(job, Job::Create { .. }));
        removed > LOGS_REMOVED_AT_ONCE || made > LOGS_MADE_AT_ONCE
    });
    let at = too_many.unwrap_or(jobs.len());
    // Later jobs may concern the same partitions, so they wait too. Jobs of open logs do not: later jobs of such a log must not
    // overtake them.
    let rest = jobs.split_off(at).into_iter().zip(owners.split_off(at));
    let (now, later): (Vec<_>, Vec<_>) = rest.partition(|(job, _)| in_use(job.partition()));
    for (job, owner) in now {
        jobs.push(job);
        owners.push(owner);
    }
    later.into_iter().unzip()
}

#[cfg(test)]
mod tests {
    use caudal_broker_base::ids::TopicId;

    use super::*;

    #[test]
    fn a_round_is_bounded_and_the_jobs_of_logs_in_use_wait_for_none() {
        let id = |partition| PartitionId { topic: TopicId::GROUPS, partition };
        let (many, used) = (LOGS_REMOVED_AT_ONCE as i32 + 2, id(-1));
        let remove = |partition| Job::RemoveLog { partition: id(partition) };
        let install = Job::Install { partition: used, generation: 1, sequence: 3 };
        let mut jobs: Vec<Job> = (0..many).map(remove).chain([install, remove(many)]).collect();
        let mut owners = vec![Owner::Nobody; jobs.len()];
        owners[many as usize] = Owner::Install(used, 7);
        let (later, _) = put_off(&mut jobs, &mut owners, |partition| partition == used);
        assert_eq!(jobs.len(), LOGS_REMOVED_AT_ONCE + 1);
        assert!(matches!(jobs.last(), Some(Job::Install { .. })));
        assert_eq!(owners.last(), Some(&Owner::Install(used, 7)));
        let later: Vec<PartitionId> = later.iter().map(Job::partition).collect();
        assert_eq!(later, [id(many - 2), id(many - 1), id(many)]);
    }
}
