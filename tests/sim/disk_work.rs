//! The work that a simulated broker's shards have sent to its disk threads. Any part of it may complete first.

use std::collections::VecDeque;

use caudal_broker::limits::JOURNAL_BLOCK_BYTES_MAX;
use caudal_broker::log::{Disk, Fatal, Job, Round};
use caudal_broker::node::Now;
use caudal_broker::shard::{DirectSync, Shard, SyncPriority};

#[derive(Default)]
pub(crate) struct DiskWork {
    rounds: VecDeque<(usize, Round)>,
    direct_syncs: Vec<(usize, DirectSync)>,
    paced_syncs: Vec<(usize, DirectSync)>,
    jobs: VecDeque<(usize, Vec<Job>)>,
    pub(crate) direct_syncs_hang: bool,
    pub(crate) jobs_hang: bool,
    /// The journal takes only tiny writes, as it does on a saturated disk.
    pub(crate) is_saturated: bool,
    /// How many logs each list of jobs creates, and removes.
    pub(crate) made: Vec<usize>,
    pub(crate) removed: Vec<usize>,
    pub(crate) index_jobs: u64,
}

/// Which of the waiting work completes.
#[derive(Clone, Copy)]
pub(crate) struct Part {
    /// Otherwise only the first one.
    pub(crate) all_rounds: bool,
    /// One bit for each direct sync.
    pub(crate) direct_syncs: u64,
    pub(crate) jobs: bool,
}

impl Part {
    pub(crate) const ALL: Part = Part { all_rounds: true, direct_syncs: u64::MAX, jobs: true };
}

impl DiskWork {
    /// Takes what a shard has for the disk at the end of a pass.
    pub(crate) fn take_from(&mut self, now: Now, number: usize, shard: &mut Shard) {
        self.rounds.extend(shard.take_round(now).map(|round| (number, round)));
        self.paced_syncs.extend(shard.take_paced_sync(now).map(|sync| (number, sync)));
        self.direct_syncs.extend(shard.take_direct_syncs().into_iter().map(|sync| (number, sync)));
        let Some(jobs) = shard.take_jobs() else { return };
        let count = |of: fn(&Job) -> bool| jobs.iter().filter(|job| of(job)).count();
        self.made.push(count(|job| matches!(job, Job::Create { .. })));
        self.removed.push(count(|job| matches!(job, Job::RemoveLog { .. })));
        self.index_jobs += count(|job| matches!(job, Job::Index(_))) as u64;
        self.jobs.push_back((number, jobs));
    }

    pub(crate) fn jobs(&self) -> impl Iterator<Item = &Job> {
        self.jobs.iter().flat_map(|(_, jobs)| jobs)
    }

    pub(crate) fn direct_syncs(&self) -> usize {
        self.direct_syncs.len()
    }

    pub(crate) fn priorities(&self) -> Vec<SyncPriority> {
        self.direct_syncs.iter().map(|(_, sync)| sync.priority()).collect()
    }

    /// Whether nothing waits, except for paced syncs.
    pub(crate) fn is_empty(&self) -> bool {
        self.rounds.is_empty() && self.direct_syncs.is_empty() && self.jobs.is_empty()
    }

    pub(crate) fn run(
        &mut self,
        now: Now,
        part: Part,
        disk: &mut Disk,
        shards: &mut [Shard],
    ) -> Result<(), Fatal> {
        let job_lists = if part.jobs && !self.jobs_hang { self.jobs.len() } else { 0 };
        for (shard, jobs) in self.jobs.drain(..job_lists) {
            shards[shard].jobs_done(now, &disk.job_runner().run(jobs)?)?;
        }

        let count = if part.all_rounds { self.rounds.len() } else { self.rounds.len().min(1) };
        let (numbers, rounds): (Vec<usize>, Vec<Round>) = self.rounds.drain(..count).unzip();
        if !rounds.is_empty() {
            let budget = if self.is_saturated { 0 } else { JOURNAL_BLOCK_BYTES_MAX };
            for (shard, done) in numbers.into_iter().zip(disk.commit(rounds, budget)?) {
                shards[shard].round_done(now, done)?;
            }
        }

        for (at, (shard, sync)) in std::mem::take(&mut self.direct_syncs).into_iter().enumerate() {
            if self.direct_syncs_hang || (part.direct_syncs >> (at % 64)) & 1 == 0 {
                self.direct_syncs.push((shard, sync));
            } else {
                shards[shard].direct_sync_done(now, sync.run()?)?;
            }
        }
        Ok(())
    }

    /// Completes the oldest direct sync, even if the others hang.
    pub(crate) fn run_oldest_sync(&mut self, now: Now, shards: &mut [Shard]) -> Result<(), Fatal> {
        let (shard, sync) = self.direct_syncs.remove(0);
        shards[shard].direct_sync_done(now, sync.run()?)
    }

    pub(crate) fn run_paced(&mut self, now: Now, shards: &mut [Shard]) -> Result<(), Fatal> {
        for (shard, sync) in std::mem::take(&mut self.paced_syncs) {
            shards[shard].direct_sync_done(now, sync.run()?)?;
        }
        Ok(())
    }
}
