//! Creates, deletes and changes streams. A change is complete when its response is sent.

use std::cmp::Ordering;

use caudal_broker_api::errors::Refusal;
use caudal_broker_api::topics::{Topic, TopicId, topic_id_bytes};
use caudal_proto::v1;

use crate::details::{self, CONSUMERS, Details, Map};
use crate::error::{Error, Kind, Result, check};
use crate::limits::{
    BATCH_OVERHEAD_BYTES, ON_DEMAND_SHARDS, PUT_BYTES_MAX, RECORD_KIB, RETENTION_HOURS, SHARDS_MAX,
    TAGS_BYTES_MAX,
};
use crate::operations::{Call, Reply};
use crate::tags;
use crate::wire::Field;

pub(crate) const HOUR_MS: i64 = 3_600_000;

const RETENTION: &str = "retention.ms";
const BATCH_BYTES: &str = "max.message.bytes";

pub(crate) async fn create(call: Call) -> Result<Reply> {
    let (request, context) = (&call.request, &call.streams.context);
    let strategy = request.get("RecordDistributionStrategy");
    if strategy.optional(Field::text)?.is_some_and(|strategy| strategy != "USER_PARTITION_KEY") {
        return Err(strategy.invalid("is not supported, except for USER_PARTITION_KEY"));
    }
    let mode = request.get("StreamModeDetails").optional(is_on_demand_mode)?;
    let count = request.get("ShardCount");
    let is_on_demand = mode.unwrap_or(!count.is_set());
    let shards = if is_on_demand && !count.is_set() { ON_DEMAND_SHARDS } else { shard_count(count)? };
    let mut tags = Map::new();
    request.get("Tags").optional(|new| tags::insert(&mut tags, new, TAGS_BYTES_MAX))?;
    let creation =
        v1::CreateTopicsRequest { topics: vec![new_topic(&call, shards as i32)?], ..Default::default() };
    let created = context.create_topics(creation).await?.results.pop().ok_or(Refusal::UnknownOutcome)?;
    check(created.error)?;
    let id = TopicId::from_slice(&created.topic_id).ok_or(Refusal::UnknownOutcome)?;
    let incomplete = |error: Error| Error {
        message: format!(
            "topic {} was created, but its shards, tags and mode were not all stored: {}",
            created.name, error.message
        ),
        ..error
    };
    if is_on_demand || !tags.is_empty() {
        let apply = |all: &mut Details| {
            (all.tags, all.is_on_demand) = (tags.clone(), is_on_demand);
            Ok(())
        };
        details::edit(&call.streams, id, None, &apply).await.map_err(incomplete)?;
    }
    call.streams.open(id).await.map_err(incomplete)?;
    Ok(call.writer().into())
}

fn shard_count(field: Field<'_>) -> Result<i64> {
    match field.integer(1..=i64::from(i32::MAX))? {
        count @ ..=SHARDS_MAX => Ok(count),
        count => {
            Err(Kind::LimitExceeded
                .error(format!("{count} shards exceed the limit of {SHARDS_MAX} per stream")))
        }
    }
}

fn is_on_demand_mode(mode: Field<'_>) -> Result<bool> {
    Ok(mode.get("StreamMode").one_of(&["PROVISIONED", "ON_DEMAND"])? == "ON_DEMAND")
}

fn new_topic(call: &Call, partitions: i32) -> Result<v1::NewTopic> {
    let name = call.request.get("StreamName").text()?.to_owned();
    let mut topic = v1::NewTopic { name, partitions: Some(partitions), ..Default::default() };
    topic.configs.insert(RETENTION.to_owned(), (RETENTION_HOURS.start() * HOUR_MS).to_string());
    let record_kib = call.request.get("MaxRecordSizeInKiB").optional(|size| size.integer(RECORD_KIB))?;
    let batch_bytes = record_kib.map_or(PUT_BYTES_MAX, |kib| kib as usize * 1024) + BATCH_OVERHEAD_BYTES;
    let mut large = topic.clone();
    large.configs.insert(BATCH_BYTES.to_owned(), batch_bytes.to_string());
    // The operator's default segment size may be too small for such batches.
    Ok(if record_kib.is_some() || call.streams.context.new_topic_values(large.clone()).is_ok() {
        large
    } else {
        topic
    })
}

pub(crate) async fn delete(call: Call) -> Result<Reply> {
    let topic = call.topic().await?;
    if !call.request.get("EnforceConsumerDeletion").flag()? && topic.annotations.contains_key(CONSUMERS) {
        let why =
            format!("stream {} has consumers: deregister them, or set EnforceConsumerDeletion", topic.name);
        return Err(Kind::ResourceInUse.error(why));
    }
    let context = call.streams.context.with_topic_id(&topic.name, &topic_id_bytes(topic.id))?;
    let request = v1::DeleteTopicsRequest { names: vec![topic.name.to_string()], validate_only: false };
    check(context.delete_topics(request).await?.results.pop().and_then(|result| result.error))?;
    context.wait_for_catalog(&|| context.topic_name(topic.id).is_none()).await;
    Ok(call.writer().into())
}

