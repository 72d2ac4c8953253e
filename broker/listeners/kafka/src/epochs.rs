//! `OffsetForLeaderEpoch`: the end of an earlier leader epoch. Consumers use it to find out whether records that they have read
//! are gone.

use caudal_kafka::messages::offset_for_leader_epoch::{
    Partition, PartitionResult, Request, Response, TopicResult,
};
use caudal_kafka::{ErrorCode, RequestHeader};
use uuid::Uuid;

use super::{Kafka, codes};
use crate::topic_lookup;

/// Finds the end of each epoch in the leader's log.
pub(super) async fn ends(kafka: &Kafka, _: &RequestHeader, request: Request) -> Response {
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in request.topics {
        let found = topic_lookup::topic(&kafka.context, &topic.topic, Uuid::nil());
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for asked in topic.partitions {
            let Partition { partition, current_leader_epoch, leader_epoch } = asked;
            let end = async {
                let view = topic_lookup::view(&kafka.context, &found, partition)?;
                let known = Some(current_leader_epoch).filter(|epoch| *epoch >= 0);
                kafka.context.end_of_epoch(&view, known, leader_epoch).await
            };
            partitions.push(match end.await {
                Ok(Some((leader_epoch, end))) => PartitionResult {
                    error_code: ErrorCode::NONE,
                    partition,
                    leader_epoch,
                    end_offset: end.0,
                },
                Ok(None) => PartitionResult { partition, ..PartitionResult::default() },
                Err(refusal) => {
                    let error_code = codes::by_name(codes::partition(&refusal));
                    PartitionResult { partition, error_code, ..PartitionResult::default() }
                }
            });
        }
        topics.push(TopicResult { topic: topic.topic, partitions });
    }
    Response { topics, ..Response::default() }
}
