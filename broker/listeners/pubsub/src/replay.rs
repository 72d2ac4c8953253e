//! Limits a seek to the messages that were published after its subscription was created, unless the topic has Pub/Sub retention.
//!
//! The limit is an offset for each partition, because other producers choose their records' timestamps.

use std::time::Duration;

use caudal_broker_api::RequestContext;
use caudal_broker_api::limits::RELAY_MS;
use caudal_broker_api::topics::{Topic, topic_ref};
use caudal_broker_api_queues::QueueContext;
use caudal_proto::v1;
use caudal_proto::v1::queue_position::To;
use tonic::Status;

use crate::fields::RETENTION;
use crate::limits::START_PARTITIONS_MAX;
use crate::status::{check, failed};
use crate::{names, topics};

/// The annotation with the topic's id and the end offsets of its partitions when the subscription was created, separated by spaces.
pub(crate) const START: &str = "pubsub.start";

/// The value of [`START`] for a new subscription; empty if it would limit nothing.
pub(crate) async fn start(context: &RequestContext, topic: &Topic) -> Result<String, Status> {
    let item = |partition| v1::ListOffsetsItem {
        topic: Some(topic_ref(&topic.name)),
        partition: Some(partition),
        at: Some(v1::list_offsets_item::At::Anchor(v1::OffsetAnchor::End.into())),
    };
    let items = (0..topic.partition_count().min(START_PARTITIONS_MAX)).map(item).collect();
    let listing =
        context.relay_list_offsets(v1::ListOffsetsRequest { items }, Duration::from_millis(RELAY_MS));
    let (mut start, mut has_messages) = (topic.id.0.to_string(), false);
    for log in listing.await.map_err(failed)?.results {
        check(log.error)?;
        let end = log.last_stable_offset.unwrap_or(log.high_watermark);
        has_messages |= end > log.log_start;
        start += &format!(" {end}");
    }
    Ok(if has_messages { start } else { String::new() })
}

/// The position for a seek to a time.
pub(crate) async fn position(context: &RequestContext, name: &str, time_ms: i64) -> Result<To, Status> {
    let queues = QueueContext::new(context);
    let queue = queues.queue(name).await.map_err(failed)?;
    let by_time = To::TimestampMs(time_ms);
    let Some((start, topic)) = queue.annotations.get(START).zip(names::topic_of(&queue)) else {
        return Ok(by_time);
    };
    let topic = topics::find(context, topic).await?;
    // The offsets mean nothing in another topic of the same name.
    let start = start.strip_prefix(&topic.id.0.to_string());
    let Some(start) = start.filter(|_| !topic.annotations.contains_key(RETENTION)) else {
        return Ok(by_time);
    };
    let start: Vec<i64> = start.split_whitespace().map(|offset| offset.parse().unwrap_or(0)).collect();
    let to = Some(v1::QueuePosition { to: Some(by_time) });
    let request = v1::SeekQueueRequest { queue: name.to_owned(), to, validate_only: true };
    let mut offsets = Vec::new();
    for sought in queues.seek_queue(request).await.map_err(failed)?.partitions {
        let first = start.get(sought.partition as usize).filter(|_| *sought.topic == *topic.name);
        // A seek to a snapshot may have brought older messages. They stay until they are acknowledged.
        let first = first.copied().unwrap_or(0).min(sought.before.unwrap_or(0));
        let v1::SoughtPartition { topic, partition, after, .. } = sought;
        offsets.push(v1::QueueOffset { topic, partition, offset: after.max(first), ..Default::default() });
    }
    Ok(To::Offsets(v1::QueueOffsets { offsets }))
}