pub(crate) async fn update_shard_count(call: Call) -> Result<Reply> {
    call.request.get("ScalingType").one_of(&["UNIFORM_SCALING"])?;
    let field = call.request.get("TargetShardCount");
    let target = shard_count(field)? as i32;
    let topic = call.streams.open(call.topic().await?.id).await?.topic;
    let (name, current) = (&*topic.name, topic.partition_count());
    if target < current {
        return Err(field.invalid(&format!("is below the {current} open shards of stream {name}: reducing the number of shards is not supported")));
    }
    // The controller's rejection would be reported as an exceeded limit, which clients retry.
    if target > current && topic.config.has_key_index {
        return Err(Kind::InvalidArgument.error(format!(
            "stream {name} has a key index, and added shards would move its keys: set key.index=false first"
        )));
    }
    if target > current {
        let request = v1::AddPartitionsRequest {
            name: name.to_owned(),
            count: target - current,
            from: Some(current),
            ..Default::default()
        };
        call.streams.context.with_topic_id(name, &topic_id_bytes(topic.id))?.add_partitions(request).await?;
        // If this fails, the stream is UPDATING until a later request has opened the new shards.
        let _ = call.streams.open_grown(&topic).await;
    }
    let mut out = call.writer();
    out.text("StreamName", name).text("StreamARN", &call.arn(&topic));
    out.number("CurrentShardCount", current as u64).number("TargetShardCount", target as u64);
    Ok(out.into())
}

pub(crate) async fn update_mode(call: Call) -> Result<Reply> {
    let is_on_demand = is_on_demand_mode(call.request.get("StreamModeDetails"))?;
    let apply = |all: &mut Details| {
        all.is_on_demand = is_on_demand;
        Ok(())
    };
    details::edit(&call.streams, call.topic().await?.id, Some("set the Kinesis mode"), &apply).await?;
    Ok(call.writer().into())
}

pub(crate) async fn update_max_record_size(call: Call) -> Result<Reply> {
    let bytes =
        call.request.get("MaxRecordSizeInKiB").integer(RECORD_KIB)? as usize * 1024 + BATCH_OVERHEAD_BYTES;
    let topic = call.topic().await?;
    configure(&call, &topic, (BATCH_BYTES, bytes.to_string()), &|now| now.config.max_message_bytes == bytes)
        .await
}

pub(crate) fn increase_retention(call: Call) -> impl Future<Output = Result<Reply>> {
    set_retention(
        call,
        Ordering::Less,
        "is shorter than the stream's retention: use DecreaseStreamRetentionPeriod",
    )
}

pub(crate) fn decrease_retention(call: Call) -> impl Future<Output = Result<Reply>> {
    set_retention(
        call,
        Ordering::Greater,
        "is longer than the stream's retention: use IncreaseStreamRetentionPeriod",
    )
}

async fn set_retention(call: Call, rejected: Ordering, why: &'static str) -> Result<Reply> {
    let (topic, hours) = (call.topic().await?, call.request.get("RetentionPeriodHours"));
    let ms = HOUR_MS
        * hours.integer(RETENTION_HOURS).map_err(|error| Error { kind: Kind::InvalidArgument, ..error })?;
    if ms.cmp(&topic.config.retention_ms.unwrap_or(i64::MAX)) == rejected {
        return Err(hours.invalid(why));
    }
    configure(&call, &topic, (RETENTION, ms.to_string()), &|now| now.config.retention_ms == Some(ms)).await
}

/// Changes a setting of the topic, and waits until this broker has applied it.
async fn configure(
    call: &Call,
    topic: &Topic,
    (key, value): (&str, String),
    is_applied: &(dyn Fn(&Topic) -> bool + Sync),
) -> Result<Reply> {
    let context = call.streams.context.with_topic_id(&topic.name, &topic_id_bytes(topic.id))?;
    let mut change = v1::TopicAlteration { name: topic.name.to_string(), ..Default::default() };
    change.set.insert(key.to_owned(), value);
    let request = v1::AlterTopicsRequest { topics: vec![change], validate_only: false };
    check(context.alter_topics(request).await?.results.pop().and_then(|result| result.error))?;
    context.wait_for_catalog(&|| context.topic_by_id(topic.id).is_ok_and(|now| is_applied(&now))).await;
    Ok(call.writer().into())
}
