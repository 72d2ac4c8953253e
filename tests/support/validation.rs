//! Topics that validate their records.

use caudal_client::SchemaDefinition;
use caudal_harness::Broker;

/// A value that [`require_json`] rejects, and the reason.
pub const INVALID: &str = r#"{"n":"x"}"#;

pub const REASON: &str = "invalid value: field `n`: expected integer, found string";

pub async fn register(broker: &Broker, subject: &str, format: &str, text: &str) -> i32 {
    let schema = SchemaDefinition { format: format.into(), text: text.into(), ..Default::default() };
    crate::sdk::connect(broker).await.schemas().register(subject, &schema).await.unwrap().id
}

/// Makes an existing topic accept only JSON whose field `n`, if it has one, is an integer.
pub async fn require_json(broker: &Broker, topic: &str) {
    register(broker, &format!("{topic}-value"), "JSON", r#"{"properties":{"n":{"type":"integer"}}}"#).await;
    broker.ok(("topic alter", (topic, "--set schema.validation.value=full --set schema.encoding=json")));
}
