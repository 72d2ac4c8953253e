//! Damage on one of three running brokers must not stop a partition for longer than a failover.

use std::collections::BTreeMap;

use caudal_broker::ids::{Index, PartitionId};

use super::healing::{Healing, pulse};
use super::narrator::Narrator;
use crate::agreement::standing;
use crate::faults::damage::AIMS;
use crate::world::{PARTITIONS, World, partition_id};

/// Enough for several elections with split votes.
const STALL_TICKS_MAX: u64 = 80;

/// For how long the writers continue after the damage.
const WRITING_TICKS: u64 = 25;

/// Damages the disk of host `at` in a cluster that has settled, and keeps writing.
pub(super) fn require_commits_despite_damage(cluster: &mut dyn Healing, at: usize) {
    tracing::info!("damage on host {at} must not stop the others");
    let world = cluster.world();
    let ids: Vec<PartitionId> = (0..PARTITIONS as u32).map(partition_id).collect();
    let aim = world.faults.pick(&AIMS);
    let is_killed = world.faults.once_in(2);
    world.damage_logs(at, &ids, aim, is_killed);
    world.maintain();

    let began = world.ticks;
    // The commit index of the others, and when they last had nothing to wait for, or raised it.
    let mut progress: BTreeMap<PartitionId, (Index, u64)> =
        ids.iter().map(|id| (*id, (Index(0), began))).collect();
    let mut narrator = Narrator::default();
    while cluster.world().wrong.is_empty() {
        pulse(cluster, &mut narrator);
        let world = cluster.world();
        for (&id, (known, since)) in &mut progress {
            let others = (0..world.hosts.len()).filter(|host| *host != at);
            let commit = others.filter_map(|host| world.probe(host, id)).map(|probe| probe.commit).max();
            let commit = commit.unwrap_or_default();
            if commit > *known || end_of_leader(world, id) == Some(commit) {
                *known = commit;
                *since = world.ticks;
            } else if world.ticks - *since > STALL_TICKS_MAX {
                world
                    .wrong
                    .push(format!("damage on broker {at} stops the others: {}", standing(&world.hosts, id)));
            }
        }
        if world.ticks < began + WRITING_TICKS {
            world.produce();
            world.repeat();
            if world.faults.once_in(8) {
                let id = world.faults.pick(&ids);
                world.transfer_leadership(id, at);
            }
        } else if progress.values().all(|(_, since)| *since == world.ticks) {
            return;
        }
    }
}

fn end_of_leader(world: &World, id: PartitionId) -> Option<Index> {
    (0..world.hosts.len())
        .filter_map(|at| world.probe(at, id))
        .find(|probe| probe.ready)
        .map(|probe| probe.last)
}
