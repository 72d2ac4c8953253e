//! The simulator: brokers' whole lives from one seed, with crashes, lost and torn writes, failing syncs, full disks, and
//! between them a network that loses, doubles, delays, reorders and cuts.
//!
//! `CAUDAL_LONG=1` runs about four times as many seeds. `CAUDAL_SEEDS=FIRST..LAST` runs other seeds, `CAUDAL_STEPS` longer lives, `CAUDAL_SIM_BROKERS`
//! another number of brokers. A failure prints the command that repeats it. `CAUDAL_DIGEST=1` prints a hash of the bytes on
//! each life's disks: a change without a change of behaviour leaves them as they were.

mod agreement;
mod broker;
mod classic;
mod clocks;
mod compaction;
mod coordinators;
mod coverage;
mod degraded;
mod disk_work;
mod followers;
mod frames;
mod hosts;
mod import;
mod losses;
mod members;
mod moves;
mod network;
mod queues;
mod reading;
mod recorder;
mod replies;
mod rng;
mod rot;
mod scenes;
mod self_healing;
mod sharing;
mod tiering;
mod trace;
mod transactions;
mod words;
mod world;
mod writer;

// The paths of `caudal-broker`, without compiling its listeners and its console.
extern crate self as caudal_broker;
use caudal_broker_api::{self as api, limits};
use caudal_broker_base::{ids, refusal, rights, trusted_time};
use caudal_broker_log as log;
use caudal_broker_node::{self as node, consensus};
use caudal_broker_runtime as runtime;
use caudal_broker_state as state;

use caudal_harness::suite::{number, size};
use coverage::Counts;
use world::{FOLLOWER_SEEDS, INDEXING_SEEDS, MEMORY_SEEDS, run};

/// What lives are lived by default.
struct Plan {
    brokers: usize,
    first_seed: u64,
    /// The number of seeds in the short form, and in the full form.
    seeds: (u64, u64),
    steps: u64,
}

const ALONE: Plan = Plan { brokers: 1, first_seed: 0, seeds: (32, 150), steps: 600 };
const THREE: Plan = Plan { brokers: 3, first_seed: 0, seeds: (24, 100), steps: 1500 };
const FIVE: Plan = Plan { brokers: 5, first_seed: 0, seeds: (8, 25), steps: 2500 };

fn seeds(plan: &Plan) -> std::ops::Range<u64> {
    let Ok(text) = std::env::var("CAUDAL_SEEDS") else {
        return plan.first_seed..plan.first_seed + size(plan.seeds.0, plan.seeds.1);
    };
    let (first, last) = text.split_once("..").expect("CAUDAL_SEEDS=FIRST..LAST");
    first.parse().expect("a number")..last.parse().expect("a number")
}

/// Lives the lives of a plan; what they came to together.
fn live(plan: &Plan) -> (u64, Counts) {
    let mut sum = Counts::default();
    if number("CAUDAL_SIM_BROKERS").is_some_and(|brokers| brokers as usize != plan.brokers) {
        return (0, sum);
    }
    let steps = number("CAUDAL_STEPS").unwrap_or(plan.steps);
    for seed in seeds(plan) {
        let outcome = run(seed, plan.brokers, steps);
        assert!(
            outcome.violations.is_empty(),
            "seed {seed}: {:#?}\nagain: CAUDAL_SIM_BROKERS={} CAUDAL_SEEDS={seed}..{} CAUDAL_STEPS={steps} cargo test -p \
             caudal-sim --test system",
            outcome.violations,
            plan.brokers,
            seed + 1,
        );
        if std::env::var_os("CAUDAL_DIGEST").is_some() {
            eprintln!("{} brokers, seed {seed}: disks {:08x}", plan.brokers, outcome.digest.disks);
        }
        sum += outcome.counts;
    }
    let count = seeds(plan).count() as u64;
    eprintln!("{count} lives of {} brokers: {sum:?}", plan.brokers);
    (count, sum)
}

#[test]
fn nothing_acknowledged_is_lost_whatever_happens_to_the_disk() {
    let (count, sum) = live(&ALONE);
    // A run whose faults had no effect proves nothing.
    assert!(sum.crashes >= count * 2, "{} crashes in {count} lives", sum.crashes);
    assert!(sum.acked >= count * 20, "{} records acknowledged in {count} lives", sum.acked);
    assert!(sum.records_lost >= count / 5, "{} lost meta logs in {count} lives", sum.records_lost);
    assert!(sum.journaled >= count * 10 && sum.replays >= count, "{sum:?} in {count} lives");
    assert!(sum.control_lost >= count / 5, "{} damaged control logs in {count} lives", sum.control_lost);
}

