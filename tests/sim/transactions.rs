//! Transactions: seeded random runs, and scenes for the rules that chance seldom tests (`docs/internals/transactions.md`).

pub(crate) mod chaos;
pub(crate) mod client;
pub(crate) mod cluster;
mod healing;
mod ledger;
mod scenes;
pub(crate) mod session;

use std::collections::BTreeMap;

use crate::{Plan, number, seeds};

const ALONE: Plan = Plan { brokers: 1, first_seed: 0, seeds: (4, 40), steps: 800 };
const THREE: Plan = Plan { brokers: 3, first_seed: 0, seeds: (8, 80), steps: 1000 };
const FIVE: Plan = Plan { brokers: 5, first_seed: 0, seeds: (3, 20), steps: 1200 };

/// Runs the seeds of a plan. A run whose faults had no effect proves nothing, so each of `events` must occur in it.
fn run(plan: &Plan, events: &[&str]) {
    if number("CAUDAL_SIM_BROKERS").is_some_and(|brokers| brokers as usize != plan.brokers) {
        return;
    }
    let (mut sum, steps) = (BTreeMap::<&str, u64>::new(), number("CAUDAL_STEPS").unwrap_or(plan.steps));
    for seed in seeds(plan) {
        let cluster = chaos::run(seed, plan.brokers, steps);
        assert!(
            cluster.world.wrong.is_empty(),
            "seed {seed}: {:#?}\nagain: CAUDAL_SIM_BROKERS={} CAUDAL_SEEDS={seed}..{} CAUDAL_STEPS={steps} cargo test -p \
             caudal-sim --test system transactions",
            cluster.world.wrong,
            plan.brokers,
            seed + 1,
        );
        cluster.counts.into_iter().for_each(|(event, count)| *sum.entry(event).or_default() += count);
    }
    let count = seeds(plan).count() as u64;
    eprintln!("{count} runs of {} brokers with transactions: {sum:?}", plan.brokers);
    let always = [
        "new commits",
        "old commits",
        "mixed commits",
        "aborts",
        "fenced",
        "late requests",
        "reads",
        "crashes",
    ];
    for event in always.iter().chain(events).filter(|_| count > 1) {
        assert!(sum.get(event).is_some_and(|times| *times >= count / 2), "too few {event}: {sum:?}");
    }
}

#[test]
fn transactions_are_atomic_on_one_broker() {
    run(&ALONE, &[]);
}

#[test]
fn transactions_are_atomic_on_three_brokers() {
    run(&THREE, &["late messages", "snapshots"]);
}

#[test]
fn transactions_are_atomic_for_readers_of_followers() {
    run(
        &Plan { first_seed: crate::world::FOLLOWER_SEEDS[0].start, seeds: (4, 40), ..THREE },
        &["reads of followers"],
    );
}

#[test]
fn transactions_are_atomic_on_five_brokers() {
    run(&FIVE, &["late messages"]);
}

#[test]
fn the_same_seed_writes_the_same_transactions() {
    let disks = || {
        let hosts = chaos::run(3, 3, 200).world.hosts;
        hosts.iter().map(|host| host.fs.durable_hash()).collect::<Vec<_>>()
    };
    assert_eq!(disks(), disks());
}
