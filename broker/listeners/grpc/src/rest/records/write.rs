//! Writes the documents of a request. Nothing is written unless all of them are valid.

use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::{Refusal, invalid, partition_error, shown};
use caudal_broker_api::records::{SplitWrite, Written, any_partition};
use caudal_broker_api::schemas::{SubjectWriter, TopicWriters};
use caudal_broker_api::topics::{Topic, partition_id, topic_ref};
use caudal_proto::partitioner::by_key;
use caudal_proto::v1::{PartitionError, Reason};
use caudal_schema::Invalid;
use serde_json::value::RawValue;
use tonic::Status;

use super::{Query, documents, failed};
use crate::limits::{HTTP_BODY_BYTES_MAX, HTTP_INLINE_BYTES_MAX, RELAY_MS};
use crate::rest::browsers::Content;
use crate::status::for_http;

/// This header of a request is copied into each record, so that consumers can recognize a repeated request.
pub(super) const IDEMPOTENCY_KEY: &str = "idempotency-key";

/// Keys and defaults can make the records of a request larger than its body, but at most this large.
const RECORDS_BYTES_MAX: usize = 8 * HTTP_BODY_BYTES_MAX;

pub(super) struct Request {
    pub(super) topic: String,
    pub(super) query: String,
    pub(super) content: Content,
    pub(super) idempotency_key: Option<Vec<u8>>,
}

/// A key and a value.
type Record = (Option<Vec<u8>>, Vec<u8>);

pub(super) async fn serve(
    context: RequestContext,
    request: Request,
    body: Vec<u8>,
) -> Result<Vec<u8>, Status> {
    let query = Query::parse(&request.query, &["key", "key_field", "partition"]).map_err(failed)?;
    if query.text("key").and(query.text("key_field")).is_some() {
        return Err(failed(invalid("query", "key and key_field exclude each other")));
    }
    let topic = context.find_topic(topic_ref(&request.topic)).await.map_err(failed)?;
    let chosen = query.number("partition").map_err(failed)?;
    partition_id(&topic, chosen.or(Some(0))).map_err(failed)?;
    let writers = context.topic_writers(&topic).await.map_err(failed)?;
    let is_quick = body.len() <= HTTP_INLINE_BYTES_MAX && writers.key.is_none() && writers.value.is_none();
    let convert = move || records(&body, request.content, &query, &writers);
    let records = if is_quick { Ok(convert()) } else { context.offload(convert).await };
    let records = records.and_then(|records| records).map_err(failed)?;
    let header = request.idempotency_key.as_deref().map(|key| (IDEMPOTENCY_KEY, Some(key)));
    let batches = build(&context, &topic, chosen, &records, header).await.map_err(failed)?;
    write(&context, batches, records.len()).await
}

fn wrong(position: usize, why: impl Into<String>) -> Refusal {
    invalid(&format!("records[{position}]"), why)
}

fn records(
    body: &[u8],
    content: Content,
    query: &Query,
    writers: &TopicWriters,
) -> Result<Vec<Record>, Refusal> {
    let (mut records, mut bytes) = (Vec::new(), 0);
    for (position, document) in
        documents::split(body, content).map_err(|why| invalid("body", why))?.into_iter().enumerate()
    {
        let (key, value) = record(document, query, writers).map_err(|why| wrong(position, why))?;
        bytes += key.as_ref().map_or(0, Vec::len) + value.len();
        if bytes > RECORDS_BYTES_MAX {
            return Err(invalid(
                "body",
                format!("its records take more than {RECORDS_BYTES_MAX} bytes: send fewer"),
            ));
        }
        records.push((key, value));
    }
    Ok(records)
}

fn record(document: &RawValue, query: &Query, writers: &TopicWriters) -> Result<Record, String> {
    let mismatch = |part: &str, it: &SubjectWriter, why: Invalid| {
        format!("the {part} does not match {}@{}: {why}", it.subject, it.version)
    };
    let missing = |name| format!("its key_field {:?} is missing or null", shown(name));
    let field = query
        .text("key_field")
        .map(|name| documents::field(document, name).ok_or_else(|| missing(name)))
        .transpose()?;
    let key = match (&writers.key, field, query.text("key")) {
        (_, None, None) => None,
        (None, Some(field), _) => Some(documents::text(field)?),
        (None, None, Some(key)) => Some(key.into()),
        (Some(it), field, key) => {
            let json = field.map(RawValue::get).or(key).unwrap_or_default();
            Some(it.writer.encode_key(json.as_bytes()).map_err(|why| mismatch("key", it, why))?)
        }
    };
    let json = document.get().as_bytes();
    let encode = |it: &SubjectWriter| it.writer.encode(json).map_err(|why| mismatch("value", it, why));
    Ok((key, writers.value.as_ref().map_or_else(|| Ok(json.to_vec()), encode)?))
}

/// Validates the records, and sorts them into the batches of their partitions.
async fn build<'a>(
    context: &RequestContext,
    topic: &'a Arc<Topic>,
    chosen: Option<i32>,
    records: &[Record],
    header: Option<(&str, Option<&[u8]>)>,
) -> Result<SplitWrite<'a>, Refusal> {
    let parts =
        |position: usize| (records[position].0.as_deref(), &records[position].1[..], Vec::from_iter(header));
    if let Some(first) = context.invalid_records(topic, records.len(), &parts).await?.first() {
        return Err(wrong(first.record as usize, first.to_string()));
    }
    let (partitions, mut steps) = (topic.partition_count(), context.steps());
    let (unkeyed, mut batches) =
        (any_partition(partitions), SplitWrite::new(topic, context.clock().now().wall_ms));
    for (position, (key, value)) in records.iter().enumerate() {
        steps.item().await;
        if key.is_none() && topic.config.compacts {
            return Err(wrong(position, format!("topic {} is compacted: pass key or key_field", topic.name)));
        }
        let partition = chosen.or(key.as_ref().map(|key| by_key(key, partitions))).unwrap_or(unkeyed);
        batches
            .push(partition, position, key.as_deref(), value, header.into_iter())
            .map_err(|why| wrong(position, why))?;
    }
    Ok(batches)
}

/// Returns the partition and the offset of each record, once all are committed.
async fn write(
    context: &RequestContext,
    mut batches: SplitWrite<'_>,
    count: usize,
) -> Result<Vec<u8>, Status> {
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
    if let Some(error) = failure(errors, stored, count) {
        return Err(for_http(error));
    }
    let mut json = r#"{"records":["#.to_owned();
    for (at, (partition, offset)) in places.into_iter().enumerate() {
        let _ =
            write!(json, r#"{}{{"partition":{partition},"offset":{offset}}}"#, if at > 0 { "," } else { "" });
    }
    Ok((json + "]}\n").into_bytes())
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
        failure(refusals.iter().map(partition_error).collect(), stored, 9).map(|error| for_http(error).code())
    };
    let rejected = invalid("records", "no");
    assert_eq!(code(&[], 9), None);
    assert_eq!(code(std::slice::from_ref(&rejected), 0), Some(tonic::Code::InvalidArgument));
    assert_eq!(code(std::slice::from_ref(&rejected), 1), Some(tonic::Code::Unavailable));
    assert_eq!(code(&[rejected, Refusal::UnknownOutcome], 0), Some(tonic::Code::Unavailable));
}
