//! Bounds what a start has to scan after a crash: while the shard's logs have too many bytes that no durable index file describes,
//! those with the most write one.

use std::cmp::Reverse;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_log::{Entry, FRAME_HEADER_BYTES, IndexingStep, Round};

use super::{Owner, Shard};
use crate::limits::{INDEX_JOBS_MAX, SECOND_TICKS, UNINDEXED_BYTES_MAX, UNINDEXED_BYTES_PER_LOG};

pub(super) struct Indexing {
    /// This shard's share of [`UNINDEXED_BYTES_MAX`].
    budget: u64,
    /// What each log may have without counting against the budget.
    free_per_log: u64,
    jobs_max: usize,
    /// The logs are counted only when this exceeds the budget, so an idle shard does not visit them.
    estimate: u64,
    running: Vec<PartitionId>,
    /// After a job has found the disk full, none begins before this tick.
    paused_until: u64,
}

impl Indexing {
    pub(super) fn new(shards: u32) -> Indexing {
        Indexing {
            budget: UNINDEXED_BYTES_MAX / u64::from(shards),
            free_per_log: UNINDEXED_BYTES_PER_LOG,
            jobs_max: INDEX_JOBS_MAX.div_ceil(shards as usize).max(2),
            estimate: 0,
            running: Vec::new(),
            paused_until: 0,
        }
    }

    pub(super) fn add(&mut self, entries: &[Entry]) {
        let bytes: usize = entries.iter().map(|entry| FRAME_HEADER_BYTES + entry.payload.len()).sum();
        self.estimate = self.estimate.saturating_add(bytes as u64);
    }

    /// For changes other than appends, such as a roll or a log that has been opened.
    pub(super) fn count_again(&mut self) {
        self.estimate = u64::MAX;
    }
}

impl Shard {
    /// Replaces the budget with one that the small logs of a simulation reach.
    pub fn limit_unindexed_bytes(&mut self, bytes: u64) {
        self.indexing.budget = bytes;
        self.indexing.free_per_log = 0;
    }

    /// Called on every tick.
    pub(super) fn index_logs(&mut self) {
        for partition in std::mem::take(&mut self.indexing.running) {
            self.continue_indexing(partition);
        }
        let Indexing { budget, free_per_log, jobs_max, estimate, paused_until, .. } = self.indexing;
        if estimate <= budget || self.indexing.running.len() >= jobs_max || self.ticks < paused_until {
            return;
        }
        let mut backlogs = Vec::new();
        for (partition, open) in self.logs.iter() {
            let bytes = open.log.unindexed_bytes().saturating_sub(free_per_log);
            if bytes > 0 && !open.log.is_indexing() {
                backlogs.push((Reverse(bytes), *partition));
            }
        }
        backlogs.sort_unstable();
        let mut total: u64 = backlogs.iter().map(|(Reverse(bytes), _)| bytes).sum();
        for (Reverse(bytes), partition) in backlogs {
            if total <= budget || self.indexing.running.len() >= jobs_max {
                break;
            }
            // A log that cannot be indexed, because it is damaged for example, must not make all others write their files.
            total -= bytes;
            if self.logs.get_mut(&partition).is_some_and(|open| open.log.begin_indexing()) {
                self.continue_indexing(partition);
            }
        }
        self.indexing.estimate = total;
    }

    fn continue_indexing(&mut self, partition: PartitionId) {
        let Some(open) = self.logs.get_mut(&partition) else { return };
        let mut work = Round::default();
        match open.log.continue_indexing(&mut work) {
            IndexingStep::NeedsMark => {
                self.touched.insert(partition);
            }
            IndexingStep::Running => {
                work.meta.into_iter().for_each(|change| self.change(partition, change.what));
                work.jobs.into_iter().for_each(|job| self.job(Owner::Nobody, job));
            }
            IndexingStep::Ended => return self.indexing.count_again(),
            IndexingStep::Failed => {
                self.indexing.paused_until = self.ticks + SECOND_TICKS;
                return self.indexing.count_again();
            }
        }
        self.indexing.running.push(partition);
    }
}
