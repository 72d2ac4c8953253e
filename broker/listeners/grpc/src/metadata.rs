//! `MetadataService`: the leader of each partition, and the leader's shard.

use caudal_proto::v1;
use caudal_proto::v1::metadata_service_server::MetadataService;
use tonic::{Request, Response, Status};

use super::describe::room_for;
use super::status::status;
use crate::api::forward::ForwardHeaders;
use crate::api::reasons::partition_error;
use crate::api::turns::Steps;
use crate::api::{RequestContext, locate, missing};
use crate::ids::PartitionId;
use crate::limits;
use crate::refusal::Refusal;
use crate::state::{Member, PartitionPlacement, Topic};

/// The service, on one shard's connections.
pub struct Metadata {
    pub context: RequestContext,
}

#[tonic::async_trait]
impl MetadataService for Metadata {
    async fn get_metadata(
        &self,
        request: Request<v1::GetMetadataRequest>,
    ) -> Result<Response<v1::GetMetadataResponse>, Status> {
        let headers = ForwardHeaders::of(&request);
        let topics = topics(&self.context.serving(&request), headers, &request.into_inner().topics).await;
        Ok(Response::new(v1::GetMetadataResponse {
            cluster_id: self.context.about.cluster.clone(),
            node_id: self.context.node(),
            brokers: brokers(&self.context),
            topics: topics.map_err(|refusal| status(&refusal))?,
        }))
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
async fn topics(
    context: &RequestContext,
    headers: ForwardHeaders,
    asked: &[v1::TopicRef],
) -> Result<Vec<v1::TopicMetadata>, Refusal> {
    locate::check_count("topics", asked.len(), limits::TOPICS_PER_REQUEST_MAX)?;
    let found: Vec<_> = asked.iter().map(|topic| locate::topic(context, Some(topic))).collect();
    room_for(context, "topics", found.iter().flatten()).await?;
    missing::confirm(context, headers, &found, |at| asked[at].clone()).await?;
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
        name: topic.name.to_string(),
        topic_id: locate::topic_id(topic.id),
        partitions: steps.map(topic.placements(), |(id, placement)| partition(context, id, placement)).await,
        max_message_bytes: u32::try_from(topic.config.max_message_bytes).unwrap_or(u32::MAX),
        error: None,
    }
}

fn unknown(reference: &v1::TopicRef, refusal: &Refusal) -> v1::TopicMetadata {
    let mut metadata =
        v1::TopicMetadata { error: Some(partition_error(refusal)), ..v1::TopicMetadata::default() };
    match &reference.topic {
        Some(v1::topic_ref::Topic::Name(name)) => metadata.name = locate::shown(name),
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
