//! Collects what a plan for further replicas needs: the brokers with their disks, and the partitions with their sizes.

use std::collections::{BTreeMap, BTreeSet};

use super::plan::{Stage, is_selected, stage};
use crate::admin::{Admin, NodeState, PartitionScope, PartitionState};
use crate::config::{REPLICATION_RESERVE_BYTES, REPLICATION_RESERVE_PERCENT};
use crate::error::Error;

/// The state of a cluster.
#[derive(Debug, Default)]
pub(super) struct Survey {
    pub(super) nodes: Vec<NodeState>,
    /// The partitions of all topics except internal ones.
    pub(super) placements: Vec<PartitionState>,
    /// The size of each partition on each broker that is up. Empty if no partition needs to move.
    pub(super) sizes: BTreeMap<(String, i32), BTreeMap<i32, u64>>,
    /// The disk space that new replicas may use, on the brokers that have reported their disks.
    pub(super) free_bytes: BTreeMap<i32, u64>,
}

pub(super) async fn collect(
    admin: &Admin,
    topics: Option<&BTreeSet<String>>,
    replicas: usize,
) -> Result<Survey, Error> {
    // This call also proves the permission to describe the cluster. Without it, the list of partitions would omit topics.
    let disks = admin.balancer_status().await?.nodes;
    let mut survey = Survey {
        nodes: admin.describe_cluster().await?.nodes,
        placements: admin.partition_states(PartitionScope::UserTopics).await?,
        ..Survey::default()
    };
    for disk in disks {
        if let (Some(capacity), Some(used)) = (disk.disk_bytes, disk.disk_used_bytes) {
            let reserve = (capacity / 100 * REPLICATION_RESERVE_PERCENT).min(REPLICATION_RESERVE_BYTES);
            survey.free_bytes.insert(disk.node_id, capacity.saturating_sub(used).saturating_sub(reserve));
        }
    }
    let needs_sizes = survey.placements.iter().any(|placement| {
        is_selected(topics, placement) && matches!(stage(placement, replicas), Stage::Lacking | Stage::Moving)
    });
    if !needs_sizes {
        return Ok(survey);
    }
    // Each broker knows only the sizes of its own replicas.
    for node in survey.nodes.iter().filter(|node| node.up && node.replicas > 0) {
        let usage = admin.partition_states(PartitionScope::UserTopicsAt(&node.address)).await;
        let usage = usage
            .map_err(|error| error.about(format_args!("cannot get the sizes on node {}", node.node_id)))?;
        for replica in usage.into_iter().filter(|replica| replica.bytes > 0) {
            let sizes = survey.sizes.entry((replica.topic, replica.partition)).or_default();
            sizes.insert(node.node_id, replica.bytes);
        }
    }
    Ok(survey)
}
