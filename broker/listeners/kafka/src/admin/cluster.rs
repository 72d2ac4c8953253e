//! `DescribeCluster` and `DescribeQuorum`: the brokers, and the control partition.

use caudal_broker_api::cluster::{NodeId, Quorum};
use caudal_broker_api::errors::reason;
use caudal_kafka::messages::describe_cluster::{Broker, Request, Response};
use caudal_kafka::messages::describe_quorum::{self, Listener, Node, PartitionResult, Replica};
use caudal_kafka::{ErrorCode, RequestHeader};

use crate::{Kafka, allowed, codes};

/// The types of endpoints.
const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

/// Kafka's name for the topic of the control partition.
const CONTROL: &str = "__cluster_metadata";

/// Describes the brokers that can be reached.
pub(crate) async fn describe(kafka: &Kafka, header: &RequestHeader, request: Request) -> Response {
    if header.version > 0 && request.endpoint_type != BROKERS {
        let why = "there are no separate controller endpoints: one of the brokers acts as the controller";
        return Response {
            error_code: match request.endpoint_type {
                CONTROLLERS => ErrorCode::MISMATCHED_ENDPOINT_TYPE,
                _ => ErrorCode::UNSUPPORTED_ENDPOINT_TYPE,
            },
            error_message: Some(why.into()),
            endpoint_type: request.endpoint_type,
            ..Response::default()
        };
    }
    kafka.redirect_if_demoted();
    let brokers = kafka.brokers();
    Response {
        cluster_id: kafka.context.cluster_id().into(),
        controller_id: kafka.controller(&brokers),
        cluster_authorized_operations: allowed::on_cluster(
            kafka,
            request.include_cluster_authorized_operations,
        ),
        brokers: brokers
            .into_iter()
            .map(|broker| Broker {
                broker_id: broker.node_id,
                host: broker.host,
                port: broker.port,
                rack: broker.rack,
                is_fenced: false,
            })
            .collect(),
        ..Response::default()
    }
}

/// Describes the control partition: its leader and its voters.
pub(crate) async fn describe_quorum(
    kafka: &Kafka,
    _: &RequestHeader,
    request: describe_quorum::Request,
) -> describe_quorum::Response {
    use describe_quorum::{Response, TopicResult};
    let quorum = match kafka.context.quorum() {
        Ok(quorum) => quorum.as_ref().map(partition_result),
        Err(refusal) => {
            return Response { error_code: codes::of_cluster(reason(&refusal)), ..Response::default() };
        }
    };
    let topics = request.topics.into_iter().map(|topic| {
        let partition = |partition: describe_quorum::Partition| {
            let partition_index = partition.partition_index;
            let refused =
                |error_code| PartitionResult { partition_index, error_code, ..PartitionResult::default() };
            match &quorum {
                _ if *topic.topic_name != *CONTROL || partition_index != 0 => {
                    refused(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
                }
                Some(quorum) => quorum.clone(),
                None => refused(ErrorCode::LEADER_NOT_AVAILABLE),
            }
        };
        let partitions = topic.partitions.into_iter().map(partition).collect();
        TopicResult { topic_name: topic.topic_name, partitions }
    });
    let topics = topics.collect();
    let node = |broker: caudal_kafka::messages::leader::NodeEndpoint| Node {
        node_id: broker.node_id,
        listeners: vec![Listener {
            name: kafka.context.security_protocol().into(),
            host: broker.host,
            port: u16::try_from(broker.port).unwrap_or(0),
        }],
    };
    Response { topics, nodes: kafka.brokers().into_iter().map(node).collect(), ..Response::default() }
}

fn partition_result(quorum: &Quorum) -> PartitionResult {
    let replica = |&(node, is_in_sync): &(NodeId, bool)| Replica {
        replica_id: node.0,
        // The leader does not report how far a replica is behind.
        log_end_offset: if is_in_sync { quorum.high_watermark } else { -1 },
        ..Replica::default()
    };
    PartitionResult {
        leader_id: quorum.leader.0,
        leader_epoch: quorum.leader_epoch,
        high_watermark: quorum.high_watermark,
        current_voters: quorum.voters.iter().map(replica).collect(),
        observers: quorum.learners.iter().map(replica).collect(),
        ..PartitionResult::default()
    }
}
