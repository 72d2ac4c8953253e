//! Reads the committed records of one partition as JSON.

use std::io::Write as _;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::{Refusal, invalid, partition_error};
use caudal_broker_api::topics::{Topic, partition_id, topic_id_bytes, topic_ref};
use caudal_display::units::parse_duration;
use caudal_proto::batch::{self, Header, Records};
use caudal_proto::v1::{self, PartitionError};
use serde_json::json;
use tonic::Status;

use super::json::{Entry, Writer};
use super::{Query, failed};
use crate::limits::{
    HTTP_BODY_BYTES_MAX, HTTP_RECORDS_DEFAULT, HTTP_RECORDS_MAX, INFLATE_BYTES_MAX, RELAY_MS,
    RELAY_POLL_MS_MAX,
};
use crate::status::for_http;

const PATIENCE: Duration = Duration::from_millis(RELAY_MS);

/// The batches of one page. The first is returned whatever its size.
const FETCH_BYTES_MAX: usize = 1024 * 1024;

/// What the first fetch reads for each requested record.
const FETCH_BYTES_PER_RECORD: usize = 1024;

/// Records up to this size are read and written by the shard's thread, unless they must be decompressed or have a schema.
const INLINE_BYTES_MAX: usize = 64 * 1024;

/// The usual size of a document without its key, value and headers.
const DOCUMENT_BYTES: usize = 160;

/// The records of a response, and the offset of the next request.
struct Page {
    records: Vec<Entry>,
    /// The approximate size of the records.
    bytes: usize,
    next_offset: i64,
}

pub(super) async fn serve(context: RequestContext, name: String, query: String) -> Result<Vec<u8>, Status> {
    let query = Query::parse(&query, &["partition", "offset", "limit", "wait"]).map_err(failed)?;
    let (limit, max_wait_ms) = limits(&query).map_err(failed)?;
    let topic = context.find_topic(topic_ref(&name)).await.map_err(failed)?;
    let partition = partition(&topic, &query).map_err(failed)?;
    let reference = v1::TopicRef { topic: Some(v1::topic_ref::Topic::Id(topic_id_bytes(topic.id))) };
    let offset = start(&context, &reference, partition, &query).await?;
    let item =
        v1::FetchItem { topic: Some(reference), partition: Some(partition), offset, ..Default::default() };
    let result = fetch_page(&context, item, limit, max_wait_ms).await?;
    let end_offset = result.last_stable_offset;

    let quick = context.inflated_batches().quick_page(&result.batches, offset, limit, INLINE_BYTES_MAX);
    let is_quick = quick.is_some();
    let page = match quick {
        Some(records) => page(records.into_iter().map(Ok), &result, offset, limit),
        None => {
            reserve_memory(&context).await;
            let inflated = Arc::clone(context.inflated_batches());
            let read = move || page(inflated.page(&result.batches, offset, limit), &result, offset, limit);
            context.offload(read).await.map_err(failed)?
        }
    };
    let page = page.map_err(for_http)?;

    let writer = Writer::new(&context, &topic, &page.records).await;
    if page.bytes <= INLINE_BYTES_MAX && !writer.has_schemas {
        return Ok(response(writer, page, end_offset));
    }
    if is_quick {
        reserve_memory(&context).await;
    }
    context.offload(move || response(writer, page, end_offset)).await.map_err(failed)
}

/// Waits until the client's budget admits a response whose size is not known yet.
async fn reserve_memory(context: &RequestContext) {
    if let Some(slot) = context.slot() {
        slot.builds(INFLATE_BYTES_MAX).await;
    }
}

/// Fetches the batches of `limit` records, as far as they exist and fit into [`FETCH_BYTES_MAX`].
async fn fetch_page(
    context: &RequestContext,
    item: v1::FetchItem,
    limit: usize,
    max_wait_ms: u32,
) -> Result<v1::FetchResult, Status> {
    let from = item.offset;
    let fetch = |offset: i64, max_bytes: usize, max_wait_ms: u32| {
        let request = v1::FetchRequest {
            items: vec![v1::FetchItem { offset, ..item.clone() }],
            max_wait_ms,
            min_bytes: 1,
            max_bytes: max_bytes as u32,
            ..Default::default()
        };
        context.relay_fetch(request, PATIENCE)
    };

    let first_bytes = (limit * FETCH_BYTES_PER_RECORD).min(FETCH_BYTES_MAX);
    let mut result = fetch(from, first_bytes, max_wait_ms).await.map_err(failed)?.results.remove(0);
    result.error.take().map_or(Ok(()), |error| Err(for_http(error)))?;

    // The records are larger than assumed. If a further fetch fails, the next request reports it.
    while let Some((offset, max_bytes)) = missing(&result, from, limit) {
        let Ok(mut response) = fetch(offset, max_bytes, 0).await else { break };
        let more = response.results.remove(0);
        if more.error.is_some() || more.next_offset.is_some() || more.batches.is_empty() {
            break;
        }
        result.last_stable_offset = result.last_stable_offset.max(more.last_stable_offset);
        result.batches.extend(more.batches);
    }
    Ok(result)
}

