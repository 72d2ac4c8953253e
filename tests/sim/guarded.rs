//! Ids and conditions in seeded runs: each id has one record, and each version one winner.
//!
//! The shard and the indexes are the real ones. The part of the API between them is asynchronous, so `request.rs` stands in for it.

pub(crate) mod clients;
mod ledger;
mod lookup;
mod request;
mod write;

use caudal_broker::ids::PartitionId;
use caudal_broker::node::Published;
use caudal_harness::suite::size;

use crate::runner::fixed::{check, scenarios_from};
use crate::runner::run;
use crate::runner::scenario::{Durability, FIRST_GUARDED_SEED, Scenario, WorkloadKind};
use crate::world::{World, partition_id};

/// The rules that depend on the API. No planted bug can reach that here, so a test omits each of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rule {
    /// The id is checked before the condition.
    IdFirst,
    /// A conflict needs a leader that was confirmed after the request arrived.
    Confirm,
    /// A duplicate or a conflict is reported only for a record below the high watermark.
    Committed,
    /// A conflict waits until the high watermark covers what a memory topic has acknowledged.
    Acknowledged,
    /// The shard checks the records after the lookup.
    Tail,
    /// A lookup is repeated if the shard has forgotten such records,
    Floor,
    /// or if it has a condition, and the shard never had their keys.
    KeyFloor,
    /// The lookup and the verdict belong to one term.
    OneTerm,
    /// A new leader looks nothing up before it has committed in its own term.
    Ready,
}

fn partition() -> PartitionId {
    partition_id(0)
}

fn published(world: &World, at: usize) -> Option<Published> {
    world.hosts[at].broker.as_ref()?.views.get(&partition())?.published.clone()
}

fn scenarios(brokers: usize) -> impl Iterator<Item = Scenario> {
    scenarios_from(FIRST_GUARDED_SEED, WorkloadKind::Guarded, brokers)
}

/// With more frequent faults, the partition hardly has a leader.
fn busy_scenarios(is_synced: bool) -> impl Iterator<Item = Scenario> {
    scenarios(3)
        .filter(move |it| it.steps_per_fault >= 80 && (it.durability == Durability::Synced) == is_synced)
}

/// Runs with fewer steps, for tests that do not depend on rare events.
fn shortened(scenario: Scenario) -> Scenario {
    Scenario { steps: size(300, scenario.steps), ..scenario }
}

#[test]
fn each_id_has_one_record_and_each_version_one_winner() {
    let events = [
        ("duplicates", 2000),
        ("partial duplicates", 1000),
        ("conflicts", 5000),
        ("overtaken", 5000),
        ("lookups below the floor", 2000),
        ("elections between lookup and verdict", 500),
        ("records found by index", 50_000),
        ("unindexed ranges", 500),
        ("damaged index files", 1000),
        ("crashes", 500),
    ];
    check(busy_scenarios(true), (5, 60), &events);
}

#[test]
fn ids_and_conditions_hold_on_a_memory_topic() {
    let events = [("duplicates", 500), ("conflicts", 1000), ("lookups of unsynced records", 2000)];
    check(busy_scenarios(false).map(shortened), (2, 30), &events);
}

#[test]
fn ids_and_conditions_hold_on_one_broker_and_on_five() {
    for brokers in [1, 5] {
        check(scenarios(brokers).map(shortened), (1, 15), &[("duplicates", 200), ("conflicts", 200)]);
    }
}

fn require_violation(scenarios: impl Iterator<Item = Scenario>, rule: Rule, violation: &str) {
    let fails = |scenario: &Scenario| run(scenario).violations.iter().any(|it| it.starts_with(violation));
    let failed = scenarios.take(30).map(|it| Scenario { omitted_rule: Some(rule), ..it }).find(fails);
    let seed = failed.unwrap_or_else(|| panic!("nothing fails without {rule:?}")).seed;
    eprintln!("without {rule:?}, seed {seed}: {violation}");
}

#[test]
fn the_checks_fail_without_each_rule() {
    let lone_memory = scenarios(1).filter(|it| it.durability == Durability::Memory);
    require_violation(lone_memory.map(shortened), Rule::Acknowledged, ledger::STALE_CONFLICT);

    let rules = [
        (Rule::IdFirst, ledger::NEEDLESS_CONFLICT),
        (Rule::Confirm, ledger::STALE_CONFLICT),
        (Rule::Committed, ledger::STALE_CONFLICT),
        // These need longer runs.
        (Rule::Committed, ledger::WRONG_RECEIPT),
        (Rule::Tail, ledger::FALSE_CONDITION),
        (Rule::Floor, ledger::STORED_TWICE),
        (Rule::KeyFloor, ledger::FALSE_CONDITION),
        (Rule::OneTerm, ledger::FALSE_CONDITION),
        (Rule::Ready, ledger::FALSE_CONDITION),
    ];
    for (rule, violation) in rules.into_iter().take(size(3, rules.len())) {
        require_violation(busy_scenarios(true).map(shortened), rule, violation);
    }
}
