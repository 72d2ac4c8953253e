//! Describes and lists streams and shards.

use std::ops::Range;
use std::sync::Arc;

use caudal_broker_api::Boxed;
use caudal_broker_api::topics::Topic;
use tokio::time::timeout;

use crate::admin::HOUR_MS;
use crate::details::{self, Details, ON_DEMAND};
use crate::error::{Kind, Result};
use crate::generations::Generations;
use crate::limits::{DESCRIBE_WAIT, LISTED_SHARDS_MAX, PAGE_ITEMS_MAX, PUT_BYTES_MAX, RETENTION_HOURS};
use crate::names::{Token, shard_id, shard_number};
use crate::operations::{Call, Reply};
use crate::stream::Stream;
use crate::wire::{Field, ITEM, Writer};

const FILTERS: [&str; 6] =
    ["AFTER_SHARD_ID", "AT_TRIM_HORIZON", "FROM_TRIM_HORIZON", "AT_LATEST", "AT_TIMESTAMP", "FROM_TIMESTAMP"];

pub(crate) async fn stream(call: Call) -> Result<Reply> {
    let (stream, mut out) = (described(&call, call.topic().await?).await?, call.writer());
    write_details(out.object("StreamDescription"), &call, &stream);
    let shards = after(stream.generations.shards(), call.request.get("ExclusiveStartShardId"))?;
    let rest = write_shards(&mut out, &stream.generations, shards, call.limit("Limit", PAGE_ITEMS_MAX)?);
    out.flag("HasMoreShards", !rest.is_empty());
    Ok(out.into())
}

pub(crate) async fn summary(call: Call) -> Result<Reply> {
    let (stream, mut out) = (described(&call, call.topic().await?).await?, call.writer());
    write_details(out.object("StreamDescriptionSummary"), &call, &stream);
    out.number("OpenShardCount", stream.generations.newest().partitions.into());
    out.number("ConsumerCount", details::consumers(&stream.topic).len() as u64);
    out.number(
        "MaxRecordSizeInKiB",
        (stream.topic.config.max_message_bytes.min(PUT_BYTES_MAX) / 1024) as u64,
    );
    Ok(out.into())
}

/// Changes no topic: those that no Kinesis client has used have no creation time.
pub(crate) async fn list_streams(call: Call) -> Result<Reply> {
    let [token, start] =
        ["NextToken", "ExclusiveStartStreamName"].map(|name| call.request.get(name).optional(Field::text));
    let (after, limit) = (token?.or(start?).unwrap_or_default(), call.limit("Limit", PAGE_ITEMS_MAX)?);
    let rest = call.streams.context.topics_page("", after, limit + 1, &|_| true);
    let (page, mut out) = (&rest[..limit.min(rest.len())], call.writer());
    if rest.len() > limit {
        out.text("NextToken", &page[limit - 1].name);
    }
    out.flag("HasMoreStreams", rest.len() > limit).texts("StreamNames", page.iter().map(|topic| &topic.name));
    out.list("StreamSummaries");
    for topic in page {
        write_summary(out.object(ITEM), &call, topic, Stream::stored(topic).as_ref());
        out.end();
    }
    Ok(out.into())
}

pub(crate) async fn list_shards(call: Call) -> Result<Reply> {
    let token = call
        .request
        .get("NextToken")
        .optional(|token| Token::Shards.read(token).map(|(topic, range, _)| (topic, range)))?;
    let topic = match token {
        Some((id, _)) => call.streams.topic_by_id(id).await?,
        None => call.topic().await?,
    };
    let Stream { topic, generations } = described(&call, topic).await?;
    let shards = match token {
        Some((_, [first, end])) => first..end,
        None => after(
            filtered(&generations, call.request.get("ShardFilter"))?,
            call.request.get("ExclusiveStartShardId"),
        )?,
    };
    let mut out = call.writer();
    let rest = write_shards(&mut out, &generations, shards, call.limit("MaxResults", LISTED_SHARDS_MAX)?);
    if !rest.is_empty() {
        out.text("NextToken", &Token::Shards.encode(topic.id, [rest.start, rest.end], None));
    }
    Ok(out.into())
}

