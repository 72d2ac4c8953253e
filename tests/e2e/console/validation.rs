//! Topics with schema validation.

use caudal_harness::Fixture;
use caudal_tests::console::Client;
use caudal_tests::validation::{INVALID, REASON, require_json};

#[tokio::test(flavor = "multi_thread")]
async fn validation_can_be_configured_and_an_invalid_record_is_explained() {
    let broker = Fixture::new().topic("t").broker();
    let client = Client::of(&broker);
    client.get("/ui/topics/t/settings").assert(200, "schema.validation.value");
    client.get("/ui/topics/t/alter?key=schema.validation.value").assert(200, "full");
    require_json(&broker, "t").await;
    let form = client.get("/ui/topics/t/produce").body;
    let id = form.split("name=\"topic_id\" value=\"").nth(1).unwrap().split('"').next().unwrap();
    client
        .post("/ui/topics/t/produce", &[("value", INVALID), ("topic_id", id), ("step", "apply")])
        .assert(400, REASON);
    assert_eq!(broker.ok("consume t -e"), "");
}
