//! Creates, deletes and changes streams. A change is complete when its response is sent.

use std::cmp::Ordering;

use caudal_broker_api::errors::Refusal;
use caudal_broker_api::topics::{TopicId, topic_id_bytes};
use caudal_proto::v1;

use crate::annotations::{self, CONSUMERS, Map, ON_DEMAND, TAGS};
use crate::error::{Error, Kind, Result, check};
use crate::limits::{
    BATCH_OVERHEAD_BYTES, ON_DEMAND_SHARDS, PUT_BYTES_MAX, RECORD_KIB, RETENTION_HOURS, SHARDS_MAX,
};
use crate::operations::{Call, Reply};
use crate::tags;
use crate::wire::Field;

pub(crate) const HOUR_MS: i64 = 3_600_000;

const RETENTION: &str = "retention.ms";

pub(crate) async fn create(call: Call) -> Result<Reply> {
    let (request, context) = (&call.request, &call.streams.context);
    let strategy = request.get("RecordDistributionStrategy");
    if strategy.optional(Field::text)?.is_some_and(|strategy| strategy != "USER_PARTITION_KEY") {
        return Err(strategy.invalid("is not supported, except for USER_PARTITION_KEY"));
    }
    let mode = request
        .get("StreamModeDetails")
        .optional(|it| it.get("StreamMode").one_of(&["PROVISIONED", "ON_DEMAND"]))?;
    let count = request.get("ShardCount");
    let is_on_demand = mode.map_or(!count.is_set(), |mode| mode == "ON_DEMAND");
    let shards =
        if is_on_demand && !count.is_set() { ON_DEMAND_SHARDS } else { count.integer(1..=SHARDS_MAX)? };
    let mut tags = Map::new();
    request.get("Tags").optional(|new| tags::insert(&mut tags, new))?;
    let creation =
        v1::CreateTopicsRequest { topics: vec![new_topic(&call, shards as i32)?], ..Default::default() };
    let created = context.create_topics(creation).await?.results.pop().ok_or(Refusal::UnknownOutcome)?;
    check(created.error)?;
    let mut details =
        v1::AnnotateTopicRequest { name: created.name, topic_id: created.topic_id, ..Default::default() };
    details.set.extend((!tags.is_empty()).then(|| (TAGS.to_owned(), annotations::encode(&tags))));
    details.set.extend(is_on_demand.then(|| (ON_DEMAND.to_owned(), true.to_string())));
    let id = TopicId::from_slice(&details.topic_id).ok_or(Refusal::UnknownOutcome)?;
    if !details.set.is_empty() {
        context.annotate_for_listener(details, None).await?;
    }
    call.streams.open(id).await?;
    Ok(call.writer().into())
}

fn new_topic(call: &Call, partitions: i32) -> Result<v1::NewTopic> {
    let name = call.request.get("StreamName").text()?.to_owned();
    let mut topic = v1::NewTopic { name, partitions: Some(partitions), ..Default::default() };
    topic.configs.insert(RETENTION.to_owned(), (RETENTION_HOURS.start() * HOUR_MS).to_string());
    let record_kib = call.request.get("MaxRecordSizeInKiB").optional(|size| size.integer(RECORD_KIB))?;
    let batch_bytes = record_kib.map_or(PUT_BYTES_MAX, |kib| kib as usize * 1024) + BATCH_OVERHEAD_BYTES;
    let mut large = topic.clone();
    large.configs.insert("max.message.bytes".to_owned(), batch_bytes.to_string());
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
    let target = field.integer(1..=SHARDS_MAX)? as i32;
    let topic = call.streams.open(call.topic().await?.id).await?.topic;
    let (name, current) = (&*topic.name, topic.partition_count());
    if target < current {
        return Err(field.invalid(&format!("is below the {current} open shards of stream {name}: reducing the number of shards is not supported")));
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
    let context = call.streams.context.with_topic_id(&topic.name, &topic_id_bytes(topic.id))?;
    let mut change = v1::TopicAlteration { name: topic.name.to_string(), ..Default::default() };
    change.set.insert(RETENTION.to_owned(), ms.to_string());
    let request = v1::AlterTopicsRequest { topics: vec![change], validate_only: false };
    check(context.alter_topics(request).await?.results.pop().and_then(|result| result.error))?;
    context
        .wait_for_catalog(&|| {
            context.topic_by_id(topic.id).is_ok_and(|now| now.config.retention_ms == Some(ms))
        })
        .await;
    Ok(call.writer().into())
}
