//! Publish: builds record batches from messages, and writes them through the leaders of their partitions.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::{Refusal, check_count, shown};
use caudal_broker_api::limits::RELAY_MS;
use caudal_broker_api::topics::{Topic, topic_id_bytes};
use caudal_proto::batch::{self, Builder, Codec};
use caudal_proto::{partitioner, v1};
use tonic::Status;

use crate::limits::{
    ATTRIBUTE_KEY_BYTES_MAX, ATTRIBUTE_VALUE_BYTES_MAX, ATTRIBUTES_MAX, ORDERING_KEY_BYTES_MAX,
    PUBLISH_MESSAGES_MAX,
};
use crate::names::Kind;
use crate::status::{self, failed, invalid};
use crate::{message, topics, wire};

static REQUESTS: AtomicU64 = AtomicU64::new(0);

#[derive(Default)]
struct Batch {
    records: Builder,
    /// The position in the request of each record.
    positions: Vec<usize>,
}

impl Batch {
    /// Adds a message unless the batch would exceed `limit` bytes.
    fn push(
        &mut self,
        limit: usize,
        now_ms: i64,
        position: usize,
        message: &wire::PubsubMessage,
    ) -> Result<bool, Status> {
        let key = Some(message.ordering_key.as_bytes()).filter(|key| !key.is_empty());
        let headers = message.attributes.iter().map(|(key, value)| (key.as_str(), Some(value.as_bytes())));
        let fits =
            self.records.push_within(limit, now_ms, key, Some(&message.data), headers).map_err(unbuilt)?;
        self.positions.extend(fits.then_some(position));
        Ok(fits)
    }
}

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
    let topic = topics::find(context, &name).await?;
    let mut message_ids = vec![String::new(); request.messages.len()];
    let mut batches = build(context, &topic, request.messages).await?;
    // A partition's next batch is sent only after the previous one is stored, so a failure cannot reorder a key.
    while !batches.is_empty() {
        let (mut items, mut positions) = (Vec::new(), Vec::new());
        for (partition, batch) in batches.iter_mut().filter_map(|(at, rest)| Some((*at, rest.pop_front()?))) {
            let records = batch.records.finish(Codec::None, None).map_err(unbuilt)?;
            items.push(v1::ProduceItem {
                topic: Some(v1::TopicRef { topic: Some(v1::topic_ref::Topic::Id(topic_id_bytes(topic.id))) }),
                partition: Some(partition),
                data: Some(v1::produce_item::Data::Batch(records)),
            });
            positions.push(batch.positions);
        }
        batches.retain(|_, rest| !rest.is_empty());
        let left = patience.saturating_sub(Duration::from_micros(context.clock().micros() - since));
        let request = v1::ProduceRequest { acks: v1::Acks::All.into(), items };
        let response = context.relay_produce(request, left.min(Duration::from_millis(RELAY_MS))).await;
        for (result, positions) in response.map_err(failed)?.results.into_iter().zip(positions) {
            let receipt = match result.result {
                Some(v1::produce_result::Result::Receipt(receipt)) => receipt,
                Some(v1::produce_result::Result::Error(error)) => return Err(status::of(error)),
                None => return Err(failed(Refusal::UnknownOutcome)),
            };
            for (position, offset) in positions.into_iter().zip(receipt.base_offset..) {
                message_ids[position] = message::id(receipt.partition, offset);
            }
        }
    }
    Ok(wire::PublishResponse { message_ids })
}

/// The batches of each partition, in order. Nothing is written unless all messages are valid.
async fn build(
    context: &RequestContext,
    topic: &Topic,
    messages: Vec<wire::PubsubMessage>,
) -> Result<BTreeMap<i32, VecDeque<Batch>>, Status> {
    let (partitions, limit) = (topic.partition_count(), topic.config.max_message_bytes);
    let (now_ms, unkeyed) = (context.clock().now().wall_ms, any_partition(partitions));
    let (mut all, mut steps) = (BTreeMap::<i32, VecDeque<Batch>>::new(), context.steps());
    for (position, message) in messages.iter().enumerate() {
        steps.item().await;
        let wrong = |why: String| invalid(&format!("messages[{position}]"), why);
        validate(message).map_err(wrong)?;
        let partition = match message.ordering_key.as_bytes() {
            [] if topic.config.compacts => {
                return Err(wrong(format!("topic {} is compacted: set an ordering_key", topic.name)));
            }
            [] => unkeyed,
            key => partitioner::by_key(key, partitions),
        };
        let batches = all.entry(partition).or_default();
        if !batches.back_mut().map_or(Ok(false), |last| last.push(limit, now_ms, position, message))? {
            let mut batch = Batch::default();
            if !batch.push(limit, now_ms, position, message)? {
                let name = &topic.name;
                return Err(wrong(format!(
                    "it is too large for topic {name}, whose max.message.bytes is {limit}"
                )));
            }
            batches.push_back(batch);
        }
    }
    Ok(all)
}

/// The counter is hashed, or a publisher that alternates between topics would use only some of their partitions.
fn any_partition(partitions: i32) -> i32 {
    let mut hasher = DefaultHasher::new();
    REQUESTS.fetch_add(1, Ordering::Relaxed).hash(&mut hasher);
    (hasher.finish() as i32).rem_euclid(partitions.max(1))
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

fn unbuilt(error: batch::Error) -> Status {
    failed(Refusal::from(error))
}
