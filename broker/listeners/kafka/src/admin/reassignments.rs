//! `AlterPartitionReassignments` and `ListPartitionReassignments`: moves replicas to other brokers.

use std::sync::Arc;

use bytestring::ByteString;
use caudal_broker_api::RequestContext;
use caudal_broker_api::cluster::NodeId;
use caudal_broker_api::errors::Refusal;
use caudal_broker_api::topics::{MoveReason, PartitionPlacement, Pin, Topic};
use caudal_kafka::messages::alter_partition_reassignments::{
    Partition, PartitionResult, Request, Response, TopicResult,
};
use caudal_kafka::messages::list_partition_reassignments;
use caudal_kafka::{ErrorCode, RequestHeader};
use caudal_proto::v1;

use super::each;
use crate::{Kafka, codes};

/// Begins to move partitions, or retargets or cancels their moves.
pub(crate) async fn alter(kafka: &Kafka, _: &RequestHeader, request: Request) -> Response {
    if let Some(error_code) = super::denied(kafka) {
        return Response { error_code, ..Response::default() };
    }
    let mut responses = Vec::with_capacity(request.topics.len());
    for topic in request.topics {
        let name = topic.name.clone();
        let alter = |partition: Partition| {
            let (context, name) = (kafka.context.clone(), name.clone());
            async move { moved(&context, &name, partition).await }
        };
        responses.push(TopicResult { name: topic.name, partitions: each(topic.partitions, alter).await });
    }
    Response {
        allow_replication_factor_change: request.allow_replication_factor_change,
        responses,
        ..Response::default()
    }
}

async fn moved(context: &RequestContext, topic: &ByteString, partition: Partition) -> PartitionResult {
    let (name, number) = (topic.to_string(), partition.partition_index);
    let known = context.any_topic(topic).ok();
    let placement = usize::try_from(number).ok().and_then(|at| known.as_ref()?.partitions.get(at));
    let result = match partition.replicas {
        Some(to) if placement.is_some_and(|it| is_there(it, &to)) => Ok(()),
        Some(to) => {
            let request = v1::MovePartitionRequest {
                topic: name,
                partition: number,
                to,
                reassign: true,
                ..Default::default()
            };
            context.move_partition(request).await
        }
        None if placement.is_some_and(is_automatic) => {
            Err(Refusal::NoMove { partition: format!("{name}:{number}") }.into())
        }
        None => {
            let request = v1::CancelMoveRequest { topic: name, partition: number };
            context.cancel_move(request).await
        }
    };
    let error = result.err().map(|failed| failed.error());
    PartitionResult {
        partition_index: number,
        error_code: error.as_ref().map_or(ErrorCode::NONE, |error| codes::of_placement(error.reason())),
        error_message: error.map(|error| error.message.into()),
    }
}

/// Whether the replicas are on these brokers already, and no move is under way.
fn is_there(placement: &PartitionPlacement, to: &[i32]) -> bool {
    placement.moving.is_none() && placement.replicas.iter().map(|(node, _)| node.0).eq(to.iter().copied())
}

/// Whether the controller began the move. Kafka's tool must not see it: while any reassignment is listed, the tool starts no
/// other and leaves its throttles in place.
fn is_automatic(placement: &PartitionPlacement) -> bool {
    placement.reason != MoveReason::Manual && placement.pending_pin == Pin::Nothing
}

/// The partitions that operators are moving, all or only the named ones.
pub(crate) async fn list(
    kafka: &Kafka,
    _: &RequestHeader,
    request: list_partition_reassignments::Request,
) -> list_partition_reassignments::Response {
    use list_partition_reassignments::{PartitionResult, Response, TopicResult};
    if let Some(error_code) = super::denied(kafka) {
        return Response { error_code, ..Response::default() };
    }

    let told = |topic: &Arc<Topic>, wanted: Option<&[i32]>| {
        let is_wanted = |number: i32| wanted.is_none_or(|wanted| wanted.contains(&number));
        let moving = topic.placements().filter(|(id, placement)| {
            placement.moving.is_some() && !is_automatic(placement) && is_wanted(id.partition)
        });
        let partitions: Vec<PartitionResult> =
            moving.map(|(id, placement)| reassignment(id.partition, placement)).collect();
        (!partitions.is_empty()).then(|| TopicResult { name: (&*topic.name).into(), partitions })
    };
    let topics = match &request.topics {
        None => kafka.context.topics(false).iter().filter_map(|topic| told(topic, None)).collect(),
        Some(named) => named
            .iter()
            .filter_map(|wanted| {
                told(&kafka.context.any_topic(&wanted.name).ok()?, Some(&wanted.partition_indexes))
            })
            .collect(),
    };
    Response { topics, ..Response::default() }
}

fn reassignment(
    partition_index: i32,
    placement: &PartitionPlacement,
) -> list_partition_reassignments::PartitionResult {
    let wanted: Vec<NodeId> = placement.wanted().iter().map(|(node, _)| *node).collect();
    let there: Vec<NodeId> = placement.replicas.iter().map(|(node, _)| *node).collect();
    let leaving = placement.all().map(|(node, _)| node).filter(|node| !wanted.contains(node));
    let leaving: Vec<i32> = leaving.map(|node| node.0).collect();
    list_partition_reassignments::PartitionResult {
        partition_index,
        replicas: wanted.iter().map(|node| node.0).chain(leaving.iter().copied()).collect(),
        adding_replicas: wanted.iter().filter(|node| !there.contains(node)).map(|node| node.0).collect(),
        removing_replicas: leaving,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use caudal_broker_api::cluster::ReplicaId;

    #[test]
    fn a_reassignment_stays_visible_when_a_repair_changes_its_target() {
        let repair = PartitionPlacement { reason: MoveReason::Repair, ..PartitionPlacement::new(Vec::new()) };
        assert!(is_automatic(&repair));
        assert!(!is_automatic(&PartitionPlacement { pending_pin: Pin::Replicas, ..repair }));
    }

    #[test]
    fn a_move_is_told_by_who_comes_and_who_goes() {
        let on = |nodes: &[i32]| -> Vec<_> {
            nodes.iter().map(|node| (NodeId(*node), ReplicaId(node.unsigned_abs().into()))).collect()
        };
        let mut placement = PartitionPlacement::new(on(&[1, 2, 3]));
        placement.moving = Some(on(&[2, 3, 4]));
        let told = reassignment(7, &placement);
        assert_eq!((told.partition_index, told.replicas), (7, vec![2, 3, 4, 1]));
        assert_eq!((told.adding_replicas, told.removing_replicas), (vec![4], vec![1]));
        placement.cancelled = on(&[2, 3, 4]);
        placement.moving = Some(on(&[1, 2, 3]));
        let told = reassignment(7, &placement);
        assert_eq!((told.adding_replicas, told.removing_replicas), (vec![], vec![4]), "on its way back");
    }
}
