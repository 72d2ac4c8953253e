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

#[test]
fn the_produce_form_encodes_with_the_subject_that_it_has_shown() {
    let broker = Fixture::new().topic("t").broker();
    let register = |schema: &str| broker.input(schema).ok("schema register t-value -");
    register(r#""int""#);
    let client = Client::of(&broker);
    let form = client.get("/ui/topics/t/produce").body;
    assert!(
        form.contains(r#"<option value="schema" selected>JSON, encoded with t-value version 1"#),
        "{form}"
    );
    let hidden = |name| {
        (name, form.split(&format!("name=\"{name}\" value=\"")).nth(1).unwrap().split('"').next().unwrap())
    };
    let post = |value, format| {
        let fields = [
            hidden("topic_id"),
            hidden("schema_ids"),
            ("value", value),
            ("value_format", format),
            ("step", "apply"),
        ];
        client.post("/ui/topics/t/produce", &fields)
    };
    post("21", "schema").assert(200, "--encode");
    post("x", "schema").assert(400, "does not match t-value version 1");
    post("7", "text").assert(200, "not encoded with subject t-value");
    register(r#""long""#);
    post("22", "schema").assert(409, "out of date");
    assert_eq!(broker.ok(r"consume t -e -f %v{hex}\n"), "00000000012a\n37\n");
}