/// The offset and the size of a further fetch, if a result may have fewer than `limit` records from the offset `from` on.
fn missing(result: &v1::FetchResult, from: i64, limit: usize) -> Option<(i64, usize)> {
    let mut records = 0;
    let mut next_offset = None;
    for batch in &result.batches {
        let header = Header::parse(batch).ok()?;
        // After compaction, fewer records than offsets may precede `from`.
        let passed = from.saturating_sub(header.base_offset).max(0);
        records += usize::try_from(i64::from(header.count) - passed).unwrap_or(0);
        next_offset = Some(header.last_offset() + 1);
    }

    let bytes: usize = result.batches.iter().map(Bytes::len).sum();
    let is_complete = records >= limit || bytes >= FETCH_BYTES_MAX || result.next_offset.is_some();
    let offset = next_offset.filter(|offset| !is_complete && *offset < result.last_stable_offset)?;

    // At least as much again, so that there are few fetches.
    let estimate = bytes * (limit - records) / records.max(1);
    Some((offset, estimate.max(bytes).min(FETCH_BYTES_MAX - bytes)))
}

/// The number of records in a page.
pub(super) fn records_limit(query: &Query) -> Result<usize, Refusal> {
    let limit = query.number("limit")?.unwrap_or(HTTP_RECORDS_DEFAULT);
    if !(1..=HTTP_RECORDS_MAX).contains(&limit) {
        return Err(invalid("limit", format!("expected 1 to {HTTP_RECORDS_MAX} records")));
    }
    Ok(limit)
}

/// The number of records, and the wait in ms.
fn limits(query: &Query) -> Result<(usize, u32), Refusal> {
    let limit = records_limit(query)?;
    let wait =
        query.text("wait").map(parse_duration).transpose().map_err(|why| invalid("wait", why.to_string()))?;
    let wait_ms =
        u32::try_from(wait.unwrap_or_default().as_millis()).ok().filter(|ms| *ms <= RELAY_POLL_MS_MAX);
    Ok((
        limit,
        wait_ms.ok_or_else(|| invalid("wait", format!("expected at most {}s", RELAY_POLL_MS_MAX / 1000)))?,
    ))
}

/// There is no default among several partitions: it would look like the whole topic.
fn partition(topic: &Arc<Topic>, query: &Query) -> Result<i32, Refusal> {
    let count = topic.partition_count();
    let required = || {
        invalid(
            "partition",
            format!("topic {} has {count} partitions: choose one from 0 to {}", topic.name, count - 1),
        )
    };
    let partition = query.number("partition")?.or((count == 1).then_some(0)).ok_or_else(required)?;
    partition_id(topic, Some(partition)).map(|id| id.partition)
}

async fn start(
    context: &RequestContext,
    topic: &v1::TopicRef,
    partition: i32,
    query: &Query,
) -> Result<i64, Status> {
    let is_end = match query.text("offset") {
        None | Some("start") => false,
        Some("end") => true,
        Some(_) => return Ok(query.number("offset").map_err(failed)?.unwrap_or_default()),
    };
    let at = Some(v1::list_offsets_item::At::Anchor(v1::OffsetAnchor::End.into()));
    let items = vec![v1::ListOffsetsItem { topic: Some(topic.clone()), partition: Some(partition), at }];
    let log = context
        .relay_list_offsets(v1::ListOffsetsRequest { items }, PATIENCE)
        .await
        .map_err(failed)?
        .results
        .remove(0);
    log.error.map_or(Ok(()), |error| Err(for_http(error)))?;
    Ok(if is_end {
        log.last_stable_offset.unwrap_or(log.high_watermark).max(log.log_start)
    } else {
        log.log_start
    })
}

/// A batch that cannot be read ends the page, and is the error of the request that begins with it.
fn page(
    batches: impl Iterator<Item = Result<Records, batch::Error>>,
    result: &v1::FetchResult,
    offset: i64,
    limit: usize,
) -> Result<Page, PartitionError> {
    let mut page = Page { records: Vec::new(), bytes: 0, next_offset: offset };
    let mut read = |batch: Result<Records, batch::Error>| -> Result<bool, batch::Error> {
        let records = batch?;
        let last_offset = records.header().last_offset();
        page.records.reserve(records.remaining().min(limit - page.records.len()));
        for record in records {
            let record = record?;
            if record.offset < offset {
                continue;
            }
            if page.records.len() == limit || page.bytes > HTTP_BODY_BYTES_MAX {
                return Ok(false);
            }
            let record = Entry::fetched(result.partition, record);
            page.bytes += record.bytes();
            page.next_offset = record.offset + 1;
            page.records.push(record);
        }
        // Compaction may have removed the last records of the batch.
        page.next_offset = page.next_offset.max(last_offset + 1);
        Ok(true)
    };
    match batches.map(&mut read).find(|is_read| !matches!(is_read, Ok(true))) {
        Some(Err(error)) if page.next_offset == offset => return Err(partition_error(&error.into())),
        Some(_) => {}
        None => page.next_offset = page.next_offset.max(result.next_offset.unwrap_or(0)),
    }
    Ok(page)
}

fn response(mut writer: Writer, mut page: Page, end_offset: i64) -> Vec<u8> {
    let mut out = Vec::with_capacity(page.bytes + (page.records.len() + 1) * DOCUMENT_BYTES);
    out.extend_from_slice(br#"{"records":["#);
    for (at, record) in page.records.iter().enumerate() {
        if out.len() > HTTP_BODY_BYTES_MAX {
            page.next_offset = record.offset;
            break;
        }
        out.extend((at > 0).then_some(b','));
        writer.write(record, &mut out);
    }
    let (next_offset, errors) = (page.next_offset, json!(writer.errors));
    let _ = writeln!(
        out,
        r#"],"next_offset":{next_offset},"end_offset":{end_offset},"decode_errors":{errors}}}"#
    );
    out
}
