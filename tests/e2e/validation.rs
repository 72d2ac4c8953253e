//! Topics that validate records against schemas. The tests of Pub/Sub, Kinesis, the console and transactions have more cases.

mod producers;
mod records;
mod settings;

use bytes::Bytes;
use caudal_client::{Client, SchemaDefinition};
use caudal_harness::broker_bin::{self, Broker};
use caudal_harness::wait::PATIENCE;
use caudal_proto::batch::{Builder, Codec, Producer};

use crate::batches::WHEN;

/// Its payload is a string.
const AVRO: &str = r#"{"type":"record","name":"shop.Order","fields":[{"name":"item","type":"string"}]}"#;
const FULL: (&str, &str) = ("schema.validation.value", "full");
const JSON: (&str, &str) = ("schema.encoding", "json");
/// A value that [`require_json`] rejects, and the reason.
pub(crate) const INVALID: &str = r#"{"n":"x"}"#;
pub(crate) const REASON: &str = "invalid value: field `n`: expected integer, found string";

async fn connect(broker: &Broker) -> Client {
    Client::builder(broker.address()).request_timeout(PATIENCE).connect().await.unwrap()
}

async fn register(broker: &Broker, subject: &str, format: &str, text: &str) -> i32 {
    let schema = SchemaDefinition { format: format.into(), text: text.into(), ..Default::default() };
    connect(broker).await.schemas().register(subject, &schema).await.unwrap().id
}

/// Makes an existing topic accept only JSON whose field `n`, if it has one, is an integer.
pub(crate) async fn require_json(broker: &Broker, topic: &str) {
    register(broker, &format!("{topic}-value"), "JSON", r#"{"properties":{"n":{"type":"integer"}}}"#).await;
    caudal(
        broker,
        &format!("topic alter {topic} --set schema.validation.value=full --set schema.encoding=json"),
        "",
    )
    .unwrap();
}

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
