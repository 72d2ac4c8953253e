//! `ElectLeaders`: gives the leadership of partitions back to their preferred replica.

use std::time::Duration;

use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::Refusal;
use caudal_broker_api::topics::partition_id;
use caudal_kafka::messages::elect_leaders::{PartitionResult, Request, Response, TopicResult};
use caudal_kafka::{ErrorCode, RequestHeader};
use caudal_proto::v1;
use tokio::time::timeout;

use super::each;
use crate::limits::CREATE_WAIT_MS;
use crate::{Kafka, codes};

/// Elects the first replica. Kafka's other type elects any replica, even one that lacks records.
const PREFERRED: i8 = 0;

/// The result for a partition: `Ok` if its first replica leads now.
type Elected = Result<(), (ErrorCode, String)>;

/// Hands leaderships to the first replicas, and waits until these lead.
pub(crate) async fn elect(kafka: &Kafka, _: &RequestHeader, request: Request) -> Response {
    if let Some(error_code) = super::denied(kafka) {
        // Version 0 has errors only for partitions.
        let partition = |partition_id| PartitionResult { partition_id, error_code, error_message: None };
        let topics = request.topic_partitions.into_iter().flatten().map(|topic| TopicResult {
            topic: topic.topic,
            partition_result: topic.partitions.into_iter().map(partition).collect(),
        });
        return Response { error_code, replica_election_results: topics.collect(), ..Response::default() };
    }
    let is_preferred = request.election_type == PREFERRED;
    let all = request.topic_partitions.is_none();

    let wanted = request.topic_partitions.map_or_else(
        || {
            let topics = kafka.context.topics(false).into_iter();
            topics.map(|topic| ((&*topic.name).into(), (0..topic.partition_count()).collect())).collect()
        },
        |named| named.into_iter().map(|topic| (topic.topic, topic.partitions)).collect::<Vec<_>>(),
    );
    let patience = u64::try_from(request.timeout_ms).unwrap_or(0).min(CREATE_WAIT_MS);
    let until_ms = kafka.context.clock().now().mono_ms + patience;
    let mut topics = Vec::with_capacity(wanted.len());
    for (topic, partitions) in wanted {
        let elect = |partition: i32| {
            let (context, topic) = (kafka.context.clone(), topic.to_string());
            async move { (partition, one(&context, topic, partition, is_preferred, until_ms).await) }
        };
        let elected = each(partitions, elect).await;
        // If the request is for all partitions, the answer has only those that changed.
        let is_told = |(_, result): &(i32, Elected)| {
            !all || !matches!(result, Err((ErrorCode::ELECTION_NOT_NEEDED, _)))
        };
        let told = elected.into_iter().filter(is_told).map(|(partition_id, result)| match result {
            Ok(()) => PartitionResult { partition_id, ..PartitionResult::default() },
            Err((error_code, why)) => {
                PartitionResult { partition_id, error_code, error_message: Some(why.into()) }
            }
        });
        let partition_result: Vec<PartitionResult> = told.collect();
        if !partition_result.is_empty() || !all {
            topics.push(TopicResult { topic, partition_result });
        }
    }
    Response { replica_election_results: topics, ..Response::default() }
}

async fn one(
    context: &RequestContext,
    topic: String,
    partition: i32,
    is_preferred: bool,
    until_ms: u64,
) -> Elected {
    let refused = |refusal: Refusal| (codes::by_name(codes::data(&refusal)), refusal.to_string());
    let known = context.topic_by_name(&topic).map_err(refused)?;
    let id = partition_id(&known, Some(partition)).map_err(refused)?;
    let leader = context.leader(id).0;
    if !is_preferred {
        return Err(match leader {
            Some(_) => (ErrorCode::ELECTION_NOT_NEEDED, "the partition already has a leader".to_owned()),
            None => {
                let why = "unclean leader election is not supported: use `caudal cluster recover`";
                (ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE, why.to_owned())
            }
        });
    }
    let first = known.partitions.get(id.partition as usize).and_then(|placement| placement.replicas.first());
    let Some((preferred, _)) = first else { return Ok(()) };
    if leader == Some(*preferred) {
        return Err((
            ErrorCode::ELECTION_NOT_NEEDED,
            "the preferred replica is already the leader".to_owned(),
        ));
    }
    if !context.is_up(*preferred) {
        let why = format!("the preferred leader, broker {preferred}, does not respond");
        return Err((ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE, why));
    }
    let request = v1::TransferLeaderRequest { topic, partition, node_id: preferred.0 };
    context.transfer_leader(request).await.map_err(|failed| {
        let error = failed.error();
        (codes::of_data(error.reason()), error.message)
    })?;
    let left = Duration::from_millis(until_ms.saturating_sub(context.clock().now().mono_ms));
    match timeout(left, context.wait_for_leader(id, *preferred)).await {
        Ok(()) => Ok(()),
        Err(_) => {
            Err((ErrorCode::REQUEST_TIMED_OUT, format!("broker {preferred} has not become the leader yet")))
        }
    }
}
