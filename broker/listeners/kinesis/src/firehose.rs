//! Firehose's operations for producers. A delivery stream is a topic: it has no shards, and needs no annotation.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use caudal_broker_api::errors::Refusal;
use caudal_broker_api::relay::{SplitWrite, Written};
use caudal_broker_api::topics::Topic;

use crate::entries;
use crate::error::{Error, Kind, Model, Result};
use crate::limits::{INLINE_BYTES_MAX, LISTED_DELIVERY_STREAMS, PAGE_LIMIT};
use crate::operations::{Call, Reply};
use crate::stream::Streams;
use crate::wire::{Document, Field, ITEM};

const DIRECT_PUT: &str = "DirectPut";
const TYPES: [&str; 4] = [DIRECT_PUT, "KinesisStreamAsSource", "MSKAsSource", "DatabaseAsSource"];

/// Finds the records in a request.
type Items = fn(&Document) -> Result<Vec<Field<'_>>>;

pub(crate) async fn put_record(call: Call) -> Result<Reply> {
    let mut out = call.writer();
    for id in put(call, |request| Ok(vec![request.get("Record")])).await? {
        out.text("RecordId", &id?);
    }
    out.flag("Encrypted", false);
    Ok(out.into())
}

pub(crate) async fn put_batch(call: Call) -> Result<Reply> {
    let mut out = call.writer();
    let ids = put(call, entries::items).await?;
    out.number("FailedPutCount", ids.iter().filter(|id| id.is_err()).count() as u64);
    out.flag("Encrypted", false).list("RequestResponses");
    for id in ids {
        out.object(ITEM);
        match id.map_err(|error| error.within(Model::FirehosePut)) {
            Ok(id) => out.text("RecordId", &id),
            Err(error) => {
                let is_named = error.kind == Kind::ServiceUnavailable || error.is_violation();
                let code = if is_named { error.kind.name() } else { "InternalFailure".to_owned() };
                out.text("ErrorCode", &code).text("ErrorMessage", &error.message)
            }
        };
        out.end();
    }
    Ok(out.into())
}

pub(crate) async fn describe(call: Call) -> Result<Reply> {
    let (topic, mut out) = (topic(&call).await?, call.writer());
    let arn = format!("arn:aws:firehose:{}:000000000000:deliverystream/{}", call.region, topic.name);
    out.object("DeliveryStreamDescription").text("DeliveryStreamName", &topic.name);
    out.text("DeliveryStreamARN", &arn).text("DeliveryStreamType", DIRECT_PUT).text("VersionId", "1");
    out.text("DeliveryStreamStatus", if topic.config.importing { "CREATING" } else { "ACTIVE" });
    out.object("DeliveryStreamEncryptionConfiguration").text("Status", "DISABLED").end();
    out.list("Destinations").end().flag("HasMoreDestinations", false);
    Ok(out.into())
}

pub(crate) async fn list(call: Call) -> Result<Reply> {
    let (request, mut out) = (&call.request, call.writer());
    let after = request.get("ExclusiveStartDeliveryStreamName").optional(Field::text)?.unwrap_or_default();
    let limit = request.get("Limit").optional(|limit| limit.integer(PAGE_LIMIT))?;
    let limit = limit.map_or(LISTED_DELIVERY_STREAMS, |limit| limit as usize);
    let topics = match request.get("DeliveryStreamType").optional(|kind| kind.one_of(&TYPES))? {
        None | Some(DIRECT_PUT) => call.streams.context.topics_page("", after, limit + 1, &|_| true),
        Some(_) => Vec::new(),
    };
    out.texts("DeliveryStreamNames", topics.iter().take(limit).map(|topic| &topic.name));
    out.flag("HasMoreDeliveryStreams", topics.len() > limit);
    Ok(out.into())
}

async fn topic(call: &Call) -> Result<Arc<Topic>> {
    let name = call.request.get("DeliveryStreamName").text()?;
    if name.is_empty() {
        return Err(call.request.get("DeliveryStreamName").must(&"not be empty"));
    }
    call.streams.topic(name).await
}

/// Returns the id or the error of each record. Nothing is written unless all records are well formed.
async fn put(call: Call, items: Items) -> Result<Vec<Result<String>>> {
    let topic = topic(&call).await?;
    let Call { streams, request, .. } = call;
    let (is_large, decoding) = (request.bytes() > INLINE_BYTES_MAX, move || decode(&{ request }, items));
    let (buffer, records) = if is_large { streams.context.offload(decoding).await?? } else { decoding()? };
    if let Some(slot) = streams.context.slot() {
        // The data is copied into batches.
        slot.expands(buffer.len())?;
    }
    let record = |index: usize| (None, Some(&buffer[records[index].clone()]), Vec::new());
    let violations = streams.context.invalid_records(&topic, records.len(), &record).await?;
    let rejected: BTreeMap<_, _> = violations
        .iter()
        .map(|it| (it.record as usize, Error::of_violation(it.record as usize, it)))
        .collect();
    // Clients retry failed records without looking at the error.
    if let Some(first) = rejected.get(&0).filter(|_| rejected.len() == records.len()) {
        return Err(first.clone());
    }
    // One partition keeps the request in order and in few batches. It is chosen at random, so a retry can avoid one that is down.
    let clock = streams.context.clock();
    let partition = crc32fast::hash(&clock.micros().to_le_bytes()) % topic.partition_count().unsigned_abs();
    let (mut batches, count) = (SplitWrite::new(&topic, clock.now().wall_ms), records.len() - rejected.len());
    for (index, data) in records.into_iter().enumerate().filter(|(index, _)| !rejected.contains_key(index)) {
        let pushed = batches.push(partition.cast_signed(), index, None, &buffer[data], std::iter::empty());
        pushed.map_err(|why| Kind::InvalidArgument.error(format!("record {index}: {why}")))?;
    }
    drop(buffer);
    let mut ids = Vec::with_capacity(count);
    match write(&streams, &topic, batches, &mut ids).await {
        Err(error) if ids.is_empty() => return Err(error),
        // After an error for the whole request, the client would repeat the records that are stored.
        Err(error) => ids.resize(count, Err(error)),
        Ok(()) => {}
    }
    rejected.into_iter().for_each(|(index, error)| ids.insert(index, Err(error)));
    Ok(ids)
}

/// The data of all records, and the position of each in it.
fn decode(request: &Document, items: Items) -> Result<(Vec<u8>, Vec<Range<usize>>)> {
    let (mut buffer, mut records) = (Vec::with_capacity(request.bytes()), Vec::new());
    for (index, item) in items(request)?.into_iter().enumerate() {
        let start = buffer.len();
        let appended = entries::append_data(&mut buffer, item.get("Data"));
        appended.map_err(|error| Error { message: format!("record {index}: {}", error.message), ..error })?;
        records.push(start..buffer.len());
    }
    Ok((buffer, records))
}

async fn write(
    streams: &Streams,
    topic: &Topic,
    mut batches: SplitWrite<'_>,
    ids: &mut Vec<Result<String>>,
) -> Result<()> {
    while !batches.is_finished() {
        let written = batches.write_next(&streams.context, streams.time_left()).await?.pop();
        let Written { partition, positions, base_offset, .. } = written.ok_or(Refusal::UnknownOutcome)?;
        ids.extend(
            (base_offset?..)
                .take(positions.len())
                .map(|offset| Ok(format!("{}:{partition}:{offset}", topic.id))),
        );
    }
    Ok(())
}
