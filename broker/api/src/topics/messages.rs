//! Names topics and partitions in gRPC responses.

use std::collections::BTreeMap;

use bytes::Bytes;
use caudal_broker_base::ids::{PartitionId, TopicId};
use caudal_broker_runtime::views::Views;
use caudal_proto::v1;

use super::locate;

/// A topic's id and name; the name is empty if this broker does not know the topic.
pub(crate) fn topic(views: &Views, id: TopicId) -> (Bytes, String) {
    (locate::topic_id(id), views.topic_by_id(id).map_or(String::new(), |topic| topic.name.to_string()))
}

/// Partitions by topic.
pub fn partitions(views: &Views, ids: &[PartitionId]) -> Vec<v1::TopicPartitions> {
    let mut topics: BTreeMap<TopicId, Vec<i32>> = BTreeMap::new();
    for id in ids {
        topics.entry(id.topic).or_default().push(id.partition);
    }
    let named = topics.into_iter().map(|(id, partitions)| {
        let (topic_id, topic) = topic(views, id);
        v1::TopicPartitions { topic_id, topic, partitions }
    });
    named.collect()
}
