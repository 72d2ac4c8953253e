//! Schemas in the CLI and in backups.

mod backup;
mod commands;
mod records;

use caudal_client::{Client, SchemaExport};
use caudal_harness::broker_bin::Broker;
use caudal_harness::wait::PATIENCE;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::migrate::{attempt, run};

pub(crate) const ORDER: &str = r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},{"name":"zip","type":"string"}]}"#;

/// A record of [`ORDER`], whose id no `f64` can hold.
pub(crate) const FIRST: &str = "{\"id\":9007199254740993,\"zip\":\"é\"}\n";

fn start() -> (Broker, TempDir) {
    let directory = tempfile::tempdir().unwrap();
    (Broker::start(&directory.path().join("data"), &[]).unwrap(), directory)
}

/// A compatible successor of [`ORDER`].
pub(crate) fn order_with(field: &str) -> String {
    ORDER.replace("]}", &format!(r#",{{"name":"{field}","type":"int","default":7}}]}}"#))
}

/// Returns the id.
#[track_caller]
pub(crate) fn register(broker: &Broker, arguments: &str, schema: &str) -> i64 {
    let output = attempt(broker, &format!("schema register {arguments} - --json"), schema).success();
    serde_json::from_str::<Value>(&output).unwrap()["id"].as_i64().unwrap()
}

/// Creates the validated topic `orders` with one record, a gap in the ids, a soft deletion, a reference and a level.
pub(crate) fn populate(broker: &Broker) {
    register(broker, "gone", r#""int""#);
    run(broker, "schema delete gone --yes");
    run(broker, "schema delete gone --yes --permanent");
    register(broker, "orders-value", ORDER);
    run(broker, "topic create orders -c schema.validation.value=full");
    attempt(broker, "produce orders --encode", FIRST).success();
    register(broker, "orders-value", &order_with("count"));
    run(broker, "schema delete orders-value@1 --yes");
    run(broker, "schema compatibility orders-value --set full");
    register(broker, "a/é?%", r#"syntax = "proto3"; message Money { int32 cents = 1; }"#);
    register(
        broker,
        "bill --reference m.proto=a/é?%",
        r#"syntax = "proto3"; import "m.proto"; message Bill { Money sum = 1; }"#,
    );
}

/// The schemas and the subjects.
pub(crate) async fn contents(broker: &Broker) -> SchemaExport {
    let client = Client::builder(broker.address()).request_timeout(PATIENCE).connect().await.unwrap();
    let SchemaExport { schemas, subjects, .. } = client.schemas().export().await.unwrap();
    SchemaExport { schemas, subjects, ..SchemaExport::default() }
}
