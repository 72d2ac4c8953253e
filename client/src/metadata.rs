//! The leaders of partitions. This module reads no clock: time is an argument.
//!
//! A producer and a consumer can learn of a new leader in three ways:
//!
//! 1. The old leader refuses with `NOT_LEADER` and names the new one: [`Metadata::hint`].
//! 2. A refusal names none, or a connection ends: they ask any broker (`Client::get_metadata`), and [`Metadata::update`] takes
//!    the answer. The broker that answered last is asked first.
//! 3. The leader is silent: they ask the other brokers before the connection ends (`producer/silence.rs`, `doubt_slow` in
//!    `consumer/task.rs`).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use caudal_proto::partitioner::Partitioner;
use caudal_proto::v1 as wire;

use crate::config::METADATA_AGE_MAX;
use crate::error::{Error, ErrorKind};
use crate::topic::TopicId;
use crate::topic_wire;

/// What is known of brokers and topics.
#[derive(Debug, Default)]
pub(crate) struct Metadata {
    addresses: BTreeMap<i32, Arc<str>>,
    topics: BTreeMap<Arc<str>, Arc<Topic>>,
    updated: Option<Instant>,
    /// An answer contained a leader that was not known.
    news: bool,
}

/// The result for one topic.
pub(crate) type TopicAnswer = (Arc<str>, Result<Arc<Topic>, Error>);

/// What is known of one topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Topic {
    pub(crate) name: Arc<str>,
    pub(crate) id: TopicId,
    pub(crate) max_message_bytes: usize,
    /// Every record needs a key.
    pub(crate) compacted: bool,
    /// The error is the name of one that this release does not know. Only writes by key fail then.
    pub(crate) partitioner: Result<Partitioner, String>,
    /// A record with a key must be in that key's partition.
    pub(crate) has_key_index: bool,
    /// Ordered by number, beginning with 0.
    pub(crate) partitions: Vec<Partition>,
}

/// What is known of one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Partition {
    pub(crate) partition: i32,
    pub(crate) leader: Option<i32>,
    pub(crate) epoch: i32,
    pub(crate) shard: u32,
}

/// The address of a partition's leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Leader {
    pub(crate) node: i32,
    pub(crate) address: Arc<str>,
    /// The shard that has the partition on that broker; 0 if only a refusal has named the leader, because that does not contain
    /// the shard.
    pub(crate) shard: u32,
    pub(crate) epoch: i32,
}

impl Topic {
    pub(crate) fn has(&self, partition: i32) -> bool {
        self.partition(partition).is_some()
    }

    pub(crate) fn partition(&self, partition: i32) -> Option<&Partition> {
        usize::try_from(partition).ok().and_then(|index| self.partitions.get(index))
    }

    /// The number of partitions.
    pub(crate) fn count(&self) -> i32 {
        i32::try_from(self.partitions.len()).unwrap_or(i32::MAX)
    }

    /// How it assigns keys to partitions.
    pub(crate) fn partitioner(&self) -> Result<Partitioner, Error> {
        self.partitioner.as_ref().copied().map_err(|name| {
            let message = format!(
                "topic {:?} has key.partitioner={name}, which this client does not support: upgrade the client",
                self.name
            );
            Error::new(ErrorKind::Invalid, message).with("topic", &self.name)
        })
    }

    /// A reference with the topic's id, so that nothing for this topic can reach another topic of the same name.
    pub(crate) fn reference(&self) -> wire::TopicRef {
        let id = Bytes::copy_from_slice(self.id.as_bytes());
        wire::TopicRef { topic: Some(wire::topic_ref::Topic::Id(id)) }
    }

    pub(crate) fn unknown_partition(&self, partition: i32) -> Error {
        let (name, count) = (&self.name, self.partitions.len());
        Error::new(
            ErrorKind::NotFound,
            format!("topic {name:?} has no partition {partition}: it has {count}, numbered from 0"),
        )
        .with("topic", name)
        .with("partition", partition)
    }
}

impl Metadata {
    /// Adds an answer. Returns the result for each topic, in the order of the answer.
    pub(crate) fn update(&mut self, now: Instant, response: wire::GetMetadataResponse) -> Vec<TopicAnswer> {
        self.updated = Some(now);
        self.addresses =
            response.brokers.into_iter().map(|b| (b.node_id, Arc::from(b.address.as_str()))).collect();
        let mut answers = Vec::with_capacity(response.topics.len());
        for topic in response.topics {
            let name: Arc<str> = Arc::from(topic.name.as_str());
            let answer = self.update_topic(&name, topic);
            answers.push((name, answer));
        }
        answers
    }

    fn update_topic(&mut self, name: &Arc<str>, topic: wire::TopicMetadata) -> Result<Arc<Topic>, Error> {
        let fresh = match parse(name, topic) {
            Ok(fresh) => fresh,
            Err(error) => {
                if error.kind() == ErrorKind::NotFound {
                    self.topics.remove(name);
                }
                return Err(error);
            }
        };
        Ok(self.insert(name, fresh))
    }

