//! Schemas and a registry with some history, for the tests of the CLI, backups and migrations.

use caudal_client::administration::schemas::SchemaExport;
use caudal_harness::Broker;

use crate::sdk;

pub const ORDER: &str = r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},{"name":"zip","type":"string"}]}"#;

/// A record of [`ORDER`], whose id no `f64` can hold.
pub const FIRST: &str = "{\"id\":9007199254740993,\"zip\":\"é\"}\n";

/// A compatible successor of [`ORDER`].
pub fn order_with(field: &str) -> String {
    ORDER.replace("]}", &format!(r#",{{"name":"{field}","type":"int","default":7}}]}}"#))
}

/// Returns the id.
#[track_caller]
pub fn register(broker: &Broker, arguments: &str, schema: &str) -> i64 {
    broker.input(schema).json(format!("schema register {arguments} -"))["id"].as_i64().unwrap()
}

/// Creates the validated topic `orders` with one record, a gap in the ids, a soft deletion, a reference and a level.
pub fn populate(broker: &Broker) {
    register(broker, "gone", r#""int""#);
    broker.ok("schema delete gone --yes");
    broker.ok("schema delete gone --yes --permanent");
    register(broker, "orders-value", ORDER);
    broker.ok("topic create orders -c schema.validation.value=full");
    broker.input(FIRST).ok("produce orders --encode");
    register(broker, "orders-value", &order_with("count"));
    broker.ok("schema delete orders-value@1 --yes");
    broker.ok("schema compatibility orders-value --set full");
    register(broker, "a/é?%", r#"syntax = "proto3"; message Money { int32 cents = 1; }"#);
    register(
        broker,
        "bill --reference m.proto=a/é?%",
        r#"syntax = "proto3"; import "m.proto"; message Bill { Money sum = 1; }"#,
    );
}

/// The schemas and the subjects.
pub async fn contents(broker: &Broker) -> SchemaExport {
    let client = sdk::connect(broker).await;
    let SchemaExport { schemas, subjects, .. } = client.schemas().export().await.unwrap();
    SchemaExport { schemas, subjects, ..SchemaExport::default() }
}
