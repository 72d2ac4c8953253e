//! Decides where replicas and leaders should be. This is a pure function of the placement and the sizes.
//!
//! A pass visits the partitions from the largest to the smallest, and makes the best step for each. Every step reduces the sum
//! of the squared loads, so the passes end. One pass costs partitions × replication factor × brokers.

use std::cmp::Reverse;
use std::collections::BTreeMap;

/// A smaller partition counts as this size: it costs memory and files, and may grow.
const WEIGHT_MIN: u64 = 1024 * 1024;

/// Two brokers are balanced if their loads differ by at most this percentage of the mean.
const TOLERANCE_PERCENT: u64 = 10;

/// Brokers of one rack share no partition, so leaders pass between them through a third broker: each step gets half.
const LEADER_TOLERANCE_PERCENT: u64 = TOLERANCE_PERCENT / 2;

/// A broker, as the planner sees it.
#[derive(Debug, Clone)]
pub(super) struct Broker {
    pub(super) id: i32,
    /// Empty if it has none: then it shares a rack with no other broker.
    pub(super) rack: String,
    /// A draining broker neither gains nor loses anything.
    pub(super) is_draining: bool,
}

/// A partition, as the planner sees it.
#[derive(Debug, Clone)]
pub(super) struct Partition {
    /// The brokers of its replicas, with the preferred leader first.
    pub(super) replicas: Vec<i32>,
    pub(super) bytes: u64,
    /// It counts towards the loads, but must not change.
    pub(super) is_fixed: bool,
}

impl Partition {
    fn weight(&self) -> u64 {
        self.bytes.max(WEIGHT_MIN)
    }
}

/// The new replicas of each partition, in the order given.
pub(super) fn plan(brokers: &[Broker], partitions: &[Partition]) -> Vec<Vec<i32>> {
    let racks = brokers.iter().filter(|broker| !broker.rack.is_empty());
    let racks = Racks(racks.map(|broker| (broker.id, broker.rack.as_str())).collect());
    let mut planned = partitions.to_vec();
    let mut movable: Vec<&mut Partition> = planned.iter_mut().collect();
    movable.sort_by_key(|partition| Reverse(partition.bytes));

    let replicas = movable.iter().flat_map(|it| it.replicas.iter().map(|node| (*node, it.weight())));
    Loads::new(brokers, replicas, TOLERANCE_PERCENT)
        .balance(&mut movable, |loads, it| move_replica(loads, &racks, it));
    let leaders = movable.iter().filter_map(|it| Some((*it.replicas.first()?, it.weight())));
    Loads::new(brokers, leaders, LEADER_TOLERANCE_PERCENT).balance(&mut movable, move_leader);

    let target = |(before, after): (&Partition, Partition)| {
        let is_same = before.replicas.first() == after.replicas.first()
            && before.replicas.iter().all(|node| after.replicas.contains(node));
        // The order of the followers is not worth a move.
        if is_same { before.replicas.clone() } else { after.replicas }
    };
    partitions.iter().zip(planned).map(target).collect()
}

/// Moves the replica that narrows the widest gap; a step that adds a rack comes first. Returns the old and the new broker.
fn move_replica(loads: &Loads, racks: &Racks<'_>, partition: &mut Partition) -> Option<(i32, i32)> {
    let (replicas, weight) = (&partition.replicas, partition.weight());
    let steps = replicas.iter().enumerate().flat_map(|(at, &from)| {
        let steps = loads.steps_from(from, weight).filter(|(to, _)| !replicas.contains(to));
        steps.filter_map(move |(to, gap)| {
            let is_alone = |node| replicas.iter().all(|&other| other == from || !racks.are_same(node, other));
            let more_racks = u8::from(is_alone(to)).checked_sub(u8::from(is_alone(from)))?;
            // Among equals a follower moves, which needs no election.
            Some((more_racks, gap, at, to))
        })
    });
    let (_, _, at, to) = steps.max()?;
    Some((std::mem::replace(&mut partition.replicas[at], to), to))
}

/// Makes the follower that narrows the widest gap the preferred leader. Returns the old and the new broker.
fn move_leader(loads: &Loads, partition: &mut Partition) -> Option<(i32, i32)> {
    let from = *partition.replicas.first()?;
    let steps = loads.steps_from(from, partition.weight());
    let steps =
        steps.filter_map(|(to, gap)| Some((gap, partition.replicas.iter().position(|it| *it == to)?)));
    let (_, at) = steps.max()?;
    partition.replicas.swap(0, at);
    Some((from, partition.replicas[0]))
}

/// The racks of the brokers that have one.
struct Racks<'a>(BTreeMap<i32, &'a str>);

impl Racks<'_> {
    fn are_same(&self, one: i32, other: i32) -> bool {
        self.0.get(&one).is_some_and(|rack| self.0.get(&other) == Some(rack))
    }
}

/// The weight on each broker that is not draining.
struct Loads {
    by_broker: BTreeMap<i32, u64>,
    mean: u64,
    tolerance: u64,
    /// Whether a step may take a broker well past the mean, which a later step may have to correct.
    may_overshoot: bool,
}

impl Loads {
    fn new(brokers: &[Broker], weights: impl Iterator<Item = (i32, u64)>, tolerance_percent: u64) -> Loads {
        let mut by_broker: BTreeMap<i32, u64> =
            brokers.iter().filter(|broker| !broker.is_draining).map(|broker| (broker.id, 0)).collect();
        for (node, weight) in weights {
            by_broker.entry(node).and_modify(|load| *load += weight);
        }
        let mean = by_broker.values().sum::<u64>() / by_broker.len().max(1) as u64;
        Loads { by_broker, mean, tolerance: mean * tolerance_percent / 100, may_overshoot: false }
    }

    /// The brokers to which `from` should give this weight, each with the gap between the two.
    fn steps_from(&self, from: i32, weight: u64) -> impl Iterator<Item = (i32, u64)> {
        let source = self.by_broker.get(&from).copied().unwrap_or(0);
        self.by_broker.iter().filter_map(move |(&to, &load)| {
            let gap = source.checked_sub(load).filter(|gap| *gap > self.tolerance)?;
            // A heavier step would not even halve the gap.
            let helps = weight * 4 <= gap * 3;
            let margin = self.tolerance / 2;
            let fits = source + margin >= self.mean + weight && load + weight <= self.mean + margin;
            (helps && (fits || self.may_overshoot)).then_some((to, gap))
        })
    }

    /// Repeats passes until `step` changes nothing: first without overshooting, so that little is copied.
    fn balance(
        mut self,
        partitions: &mut [&mut Partition],
        step: impl Fn(&Loads, &mut Partition) -> Option<(i32, i32)>,
    ) {
        loop {
            let mut has_changed = false;
            for partition in partitions.iter_mut().filter(|partition| !partition.is_fixed) {
                if let Some((from, to)) = step(&self, partition) {
                    self.by_broker.entry(from).and_modify(|load| *load -= partition.weight());
                    self.by_broker.entry(to).and_modify(|load| *load += partition.weight());
                    has_changed = true;
                }
            }
            if !has_changed && std::mem::replace(&mut self.may_overshoot, true) {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests;
