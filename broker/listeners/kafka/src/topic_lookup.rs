//! Finds the topics that requests name, by name or, in newer versions, by id.

use std::sync::Arc;

use caudal_broker_api::RequestContext;
use caudal_broker_api::cluster::NodeId;
use caudal_broker_api::errors::Refusal;
use caudal_broker_api::records::PartitionHandle;
use caudal_broker_api::topics::{PartitionId, Topic, TopicId};
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::leader::{LeaderIdAndEpoch, NodeEndpoint};
use uuid::Uuid;

use super::Kafka;

/// From this version on `Produce` and `Fetch` name topics by their ids.
pub(super) const IDS_FROM: i16 = 13;

/// The topic with this name, or else with this id.
///
/// # Errors
/// The caller lacks the right, or it does not exist, or is internal.
pub(super) fn topic(context: &RequestContext, name: &str, id: Uuid) -> Result<Arc<Topic>, Refusal> {
    match id.is_nil() {
        true => context.topic_by_name(name),
        false => context.topic_by_id(TopicId(id)),
    }
}

/// A partition of the topic that [`topic`] found, or its refusal.
pub(super) fn view(
    context: &RequestContext,
    topic: &Result<Arc<Topic>, Refusal>,
    partition: i32,
) -> Result<PartitionHandle, Refusal> {
    let topic = topic.as_ref().map_err(Clone::clone)?;
    context.partition_of(topic, partition)
}

/// The partition's leader, for a client that asked another broker; it is sent with refusals for that reason.
pub(super) fn leader(
    kafka: &Kafka,
    code: ErrorCode,
    partition: Option<PartitionId>,
    endpoints: &mut Vec<NodeEndpoint>,
) -> LeaderIdAndEpoch {
    let moved = matches!(code, ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::FENCED_LEADER_EPOCH);
    let known = partition.filter(|_| moved).map(|id| kafka.context.leader(id));
    let Some((Some(node), leader_epoch)) = known else { return LeaderIdAndEpoch::default() };
    let Some(endpoint) = kafka.endpoint(node) else { return LeaderIdAndEpoch::default() };
    if endpoints.iter().all(|known| NodeId(known.node_id) != node) {
        endpoints.push(endpoint);
    }
    LeaderIdAndEpoch { leader_id: node.0, leader_epoch }
}
