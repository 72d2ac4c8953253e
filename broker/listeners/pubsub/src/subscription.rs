//! Maps the fields of a subscription to the settings and annotations of its queue, and back.

use caudal_broker_api::RequestContext;
use caudal_broker_api_queues::{keys, setting};
use caudal_proto::v1;
use tonic::Status;

use crate::fields::{self, LABELS, RETENTION, TAGS};
use crate::limits::{BACKOFF_MS, DELIVERY_ATTEMPTS, EXPIRATION_MS};
use crate::names::{self, Kind};
use crate::push::{ENDPOINT, NO_WRAPPER, Push};
use crate::status::{invalid, reject_unsupported};
use crate::{topics, wire};

const EXACTLY_ONCE: &str = "pubsub.exactly.once";
const EXPIRATION: &str = "pubsub.expiration.ms";
const RETAIN_ACKED: &str = "pubsub.retain.acked";
/// Tells a retry policy of 0 s from none.
const ZERO_BACKOFF: &str = "pubsub.zero.backoff";

// Pub/Sub's defaults.
const ACK_DEADLINE_MS: u32 = 10_000;
const EXACTLY_ONCE_ACK_DEADLINE_MS: u32 = 60_000;
const MINIMUM_BACKOFF_MS: i64 = 10_000;
const MAXIMUM_BACKOFF_MS: i64 = 600_000;

/// The fields that [`apply`] knows: all input fields except the name, the topic, the filter and ordering.
pub(crate) const UPDATABLE: [&str; 15] = [
    "ack_deadline_seconds",
    "bigquery_config",
    "bigtable_config",
    "cloud_storage_config",
    "dead_letter_policy",
    "detached",
    "enable_exactly_once_delivery",
    "expiration_policy",
    "labels",
    "message_retention_duration",
    "message_transforms",
    "push_config",
    "retain_acked_messages",
    "retry_policy",
    "tags",
];

/// Validates one field, and adds what stores it to `change`.
pub(crate) fn apply(
    field: &str,
    wanted: &wire::Subscription,
    push: &Push,
    change: &mut v1::AlterQueueRequest,
) -> Result<(), Status> {
    let unsupported = |is_set| reject_unsupported(&[(field, is_set)]);
    match field {
        "ack_deadline_seconds" => {
            let ms = match fields::deadline_ms(field, wanted.ack_deadline_seconds)? {
                0 if wanted.enable_exactly_once_delivery => EXACTLY_ONCE_ACK_DEADLINE_MS,
                0 => ACK_DEADLINE_MS,
                ms => ms,
            };
            set(change, keys::LEASE_MS, ms);
        }
        "enable_exactly_once_delivery" => {
            let is_strict = wanted.enable_exactly_once_delivery || wanted.enable_message_ordering;
            set(change, keys::LATE_ACKS, if is_strict { "reject" } else { "accept" });
            annotate(change, EXACTLY_ONCE, wanted.enable_exactly_once_delivery.then_some(true));
        }
        "labels" => annotate(change, LABELS, Some(fields::encode_labels(&wanted.labels)?)),
        "message_retention_duration" => {
            annotate(change, RETENTION, fields::retention_ms(wanted.message_retention_duration)?);
        }
        "retain_acked_messages" => {
            annotate(change, RETAIN_ACKED, wanted.retain_acked_messages.then_some(true))
        }
        "dead_letter_policy" => apply_dead_letter_policy(wanted.dead_letter_policy.as_ref(), change)?,
        "retry_policy" => apply_retry_policy(wanted.retry_policy, change)?,
        "push_config" => apply_push_config(wanted.push_config.clone().unwrap_or_default(), push, change)?,
        "expiration_policy" => {
            let ttl = wanted.expiration_policy.and_then(|policy| policy.ttl).unwrap_or_default();
            let ms = fields::duration_ms("expiration_policy.ttl", ttl, EXPIRATION_MS)?;
            annotate(change, EXPIRATION, (ms > 0).then_some(ms));
        }
        "bigquery_config" => unsupported(!wanted.bigquery_config.is_empty())?,
        "bigtable_config" => unsupported(!wanted.bigtable_config.is_empty())?,
        "cloud_storage_config" => unsupported(!wanted.cloud_storage_config.is_empty())?,
        "detached" => unsupported(wanted.detached)?,
        "message_transforms" => unsupported(!wanted.message_transforms.is_empty())?,
        "tags" => annotate(change, TAGS, Some(fields::encode_tags(&wanted.tags)?)),
        _ => return Err(fields::not_updatable(field)),
    }
    Ok(())
}

pub(crate) fn set(change: &mut v1::AlterQueueRequest, key: &str, value: impl ToString) {
    change.set.insert(key.to_owned(), value.to_string());
}

fn annotate(change: &mut v1::AlterQueueRequest, name: &str, value: Option<impl ToString>) {
    change.annotations.insert(name.to_owned(), value.map(|value| value.to_string()).unwrap_or_default());
}

fn apply_dead_letter_policy(
    policy: Option<&wire::DeadLetterPolicy>,
    change: &mut v1::AlterQueueRequest,
) -> Result<(), Status> {
    let Some(policy) = policy.filter(|policy| **policy != wire::DeadLetterPolicy::default()) else {
        // A limit that stayed would drop messages.
        change.reset.extend([keys::DEAD_LETTER_TOPIC, keys::ATTEMPTS].map(str::to_owned));
        return Ok(());
    };
    let topic = Kind::Topic.parse("dead_letter_policy.dead_letter_topic", &policy.dead_letter_topic)?;
    let (min, max) = DELIVERY_ATTEMPTS.into_inner();
    let attempts = if policy.max_delivery_attempts == 0 { min } else { policy.max_delivery_attempts };
    if !DELIVERY_ATTEMPTS.contains(&attempts) {
        let why = format!("{attempts} is out of range: expected {min} to {max}");
        return Err(invalid("dead_letter_policy.max_delivery_attempts", why));
    }
    set(change, keys::DEAD_LETTER_TOPIC, topic.local);
    set(change, keys::ATTEMPTS, attempts);
    Ok(())
}

