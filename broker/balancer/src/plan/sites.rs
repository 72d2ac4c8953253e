//! The planner's brokers with their loads, and the steps between them.

use std::collections::BTreeMap;

use caudal_broker_base::ids::NodeId;
use caudal_broker_state::MoveReason;

use super::{Broker, Change, Partition};
use crate::limits::{DISK_FILL_PERCENT, DISK_HIGH_PERCENT, DISK_RELIEVED_PERCENT, TRIGGER, WORTHWHILE};
use crate::observations::Disk;
use crate::status::Cause;

/// Which replicas count towards a load.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Measure {
    Replicas,
    Leaders,
}

/// What a step must achieve.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Rule {
    Disk,
    Rack,
    Balance {
        measure: Measure,
        /// The gap that is left alone, as a fraction of the mean.
        tolerance: f64,
        /// Whether a step may take a broker well past the mean, which a later step may have to correct.
        may_overshoot: bool,
    },
}

impl Rule {
    pub(super) fn measure(self) -> Measure {
        match self {
            Rule::Balance { measure, .. } => measure,
            Rule::Disk | Rule::Rack => Measure::Replicas,
        }
    }
}

/// A partition that may move. Its brokers are positions in [`Sites`].
pub(super) struct Entry {
    index: usize,
    replicas: Vec<usize>,
    /// Set by the first step: the replicas before it, and its reason.
    origin: Option<(Vec<usize>, MoveReason)>,
    bytes: u64,
    pub(super) weight: u64,
    keeps_leader: bool,
    has_just_moved: bool,
}

/// The replica at a position goes to a broker. If that has one already, the two swap places. Better steps compare as greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Step {
    fewer_shared_racks: usize,
    gap: i64,
    /// Among equals a follower moves, which needs no election.
    at: usize,
    to: usize,
}

struct Site {
    id: i32,
    /// The position of the first broker in its rack.
    rack: usize,
    is_draining: bool,
    /// `None` if its space does not matter.
    disk: Option<Disk>,
    needs_relief: bool,
    /// By [`Measure`]: the mean capacity divided by its own, and the weight and number of its replicas.
    scale: [f64; 2],
    weight: [u64; 2],
    count: [u64; 2],
}

impl Site {
    fn load(&self, measure: Measure) -> f64 {
        self.weight[measure as usize] as f64 * self.scale[measure as usize]
    }

    fn exceeds(&self, percent: u64, bytes: u64) -> bool {
        self.disk.is_some_and(|disk| disk.exceeds(percent, bytes))
    }

    fn tally(&mut self, measure: Measure, weight: u64, change: fn(u64, u64) -> u64) {
        self.weight[measure as usize] = change(self.weight[measure as usize], weight);
        self.count[measure as usize] = change(self.count[measure as usize], 1);
    }
}

pub(super) struct Sites {
    all: Vec<Site>,
    by_id: BTreeMap<i32, usize>,
    replica_limit: u64,
    /// Those that are not draining, from the lowest load of replicas to the highest.
    receivers: Vec<usize>,
    measure: Measure,
    mean: f64,
}

impl Sites {
    pub(super) fn new(brokers: &[Broker], respects_space: bool, replica_limit: u64) -> Sites {
        let receivers: Vec<usize> = (0..brokers.len()).filter(|at| !brokers[*at].is_draining).collect();
        let capacity = |broker: &Broker| broker.disk.map(|disk| disk.capacity.max(1) as f64);
        let total: Option<f64> = receivers.iter().map(|at| capacity(&brokers[*at])).sum();
        let site = |(at, broker): (usize, &Broker)| Site {
            id: broker.id,
            rack: brokers.iter().position(|it| !it.rack.is_empty() && it.rack == broker.rack).unwrap_or(at),
            is_draining: broker.is_draining,
            disk: broker.disk.filter(|_| respects_space),
            needs_relief: broker.disk.is_some_and(|disk| disk.exceeds(DISK_HIGH_PERCENT, 0)),
            scale: [
                total
                    .zip(capacity(broker))
                    .map_or(1.0, |(total, own)| total / receivers.len().max(1) as f64 / own),
                1.0,
            ],
            weight: [0; 2],
            count: [0; 2],
        };
        let all = brokers.iter().enumerate().map(site).collect();
        let by_id = brokers.iter().map(|broker| broker.id).zip(0..).collect();
        Sites { all, by_id, replica_limit, receivers, measure: Measure::Replicas, mean: 0.0 }
    }

