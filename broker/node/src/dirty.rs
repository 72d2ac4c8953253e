//! Partitions that have something to do. A pass serves a limited number of them in the order of their ids, and the next pass
//! goes on after the last one. So every partition gets its turn, and the shard can send messages between two passes.

use std::collections::BTreeSet;
use std::ops::Bound::{Excluded, Unbounded};

use caudal_broker_base::ids::PartitionId;

#[derive(Debug, Default)]
pub(super) struct DirtyPartitions {
    waiting: BTreeSet<PartitionId>,
    /// How many partitions this pass may still serve.
    left: usize,
    /// The last partition of the previous pass, if that had to leave some.
    after: Option<PartitionId>,
}

impl DirtyPartitions {
    pub(super) fn insert(&mut self, id: PartitionId) {
        self.waiting.insert(id);
    }

    pub(super) fn extend<'a>(&mut self, ids: impl Iterator<Item = &'a PartitionId>) {
        self.waiting.extend(ids);
    }

    pub(super) fn remove(&mut self, id: PartitionId) {
        self.waiting.remove(&id);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(super) fn begin_pass(&mut self, turns: usize) {
        self.left = turns;
    }

    /// The next partition; `None` if this pass has served enough.
    pub(super) fn next(&mut self) -> Option<PartitionId> {
        if self.left == 0 {
            return None;
        }
        let behind =
            self.after.and_then(|after| self.waiting.range((Excluded(after), Unbounded)).next().copied());
        let Some(id) = behind.or_else(|| self.waiting.first().copied()) else {
            self.after = None;
            return None;
        };
        self.waiting.remove(&id);
        self.left -= 1;
        if self.left == 0 || self.after.is_some() {
            self.after = Some(id);
        }
        Some(id)
    }
}

#[cfg(test)]
mod tests {
    use caudal_broker_base::ids::TopicId;

    use super::*;

    fn id(partition: i32) -> PartitionId {
        PartitionId { topic: TopicId::GROUPS, partition }
    }

    fn pass(dirty: &mut DirtyPartitions) -> Vec<PartitionId> {
        dirty.begin_pass(5);
        std::iter::from_fn(|| dirty.next()).collect()
    }

    #[test]
    fn a_pass_is_bounded_and_the_next_one_continues_behind_it() {
        let mut dirty = DirtyPartitions::default();
        let all: Vec<PartitionId> = (0..8).map(id).collect();
        dirty.extend(all.iter());
        assert_eq!(pass(&mut dirty), all[..5]);
        // Partitions that are always busy must not delay the others.
        dirty.extend(all[..2].iter());
        assert_eq!(pass(&mut dirty), [id(5), id(6), id(7), id(0), id(1)]);
        assert!(dirty.is_empty() && pass(&mut dirty).is_empty());
        dirty.extend([id(5), id(2)].iter());
        assert_eq!(pass(&mut dirty), [id(2), id(5)], "in order again");
    }
}
