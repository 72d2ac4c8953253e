//! Reads the committed records of one partition as JSON.

use std::io::Write as _;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::{Refusal, invalid, partition_error};
use caudal_broker_api::topics::{Topic, partition_id, topic_id_bytes, topic_ref};
use caudal_display::units::parse_duration;
use caudal_proto::batch::{self, Header};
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

/// The batches of one fetch. The first is returned whatever its size.
const FETCH_BYTES: u32 = 1024 * 1024;

/// The records of a response, and the offset of the next request.
struct Page {
    records: Vec<Entry>,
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
    let request = v1::FetchRequest {
        items: vec![item],
        max_wait_ms,
        min_bytes: 1,
        max_bytes: FETCH_BYTES,
        ..Default::default()
    };
    let mut result = context.relay_fetch(request, PATIENCE).await.map_err(failed)?.results.remove(0);
    result.error.take().map_or(Ok(()), |error| Err(for_http(error)))?;
    let end_offset = result.last_stable_offset;
    if let Some(slot) = context.slot().filter(|_| !result.batches.is_empty()) {
        slot.builds(INFLATE_BYTES_MAX).await;
    }
    let page =
        context.offload(move || page(&result, offset, limit)).await.map_err(failed)?.map_err(for_http)?;
    let writer = Writer::new(&context, &topic, &page.records).await;
    context.offload(move || response(writer, page, end_offset)).await.map_err(failed)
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
fn page(result: &v1::FetchResult, offset: i64, limit: usize) -> Result<Page, PartitionError> {
    let (mut page, mut bytes) = (Page { records: Vec::new(), next_offset: offset }, 0);
    let mut read = |batch: &Bytes| -> Result<bool, batch::Error> {
        for record in batch::records(batch, INFLATE_BYTES_MAX)? {
            let record = record?;
            if record.offset < offset {
                continue;
            }
            if page.records.len() == limit || bytes > HTTP_BODY_BYTES_MAX {
                return Ok(false);
            }
            let record = Entry::fetched(result.partition, record);
            bytes += record.bytes();
            page.next_offset = record.offset + 1;
            page.records.push(record);
        }
        // Compaction may have removed the last records of the batch.
        page.next_offset = page.next_offset.max(Header::parse(batch)?.last_offset() + 1);
        Ok(true)
    };
    match result.batches.iter().map(&mut read).find(|is_read| !matches!(is_read, Ok(true))) {
        Some(Err(error)) if page.next_offset == offset => return Err(partition_error(&error.into())),
        Some(_) => {}
        None => page.next_offset = page.next_offset.max(result.next_offset.unwrap_or(0)),
    }
    Ok(page)
}

fn response(mut writer: Writer, mut page: Page, end_offset: i64) -> Vec<u8> {
    let mut out = br#"{"records":["#.to_vec();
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
