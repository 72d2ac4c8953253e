//! The assignors: a pure function of the members, their subscriptions, and their current partitions.
//!
//! Their results are part of a command level: all replicas must compute the same.

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker_base::ids::{PartitionId, TopicId};

use super::request::Assignor;
use super::subscription::TopicShape;

mod range;
mod sticky;
#[cfg(test)]
mod tests;
mod uniform;

/// The input of an assignor.
pub(super) struct Sharing<'a> {
    pub(super) assignor: Assignor,
    pub(super) topics: &'a BTreeMap<TopicId, TopicShape>,
    /// The topics of each subscription, in order.
    pub(super) subscriptions: Vec<&'a [TopicId]>,
    /// By id.
    pub(super) members: Vec<Candidate<'a>>,
}

/// A member that may get partitions.
pub(super) struct Candidate<'a> {
    /// Its instance id, which survives restarts, or its member id.
    pub(super) name: &'a str,
    pub(super) rack: Option<&'a str>,
    /// Its index in `subscriptions`; `None` without a subscription.
    pub(super) wants: Option<usize>,
    /// The partitions that it has and may keep.
    pub(super) has: Vec<PartitionId>,
}

/// The partitions of one topic. All partitions of the input are numbered in order.
struct TopicPartitions<'a> {
    id: TopicId,
    /// The number of its partition 0.
    first: usize,
    count: usize,
    racks: &'a [Option<Arc<str>>],
    /// The subscriptions that include it.
    wanted_by: Vec<usize>,
}

/// All partitions of the input.
struct AllPartitions<'a> {
    /// By topic.
    topics: Vec<TopicPartitions<'a>>,
    partitions: usize,
}

impl<'a> AllPartitions<'a> {
    /// The partitions that members subscribe to.
    fn new(sharing: &Sharing<'a>) -> AllPartitions<'a> {
        let mut wanted: BTreeMap<TopicId, Vec<usize>> = BTreeMap::new();
        for (at, wanted_topics) in sharing.subscriptions.iter().enumerate() {
            for topic in *wanted_topics {
                wanted.entry(*topic).or_default().push(at);
            }
        }
        let mut partitions = 0;
        let mut topics = Vec::with_capacity(wanted.len());
        for (id, wanted_by) in wanted {
            let Some(shape) = sharing.topics.get(&id) else { continue };
            let count = usize::try_from(shape.partitions).unwrap_or(0);
            topics.push(TopicPartitions { id, first: partitions, count, racks: &shape.racks, wanted_by });
            partitions += count;
        }
        AllPartitions { topics, partitions }
    }

    /// The number of a partition, and the index of its topic; `None` if no member subscribes to it.
    fn number(&self, partition: PartitionId) -> Option<(usize, usize)> {
        let at = self.topics.binary_search_by_key(&partition.topic, |topic| topic.id).ok()?;
        let within =
            usize::try_from(partition.partition).ok().filter(|within| *within < self.topics[at].count)?;
        Some((self.topics[at].first + within, at))
    }

    /// The current member of each partition, if it subscribes to it.
    fn held(&self, sharing: &Sharing<'_>) -> Vec<Option<usize>> {
        let mut held = vec![None; self.partitions];
        for (at, member) in sharing.members.iter().enumerate() {
            for partition in &member.has {
                let known = self.number(*partition);
                let wants = |topic: &TopicPartitions<'_>| {
                    member.wants.is_some_and(|wants| topic.wanted_by.binary_search(&wants).is_ok())
                };
                if let Some((number, _)) = known.filter(|(_, topic)| wants(&self.topics[*topic])) {
                    held[number] = Some(at);
                }
            }
        }
        held
    }

    /// Every assigned partition, with the index of its member.
    fn named(&self, owners: &[Option<usize>]) -> BTreeMap<PartitionId, usize> {
        let of_topic = |topic: &TopicPartitions<'_>| {
            let id = topic.id;
            let partition = move |at| PartitionId { topic: id, partition: at };
            (0..).map(partition).zip(owners[topic.first..topic.first + topic.count].to_vec())
        };
        let all = self.topics.iter().flat_map(of_topic);
        all.filter_map(|(partition, owner)| Some((partition, owner?))).collect()
    }
}

impl TopicPartitions<'_> {
    /// The rack of the broker that leads the partition.
    fn rack(&self, within: usize) -> Option<&str> {
        self.racks.get(within).and_then(Option::as_deref)
    }
}

/// Assigns the partitions; the members are indexes. The same input gives the same result, and a result that is already carried
/// out stays as it is.
pub(super) fn share(sharing: &Sharing<'_>) -> BTreeMap<PartitionId, usize> {
    let all = AllPartitions::new(sharing);
    let owners = match sharing.assignor {
        Assignor::Sticky => sticky::share(sharing, &all),
        Assignor::Uniform => uniform::share(sharing, &all),
        Assignor::Range => range::share(sharing, &all),
    };
    all.named(&owners)
}

/// The members that subscribe to a topic, by index.
fn subscribers(sharing: &Sharing<'_>, topic: &TopicPartitions<'_>) -> Vec<usize> {
    let mut wanted = vec![false; sharing.subscriptions.len()];
    topic.wanted_by.iter().for_each(|at| wanted[*at] = true);
    let takes =
        |(at, member): (usize, &Candidate<'_>)| member.wants.is_some_and(|wants| wanted[wants]).then_some(at);
    sharing.members.iter().enumerate().filter_map(takes).collect()
}
