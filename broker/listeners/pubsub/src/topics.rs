//! Creates, reads, updates and deletes topics.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use caudal_broker_api::RequestContext;
use caudal_broker_api::topics::{Topic, topic_id_bytes, topic_ref};
use caudal_proto::v1;
use tonic::Status;

use crate::fields::{self, LABELS, RETENTION};
use crate::limits::TOPIC_BATCH_BYTES;
use crate::names::{self, Kind};
use crate::status::{check, failed, reject_unsupported};
use crate::wire;

/// A topic's `message_retention_duration` raises this setting and never lowers it: in Pub/Sub, a short one does not remove the
/// messages that subscriptions still need.
const RETENTION_SETTING: &str = "retention.ms";

pub(crate) async fn create(context: &RequestContext, topic: wire::Topic) -> Result<wire::Topic, Status> {
    let name = Kind::Topic.parse("name", &topic.name)?.local;
    reject_unsupported(&unsupported(&topic))?;
    let retention_ms = fields::retention_ms(topic.message_retention_duration)?;
    let mut annotations = HashMap::from([(LABELS.to_owned(), fields::encode_labels(&topic.labels)?)]);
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
    let (mut set, mut retention_ms) = (HashMap::new(), None);
    for path in fields::mask(request.update_mask)? {
        if path == "labels" {
            set.insert(LABELS.to_owned(), fields::encode_labels(&wanted.labels)?);
        } else if path == "message_retention_duration" {
            retention_ms = fields::retention_ms(wanted.message_retention_duration)?;
            set.insert(RETENTION.to_owned(), retention_ms.map(|ms| ms.to_string()).unwrap_or_default());
        } else {
            let field = unsupported(&wanted).into_iter().find(|(field, _)| *field == path);
            reject_unsupported(&[field.ok_or_else(|| fields::not_updatable(&path))?])?;
        }
    }
    let topic = find(context, &name).await?;
    if set.is_empty() {
        return Ok(describe(wanted.name, &topic.annotations));
    }
    if let Some(ms) = retention_ms.filter(|ms| topic.config.retention_ms.is_some_and(|now| now < *ms)) {
        let set = [(RETENTION_SETTING.to_owned(), ms.to_string())].into();
        let topics = vec![v1::TopicAlteration { name: name.clone(), set, unset: Vec::new() }];
        let response = context.alter_topics(v1::AlterTopicsRequest { topics, validate_only: false }).await;
        check(response.map_err(failed)?.results.pop().and_then(|result| result.error))?;
    }
    let request =
        v1::AnnotateTopicRequest { name, topic_id: topic_id_bytes(topic.id), set, ..Default::default() };
    let annotations = context.annotate_topic(request).await.map_err(failed)?.annotations;
    Ok(describe(wanted.name, &annotations.into_iter().collect()))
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
        labels: fields::decode_labels(annotations.get(LABELS)),
        message_retention_duration: fields::decode_retention(annotations.get(RETENTION)),
        ..Default::default()
    }
}

fn unsupported(topic: &wire::Topic) -> [(&'static str, bool); 6] {
    [
        ("message_storage_policy", !topic.message_storage_policy.is_empty()),
        ("kms_key_name", !topic.kms_key_name.is_empty()),
        ("schema_settings", !topic.schema_settings.is_empty()),
        ("ingestion_data_source_settings", !topic.ingestion_data_source_settings.is_empty()),
        ("message_transforms", !topic.message_transforms.is_empty()),
        ("tags", !topic.tags.is_empty()),
    ]
}
