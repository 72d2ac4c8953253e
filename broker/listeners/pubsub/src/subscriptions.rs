//! Creates, reads, updates and deletes subscriptions.

use caudal_broker_api::RequestContext;
use caudal_broker_api::queues::keys;
use caudal_proto::v1;
use tonic::Status;

use crate::fields::{self, RETENTION};
use crate::names::{self, Kind};
use crate::push::Push;
use crate::status::{failed, invalid};
use crate::subscription::{self, UPDATABLE, describe};
use crate::{topics, wire};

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
    check_retention(context, &topic.local, &change).await?;
    change.annotations.retain(|_, value| !value.is_empty());
    let request = v1::CreateQueueRequest {
        queue: name.local,
        topics: vec![topic.local],
        settings: change.set,
        annotations: change.annotations,
        ..Default::default()
    };
    Ok(describe(context, name.project, &context.create_queue(request).await.map_err(failed)?))
}

pub(crate) async fn get(
    context: &RequestContext,
    request: wire::GetSubscriptionRequest,
) -> Result<wire::Subscription, Status> {
    let name = Kind::Subscription.parse("subscription", &request.subscription)?;
    Ok(describe(context, name.project, &context.queue(&name.local).await.map_err(failed)?))
}

pub(crate) async fn update(
    context: &RequestContext,
    request: wire::UpdateSubscriptionRequest,
    push: &Push,
) -> Result<wire::Subscription, Status> {
    let mut wanted = request.subscription.unwrap_or_default();
    let (path, mask) = (wanted.name.clone(), fields::mask(request.update_mask)?);
    let name = Kind::Subscription.parse("subscription.name", &path)?;
    let queue = context.queue(&name.local).await.map_err(failed)?;
    let fields = complete(&mut wanted, describe(context, name.project, &queue), &mask);
    let mut change = v1::AlterQueueRequest { queue: name.local, ..Default::default() };
    fields.iter().try_for_each(|field| subscription::apply(field, &wanted, push, &mut change))?;
    if let Some(topic) = names::topic_of(&queue) {
        check_retention(context, topic, &change).await?;
    }
    Ok(describe(context, name.project, &context.alter_queue(change).await.map_err(failed)?))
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
    merge!(retry_policy: minimum_backoff, maximum_backoff);
    merge!(push_config: push_endpoint, no_wrapper);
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
    context.alter_queue(change).await.map(drop).map_err(failed)
}

pub(crate) async fn delete(
    context: &RequestContext,
    request: wire::DeleteSubscriptionRequest,
) -> Result<(), Status> {
    let queue = Kind::Subscription.parse("subscription", &request.subscription)?.local;
    context
        .delete_queue(v1::DeleteQueueRequest { queue, validate_only: false })
        .await
        .map(drop)
        .map_err(failed)
}

/// A subscription cannot promise to keep messages for longer than its topic does.
async fn check_retention(
    context: &RequestContext,
    topic: &str,
    change: &v1::AlterQueueRequest,
) -> Result<(), Status> {
    let Some(ms) = change.annotations.get(RETENTION).and_then(|ms| ms.parse::<i64>().ok()) else {
        return Ok(());
    };
    match topics::find(context, topic).await?.config.retention_ms.filter(|kept| *kept < ms) {
        Some(kept) => {
            let why = format!(
                "topic {topic} keeps messages for only {} seconds: raise its retention first",
                kept / 1000
            );
            Err(invalid("message_retention_duration", why))
        }
        None => Ok(()),
    }
}
