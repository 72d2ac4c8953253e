//! Compacted topics: seeded random runs, and scenes for what chance seldom finds.

mod chaos;
mod cluster;
mod healing;
pub(crate) mod model;
mod scenes;

use self::cluster::Counts;
use crate::{Plan, number, seeds};

const ALONE: Plan = Plan { brokers: 1, first_seed: 0, seeds: (6, 60), steps: 1000 };
const THREE: Plan = Plan { brokers: 3, first_seed: 0, seeds: (8, 60), steps: 1000 };
const FIVE: Plan = Plan { brokers: 5, first_seed: 0, seeds: (3, 20), steps: 1200 };

/// Runs the seeds of a plan. A run whose faults had no effect proves nothing, so the counts must show them.
fn run(plan: &Plan) {
    if number("CAUDAL_SIM_BROKERS").is_some_and(|brokers| brokers as usize != plan.brokers) {
        return;
    }
    let (mut sum, steps) = (Counts::default(), number("CAUDAL_STEPS").unwrap_or(plan.steps));
    for seed in seeds(plan) {
        let cluster = chaos::run(seed, plan.brokers, steps);
        assert!(
            cluster.world.wrong.is_empty(),
            "seed {seed}: {:#?}\nagain: CAUDAL_SIM_BROKERS={} CAUDAL_SEEDS={seed}..{} CAUDAL_STEPS={steps} cargo test -p \
             caudal-sim --test system compaction",
            cluster.world.wrong,
            plan.brokers,
            seed + 1,
        );
        sum += cluster.counts;
    }
    let count = seeds(plan).count() as u64;
    eprintln!("{count} runs of {} brokers with compaction: {sum:?}", plan.brokers);
    if std::env::var_os("CAUDAL_SEEDS").is_some_and(|_| count == 1) {
        return;
    }
    let Counts { interrupted, full_maps, fetched, damaged, removed_tombstones, complete_reads } = sum;
    assert!(interrupted.min(full_maps).min(removed_tombstones) >= count / 2, "{sum:?}");
    assert!(complete_reads >= count * 10, "{sum:?}");
    assert!(plan.brokers == 1 || fetched >= count / 2, "{sum:?}");
    assert!(plan.brokers != 3 || damaged >= count / 2, "{sum:?}");
}

#[test]
fn one_broker_keeps_the_newest_record_of_each_key() {
    run(&ALONE);
}

#[test]
fn three_brokers_keep_the_newest_record_of_each_key() {
    run(&THREE);
}

#[test]
fn five_brokers_keep_the_newest_record_of_each_key() {
    run(&FIVE);
}

#[test]
fn the_same_seed_cleans_to_the_same_bytes() {
    let disks = || {
        let hosts = chaos::run(3, 3, 300).world.hosts;
        hosts.iter().map(|host| host.fs.durable_hash()).collect::<Vec<_>>()
    };
    assert_eq!(disks(), disks());
}
