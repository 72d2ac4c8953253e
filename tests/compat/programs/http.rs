//! A program that writes and reads records with plain HTTP.

use std::io::{Read, Write};
use std::net::TcpStream;

use caudal_harness::wait::PATIENCE;
use caudal_harness::{Broker, Fixture};
use serde_json::{Value, json};

const JSON: &str = "Content-Type: application/json\r\n";

/// Returns the status and the body. `path` is relative to `/v1/topics/`.
fn call(broker: &Broker, method: &str, path: &str, headers: &str, body: &str) -> (u16, Value) {
    let mut stream = TcpStream::connect(broker.address()).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    let head =
        format!("{method} /v1/topics/{path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{headers}");
    let request = format!("{head}Content-Length: {}\r\n\r\n{body}", body.len());
    stream.write_all(request.as_bytes()).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    (head.split(' ').nth(1).unwrap().parse().unwrap(), serde_json::from_str(body).unwrap())
}

fn post(broker: &Broker, query: &str, headers: &str, body: &str) -> Value {
    let (status, response) = call(broker, "POST", &format!("orders/records?{query}"), headers, body);
    assert_eq!(status, 200, "{response}");
    response
}

fn get(broker: &Broker, query: &str) -> Value {
    let (status, response) = call(broker, "GET", &format!("orders/records?{query}"), "", "");
    assert_eq!(status, 200, "{response}");
    response
}

/// The named fields of each record. A response may gain other fields.
fn select(response: &Value, fields: &[&str]) -> Value {
    let row = |record: &Value| Value::from_iter(fields.iter().map(|field| record[field].clone()));
    response["records"].as_array().unwrap().iter().map(row).collect()
}

#[test]
fn documents_are_written_and_read_in_pages() {
    let broker = Fixture::new().topic("orders").broker();
    let written = post(&broker, "key_field=user.id", JSON, r#"[{"user": {"id": 7}}, {"user": {"id": "b"}}]"#);
    assert_eq!(select(&written, &["partition", "offset"]), json!([[0, 0], [0, 1]]));
    let headers = "Content-Type: application/x-ndjson\r\nIdempotency-Key: r-7\r\n";
    post(&broker, "key=c&partition=0", headers, "[1, 2]\n");
    broker.input(b"text\n\xff\n").ok("produce orders");

    let page = get(&broker, "partition=0&offset=start&limit=1");
    let fields = ["topic", "partition", "offset", "key", "value", "value_encoding", "headers"];
    assert_eq!(select(&page, &fields), json!([["orders", 0, 0, "7", {"user": {"id": 7}}, "json", []]]));
    assert!(page["records"][0]["timestamp"].is_i64());
    assert_eq!(json!([page["next_offset"], page["end_offset"], page["decode_errors"]]), json!([1, 5, []]));
    let page = get(&broker, "offset=2&wait=10s");
    let expected = json!([["c", [1, 2], "json"], [null, "text", null], [null, "/w==", "base64"]]);
    assert_eq!(select(&page, &["key", "value", "value_encoding"]), expected);
    let header = &page["records"][0]["headers"][0];
    assert_eq!([&header["key"], &header["value"]], ["idempotency-key", "r-7"]);
    assert_eq!(get(&broker, "offset=end")["next_offset"], 5);
    assert_eq!(call(&broker, "GET", "nowhere/records", "", "").0, 404);
}

#[test]
fn documents_are_encoded_with_the_schema_of_the_topic() {
    let broker = Fixture::new().topic("orders").broker();
    let schema = r#"{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}]}"#;
    let file = broker.path("order.avsc");
    std::fs::write(&file, schema).unwrap();
    broker.ok(("schema register orders-value", [file]));
    let (status, response) = call(&broker, "POST", "orders/records", JSON, r#"[{"id": 1}, {"id": "x"}]"#);
    assert_eq!(status, 400);
    assert!(response["error"]["message"].is_string(), "{response}");
    post(&broker, "", JSON, r#"{"id": 2}"#);
    assert_eq!(broker.ok("consume orders -e -f %v"), "\0\0\0\0\x01\x04");
    assert_eq!(select(&get(&broker, ""), &["value", "value_encoding"]), json!([[{"id": 2}, "json"]]));
}
