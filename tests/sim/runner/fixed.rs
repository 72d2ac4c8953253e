//! Tests with fixed seeds: the first ones whose scenarios suit a test. A failure then belongs to the change that caused it.

use caudal_harness::suite::size;

use super::run;
use super::scenario::{Scenario, WorkloadKind};
use crate::coverage::Counts;
use crate::search::replay_command;

const EXTRA_RUNS_MAX: u64 = 10;

/// The scenarios of a workload and a cluster size. A test has few seeds, so it takes only long runs with many kinds of faults.
pub(crate) fn scenarios(workload: WorkloadKind, brokers: usize) -> impl Iterator<Item = Scenario> {
    scenarios_from(0, workload, brokers)
}

pub(crate) fn scenarios_from(
    first: u64,
    workload: WorkloadKind,
    brokers: usize,
) -> impl Iterator<Item = Scenario> {
    (first..).map(Scenario::new).filter(move |scenario| {
        let is_thorough = scenario.steps >= 1000 && scenario.kinds_of_faults().count() >= 5;
        scenario.workload == workload && scenario.brokers == brokers && is_thorough
    })
}

/// Runs so many scenarios in the short and in the full form of a test.
///
/// Runs whose faults had no effect prove nothing, so each of `events` must occur, on average, so often in 100 runs. Any
/// change of the broker changes the course of the runs, so a few more may make up for a shortfall.
pub(crate) fn check(
    scenarios: impl Iterator<Item = Scenario>,
    (short, full): (u64, u64),
    events: &[(&str, u64)],
) {
    let runs = size(short, full);
    let mut sum = Counts::default();
    let lacking = |sum: &Counts| events.iter().find(|(event, rate)| sum.get(event) * 100 < runs * rate);
    for (done, scenario) in (0..runs + EXTRA_RUNS_MAX).zip(scenarios) {
        if done >= runs && lacking(&sum).is_none() {
            break;
        }
        let mut outcome = run(&scenario);
        outcome.violations.truncate(5);
        let replay = replay_command(scenario.seed);
        assert!(outcome.violations.is_empty(), "{:#?}\nreplay: {replay}", outcome.violations);
        sum.add_all(outcome.counts.iter());
    }
    assert_eq!(lacking(&sum), None, "too few events: {sum:?}");
}

/// Two runs of a seed must have the same outputs, and leave the same bytes on the disks.
pub(crate) fn check_determinism(workload: WorkloadKind, brokers: usize) {
    let scenario = scenarios(workload, brokers).next().expect("there is no last seed");
    let digest = |steps| run(&Scenario { steps, is_hashed: true, ..scenario.clone() }).digest;
    let first = digest(250);
    assert_eq!(first, digest(250), "seed {}", scenario.seed);
    assert_ne!(first, digest(0), "the digest ignores what happens");
}
