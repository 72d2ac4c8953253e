//! Topics that validate their records.

use caudal_client::{Client, SchemaDefinition};
use caudal_harness::broker_bin::{self, Broker};
use caudal_harness::wait::PATIENCE;

/// A value that [`require_json`] rejects, and the reason.
pub const INVALID: &str = r#"{"n":"x"}"#;

pub const REASON: &str = "invalid value: field `n`: expected integer, found string";

pub async fn connect(broker: &Broker) -> Client {
    Client::builder(broker.address()).request_timeout(PATIENCE).connect().await.unwrap()
}

pub async fn register(broker: &Broker, subject: &str, format: &str, text: &str) -> i32 {
    let schema = SchemaDefinition { format: format.into(), text: text.into(), ..Default::default() };
    connect(broker).await.schemas().register(subject, &schema).await.unwrap().id
}

/// Makes an existing topic accept only JSON whose field `n`, if it has one, is an integer.
pub async fn require_json(broker: &Broker, topic: &str) {
    register(broker, &format!("{topic}-value"), "JSON", r#"{"properties":{"n":{"type":"integer"}}}"#).await;
    let settings = ["--set", "schema.validation.value=full", "--set", "schema.encoding=json"];
    let output =
        broker_bin::caudal(broker.address(), &[&["topic", "alter", topic][..], &settings].concat(), b"");
    assert!(output.unwrap().status.success());
}
