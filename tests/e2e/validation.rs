//! Topics that validate records against schemas. The tests of Pub/Sub, Kinesis, the console and transactions have more cases.

mod producers;
mod records;
mod settings;

use bytes::Bytes;
use caudal_proto::batch::{Builder, Codec, Producer};
use caudal_tests::batches::WHEN;
use caudal_tests::sdk;
use caudal_tests::validation::{INVALID, REASON, register, require_json};

/// Its payload is a string.
const AVRO: &str = r#"{"type":"record","name":"shop.Order","fields":[{"name":"item","type":"string"}]}"#;
const FULL: (&str, &str) = ("schema.validation.value", "full");
const JSON: (&str, &str) = ("schema.encoding", "json");

fn framed(id: i32, payload: &[u8]) -> Vec<u8> {
    [&[0][..], &id.to_be_bytes(), payload].concat()
}

fn sequenced(sequence: i32, value: &[u8]) -> Bytes {
    let mut builder = Builder::new();
    builder.push(WHEN, None, Some(value), []).unwrap();
    builder.finish(Codec::None, Some(Producer { id: 1, epoch: 0, sequence })).unwrap()
}

#[track_caller]
fn assert_rejected<T: std::fmt::Debug>(result: Result<T, String>, text: &str) {
    assert!(result.as_ref().is_err_and(|error| error.contains(text)), "{result:?}; expected {text}");
}
