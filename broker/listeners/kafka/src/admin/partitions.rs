//! `CreatePartitions` and `DeleteRecords`.

use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::Failed;
use caudal_broker_api::records::Offset;
use caudal_kafka::messages::create_partitions::{Request, Response, Topic, TopicResult};
use caudal_kafka::messages::delete_records;
use caudal_kafka::{ErrorCode, RequestHeader};
use caudal_proto::v1;
use uuid::Uuid;

use super::each;
use crate::{Kafka, codes, duplicates, topic_lookup};

/// This offset stands for the high watermark: deletes all committed records.
const ALL: i64 = -1;

/// Adds partitions to topics, up to the requested number.
pub(crate) async fn create(kafka: &Kafka, _: &RequestHeader, request: Request) -> Response {
    let validate_only = request.validate_only;
    let grow = |(topic, is_duplicate): (Topic, bool)| {
        let context = kafka.context.clone();
        async move {
            let result = match is_duplicate {
                true => Err((ErrorCode::INVALID_REQUEST, duplicates::MESSAGE.to_owned())),
                false => grown(&context, &topic, validate_only).await,
            };
            let (error_code, error_message) = match result {
                Ok(()) => (ErrorCode::NONE, None),
                Err((code, why)) => (code, Some(why.into())),
            };
            TopicResult { name: topic.name, error_code, error_message }
        }
    };
    let topics = duplicates::mark(request.topics, |topic| topic.name.clone());
    Response { results: each(topics, grow).await, ..Response::default() }
}

async fn grown(
    context: &RequestContext,
    topic: &Topic,
    validate_only: bool,
) -> Result<(), (ErrorCode, String)> {
    let chosen = topic.assignments.as_deref().unwrap_or_default();
    let add = async |count: i32, from: Option<i32>, validate_only: bool| {
        // The first call only asks for the current number.
        let placements = chosen.iter().filter(|_| from.is_some());
        let request = v1::AddPartitionsRequest {
            name: topic.name.to_string(),
            count,
            validate_only,
            from,
            placements: placements.map(|of| v1::Placement { to: of.broker_ids.clone() }).collect(),
        };
        let added = context.add_partitions(request).await;
        let why = |failed: Failed| {
            let error = failed.error();
            let code = match chosen.is_empty() {
                true => codes::of_control(error.reason()),
                false => codes::of_placement(error.reason()),
            };
            (code, error.message)
        };
        added.map(|answer| answer.partitions).map_err(why)
    };
    let there = add(1, None, true).await? - 1;
    if topic.count <= there {
        let why = format!("the topic already has {there} partitions: specify a larger total");
        return Err((ErrorCode::INVALID_PARTITIONS, why));
    }
    // `from` makes sure that a repeated or concurrent request adds the partitions only once.
    add(topic.count - there, Some(there), validate_only).await.map(drop)
}

/// Deletes the records before an offset, in partitions that this broker leads.
pub(crate) async fn delete_records(
    kafka: &Kafka,
    _: &RequestHeader,
    request: delete_records::Request,
) -> delete_records::Response {
    use delete_records::{Partition, PartitionResult, Response, TopicResult};
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in request.topics {
        let found = topic_lookup::topic(&kafka.context, &topic.name, Uuid::nil());
        let delete = |partition: Partition| {
            let (context, found) = (kafka.context.clone(), found.clone());
            async move {
                let start = async {
                    let view = topic_lookup::view(&context, &found, partition.partition_index)?;
                    context.wait_for_acknowledged([view.clone()]).await;
                    context.check_leader(&view)?;
                    let before = match partition.offset {
                        ALL => view.high_watermark(),
                        offset => Offset(offset),
                    };
                    context.trim_partition(view, before, false).await.map(|(_, start)| start)
                };
                let (low_watermark, error_code) = match start.await {
                    Ok(start) => (start.0, ErrorCode::NONE),
                    Err(refusal) => (-1, codes::by_name(codes::data(&refusal))),
                };
                PartitionResult { partition_index: partition.partition_index, low_watermark, error_code }
            }
        };
        topics.push(TopicResult { name: topic.name, partitions: each(topic.partitions, delete).await });
    }
    Response { topics, ..Response::default() }
}
