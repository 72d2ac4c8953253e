//! `ShareFetch` and `ShareAcknowledge`. The latter is handled as a fetch that acquires no records and adds no partitions.

use std::collections::BTreeMap;

use caudal_broker_api::access::Quota;
use caudal_broker_api::errors::check_count;
use caudal_broker_api::groups::group_name;
use caudal_broker_api::topics::{PartitionId, TopicId};
use caudal_broker_api_queues::{keys, setting};
use caudal_kafka::messages::share_acknowledge;
use caudal_kafka::messages::share_fetch::{PartitionResult, Request, Response, TopicResult};
use caudal_kafka::{Api, ErrorCode, RequestHeader};

use super::error::split;
use super::exchange::Exchange;
use super::session::{self, CLOSE, OPEN, Session};
use super::{ShareError, check_member_id};
use crate::limits::ITEMS_PER_REQUEST_MAX;
use crate::{Kafka, topic_lookup};

pub(crate) async fn fetch(kafka: &Kafka, header: &RequestHeader, request: Request) -> Response {
    let result = handle(kafka, header.api, &request).await;
    let (response, error_code, error_message) =
        split(result.map_err(|error| error.if_temporary(ErrorCode::REQUEST_TIMED_OUT)));
    Response { error_code, error_message, ..response }
}

pub(crate) async fn acknowledge(
    kafka: &Kafka,
    header: &RequestHeader,
    request: share_acknowledge::Request,
) -> share_acknowledge::Response {
    let share_acknowledge::Request { group_id, member_id, share_session_epoch, is_renew_ack, topics } =
        request;
    let request =
        Request { group_id, member_id, share_session_epoch, is_renew_ack, topics, ..Request::default() };
    let response = fetch(kafka, header, request).await;
    let partition = |result: PartitionResult| share_acknowledge::PartitionResult {
        partition_index: result.partition_index,
        error_code: result.acknowledge_error_code,
        error_message: result.acknowledge_error_message,
        current_leader: result.current_leader,
    };
    let topic = |result: TopicResult| share_acknowledge::TopicResult {
        topic_id: result.topic_id,
        partitions: result.partitions.into_iter().map(partition).collect(),
    };
    share_acknowledge::Response {
        error_code: response.error_code,
        error_message: response.error_message,
        acquisition_lock_timeout_ms: response.acquisition_lock_timeout_ms,
        responses: response.responses.into_iter().map(topic).collect(),
        ..Default::default()
    }
}

async fn handle(kafka: &Kafka, api: Api, request: &Request) -> Result<Response, ShareError> {
    let [group, member] = [&request.group_id, &request.member_id].map(|id| id.as_deref().unwrap_or_default());
    kafka.context.on_group(group)?;
    group_name(group)?;
    check_member_id(member)?;
    validate(api, request)?;
    let epoch = request.share_session_epoch;
    let mut slot = kafka.share_session.0.lock().await;
    if epoch == OPEN {
        session::close(kafka, &mut slot).await;
        *slot = Some(Box::new(Session::new(kafka, group, member)));
    }
    let Some(session) = slot.as_mut().filter(|session| session.group == group && session.member == member)
    else {
        let why = "this connection has no share session of the member; open one with epoch 0";
        return Err(ShareError::new(ErrorCode::SHARE_SESSION_NOT_FOUND, why));
    };
    session.advance(epoch)?;
    if api == Api::ShareFetch && epoch != CLOSE {
        update_partitions(session, request)?;
    }
    if request.is_renew_ack || session.lock_ms == 0 {
        let queue = kafka.queues().queue(group).await?;
        session.lock_ms = setting(&queue, keys::LEASE_MS).parse().unwrap_or_default();
    }
    // Above its quota a client can still acknowledge. The response has the throttle time.
    let is_throttled = kafka.context.quota_delay(Quota::FetchBytes).is_some();
    let mut exchange = Exchange::new(kafka, session, request).await;
    let outcome = match request.max_records > 0 && epoch != CLOSE && !request.is_renew_ack && !is_throttled {
        true => exchange.receive(request).await,
        false => exchange.settle().await,
    };
    let response = response(kafka, exchange.results, session.lock_ms);
    if epoch == CLOSE {
        session::close(kafka, &mut slot).await;
    }
    outcome.map(|()| response)
}

fn validate(api: Api, request: &Request) -> Result<(), ShareError> {
    let named = || request.topics.iter().flat_map(|topic| &topic.partitions);
    check_count("partitions", named().count(), ITEMS_PER_REQUEST_MAX)?;
    let forgotten = request.forgotten_topics_data.iter().map(|topic| topic.partitions.len());
    check_count("forgotten_topics_data", forgotten.sum(), ITEMS_PER_REQUEST_MAX)?;
    match request.share_session_epoch {
        OPEN if api == Api::ShareAcknowledge => Err(ShareError::new(
            ErrorCode::INVALID_SHARE_SESSION_EPOCH,
            "only ShareFetch can open a share session",
        )),
        OPEN if named().any(|partition| !partition.acknowledgement_batches.is_empty()) => {
            Err(ShareError::invalid("the request that opens a share session cannot acknowledge records"))
        }
        _ => Ok(()),
    }
}

fn update_partitions(session: &mut Session, request: &Request) -> Result<(), ShareError> {
    for topic in &request.topics {
        for partition in &topic.partitions {
            session
                .add(PartitionId { topic: TopicId(topic.topic_id), partition: partition.partition_index })?;
        }
    }
    // Last, because a request can acknowledge records of a partition that it forgets.
    for topic in &request.forgotten_topics_data {
        for partition in &topic.partitions {
            session.forget(PartitionId { topic: TopicId(topic.topic_id), partition: *partition });
        }
    }
    Ok(())
}

fn response(kafka: &Kafka, results: BTreeMap<PartitionId, PartitionResult>, lock_ms: u32) -> Response {
    let acquisition_lock_timeout_ms = i32::try_from(lock_ms).unwrap_or(i32::MAX);
    let mut response = Response { acquisition_lock_timeout_ms, ..Response::default() };
    for (id, result) in results {
        let current_leader =
            topic_lookup::leader(kafka, result.error_code, Some(id), &mut response.node_endpoints);
        let result = PartitionResult { partition_index: id.partition, current_leader, ..result };
        match response.responses.last_mut() {
            Some(topic) if topic.topic_id == id.topic.0 => topic.partitions.push(result),
            _ => response.responses.push(TopicResult { topic_id: id.topic.0, partitions: vec![result] }),
        }
    }
    response
}
