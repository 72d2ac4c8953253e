//! Topics that validate records against schemas. The tests of Pub/Sub, Kinesis, the console and transactions have more cases.

mod producers;
mod records;
mod settings;

use bytes::Bytes;
use caudal_harness::broker_bin::{self, Broker};
use caudal_proto::batch::{Builder, Codec, Producer};
use caudal_tests::batches::WHEN;
use caudal_tests::validation::{INVALID, REASON, connect, register, require_json};

/// Its payload is a string.
const AVRO: &str = r#"{"type":"record","name":"shop.Order","fields":[{"name":"item","type":"string"}]}"#;
const FULL: (&str, &str) = ("schema.validation.value", "full");
const JSON: (&str, &str) = ("schema.encoding", "json");

/// Returns stdout, or the stderr of a failure.
fn caudal(broker: &Broker, line: &str, stdin: &str) -> Result<String, String> {
    let output =
        broker_bin::caudal(broker.address(), &line.split(' ').collect::<Vec<_>>(), stdin.as_bytes()).unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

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
