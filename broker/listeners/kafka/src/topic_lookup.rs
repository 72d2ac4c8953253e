//! Finds the topics that requests name, by name or, in newer versions, by id.

use std::sync::Arc;

use caudal_kafka::ErrorCode;
use caudal_kafka::messages::leader::{LeaderIdAndEpoch, NodeEndpoint};
use uuid::Uuid;

use super::Kafka;
use crate::api::{RequestContext, locate};
use crate::ids::{NodeId, PartitionId, TopicId};
use crate::refusal::Refusal;
use crate::runtime::partition_view::PartitionView;
use crate::runtime::views::Views;
use crate::state::Topic;

/// From this version on `Produce` and `Fetch` name topics by their ids.
pub(super) const IDS_FROM: i16 = 13;

/// The topic with this name, or else with this id.
///
/// # Errors
/// The caller lacks the right, or it does not exist, or is internal.
pub(super) fn topic(context: &RequestContext, name: &str, id: Uuid) -> Result<Arc<Topic>, Refusal> {
    match id.is_nil() {
        true => locate::topic_by_name(context, name),
        false => locate::topic_by_id(context, TopicId(id)),
    }
}

/// A partition of the topic that [`topic`] found, or its refusal.
pub(super) fn view(
    views: &Views,
    topic: &Result<Arc<Topic>, Refusal>,
    partition: i32,
) -> Result<Arc<PartitionView>, Refusal> {
    let topic = topic.as_ref().map_err(Clone::clone)?;
    locate::view(views, locate::partition(topic, Some(partition))?)
}

/// The partition's leader, for a client that asked another broker; it is sent with refusals for that reason.
pub(super) fn leader(
    kafka: &Kafka,
    code: ErrorCode,
    partition: Option<PartitionId>,
    endpoints: &mut Vec<NodeEndpoint>,
) -> LeaderIdAndEpoch {
    let moved = matches!(code, ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::FENCED_LEADER_EPOCH);
    let known = partition.filter(|_| moved).map(|id| kafka.context.views.leader(id));
    let Some((Some(node), term)) = known else { return LeaderIdAndEpoch::default() };
    let Some(endpoint) = kafka.brokers.endpoint(node) else { return LeaderIdAndEpoch::default() };
    if endpoints.iter().all(|known| NodeId(known.node_id) != node) {
        endpoints.push(endpoint);
    }
    LeaderIdAndEpoch { leader_id: node.0, leader_epoch: locate::epoch(term) }
}
