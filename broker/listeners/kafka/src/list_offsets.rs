//! `ListOffsets`: the start and the end of partitions, and the offset of a time.

use caudal_broker_api::errors::Refusal;
use caudal_broker_api::records::{Offset, Time, Times};
use caudal_broker_api::topics::Topic as KnownTopic;
use caudal_broker_api::topics::topic_id_bytes;
use caudal_kafka::messages::list_offsets::{
    Partition, PartitionResult, Request, Response, Topic, TopicResult,
};
use caudal_kafka::{ErrorCode, RequestHeader};
use caudal_proto::v1;
use caudal_proto::v1::list_offsets_item::At;
use uuid::Uuid;

use super::{Kafka, codes};
use crate::topic_lookup;
use crate::transactions::READ_COMMITTED;

/// This timestamp stands for the end of the log.
const LATEST: i64 = -1;

/// The start of the log.
const EARLIEST: i64 = -2;

/// The record with the largest timestamp.
const NEWEST: i64 = -3;

/// The first offset on the leader's own disk.
const EARLIEST_LOCAL: i64 = -4;

/// The last offset in the remote store.
const LATEST_TIERED: i64 = -5;

/// The first offset that has not been uploaded.
const EARLIEST_PENDING: i64 = -6;

/// Timestamps below this have no meaning in any supported version.
const LOWEST: i64 = -6;

/// Finds each offset, as the partition's leader knows it.
pub(super) async fn list(kafka: &Kafka, _: &RequestHeader, request: Request) -> Response {
    let find = |topic: &Topic| topic_lookup::topic(&kafka.context, &topic.name, Uuid::nil());
    let found: Vec<_> = request.topics.iter().map(find).collect();
    let mut items = Vec::new();
    for (topic, known) in request.topics.iter().zip(&found) {
        let Ok(known) = known else { continue };
        start_searches(kafka, known, &topic.partitions);
        // By its id: there would be a copy of its name for each partition.
        let id = topic_id_bytes(known.id);
        items.extend(topic.partitions.iter().map(|wanted| v1::ListOffsetsItem {
            topic: Some(v1::TopicRef { topic: Some(v1::topic_ref::Topic::Id(id.clone())) }),
            partition: Some(wanted.partition_index),
            at: match wanted.timestamp {
                EARLIEST | EARLIEST_LOCAL => Some(At::Anchor(v1::OffsetAnchor::Start.into())),
                timestamp if timestamp >= 0 => Some(At::TimestampMs(timestamp)),
                LATEST | NEWEST | LATEST_TIERED | EARLIEST_PENDING => {
                    Some(At::Anchor(v1::OffsetAnchor::End.into()))
                }
                _ => None,
            },
        }));
    }
    let answer = kafka.context.list_offsets(v1::ListOffsetsRequest { items }).await;
    let mut answered = answer.map(|answer| answer.results.into_iter());
    let (mut response, mut times) = (Response::default(), Times::default());
    for (topic, known) in request.topics.into_iter().zip(found) {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for wanted in &topic.partitions {
            let result = match (&known, &mut answered) {
                (Err(refusal), _) => Err(refusal.clone()),
                (_, Err(refusal)) => Err(refusal.clone()),
                (Ok(known), Ok(answered)) => {
                    let result = answered.next().ok_or(Refusal::UnknownOutcome);
                    result.and_then(|result| check_epoch(kafka, known, wanted).map(|()| result))
                }
            };
            let result = match (result, &known) {
                (Ok(end), Ok(known)) if wanted.timestamp <= EARLIEST_LOCAL && end.error.is_none() => {
                    tier_boundary(kafka, known, wanted).map(|found| at(end, found.map(|offset| (offset, -1))))
                }
                (Ok(end), Ok(known)) if wanted.timestamp == NEWEST && end.error.is_none() => {
                    newest(kafka, known, wanted, &mut times).await.map(|found| at(end, found))
                }
                (result, _) => result,
            };
            let result = match (result, &known) {
                (Ok(found), Ok(known)) if request.isolation_level == READ_COMMITTED => {
                    stable(kafka, known, wanted, found)
                }
                (result, _) => result,
            };
            let refused = |refusal: Refusal| PartitionResult {
                error_code: codes::by_name(codes::partition(&refusal)),
                ..PartitionResult::default()
            };
            let result = match result {
                Ok(_) if wanted.timestamp < LOWEST => PartitionResult {
                    error_code: ErrorCode::UNSUPPORTED_VERSION,
                    ..PartitionResult::default()
                },
                result => result.map_or_else(refused, |found| told(wanted, found)),
            };
            partitions.push(PartitionResult { partition_index: wanted.partition_index, ..result });
        }
        response.topics.push(TopicResult { name: topic.name, partitions });
    }
    response
}