#[test]
fn three_brokers_agree_and_lose_nothing_whatever_happens_to_them() {
    let (count, sum) = live(&THREE);
    assert!(sum.crashes >= count * 2, "{} crashes in {count} lives", sum.crashes);
    assert!(sum.leaders >= count * 6, "{} leaders in {count} lives", sum.leaders);
    assert!(sum.acked >= count * 20, "{} records acknowledged in {count} lives", sum.acked);
    assert!(sum.stalls >= count / 10, "{} stalled disks of leaders in {count} lives", sum.stalls);
    assert!(sum.clocks >= count / 10, "{} wrong clocks of leaders in {count} lives", sum.clocks);
    assert!(sum.early >= count, "{} batches acknowledged early in {count} lives", sum.early);
    assert!(sum.jumps >= count / 10, "{} jumps in {count} lives", sum.jumps);
    assert!(sum.data_jumps >= count / 50, "{} jumps of topics in {count} lives", sum.data_jumps);
    assert!(sum.truncations >= count / 25, "{} truncations in {count} lives", sum.truncations);
    assert!(sum.granted >= count * 10, "{} partitions given to members in {count} lives", sum.granted);
    assert!(sum.committed >= count * 20, "{} offsets committed in {count} lives", sum.committed);
    assert!(sum.flipped >= count / 20, "{} bits changed under running brokers in {count} lives", sum.flipped);
    assert!(sum.journaled >= count * 10 && sum.replays >= count, "{sum:?} in {count} lives");
    assert!(sum.damaged_journals >= count / 20, "{} damaged journals in {count} lives", sum.damaged_journals);
    assert!(sum.lost >= count / 20, "{} damaged disks in {count} lives", sum.lost);
    assert!(sum.records_lost >= count / 50, "{} lost records in {count} lives", sum.records_lost);
}

#[test]
fn five_brokers_agree_and_lose_nothing_whatever_happens_to_them() {
    let (count, sum) = live(&FIVE);
    assert!(sum.leaders >= count * 4, "{} leaders in {count} lives", sum.leaders);
    assert!(sum.acked >= count * 20, "{} records acknowledged in {count} lives", sum.acked);
    assert!(sum.jumps >= count, "{} jumps in {count} lives", sum.jumps);
    assert!(sum.joints >= count / 2, "{} joint configurations in {count} lives", sum.joints);
    assert!(sum.journaled >= count * 10 && sum.replays >= count, "{sum:?} in {count} lives");
    assert!(sum.moves >= count, "{} moves in {count} lives", sum.moves);
    assert!(sum.joined >= count / 10 && sum.removed >= count / 10, "{sum:?} in {count} lives");
}

#[test]
fn power_cuts_under_memory_topics_give_no_offset_twice() {
    for (plan, seeds) in [(ALONE, (9, 20)), (THREE, (9, 20)), (FIVE, (2, 4))] {
        let (count, sum) = live(&Plan { first_seed: MEMORY_SEEDS, seeds, ..plan });
        assert!(sum.early >= count, "{} batches acknowledged early in {count} lives", sum.early);
        assert!(sum.vanished >= count / 5, "{} records lost in {count} lives", sum.vanished);
    }
}

#[test]
fn followers_serve_only_committed_records() {
    for seeds in FOLLOWER_SEEDS {
        let (count, sum) = live(&Plan { first_seed: seeds.start, seeds: (4, 40), ..THREE });
        assert!(sum.served_by_followers >= count * 5 && sum.leaders >= count * 4, "{sum:?} in {count} runs");
    }
}

#[test]
fn index_files_of_active_segments_lose_nothing() {
    for seeds in INDEXING_SEEDS {
        let (count, sum) = live(&Plan { first_seed: seeds.start, seeds: (4, 40), ..THREE });
        assert!(sum.index_jobs >= count * 5 && sum.crashes >= count * 2, "{sum:?} in {count} runs");
    }
}

#[test]
fn the_same_seed_gives_the_same_trace() {
    for (brokers, seed) in [(1, 1), (1, 2), (3, 3), (3, 4)] {
        assert_eq!(run(seed, brokers, 600).digest, run(seed, brokers, 600).digest, "seed {seed}");
    }
}
