//! The body of a push request.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use caudal_proto::v1;
use jiff::Timestamp;
use serde_json::json;

use super::NO_WRAPPER;
use crate::names::subscription_path;
use crate::subscription::has_dead_letter_topic;
use crate::wire::PubsubMessage;

pub(super) struct Payload {
    pub(super) content_type: &'static str,
    pub(super) body: Bytes,
}

impl Payload {
    pub(super) fn new(queue: &v1::Queue, message: PubsubMessage, attempt: u32) -> Payload {
        if queue.annotations.contains_key(NO_WRAPPER) {
            return Payload { content_type: "application/octet-stream", body: message.data };
        }
        let time = message.publish_time.and_then(|time| Timestamp::new(time.seconds, time.nanos).ok());
        let (id, time) = (message.message_id, format!("{:.3}", time.unwrap_or_default()));
        // Pub/Sub sends these two fields in both spellings, and omits empty ones.
        let mut envelope = json!({
            "message": {"messageId": id, "message_id": id, "publishTime": time, "publish_time": time},
            "subscription": subscription_path(&queue.name),
        });
        if !message.data.is_empty() {
            envelope["message"]["data"] = STANDARD.encode(message.data).into();
        }
        if !message.attributes.is_empty() {
            envelope["message"]["attributes"] = message.attributes.into_iter().collect();
        }
        if !message.ordering_key.is_empty() {
            envelope["message"]["orderingKey"] = message.ordering_key.into();
        }
        if has_dead_letter_topic(queue) {
            envelope["deliveryAttempt"] = attempt.into();
        }
        Payload { content_type: "application/json", body: envelope.to_string().into() }
    }
}
