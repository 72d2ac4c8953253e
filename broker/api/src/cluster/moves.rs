//! Moves replicas and leaderships to other brokers. The leader of the control partition decides, or the partition's own leader,
//! whichever broker gets the request.

use caudal_proto::v1;

use super::forward::{self, Failed, ForwardHeaders, answered};
use super::{RequestContext, control, locate, mismatched_reply};
use crate::ids::NodeId;
use crate::refusal::Refusal;
use crate::state::{Reply, Request as ControlRequest};

/// Sends a request to the control partition that has no other answer than done or refused.
///
/// # Errors
/// What it refuses.
pub async fn decide(context: &RequestContext, request: ControlRequest) -> Result<(), Refusal> {
    match control::decide(context, context.on_cluster()?, request).await? {
        Reply::Done(done) => done,
        _ => Err(mismatched_reply()),
    }
}

/// Begins to move a partition's replicas to other brokers.
///
/// # Errors
/// The replicas cannot be on these brokers, another move is under way, or no broker decides at the moment.
pub async fn begin(
    context: &RequestContext,
    headers: ForwardHeaders,
    request: v1::MovePartitionRequest,
) -> Result<(), Failed> {
    if let Some(leader) = context.decider_elsewhere(&headers)? {
        return answered(forward::cluster(leader).move_partition(headers.on(request))).await.map(|_| ());
    }
    let v1::MovePartitionRequest { topic, partition, to, validate_only } = request;
    let to = to.into_iter().map(NodeId).collect();
    Ok(decide(context, ControlRequest::MovePartition { topic, partition, to, validate_only }).await?)
}

/// Cancels the move of a partition's replicas: they return to where they were.
///
/// # Errors
/// No move is under way, or no broker decides at the moment.
pub async fn cancel(
    context: &RequestContext,
    headers: ForwardHeaders,
    request: v1::CancelMoveRequest,
) -> Result<(), Failed> {
    if let Some(leader) = context.decider_elsewhere(&headers)? {
        return answered(forward::cluster(leader).cancel_move(headers.on(request))).await.map(|_| ());
    }
    let v1::CancelMoveRequest { topic, partition } = request;
    Ok(decide(context, ControlRequest::CancelMove { topic, partition }).await?)
}

/// Begins to hand a partition's leadership to another of its replicas.
///
/// # Errors
/// The partition does not exist, that broker cannot lead it, or no broker leads it at the moment.
pub async fn transfer(
    context: &RequestContext,
    headers: ForwardHeaders,
    request: v1::TransferLeaderRequest,
) -> Result<(), Failed> {
    let topic = locate::movable(context, &request.topic)?;
    let id = locate::partition(&topic, Some(request.partition))?;
    if let Some(leader) = context.leader_elsewhere(id, &headers)? {
        return answered(forward::cluster(leader).transfer_leader(headers.on(request))).await.map(|_| ());
    }
    let (allowed, to) = (context.on_cluster()?, NodeId(request.node_id));
    let change = [format!("handed the leadership of {}:{} to node {to}", topic.name, id.partition)];
    Ok(context
        .audited(|context| async move { Ok((change, context.shards.with(allowed).transfer(id, to).await?)) })
        .await?)
}
