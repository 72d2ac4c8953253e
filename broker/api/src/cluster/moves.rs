//! Moves replicas and leaderships to other brokers. The leader of the control partition decides, or the partition's own leader,
//! whichever broker gets the request.

use caudal_broker_base::ids::{NodeId, PartitionId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::{BalancerRequest, Reply, Request as ControlRequest};
use caudal_proto::{methods, v1};

use super::control;
use crate::RequestContext;
use crate::errors::{Failed, invalid, mismatched_reply};
use crate::topics::locate;

/// Sends a request to the control partition that has no other answer than done or refused.
///
/// # Errors
/// What it refuses.
pub(super) async fn decide(context: &RequestContext, request: ControlRequest) -> Result<(), Refusal> {
    match control::decide(context, context.on_cluster()?, request).await? {
        Reply::Done(done) => done,
        _ => Err(mismatched_reply()),
    }
}

impl RequestContext {
    /// Begins to move a partition's replicas to other brokers.
    ///
    /// # Errors
    /// The replicas cannot be on these brokers, another move is under way, or no broker decides at the moment.
    pub async fn move_partition(&self, request: v1::MovePartitionRequest) -> Result<(), Failed> {
        if request.reassign && request.bytes_per_second.is_some() {
            return Err(invalid("bytes_per_second", "it cannot be combined with reassign").into());
        }
        if self.forward(PartitionId::CONTROL, methods::MOVE_PARTITION, &request).await?.is_some() {
            return Ok(());
        }
        let v1::MovePartitionRequest {
            topic,
            partition,
            to,
            validate_only,
            bytes_per_second: rate,
            reassign,
        } = request;
        let to = to.into_iter().map(NodeId).collect();
        if reassign {
            self.change_balancer(BalancerRequest::Reassign { topic, partition, to }, validate_only).await?;
            return Ok(());
        }
        Ok(decide(self, ControlRequest::MovePartition { topic, partition, to, rate, validate_only }).await?)
    }

    /// Cancels the move of a partition's replicas: they return to where they were.
    ///
    /// # Errors
    /// No move is under way, or no broker decides at the moment.
    pub async fn cancel_move(&self, request: v1::CancelMoveRequest) -> Result<(), Failed> {
        if self.forward(PartitionId::CONTROL, methods::CANCEL_MOVE, &request).await?.is_some() {
            return Ok(());
        }
        let v1::CancelMoveRequest { topic, partition } = request;
        Ok(decide(self, ControlRequest::CancelMove { topic, partition }).await?)
    }

    /// Begins to hand a partition's leadership to another of its replicas.
    ///
    /// # Errors
    /// The partition does not exist, that broker cannot lead it, or no broker leads it at the moment.
    pub async fn transfer_leader(&self, request: v1::TransferLeaderRequest) -> Result<(), Failed> {
        let topic = locate::movable(self, &request.topic)?;
        let id = locate::partition(&topic, Some(request.partition))?;
        if self.forward(id, methods::TRANSFER_LEADER, &request).await?.is_some() {
            return Ok(());
        }
        let (allowed, to) = (self.on_cluster()?, NodeId(request.node_id));
        let change = [format!("handed the leadership of {}:{} to node {to}", topic.name, id.partition)];
        Ok(self
            .audited(
                |context| async move { Ok((change, context.shards.with(allowed).transfer(id, to).await?)) },
            )
            .await?)
    }

    /// Moves all leaderships away from a broker, or allows them again.
    ///
    /// # Errors
    /// There is no such broker, or there is no controller at the moment.
    pub async fn drain_node(&self, request: v1::DrainNodeRequest) -> Result<(), Failed> {
        if self.forward(PartitionId::CONTROL, methods::DRAIN_NODE, &request).await?.is_some() {
            return Ok(());
        }
        Ok(decide(self, ControlRequest::Drain { node: NodeId(request.node_id), on: request.drain }).await?)
    }
}
