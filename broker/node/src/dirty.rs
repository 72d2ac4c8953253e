//! Partitions that have something to do. A pass serves a limited number of them in the order of their ids, and the next pass
//! goes on after the last one. So every partition gets its turn, and the shard can send messages between two passes.

use caudal_broker_base::by_partition::PartitionSet;
use caudal_broker_base::ids::PartitionId;

#[derive(Debug, Default)]
pub(super) struct DirtyPartitions {
    waiting: PartitionSet,
    /// Partitions whose turn can wait for the end of the running round. Invariant: it is empty unless one runs.
    deferred: PartitionSet,
    /// How many more may be deferred: none unless a round is running, and no more than the pass after it can serve. The others
    /// would miss the next round.
    deferrable: usize,
    /// How many partitions a pass may serve.
    turns: usize,
    /// How many partitions this pass may still serve.
    left: usize,
    /// The last partition of the previous pass, if that had to leave some.
    after: Option<PartitionId>,
}

impl DirtyPartitions {
    pub(super) fn insert(&mut self, id: PartitionId) {
        self.waiting.insert(id);
    }

    /// For work that no client sees before the next round has synced it. All that arrives meanwhile then takes one turn and
    /// one write.
    pub(super) fn insert_for_next_round(&mut self, id: PartitionId) {
        if self.deferred.contains(&id) {
            return;
        }
        if self.deferrable == 0 {
            return self.waiting.insert(id);
        }
        self.deferrable -= 1;
        self.deferred.insert(id);
    }

    pub(super) fn set_round_running(&mut self, is_running: bool) {
        self.deferrable = if is_running { self.turns } else { 0 };
        self.waiting.append(&mut self.deferred);
    }

    pub(super) fn extend<'a>(&mut self, ids: impl Iterator<Item = &'a PartitionId>) {
        ids.for_each(|id| self.waiting.insert(*id));
    }

    pub(super) fn remove(&mut self, id: PartitionId) {
        self.waiting.remove(&id);
        self.deferred.remove(&id);
    }

    /// Whether no partition needs a turn now.
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(super) fn begin_pass(&mut self, turns: usize) {
        self.turns = turns;
        self.left = turns;
    }

    /// The next partition; `None` if this pass has served enough.
    pub(super) fn next(&mut self) -> Option<PartitionId> {
        if self.left == 0 {
            return None;
        }
        let behind = self.after.and_then(|after| self.waiting.first_after(after));
        let Some(id) = behind.or_else(|| self.waiting.first()) else {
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
    fn work_for_the_next_round_waits_only_while_one_is_running() {
        let mut dirty = DirtyPartitions::default();
        dirty.insert_for_next_round(id(1));
        assert_eq!(pass(&mut dirty), [id(1)]);
        dirty.set_round_running(true);
        [2, 2, 3, 4, 5, 6, 7, 2].into_iter().for_each(|partition| dirty.insert_for_next_round(id(partition)));
        assert_eq!(pass(&mut dirty), [id(7)], "a pass serves only five");
        dirty.set_round_running(false);
        assert_eq!(pass(&mut dirty), [2, 3, 4, 5, 6].map(id));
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
