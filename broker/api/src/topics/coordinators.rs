//! The internal partitions whose leaders coordinate groups, queues and transactions.

use caudal_broker_base::ids::{PartitionId, TopicId};
use caudal_broker_runtime::views::Views;
use caudal_proto::v1::PartitionError;

use crate::RequestContext;
use crate::errors::Failed;

/// All partitions that hold groups; none until the cluster has created them.
pub fn partitions(views: &Views) -> Vec<PartitionId> {
    let topic = views.topic_by_id(TopicId::GROUPS);
    topic.iter().flat_map(|topic| topic.placements()).map(|(id, _)| id).collect()
}

/// The error which says that a list lacks the `items` of one coordinator partition.
pub(crate) fn missing(
    context: &RequestContext,
    items: &str,
    home: PartitionId,
    failed: &Failed,
) -> PartitionError {
    let error = context.leader_error(home, failed);
    let message = format!("the {items} of __groups:{} are missing: {}", home.partition, error.message);
    PartitionError { message, ..error }
}