    /// Counts a partition, and returns it if it may move.
    pub(super) fn add(&mut self, index: usize, partition: &Partition) -> Option<Entry> {
        let replicas: Vec<usize> =
            partition.replicas.iter().filter_map(|id| self.by_id.get(id).copied()).collect();
        let (Partition { bytes, is_fixed, keeps_leader, has_just_moved, .. }, weight) =
            (partition, partition.weight());
        replicas.iter().for_each(|at| self.all[*at].tally(Measure::Replicas, weight, u64::saturating_add));
        self.all[*replicas.first()?].tally(Measure::Leaders, weight, u64::saturating_add);
        let (bytes, keeps_leader, has_just_moved) = (*bytes, *keeps_leader, *has_just_moved);
        (!is_fixed && replicas.len() == partition.replicas.len()).then_some(Entry {
            index,
            replicas,
            origin: None,
            bytes,
            weight,
            keeps_leader,
            has_just_moved,
        })
    }

    /// Prepares a sweep.
    pub(super) fn measure(&mut self, measure: Measure) {
        let total: u64 = self.receiving().map(|site| site.weight[measure as usize]).sum();
        (self.measure, self.mean) = (measure, total as f64 / self.receivers.len().max(1) as f64);
        let all = &self.all;
        self.receivers.sort_by_key(|at| rank(all, *at));
    }

    fn receiving(&self) -> impl Iterator<Item = &Site> {
        self.receivers.iter().map(|at| &self.all[*at])
    }

    /// Whether it is worth moving partitions of this total weight.
    pub(super) fn is_worthwhile(&self, weight: u64) -> bool {
        let is_one_empty = self.receiving().any(|site| site.count[self.measure as usize] == 0);
        weight > 0 && (is_one_empty || weight as f64 >= self.mean * WORTHWHILE)
    }

    pub(super) fn are_leader_counts_even(&self) -> bool {
        let counts = || self.receiving().map(|site| site.count[Measure::Leaders as usize]);
        let gap = counts().max().unwrap_or(0) - counts().min().unwrap_or(0);
        gap <= 2 || (gap * self.receivers.len() as u64) as f64 <= counts().sum::<u64>() as f64 * TRIGGER
    }

    pub(super) fn best_step(&self, entry: &Entry, rule: Rule) -> Option<Step> {
        if entry.has_just_moved && rule != Rule::Disk {
            return None;
        }
        if self.measure == Measure::Replicas {
            return (usize::from(entry.keeps_leader)..entry.replicas.len())
                .filter_map(|at| self.replica_step(entry, at, rule))
                .max();
        }
        let from =
            Some(&self.all[entry.replicas[0]]).filter(|from| !from.is_draining && !entry.keeps_leader)?;
        let followers = entry.replicas[1..].iter().map(|to| (*to, &self.all[*to]));
        let better = followers.filter(|(_, site)| !site.is_draining && self.narrows(from, site, entry, rule));
        better
            .map(|(to, site)| Step { fewer_shared_racks: 0, gap: self.gap(from, site) as i64, at: 0, to })
            .max()
    }

    /// The best step for one replica. No step adds a shared rack.
    fn replica_step(&self, entry: &Entry, at: usize, rule: Rule) -> Option<Step> {
        let from = &self.all[entry.replicas[at]];
        let shared = |site: &Site| {
            entry
                .replicas
                .iter()
                .filter(|it| **it != entry.replicas[at] && self.all[**it].rack == site.rack)
                .count()
        };
        let before = shared(from);
        let (gives, least_gap) = match rule {
            Rule::Disk => {
                let matters = from.disk.is_some_and(|disk| entry.bytes > disk.capacity >> 20);
                (from.needs_relief && from.exceeds(DISK_RELIEVED_PERCENT, 0) && matters, f64::MIN)
            }
            Rule::Rack => (!from.is_draining && before > 0, f64::MIN),
            Rule::Balance { tolerance, .. } => (!from.is_draining, self.mean * tolerance),
        };
        let mut best = None;
        for &to in self.receivers.iter().take_while(|to| gives && self.gap(from, &self.all[**to]) > least_gap)
        {
            let site = &self.all[to];
            if !self.narrows(from, site, entry, rule)
                || entry.replicas.contains(&to)
                || !self.has_space(site, entry.bytes)
            {
                continue;
            }
            let fewer = before.checked_sub(shared(site)).filter(|fewer| *fewer > 0 || rule != Rule::Rack);
            let gap = self.gap(from, site) as i64;
            best = best.max(fewer.map(|fewer_shared_racks| Step { fewer_shared_racks, gap, at, to }));
            if fewer == Some(before) {
                break;
            }
        }
        best
    }

