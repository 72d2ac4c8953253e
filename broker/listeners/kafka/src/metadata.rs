//! `Metadata`: the brokers, the topics, and the leader of each partition.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use caudal_broker_api::access::{Needs, Operation};
use caudal_broker_api::budget::Steps;
use caudal_broker_api::cluster::{NodeId, ReplicaId};
use caudal_broker_api::errors::Refusal;
use caudal_broker_api::topics::Topic as KnownTopic;
use caudal_broker_api::topics::{PartitionId, PartitionPlacement};
use caudal_kafka::messages::leader::NodeEndpoint;
use caudal_kafka::messages::metadata::{Broker, PartitionResult, Request, Response, Topic, TopicResult};
use caudal_kafka::{ErrorCode, RequestHeader};
use caudal_proto::v1;

use super::{Kafka, allowed, codes};
use crate::topic_lookup;

/// Describes all topics, or the named ones.
pub(super) async fn tell(kafka: &Kafka, header: &RequestHeader, request: Request) -> Response {
    let brokers = kafka.brokers();
    let names_topics = request.topics.as_ref().is_some_and(|named| !named.is_empty());
    // To list groups, an admin client requests only the brokers, and then waits for each of them.
    let listed = if names_topics || kafka.is_librdkafka.load(Relaxed) {
        kafka.recent_brokers()
    } else {
        brokers.clone()
    };
    let mut response = Response {
        cluster_id: Some(kafka.context.cluster_id().into()),
        controller_id: kafka.controller(&brokers),
        cluster_authorized_operations: allowed::on_cluster(
            kafka,
            request.include_cluster_authorized_operations,
        ),
        ..Response::default()
    };
    response.topics = match request.topics {
        Some(named) if header.version > 0 || !named.is_empty() => {
            these(kafka, &brokers, named, request.allow_auto_topic_creation).await
        }
        _ => all(kafka, &brokers).await,
    };
    for topic in response.topics.iter_mut().filter(|topic| topic.error_code == ErrorCode::NONE) {
        let name = topic.name.as_deref().unwrap_or_default();
        topic.topic_authorized_operations =
            allowed::on_topic(kafka, name, request.include_topic_authorized_operations);
    }
    if response.topics.is_empty() || !response.topics.iter().all(|topic| is_led_here(kafka, topic)) {
        kafka.redirect_if_demoted();
    }
    let told = |broker: NodeEndpoint| Broker {
        node_id: broker.node_id,
        host: broker.host,
        port: broker.port,
        rack: broker.rack,
    };
    response.brokers = listed.into_iter().map(told).collect();
    response
}

fn is_led_here(kafka: &Kafka, topic: &TopicResult) -> bool {
    let here = kafka.context.node();
    topic.error_code == ErrorCode::NONE
        && topic.partitions.iter().all(|partition| partition.leader_id == here)
}

async fn all(kafka: &Kafka, brokers: &[NodeEndpoint]) -> Vec<TopicResult> {
    let (mut topics, mut steps) = (Vec::new(), kafka.context.steps());
    for topic in &kafka.context.topics(false) {
        topics.push(known(kafka, brokers, topic, &mut steps).await);
    }
    topics
}

async fn these(
    kafka: &Kafka,
    brokers: &[NodeEndpoint],
    mut asked: Vec<Topic>,
    may_create: bool,
) -> Vec<TopicResult> {
    // Each topic once, as in Kafka, even if it is named several times: this bounds the answer.
    let mut named_before = BTreeSet::new();
    asked.retain(|topic| named_before.insert((topic.topic_id, topic.name.clone())));
    let find = |topic: &Topic| {
        topic_lookup::topic(&kafka.context, topic.name.as_deref().unwrap_or_default(), topic.topic_id)
    };
    let mut found: Vec<_> = asked.iter().map(find).collect();
    let mut made = BTreeMap::new();
    if may_create && kafka.settings.new_topics.create {
        let unknown =
            asked.iter().zip(&found).filter(|(_, found)| matches!(found, Err(Refusal::UnknownTopic { .. })));
        let names: Vec<String> =
            unknown.filter_map(|(topic, _)| topic.name.as_deref().map(str::to_owned)).collect();
        if !names.is_empty() {
            made = create(kafka, names).await;
            found = asked.iter().map(find).collect();
        }
    }
    // Only the leader of the control partition can say that a topic does not exist.
    let doubt = kafka.context.confirm_missing(&found, |at| reference(&asked[at])).await.is_err();
    let (mut topics, mut steps) = (Vec::with_capacity(asked.len()), kafka.context.steps());
    for (topic, found) in asked.into_iter().zip(found) {
        topics.push(match found {
            Ok(topic) => known(kafka, brokers, &topic, &mut steps).await,
            Err(refusal) => {
                let name = topic.name.as_deref().unwrap_or_default();
                let error_code = made.get(name).copied().unwrap_or_else(|| unknown(&refusal, doubt));
                TopicResult {
                    error_code,
                    name: topic.name,
                    topic_id: topic.topic_id,
                    ..TopicResult::default()
                }
            }
        });
    }
    topics
}

