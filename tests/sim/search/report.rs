//! The results of a search: failures in groups, and how many runs reached each event and mark.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::replay_command;
use super::worker::SeedResult;
use crate::runner::scenario::Scenario;

/// Failures belong together if so many of their first words are equal.
const SIGNATURE_WORDS: usize = 10;

#[derive(Default)]
pub(super) struct Report {
    seeds: BTreeSet<u64>,
    workloads: BTreeMap<String, u64>,
    events: BTreeMap<String, u64>,
    marks: BTreeMap<String, u64>,
    /// Seeds with their messages, by signature.
    failures: BTreeMap<String, Vec<(u64, String)>>,
}

impl Report {
    pub(super) fn add(&mut self, seed: u64, result: SeedResult) {
        let scenario = Scenario::new(seed);
        let workload = format!("{:?} on {}", scenario.workload, scenario.brokers);
        if let Some(failure) = result.failure {
            // Printed at once, in case the search is interrupted.
            eprintln!("seed {seed} ({workload}) fails: {failure:.200}");
            self.failures.entry(signature(&failure)).or_default().push((seed, failure));
        }
        self.seeds.insert(seed);
        *self.workloads.entry(workload).or_default() += 1;
        for event in result.events {
            *self.events.entry(event).or_default() += 1;
        }
        for mark in result.marks {
            *self.marks.entry(mark).or_default() += 1;
        }
    }

    pub(super) fn has_passed(&self) -> bool {
        self.failures.is_empty() && !self.seeds.is_empty()
    }

    pub(super) fn print(&self, declared_marks: &BTreeSet<String>) {
        eprintln!("\nruns by workload: {:?}", self.workloads);
        eprintln!("\nruns by event: {:?}", self.events);
        eprintln!("\nruns by mark: {:?}\n", self.marks);
        for mark in declared_marks.iter().filter(|mark| !self.marks.contains_key(*mark)) {
            eprintln!("never reached: {mark}");
        }
        let mut groups: Vec<_> = self.failures.values().collect();
        groups.sort_by_key(|group| Reverse(group.len()));
        for group in &groups {
            let (seed, message) = &group[0];
            let seeds: Vec<u64> = group.iter().map(|(seed, _)| *seed).collect();
            eprintln!("\n{} like this: {message:.400}", group.len());
            eprintln!("  seeds: {seeds:?}\n  replay: {}", replay_command(*seed));
        }
        let failed: usize = groups.iter().map(|group| group.len()).sum();
        if let Some((first, last)) = self.seeds.first().zip(self.seeds.last()) {
            eprintln!(
                "\n{} seeds from {first} to {last}: {failed} failed, in {} groups",
                self.seeds.len(),
                groups.len()
            );
        }
    }
}

/// The beginning of a message, without the numbers and ids that differ between runs. The location of a panic stays.
fn signature(message: &str) -> String {
    let is_constant = |word: &&str| word.contains(".rs:") || !word.contains(|c: char| c.is_ascii_digit());
    let words: Vec<&str> = message.split_whitespace().filter(is_constant).take(SIGNATURE_WORDS).collect();
    words.join(" ")
}

#[test]
fn failures_that_differ_only_in_numbers_form_one_group() {
    let mut report = Report::default();
    report.add(0, SeedResult::default());
    assert!(report.has_passed());
    let messages =
        ["record 7 is lost", "record 12 is lost", "panicked at a.rs:1:1:", "panicked at a.rs:2:1:"];
    for (seed, message) in (1..).zip(messages) {
        report.add(seed, SeedResult { failure: Some(message.to_owned()), ..SeedResult::default() });
    }
    assert_eq!(report.failures.values().map(Vec::len).collect::<Vec<_>>(), [1, 1, 2]);
    assert!(!report.has_passed());
}
