//! Moves as few partitions as possible: members keep theirs, and free partitions go to the member with the fewest. Then a
//! member gives one away if another subscriber has at least two less, the most loaded member first.

use std::collections::{BTreeMap, BTreeSet};

use super::{AllPartitions, Sharing, TopicPartitions};

/// Members with the same subscription in the same rack.
#[derive(Default)]
struct MemberClass<'a> {
    rack: Option<&'a str>,
    /// Each member's number of partitions, and its index.
    members: BTreeSet<(usize, usize)>,
}

/// The assignment while it is being computed.
struct Assignment<'a> {
    all: &'a AllPartitions<'a>,
    classes: Vec<MemberClass<'a>>,
    /// For each topic, the classes that subscribe to it.
    subscribers: Vec<Vec<usize>>,
    /// The class of each member.
    class_of: Vec<Option<usize>>,
    count: Vec<usize>,
    owners: Vec<Option<usize>>,
}

pub(super) fn share(sharing: &Sharing<'_>, all: &AllPartitions<'_>) -> Vec<Option<usize>> {
    let mut assignment = Assignment::new(sharing, all);
    let mut owned = vec![Vec::new(); sharing.members.len()];
    let mut moved = vec![false; all.partitions];
    for (topic, shared) in all.topics.iter().enumerate() {
        for within in 0..shared.count {
            let number = shared.first + within;
            if assignment.owners[number].is_none() {
                moved[number] = true;
                let Some(receiver) = assignment.nearest(topic, shared.rack(within)) else { continue };
                assignment.give(number, receiver);
            }
            if let Some(owner) = assignment.owners[number] {
                owned[owner].push(OwnedPartition { topic, number });
            }
        }
    }
    assignment.balance(sharing, &mut owned, &mut moved);
    assignment.owners
}

/// A partition of a member.
#[derive(Clone, Copy)]
struct OwnedPartition {
    topic: usize,
    number: usize,
}

impl<'a> Assignment<'a> {
    fn new(sharing: &Sharing<'a>, all: &'a AllPartitions<'a>) -> Assignment<'a> {
        let mut known: BTreeMap<(&[_], Option<&str>), usize> = BTreeMap::new();
        let mut by_want: BTreeMap<(usize, Option<&str>), usize> = BTreeMap::new();
        let mut assignment = Assignment {
            all,
            classes: Vec::new(),
            subscribers: vec![Vec::new(); all.topics.len()],
            class_of: vec![None; sharing.members.len()],
            count: vec![0; sharing.members.len()],
            owners: all.held(sharing),
        };
        assignment.owners.iter().flatten().for_each(|owner| assignment.count[*owner] += 1);
        for (at, member) in sharing.members.iter().enumerate() {
            let Some(wants) = member.wants else { continue };
            let class = *by_want.entry((wants, member.rack)).or_insert_with(|| {
                let topics = sharing.subscriptions[wants];
                *known.entry((topics, member.rack)).or_insert_with(|| {
                    let class = assignment.classes.len();
                    assignment.classes.push(MemberClass { rack: member.rack, members: BTreeSet::new() });
                    for topic in topics {
                        if let Ok(topic) = all.topics.binary_search_by_key(topic, |shared| shared.id) {
                            assignment.subscribers[topic].push(class);
                        }
                    }
                    class
                })
            });
            assignment.class_of[at] = Some(class);
            assignment.classes[class].members.insert((assignment.count[at], at));
        }
        assignment
    }

    /// The subscriber of a topic with the fewest partitions; among equals one in this rack.
    fn least_loaded(&self, topic: usize, rack: Option<&str>) -> Option<usize> {
        let first = |class: &usize| {
            let class = &self.classes[*class];
            class.members.first().map(|(count, at)| ((*count, class.rack != rack, *at), *at))
        };
        self.subscribers[topic].iter().filter_map(first).min().map(|(_, at)| at)
    }

    /// The subscriber of a topic with the fewest partitions in this rack, or in any rack if this one has none.
    fn nearest(&self, topic: usize, rack: Option<&str>) -> Option<usize> {
        let near = self.subscribers[topic]
            .iter()
            .filter(|class| rack.is_some() && self.classes[**class].rack == rack);
        let first = near.filter_map(|class| self.classes[*class].members.first()).min();
        first.map(|(_, at)| *at).or_else(|| self.least_loaded(topic, rack))
    }

    fn recount(&mut self, member: usize, count: usize) {
        if let Some(class) = self.class_of[member] {
            self.classes[class].members.remove(&(self.count[member], member));
            self.classes[class].members.insert((count, member));
        }
        self.count[member] = count;
    }

    /// Gives a partition to another member.
    fn give(&mut self, number: usize, to: usize) {
        if let Some(from) = self.owners[number].replace(to) {
            self.recount(from, self.count[from] - 1);
        }
        self.recount(to, self.count[to] + 1);
    }

    /// Moves partitions until no member has two more than another subscriber. Partitions that have moved already are moved
    /// first: that costs nothing extra.
    fn balance(&mut self, sharing: &Sharing<'_>, owned: &mut [Vec<OwnedPartition>], moved: &mut [bool]) {
        let far = |all: &AllPartitions<'_>, partition: &OwnedPartition, owner: usize| {
            let shared: &TopicPartitions<'_> = &all.topics[partition.topic];
            !shared.racks.is_empty()
                && shared.rack(partition.number - shared.first) != sharing.members[owner].rack
        };
        for (owner, held) in owned.iter_mut().enumerate() {
            held.sort_by_cached_key(|partition| {
                (moved[partition.number], far(self.all, partition, owner), partition.number)
            });
        }
        let rank = |assignment: &Assignment<'_>, owned: &[Vec<OwnedPartition>], moved: &[bool], at: usize| {
            (assignment.count[at], owned[at].last().is_some_and(|partition| moved[partition.number]), at)
        };
        let mut by_load: BTreeSet<_> = (0..owned.len()).map(|at| rank(self, owned, moved, at)).collect();
        // Members that cannot give anything away, until another one has fewer partitions than now.
        let mut balanced = BTreeSet::new();
        while let Some(from) = by_load.pop_last() {
            let least =
                self.classes.iter().filter_map(|class| class.members.first()).map(|(count, _)| *count).min();
            if least.is_none_or(|least| from.0 < least + 2) {
                return;
            }
            let Some((place, to)) = self.spare(&owned[from.2], from.0) else {
                balanced.insert(from);
                continue;
            };
            let receiver = rank(self, owned, moved, to);
            by_load.remove(&receiver);
            balanced.remove(&receiver);
            let partition = owned[from.2].remove(place);
            self.give(partition.number, to);
            moved[partition.number] = true;
            owned[to].push(partition);
            by_load.insert(rank(self, owned, moved, from.2));
            by_load.insert(rank(self, owned, moved, to));
            by_load.append(&mut balanced.split_off(&(from.0 + 1, false, 0)));
        }
    }

    /// A partition that a member can give away, and the member that should get it.
    fn spare(&self, held: &[OwnedPartition], count: usize) -> Option<(usize, usize)> {
        let mut kept = None;
        for (place, partition) in held.iter().enumerate().rev() {
            if kept == Some(partition.topic) {
                continue;
            }
            let shared = &self.all.topics[partition.topic];
            let to = self.least_loaded(partition.topic, shared.rack(partition.number - shared.first));
            match to.filter(|to| self.count[*to] + 2 <= count) {
                Some(to) => return Some((place, to)),
                None => kept = Some(partition.topic),
            }
        }
        None
    }
}
