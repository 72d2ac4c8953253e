//! How far each partition of a member is sent, acknowledged and committed.

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker_base::ids::PartitionId;

/// A partition that the coordinator has assigned.
pub(super) struct Assigned {
    pub topic: Arc<str>,
    pub committed: Option<i64>,
}

#[derive(Debug)]
pub(super) struct Position {
    pub topic: Arc<str>,
    /// Its last read has failed.
    pub is_failing: bool,
    /// The offset that is sent next; `None` until the start is known.
    next: Option<i64>,
    unacknowledged: usize,
    /// While records are unacknowledged: the offset after those that are acknowledged.
    acknowledged: i64,
    committed: Option<i64>,
    is_revoked: bool,
}

impl Position {
    /// The offset that is sent next, if records may be sent. Without a committed start, a successor could begin later.
    pub(super) fn readable(&self) -> Option<i64> {
        self.next.filter(|_| self.committed.is_some() && !self.is_revoked)
    }

    /// Notes that a record is sent.
    pub(super) fn send(&mut self, offset: i64) {
        let next = self.readable().expect("invariant: only a readable partition is sent");
        assert!(offset >= next, "invariant: records are sent in order");
        if self.unacknowledged == 0 {
            self.acknowledged = next;
        }
        self.unacknowledged += 1;
        self.next = Some(offset + 1);
    }

    /// Passes offsets that have no record for the client.
    pub(super) fn skip_to(&mut self, offset: i64) {
        assert!(self.next.is_some_and(|next| next <= offset), "invariant: a position never goes back");
        self.next = Some(offset);
    }

    /// The offset that may be committed, unless it already is.
    fn uncommitted(&self) -> Option<i64> {
        let done = if self.unacknowledged == 0 { self.next } else { Some(self.acknowledged) };
        done.filter(|_| done != self.committed)
    }

    fn is_drained(&self) -> bool {
        self.is_revoked && self.unacknowledged == 0
    }
}

#[derive(Default)]
pub(super) struct Positions {
    partitions: BTreeMap<PartitionId, Position>,
    /// Something has happened after which a partition may have to be started, committed at once, or released.
    is_changed: bool,
}

impl Positions {
    pub(super) fn get(&self, id: PartitionId) -> Option<&Position> {
        self.partitions.get(&id)
    }

    pub(super) fn get_mut(&mut self, id: PartitionId) -> Option<&mut Position> {
        self.partitions.get_mut(&id)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (PartitionId, &Position)> {
        self.partitions.iter().map(|(id, position)| (*id, position))
    }

    pub(super) fn take_change(&mut self) -> bool {
        std::mem::take(&mut self.is_changed)
    }

    pub(super) fn note_change(&mut self) {
        self.is_changed = true;
    }

    /// A partition that returns before it was released keeps its position.
    pub(super) fn assign(&mut self, mut assigned: BTreeMap<PartitionId, Assigned>) {
        for (id, position) in &mut self.partitions {
            let is_revoked = assigned.remove(id).is_none();
            self.is_changed |= position.is_revoked != is_revoked;
            position.is_revoked = is_revoked;
        }

        for (id, Assigned { topic, committed }) in assigned {
            let position = Position {
                topic,
                is_failing: false,
                next: committed,
                unacknowledged: 0,
                acknowledged: 0,
                committed,
                is_revoked: false,
            };
            self.partitions.insert(id, position);
            self.is_changed = true;
        }
    }

    pub(super) fn unstarted(&self) -> impl Iterator<Item = PartitionId> {
        self.iter().filter(|(_, position)| position.next.is_none() && !position.is_revoked).map(|(id, _)| id)
    }

    pub(super) fn start(&mut self, id: PartitionId, offset: i64) {
        if let Some(position) = self.partitions.get_mut(&id) {
            position.next.get_or_insert(offset);
            self.is_changed = true;
        }
    }

    pub(super) fn acknowledge(&mut self, id: PartitionId, offset: i64) {
        let position =
            self.partitions.get_mut(&id).expect("invariant: a partition with records is not released");
        position.unacknowledged -= 1;
        position.acknowledged = offset + 1;
        self.is_changed |= position.is_drained();
    }

    pub(super) fn uncommitted(&self) -> impl Iterator<Item = (PartitionId, i64)> {
        self.iter().filter_map(|(id, position)| Some((id, position.uncommitted()?)))
    }

    /// Whether a start or a release waits for a commit.
    pub(super) fn awaits_commit(&self) -> bool {
        let mut uncommitted = self.partitions.values().filter(|position| position.uncommitted().is_some());
        uncommitted.any(|position| position.committed.is_none() || position.is_drained())
    }

    pub(super) fn commit(&mut self, id: PartitionId, offset: i64) {
        if let Some(position) = self.partitions.get_mut(&id) {
            self.is_changed |= position.committed.is_none() || position.is_revoked;
            position.committed = Some(offset);
        }
    }

    /// Removes the revoked partitions that are acknowledged and committed. Returns whether there were any.
    pub(super) fn release(&mut self) -> bool {
        let before = self.partitions.len();
        self.partitions.retain(|_, position| !position.is_drained() || position.uncommitted().is_some());
        self.partitions.len() < before
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: PartitionId = PartitionId::CONTROL;

    fn assign(positions: &mut Positions, committed: Option<i64>) {
        positions.assign([(ID, Assigned { topic: "t".into(), committed })].into());
    }

    fn sending(offsets: &[i64]) -> Positions {
        let mut positions = Positions::default();
        assign(&mut positions, Some(10));
        for offset in offsets {
            positions.get_mut(ID).unwrap().send(*offset);
        }
        positions
    }

    fn readable(positions: &Positions) -> Option<i64> {
        positions.get(ID).unwrap().readable()
    }

    fn uncommitted(positions: &Positions) -> Option<i64> {
        positions.uncommitted().next().map(|(_, offset)| offset)
    }

    #[test]
    fn a_partition_is_sent_only_after_its_start_is_committed() {
        let mut positions = Positions::default();
        assign(&mut positions, None);
        assert_eq!(Vec::from_iter(positions.unstarted()), [ID]);

        positions.start(ID, 7);
        assert_eq!((readable(&positions), positions.awaits_commit()), (None, true));

        positions.commit(ID, 7);
        assert_eq!((readable(&positions), uncommitted(&positions)), (Some(7), None));
    }

    #[test]
    fn a_gap_is_committed_only_after_the_records_before_it() {
        let mut positions = sending(&[12, 15]);
        positions.get_mut(ID).unwrap().skip_to(100);
        assert_eq!(uncommitted(&positions), None);

        positions.acknowledge(ID, 12);
        assert_eq!(uncommitted(&positions), Some(13));

        positions.acknowledge(ID, 15);
        assert_eq!(uncommitted(&positions), Some(100));
    }

    #[test]
    fn a_revoked_partition_is_released_only_after_its_records_are_acknowledged_and_committed() {
        let mut positions = sending(&[10]);
        positions.assign(BTreeMap::new());
        assert_eq!(readable(&positions), None);
        assert!(positions.take_change() && !positions.release());

        positions.acknowledge(ID, 10);
        assert!(positions.take_change() && positions.awaits_commit() && !positions.release());

        positions.commit(ID, 11);
        assert!(positions.take_change() && positions.release());
    }

    #[test]
    fn a_partition_that_returns_before_its_release_repeats_nothing() {
        let mut positions = sending(&[10, 11]);
        positions.assign(BTreeMap::new());
        assign(&mut positions, Some(10));
        assert_eq!(readable(&positions), Some(12));
    }
}
