//! Ids and conditions in the HTTP API. `tests/e2e/webhooks.rs` has those of webhooks.

use std::io::{BufReader, Write};

use caudal_harness::{Broker, Fixture, wait};
use caudal_tests::console::{Client, Response};
use serde_json::Value;

fn client(broker: &Broker) -> Client {
    let mut client = Client::of(broker).with("content-type", "application/json");
    client.address = broker.address().parse().unwrap();
    client
}

/// Writes to the topic `t`.
fn post(client: &Client, query: &str, body: &str) -> Response {
    client.send("POST", &format!("/v1/topics/t/records?{query}"), body)
}

/// The same with header lines that may be repeated, or not be UTF-8.
fn post_with_lines(client: &Client, query: &str, lines: &[u8], body: &str) -> Response {
    let head = client.head("POST", &format!("/v1/topics/t/records?{query}"), body.len());
    let head = head.strip_suffix("\r\n").unwrap();
    let mut connection = client.connect();
    connection.write_all(&[head.as_bytes(), lines, b"\r\n\r\n", body.as_bytes()].concat()).unwrap();
    Response::read(&mut BufReader::new(connection))
}

#[track_caller]
fn json(response: &Response) -> Value {
    assert_eq!(response.status, 200, "{response:?}");
    serde_json::from_str(&response.body).unwrap()
}

/// `PARTITION@OFFSET` for each record, with a `*` after a duplicate.
#[track_caller]
fn places(response: &Response) -> String {
    let place = |record: &Value| {
        let mark = if record["duplicate"] == true { "*" } else { "" };
        format!("{}@{}{mark}", record["partition"], record["offset"])
    };
    json(response)["records"].as_array().unwrap().iter().map(place).collect::<Vec<_>>().join(" ")
}

