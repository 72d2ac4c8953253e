//! Tracks which partitions a member of the consumer protocol can have, by the responses sent on its connection (ADR 72).
//!
//! A member reports its partitions only when they have changed. One that was assigned a partition and lost it again between two
//! heartbeats never learned of it, and reports nothing. So the broker reports for it that it does not have the partition.
//! Otherwise the partition's next owner would wait for the whole rebalance timeout.
//!
//! The coordinator may revoke some partitions and grant others in one step. Kafka never sends both in one response, and clients
//! rely on that. So new partitions are withheld here until the member has released the revoked ones.

use std::collections::BTreeSet;
use std::sync::Arc;

use caudal_broker_api::groups::MemberView;
use caudal_broker_api::topics::{PartitionId, TopicId};
use caudal_proto::name::GroupName;
use parking_lot::Mutex;

use crate::limits::GROUP_PARTITIONS_MAX;

/// The partitions of the member that sent the last heartbeat on a connection.
#[derive(Debug, Default)]
pub(crate) struct Holdings(Mutex<Option<Holding>>);

#[derive(Debug)]
struct Holding {
    group: GroupName,
    member: Arc<str>,
    /// The epoch of the last response. A member with another epoch got a response elsewhere.
    epoch: i32,
    /// The assignment as of that response.
    assigned: BTreeSet<PartitionId>,
    /// The partitions that it reported last; `None` if it has not reported any on this connection.
    reported: Option<BTreeSet<PartitionId>>,
    /// Its assignment at the time of that report, and all partitions that it was assigned since.
    offered: BTreeSet<PartitionId>,
}

/// The assignment that a member may be sent now.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct NextAssignment {
    pub(super) partitions: BTreeSet<PartitionId>,
    /// Whether the member is known to have another one.
    pub(super) has_changed: bool,
}

impl Holding {
    fn is_of(&self, group: &GroupName, member: &str, epoch: i32) -> bool {
        self.group == *group && *self.member == *member && self.epoch == epoch
    }

    fn report(&mut self, owned: Vec<PartitionId>) {
        let owned = BTreeSet::from_iter(owned);
        if self.reported.is_none() {
            // Partitions may have been withheld on an earlier connection, so only the report is reliable.
            self.assigned.clone_from(&owned);
        }
        // It may still be about to take what it was assigned before.
        self.offered.clone_from(&self.assigned);
        self.reported = Some(owned);
    }

    /// Whether the member may have partitions outside of `target`.
    fn must_release(&self, target: &BTreeSet<PartitionId>, is_deleted: impl Fn(TopicId) -> bool) -> bool {
        let has_revoked = self.reported.as_ref().is_some_and(|reported| !reported.is_subset(target));
        // A member that never took the partition of a deleted topic reports nothing, and no timeout would end the wait.
        has_revoked || self.offered.difference(target).any(|partition| !is_deleted(partition.topic))
    }
}

impl Holdings {
    /// All partitions that a member can have at this epoch; `None` if that is not known here.
    pub(super) fn most(&self, group: &GroupName, member: &str, epoch: i32) -> Option<Vec<PartitionId>> {
        let last = self.0.lock();
        let known = last.as_ref().filter(|known| known.is_of(group, member, epoch))?;
        let most: Vec<PartitionId> = known.reported.as_ref()?.union(&known.offered).copied().collect();
        (most.len() <= GROUP_PARTITIONS_MAX).then_some(most)
    }

