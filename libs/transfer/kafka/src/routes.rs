//! The source's metadata: its brokers, its topics, and the leader of each partition.

use std::collections::BTreeMap;
use std::fmt;

use caudal_kafka::messages::metadata;
use uuid::Uuid;

use crate::error::Error;

/// A partition of the source.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Partition {
    /// The name of the topic.
    pub topic: String,
    /// The id that the topic must have; nil accepts any.
    pub topic_id: Uuid,
    /// The number of the partition.
    pub index: i32,
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.topic, self.index)
    }
}

#[derive(Debug)]
pub(crate) struct Routes {
    pub(crate) cluster_id: String,
    /// The address of each live broker.
    pub(crate) brokers: BTreeMap<i32, String>,
    /// With the partitions in order.
    pub(crate) topics: BTreeMap<String, metadata::TopicResult>,
}

/// One partition in a request to its leader.
#[derive(Debug, Clone)]
pub(crate) struct Routed {
    /// The position in the caller's list.
    pub(crate) position: usize,
    /// With the topic id of the metadata.
    pub(crate) partition: Partition,
    pub(crate) leader_epoch: i32,
}

impl Routes {
    pub(crate) fn new(response: metadata::Response) -> Routes {
        let address = |broker: &metadata::Broker| match &*broker.host {
            host if host.contains(':') => format!("[{host}]:{}", broker.port),
            host => format!("{host}:{}", broker.port),
        };
        let topics = response.topics.into_iter().filter_map(|mut topic| {
            topic.partitions.sort_by_key(|partition| partition.partition_index);
            Some((topic.name.as_deref()?.to_owned(), topic))
        });
        Routes {
            cluster_id: response.cluster_id.as_deref().unwrap_or_default().to_owned(),
            brokers: response.brokers.iter().map(|broker| (broker.node_id, address(broker))).collect(),
            topics: topics.collect(),
        }
    }

    /// The address of the partition's leader, and the partition's entry in a request to it.
    pub(crate) fn route(&self, position: usize, partition: &Partition) -> Result<(&str, Routed), Error> {
        let mut partition = partition.clone();
        let Some(topic) = self.topics.get(&partition.topic) else {
            return Err(Error::UnknownPartition { partition });
        };
        if !partition.topic_id.is_nil() && !topic.topic_id.is_nil() && topic.topic_id != partition.topic_id {
            return Err(Error::Recreated { partition });
        }
        let Ok(at) = topic.partitions.binary_search_by_key(&partition.index, |one| one.partition_index)
        else {
            return Err(Error::UnknownPartition { partition });
        };
        let metadata::PartitionResult { leader_id, leader_epoch, .. } = topic.partitions[at];
        let Some(address) = self.brokers.get(&leader_id) else { return Err(Error::NoLeader { partition }) };
        partition.topic_id = topic.topic_id;
        Ok((address, Routed { position, partition, leader_epoch }))
    }
}

/// Splits partitions into runs of one topic, as requests list them. Each run is preceded by its first partition.
pub(crate) fn by_topic(routed: &[Routed]) -> impl Iterator<Item = (&Partition, &[Routed])> {
    routed.chunk_by(|a, b| a.partition.topic == b.partition.topic).map(|run| (&run[0].partition, run))
}