    fn has_space(&self, site: &Site, bytes: u64) -> bool {
        !site.exceeds(DISK_FILL_PERCENT, bytes) && site.count[Measure::Replicas as usize] < self.replica_limit
    }

    fn gap(&self, from: &Site, to: &Site) -> f64 {
        from.load(self.measure) - to.load(self.measure)
    }

    /// Whether a step improves the balance, if the rule asks for that.
    fn narrows(&self, from: &Site, to: &Site, entry: &Entry, rule: Rule) -> bool {
        let Rule::Balance { measure, tolerance, may_overshoot } = rule else { return true };
        let [less, more] = [from, to].map(|site| entry.weight as f64 * site.scale[measure as usize]);
        let (gap, margin) = (self.gap(from, to), self.mean * tolerance / 2.0);
        // A heavier step would not even halve the gap.
        let helps = gap > 2.0 * margin && less + more <= 1.5 * gap;
        let fits =
            from.load(measure) - less >= self.mean - margin && to.load(measure) + more <= self.mean + margin;
        helps && (fits || may_overshoot)
    }

    pub(super) fn take_step(&mut self, entry: &mut Entry, Step { at, to, .. }: Step, rule: Rule) {
        let reason = match rule {
            Rule::Disk => MoveReason::Disk,
            Rule::Rack => MoveReason::Rack,
            Rule::Balance { .. } => MoveReason::Balance,
        };
        entry.origin.get_or_insert_with(|| (entry.replicas.clone(), reason));
        let (from, swapped) = (entry.replicas[at], entry.replicas.iter().position(|it| *it == to));
        entry.replicas[swapped.unwrap_or(at)] = from;
        entry.replicas[at] = to;
        for (position, change) in
            [(from, u64::saturating_sub as fn(u64, u64) -> u64), (to, u64::saturating_add)]
        {
            let site = &mut self.all[position];
            if at == 0 {
                site.tally(Measure::Leaders, entry.weight, change);
            }
            if swapped.is_none() {
                site.tally(Measure::Replicas, entry.weight, change);
                site.disk = site.disk.map(|disk| Disk { used: change(disk.used, entry.bytes), ..disk });
                self.reorder(position);
            }
        }
    }

    fn reorder(&mut self, site: usize) {
        let Some(at) = self.receivers.iter().position(|it| *it == site) else { return };
        self.receivers.remove(at);
        let at = self.receivers.partition_point(|it| rank(&self.all, *it) < rank(&self.all, site));
        self.receivers.insert(at, site);
    }

    /// Takes the outcome for a partition.
    pub(super) fn change(&self, entry: &mut Entry) -> Option<Change> {
        let (after, (before, reason)) = (std::mem::take(&mut entry.replicas), entry.origin.take()?);
        let copies = after.iter().filter(|it| !before.contains(it)).count() as u64;
        // The order of the followers is not worth a move.
        (copies > 0 || before[0] != after[0]).then(|| Change {
            index: entry.index,
            to: after.iter().map(|at| self.all[*at].id).collect(),
            reason,
            copied_bytes: copies * entry.bytes,
        })
    }

    pub(super) fn unsolved(&self) -> Vec<Cause> {
        let cause = |site: &Site| {
            let lacks = !site.is_draining && site.load(Measure::Replicas) < self.mean / 2.0;
            match site.exceeds(DISK_HIGH_PERCENT, 0) {
                true => Some(Cause::DiskFull(NodeId(site.id))),
                false => {
                    (lacks && site.exceeds(DISK_FILL_PERCENT, 0)).then_some(Cause::NoSpace(NodeId(site.id)))
                }
            }
        };
        self.all.iter().filter_map(cause).collect()
    }
}

fn rank(all: &[Site], at: usize) -> (u64, usize) {
    (all[at].load(Measure::Replicas) as u64, at)
}
