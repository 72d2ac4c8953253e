//! Writes the index file of the active segment while the log runs, and syncs those of sealed segments.
//!
//! Recovery trusts the file only if the durable mark covers it, and otherwise scans the whole segment. So the log encodes the
//! file, waits until its mark has reached the last entry in it, and only then hands out the job.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;

use super::Log;
use crate::index_job::{IndexJob, IndexJobState};
use crate::limits::INDEX_SYNCS_PER_JOB_MAX;
use crate::{Job, MetaChange, MetaField, Round, Tip, footer};

#[derive(Default)]
pub(crate) struct Indexing {
    /// The number and size of each sealed segment whose index file may not be durable, the oldest first.
    unsynced: VecDeque<(u64, u64)>,
    attempt: Option<Attempt>,
}

/// Dropping it cancels its job, also when the whole log is dropped.
struct Attempt {
    /// `None` once it has been handed out.
    job: Option<IndexJob>,
    state: Arc<Mutex<IndexJobState>>,
    /// The newest sealed segment that the job covers; 0 if there is none.
    sealed_to: u64,
    /// The last entry in the new index file, and the position after its frame.
    active_to: Option<(Tip, u64)>,
}

/// The result of [`Log::continue_indexing`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IndexingStep {
    /// The log needs more rounds, until its durable mark has caught up.
    NeedsMark,
    Running,
    /// The job is done, or a truncation or a roll has made it obsolete.
    Ended,
    /// There was no disk space.
    Failed,
}

impl Drop for Attempt {
    fn drop(&mut self) {
        *self.state.lock() = IndexJobState::Cancelled;
    }
}

impl Indexing {
    /// Must be called before anything else writes or removes the index file of the active segment.
    pub(super) fn cancel(&mut self) {
        self.attempt = None;
    }

    pub(super) fn note_sealed(&mut self, sequence: u64, bytes: u64) {
        self.unsynced.push_back((sequence, bytes));
    }

    /// Keeps only the sealed segments that the log still has.
    pub(super) fn retain_sealed(&mut self, remains: impl Fn(u64) -> bool) {
        self.unsynced.retain(|(sequence, _)| remains(*sequence));
    }
}

impl Log {
    /// How many bytes of frames a start would have to scan after a power failure.
    pub fn unindexed_bytes(&self) -> u64 {
        let sealed: u64 = self.indexing.unsynced.iter().map(|(_, bytes)| bytes).sum();
        sealed + self.active.contents.end.saturating_sub(self.active.indexed_end)
    }

    /// Whether [`Log::continue_indexing`] has yet to report the end of an attempt.
    pub fn is_indexing(&self) -> bool {
        self.indexing.attempt.is_some()
    }

    /// Begins to lower [`Log::unindexed_bytes`]. Returns `false` if that is not possible now.
    pub fn begin_indexing(&mut self) -> bool {
        if self.is_indexing() || self.lost_end || self.cut.is_some() {
            return false;
        }
        let unsynced = &self.indexing.unsynced;
        let sealed: Vec<u64> =
            unsynced.iter().take(INDEX_SYNCS_PER_JOB_MAX).map(|(sequence, _)| *sequence).collect();
        let contents = &self.active.contents;
        let includes_active = sealed.len() == unsynced.len()
            && contents.end > self.active.indexed_end
            && self.lists_all_damage(contents);
        if sealed.is_empty() && !includes_active {
            return false;
        }
        let sequence = self.active.sequence;
        let active = includes_active.then(|| (sequence, footer::encode(&self.header(sequence), contents)));
        let state = Arc::new(Mutex::new(IndexJobState::Wanted));
        self.indexing.attempt = Some(Attempt {
            state: Arc::clone(&state),
            sealed_to: sealed.last().copied().unwrap_or(0),
            active_to: includes_active.then_some((contents.tip, contents.end)),
            job: Some(IndexJob { partition: self.partition, dir: self.dir.clone(), sealed, active, state }),
        });
        true
    }

    /// Must be called repeatedly after [`Log::begin_indexing`], until the attempt has ended or failed. Once, it adds a job to
    /// `round`. That is no part of the log's plan, but the round's meta change must precede those of later plans.
    pub fn continue_indexing(&mut self, round: &mut Round) -> IndexingStep {
        let Some(attempt) = &mut self.indexing.attempt else { return IndexingStep::Ended };
        let last = attempt.active_to.map(|(tip, _)| tip);
        if last.is_some_and(|last| last.index > self.mark.recorded) {
            return IndexingStep::NeedsMark;
        }
        if let Some(job) = attempt.job.take() {
            // From now on the file may exist, so a truncation of these entries must remove it.
            self.active.indexed_to = self.active.indexed_to.max(last.map(|last| last.index));
            if let Some(Tip { index, term, .. }) = last {
                round
                    .meta
                    .push(MetaChange { partition: self.partition, what: MetaField::Indexed { index, term } });
            }
            round.jobs.push(Job::Index(job));
            return IndexingStep::Running;
        }
        // The job has the only other reference, until it has run or has been refused.
        if Arc::strong_count(&attempt.state) > 1 {
            return IndexingStep::Running;
        }
        let is_done = *attempt.state.lock() == IndexJobState::Done;
        let sealed_to = attempt.sealed_to;
        let active_to = attempt.active_to;
        self.indexing.attempt = None;
        if !is_done {
            return IndexingStep::Failed;
        }
        self.indexing.retain_sealed(|sequence| sequence > sealed_to);
        if let Some((last, end)) = active_to {
            self.active.indexed_to = Some(last.index);
            self.active.indexed_end = end;
        }
        IndexingStep::Ended
    }

    /// Whether a new index file waits only for the next durable mark.
    pub(super) fn index_needs_mark(&self) -> bool {
        let last = self.indexing.attempt.as_ref().and_then(|attempt| attempt.active_to);
        last.is_some_and(|(last, _)| self.mark.recorded < last.index && last.index <= self.synced)
    }
}
