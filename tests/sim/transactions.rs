//! Transactions: seeded random runs, and scenes for the rules that chance seldom tests (`docs/internals/transactions.md`).

pub(crate) mod chaos;
pub(crate) mod client;
pub(crate) mod cluster;
mod healing;
mod ledger;
mod plain;
mod scenes;
pub(crate) mod session;

use self::chaos::Chaos;
use self::cluster::Cluster;
use crate::runner::fixed::{check, check_determinism, scenarios};
use crate::runner::scenario::{Scenario, WorkloadKind};
use crate::world::World;

pub(crate) fn workload(mut world: World) -> Chaos {
    let compacts = world.seed.is_multiple_of(4);
    world.heavy = false;
    world.allows_trims = !compacts;
    let settings =
        [("segment.ms", "1500"), ("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0")];
    Chaos::new(Cluster::new(world, &settings[..if compacts { 3 } else { 1 }]))
}

/// Checks fixed seeds, in which the usual events and `events` must occur.
fn run(scenarios: impl Iterator<Item = Scenario>, runs: (u64, u64), events: &[&str]) {
    let usual = ["new commits", "old commits", "aborts", "fenced", "late requests", "reads"];
    let required: Vec<_> = usual.iter().chain(events).map(|event| (*event, 50)).collect();
    check(scenarios, runs, &required);
}

#[test]
fn transactions_are_atomic_on_one_broker() {
    run(scenarios(WorkloadKind::Transactions, 1), (4, 40), &["mixed commits"]);
}

#[test]
fn transactions_are_atomic_on_three_brokers() {
    run(
        scenarios(WorkloadKind::Transactions, 3),
        (6, 80),
        &["mixed commits", "late messages", "sent snapshots"],
    );
}

#[test]
fn transactions_are_atomic_for_readers_of_followers() {
    run(
        scenarios(WorkloadKind::Transactions, 3).filter(|it| it.follower_fetching),
        (2, 40),
        &["reads of followers"],
    );
}

#[test]
fn transactions_are_atomic_on_five_brokers() {
    run(scenarios(WorkloadKind::Transactions, 5), (2, 20), &["late messages"]);
}

#[test]
fn the_same_seed_writes_the_same_transactions() {
    check_determinism(WorkloadKind::Transactions, 3);
}