fn apply_retry_policy(
    policy: Option<wire::RetryPolicy>,
    change: &mut v1::AlterQueueRequest,
) -> Result<(), Status> {
    let (mut min, mut max) = (0, 0);
    if let Some(policy) = policy {
        let ms = |field, value: Option<_>, default| {
            value.map_or(Ok(default), |value| fields::duration_ms(field, value, BACKOFF_MS))
        };
        max = ms("retry_policy.maximum_backoff", policy.maximum_backoff, MAXIMUM_BACKOFF_MS)?;
        min = ms("retry_policy.minimum_backoff", policy.minimum_backoff, MINIMUM_BACKOFF_MS.min(max))?;
    }
    if min > max {
        return Err(invalid("retry_policy.minimum_backoff", "it must not exceed maximum_backoff"));
    }
    set(change, keys::BACKOFF_MIN_MS, min);
    set(change, keys::BACKOFF_MAX_MS, max);
    annotate(change, ZERO_BACKOFF, (policy.is_some() && max == 0).then_some(true));
    Ok(())
}

pub(crate) fn apply_push_config(
    config: wire::PushConfig,
    push: &Push,
    change: &mut v1::AlterQueueRequest,
) -> Result<(), Status> {
    let is_v1 =
        |(key, value): (&String, &String)| key == "x-goog-version" && matches!(&**value, "v1" | "v1beta2");
    reject_unsupported(&[
        ("push_config.oidc_token", config.oidc_token.is_some()),
        ("push_config.no_wrapper.write_metadata", config.no_wrapper.is_some_and(|it| it.write_metadata)),
        ("push_config.attributes", !config.attributes.iter().all(is_v1)),
    ])?;
    let is_push = !config.push_endpoint.is_empty();
    if is_push {
        push.check_endpoint(&config.push_endpoint)?;
    }
    annotate(change, NO_WRAPPER, (is_push && config.no_wrapper.is_some()).then_some(true));
    annotate(change, ENDPOINT, Some(config.push_endpoint));
    Ok(())
}

pub(crate) fn has_dead_letter_topic(queue: &v1::Queue) -> bool {
    !setting(queue, keys::DEAD_LETTER_TOPIC).is_empty()
}

pub(crate) fn properties(queue: &v1::Queue) -> wire::SubscriptionProperties {
    wire::SubscriptionProperties {
        exactly_once_delivery_enabled: queue.annotations.contains_key(EXACTLY_ONCE)
            && setting(queue, keys::LATE_ACKS) == "reject",
        message_ordering_enabled: setting(queue, keys::ORDER) == "key",
    }
}

pub(crate) fn describe(context: &RequestContext, project: &str, queue: &v1::Queue) -> wire::Subscription {
    let number = |key| setting(queue, key).parse::<i32>().unwrap_or_default();
    let (annotations, properties, topic) =
        (&queue.annotations, properties(queue), topics::of_queue(context, queue));
    let [min, max] = [keys::BACKOFF_MIN_MS, keys::BACKOFF_MAX_MS].map(|key| i64::from(number(key)));
    let dead_letter_topic = Kind::Topic.path(project, setting(queue, keys::DEAD_LETTER_TOPIC));
    wire::Subscription {
        name: Kind::Subscription.path_in(project, &queue.name).unwrap_or_default(),
        topic: names::topic_path(project, queue),
        push_config: Some(wire::PushConfig {
            push_endpoint: annotations.get(ENDPOINT).cloned().unwrap_or_default(),
            no_wrapper: annotations.contains_key(NO_WRAPPER).then(wire::NoWrapper::default),
            ..Default::default()
        }),
        ack_deadline_seconds: number(keys::LEASE_MS) / 1000,
        retain_acked_messages: annotations.contains_key(RETAIN_ACKED),
        message_retention_duration: fields::decode_duration(annotations.get(RETENTION))
            .or_else(|| topic.as_ref()?.config.retention_ms.map(fields::duration)),
        labels: fields::decode_map(annotations.get(LABELS)),
        enable_message_ordering: properties.message_ordering_enabled,
        expiration_policy: Some(wire::ExpirationPolicy {
            ttl: fields::decode_duration(annotations.get(EXPIRATION)),
        }),
        tags: fields::decode_map(annotations.get(TAGS)),
        filter: setting(queue, keys::FILTER).to_owned(),
        dead_letter_policy: dead_letter_topic.map(|dead_letter_topic| wire::DeadLetterPolicy {
            dead_letter_topic,
            max_delivery_attempts: number(keys::ATTEMPTS),
        }),
        retry_policy: (max.max(min) > 0 || annotations.contains_key(ZERO_BACKOFF)).then(|| {
            wire::RetryPolicy {
                minimum_backoff: Some(fields::duration(min)),
                maximum_backoff: Some(fields::duration(max.max(min))),
            }
        }),
        enable_exactly_once_delivery: properties.exactly_once_delivery_enabled,
        topic_message_retention_duration: topic
            .and_then(|topic| fields::decode_duration(topic.annotations.get(RETENTION))),
        state: wire::State::Active.into(),
        ..Default::default()
    }
}
