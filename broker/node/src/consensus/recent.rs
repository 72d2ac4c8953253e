//! Applied entries that a leader keeps in memory for followers that are slightly behind.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use caudal_broker_base::capacity::FreeExcess;
use caudal_broker_base::ids::Index;
use caudal_broker_log::Entry;

use crate::limits::RECENT_ENTRIES_BYTES;

/// The memory for the recent entries of one shard's replicas. Only that shard's thread uses it.
#[derive(Debug)]
pub(crate) struct RecentBudget {
    max: usize,
    bytes: AtomicUsize,
    /// The replicas that keep any entries.
    holders: AtomicUsize,
}

impl Default for RecentBudget {
    fn default() -> RecentBudget {
        RecentBudget::new(usize::MAX)
    }
}

impl RecentBudget {
    pub(crate) fn new(max: usize) -> RecentBudget {
        RecentBudget { max, bytes: AtomicUsize::new(0), holders: AtomicUsize::new(0) }
    }

    /// How much one replica may keep now. Idle replicas free nothing, so a full budget still leaves each an equal share.
    fn limit(&self) -> usize {
        if self.bytes.load(Relaxed) <= self.max {
            return RECENT_ENTRIES_BYTES;
        }
        (self.max / self.holders.load(Relaxed).max(1)).min(RECENT_ENTRIES_BYTES)
    }
}

/// The last applied entries, up to a limit of bytes. Batches that are only in the log are not included.
#[derive(Debug, Default)]
pub(super) struct Recent {
    /// Each with its chain value, if that is known.
    entries: VecDeque<(Entry, Option<u32>)>,
    bytes: usize,
    budget: Arc<RecentBudget>,
}

impl Drop for Recent {
    fn drop(&mut self) {
        self.clear();
    }
}

impl Recent {
    pub(super) fn within(budget: &Arc<RecentBudget>) -> Recent {
        Recent { entries: VecDeque::new(), bytes: 0, budget: Arc::clone(budget) }
    }

    pub(super) fn push(&mut self, entry: &Entry, chain: Option<u32>) {
        self.resize(self.bytes + size_of::<Entry>() + entry.payload.len());
        self.entries.push_back((entry.clone(), chain));
        while self.bytes > self.budget.limit() {
            self.drop_oldest();
        }
    }

    /// Drops the entries before `index`, and returns the memory that a follower's earlier lag has taken.
    pub(super) fn drop_before(&mut self, index: Index) {
        while self.entries.front().is_some_and(|(entry, _)| entry.index < index) {
            self.drop_oldest();
        }
        self.entries.free_excess();
    }

    fn drop_oldest(&mut self) {
        if let Some((oldest, _)) = self.entries.pop_front() {
            self.resize(self.bytes - size_of::<Entry>() - oldest.payload.len());
        }
    }

    pub(super) fn clear(&mut self) {
        self.entries = VecDeque::new();
        self.resize(0);
    }

    fn resize(&mut self, bytes: usize) {
        let RecentBudget { bytes: all, holders, .. } = &*self.budget;
        all.store(all.load(Relaxed) - self.bytes + bytes, Relaxed);
        holders.store(holders.load(Relaxed) - usize::from(self.bytes > 0) + usize::from(bytes > 0), Relaxed);
        self.bytes = bytes;
    }

    pub(super) fn get(&self, index: Index) -> Option<&Entry> {
        self.find(index).map(|(entry, _)| entry)
    }

    /// The chain value of an entry.
    pub(super) fn chain(&self, index: Index) -> Option<u32> {
        self.find(index).and_then(|(_, chain)| *chain)
    }

    fn find(&self, index: Index) -> Option<&(Entry, Option<u32>)> {
        let at = self.entries.partition_point(|(entry, _)| entry.index < index);
        self.entries.get(at).filter(|(entry, _)| entry.index == index)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use caudal_broker_base::ids::{Offset, Term};
    use caudal_broker_log::Kind;

    use super::*;

    fn entry(index: u64) -> Entry {
        Entry {
            index: Index(index),
            term: Term(1),
            kind: Kind::Batch,
            base_offset: Offset(index as i64),
            count: 1,
            max_timestamp: 0,
            append_time: 0,
            payload: Bytes::from(vec![0; RECENT_ENTRIES_BYTES / 4]),
        }
    }

    #[test]
    fn the_replicas_of_a_shard_share_one_budget() {
        let budget = Arc::new(RecentBudget::new(4 * RECENT_ENTRIES_BYTES));
        let mut replicas = Vec::new();
        for _ in 0..100 {
            let mut recent = Recent::within(&budget);
            (1..10).for_each(|index| recent.push(&entry(index), None));
            replicas.push(recent);
        }
        let kept: usize = replicas.iter().map(|recent| recent.bytes).sum();
        assert!((budget.max..2 * budget.max).contains(&kept), "{kept}");
        drop(replicas);
        assert_eq!((budget.bytes.load(Relaxed), budget.holders.load(Relaxed)), (0, 0));
    }

    #[test]
    fn the_newest_entries_are_kept_within_the_bound() {
        let mut recent = Recent::default();
        (1..10).for_each(|index| recent.push(&entry(index), Some(index as u32)));
        assert_eq!((recent.chain(Index(9)), recent.chain(Index(1))), (Some(9), None));
        assert_eq!(recent.get(Index(9)).map(|entry| entry.index), Some(Index(9)));
        assert_eq!(recent.get(Index(1)), None);
        assert!(recent.bytes <= RECENT_ENTRIES_BYTES);
        recent.clear();
        assert_eq!(recent.get(Index(9)), None);
    }
}
