//! Registered consumers. A consumer is only a name for subscriptions: it has no position.

use std::sync::Arc;

use caudal_broker_api::Boxed;
use caudal_broker_api::access::{Operation, ResourceType, Right};
use caudal_broker_api::errors::shown;
use caudal_broker_api::topics::Topic;

use crate::details::{self, CONSUMERS, Details, Map};
use crate::error::{Error, Kind, Result};
use crate::limits::{CONSUMER_NAME_CHARS, CONSUMER_TAGS_BYTES_MAX, CONSUMERS_MAX, PAGE_ITEMS_MAX};
use crate::operations::{Call, Reply};
use crate::wire::{Field, ITEM, Writer};
use crate::{annotations, names, tags};

pub(crate) struct Consumer {
    pub(crate) name: String,
    /// In seconds. It is part of the ARN, which so does not name a later consumer.
    created: String,
}

impl Consumer {
    pub(crate) fn check_registered(&self, topic: &Topic) -> Result<()> {
        self.check_among(topic, &details::consumers(topic))
    }

    pub(crate) fn check_among(&self, topic: &Topic, registered: &Map) -> Result<()> {
        let is_registered = registered.get(&self.name) == Some(&self.created);
        if is_registered { Ok(()) } else { Err(not_found(topic, &self.name)) }
    }

    pub(crate) fn tags<'a>(&self, all: &'a mut Details) -> &'a mut Map {
        all.consumer_tags.entry(format!("{}:{}", self.name, self.created)).or_default()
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
pub(crate) fn find<'a>(call: &'a Call, arn_field: &'static str) -> Boxed<'a, Result<(Arc<Topic>, Consumer)>> {
    Box::pin(async move {
        let (arn, name) = (call.request.get(arn_field), call.request.get("ConsumerName"));
        let (stream, name, wanted) =
            match (arn.optional(Field::text)?.map(names::consumer), name.optional(Field::text)?) {
                (Some(Some((stream, name, created))), _) => (stream, name, Some(created)),
                (Some(None), _) => return Err(arn.must(&"be STREAM_ARN/consumer/NAME:TIMESTAMP")),
                (None, Some(name)) => (names::stream(&call.request)?, name, None),
                (None, None) => return Err(arn.invalid("or ConsumerName is required")),
            };
        loop {
            let topic = call.streams.topic(stream).await?;
            let created = details::consumers(&topic).remove(name);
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
    let (field, new_tags) = (call.request.get("ConsumerName"), call.request.get("Tags"));
    let name = field.text_within(CONSUMER_NAME_CHARS)?;
    if !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte)) {
        return Err(field.must(&"consist of letters, digits, '_', '.' and '-'"));
    }
    let topic = call.topic().await?;
    let created = (call.streams.context.clock().now().wall_ms / 1000).to_string();
    let consumer = Consumer { name: name.to_owned(), created };
    let add = |all: &mut Details| match all.consumers.insert(name.to_owned(), consumer.created.clone()) {
        Some(_) => {
            Err(Kind::ResourceInUse.error(format!("consumer {name} of stream {} already exists", topic.name)))
        }
        None if all.consumers.len() > CONSUMERS_MAX => Err(Kind::LimitExceeded
            .error(format!("stream {} already has {CONSUMERS_MAX} consumers: deregister one", topic.name))),
        None if new_tags.is_set() => tags::insert(consumer.tags(all), new_tags, CONSUMER_TAGS_BYTES_MAX),
        None => Ok(()),
    };
    let change = format!("registered Kinesis consumer {name:?}");
    details::edit(&call.streams, topic.id, Some(&change), &add).await?;
    let mut out = call.writer();
    consumer.write(out.object("Consumer"), &call.arn(&topic));
    Ok(out.into())
}

pub(crate) async fn deregister(call: Call) -> Result<Reply> {
    let (topic, Consumer { name, created }) = find(&call, "ConsumerARN").await?;
    // Otherwise any reader could end the subscriptions of the others.
    call.streams.context.check(Right {
        operation: Operation::Read,
        resource: ResourceType::Group,
        name: &name,
    })?;
    let remove = |all: &mut Details| match all.consumers.remove(&name) {
        Some(removed) if removed == created => Ok(()),
        _ => Err(not_found(&topic, &name)),
    };
    let change = format!("deregistered Kinesis consumer {name:?}");
    details::edit(&call.streams, topic.id, Some(&change), &remove).await?;
    Ok(call.writer().into())
}

pub(crate) async fn describe(call: Call) -> Result<Reply> {
    let (topic, consumer) = find(&call, "ConsumerARN").await?;
    let (mut out, arn) = (call.writer(), call.arn(&topic));
    consumer.write(out.object("ConsumerDescription").text("StreamARN", &arn), &arn);
    Ok(out.into())
}

pub(crate) async fn list(call: Call) -> Result<Reply> {
    let (topic, limit) = (call.topic().await?, call.limit("MaxResults", PAGE_ITEMS_MAX)?);
    let first = call.request.get("NextToken").optional(Field::text)?.unwrap_or_default();
    let mut rest = details::consumers(&topic).into_iter().filter(|(name, _)| name.as_str() >= first);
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
