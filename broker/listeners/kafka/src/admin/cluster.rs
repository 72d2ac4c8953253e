//! `DescribeCluster` and `DescribeQuorum`: the brokers, and the control partition.

use caudal_kafka::messages::describe_cluster::{Broker, Request, Response};
use caudal_kafka::messages::describe_quorum::{self, Listener, Node, PartitionResult, Replica};
use caudal_kafka::{ErrorCode, RequestHeader};
use caudal_proto::peer::{PartitionStatus, Voters};

use crate::api::locate;
use crate::ids::PartitionId;
use crate::kafka::{Kafka, allowed};

/// The endpoint type of brokers; the other type is controllers.
const BROKERS: i8 = 1;

/// Kafka's name for the topic of the control partition.
const CONTROL: &str = "__cluster_metadata";

/// Describes the brokers that can be reached.
pub(in crate::kafka) async fn describe(kafka: &Kafka, header: &RequestHeader, request: Request) -> Response {
    if header.version > 0 && request.endpoint_type != BROKERS {
        let why = "the brokers decide among themselves: there are no controllers beside them";
        return Response {
            error_code: ErrorCode::UNSUPPORTED_ENDPOINT_TYPE,
            error_message: Some(why.into()),
            endpoint_type: request.endpoint_type,
            ..Response::default()
        };
    }
    kafka.redirect_if_isolated();
    let brokers = kafka.brokers.all();
    Response {
        cluster_id: kafka.context.about.cluster.as_str().into(),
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
pub(in crate::kafka) async fn describe_quorum(
    kafka: &Kafka,
    _: &RequestHeader,
    request: describe_quorum::Request,
) -> describe_quorum::Response {
    use describe_quorum::{Response, TopicResult};
    if let Some(error_code) = super::denied(kafka) {
        return Response { error_code, ..Response::default() };
    }
    let quorum = quorum(kafka);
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
            name: "PLAINTEXT".into(),
            host: broker.host,
            port: u16::try_from(broker.port).unwrap_or(0),
        }],
    };
    Response { topics, nodes: kafka.brokers.all().into_iter().map(node).collect(), ..Response::default() }
}

/// The state of the control partition's replicas; `None` if it has no leader, or the leader has not reported yet.
fn quorum(kafka: &Kafka) -> Option<PartitionResult> {
    let views = &kafka.context.views;
    let (leader, term) = views.leader(PartitionId::CONTROL);
    let catalog = views.catalog();
    let control = catalog.topic_by_id(PartitionId::CONTROL.topic)?;
    let homes: Vec<_> = control.partitions.iter().flat_map(|at| at.all()).collect();
    let status = match (views.status(PartitionId::CONTROL), &homes[..]) {
        (Some(status), _) => status,
        // A single replica sends no status.
        (None, [(_, only)]) => PartitionStatus {
            high_watermark: views.partition(PartitionId::CONTROL)?.high_watermark().0,
            voters: Some(Voters { voters: vec![only.0], ..Voters::default() }),
            ..PartitionStatus::default()
        },
        (None, _) => return None,
    };
    let replicas = |ids: &[u64]| -> Vec<Replica> {
        let known = homes.iter().filter(|(_, replica)| ids.contains(&replica.0));
        let told = known.map(|(node, replica)| Replica {
            replica_id: node.0,
            // The leader does not report how far a replica is behind.
            log_end_offset: if status.behind.contains(&replica.0) { -1 } else { status.high_watermark },
            ..Replica::default()
        });
        told.collect()
    };
    let voters = status.voters.clone().unwrap_or_default();
    Some(PartitionResult {
        leader_id: leader?.0,
        leader_epoch: locate::epoch(term),
        high_watermark: status.high_watermark,
        current_voters: replicas(&voters.voters),
        observers: replicas(&voters.learners),
        ..PartitionResult::default()
    })
}
