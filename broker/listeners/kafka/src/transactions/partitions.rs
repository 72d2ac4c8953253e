//! An operator's requests to the leader of a partition: `DescribeProducers`, and `WriteTxnMarkers` to abort a transaction there.

use std::collections::{BTreeMap, BTreeSet};

use bytestring::ByteString;
use caudal_broker_api::errors::Refusal;
use caudal_broker_api::transactions::{Producer, ProducerFrame};
use caudal_kafka::messages::{describe_producers, write_txn_markers};
use caudal_kafka::{ErrorCode, RequestHeader};

use crate::{Kafka, codes, topic_lookup};

/// Describes each partition once, even if the request repeats it: it may have thousands of producers.
pub(crate) async fn describe(
    kafka: &Kafka,
    header: &RequestHeader,
    request: describe_producers::Request,
) -> describe_producers::Response {
    use describe_producers::{PartitionResult, Response, TopicResult};
    let mut topics: BTreeMap<ByteString, BTreeSet<i32>> = BTreeMap::new();
    for topic in request.topics {
        topics.entry(topic.name).or_default().extend(topic.partition_indexes);
    }
    let (mut response, mut steps) = (Response::default(), kafka.context.steps());
    for (name, indexes) in topics {
        let found = kafka.context.topic_by_name(&name);
        let mut partitions = Vec::with_capacity(indexes.len());
        for partition_index in indexes {
            steps.item().await;
            let frames = async {
                let partition = topic_lookup::view(&kafka.context, &found, partition_index)?;
                kafka.context.describe_producers(&partition).await
            };
            let mut result = PartitionResult { partition_index, ..PartitionResult::default() };
            match frames.await {
                Ok(frames) => result.active_producers = frames.iter().map(producer).collect(),
                Err(refusal) => {
                    result.error_code = code(&refusal, header);
                    result.error_message = Some(refusal.to_string().into());
                }
            }
            partitions.push(result);
        }
        response.topics.push(TopicResult { name, partitions });
    }
    response
}

fn producer(frame: &ProducerFrame) -> describe_producers::Producer {
    // A marker takes no sequence numbers, and begins where the next batch will.
    let next_sequence = frame.first_sequence.wrapping_add_unsigned(frame.count);
    let has_none = frame.count == 0 && next_sequence <= 0;
    describe_producers::Producer {
        producer_id: frame.producer_id,
        producer_epoch: frame.epoch.into(),
        last_sequence: if has_none { -1 } else { next_sequence.wrapping_sub(1) & i32::MAX },
        last_timestamp: frame.append_time,
        coordinator_epoch: frame.marker.unwrap_or(-1),
        current_txn_start_offset: frame.open.map_or(-1, |open| open.first_offset.0),
    }
}

/// Aborts open transactions. Only a coordinator may commit one, and coordinators do not use this request.
pub(crate) async fn write_markers(
    kafka: &Kafka,
    header: &RequestHeader,
    request: write_txn_markers::Request,
) -> write_txn_markers::Response {
    use write_txn_markers::{MarkerResult, PartitionResult, Response, TopicResult};
    let (context, mut response) = (&kafka.context, Response::default());
    let (allowed, mut steps) = (context.on_cluster(), context.steps());
    for marker in request.markers {
        let producer = Producer { id: marker.producer_id, epoch: marker.producer_epoch };
        let mut topics = Vec::with_capacity(marker.topics.len());
        for topic in marker.topics {
            let found = allowed.clone().and_then(|_| context.topic_by_name(&topic.name));
            let mut partitions = Vec::with_capacity(topic.partition_indexes.len());
            for partition_index in topic.partition_indexes {
                steps.item().await;
                let error_code = match topic_lookup::view(context, &found, partition_index) {
                    Ok(_) if marker.transaction_result => ErrorCode::INVALID_REQUEST,
                    Ok(partition) => {
                        let aborted = context.abort_in_partition(&partition, producer).await;
                        aborted.err().map_or(ErrorCode::NONE, |refusal| code(&refusal, header))
                    }
                    Err(refusal) => code(&refusal, header),
                };
                partitions.push(PartitionResult { partition_index, error_code });
            }
            topics.push(TopicResult { name: topic.name, partitions });
        }
        response.markers.push(MarkerResult { producer_id: producer.id, topics });
    }
    response
}

fn code(refusal: &Refusal, header: &RequestHeader) -> ErrorCode {
    match refusal.transaction() {
        Some(refusal) => super::codes::of(refusal, header.api, header.version),
        None => codes::by_name(codes::partition(refusal)),
    }
}