/// The leader's answer with another offset; −1 if there is none.
fn at(end: v1::ListOffsetsResult, found: Option<(Offset, i64)>) -> v1::ListOffsetsResult {
    let (offset, timestamp_ms) = found.map_or((-1, -1), |(offset, timestamp)| (offset.0, timestamp));
    v1::ListOffsetsResult { offset, timestamp_ms, ..end }
}

/// The result for a reader of committed records, whose log ends at the last stable offset.
fn stable(
    kafka: &Kafka,
    topic: &KnownTopic,
    wanted: &Partition,
    found: v1::ListOffsetsResult,
) -> Result<v1::ListOffsetsResult, Refusal> {
    if found.offset < 0 || matches!(wanted.timestamp, EARLIEST | EARLIEST_LOCAL | EARLIEST_PENDING) {
        return Ok(found);
    }
    let partition = kafka.context.partition_of(topic, wanted.partition_index)?;
    let end = partition.last_stable().0;
    // The replica may have been replaced since the offset was found.
    kafka.context.check_leader(&partition)?;
    Ok(match wanted.timestamp {
        _ if found.offset < end => found,
        LATEST => v1::ListOffsetsResult { offset: end, ..found },
        _ => at(found, None),
    })
}

fn tier_boundary(kafka: &Kafka, topic: &KnownTopic, wanted: &Partition) -> Result<Option<Offset>, Refusal> {
    let partition = kafka.context.partition_of(topic, wanted.partition_index)?;
    Ok(match wanted.timestamp {
        LATEST_TIERED => partition.remote_end().map(|end| Offset(end.0 - 1)),
        EARLIEST_PENDING => partition.remote_end().map(|end| end.max(partition.log_start())),
        _ => Some(partition.local_start()),
    })
}

fn start_searches(kafka: &Kafka, topic: &KnownTopic, partitions: &[Partition]) {
    for wanted in partitions.iter().filter(|wanted| wanted.timestamp == NEWEST) {
        if let Ok(partition) = kafka.context.partition_of(topic, wanted.partition_index) {
            kafka.context.start_search(&partition, Time::Newest);
        }
    }
}

async fn newest(
    kafka: &Kafka,
    topic: &KnownTopic,
    wanted: &Partition,
    times: &mut Times,
) -> Result<Option<(Offset, i64)>, Refusal> {
    let partition = kafka.context.partition_of(topic, wanted.partition_index)?;
    kafka.context.offset_by_time(&partition, Time::Newest, times).await
}

fn told(wanted: &Partition, result: v1::ListOffsetsResult) -> PartitionResult {
    let error_code = result.error.as_ref().map_or(ErrorCode::NONE, |error| codes::of_data(error.reason()));
    PartitionResult {
        error_code: codes::by_name(error_code),
        timestamp: result.timestamp_ms,
        offset: result.offset,
        // Clients take this for the epoch in which the offset was written, and the current one is that only for the end. To
        // librdkafka, the same offset with another epoch is a new position, to which it rewinds.
        leader_epoch: if error_code == ErrorCode::NONE && wanted.timestamp == LATEST {
            result.leader_epoch
        } else {
            -1
        },
        ..PartitionResult::default()
    }
}

fn check_epoch(kafka: &Kafka, topic: &KnownTopic, wanted: &Partition) -> Result<(), Refusal> {
    // The answer has the reason already.
    let Ok(view) = kafka.context.partition_of(topic, wanted.partition_index) else { return Ok(()) };
    let epoch = Some(wanted.current_leader_epoch).filter(|epoch| *epoch >= 0);
    view.check_epoch(epoch)
}
