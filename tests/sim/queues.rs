//! Queues: seeded random runs, and scenes for the coordinator's waiting requests and its clock (`docs/internals/queues.md`).

mod chaos;
mod connection;
mod feeder;
mod history;
mod model;
mod receiver;
mod scenes;

use std::collections::BTreeMap;

use crate::{Plan, number, seeds};

const ALONE: Plan = Plan { brokers: 1, first_seed: 0, seeds: (8, 48), steps: 800 };
const THREE: Plan = Plan { brokers: 3, first_seed: 0, seeds: (6, 48), steps: 1000 };
const FIVE: Plan = Plan { brokers: 5, first_seed: 0, seeds: (2, 12), steps: 1000 };

/// A run whose faults had no effect proves nothing, so these must occur.
const EVENTS: [&str; 13] = [
    "accepted",
    "expired",
    "dead letters",
    "stale",
    "waiting",
    "seeks",
    "parked",
    "full",
    "failovers under leases",
    "lost responses",
    "repeated leases",
    "late requests",
    "compared snapshots",
];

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
             caudal-sim --test system queues",
            cluster.world.wrong,
            plan.brokers,
            seed + 1,
        );
        cluster.counts.into_iter().for_each(|(event, count)| *sum.entry(event).or_default() += count);
    }
    let count = seeds(plan).count() as u64;
    eprintln!("{count} runs of {} brokers with a queue: {sum:?}", plan.brokers);
    for event in EVENTS.iter().chain(events).filter(|_| count > 1) {
        assert!(sum.get(event).is_some_and(|times| *times >= count.div_ceil(4)), "too few {event}: {sum:?}");
    }
}

#[test]
fn a_queue_finishes_each_record_once_on_one_broker() {
    run(&ALONE, &["unknown", "late acknowledgements", "dropped", "removed"]);
}

#[test]
fn a_queue_finishes_each_record_once_on_three_brokers() {
    run(&THREE, &["unknown", "wrong clocks", "sent snapshots"]);
}

#[test]
fn a_queue_finishes_each_record_once_on_five_brokers() {
    run(&FIVE, &[]);
}

#[test]
fn the_same_seed_writes_the_same_queue() {
    let disks = || {
        let hosts = chaos::run(3, 3, 100).world.hosts;
        hosts.iter().map(|host| host.fs.durable_hash()).collect::<Vec<_>>()
    };
    assert_eq!(disks(), disks());
}
