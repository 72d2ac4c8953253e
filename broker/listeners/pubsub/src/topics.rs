//! Creates, reads, updates and deletes topics.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use caudal_broker_api::RequestContext;
use caudal_broker_api::access::{Needs, Operation};
use caudal_broker_api::topics::{Topic, topic_id_bytes, topic_ref};
use caudal_proto::v1;
use tonic::Status;

use crate::fields::{self, LABELS, RETENTION, TAGS};
use crate::limits::TOPIC_BATCH_BYTES;
use crate::names::{self, Kind};
use crate::status::{check, failed, reject_unsupported};
use crate::wire;

/// A `message_retention_duration` raises this setting and never lowers it: in Pub/Sub, a short one does not remove the
/// messages that subscriptions still need.
const RETENTION_SETTING: &str = "retention.ms";

/// The annotation with `message_storage_policy`: a JSON array of its two fields.
const STORAGE_POLICY: &str = "pubsub.storage.policy";

pub(crate) async fn create(context: &RequestContext, topic: wire::Topic) -> Result<wire::Topic, Status> {
    let name = Kind::Topic.parse("name", &topic.name)?.local;
    reject_unsupported(&unsupported(&topic))?;
    let retention_ms = fields::retention_ms(topic.message_retention_duration)?;
    let mut annotations = HashMap::from([
        (LABELS.to_owned(), fields::encode_labels(&topic.labels)?),
        (TAGS.to_owned(), fields::encode_tags(&topic.tags)?),
        (
            STORAGE_POLICY.to_owned(),
            encode_storage_policy(&topic.message_storage_policy.unwrap_or_default())?,
        ),
    ]);
    annotations.extend(retention_ms.map(|ms| (RETENTION.to_owned(), ms.to_string())));
    annotations.retain(|_, value| !value.is_empty());
    let topics = vec![new_topic(context, name, retention_ms)?];
    let request = v1::CreateTopicsRequest { topics, ..Default::default() };
    for result in context.create_topics(request).await.map_err(failed)?.results {
        check(result.error.clone())?;
        context.annotate_created_topic(&result, annotations.clone()).await.map_err(failed)?;
    }
    Ok(describe(topic.name, &annotations.into_iter().collect()))
}

fn new_topic(
    context: &RequestContext,
    name: String,
    retention_ms: Option<i64>,
) -> Result<v1::NewTopic, Status> {
    let mut topic = v1::NewTopic { name, ..Default::default() };
    let defaults = context.new_topic_values(topic.clone()).map_err(failed)?;
    // The value -1, for no limit, does not parse.
    let default_ms = defaults.get(RETENTION_SETTING).and_then(|it| it.value.parse::<u64>().ok());
    if let Some(ms) = retention_ms.filter(|ms| default_ms.is_some_and(|default| default < ms.unsigned_abs()))
    {
        topic.configs.insert(RETENTION_SETTING.to_owned(), ms.to_string());
    }
    let mut large = topic.clone();
    large.configs.insert("max.message.bytes".to_owned(), TOPIC_BATCH_BYTES.to_string());
    // The operator's default segment size may be too small for such batches.
    Ok(if context.new_topic_values(large.clone()).is_ok() { large } else { topic })
}

pub(crate) async fn get(
    context: &RequestContext,
    request: wire::GetTopicRequest,
) -> Result<wire::Topic, Status> {
    let topic = find(context, &Kind::Topic.parse("topic", &request.topic)?.local).await?;
    Ok(describe(request.topic, &topic.annotations))
}

pub(crate) async fn update(
    context: &RequestContext,
    request: wire::UpdateTopicRequest,
) -> Result<wire::Topic, Status> {
    let wanted = request.topic.unwrap_or_default();
    let name = Kind::Topic.parse("topic.name", &wanted.name)?.local;
    let (mask, topic) = (fields::mask(request.update_mask)?, find(context, &name).await?);
    let (mut set, mut retention_ms) = (HashMap::new(), None);
    let mut policy = storage_policy(&topic.annotations).unwrap_or_default();
    for path in mask {
        let (annotation, value) = match path.as_str() {
            "labels" => (LABELS, fields::encode_labels(&wanted.labels)?),
            "tags" => (TAGS, fields::encode_tags(&wanted.tags)?),
            "message_retention_duration" => {
                retention_ms = fields::retention_ms(wanted.message_retention_duration)?;
                (RETENTION, retention_ms.map(|ms| ms.to_string()).unwrap_or_default())
            }
            path if path.starts_with("message_storage_policy") => {
                let new = wanted.message_storage_policy.clone().unwrap_or_default();
                match path.trim_start_matches("message_storage_policy") {
                    "" => policy = new,
                    ".allowed_persistence_regions" => {
                        policy.allowed_persistence_regions = new.allowed_persistence_regions
                    }
                    ".enforce_in_transit" => policy.enforce_in_transit = new.enforce_in_transit,
                    _ => return Err(fields::not_updatable(path)),
                }
                (STORAGE_POLICY, encode_storage_policy(&policy)?)
            }
            path => {
                let field = unsupported(&wanted).into_iter().find(|(field, _)| *field == path);
                reject_unsupported(&[field.ok_or_else(|| fields::not_updatable(path))?])?;
                continue;
            }
        };
        set.insert(annotation.to_owned(), value);
    }
    if set.is_empty() {
        return Ok(describe(wanted.name, &topic.annotations));
    }
    if let Some(ms) = retention_ms.filter(|ms| retains_less(&topic, *ms)) {
        raise_retention(context, &topic, ms).await?;
    }
    let request =
        v1::AnnotateTopicRequest { name, topic_id: topic_id_bytes(topic.id), set, ..Default::default() };
    let annotations = context.annotate_topic(request).await.map_err(failed)?.annotations;
    Ok(describe(wanted.name, &annotations.into_iter().collect()))
}

