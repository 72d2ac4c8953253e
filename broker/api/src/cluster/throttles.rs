//! Reads and changes the rates of Kafka's replication throttles.

use caudal_broker_base::ids::{NodeId, PartitionId};
use caudal_broker_state::{BalancerRequest, Reply, Request, Throttle, ThrottleChange};
use caudal_proto::{methods, v1};

use super::control;
use crate::RequestContext;
use crate::access::{Operation, Right};
use crate::errors::{Failed, mismatched_reply};

impl RequestContext {
    /// The rates that are set on a broker, or as the default of all.
    pub fn move_throttle(&self, node: Option<NodeId>) -> Throttle {
        self.views.catalog().throttle(node)
    }

    /// Changes the rates, and waits until the live brokers have them.
    ///
    /// # Errors
    /// There is no such broker, or there is no controller at the moment.
    pub async fn throttle_moves(&self, request: v1::ThrottleMovesRequest) -> Result<(), Failed> {
        let allowed = self.check(Right::cluster(Operation::AlterConfigs))?;
        let change = ThrottleChange {
            node: request.node_id,
            leader: request.leader_bytes_per_second,
            follower: request.follower_bytes_per_second,
        };
        if self.forward(PartitionId::CONTROL, methods::THROTTLE_MOVES, &request).await?.is_none() {
            match control::decide(self, allowed, Request::Balancer(BalancerRequest::Throttle(change))).await?
            {
                Reply::Done(done) => done?,
                _ => return Err(mismatched_reply().into()),
            }
            control::wait_for_brokers(self, self.views.catalog().revision()).await;
        }
        Ok(())
    }
}

/// A change as the audit trail records it.
pub(super) fn describe(change: ThrottleChange) -> String {
    let [leader, follower] = [change.leader, change.follower].map(|rate| match rate {
        None => "unchanged".to_owned(),
        Some(..0) => "removed".to_owned(),
        Some(rate) => format!("{rate} bytes per second"),
    });
    let scope = change.node.map_or("all brokers".to_owned(), |node| format!("node {node}"));
    format!("changed the replication throttles of {scope}: leader {leader}, follower {follower}")
}