#[test]
fn a_request_with_an_idempotency_key_is_stored_once_and_in_order() {
    let broker = Fixture::new().topic("t -p 8").broker();
    let sender = client(&broker).with("idempotency-key", "r");
    let first = post(&sender, "", "[1, 2, 2, 4]");
    let partition = json(&first)["records"][0]["partition"].to_string();
    assert_eq!(places(&first), "P@0 P@1 P@2 P@3".replace('P', &partition));
    for _ in 0..4 {
        assert_eq!(places(&post(&sender, "", "[1,2,2,4]")), "P@0* P@1* P@2* P@3*".replace('P', &partition));
    }

    post(&sender, "", "[1, 2, 3, 4, 5]").assert(422, "ID_REUSED");
    assert_eq!(broker.ok("consume t -e -f %v"), "1224");

    let page = json(&sender.get(&format!("/v1/topics/t/records?partition={partition}&offset=1")));
    assert_eq!(page["records"][0]["id"], "r#1");
    assert!(page["records"][0]["headers"].to_string().contains(r#"{"key":"idempotency-key","value":"r"}"#));
}

#[test]
fn a_reused_key_is_a_client_error_although_other_partitions_have_their_records() {
    let broker = Fixture::new().topic("t -p 8").broker();
    let sender = client(&broker).with("idempotency-key", "r");
    let body = |last: u8| format!(r#"[{{"k": "a"}}, {{"k": "b"}}, {{"k": "c"}}, {{"k": "d", "n": {last}}}]"#);
    json(&post(&sender, "key_field=k", &body(1)));
    post(&sender, "key_field=k", &body(2)).assert(422, "ID_REUSED");
    assert_eq!(broker.ok("consume t -e").lines().count(), 4);
}

#[test]
fn every_format_and_every_idempotency_key_is_deduplicated() {
    let broker = Fixture::new().topic("t").broker();
    let plain = client(&broker);
    let long = format!("idempotency-key: {}", "k".repeat(1000));
    let typed = |media_type| plain.with("content-type", media_type);
    let requests = [
        (typed("application/x-ndjson"), "", &b"idempotency-key: lines"[..], "[1]\n"),
        (typed("application/x-www-form-urlencoded"), "raw", b"idempotency-key: form", "a=1&b=2"),
        (typed("text/plain").with("ce-specversion", "1.0"), "", b"idempotency-key: binary", "text"),
        (typed("application/cloudevents-batch+json"), "", b"idempotency-key: batch", "[{}]"),
        (plain.clone(), "", long.as_bytes(), "1"),
        (plain.clone(), "", &[long.as_bytes(), b"2"].concat(), "1"),
        (plain.clone(), "", b"idempotency-key: \xe9", "1"),
        (plain.clone(), "", b"idempotency-key: \xe8", "1"),
        (plain.clone(), "", b"idempotency-key: a\tb", "1"),
        (plain.clone(), "", b"idempotency-key: a", "1"),
        (plain.clone(), "", b"idempotency-key: a#0", "1"),
        (plain.clone(), "", b"idempotency-key: a\r\nidempotency-key: b", "1"),
    ];
    for mark in ["", "*"] {
        for (offset, (sender, query, lines, body)) in requests.iter().enumerate() {
            assert_eq!(places(&post_with_lines(sender, query, lines, body)), format!("0@{offset}{mark}"));
        }
    }

    for offset in [requests.len(), requests.len() + 1] {
        assert_eq!(places(&post(&plain.with("idempotency-key", ""), "", "1")), format!("0@{offset}"));
    }
}

#[test]
fn a_field_gives_each_record_its_id_within_its_key() {
    let broker = Fixture::new().topic("t").broker();
    let sender = client(&broker);
    let query = "key_field=k&id_field=p.id";
    let [a, b, c] =
        [r#"{"k": 1, "p": {"id": 7}}"#, r#"{"k": 1, "p": {"id": "é"}}"#, r#"{"k": 2, "p": {"id": 7}}"#];
    assert_eq!(places(&post(&sender, query, &format!("[{a}, {b}]"))), "0@0 0@1");
    // The field takes precedence over the header.
    let keyed = sender.with("idempotency-key", "r");
    assert_eq!(places(&post(&keyed, query, &format!("[{b}, {c}, {a}]"))), "0@1* 0@2 0@0*");

    post(&sender, query, r#"{"k": 1, "p": {"id": 7}, "more": 1}"#).assert(422, "ID_REUSED");
    // Neither record is stored, so the error must not claim that the topic has one.
    let clash = r#"[{"k": 3, "p": {"id": 1}}, {"k": 3, "p": {"id": 1}, "more": 1}]"#;
    post(&sender, query, clash).assert(422, "or earlier in this request");
    let long = format!("{:?}", "x".repeat(256));
    for (id, words) in [("null", "id_field"), (r#""""#, "records[1]"), (long.as_str(), "255")] {
        let body = format!(r#"[{{"k": 3, "p": {{"id": 1}}}}, {{"k": 3, "p": {{"id": {id}}}}}]"#);
        post(&sender, query, &body).assert(400, words);
    }
    assert_eq!(places(&post(&sender, "key=4", "0")), "0@3");

    assert_eq!(json(&sender.get("/v1/topics/t/keys/1"))["id"], "é");
    assert_eq!(json(&sender.get("/v1/topics/t/keys/4")).get("id"), None);
}

#[test]
fn a_header_of_the_client_neither_sets_an_id_nor_hides_another_value() {
    let broker = Fixture::new().topic("t").broker();
    let sender = client(&broker).with("__id", "x").with("__id.digest", "same");
    let query = "headers=__id,__id.digest";
    let keyed = sender.with("idempotency-key", "r");
    assert_eq!(places(&post(&keyed, query, "1")), "0@0");
    post(&keyed, query, "2").assert(422, "ID_REUSED");

    assert_eq!([places(&post(&sender, query, "1")), places(&post(&sender, query, "1"))], ["0@1", "0@2"]);
}

#[test]
fn a_retry_is_compared_as_it_was_sent_although_the_schema_has_changed() {
    let broker = Fixture::new().topic("t").broker();
    let register = |more: &str| {
        let schema =
            format!(r#"{{"type":"record","name":"R","fields":[{{"name":"n","type":"long"}}{more}]}}"#);
        broker.input(schema).ok("schema register t-value -");
    };
    register("");
    let sender = client(&broker).with("idempotency-key", "r");
    assert_eq!(places(&post(&sender, "", r#"{"n": 1}"#)), "0@0");

    register(r#",{"name":"note","type":"string","default":"none"}"#);
    wait::until("the new version is used", || {
        json(&post(&client(&broker), "key=new", r#"{"n": 0}"#));
        wait::contains(sender.get("/v1/topics/t/keys/new").body, "note")
    });
    assert_eq!(places(&post(&sender, "", r#"{"n": 1}"#)), "0@0*");
    post(&sender, "", r#"{"n": 2}"#).assert(422, "ID_REUSED");
}

#[test]
fn a_conditional_write_needs_the_current_etag_and_returns_the_next() {
    let broker = Fixture::new().topic("t -p 3 -c key.index=true").broker();
    let sender = client(&broker);
    let current = || sender.get("/v1/topics/t/keys/car").header("etag").to_owned();
    let absent = sender.with("if-none-match", "*");
    let created = post(&absent, "key=car", "1");
    let first = created.header("etag");
    assert_eq!(first, json(&created)["version"].to_string());
    assert_eq!(first, current());

    let update = sender.with("if-match", first).with("idempotency-key", "r");
    let updated = post(&update, "key=car", "[2, 3]");
    let second = updated.header("etag");
    assert_eq!((updated.status, second), (200, current().as_str()));

    for stale in [absent, sender.with("if-match", first), sender.with("if-match", r#""999""#)] {
        let conflict = post(&stale, "key=car", "[8, 9]");
        conflict.assert(412, &format!(r#""version":{second}"#));
        assert_eq!(conflict.header("etag"), second);
    }
    let unknown = post(&sender.with("if-match", first), "key=bus", "9");
    assert_eq!((unknown.status, unknown.header("etag")), (412, ""));

    // The retry of a successful write is no conflict, and gets its own version after a later write.
    assert_eq!(post(&sender, "key=car", "4").header("etag"), "");
    let retried = post(&update, "key=car", "[2, 3]");
    assert_eq!((places(&retried).matches('*').count(), retried.header("etag")), (2, second));
    assert_eq!(broker.ok("consume t -e -f %v"), "1234");
}

#[test]
fn a_condition_that_cannot_be_checked_is_rejected() {
    let broker = Fixture::new().topic("t -c key.index=true").topic("plain").broker();
    let sender = client(&broker);
    for lines in [
        "if-match: *",
        "if-match: ",
        "if-match: 1",
        "if-match: \"\"",
        "if-match: W/\"1\"",
        "if-match: \"1\", \"2\"",
        "if-match: \"1\"\r\nif-match: \"2\"",
        "if-match: \"1\"\r\nif-none-match: *",
        "if-none-match: \"1\"",
        "if-none-match: ",
    ] {
        post_with_lines(&sender, "key=a", lines.as_bytes(), "1").assert(400, "Match");
    }

    let absent = sender.with("if-none-match", "*");
    post(&absent, "", "1").assert(400, "key_field");
    post(&absent, "key=a", "[]").assert(400, "record");
    post(&absent, "key_field=k", r#"[{"k": 1}, {"k": 2}]"#).assert(400, "key");
    absent.send("POST", "/v1/topics/plain/records?key=a", "1").assert(400, "key.index");
    assert_eq!(broker.ok("consume t plain -e"), "");
}
