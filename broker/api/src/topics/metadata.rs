//! What a client needs to route its requests: the brokers, and the leader and shard of each partition.

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::{Member, PartitionPlacement, Topic};
use caudal_proto::v1;

use super::{describe, locate};
use crate::budget::turns::Steps;
use crate::errors::reasons::partition_error;
use crate::errors::{check_count, shown};
use crate::{RequestContext, limits};

impl RequestContext {
    /// The brokers, and the topics that a request names.
    ///
    /// # Errors
    /// There are too many topics or partitions, or a topic may exist although this broker does not know it.
    pub async fn metadata(
        &self,
        request: v1::GetMetadataRequest,
    ) -> Result<v1::GetMetadataResponse, Refusal> {
        let topics = topics(self, &request.topics).await?;
        let (cluster_id, node_id) = (self.about.cluster.clone(), self.node());
        Ok(v1::GetMetadataResponse { cluster_id, node_id, brokers: brokers(self), topics })
    }
}

fn brokers(context: &RequestContext) -> Vec<v1::BrokerMetadata> {
    let here = context.node();
    let catalog = context.views.catalog();
    let told = |member: &&Member| member.id.0 != here && !member.address.is_empty();
    let others = catalog.members().filter(told).map(|member| v1::BrokerMetadata {
        node_id: member.id.0,
        address: member.address.clone(),
        ..v1::BrokerMetadata::default()
    });
    let this = v1::BrokerMetadata {
        node_id: here,
        address: context.about.address.clone(),
        shards: context.shards.count(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
    };
    let mut brokers: Vec<_> = others.chain([this]).collect();
    brokers.sort_by_key(|broker| broker.node_id);
    brokers
}

/// The topics that a request names, in order.
///
/// # Errors
/// There are too many topics or partitions, or a topic may exist although this broker does not know it.
async fn topics(context: &RequestContext, asked: &[v1::TopicRef]) -> Result<Vec<v1::TopicMetadata>, Refusal> {
    check_count("topics", asked.len(), limits::TOPICS_PER_REQUEST_MAX)?;
    let found: Vec<_> = asked.iter().map(|topic| context.topic(Some(topic))).collect();
    describe::room_for(context, "topics", found.iter().flatten()).await?;
    context.confirm_missing(&found, |at| asked[at].clone()).await?;
    let (mut topics, mut steps) = (Vec::with_capacity(asked.len()), context.steps());
    for (reference, topic) in asked.iter().zip(found) {
        topics.push(match topic {
            Ok(topic) => known(context, &topic, &mut steps).await,
            Err(refusal) => unknown(reference, &refusal),
        });
    }
    Ok(topics)
}

async fn known(context: &RequestContext, topic: &Topic, steps: &mut Steps<'_>) -> v1::TopicMetadata {
    v1::TopicMetadata {
        partitioner: topic.config.partitioner.name().to_owned(),
        has_key_index: topic.config.has_key_index,
        name: topic.name.to_string(),
        topic_id: locate::topic_id(topic.id),
        partitions: steps.map(topic.placements(), |(id, placement)| partition(context, id, placement)).await,
        max_message_bytes: u32::try_from(topic.config.max_message_bytes).unwrap_or(u32::MAX),
        compacted: topic.config.compacts,
        error: None,
    }
}

fn unknown(reference: &v1::TopicRef, refusal: &Refusal) -> v1::TopicMetadata {
    let mut metadata =
        v1::TopicMetadata { error: Some(partition_error(refusal)), ..v1::TopicMetadata::default() };
    match &reference.topic {
        Some(v1::topic_ref::Topic::Name(name)) => metadata.name = shown(name),
        Some(v1::topic_ref::Topic::Id(id)) => metadata.topic_id = id.clone(),
        None => {}
    }
    metadata
}

fn partition(
    context: &RequestContext,
    id: PartitionId,
    placement: &PartitionPlacement,
) -> v1::PartitionMetadata {
    let (leader, epoch) = context.views.leader(id);
    v1::PartitionMetadata {
        partition: id.partition,
        leader_node: leader.map(|node| node.0),
        leader_epoch: locate::epoch(epoch),
        shard: context.shards.shard_of(id).0,
        replicas: placement.replicas.iter().map(|(node, _)| node.0).collect(),
    }
}
