//! The replicas that a shard has yet to add, change or remove. It takes a few in each pass, and no more than its disk keeps up
//! with. So a large topic comes and goes beside the work of all other partitions.

use std::collections::VecDeque;

use crate::limits::ASSIGNMENTS_PER_PASS_MAX;
use crate::node::ShardMessage;

/// What the disk is doing with the jobs of earlier assignments.
#[derive(Debug, Clone, Copy)]
pub(super) struct DiskJobs {
    /// Jobs that wait for a round.
    pub(super) waiting: usize,
    /// A round has just ended.
    pub(super) moved: bool,
}

#[derive(Default)]
pub(super) struct Assignments(VecDeque<ShardMessage>);

impl Assignments {
    /// Keeps a message that concerns one replica, and returns any other.
    pub(super) fn keep(&mut self, message: ShardMessage) -> Option<ShardMessage> {
        if !matches!(message, ShardMessage::Assign { .. } | ShardMessage::Delete { .. }) {
            return Some(message);
        }
        self.0.push_back(message);
        None
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a pass would take some. After a round it always does: on a full disk the jobs are tried again without end, and
    /// the deletion that makes room may wait here.
    pub(super) fn are_due(&self, jobs: DiskJobs) -> bool {
        !self.is_empty() && (jobs.moved || jobs.waiting < ASSIGNMENTS_PER_PASS_MAX)
    }

    /// Those of one pass, in order.
    pub(super) fn take(&mut self, jobs: DiskJobs) -> impl Iterator<Item = ShardMessage> {
        let count = if self.are_due(jobs) { self.0.len().min(ASSIGNMENTS_PER_PASS_MAX) } else { 0 };
        if self.is_empty() {
            self.0.shrink_to_fit();
        }
        self.0.drain(..count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{NodeId, PartitionId, ReplicaId};

    #[test]
    fn assignments_keep_their_order_and_the_pace_of_the_disk() {
        let (mut assignments, most) = (Assignments::default(), ASSIGNMENTS_PER_PASS_MAX as u64);
        for replica in (0..=most).map(ReplicaId) {
            assert!(
                assignments.keep(ShardMessage::Delete { partition: PartitionId::CONTROL, replica }).is_none()
            );
        }
        assert!(assignments.keep(ShardMessage::Registered(NodeId(1))).is_some(), "it waits for none of them");
        let mut take = |waiting, moved| -> Vec<u64> {
            let replica = |message| match message {
                ShardMessage::Delete { replica, .. } => replica.0,
                other => panic!("{other:?}"),
            };
            assignments.take(DiskJobs { waiting, moved }).map(replica).collect()
        };
        assert_eq!(take(0, false), Vec::from_iter(0..most));
        assert!(take(ASSIGNMENTS_PER_PASS_MAX, false).is_empty());
        assert_eq!(take(usize::MAX, true), [most]);
    }
}
