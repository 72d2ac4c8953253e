//! The rate at which brokers copy to new replicas, and the time that this will take.

use std::time::Duration;

use caudal_proto::{methods, v1 as wire};

use super::cluster::non_empty;
use crate::admin::Admin;
use crate::error::Error;

/// How many bytes per second a broker sends to all new replicas together, for moves and repairs.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeMoveRate {
    /// The broker's node id.
    pub node_id: i32,
    /// The rate that applies now.
    pub bytes_per_second: u64,
    /// Its `cluster.move_bytes_per_second`, which applies again after a restart.
    pub configured_bytes_per_second: u64,
    /// Set if the broker is down. Its rates are then unknown and given as 0, and it may have missed a change.
    pub error: Option<String>,
}

impl Admin {
    /// The move rate of each broker.
    ///
    /// # Errors
    /// The call failed.
    pub async fn move_rates(&self) -> Result<Vec<NodeMoveRate>, Error> {
        self.call_move_rate(wire::MoveRateRequest::default()).await
    }

    /// Overrides the move rate of each reachable broker until it restarts, also for moves in progress. `None` returns to the
    /// configured rate. Check [`NodeMoveRate::error`] in the result.
    ///
    /// # Errors
    /// `Invalid` unless the rate is from 1 MiB to 1 TiB; or as for [`Admin::move_rates`].
    pub async fn set_move_rate(&self, bytes_per_second: Option<u64>) -> Result<Vec<NodeMoveRate>, Error> {
        let reset = bytes_per_second.is_none();
        self.call_move_rate(wire::MoveRateRequest { bytes_per_second, reset, own: false }).await
    }

    /// How long the running and the queued moves will take at the pace of the last minute. `None` if there is no measurable
    /// progress.
    ///
    /// # Errors
    /// As for [`Admin::balancer_status`].
    pub async fn move_time_remaining(&self) -> Result<Option<Duration>, Error> {
        let status = self.client().call(methods::DESCRIBE_BALANCER, wire::DescribeBalancerRequest {}).await?;
        Ok(status.remaining_ms.map(Duration::from_millis))
    }

    async fn call_move_rate(&self, request: wire::MoveRateRequest) -> Result<Vec<NodeMoveRate>, Error> {
        let response = self.client().call(methods::MOVE_RATE, request).await?;
        let nodes = response.nodes.into_iter().map(|node| NodeMoveRate {
            node_id: node.node_id,
            bytes_per_second: node.bytes_per_second,
            configured_bytes_per_second: node.configured_bytes_per_second,
            error: non_empty(node.error),
        });
        Ok(nodes.collect())
    }
}
