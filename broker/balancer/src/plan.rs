//! Decides where replicas and leaders should be, for the controller and for `caudal cluster rebalance`.
//!
//! Each stage sweeps over the partitions from the largest to the smallest, and takes the best step for each. Every step reduces
//! the use of a full disk, the shared racks, or the sum of the squared loads, so the sweeps end.

mod sites;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BTreeSet;

use caudal_broker_state::MoveReason;

use self::sites::{Entry, Measure, Rule, Sites};
use crate::limits::{LEADER_TOLERANCE, TOLERANCE, TRIGGER, WEIGHT_MIN};
use crate::observations::Disk;
use crate::status::Cause;

/// A broker, as the planner sees it.
#[derive(Debug, Clone, Default)]
pub struct Broker {
    pub id: i32,
    /// Empty if it has none: then it shares a rack with no other broker.
    pub rack: String,
    /// A draining broker gains nothing, and loses replicas only if its disk is full.
    pub is_draining: bool,
    /// Loads are relative to the capacities, if all of them are known.
    pub disk: Option<Disk>,
}

/// A partition, as the planner sees it.
#[derive(Debug, Clone, Default)]
pub struct Partition {
    /// The brokers of its replicas, with the preferred leader first.
    pub replicas: Vec<i32>,
    pub bytes: u64,
    /// It counts towards the loads, but must not change.
    pub is_fixed: bool,
    pub keeps_leader: bool,
    /// It moves again only to relieve a disk.
    pub has_just_moved: bool,
}

impl Partition {
    fn weight(&self) -> u64 {
        self.bytes.max(WEIGHT_MIN)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Goal {
    /// Balance, as an operator has asked, however full the disks are.
    Requested,
    /// Only relieve full disks.
    Relief,
    /// Relieve disks, spread racks, and balance if that is worth it.
    Automatic,
}

/// The new replicas of a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// The position of the partition among those that were added.
    pub index: usize,
    pub to: Vec<i32>,
    pub reason: MoveReason,
    pub copied_bytes: u64,
}

/// The new replicas of each partition, in the order given.
pub fn plan(brokers: &[Broker], partitions: &[Partition], goal: Goal) -> Vec<Vec<i32>> {
    let mut planner = Planner::new(brokers, goal, u64::MAX);
    partitions.iter().for_each(|partition| planner.add(partition));
    let mut targets: Vec<Vec<i32>> = partitions.iter().map(|it| it.replicas.clone()).collect();
    planner.advance(usize::MAX, &mut |change| targets[change.index] = change.to);
    targets
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Stage {
    Start,
    Apply(Rule),
    /// Finds out whether balancing is worth it.
    Probe(Measure),
    Report,
    Done,
}

/// A partition's weight, a number that mixes the topics among equals, and its position.
type Key = (Reverse<u64>, u32, usize);

/// Computes a plan in slices.
pub struct Planner {
    goal: Goal,
    sites: Sites,
    added: usize,
    /// The partitions that may move, and their order.
    entries: Vec<Entry>,
    order: BTreeSet<Key>,
    stage: Stage,
    /// The next partition of the sweep, and the weight of its steps so far.
    next: Option<Key>,
    weight: u64,
    has_moved_replicas: bool,
}

impl Planner {
    pub fn new(brokers: &[Broker], goal: Goal, replica_limit: u64) -> Planner {
        Planner {
            goal,
            sites: Sites::new(brokers, goal != Goal::Requested, replica_limit),
            added: 0,
            entries: Vec::new(),
            order: BTreeSet::new(),
            stage: Stage::Start,
            next: None,
            weight: 0,
            has_moved_replicas: false,
        }
    }

    /// Adds a partition, before the first call of [`Planner::advance`].
    pub fn add(&mut self, partition: &Partition) {
        if let Some(entry) = self.sites.add(self.added, partition) {
            // Multiples of the golden ratio are spread evenly, so a new broker gets its share of every topic.
            let mixed = (self.added as u32).wrapping_mul(0x9e37_79b9);
            self.order.insert((Reverse(entry.weight), mixed, self.entries.len()));
            self.entries.push(entry);
        }
        self.added += 1;
    }

    /// Visits at most `budget` partitions, and at the end reports those that change. Returns whether the plan is complete.
    pub fn advance(&mut self, mut budget: usize, report: &mut dyn FnMut(Change)) -> bool {
        while self.stage != Stage::Done {
            let Planner { sites, entries, order, .. } = self;
            for key in self.next.take().into_iter().flat_map(|next| order.range(next..)) {
                if budget == 0 {
                    self.next = Some(*key);
                    return false;
                }
                budget -= 1;
                let entry = &mut entries[key.2];
                match self.stage {
                    Stage::Apply(rule) => {
                        if let Some(step) = sites.best_step(entry, rule) {
                            sites.take_step(entry, step, rule);
                            self.weight += entry.weight;
                            self.has_moved_replicas |= rule.measure() == Measure::Replicas;
                        }
                    }
                    Stage::Probe(measure) => {
                        let rule = Rule::Balance { measure, tolerance: TRIGGER, may_overshoot: true };
                        self.weight += sites.best_step(entry, rule).map_or(0, |_| entry.weight);
                    }
                    Stage::Report => sites.change(entry).into_iter().for_each(&mut *report),
                    Stage::Start | Stage::Done => {}
                }
            }
            self.stage = self.next_stage();
            (self.next, self.weight) = (self.order.first().copied(), 0);
        }
        true
    }

    fn next_stage(&mut self) -> Stage {
        // First without overshooting, so that little is copied.
        let balance = |measure, may_overshoot| {
            let tolerance = if measure == Measure::Replicas { TOLERANCE } else { LEADER_TOLERANCE };
            Stage::Apply(Rule::Balance { measure, tolerance, may_overshoot })
        };
        let is_requested = self.goal == Goal::Requested;
        let next = match self.stage {
            Stage::Start if is_requested => balance(Measure::Replicas, false),
            Stage::Start => Stage::Apply(Rule::Disk),
            Stage::Apply(_) if self.weight > 0 => self.stage,
            Stage::Apply(Rule::Disk) if self.goal == Goal::Relief => Stage::Report,
            Stage::Apply(Rule::Disk) => Stage::Apply(Rule::Rack),
            Stage::Apply(Rule::Rack) => Stage::Probe(Measure::Replicas),
            Stage::Probe(measure) if self.sites.is_worthwhile(self.weight) => balance(measure, false),
            Stage::Apply(Rule::Balance { measure, may_overshoot: false, .. }) => balance(measure, true),
            Stage::Probe(Measure::Replicas)
            | Stage::Apply(Rule::Balance { measure: Measure::Replicas, .. }) => {
                match is_requested || self.has_moved_replicas {
                    true => balance(Measure::Leaders, false),
                    // Sizes drift all the time, and each new leader interrupts clients.
                    false if self.sites.are_leader_counts_even() => Stage::Report,
                    false => Stage::Probe(Measure::Leaders),
                }
            }
            Stage::Probe(_) | Stage::Apply(_) => Stage::Report,
            Stage::Report | Stage::Done => Stage::Done,
        };
        self.sites.measure(match next {
            Stage::Apply(rule) => rule.measure(),
            Stage::Probe(measure) => measure,
            Stage::Start | Stage::Report | Stage::Done => Measure::Replicas,
        });
        next
    }

    /// The problems that remain after a complete plan.
    pub(crate) fn unsolved(&self) -> Vec<Cause> {
        self.sites.unsolved()
    }
}
