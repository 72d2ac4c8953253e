//! Collects the planner's input: the brokers with their disks, and the partitions with their sizes.

use std::collections::BTreeMap;

use caudal_broker_balancer::Disk;
use caudal_broker_balancer::plan::{Broker, Partition};
use caudal_client::administration::cluster::{BalancerStatus, NodeState, PartitionPlacement};
use caudal_client::administration::topics::{PartitionState, PartitionUsage};
use caudal_client::{Admin, ErrorKind};

use crate::failure::Failure;

/// A partition, with the size of its largest replica.
pub(super) struct SizedPartition {
    pub(super) placement: PartitionPlacement,
    pub(super) bytes: u64,
}

impl SizedPartition {
    /// A partition that is moving counts where it will be.
    pub(super) fn for_planner(&self, respects_pins: bool) -> Partition {
        let state = &self.placement.state;
        let (is_moving, pin) =
            (!state.moving_to.is_empty(), self.placement.pin.as_deref().filter(|_| respects_pins));
        Partition {
            replicas: if is_moving { state.moving_to.clone() } else { nodes_of(state) },
            bytes: self.bytes,
            is_fixed: is_moving || pin == Some("replicas"),
            keeps_leader: pin == Some("leader"),
            ..Partition::default()
        }
    }
}

pub(super) fn nodes_of(state: &PartitionState) -> Vec<i32> {
    state.replicas.iter().map(|replica| replica.node_id).collect()
}

pub(super) fn brokers(nodes: &[NodeState], status: Option<&BalancerStatus>) -> Vec<Broker> {
    let disk = |id: i32| {
        let node = status?.nodes.iter().find(|node| node.node_id == id)?;
        Some(Disk { capacity: node.disk_bytes?, used: node.disk_used_bytes? })
    };
    let brokers = nodes.iter().map(|state| Broker {
        id: state.node_id,
        rack: state.rack.clone(),
        is_draining: state.draining || state.removing,
        disk: disk(state.node_id),
    });
    brokers.collect()
}

/// Asks these brokers, since each knows only the sizes of its own replicas. Internal partitions count as empty.
pub(super) async fn partitions(
    admin: &Admin,
    nodes: &[NodeState],
    internal: bool,
) -> Result<Vec<SizedPartition>, Failure> {
    let mut sizes = BTreeMap::<(String, i32), u64>::new();
    for node in nodes {
        let replicas = admin.partition_usage(Some(&node.address)).await.map_err(|error| {
            let need = if error.kind() == ErrorKind::Unreachable { "all brokers must be up: " } else { "" };
            Failure::from(error).about(format_args!("{need}cannot get the sizes on node {}", node.node_id))
        })?;
        for PartitionUsage { state, bytes, .. } in replicas {
            let largest = sizes.entry((state.topic, state.partition)).or_default();
            *largest = bytes.max(*largest);
        }
    }
    // From the broker that will be polled, so that no later state is older than this one.
    let placements = admin.partition_placements(None, internal).await?.into_iter();
    let sized = placements.filter(|it| it.state.topic != "__control").map(|placement| {
        let key = (placement.state.topic.clone(), placement.state.partition);
        SizedPartition { bytes: sizes.get(&key).copied().unwrap_or_default(), placement }
    });
    Ok(sized.collect())
}
