//! Creates, reads, updates and deletes subscriptions.

use std::collections::HashMap;

use caudal_broker_api::RequestContext;
use caudal_broker_api::topics::Topic;
use caudal_broker_api_queues::{QueueContext, keys};
use caudal_proto::v1;
use tonic::Status;

use crate::fields::{self, RETENTION};
use crate::names::{self, Kind};
use crate::push::Push;
use crate::status::failed;
use crate::subscription::{self, UPDATABLE, describe};
use crate::{replay, topics, wire};

pub(crate) async fn create(
    context: &RequestContext,
    mut wanted: wire::Subscription,
    push: &Push,
) -> Result<wire::Subscription, Status> {
    let topic = Kind::Topic.parse("topic", &wanted.topic)?;
    if wanted.name.is_empty() {
        wanted.name =
            format!("projects/{}/subscriptions/subscription-{}", topic.project, uuid::Uuid::new_v4());
    }
    let name = Kind::Subscription.parse("name", &wanted.name)?;
    let mut change = v1::AlterQueueRequest::default();
    UPDATABLE.iter().try_for_each(|field| subscription::apply(field, &wanted, push, &mut change))?;
    subscription::set(&mut change, keys::START, "latest");
    if wanted.enable_message_ordering {
        subscription::set(&mut change, keys::ORDER, "key");
    }
    if !wanted.filter.is_empty() {
        subscription::set(&mut change, keys::FILTER, &wanted.filter);
    }
    let found = topics::find(context, &topic.local).await?;
    change.annotations.insert(replay::START.to_owned(), replay::start(context, &found).await?);
    change.annotations.retain(|_, value| !value.is_empty());
    let request = v1::CreateQueueRequest {
        queue: name.local,
        topics: vec![topic.local],
        settings: change.set,
        annotations: change.annotations,
        ..Default::default()
    };
    if let Some(ms) = longer_retention_ms(&found, &request.annotations) {
        // A request that is rejected must not change the topic.
        QueueContext::new(context)
            .create_queue(v1::CreateQueueRequest { validate_only: true, ..request.clone() })
            .await
            .map_err(failed)?;
        topics::raise_retention(context, &found, ms).await?;
    }
    let queue = QueueContext::new(context).create_queue(request).await.map_err(failed)?;
    Ok(describe(context, name.project, &queue))
}

pub(crate) async fn get(
    context: &RequestContext,
    request: wire::GetSubscriptionRequest,
) -> Result<wire::Subscription, Status> {
    let name = Kind::Subscription.parse("subscription", &request.subscription)?;
    let queue = QueueContext::new(context).queue(&name.local).await.map_err(failed)?;
    Ok(describe(context, name.project, &queue))
}

pub(crate) async fn update(
    context: &RequestContext,
    request: wire::UpdateSubscriptionRequest,
    push: &Push,
) -> Result<wire::Subscription, Status> {
    let mut wanted = request.subscription.unwrap_or_default();
    let (path, mask) = (wanted.name.clone(), fields::mask(request.update_mask)?);
    let name = Kind::Subscription.parse("subscription.name", &path)?;
    let queue = QueueContext::new(context).queue(&name.local).await.map_err(failed)?;
    let fields = complete(&mut wanted, describe(context, name.project, &queue), &mask);
    let mut change = v1::AlterQueueRequest { queue: name.local, ..Default::default() };
    fields.iter().try_for_each(|field| subscription::apply(field, &wanted, push, &mut change))?;
    // Setting a destination changes the owner, so one that was only filled in must not be set again.
    let is_named = |paths: [&str; 2]| mask.iter().any(|path| paths.contains(&path.as_str()));
    if !is_named(["dead_letter_policy", "dead_letter_policy.dead_letter_topic"]) {
        change.set.remove(keys::DEAD_LETTER_TOPIC);
    }
    if !is_named(["push_config", "push_config.push_endpoint"]) {
        change.annotations.remove(crate::push::ENDPOINT);
    }
    if let Some(topic) = names::topic_of(&queue) {
        let topic = topics::find(context, topic).await?;
        if let Some(ms) = longer_retention_ms(&topic, &change.annotations) {
            QueueContext::new(context)
                .alter_queue(v1::AlterQueueRequest { validate_only: true, ..change.clone() })
                .await
                .map_err(failed)?;
            topics::raise_retention(context, &topic, ms).await?;
        }
    }
    let queue = QueueContext::new(context).alter_queue(change).await.map_err(failed)?;
    Ok(describe(context, name.project, &queue))
}

/// Fills in the current values that an update depends on but does not name. Returns the top-level fields that change.
fn complete<'a>(
    wanted: &mut wire::Subscription,
    current: wire::Subscription,
    mask: &'a [String],
) -> Vec<&'a str> {
    let names = |path: &str| mask.iter().any(|named| named == path);
    wanted.enable_message_ordering = current.enable_message_ordering;
    if !names("enable_exactly_once_delivery") {
        wanted.enable_exactly_once_delivery = current.enable_exactly_once_delivery;
    }
    let mut fields: Vec<&str> = mask.iter().map(String::as_str).collect();
    // Celery names the filter in each update, although it cannot change.
    fields.retain(|field| *field != "filter" || wanted.filter != current.filter);
    macro_rules! merge {
        ($field:ident: $($part:ident),*) => {
            let (new, mut merged) = (wanted.$field.take(), current.$field.unwrap_or_default());
            $(
                let path = concat!(stringify!($field), ".", stringify!($part));
                if let Some(named) = fields.iter_mut().find(|named| **named == path) {
                    merged.$part = new.as_ref().map(|new| new.$part.to_owned()).unwrap_or_default();
                    *named = stringify!($field);
                }
            )*
            wanted.$field = if names(stringify!($field)) { new } else { Some(merged) };
        };
    }
    merge!(dead_letter_policy: dead_letter_topic, max_delivery_attempts);
    merge!(expiration_policy: ttl);
    merge!(retry_policy: minimum_backoff, maximum_backoff);
    merge!(push_config: push_endpoint, attributes, oidc_token, no_wrapper);
    fields.dedup();
    fields
}

pub(crate) async fn modify_push_config(
    context: &RequestContext,
    request: wire::ModifyPushConfigRequest,
    push: &Push,
) -> Result<(), Status> {
    let queue = Kind::Subscription.parse("subscription", &request.subscription)?.local;
    let mut change = v1::AlterQueueRequest { queue, ..Default::default() };
    subscription::apply_push_config(request.push_config.unwrap_or_default(), push, &mut change)?;
    QueueContext::new(context).alter_queue(change).await.map(drop).map_err(failed)
}

pub(crate) async fn delete(
    context: &RequestContext,
    request: wire::DeleteSubscriptionRequest,
) -> Result<(), Status> {
    let queue = Kind::Subscription.parse("subscription", &request.subscription)?.local;
    QueueContext::new(context)
        .delete_queue(v1::DeleteQueueRequest { queue, validate_only: false })
        .await
        .map(drop)
        .map_err(failed)
}

/// The retention that a subscription requests, if its topic's is shorter.
fn longer_retention_ms(topic: &Topic, annotations: &HashMap<String, String>) -> Option<i64> {
    annotations.get(RETENTION)?.parse().ok().filter(|ms| topics::retains_less(topic, *ms))
}