pub(crate) fn retains_less(topic: &Topic, ms: i64) -> bool {
    topic.config.retention_ms.is_some_and(|retained| retained < ms)
}

/// Needs the permission to configure the topic: a reader must not decide how long another team's data exists.
pub(crate) async fn raise_retention(
    context: &RequestContext,
    topic: &Topic,
    mut ms: i64,
) -> Result<(), Status> {
    let context = context.needing(Needs::Topic(Operation::AlterConfigs));
    loop {
        let set = [(RETENTION_SETTING.to_owned(), ms.to_string())].into();
        let topics = vec![v1::TopicAlteration { name: topic.name.to_string(), set, unset: Vec::new() }];
        let response = context.alter_topics(v1::AlterTopicsRequest { topics, validate_only: false }).await;
        let result = response.map_err(failed)?.results.pop().unwrap_or_default();
        check(result.error.map(|error| {
            let why = format!(
                "message_retention_duration needs a longer {RETENTION_SETTING} on topic {}",
                topic.name
            );
            v1::PartitionError { message: format!("{why}: {}", error.message), ..error }
        }))?;
        // A concurrent request may have raised it further. As an unsigned number, -1 is the longest.
        let change = result.changes.iter().find(|change| change.key == RETENTION_SETTING);
        match change.and_then(|change| change.before.parse::<i64>().ok()) {
            Some(before) if before.cast_unsigned() > ms.cast_unsigned() => ms = before,
            _ => return Ok(()),
        }
    }
}

pub(crate) async fn delete(
    context: &RequestContext,
    request: wire::DeleteTopicRequest,
) -> Result<(), Status> {
    let name = Kind::Topic.parse("topic", &request.topic)?.local;
    let request = v1::DeleteTopicsRequest { names: vec![name.clone()], validate_only: false };
    let result = context.delete_topics(request).await.map_err(failed)?.results.pop().unwrap_or_default();
    check(result.error)?;
    // The caller's next request must not find the topic on this broker.
    let is_known = || context.topic_id(&name).is_some_and(|id| topic_id_bytes(id) == result.topic_id);
    context.wait_for_catalog(&|| !is_known()).await;
    Ok(())
}

/// Finds a topic. It is `NOT_FOUND` only if the controller does not know it either.
pub(crate) async fn find(context: &RequestContext, name: &str) -> Result<Arc<Topic>, Status> {
    context.find_topic(topic_ref(name)).await.map_err(failed)
}

/// The topic of a subscription or snapshot, if it exists and the caller may describe it.
pub(crate) fn of_queue(context: &RequestContext, queue: &v1::Queue) -> Option<Arc<Topic>> {
    context.topic_by_name(names::topic_of(queue).filter(|name| context.shows_topic(name))?).ok()
}

pub(crate) fn describe(name: String, annotations: &BTreeMap<String, String>) -> wire::Topic {
    wire::Topic {
        name,
        labels: fields::decode_map(annotations.get(LABELS)),
        tags: fields::decode_map(annotations.get(TAGS)),
        message_storage_policy: storage_policy(annotations),
        message_retention_duration: fields::decode_duration(annotations.get(RETENTION)),
        ..Default::default()
    }
}

fn encode_storage_policy(policy: &wire::MessageStoragePolicy) -> Result<String, Status> {
    if *policy == wire::MessageStoragePolicy::default() {
        return Ok(String::new());
    }
    let value = serde_json::json!([policy.allowed_persistence_regions, policy.enforce_in_transit]);
    fields::encode_stored("message_storage_policy", &value)
}

fn storage_policy(annotations: &BTreeMap<String, String>) -> Option<wire::MessageStoragePolicy> {
    let (allowed_persistence_regions, enforce_in_transit) =
        serde_json::from_str(annotations.get(STORAGE_POLICY)?).ok()?;
    Some(wire::MessageStoragePolicy { allowed_persistence_regions, enforce_in_transit })
}

fn unsupported(topic: &wire::Topic) -> [(&'static str, bool); 4] {
    [
        ("kms_key_name", !topic.kms_key_name.is_empty()),
        ("schema_settings", !topic.schema_settings.is_empty()),
        ("ingestion_data_source_settings", !topic.ingestion_data_source_settings.is_empty()),
        ("message_transforms", !topic.message_transforms.is_empty()),
    ]
}