/// The stream with its previous shards, if the new ones cannot be opened now.
fn described(call: &Call, topic: Arc<Topic>) -> Boxed<'_, Result<Stream>> {
    Box::pin(async move {
        let opening = call.streams.open(topic.id);
        let Some(previous) = Stream::stored(&topic) else { return opening.await };
        match timeout(DESCRIBE_WAIT, opening).await {
            Ok(Err(error)) if error.kind == Kind::ResourceInUse => Ok(previous),
            opened => opened.unwrap_or(Ok(previous)),
        }
    })
}

fn filtered(generations: &Generations, filter: Field<'_>) -> Result<Range<u64>> {
    let (all, id) = (generations.shards(), filter.get("ShardId"));
    let open_then = || filter.get("Timestamp").time_ms().map(|ms| generations.at(ms).shards());
    match filter.optional(|filter| filter.get("Type").one_of(&FILTERS))? {
        Some("AFTER_SHARD_ID") => id.text().and_then(|_| after(all, id)),
        Some("AT_TRIM_HORIZON") => Ok(generations.oldest().shards()),
        Some("AT_LATEST") => Ok(generations.newest().shards()),
        Some("AT_TIMESTAMP") => open_then(),
        Some("FROM_TIMESTAMP") => Ok(open_then()?.start..all.end),
        _ => Ok(all),
    }
}

fn after(shards: Range<u64>, id: Field<'_>) -> Result<Range<u64>> {
    match id.optional(Field::text)?.map(shard_number) {
        None => Ok(shards),
        Some(Some(number)) => Ok(shards.start.max(number + 1)..shards.end),
        Some(None) => Err(id.invalid("must be a shard id such as shardId-000000000000")),
    }
}

fn write_summary(out: &mut Writer, call: &Call, topic: &Topic, stream: Option<&Stream>) {
    out.text("StreamName", &topic.name).text("StreamARN", &call.arn(topic));
    out.text("StreamStatus", if stream.is_none_or(Stream::is_current) { "ACTIVE" } else { "UPDATING" });
    let mode = if topic.annotations.contains_key(ON_DEMAND) { "ON_DEMAND" } else { "PROVISIONED" };
    out.object("StreamModeDetails").text("StreamMode", mode).end();
    if let Some(stream) = stream {
        out.time("StreamCreationTimestamp", stream.generations.oldest().since_ms);
    }
}

fn write_details(out: &mut Writer, call: &Call, stream: &Stream) {
    write_summary(out, call, &stream.topic, Some(stream));
    let hours = stream.topic.config.retention_ms.unwrap_or(i64::MAX) / HOUR_MS;
    out.number("RetentionPeriodHours", hours.clamp(1, *RETENTION_HOURS.end()).unsigned_abs());
    out.list("EnhancedMonitoring")
        .object(ITEM)
        .texts("ShardLevelMetrics", Details::of(&stream.topic).metrics)
        .end()
        .end();
    out.text("EncryptionType", "NONE");
}

/// Returns the shards that remain.
fn write_shards(
    out: &mut Writer,
    generations: &Generations,
    mut shards: Range<u64>,
    limit: usize,
) -> Range<u64> {
    out.list("Shards");
    for shard in shards.by_ref().take(limit).filter_map(|number| generations.shard(number)) {
        shard.write_hash_range(out.object(ITEM).ascii("ShardId", &shard_id(shard.number)));
        for (name, parent) in ["ParentShardId", "AdjacentParentShardId"].into_iter().zip(shard.parents) {
            out.ascii(name, &shard_id(parent));
        }
        shard.numbering.write(out.object("SequenceNumberRange"), "StartingSequenceNumber", shard.start);
        if let Some(end) = shard.end {
            shard.numbering.write(out, "EndingSequenceNumber", end);
        }
        out.end().end();
    }
    out.end();
    shards
}
