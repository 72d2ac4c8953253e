//! `DescribeBalancer`.

use std::sync::Arc;
use std::time::Duration;

use caudal_broker_base::ids::{NodeId, PartitionId, ReplicaId};
use caudal_broker_node::balancer::{Move, Status};
use caudal_broker_state::{BalancerMode, Catalog, Pin};
use caudal_proto::{methods, v1};
use tokio::time::{sleep, timeout};

use super::{reason_name, waits};
use crate::RequestContext;
use crate::errors::Failed;
use crate::limits::{BALANCER_CHECK_MS, BALANCER_WAIT_MS};

impl RequestContext {
    /// The balancer's settings and its current work.
    ///
    /// # Errors
    /// The caller lacks the permission on the cluster, or there is no controller.
    pub async fn describe_balancer(&self) -> Result<v1::DescribeBalancerResponse, Failed> {
        self.on_cluster()?;
        let request = v1::DescribeBalancerRequest {};
        if let Some(response) =
            self.forward(PartitionId::CONTROL, methods::DESCRIBE_BALANCER, &request).await?
        {
            return Ok(response);
        }
        let (status, is_current) = self.current_status().await;
        let catalog = self.views.catalog();
        let settings = catalog.balancer();
        let mode = match settings.mode {
            BalancerMode::Manual => v1::BalancerMode::Manual,
            BalancerMode::Repair => v1::BalancerMode::Repair,
            BalancerMode::Full => v1::BalancerMode::Full,
        };
        let nodes = status.brokers.iter().map(|it| v1::BalancerNode {
            node_id: it.node.0,
            down_ms: it.down_ms,
            disk_bytes: it.disk.map(|disk| disk.capacity),
            disk_used_bytes: it.disk.map(|disk| disk.used),
        });
        let pinned = catalog.placements_from(None).filter(|(_, it)| it.pin != Pin::Nothing).count();
        Ok(v1::DescribeBalancerResponse {
            mode: mode.into(),
            paused: settings.paused,
            dead_after_ms: settings.dead_after_ms,
            bytes_per_second: settings.bytes_per_second,
            state: state(&status, is_current).to_owned(),
            moves: status.moves.iter().filter_map(|it| describe_move(&catalog, it)).collect(),
            queued_moves: status.queued_moves,
            remaining_bytes: status.remaining_bytes(),
            remaining_ms: status.remaining_ms,
            waits: status
                .waits
                .iter()
                .map(|wait| waits::describe(&self.views, &catalog, &status, wait))
                .collect(),
            nodes: nodes.collect(),
            pinned_partitions: pinned as u64,
        })
    }

    /// The controller's status, and whether it reflects everything that happened before this call. Waits briefly for that.
    pub(in crate::cluster) async fn current_status(&self) -> (Arc<Status>, bool) {
        let (revision, mut status) = (self.views.catalog().revision(), Arc::<Status>::default());
        let waiting = async {
            loop {
                if let Some(latest) = self.shards.balancer_status().await {
                    status = latest;
                    let knows_failures =
                        status.brokers.iter().all(|it| it.down_ms.is_none() == self.is_up(it.node));
                    if status.revision >= revision && knows_failures {
                        break;
                    }
                }
                sleep(Duration::from_millis(BALANCER_CHECK_MS)).await;
            }
        };
        let is_current = timeout(Duration::from_millis(BALANCER_WAIT_MS), waiting).await.is_ok();
        (status, is_current)
    }
}

fn state(status: &Status, is_current: bool) -> &'static str {
    if status.queued_moves > 0 || status.moves.iter().any(|it| it.blocked.is_none()) {
        "moving"
    } else if !status.is_idle() {
        "waiting"
    } else if is_current {
        "idle"
    } else {
        "checking"
    }
}

/// `None` if the move has ended since the status was computed.
fn describe_move(catalog: &Catalog, running: &Move) -> Option<v1::BalancerMove> {
    let nodes =
        |replicas: &[(NodeId, ReplicaId)]| -> Vec<i32> { replicas.iter().map(|(node, _)| node.0).collect() };
    let placement = catalog.placement_of(running.partition)?;
    Some(v1::BalancerMove {
        topic: catalog.topic_by_id(running.partition.topic)?.name.to_string(),
        partition: running.partition.partition,
        from_nodes: nodes(&placement.replicas),
        to_nodes: nodes(placement.moving.as_deref()?),
        reason: reason_name(running.reason).to_owned(),
        bytes: running.bytes,
        copied_bytes: running.copied_bytes,
        blocked: running.blocked.map(waits::condition).unwrap_or_default(),
    })
}
