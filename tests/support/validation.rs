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

/// Posts a JSON document. Returns its offset, or the response.
pub fn post(broker: &Broker, topic: &str, document: &str) -> Result<u64, String> {
    let line = format!("POST /v1/topics/{topic}/records");
    let request = crate::registry::request(&line, "Content-Type: application/json\r\n", document);
    let response = crate::http::raw(broker.address(), request.as_bytes());

    let body = response.split_once("\r\n\r\n").unwrap().1;
    let body: serde_json::Value = serde_json::from_str(body).unwrap();
    body["records"][0]["offset"].as_u64().ok_or(response)
}