/// The error code for a topic that was not found. `doubt`: the controller has not confirmed that it is missing.
pub(super) fn unknown(refusal: &Refusal, doubt: bool) -> ErrorCode {
    match refusal {
        Refusal::LeaderNotReady | Refusal::CutOff => ErrorCode::LEADER_NOT_AVAILABLE,
        Refusal::UnknownTopic { .. } | Refusal::UnknownTopicId { .. } if doubt => {
            ErrorCode::LEADER_NOT_AVAILABLE
        }
        refusal => codes::data(refusal),
    }
}

fn reference(topic: &Topic) -> v1::TopicRef {
    let named = match &topic.name {
        Some(name) if topic.topic_id.is_nil() => v1::topic_ref::Topic::Name(name.to_string()),
        _ => v1::topic_ref::Topic::Id(Bytes::copy_from_slice(topic.topic_id.as_bytes())),
    };
    v1::TopicRef { topic: Some(named) }
}

/// Creates topics. Returns the error for each one that this broker does not know afterwards: why it was not created, or to ask
/// again.
async fn create(kafka: &Kafka, names: Vec<String>) -> BTreeMap<String, ErrorCode> {
    if kafka.context.is_unconfirmed() {
        return names.into_iter().map(|name| (name, ErrorCode::LEADER_NOT_AVAILABLE)).collect();
    }
    let topic = |name: &String| v1::NewTopic {
        name: name.clone(),
        partitions: Some(kafka.settings.new_topics.partitions),
        ..v1::NewTopic::default()
    };
    let request = v1::CreateTopicsRequest {
        topics: names.iter().map(topic).collect(),
        if_not_exists: true,
        ..v1::CreateTopicsRequest::default()
    };
    let context = kafka.context.needing(Needs::Topic(Operation::Create));
    match context.create_topics(request).await {
        Ok(answer) => {
            let code = |error: Option<v1::PartitionError>| {
                error.map_or(ErrorCode::LEADER_NOT_AVAILABLE, |error| codes::of_data(error.reason()))
            };
            answer.results.into_iter().map(|result| (result.name, code(result.error))).collect()
        }
        // No broker decides at the moment, or there are too many topics.
        Err(_) => names.into_iter().map(|name| (name, ErrorCode::LEADER_NOT_AVAILABLE)).collect(),
    }
}

async fn known(
    kafka: &Kafka,
    brokers: &[NodeEndpoint],
    topic: &KnownTopic,
    steps: &mut Steps<'_>,
) -> TopicResult {
    let partition = |(id, placement)| partition(kafka, brokers, id, placement);
    TopicResult {
        name: Some((&*topic.name).into()),
        topic_id: topic.id.0,
        is_internal: topic.internal,
        partitions: steps.map(topic.placements(), partition).await,
        ..TopicResult::default()
    }
}

pub(super) fn partition(
    kafka: &Kafka,
    brokers: &[NodeEndpoint],
    id: PartitionId,
    placement: &PartitionPlacement,
) -> PartitionResult {
    let context = &kafka.context;
    let (leader, leader_epoch) = context.leader(id);
    // To Kafka clients, a leader without a Kafka listener is no leader.
    let leader = leader.filter(|node| brokers.iter().any(|broker| broker.node_id == node.0));
    let behind = context.lagging_replicas(id);
    let replicas = || placement.replicas.iter();
    let in_step =
        |(node, replica): &&(NodeId, ReplicaId)| context.is_up(*node) && !behind.contains(&replica.0);
    PartitionResult {
        error_code: if leader.is_some() { ErrorCode::NONE } else { ErrorCode::LEADER_NOT_AVAILABLE },
        partition_index: id.partition,
        leader_id: leader.map_or(-1, |node| node.0),
        leader_epoch,
        replica_nodes: replicas().map(|(node, _)| node.0).collect(),
        isr_nodes: replicas().filter(in_step).map(|(node, _)| node.0).collect(),
        offline_replicas: replicas()
            .filter(|(node, _)| !context.is_up(*node))
            .map(|(node, _)| node.0)
            .collect(),
    }
}
