//! Publish: builds record batches from messages, and writes them through the leaders of their partitions.

use std::sync::Arc;
use std::time::Duration;

use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::{check_count, shown};
use caudal_broker_api::limits::RELAY_MS;
use caudal_broker_api::relay::{SplitWrite, Written, any_partition};
use caudal_broker_api::topics::Topic;
use tonic::Status;

use crate::limits::{
    ATTRIBUTE_KEY_BYTES_MAX, ATTRIBUTE_MEMORY_BYTES, ATTRIBUTE_VALUE_BYTES_MAX, ATTRIBUTES_MAX,
    ORDERING_KEY_BYTES_MAX, PUBLISH_MESSAGES_MAX,
};
use crate::names::Kind;
use crate::status::{self, failed, invalid};
use crate::{message, topics, wire};

pub(crate) async fn publish(
    context: &RequestContext,
    request: wire::PublishRequest,
    patience: Duration,
) -> Result<wire::PublishResponse, Status> {
    let since = context.clock().micros();
    let name = Kind::Topic.parse("topic", &request.topic)?.local;
    if request.messages.is_empty() {
        return Err(invalid("messages", "at least one message is required"));
    }
    check_count("messages", request.messages.len(), PUBLISH_MESSAGES_MAX).map_err(failed)?;
    if let Some(slot) = context.slot() {
        slot.expands(request.messages.iter().map(expanded_bytes).sum()).map_err(failed)?;
    }
    let topic = topics::find(context, &name).await?;
    check_schemas(context, &topic, &request.messages).await?;
    let mut message_ids = vec![String::new(); request.messages.len()];
    let mut batches = build(context, &topic, request.messages).await?;
    while !batches.is_finished() {
        let left = patience.saturating_sub(Duration::from_micros(context.clock().micros() - since));
        let written = batches.write_next(context, left.min(Duration::from_millis(RELAY_MS))).await;
        for Written { partition, positions, base_offset, .. } in written.map_err(failed)? {
            for (position, offset) in positions.into_iter().zip(base_offset.map_err(status::of)?..) {
                message_ids[position] = message::id(partition, offset);
            }
        }
    }
    Ok(wire::PublishResponse { message_ids })
}

/// The memory of a message beyond its bytes in the request: its decoded form, and its record in a batch.
fn expanded_bytes(message: &wire::PubsubMessage) -> usize {
    // The data is a slice of the request, but strings are copied.
    let mut bytes = size_of::<wire::PubsubMessage>() + message.data.len() + 2 * message.ordering_key.len();
    for (key, value) in &message.attributes {
        bytes += ATTRIBUTE_MEMORY_BYTES + 2 * (key.len() + value.len());
    }
    bytes
}

async fn check_schemas(
    context: &RequestContext,
    topic: &Arc<Topic>,
    messages: &[wire::PubsubMessage],
) -> Result<(), Status> {
    let record = |position: usize| {
        let message = &messages[position];
        let key = Some(message.ordering_key.as_bytes()).filter(|key| !key.is_empty());
        let headers = message.attributes.iter().map(|(key, value)| (key.as_str(), Some(value.as_bytes())));
        (key, Some(&message.data[..]), headers.collect())
    };
    let violations = context.invalid_records(topic, messages.len(), &record).await.map_err(failed)?;
    violations
        .first()
        .map_or(Ok(()), |first| Err(invalid(&format!("messages[{}]", first.record), first.to_string())))
}

/// The batches of each partition, in order. Nothing is written unless all messages are valid.
async fn build<'a>(
    context: &RequestContext,
    topic: &'a Topic,
    messages: Vec<wire::PubsubMessage>,
) -> Result<SplitWrite<'a>, Status> {
    let partitions = topic.partition_count();
    let (now_ms, unkeyed) = (context.clock().now().wall_ms, any_partition(partitions));
    let (mut all, mut steps) = (SplitWrite::new(topic, now_ms), context.steps());
    for (position, message) in messages.iter().enumerate() {
        steps.item().await;
        let wrong = |why: String| invalid(&format!("messages[{position}]"), why);
        validate(message).map_err(wrong)?;
        let partition = match message.ordering_key.as_bytes() {
            [] if topic.config.compacts => {
                return Err(wrong(format!("topic {} is compacted: set an ordering_key", topic.name)));
            }
            [] => unkeyed,
            key => topic.config.partitioner.partition(key, partitions),
        };
        let key = Some(message.ordering_key.as_bytes()).filter(|key| !key.is_empty());
        let headers = message.attributes.iter().map(|(key, value)| (key.as_str(), Some(value.as_bytes())));
        all.push(partition, position, key, &message.data, headers).map_err(wrong)?;
    }
    Ok(all)
}

fn validate(message: &wire::PubsubMessage) -> Result<(), String> {
    let at_most = |what: &str, size: usize, max: usize| match size <= max {
        true => Ok(()),
        false => Err(format!("{what} is {size}, which exceeds the limit of {max}")),
    };
    if message.data.is_empty() && message.attributes.is_empty() && message.ordering_key.is_empty() {
        return Err("a message must have data or at least one attribute".to_owned());
    }
    at_most("the size of ordering_key", message.ordering_key.len(), ORDERING_KEY_BYTES_MAX)?;
    at_most("the number of attributes", message.attributes.len(), ATTRIBUTES_MAX)?;
    for (key, value) in &message.attributes {
        if key.is_empty() || message::is_reserved(key) {
            return Err(format!("the attribute key {:?} is empty or reserved", shown(key)));
        }
        at_most("the size of an attribute key", key.len(), ATTRIBUTE_KEY_BYTES_MAX)?;
        at_most("the size of an attribute value", value.len(), ATTRIBUTE_VALUE_BYTES_MAX)?;
    }
    Ok(())
}
