//! The replicas that a shard has yet to add or remove. It takes a few in each pass, and no more than its disk keeps up with. So
//! a large topic comes and goes beside the work of all other partitions.
//!
//! No replica works with an outdated configuration because of this: a change of one that runs does not wait, and the messages
//! of one that waits are taken together.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};

use caudal_broker_base::ids::PartitionId;
use caudal_broker_node::ShardMessage;

use crate::limits::ASSIGNMENTS_PER_PASS_MAX;

/// What the disk is doing with the jobs of earlier assignments.
#[derive(Debug, Clone, Copy)]
pub(super) struct DiskJobs {
    /// Jobs that have not begun.
    pub(super) waiting: usize,
    /// Some have just ended.
    pub(super) moved: bool,
}

#[derive(Default)]
pub(super) struct Assignments {
    order: VecDeque<PartitionId>,
    messages: BTreeMap<PartitionId, Vec<ShardMessage>>,
}

impl Assignments {
    /// Keeps a message that adds or removes a replica, or follows one that is kept. Returns any other.
    pub(super) fn keep(
        &mut self,
        message: ShardMessage,
        is_here: impl Fn(PartitionId) -> bool,
    ) -> Option<ShardMessage> {
        let (partition, is_change) = match &message {
            ShardMessage::Assign { partition, .. } => (*partition, is_here(*partition)),
            ShardMessage::Delete { partition, .. } => (*partition, false),
            _ => return Some(message),
        };
        match self.messages.entry(partition) {
            Entry::Occupied(mut earlier) => earlier.get_mut().push(message),
            Entry::Vacant(_) if is_change => return Some(message),
            Entry::Vacant(first) => {
                first.insert(vec![message]);
                self.order.push_back(partition);
            }
        }
        None
    }

    pub(super) fn is_empty(&self) -> bool {
        self.order.is_empty()
    }

    /// Whether a pass would take some. After jobs have ended it always does: on a full disk the jobs are tried again without end, and
    /// the deletion that makes room may wait here.
    pub(super) fn are_due(&self, jobs: DiskJobs) -> bool {
        !self.is_empty() && (jobs.moved || jobs.waiting < ASSIGNMENTS_PER_PASS_MAX)
    }

    /// The messages of one pass; those of each partition in order.
    pub(super) fn take(&mut self, jobs: DiskJobs) -> impl Iterator<Item = ShardMessage> {
        let count = if self.are_due(jobs) { self.order.len().min(ASSIGNMENTS_PER_PASS_MAX) } else { 0 };
        self.order.drain(..count).filter_map(|partition| self.messages.remove(&partition)).flatten()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use caudal_broker_base::ids::{NodeId, ReplicaId, TopicId};
    use caudal_broker_node::ReplicaPlacement;

    use super::*;

    const MOST: i32 = ASSIGNMENTS_PER_PASS_MAX as i32;

    fn id(partition: i32) -> PartitionId {
        PartitionId { topic: TopicId::GROUPS, partition }
    }

    fn assign(partition: i32) -> ShardMessage {
        let (nodes, voters, learners, born) = Default::default();
        let placement = ReplicaPlacement {
            here: ReplicaId(1),
            nodes,
            voters,
            learners,
            born,
            successor: None,
            epoch: 0,
            remote_epoch: Default::default(),
            term_floor: Default::default(),
            shrinks: false,
        };
        let (placement, config) = (Arc::new(placement), Arc::default());
        ShardMessage::Assign {
            partition: id(partition),
            placement,
            config,
            topic: "t".into(),
            accepted_losses: Default::default(),
        }
    }

    /// The partitions of a pass's messages; deletions as negative numbers.
    fn take(assignments: &mut Assignments, waiting: usize, moved: bool) -> Vec<i32> {
        let number = |message| match message {
            ShardMessage::Assign { partition, .. } => partition.partition,
            ShardMessage::Delete { partition, .. } => -partition.partition,
            other => panic!("{other:?}"),
        };
        assignments.take(DiskJobs { waiting, moved }).map(number).collect()
    }

    #[test]
    fn new_replicas_keep_their_order_and_the_pace_of_the_disk() {
        let mut assignments = Assignments::default();
        assert!((0..=MOST).all(|partition| assignments.keep(assign(partition), |_| false).is_none()));
        assert_eq!(take(&mut assignments, 0, false), Vec::from_iter(0..MOST));
        assert!(take(&mut assignments, ASSIGNMENTS_PER_PASS_MAX, false).is_empty());
        assert_eq!(take(&mut assignments, usize::MAX, true), [MOST]);
        assert!(assignments.is_empty());
    }

    #[test]
    fn no_replica_waits_for_its_newest_configuration() {
        let (mut assignments, runs) = (Assignments::default(), 2 * MOST);
        let mut is_kept = |message| assignments.keep(message, |partition| partition == id(runs)).is_none();
        assert!((1..runs).all(|partition| is_kept(assign(partition))));
        assert!(!is_kept(assign(runs)) && !is_kept(ShardMessage::Registered(NodeId(1))));
        assert!(is_kept(assign(1)));
        assert!(is_kept(ShardMessage::Delete {
            partition: id(runs),
            replica: ReplicaId(1),
            is_replaced: false
        }));
        assert!(is_kept(assign(runs)), "its successor must not overtake the deletion");
        assert_eq!(take(&mut assignments, 0, false)[..3], [1, 1, 2]);
        assert!(take(&mut assignments, 0, false).ends_with(&[-runs, runs]));
    }
}
