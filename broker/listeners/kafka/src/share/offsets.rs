//! `DescribeShareGroupOffsets`, `AlterShareGroupOffsets` and `DeleteShareGroupOffsets`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use caudal_broker_api::errors::check_count;
use caudal_broker_api::topics::{PartitionId, Topic};
use caudal_kafka::messages::{
    alter_share_group_offsets as alter, delete_share_group_offsets as delete,
    describe_share_group_offsets as describe,
};
use caudal_kafka::{ErrorCode, RequestHeader};
use caudal_proto::v1;

use super::ShareError;
use super::admin::check_empty;
use super::error::split;
use super::exchange::check_partition;
use super::heartbeat::{existing, is_in, partitions};
use crate::Kafka;
use crate::limits::ITEMS_PER_REQUEST_MAX;

/// An offset, a lag or a leader epoch that is not known.
const UNKNOWN: i32 = -1;

fn find_topic(kafka: &Kafka, name: &str) -> Result<Arc<Topic>, ShareError> {
    kafka.context.topic_by_name(name).map_err(|refusal| ShareError::of_partition(&refusal))
}

/// Takes the number of partitions of each topic.
fn check_size(counts: impl Iterator<Item = usize>) -> Result<(), ShareError> {
    Ok(check_count("partitions", counts.map(|count| count.max(1)).sum(), ITEMS_PER_REQUEST_MAX)?)
}

/// Describes each group once, even if it is named several times.
pub(crate) async fn describe(
    kafka: &Kafka,
    _: &RequestHeader,
    request: describe::Request,
) -> describe::Response {
    let requested: BTreeMap<_, _> =
        request.groups.into_iter().map(|group| (group.group_id, group.topics)).collect();
    let size = check_size(requested.values().flatten().flatten().map(|topic| topic.partitions.len()));
    let mut groups = Vec::new();
    for (group_id, topics) in requested {
        let (topics, error_code, error_message) = split(match size.clone() {
            Ok(()) => describe_group(kafka, &group_id, topics).await,
            Err(error) => Err(error),
        });
        groups.push(describe::GroupResult { group_id, topics, error_code, error_message });
        kafka.context.end_step().await;
    }
    describe::Response { groups, ..Default::default() }
}

/// As in Kafka, a missing group or topic has no offsets, which is not an error.
async fn describe_group(
    kafka: &Kafka,
    group: &str,
    topics: Option<Vec<describe::Topic>>,
) -> Result<Vec<describe::TopicResult>, ShareError> {
    let request = v1::DescribeQueueRequest { queue: group.to_owned(), with_finished: false };
    let description = match kafka.queues().describe_one_queue(request).await.map_err(ShareError::from) {
        Err(error) if error.code == ErrorCode::GROUP_ID_NOT_FOUND => v1::QueueDescription::default(),
        result => result?,
    };
    let topics = topics.unwrap_or_else(|| {
        let all = description.queue.iter().flat_map(|queue| &queue.topics).filter(|topic| !topic.deleted);
        let names: Vec<_> = all.map(|topic| topic.topic.clone()).collect();
        let whole = |topic: Arc<Topic>| describe::Topic {
            topic_name: (&*topic.name).into(),
            partitions: partitions(&topic),
        };
        existing(&kafka.context, &names).into_iter().map(whole).collect()
    });
    let progress: BTreeMap<_, _> =
        description.partitions.iter().map(|state| ((&*state.topic_id, state.partition), state)).collect();
    let result = |describe::Topic { topic_name, partitions }| {
        let (id, error_code, error_message) = split(match find_topic(kafka, &topic_name) {
            Err(error) if error.code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => Ok(None),
            found => found.map(|topic| Some(topic.id)),
        });
        let topic_id = id.map(|id| id.0).unwrap_or_default();
        let partition = |partition: i32| {
            let state = progress.get(&(&topic_id.as_bytes()[..], partition));
            describe::PartitionResult {
                partition_index: partition,
                start_offset: state.map_or(UNKNOWN.into(), |state| state.start_offset),
                leader_epoch: state
                    .and(id)
                    .map_or(UNKNOWN, |topic| kafka.context.leader(PartitionId { topic, partition }).1),
                lag: state.and_then(|state| state.lag).unwrap_or(UNKNOWN.into()),
                error_code,
                error_message: error_message.clone(),
            }
        };
        describe::TopicResult {
            topic_name,
            topic_id,
            partitions: partitions.into_iter().map(partition).collect(),
        }
    };
    Ok(kafka.context.steps().map(topics, result).await)
}

