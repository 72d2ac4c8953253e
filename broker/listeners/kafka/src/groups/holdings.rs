//! Knows which partitions a member of the newer protocol can have, by the answers sent on its connection.
//!
//! A member reports its partitions only when they have changed. One that was assigned a partition and lost it again between two
//! heartbeats never learned of it, and reports nothing. So the broker reports for it that it does not have the partition.
//! Otherwise the partition's next owner would wait for the whole rebalance timeout.

use std::collections::BTreeSet;
use std::sync::Arc;

use caudal_broker_api::groups::MemberView;
use caudal_broker_api::topics::PartitionId;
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
    /// The epoch of the last answer. A member with another epoch got an answer elsewhere.
    epoch: i32,
    /// The assignment in that answer.
    assigned: Vec<PartitionId>,
    /// The partitions that it reported, and all that it was assigned since.
    most: BTreeSet<PartitionId>,
}

impl Holding {
    fn is_of(&self, group: &GroupName, member: &str, epoch: i32) -> bool {
        self.group == *group && *self.member == *member && self.epoch == epoch
    }
}

impl Holdings {
    /// All partitions that a member can have at this epoch; `None` if that is not known here.
    pub(super) fn most(&self, group: &GroupName, member: &str, epoch: i32) -> Option<Vec<PartitionId>> {
        let last = self.0.lock();
        let known = last.as_ref().filter(|known| known.is_of(group, member, epoch))?;
        (known.most.len() <= GROUP_PARTITIONS_MAX).then(|| known.most.iter().copied().collect())
    }

    /// Takes in the answer to a heartbeat of this epoch. `owned` is what the member itself reported.
    pub(super) fn answered(
        &self,
        group: &GroupName,
        epoch: i32,
        owned: Option<Vec<PartitionId>>,
        view: &MemberView,
    ) {
        let mut last = self.0.lock();
        let before = last.take().filter(|known| known.is_of(group, &view.member, epoch));
        let mut most: BTreeSet<PartitionId> = match (owned, before) {
            // It may still be about to take what it was assigned before.
            (Some(owned), Some(before)) => owned.into_iter().chain(before.assigned).collect(),
            (Some(owned), None) => owned.into_iter().collect(),
            (None, Some(before)) => before.most,
            (None, None) => return,
        };
        let assigned: Vec<PartitionId> = view.partitions.iter().map(|(id, _)| *id).collect();
        most.extend(&assigned);
        let (group, member) = (group.clone(), Arc::clone(&view.member));
        *last = Some(Holding { group, member, epoch: view.epoch, assigned, most });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_can_have_what_it_said_and_what_it_was_assigned_since() {
        let (holdings, group) = (Holdings::default(), GroupName::new("g").unwrap());
        let id = |partition: i32| PartitionId { partition, ..PartitionId::CONTROL };
        let answered = |sent: i32, owned: Option<&[i32]>, epoch: i32, assigned: &[i32]| {
            let partitions = assigned.iter().map(|number| (id(*number), None)).collect();
            let view = MemberView { member: "m".into(), epoch, heartbeat_ms: 1, partitions };
            let owned = owned.map(|owned| owned.iter().map(|number| id(*number)).collect());
            holdings.answered(&group, sent, owned, &view);
        };
        let most = |epoch: i32| -> Option<Vec<i32>> {
            let most = holdings.most(&group, "m", epoch)?;
            Some(most.iter().map(|id| id.partition).collect())
        };
        answered(1, None, 1, &[0]);
        assert_eq!(most(1), None, "it has not said here what it has");
        answered(0, Some(&[]), 2, &[0, 1]);
        assert_eq!(most(2), Some(vec![0, 1]));
        answered(2, None, 3, &[0, 2]);
        assert_eq!(most(3), Some(vec![0, 1, 2]), "it has not let anything go yet");
        answered(3, Some(&[0]), 3, &[0, 2]);
        assert_eq!(most(3), Some(vec![0, 2]), "one it is yet to take");
        assert_eq!(most(4), None, "another coordinator told it more");
        assert_eq!(holdings.most(&group, "other", 3), None);
    }
}