    /// Decides and records the assignment in the response to a heartbeat of this epoch. `owned` is what the member reported in
    /// it, and `view` has the coordinator's assignment.
    pub(super) fn next_assignment(
        &self,
        group: &GroupName,
        epoch: i32,
        owned: Option<Vec<PartitionId>>,
        view: &MemberView,
        is_deleted: impl Fn(TopicId) -> bool,
    ) -> NextAssignment {
        let mut last = self.0.lock();
        let mut partitions: BTreeSet<PartitionId> = view.partitions.iter().map(|(id, _)| *id).collect();
        let known = last.take().filter(|known| known.is_of(group, &view.member, epoch));
        let mut holding = known.unwrap_or_else(|| Holding {
            group: group.clone(),
            member: Arc::clone(&view.member),
            epoch,
            assigned: partitions.clone(),
            reported: None,
            offered: BTreeSet::new(),
        });
        if let Some(owned) = owned {
            holding.report(owned);
        }
        if holding.must_release(&partitions, is_deleted) {
            partitions.retain(|partition| holding.assigned.contains(partition));
        }

        let has_changed = partitions != holding.assigned;
        if has_changed {
            holding.assigned.clone_from(&partitions);
        }
        holding.offered.extend(&partitions);
        holding.epoch = view.epoch;
        *last = Some(holding);
        NextAssignment { partitions, has_changed }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Default)]
    struct Connection {
        holdings: Holdings,
        is_topic_deleted: bool,
    }

    fn group() -> GroupName {
        GroupName::new("g").unwrap()
    }

    impl Connection {
        /// Returns the assignment that may be sent, and whether it has changed.
        fn heartbeat(
            &self,
            sent: i32,
            owned: Option<&[i32]>,
            epoch: i32,
            target: &[i32],
        ) -> (Vec<i32>, bool) {
            let id = |partition: &i32| PartitionId { partition: *partition, ..PartitionId::CONTROL };
            let partitions = target.iter().map(|number| (id(number), None)).collect();
            let view = MemberView { member: "m".into(), epoch, heartbeat_ms: 1, partitions };
            let owned = owned.map(|owned| owned.iter().map(id).collect());
            let next = self.holdings.next_assignment(&group(), sent, owned, &view, |_| self.is_topic_deleted);
            (next.partitions.iter().map(|id| id.partition).collect(), next.has_changed)
        }

        fn most(&self, epoch: i32) -> Option<Vec<i32>> {
            let most = self.holdings.most(&group(), "m", epoch)?;
            Some(most.iter().map(|id| id.partition).collect())
        }
    }

    #[test]
    fn a_member_can_have_what_it_said_and_what_it_was_assigned_since() {
        let connection = Connection::default();
        connection.heartbeat(1, None, 1, &[0]);
        assert_eq!(connection.most(1), None, "it has not reported its partitions here");
        connection.heartbeat(0, Some(&[]), 2, &[0, 1]);
        assert_eq!(connection.most(2), Some(vec![0, 1]));
        connection.heartbeat(2, None, 3, &[0, 2]);
        assert_eq!(connection.most(3), Some(vec![0, 1]), "it has released nothing, and got nothing new");
        connection.heartbeat(3, Some(&[0]), 3, &[0, 2]);
        assert_eq!(connection.most(3), Some(vec![0, 2]), "it has yet to take one");
        assert_eq!(connection.most(4), None, "another coordinator has assigned more");
        assert_eq!(connection.holdings.most(&group(), "other", 3), None);
    }

    #[test]
    fn a_connection_without_a_report_still_revokes_first() {
        let connection = Connection::default();
        assert_eq!(connection.heartbeat(1, None, 1, &[0, 1]), (vec![0, 1], false));
        assert_eq!(connection.heartbeat(1, None, 2, &[1, 2]), (vec![1], true));
        assert_eq!(connection.heartbeat(2, None, 3, &[1, 2, 3]), (vec![1], false));
        assert_eq!(connection.heartbeat(3, Some(&[1]), 3, &[1, 2, 3]), (vec![1, 2, 3], true));
    }

    #[test]
    fn a_deleted_topic_delays_new_partitions_only_if_the_member_has_reported_it() {
        for (owned, expected) in [(&[][..], vec![1]), (&[0][..], vec![])] {
            let mut connection = Connection::default();
            connection.heartbeat(0, Some(&[]), 1, &[0]);
            connection.heartbeat(1, Some(owned), 1, &[0]);
            connection.is_topic_deleted = true;
            assert_eq!(connection.heartbeat(1, None, 2, &[1]), (expected, true));
        }
    }
}
