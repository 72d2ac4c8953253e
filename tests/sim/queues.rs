//! Queues: seeded random runs, and scenes for the coordinator's waiting requests and its clock (`docs/internals/queues.md`).

pub(crate) mod chaos;
mod connection;
mod feeder;
mod history;
mod model;
mod receiver;
mod scenes;

use crate::runner::fixed::{check, check_determinism, scenarios};
use crate::runner::scenario::{Scenario, WorkloadKind};

/// Checks fixed seeds, in which the usual events and `events` must occur.
fn run(mut scenarios: impl Iterator<Item = Scenario>, runs: (u64, u64), events: &[&str]) {
    let usual = [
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
    let required: Vec<_> = usual.iter().chain(events).map(|event| (*event, 25)).collect();
    let each_kind_in_turn =
        (0..chaos::KINDS).cycle().map_while(|kind| scenarios.find(|it| it.seed % chaos::KINDS == kind));
    check(each_kind_in_turn, runs, &required);
}

#[test]
fn a_queue_finishes_each_record_once_on_one_broker() {
    run(
        scenarios(WorkloadKind::Queues, 1),
        (8, 48),
        &["unknown", "late acknowledgements", "dropped", "removed"],
    );
}

#[test]
fn a_queue_finishes_each_record_once_on_three_brokers() {
    run(scenarios(WorkloadKind::Queues, 3), (6, 48), &["unknown", "wrong clocks", "sent snapshots"]);
}

#[test]
fn a_queue_finishes_each_record_once_on_five_brokers() {
    run(scenarios(WorkloadKind::Queues, 5), (2, 12), &[]);
}

#[test]
fn the_same_seed_writes_the_same_queue() {
    check_determinism(WorkloadKind::Queues, 3);
}
