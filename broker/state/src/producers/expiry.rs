//! Decides when a partition forgets a producer. One with an open transaction is never forgotten.
//!
//! When a committed batch is added, a producer expires if its last batch is [`PRODUCER_EXPIRY_MS`] older, by append time, and
//! enough others have written since; or if the partition has too many. Each broker also expires idle producers to stay within its
//! own budget, so replicas may differ in those.

use caudal_broker_base::ids::Index;

use super::{ProducerFrame, Producers};
use crate::limits::{PRODUCER_EXPIRY_MS, PRODUCERS_RESERVED};

impl Producers {
    /// Forgets up to `most` producers that last wrote before `idle_before_ms`: those of a single transaction, and others as long
    /// as there are more than `share`. Returns the index of the last batch of each, and its id.
    pub fn expire_idle(&mut self, idle_before_ms: i64, share: usize, most: usize) -> Vec<(Index, i64)> {
        let mut expired = Vec::new();
        while expired.len() < most {
            let single_use = self.single_use.first().filter(|_| self.single_use.len() > PRODUCERS_RESERVED);
            // Others do not give way to producers of a single transaction.
            let is_above_share = self.known.len() - self.single_use.len() > share;
            let oldest = self.by_age.keys().next().filter(|_| is_above_share);
            let mut candidates =
                single_use.into_iter().chain(oldest).filter_map(|index| self.idle_at(*index));
            let Some(last) = candidates.find(|last| {
                last.append_time < idle_before_ms && !self.pending_of.contains_key(&last.producer_id)
            }) else {
                break;
            };
            self.forget(last.index);
            expired.push((last.index, last.producer_id));
        }
        expired
    }

    /// Makes new producers wait if there are more than `share`. Not if a wrong clock has dated batches after `latest_ms`: their
    /// producers would never become idle.
    pub fn limit_new(&mut self, share: usize, latest_ms: i64) {
        let newest = || self.idle_at(*self.by_age.keys().next_back()?);
        let expirable = self.known.len() - self.single_use.len().min(PRODUCERS_RESERVED);
        self.is_full = expirable > share && newest().is_none_or(|last| last.append_time <= latest_ms);
    }

    /// Forgets the producers whose last batch is too old at `append_time`.
    pub(super) fn expire(&mut self, append_time: i64) {
        let oldest_kept = append_time.saturating_sub(PRODUCER_EXPIRY_MS);
        // Append times never decrease in a log: the oldest by index is the oldest by time.
        while self.known.len() > self.kept
            && let Some((&index, id)) = self.by_age.first_key_value()
        {
            if self.known.get(id).is_some_and(|known| known.last().append_time >= oldest_kept) {
                break;
            }
            self.forget(index);
        }
    }

    /// Forgets one producer above the partition's limit. Those of a single transaction go first, until they take only half of it.
    pub(super) fn forget_surplus(&mut self) {
        let single_use = self.single_use.first().filter(|_| self.single_use.len() > self.limit / 2);
        if let Some(&index) = single_use.or(self.by_age.keys().next()) {
            self.forget(index);
        }
    }

    /// The batch at an index, if it is the last one of a producer without an open transaction.
    fn idle_at(&self, index: Index) -> Option<ProducerFrame> {
        Some(*self.known.get(self.by_age.get(&index)?)?.last())
    }

    fn forget(&mut self, index: Index) {
        self.single_use.remove(&index);
        if let Some(id) = self.by_age.remove(&index) {
            self.known.remove(&id);
        }
    }
}
