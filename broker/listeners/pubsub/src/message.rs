//! Maps records to messages: the value is the data, the headers are the attributes, and the key is the ordering key.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use caudal_broker_api_queues::headers;
use caudal_proto::v1;

use crate::{fields, names, wire};

/// More offsets than a partition will have. The IDs of 10,000 partitions fit in 63 bits.
const IDS_PER_PARTITION: i64 = 100_000_000_000_000;

pub(crate) fn id(partition: i32, offset: i64) -> String {
    (i64::from(partition) * IDS_PER_PARTITION + 1).saturating_add(offset).to_string()
}

/// Whether the queue receives copies of its other topics' records in this one: due or redriven jobs.
pub(crate) fn has_copies(queue: &v1::Queue, topic: &str) -> bool {
    let has_delays = queue.annotations.contains_key(caudal_proto::timer::DELAYS_ANNOTATION);
    (has_delays && topic == caudal_proto::timer::due_topic(&queue.name))
        || topic == caudal_proto::queue::redriven_topic(&queue.name)
}

/// The id that the publisher of a copy's original has received. The copy's own position could be the id of another message.
fn published_id(headers: &[v1::RecordHeader]) -> Option<String> {
    let names = [caudal_proto::redrive::SOURCE_HEADER, caudal_proto::delay::SOURCE_HEADER];
    let source = names.into_iter().find_map(|name| headers.iter().rfind(|header| header.key == name))?;
    let mut parts = str::from_utf8(source.value()).ok()?.split(':').skip(1);
    Some(id(parts.next()?.parse::<u16>().ok()?.into(), parts.next()?.parse().ok()?))
}

/// Whether queues use this header, so that it is not an attribute.
pub(crate) fn is_reserved(key: &str) -> bool {
    key.starts_with("__dlq.errors.") || key.starts_with("__redrive.")
}

/// `is_copy` says whether its topic [has copies](has_copies).
pub(crate) fn from_record(partition: i32, fetched: v1::FetchedRecord, is_copy: bool) -> wire::PubsubMessage {
    let record = fetched.record.unwrap_or_default();
    let published = is_copy.then(|| published_id(&record.headers)).flatten();
    let mut attributes = BTreeMap::new();
    for header in record.headers {
        if is_reserved(&header.key) {
            add_dead_letter_source(&mut attributes, &header.key, &text(header.value));
        } else {
            attributes.insert(header.key, text(header.value));
        }
    }
    wire::PubsubMessage {
        data: record.value.unwrap_or_default(),
        attributes,
        message_id: published.unwrap_or_else(|| id(partition, fetched.offset)),
        publish_time: Some(fields::timestamp(record.timestamp_ms.unwrap_or_default())),
        ordering_key: text(record.key),
    }
}

fn add_dead_letter_source(attributes: &mut BTreeMap<String, String>, header: &str, value: &str) {
    let mut add = |name: &str, value: &str| {
        attributes.insert(format!("CloudPubSubDeadLetterSource{name}"), value.to_owned());
    };
    match header {
        headers::DELIVERY_COUNT => add("DeliveryCount", value),
        headers::QUEUE => {
            let (project, id) = names::split(value);
            add("Subscription", id);
            add("SubscriptionProject", project);
        }
        headers::TIMESTAMP => {
            if let Some(time) = value.parse().ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok()) {
                add("TopicPublishTime", &format!("{time:.3}").replace('Z', "+00:00"));
            }
        }
        _ => {}
    }
}

/// Bytes that are not UTF-8 appear in base64: an invalid string would make the client reject the whole response.
fn text(bytes: Option<Bytes>) -> String {
    let bytes = bytes.as_deref().unwrap_or_default();
    str::from_utf8(bytes).map_or_else(|_| STANDARD.encode(bytes), str::to_owned)
}
