//! Writes the records of a request to the partitions of their keys, for `Publish` and the HTTP API.
//!
//! # Invariants
//! * Nothing is written unless all records are valid.
//! * An error that blames the client means that nothing was written.

use std::sync::Arc;
use std::time::Duration;

use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::{RETRY_AFTER_MS, Refusal, invalid, partition_error};
use caudal_broker_api::relay::{NewRecord, SplitWrite, Written, any_partition};
use caudal_broker_api::topics::Topic;
use caudal_proto::v1::{PartitionError, Reason};
use tokio::time::sleep;
use tonic::Status;

use crate::limits::{HTTP_RECORD_BYTES, HTTP_STEP_BYTES, RELAY_MS};
use crate::status::for_http_write;

/// The name and the value of a record's header.
pub(crate) type HeaderRef<'a> = (&'a str, Option<&'a [u8]>);

/// The records of a request.
pub(crate) trait Records: Sync {
    /// How this protocol's clients give a record a key.
    const KEY_ADVICE: &'static str;

    /// How long a request that is written in part goes on while it is throttled. If it fails, a retry duplicates that part, and is
    /// throttled at the same place.
    const THROTTLED_WAIT_MS: u64;

    fn count(&self) -> usize;

    fn record(&self, position: usize) -> NewRecord<'_, impl Iterator<Item = HeaderRef<'_>> + Clone>;
}

pub(crate) fn invalid_record(position: usize, why: impl Into<String>) -> Refusal {
    invalid(&format!("records[{position}]"), why)
}

/// Returns the partition and the offset of each record, once all are committed. `chosen` overrides the keys.
pub(crate) async fn write<R: Records>(
    context: &RequestContext,
    topic: &Arc<Topic>,
    chosen: Option<i32>,
    records: R,
) -> Result<Vec<(i32, i64)>, Status> {
    let count = records.count();
    let batches = build(context, topic, chosen, records).await;
    let batches = batches.map_err(|refusal| for_http_write(partition_error(&refusal)))?;
    append(context, batches, count, R::THROTTLED_WAIT_MS).await
}

/// Validates the records, and sorts them into the batches of their partitions.
async fn build<'a, R: Records>(
    context: &RequestContext,
    topic: &'a Arc<Topic>,
    chosen: Option<i32>,
    records: R,
) -> Result<SplitWrite<'a>, Refusal> {
    let parts = |position| {
        let record = records.record(position);
        (record.key, record.value, record.headers.collect())
    };
    if let Some(first) = context.invalid_records(topic, records.count(), &parts).await?.first() {
        return Err(invalid_record(first.record as usize, first.to_string()));
    }

    let partitions = topic.partition_count();
    let unkeyed = any_partition(partitions);
    let mut batches = SplitWrite::new(topic, context.clock().now().wall_ms);
    let mut step_bytes = 0;
    for position in 0..records.count() {
        if step_bytes > HTTP_STEP_BYTES {
            context.end_step().await;
            step_bytes = 0;
        }

        let record = records.record(position);
        if record.key.is_none() && topic.config.compacts {
            return Err(invalid_record(
                position,
                format!("topic {} is compacted: {}", topic.name, R::KEY_ADVICE),
            ));
        }
        step_bytes += HTTP_RECORD_BYTES + length(record.key) + length(record.value);
        step_bytes += record.headers.clone().map(|(name, value)| name.len() + length(value)).sum::<usize>();

        let by_key = || record.key.map(|key| topic.config.partitioner.partition(key, partitions));
        let partition = chosen.or_else(by_key).unwrap_or(unkeyed);
        batches.push_record(partition, position, record).map_err(|why| invalid_record(position, why))?;
    }
    Ok(batches)
}

fn length(bytes: Option<&[u8]>) -> usize {
    bytes.map_or(0, <[u8]>::len)
}

async fn append(
    context: &RequestContext,
    mut batches: SplitWrite<'_>,
    count: usize,
    throttled_wait_ms: u64,
) -> Result<Vec<(i32, i64)>, Status> {
    let mut places = vec![(0, 0); count];
    let mut stored = 0;
    let mut errors = Vec::new();
    let until_ms = context.clock().now().mono_ms + throttled_wait_ms;
    while !batches.is_finished() && errors.is_empty() {
        batches.keep_throttled(context.clock().now().mono_ms < until_ms);
        let outcomes = batches.write_next(context, Duration::from_millis(RELAY_MS)).await;
        let outcomes = outcomes.map_err(|refusal| errors.push(partition_error(&refusal))).unwrap_or_default();
        if outcomes.is_empty() && errors.is_empty() {
            sleep(Duration::from_millis(RETRY_AFTER_MS.into())).await;
        }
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

/// A client error promises that nothing was written, so any other failure is an unknown outcome.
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
