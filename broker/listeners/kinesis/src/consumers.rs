//! Registered consumers. A consumer is only a name for subscriptions: it has no position.

use std::sync::Arc;

use caudal_broker_api::Boxed;
use caudal_broker_api::access::{Operation, ResourceType, Right};
use caudal_broker_api::errors::shown;
use caudal_broker_api::topics::Topic;

use crate::annotations::{self, CONSUMERS, Map};
use crate::error::{Error, Kind, Result};
use crate::limits::{CONSUMER_NAME_CHARS, CONSUMERS_MAX, PAGE_ITEMS_MAX};
use crate::names;
use crate::operations::{Call, Reply};
use crate::wire::{Field, ITEM, Writer};

pub(crate) struct Consumer {
    name: String,
    /// In seconds. It is part of the ARN, which so does not name a later consumer.
    created: String,
}

impl Consumer {
    pub(crate) fn check_registered(&self, topic: &Topic) -> Result<()> {
        let is_registered = annotations::map(topic, CONSUMERS).get(&self.name) == Some(&self.created);
        if is_registered { Ok(()) } else { Err(not_found(topic, &self.name)) }
    }

    fn write(&self, out: &mut Writer, stream_arn: &str) {
        let Consumer { name, created } = self;
        out.text("ConsumerName", name)
            .text("ConsumerARN", &format!("{stream_arn}/consumer/{name}:{created}"));
        out.time("ConsumerCreationTimestamp", created.parse().unwrap_or(0_i64).saturating_mul(1000));
        out.text("ConsumerStatus", "ACTIVE");
    }
}

/// The consumer that a request names, by its ARN or by its stream and name.
pub(crate) fn find(call: &Call) -> Boxed<'_, Result<(Arc<Topic>, Consumer)>> {
    Box::pin(async move {
        let (arn, name) = (call.request.get("ConsumerARN"), call.request.get("ConsumerName"));
        let (stream, name, wanted) =
            match (arn.optional(Field::text)?.map(names::consumer), name.optional(Field::text)?) {
                (Some(Some((stream, name, created))), _) => (stream, name, Some(created)),
                (Some(None), _) => return Err(arn.must(&"be STREAM_ARN/consumer/NAME:TIMESTAMP")),
                (None, Some(name)) => (names::stream(&call.request)?, name, None),
                (None, None) => return Err(arn.invalid("or ConsumerName is required")),
            };
        loop {
            let topic = call.streams.topic(stream).await?;
            let created = annotations::map(&topic, CONSUMERS).remove(name);
            if let Some(created) = created.filter(|created| wanted.is_none_or(|wanted| wanted == created)) {
                return Ok((topic, Consumer { name: name.to_owned(), created }));
            }
            if annotations::is_latest(&call.streams, &topic, CONSUMERS).await? {
                return Err(not_found(&topic, name));
            }
        }
    })
}

pub(crate) async fn register(call: Call) -> Result<Reply> {
    let (field, tags) = (call.request.get("ConsumerName"), call.request.get("Tags"));
    let name = field.text_within(CONSUMER_NAME_CHARS)?;
    if !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte)) {
        return Err(field.must(&"consist of letters, digits, '_', '.' and '-'"));
    }
    if tags.is_set() && tags.members()?.next().is_some() {
        return Err(tags.invalid("are supported for streams, but not for consumers"));
    }
    let topic = call.topic().await?;
    let created = (call.streams.context.clock().now().wall_ms / 1000).to_string();
    let add = |all: &mut Map| match all.insert(name.to_owned(), created.clone()) {
        Some(_) => {
            Err(Kind::ResourceInUse.error(format!("consumer {name} of stream {} already exists", topic.name)))
        }
        None if all.len() > CONSUMERS_MAX => Err(Kind::LimitExceeded
            .error(format!("stream {} already has {CONSUMERS_MAX} consumers: deregister one", topic.name))),
        None => Ok(()),
    };
    let change = format!("registered Kinesis consumer {name:?}");
    annotations::edit_map(&call.streams, topic.id, CONSUMERS, &change, &add).await?;
    let mut out = call.writer();
    Consumer { name: name.to_owned(), created }.write(out.object("Consumer"), &call.arn(&topic));
    Ok(out.into())
}

pub(crate) async fn deregister(call: Call) -> Result<Reply> {
    let (topic, Consumer { name, created }) = find(&call).await?;
    // Otherwise any reader could end the subscriptions of the others.
    call.streams.context.check(Right {
        operation: Operation::Read,
        resource: ResourceType::Group,
        name: &name,
    })?;
    let remove = |all: &mut Map| match all.remove(&name) {
        Some(removed) if removed == created => Ok(()),
        _ => Err(not_found(&topic, &name)),
    };
    let change = format!("deregistered Kinesis consumer {name:?}");
    annotations::edit_map(&call.streams, topic.id, CONSUMERS, &change, &remove).await?;
    Ok(call.writer().into())
}

pub(crate) async fn describe(call: Call) -> Result<Reply> {
    let (topic, consumer) = find(&call).await?;
    let (mut out, arn) = (call.writer(), call.arn(&topic));
    consumer.write(out.object("ConsumerDescription").text("StreamARN", &arn), &arn);
    Ok(out.into())
}

pub(crate) async fn list(call: Call) -> Result<Reply> {
    let (topic, limit) = (call.topic().await?, call.limit("MaxResults", PAGE_ITEMS_MAX)?);
    let first = call.request.get("NextToken").optional(Field::text)?.unwrap_or_default();
    let mut rest = annotations::map(&topic, CONSUMERS).into_iter().filter(|(name, _)| name.as_str() >= first);
    let mut out = call.writer();
    out.list("Consumers");
    for (name, created) in rest.by_ref().take(limit) {
        Consumer { name, created }.write(out.object(ITEM), &call.arn(&topic));
        out.end();
    }
    if let Some((name, _)) = rest.next() {
        out.end().text("NextToken", &name);
    }
    Ok(out.into())
}

fn not_found(topic: &Topic, name: &str) -> Error {
    Kind::ResourceNotFound.error(format!(
        "consumer {} of stream {} is not registered",
        shown(name),
        topic.name
    ))
}
