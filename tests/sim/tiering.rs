//! Tiered storage: the seeded runs of transactions on a faulty bucket, and scenes for single rules.

mod bucket;
mod checker;
mod losses;
mod scene;
mod scenes;
pub(crate) mod tiers;

use self::scene::EAGER;
use self::tiers::Tiers;
use crate::runner::fixed::{check, scenarios};
use crate::runner::scenario::{Scenario, WorkloadKind};
use crate::transactions::chaos::Chaos;
use crate::transactions::cluster::Cluster;
use crate::world::World;

pub(crate) fn workload(mut world: World) -> Chaos {
    let seed = world.seed;
    world.heavy = false;
    world.allows_trims = !seed.is_multiple_of(3);
    let mut cluster = Cluster::new(world, &EAGER);
    cluster.tiers = Some(Tiers::faulty(seed));
    Chaos::new(cluster)
}

/// Checks fixed seeds, in which the usual events and `events` must occur.
fn run(scenarios: impl Iterator<Item = Scenario>, runs: (u64, u64), events: &[&str]) {
    let usual = ["aborts", "cold reads", "deleted objects", "failed requests", "late writes", "paused jobs"];
    let required: Vec<_> = usual.iter().chain(events).map(|event| (*event, 50)).collect();
    check(scenarios, runs, &required);
}

#[test]
fn one_broker_loses_no_tiered_record() {
    run(scenarios(WorkloadKind::Tiering, 1), (3, 30), &["lost objects"]);
}

#[test]
fn three_brokers_lose_no_tiered_record() {
    run(scenarios(WorkloadKind::Tiering, 3), (4, 50), &["lost objects", "sent snapshots"]);
}

#[test]
fn five_brokers_lose_no_tiered_record() {
    run(scenarios(WorkloadKind::Tiering, 5), (1, 12), &["sent snapshots"]);
}
