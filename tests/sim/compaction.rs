//! Compacted topics: seeded random runs, and scenes for what chance seldom finds.

pub(crate) mod chaos;
mod cluster;
mod healing;
pub(crate) mod model;
mod scenes;

use crate::runner::fixed::{check, check_determinism, scenarios};
use crate::runner::scenario::{Scenario, WorkloadKind};

/// Checks fixed seeds, in which the usual events and `events` must occur.
fn run(scenarios: impl Iterator<Item = Scenario>, runs: (u64, u64), events: &[&str]) {
    let usual = ["interrupted cleanings", "full key maps", "removed tombstones", "complete reads"];
    let required: Vec<_> = usual.iter().chain(events).map(|event| (*event, 50)).collect();
    check(scenarios, runs, &required);
}

#[test]
fn one_broker_keeps_the_newest_record_of_each_key() {
    run(scenarios(WorkloadKind::Compaction, 1), (6, 60), &[]);
}

#[test]
fn three_brokers_keep_the_newest_record_of_each_key() {
    run(
        scenarios(WorkloadKind::Compaction, 3),
        (6, 60),
        &["fetched clean files", "damaged clean files", "reads of held records"],
    );
}

#[test]
fn five_brokers_keep_the_newest_record_of_each_key() {
    run(scenarios(WorkloadKind::Compaction, 5), (2, 20), &["fetched clean files"]);
}

#[test]
fn the_same_seed_cleans_to_the_same_bytes() {
    check_determinism(WorkloadKind::Compaction, 3);
}
