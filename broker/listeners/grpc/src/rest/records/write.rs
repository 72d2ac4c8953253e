//! Writes the records of a request. Nothing is written unless all of them are valid.

use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::{Refusal, invalid, partition_error};
use caudal_broker_api::relay::{SplitWrite, Written, any_partition};
use caudal_broker_api::schemas::TopicWriters;
use caudal_broker_api::topics::{Topic, partition_id, topic_ref};
use caudal_proto::delay::check_forwarded;
use caudal_proto::partitioner::by_key;
use caudal_proto::v1::{PartitionError, Reason};
use tonic::Status;

use super::failed;
use super::prepared::{Prepared, invalid_record};
use super::request::{Format, Key, Request};
use crate::limits::{HTTP_INLINE_BYTES_MAX, HTTP_RECORD_BYTES, HTTP_STEP_BYTES, RELAY_MS};
use crate::status::for_http_write;

/// The usual size of a record's entry in the response.
const PLACE_BYTES: usize = 36;

pub(super) async fn serve(
    context: RequestContext,
    request: Request,
    body: Vec<u8>,
) -> Result<Vec<u8>, Status> {
    let topic = context.find_topic(topic_ref(&request.topic)).await.map_err(failed)?;
    if request.is_delayed {
        check_forwarded(&request.topic, topic.annotations.keys())
            .map_err(|error| failed(invalid("deliver_at", error.to_string())))?;
    }
    let chosen = request.partition;
    partition_id(&topic, chosen.or(Some(0))).map_err(failed)?;
    let writers = match request.format {
        Format::Raw => TopicWriters::default(),
        Format::Documents(_) | Format::EventData => context.topic_writers(&topic).await.map_err(failed)?,
    };
    let records = prepare(&context, request, body, writers).await.map_err(failed)?;
    let count = records.count();
    let batches = build(&context, &topic, chosen, records).await.map_err(failed)?;
    let places = write(&context, batches, count).await?;
    Ok(response(&context, &places).await)
}

/// Encodes, or parses a large body, on the reader pool.
async fn prepare(
    context: &RequestContext,
    request: Request,
    body: Vec<u8>,
    writers: TopicWriters,
) -> Result<Prepared, Refusal> {
    let is_parsed = matches!(request.format, Format::Documents(_)) || matches!(request.key, Key::Field(_));
    let is_encoded = writers.key.is_some() || writers.value.is_some();
    let is_slow = is_encoded || (is_parsed && body.len() > HTTP_INLINE_BYTES_MAX);
    let slot = context.slot().cloned();
    let work = move || Prepared::new(request, body, &writers, slot);
    if is_slow { context.offload(work).await? } else { work() }
}

/// Validates the records, and sorts them into the batches of their partitions.
async fn build<'a>(
    context: &RequestContext,
    topic: &'a Arc<Topic>,
    chosen: Option<i32>,
    records: Prepared,
) -> Result<SplitWrite<'a>, Refusal> {
    let parts = |position| (records.key(position), records.value(position), records.headers().collect());
    if let Some(first) = context.invalid_records(topic, records.count(), &parts).await?.first() {
        return Err(invalid_record(first.record as usize, first.to_string()));
    }
    let partitions = topic.partition_count();
    let unkeyed = any_partition(partitions);
    let header_bytes: usize =
        records.headers().map(|(name, value)| name.len() + value.map_or(0, <[u8]>::len)).sum();
    let mut batches = SplitWrite::new(topic, context.clock().now().wall_ms);
    let mut step_bytes = 0;
    for position in 0..records.count() {
        if step_bytes > HTTP_STEP_BYTES {
            context.end_step().await;
            step_bytes = 0;
        }
        let key = records.key(position);
        let value = records.value(position);
        if key.is_none() && topic.config.compacts {
            let why = format!("topic {} is compacted: pass key or key_field", topic.name);
            return Err(invalid_record(position, why));
        }
        let partition = chosen.or_else(|| key.map(|key| by_key(key, partitions))).unwrap_or(unkeyed);
        let pushed = batches.push(partition, position, key, value, records.headers());
        pushed.map_err(|why| invalid_record(position, why))?;
        step_bytes += HTTP_RECORD_BYTES + key.map_or(0, <[u8]>::len) + value.len() + header_bytes;
    }
    Ok(batches)
}

/// Returns the partition and the offset of each record, once all are committed.
async fn write(
    context: &RequestContext,
    mut batches: SplitWrite<'_>,
    count: usize,
) -> Result<Vec<(i32, i64)>, Status> {
    let (mut places, mut stored, mut errors) = (vec![(0, 0); count], 0, Vec::new());
    while !batches.is_finished() && errors.is_empty() {
        let outcomes = batches.write_next(context, Duration::from_millis(RELAY_MS)).await;
        let outcomes = outcomes.map_err(|refusal| errors.push(partition_error(&refusal))).unwrap_or_default();
        for Written { partition, positions, base_offset } in outcomes {
            let Ok(base_offset) = base_offset.map_err(|error| errors.push(error)) else { continue };
            stored += positions.len();
            positions
                .into_iter()
                .zip(base_offset..)
                .for_each(|(position, offset)| places[position] = (partition, offset));
        }
    }
    failure(errors, stored, count).map_or(Ok(places), |error| Err(for_http_write(error)))
}

async fn response(context: &RequestContext, places: &[(i32, i64)]) -> Vec<u8> {
    let mut json = String::with_capacity(PLACE_BYTES * (places.len() + 1));
    json.push_str(r#"{"records":["#);
    for (position, (partition, offset)) in places.iter().enumerate() {
        if position > 0 {
            json.push(',');
            if position.is_multiple_of(HTTP_STEP_BYTES / HTTP_RECORD_BYTES) {
                context.end_step().await;
            }
        }
        let _ = write!(json, r#"{{"partition":{partition},"offset":{offset}}}"#);
    }
    json.push_str("]}\n");
    json.into_bytes()
}

/// A 4xx response promises that nothing was written, so any other failure is an unknown outcome.
fn failure(errors: Vec<PartitionError>, stored: usize, count: usize) -> Option<PartitionError> {
    let is_in_doubt =
        |error: &PartitionError| matches!(error.reason(), Reason::UnknownOutcome | Reason::TimedOut);
    let error = errors.iter().find(|error| is_in_doubt(error)).or(errors.first())?.clone();
    if stored == 0 {
        return Some(error);
    }
    let message = format!(
        "at least {stored} of {count} records were written, and a retry duplicates them: {}",
        error.message
    );
    Some(PartitionError { reason: Reason::UnknownOutcome.into(), message, ..error })
}

#[test]
fn a_request_that_may_have_written_a_record_is_never_a_client_error() {
    let code = |refusals: &[Refusal], stored| {
        failure(refusals.iter().map(partition_error).collect(), stored, 9)
            .map(|error| for_http_write(error).code())
    };
    let rejected = invalid_record(0, "no");
    assert_eq!(code(&[], 9), None);
    assert_eq!(code(std::slice::from_ref(&rejected), 0), Some(tonic::Code::InvalidArgument));
    assert_eq!(code(std::slice::from_ref(&rejected), 1), Some(tonic::Code::Unavailable));
    let recreated = Refusal::UnknownTopicId { id: String::new() };
    assert_eq!(code(&[recreated], 0), Some(tonic::Code::Unavailable));
    assert_eq!(code(&[rejected, Refusal::UnknownOutcome], 0), Some(tonic::Code::Unavailable));
}
