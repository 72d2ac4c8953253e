//! Topics that validate their records.

use bytes::Bytes;
use caudal_client::SchemaDefinition;
use caudal_harness::Broker;
use caudal_proto::batch::{Builder, Codec, Producer};

use crate::batches::WHEN;

/// A value that [`require_json`] rejects, and the reason.
pub const INVALID: &str = r#"{"n":"x"}"#;

pub const REASON: &str = "invalid value: field `n`: expected integer, found string";

/// Its payload is a string.
pub const AVRO: &str = r#"{"type":"record","name":"shop.Order","fields":[{"name":"item","type":"string"}]}"#;

pub const FULL: (&str, &str) = ("schema.validation.value", "full");

pub const JSON: (&str, &str) = ("schema.encoding", "json");

pub fn framed(id: i32, payload: &[u8]) -> Vec<u8> {
    [&[0][..], &id.to_be_bytes(), payload].concat()
}

pub fn sequenced(sequence: i32, value: &[u8]) -> Bytes {
    let mut builder = Builder::new();
    builder.push(WHEN, None, Some(value), []).unwrap();
    builder.finish(Codec::None, Some(Producer { id: 1, epoch: 0, sequence })).unwrap()
}

pub async fn register(broker: &Broker, subject: &str, format: &str, text: &str) -> i32 {
    let schema = SchemaDefinition { format: format.into(), text: text.into(), ..Default::default() };
    crate::sdk::connect(broker).await.schemas().register(subject, &schema).await.unwrap().id
}

/// Makes an existing topic accept only JSON whose field `n`, if it has one, is an integer.
pub async fn require_json(broker: &Broker, topic: &str) {
    register(broker, &format!("{topic}-value"), "JSON", r#"{"properties":{"n":{"type":"integer"}}}"#).await;
    broker.ok(("topic alter", (topic, "--set schema.validation.value=full --set schema.encoding=json")));
}
