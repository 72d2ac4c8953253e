//! The form that produces a record, or sends one again.

use caudal_harness::{Broker, Fixture};
use caudal_tests::console::{Client, Response};

const PRODUCE: &str = "/ui/topics/t/produce";

fn submit(broker: &Broker, step: &str, fields: &[(&str, &str)]) -> Response {
    let client = Client::of(broker);
    let form = client.get(PRODUCE);
    client.post(PRODUCE, &[&form.hidden_fields()[..], fields, &[("step", step)]].concat())
}

#[test]
fn the_dry_run_rejects_a_record_without_a_key_for_a_compacted_topic() {
    let broker = Fixture::new().topic("t -c cleanup.policy=compact").broker();
    submit(&broker, "preview", &[("value", "v")]).assert(400, "needs a key");
    submit(&broker, "preview", &[("key", "k"), ("value", "v")]).assert(200, "This produces one record");
}

#[test]
fn headers_are_stored_as_they_were_meant() {
    let broker = Fixture::new().topic("t").broker();
    submit(&broker, "apply", &[("headers", "type:order")]).assert(400, "name=value");
    submit(&broker, "apply", &[("headers", "trace-id = abc\r\nurl=a:b c")]).assert(200, "Produced");
    assert_eq!(broker.ok(["consume", "t", "-e", "-f", "%h{[%k][%v]}"]), "[trace-id][abc][url][a:b c]");
}

#[test]
fn an_avro_record_is_sent_again_as_json() {
    let broker = Fixture::new().topic("t").broker();
    let register = |more: &str| {
        let schema =
            format!(r#"{{"type":"record","name":"r","fields":[{{"name":"id","type":"int"}}{more}]}}"#);
        broker.input(schema).ok("schema register t-value -");
    };
    let form = || Client::of(&broker).get(&format!("{PRODUCE}?partition=0&offset=0"));
    register("");
    broker.input("{\"id\":21}\n").ok("produce t --encode");

    let same = form();
    same.assert(200, "{&quot;id&quot;:21}</textarea>");
    same.assert(200, r#"<option value="schema" selected>"#);
    assert!(!same.body.contains("will differ"), "{same:?}");

    register(r#",{"name":"note","type":"string","default":""}"#);
    form().assert(200, "encoded again with t-value version 2, so its bytes will differ");
}
