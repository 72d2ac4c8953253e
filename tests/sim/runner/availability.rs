//! Damage on one of three brokers must not stop a partition for longer than a failover, or a repair.

use std::collections::BTreeMap;

use caudal_broker::ids::{Index, PartitionId};

use super::healing::{Healing, has_converged_without, pulse};
use super::narrator::Narrator;
use crate::agreement::standing;
use crate::faults::damage::AIMS;
use crate::world::{PARTITIONS, World, partition_id, record_partitions};

/// Enough for several elections with split votes.
const STALL_TICKS_MAX: u64 = 80;

/// Enough for the repair of two segments, and then for those elections.
const REPAIR_TICKS_MAX: u64 = 150;

/// Longer than a leader stays one without a majority.
const STEP_DOWN_TICKS: u64 = 25;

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

/// After a graceful shutdown, a damaged replica has no doubt about its tail, so it needs only one of the two others.
pub(super) fn require_leaders_after_shutdown(cluster: &mut dyn Healing) {
    let world = cluster.world();
    if !world.wrong.is_empty() {
        return;
    }
    let at = world.faults.below(3) as usize;
    let down = world.other_host(at);
    tracing::info!("host {at} shuts down and is damaged, and must not need host {down}");
    world.crash(down);
    if !world.shut_down_and_damage(at) {
        return;
    }

    let mut waiting = record_partitions().to_vec();
    let mut narrator = Narrator::default();
    for _ in 0..STEP_DOWN_TICKS {
        pulse(cluster, &mut narrator);
    }
    cluster.world().start(at);

    for _ in 0..REPAIR_TICKS_MAX {
        pulse(cluster, &mut narrator);
        let world = cluster.world();
        waiting.retain(|id| world.probe(at, *id).is_none() || !has_converged_without(world, down, *id));
        if waiting.is_empty() || !world.wrong.is_empty() {
            return world.coverage.counts.add("elections after a shutdown with damage", 1);
        }
    }
    let world = cluster.world();
    let state = standing(&world.hosts, waiting[0]);
    world.wrong.push(format!(
        "no leader after a graceful shutdown of broker {at}: {:?}, {state}",
        world.health_report()
    ));
}

fn end_of_leader(world: &World, id: PartitionId) -> Option<Index> {
    (0..world.hosts.len())
        .filter_map(|at| world.probe(at, id))
        .find(|probe| probe.ready)
        .map(|probe| probe.last)
}