/// Creates the group and adds the topics if necessary.
pub(crate) async fn alter(kafka: &Kafka, _: &RequestHeader, request: alter::Request) -> alter::Response {
    let (responses, error_code, error_message) = split(seek(kafka, request).await);
    alter::Response { error_code, error_message, responses, ..Default::default() }
}

async fn seek(kafka: &Kafka, request: alter::Request) -> Result<Vec<alter::TopicResult>, ShareError> {
    check_size(request.topics.iter().map(|topic| topic.partitions.len()))?;
    check_empty(kafka, &request.group_id).await?;
    let mut offsets = Vec::new();
    let result = |alter::Topic { topic_name, partitions }| {
        let topic = find_topic(kafka, &topic_name).map(|topic| topic.id);
        let mut add = |partition, offset: i64| {
            check_partition(kafka, PartitionId { topic: topic.clone()?, partition })?;
            if offset < 0 {
                return Err(ShareError::invalid(format!("the start offset {offset} is negative")));
            }
            offsets.push(v1::QueueOffset {
                topic: topic_name.to_string(),
                partition,
                offset,
                finished: Vec::new(),
            });
            Ok(())
        };
        let partition = |alter::Partition { partition_index, start_offset }| {
            let ((), error_code, error_message) = split(add(partition_index, start_offset));
            alter::PartitionResult { partition_index, error_code, error_message }
        };
        let partitions = partitions.into_iter().map(partition).collect();
        alter::TopicResult { topic_name, topic_id: topic.map(|id| id.0).unwrap_or_default(), partitions }
    };
    let results = kafka.context.steps().map(request.topics, result).await;
    if !offsets.is_empty() {
        let topics: BTreeSet<_> = offsets.iter().map(|offset| offset.topic.clone()).collect();
        let queue = kafka.queues().join_share_group(&request.group_id, &Vec::from_iter(topics)).await?.name;
        let to = Some(v1::QueuePosition {
            to: Some(v1::queue_position::To::Offsets(v1::QueueOffsets { offsets })),
        });
        kafka.queues().seek_queue(v1::SeekQueueRequest { queue, to, validate_only: false }).await?;
    }
    Ok(results)
}

pub(crate) async fn delete(kafka: &Kafka, _: &RequestHeader, request: delete::Request) -> delete::Response {
    let (responses, error_code, error_message) = split(remove_topics(kafka, request).await);
    delete::Response { error_code, error_message, responses, ..Default::default() }
}

async fn remove_topics(
    kafka: &Kafka,
    request: delete::Request,
) -> Result<Vec<delete::TopicResult>, ShareError> {
    check_count("topics", request.topics.len(), ITEMS_PER_REQUEST_MAX)?;
    check_empty(kafka, &request.group_id).await?;
    let queue = kafka.queues().queue(&request.group_id).await?;
    let (has_offsets, mut removed) = (is_in(&queue), BTreeSet::new());
    let mut remove = |name: &str| {
        let topic = find_topic(kafka, name)?;
        if !has_offsets(&topic) {
            let why = format!("share group {:?} has no offsets in topic {name:?}", queue.name);
            return Err(ShareError::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, why));
        }
        removed.insert(name.to_owned());
        Ok(topic.id.0)
    };
    let result = |delete::Topic { topic_name }| {
        let (topic_id, error_code, error_message) = split(remove(&topic_name));
        delete::TopicResult { topic_name, topic_id, error_code, error_message }
    };
    let results = kafka.context.steps().map(request.topics, result).await;
    if !removed.is_empty() {
        let (queue, remove_topics) = (queue.name.clone(), Vec::from_iter(removed));
        kafka
            .queues()
            .alter_queue(v1::AlterQueueRequest { queue, remove_topics, ..Default::default() })
            .await?;
    }
    Ok(results)
}