    /// Adds what another lookup has found.
    pub(crate) fn adopt(&mut self, other: &Metadata) {
        self.updated = self.updated.or(other.updated);
        self.addresses.clone_from(&other.addresses);
        for (name, topic) in &other.topics {
            self.insert(name, Topic::clone(topic));
        }
    }

    fn insert(&mut self, name: &Arc<str>, fresh: Topic) -> Arc<Topic> {
        let topic = match self.topics.get(name) {
            Some(old) if old.id == fresh.id => Arc::new(merge(old, fresh)),
            _ => Arc::new(fresh),
        };
        self.news |= self.topics.get(name).is_none_or(|old| old.partitions != topic.partitions);
        self.topics.insert(name.clone(), topic.clone());
        topic
    }

    /// Adds the leader from a *not leader* refusal. Returns whether the leader is known now, from this refusal or from a newer
    /// answer.
    pub(crate) fn hint(&mut self, topic: &str, partition: i32, refusal: &Error) -> bool {
        let metadata = refusal.metadata();
        let number = |key: &str| metadata.get(key).and_then(|value| value.parse::<i32>().ok());
        let (Some(node), Some(epoch)) = (number("leader_node"), number("leader_epoch")) else { return false };
        let Some(known) = self.topics.get_mut(topic) else { return false };
        let topic = Arc::make_mut(known);
        let Some(place) = usize::try_from(partition).ok().and_then(|index| topic.partitions.get_mut(index))
        else {
            return false;
        };
        let known = place.leader.is_some_and(|leader| self.addresses.contains_key(&leader));
        if epoch < place.epoch || (epoch == place.epoch && place.leader == Some(node)) {
            return known;
        }
        if epoch == place.epoch && place.leader.is_some() {
            // There are two leaders with one epoch, so one answer is wrong.
            return false;
        }
        if let Some(address) = metadata.get("leader_address").filter(|address| !address.is_empty()) {
            self.addresses.insert(node, Arc::from(address.as_str()));
        }
        place.leader = Some(node);
        place.epoch = epoch;
        place.shard = 0;
        self.addresses.contains_key(&node)
    }

    /// Whether anything new was learned since the last call.
    pub(crate) fn take_news(&mut self) -> bool {
        std::mem::take(&mut self.news)
    }

    /// The last known state of a topic.
    pub(crate) fn topic(&self, name: &str) -> Option<&Arc<Topic>> {
        self.topics.get(name)
    }

    /// The leader of a partition and its address, if both are known.
    pub(crate) fn leader(&self, topic: &Topic, partition: i32) -> Option<Leader> {
        let topic = self.topics.get(&topic.name).filter(|known| known.id == topic.id)?;
        let place = topic.partition(partition)?;
        let node = place.leader?;
        let address = self.addresses.get(&node)?.clone();
        Some(Leader { node, address, shard: place.shard, epoch: place.epoch })
    }

    /// The number of known brokers.
    pub(crate) fn brokers(&self) -> usize {
        self.addresses.len()
    }

    /// Whether the metadata must be requested again.
    pub(crate) fn is_stale(&self, now: Instant) -> bool {
        self.updated.is_none_or(|updated| now.saturating_duration_since(updated) >= METADATA_AGE_MAX)
    }
}

fn parse(name: &Arc<str>, topic: wire::TopicMetadata) -> Result<Topic, Error> {
    if let Some(error) = topic.error {
        return Err(Error::refused(error).with("topic", name));
    }
    let mut partitions: Vec<Partition> = Vec::with_capacity(topic.partitions.len());
    for (place, p) in topic.partitions.iter().enumerate() {
        if usize::try_from(p.partition) != Ok(place) {
            return Err(topic_wire::malformed("partitions are not numbered from 0 in order"));
        }
        partitions.push(Partition {
            partition: p.partition,
            leader: p.leader_node,
            epoch: p.leader_epoch,
            shard: p.shard,
        });
    }
    if partitions.is_empty() {
        return Err(topic_wire::malformed("a topic without partitions"));
    }
    Ok(Topic {
        name: name.clone(),
        id: topic_wire::topic_id(&topic.topic_id)?,
        max_message_bytes: usize::try_from(topic.max_message_bytes).unwrap_or(usize::MAX),
        compacted: topic.compacted,
        partitioner: match topic.partitioner.as_str() {
            "" => Ok(Partitioner::Murmur2),
            name => Partitioner::from_name(name).ok_or_else(|| name.to_owned()),
        },
        has_key_index: topic.has_key_index,
        partitions,
    })
}

/// The newer state of each partition: a broker that is behind must not bring an old leader back.
fn merge(old: &Topic, mut fresh: Topic) -> Topic {
    for (old, fresh) in old.partitions.iter().zip(&mut fresh.partitions) {
        if old.epoch > fresh.epoch {
            *fresh = *old;
        }
    }
    fresh
}

#[cfg(test)]
mod tests;
