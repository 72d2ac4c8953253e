//! The state of a topic's key index, for the API and for people.

use caudal_broker_keys::Subject;
use caudal_broker_runtime::views::partition_view::PartitionView;
use caudal_broker_state::Topic;
use caudal_proto::v1;

/// `None` unless the replica has opened an index.
pub(crate) fn of_replica(view: &PartitionView) -> Option<v1::PartitionKeyIndex> {
    let status = view.index(Subject::Keys)?.status(&*view.reader()?, view.state().epoch);
    Some(v1::PartitionKeyIndex {
        indexed_to: status.indexed_to.0,
        bytes: status.bytes,
        built: status.is_built && !view.config().importing,
        misplaced_offset: status.misplaced.map(|offset| offset.0),
        unreadable_offset: status.unreadable.map(|offset| offset.0),
        stuck: status.stuck,
    })
}

/// Whether the partition may have keys of others, as far as it is indexed.
pub(crate) fn has_doubts(index: &v1::PartitionKeyIndex) -> bool {
    index.misplaced_offset.or(index.unreadable_offset).is_some()
}

/// `None` unless the topic has the index.
pub(super) fn of_topic(topic: &Topic, partitions: &[v1::PartitionDescription]) -> Option<v1::TopicKeyIndex> {
    if !topic.config.has_key_index {
        return None;
    }
    let indexes = partitions.iter().map(|partition| partition.key_index.as_ref());
    let is_built = indexes.clone().all(|index| index.is_some_and(|index| index.built));
    let bytes = indexes.flatten().map(|index| index.bytes).sum();

    let state = match partitions.iter().find_map(|partition| obstacle(topic, partition)) {
        Some(why) => format!("not active: {why}"),
        None if is_built => {
            return Some(v1::TopicKeyIndex { active: true, state: "active".to_owned(), bytes });
        }
        None => format!("building: {}% of the offsets are indexed", percent_indexed(partitions)),
    };
    Some(v1::TopicKeyIndex { active: false, state, bytes })
}

fn obstacle(topic: &Topic, described: &v1::PartitionDescription) -> Option<String> {
    let partition = described.partition;
    if topic.config.importing {
        return Some("the topic is being imported".to_owned());
    }
    if described.leader_node.is_none() {
        return Some(format!("partition {partition} has no leader"));
    }

    let index = described.key_index.as_ref()?;
    if let Some(offset) = index.misplaced_offset {
        let partitioner = topic.config.partitioner.name();
        return Some(format!(
            "the key at offset {offset} of partition {partition} belongs elsewhere with key.partitioner={partitioner}, so \
             gets search all partitions, and conditional writes are rejected; if the producers use another partitioner, \
             set that one, or else wait until the record is deleted, or copy the topic"
        ));
    }
    if let Some(offset) = index.unreadable_offset {
        return Some(format!(
            "offset {offset} of partition {partition} cannot be read; see `caudal cluster health`"
        ));
    }
    index.stuck.as_ref().map(|why| format!("partition {partition}: {why}"))
}

/// Below 100, because it is shown only while something is left to do.
fn percent_indexed(partitions: &[v1::PartitionDescription]) -> i128 {
    let mut indexed = 0;
    let mut total = 0;
    for partition in partitions {
        let offsets = (partition.high_watermark - partition.log_start).max(0);
        let indexed_to = partition.key_index.as_ref().map_or(0, |index| index.indexed_to);
        indexed += i128::from((indexed_to - partition.log_start).clamp(0, offsets));
        total += i128::from(offsets);
    }
    (100 * indexed / total.max(1)).min(99)
}
