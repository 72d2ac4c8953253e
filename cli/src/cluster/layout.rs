//! Collects the planner's input: the brokers with their disks, and the partitions with their sizes.

use std::collections::BTreeMap;

use caudal_broker_balancer::Disk;
use caudal_broker_balancer::plan::{Broker, Partition};
use caudal_client::administration::cluster::{BalancerStatus, NodeState, Pin};
use caudal_client::administration::topics::{PartitionScope, PartitionState};
use caudal_client::{Admin, ErrorKind};

use crate::failure::Failure;

/// A partition that is moving counts where it will be.
pub(super) fn for_planner(state: &PartitionState, respects_pins: bool) -> Partition {
    let is_moving = !state.moving_to.is_empty();
    let pin = state.pin.filter(|_| respects_pins);
    Partition {
        replicas: if is_moving { state.moving_to.clone() } else { nodes_of(state) },
        bytes: state.bytes,
        is_fixed: is_moving || pin == Some(Pin::Replicas),
        keeps_leader: pin == Some(Pin::Leader),
        ..Partition::default()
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

/// The partitions, each with the size of its largest replica on these brokers. Internal partitions count as empty.
pub(super) async fn partitions(
    admin: &Admin,
    nodes: &[NodeState],
    scope: PartitionScope<'_>,
) -> Result<Vec<PartitionState>, Failure> {
    let mut sizes = BTreeMap::<(String, i32), u64>::new();
    for node in nodes {
        let replicas =
            admin.partition_states(PartitionScope::UserTopicsAt(&node.address)).await.map_err(|error| {
                let need =
                    if error.kind() == ErrorKind::Unreachable { "all brokers must be up: " } else { "" };
                Failure::from(error)
                    .about(format_args!("{need}cannot get the sizes on node {}", node.node_id))
            })?;
        for PartitionState { topic, partition, bytes, .. } in replicas {
            let largest = sizes.entry((topic, partition)).or_default();
            *largest = bytes.max(*largest);
        }
    }
    // From the broker that will be polled, so that no later state is older than this one.
    let mut states = admin.partition_states(scope).await?;
    states.retain(|state| state.topic != "__control");
    for state in &mut states {
        state.bytes = sizes.get(&(state.topic.clone(), state.partition)).copied().unwrap_or_default();
    }
    Ok(states)
}

/// Partition 0 of topic `t`, with replicas in sync on these brokers, of which the first leads.
#[cfg(test)]
pub(super) fn partition_on(nodes: &[i32]) -> PartitionState {
    let mut state = PartitionState::default();
    state.topic = "t".into();
    state.leader_node = nodes.first().copied();
    state.replicas.resize_with(nodes.len(), Default::default);
    for (replica, &node) in state.replicas.iter_mut().zip(nodes) {
        (replica.node_id, replica.voter, replica.in_step) = (node, true, true);
    }
    state
}
