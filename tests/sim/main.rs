//! The simulator: brokers' whole lives from one seed, with crashes, lost and torn writes, failing syncs, full disks, and
//! between them a network that loses, doubles, delays, reorders and cuts.
//!
//! The tests have fixed seeds, and `CAUDAL_LONG=1` runs more of them. `search.sh` runs new seeds, and replays one.

mod agreement;
mod broker;
mod classic;
mod clocks;
mod compaction;
mod coordinators;
mod copies;
mod coverage;
mod degraded;
mod disk_work;
mod faults;
mod followers;
mod frames;
mod guarded;
mod hosts;
mod import;
mod key_indexes;
mod last_copies;
mod losses;
mod members;
mod moves;
mod network;
mod outdated_logs;
mod queues;
mod reading;
mod recorder;
mod records;
mod remedies;
mod replies;
mod rng;
mod rot;
mod runner;
mod scenes;
mod search;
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
use caudal_broker_base::{ids, refusal, rights, trusted_time};
use caudal_broker_log as log;
use caudal_broker_node::{self as node, consensus};
use caudal_broker_shard::{self as shard, limits};
use caudal_broker_state as state;

use faults::{Fault, SEVERE_FAULTS};
use runner::fixed::{check, check_determinism, scenarios, scenarios_from};
use runner::scenario::WorkloadKind::Records;
use runner::scenario::{Durability, FIRST_SEVERE_SEED, Scenario};

#[test]
fn nothing_acknowledged_is_lost_whatever_happens_to_the_disk() {
    let events = [
        ("crashes", 200),
        ("acknowledged records", 2000),
        ("lost meta logs", 20),
        ("lost control logs", 20),
        ("shortened control logs", 20),
        ("journaled writes", 1000),
        ("journal replays", 100),
    ];
    check(scenarios(Records, 1), (20, 150), &events);
}

#[test]
fn three_brokers_agree_and_lose_nothing_whatever_happens_to_them() {
    let events = [
        ("crashes", 500),
        ("leaders", 600),
        ("acknowledged records", 2000),
        ("stalled leaders", 10),
        ("wrong clocks of leaders", 10),
        ("early acknowledgements", 100),
        ("jumps", 10),
        ("jumps of topics", 2),
        ("truncations", 4),
        ("assigned partitions", 1000),
        ("committed offsets", 2000),
        ("journaled writes", 1000),
        ("journal replays", 100),
        ("bad sectors", 50),
        ("converged majorities", 25),
    ];
    check(scenarios(Records, 3), (12, 100), &events);
    // These faults exclude other damage, so many runs do not get them.
    for (fault, event) in [
        (Fault::LostJournal, "damaged journals"),
        (Fault::LostLog, "lost logs"),
        (Fault::LostMetaLog, "lost meta logs"),
    ] {
        let is_frequent =
            |scenario: &Scenario| scenario.expected_count(fault) >= 6 && scenario.bad_disk.is_some();
        check(scenarios(Records, 3).filter(is_frequent), (2, 10), &[(event, 50)]);
    }
}

#[test]
fn five_brokers_agree_and_lose_nothing_whatever_happens_to_them() {
    let events = [
        ("leaders", 400),
        ("acknowledged records", 2000),
        ("jumps", 100),
        ("joint configurations", 50),
        ("journal replays", 100),
        ("moves", 100),
        ("joined brokers", 10),
        ("removed brokers", 10),
    ];
    check(scenarios(Records, 5).filter(|scenario| scenario.has(Fault::Operator)), (6, 200), &events);
}

#[test]
fn power_cuts_under_memory_topics_give_no_offset_twice() {
    for (brokers, runs, losses) in [(1, (4, 20), 20), (3, (7, 20), 20), (5, (1, 4), 0)] {
        let with_losses =
            scenarios(Records, brokers).filter(|scenario| scenario.has(Fault::BlackoutBeforeSync));
        check(with_losses, runs, &[("early acknowledgements", 100), ("lost unsynced records", losses)]);
    }
}

#[test]
fn followers_serve_only_committed_records() {
    for durability in [Durability::Synced, Durability::Memory] {
        let with_followers =
            scenarios(Records, 3).filter(|it| it.follower_fetching && it.durability == durability);
        check(with_followers, (4, 40), &[("served by followers", 200), ("leaders", 400)]);
    }
}

#[test]
fn index_files_of_active_segments_lose_nothing() {
    for durability in [Durability::Synced, Durability::Memory] {
        let with_indexes = scenarios(Records, 3).filter(|it| it.indexes_often && it.durability == durability);
        check(with_indexes, (2, 40), &[("index jobs", 500), ("crashes", 500)]);
    }
}

#[test]
fn every_partition_serves_again_after_severe_damage() {
    let severe = |brokers| scenarios_from(FIRST_SEVERE_SEED, Records, brokers);
    let has_all = |scenario: &Scenario| SEVERE_FAULTS.iter().all(|(fault, _)| scenario.has(*fault));
    // With more frequent faults, the logs hardly grow.
    let deletes = |scenario: &Scenario| {
        scenario.expected_count(Fault::DeletedFiles) >= 3 && scenario.steps_per_fault >= 80
    };
    let events = [("deleted segments", 50), ("destroyed batches", 50), ("lost batches", 30)];
    check(severe(3).filter(has_all).filter(deletes), (2, 40), &events);
    check(severe(1).filter(|scenario| scenario.has(Fault::LastCopies)), (3, 40), &events[1..]);
}

#[test]
fn the_same_seed_gives_the_same_trace() {
    check_determinism(Records, 1);
    check_determinism(Records, 3);
}
