//! `POST` and `GET /v1/topics/TOPIC/records`.

use std::io::{BufReader, Write};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use caudal_client::NewRecord;
use caudal_harness::{Broker, Fixture};
use caudal_tests::console::{Client, Response};
use caudal_tests::http::{raw, status};
use caudal_tests::sdk;
use serde_json::{Value, json};

const JSON: &str = "Content-Type: application/json\r\n";
const LINES: &str = "Content-Type: application/x-ndjson\r\n";

const ORDER: &str = r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"long"}]}"#;

/// `target` is the topic and the query. Without a body, it is a GET.
fn request(target: &str, headers: &str, body: Option<&str>) -> String {
    let (topic, query) = target.split_once('?').unwrap_or((target, ""));
    let (method, body) = body.map_or(("GET", ""), |body| ("POST", body));
    let host = if headers.contains("Host:") { "" } else { "Host: localhost\r\n" };
    format!(
        "{method} /v1/topics/{topic}/records?{query} HTTP/1.1\r\n{host}Connection: close\r\n{headers}Content-Length: {}\r\n\r\n{body}",
        body.len()
    )
}

fn call(broker: &Broker, target: &str, headers: &str, body: Option<&str>) -> (u16, String) {
    let response = raw(broker.address(), request(target, headers, body).as_bytes());
    (status(&response), response.split_once("\r\n\r\n").unwrap().1.to_owned())
}

#[track_caller]
fn ok(broker: &Broker, target: &str, body: Option<&str>) -> Value {
    let (status, text) = call(broker, target, JSON, body);
    assert_eq!(status, 200, "{text}");
    serde_json::from_str(&text).unwrap()
}

fn column(page: &Value, name: &str) -> Value {
    page["records"].as_array().unwrap().iter().map(|record| record[name].clone()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn documents_keep_their_bytes_and_are_read_back_in_pages_without_aborted_records() {
    let broker = Fixture::new().topic("t").topic("wide -p 8").broker();
    let exact = r#"{"z": 0.10000000000000000001, "a": 12345678901234567890123}"#;
    assert_eq!(ok(&broker, "t?key=k%201", Some(exact)), json!({"records": [{"partition": 0, "offset": 0}]}));
    assert_eq!(
        column(&ok(&broker, "t?key_field=id", Some(r#"[{"id": 1}, {"id": "b"}]"#)), "offset"),
        json!([1, 2])
    );
    assert_eq!(call(&broker, "t", &format!("{LINES}Idempotency-Key: r-7\r\n"), Some("[3]\r\n\n4")).0, 200);
    let expected = format!(
        "k 1|{exact}|\n1|{{\"id\": 1}}|\nb|{{\"id\": \"b\"}}|\n|[3]|idempotency-key=r-7\n|4|idempotency-key=r-7\n"
    );
    assert_eq!(broker.ok(("consume t -e -f", [r"%k|%v|%h{%k=%v}\n"])), expected);

    let mut producer = sdk::connect(&broker).await.transactional_producer("x").build().await.unwrap();
    producer.begin().unwrap();
    producer.send(NewRecord::to("t").value("aborted")).await.unwrap();
    producer.flush().await.unwrap();
    assert_eq!(ok(&broker, "t?offset=end", None)["next_offset"], 5, "before the open transaction");
    producer.abort().await.unwrap();
    broker.input("74657874\nff\n").ok(r"produce t -f %v{hex}\n");

    assert!(
        call(&broker, "t?limit=1", "", None)
            .1
            .contains(&format!(r#""value":{exact},"value_encoding":"json""#))
    );
    let (mut offset, mut values) = (json!(1), Vec::new());
    while values.len() < 6 {
        let page = ok(&broker, &format!("t?offset={offset}&limit=2&wait=20s"), None);
        values.extend(
            page["records"].as_array().unwrap().iter().map(|it| json!([it["value"], it["value_encoding"]])),
        );
        offset = page["next_offset"].clone();
    }
    assert_eq!(json!(values[2..]), json!([[[3], "json"], [4, "json"], ["text", null], ["/w==", "base64"]]));

    // A key has the same partition as with any other client.
    let partition = &ok(&broker, "wide?key=customer-7", Some("1"))["records"][0]["partition"];
    broker.input("2\n").ok("produce wide -k customer-7");
    assert_eq!(column(&ok(&broker, &format!("wide?partition={partition}"), None), "value"), json!([1, 2]));
}

#[test]
fn an_invalid_request_gets_a_client_error_and_writes_nothing() {
    let broker = Fixture::new()
        .topic("t -p 2 -c max.message.bytes=2000")
        .topic("latest -c cleanup.policy=compact")
        .broker();
    let (large, huge) = (format!("[1, \"{}\"]", "x".repeat(3000)), format!("[1{}]", " ".repeat(4 << 20)));
    let (origin, rebound) =
        (format!("{JSON}Origin: https://site.example\r\n"), format!("{JSON}Host: site.example\r\n"));
    for (target, headers, body, expected, words) in [
        ("t", JSON, Some("[1, {"), 400, "not JSON"),
        ("t", LINES, Some("1\n{\n"), 400, "line 2"),
        ("t", JSON, Some(&*large), 400, "records[1]"),
        ("t", JSON, Some(&*huge), 400, "exceeds the limit"),
        ("t?key_field=id", JSON, Some(r#"[{"id": 1}, {}]"#), 400, "records[1]"),
        ("t?keyfield=id", JSON, Some("1"), 400, "key_field"),
        ("t?partition=2", JSON, Some("1"), 404, "partition"),
        ("latest", JSON, Some("1"), 400, "compacted"),
        ("absent", JSON, Some("1"), 404, "absent"),
        ("__groups", JSON, Some("1"), 403, "internal"),
        ("t", "Content-Type: text/plain\r\n", Some("1"), 400, "Content-Type"),
        ("t", &origin, Some("1"), 403, "browsers"),
        ("t", &rebound, Some("1"), 403, "http.hosts"),
        ("t?partition=0", "Sec-Fetch-Site: cross-site\r\n", None, 403, "browsers"),
        ("t", "", None, 400, "2 partitions"),
        ("t?partition=0&offset=9", "", None, 400, "OFFSET_OUT_OF_RANGE"),
        ("t?partition=0&wait=1h", "", None, 400, "25s"),
    ] {
        let (status, text) = call(&broker, target, headers, body);
        assert!(status == expected && text.contains(words), "{target} {headers}: {status} {text}");
    }
    assert_eq!(broker.ok("consume t latest -e"), "");
}

#[test]
fn documents_are_encoded_with_the_topics_subjects_and_validated() {
    let bound = "bare -c schema.subject=shared";
    let broker =
        Fixture::new().topic("t").topic(bound).topic("checked -c schema.validation.value=full").broker();
    assert_eq!(
        call(&broker, "bare", JSON, Some(r#"{"id": 1}"#)).0,
        404,
        "without its subject, JSON would be wrong"
    );
    assert_eq!(call(&broker, "checked", JSON, Some("1")).0, 400);
    ok(&broker, "t", Some(r#"{"id": 0}"#));
    for (subject, schema) in [("t-value", ORDER), ("t-key", r#""long""#), ("shared", ORDER)] {
        broker.input(schema).ok(["schema", "register", subject, "-"]);
    }
    let (status, text) = call(&broker, "t", JSON, Some(r#"[{"id": 1}, {"id": "x"}]"#));
    assert!(status == 400 && text.contains("records[1]") && text.contains("t-value@1"), "{text}");
    ok(&broker, "t?key_field=id", Some(r#"{"id": 21}"#));
    ok(&broker, "bare", Some(r#"{"id": 21}"#));
    assert_eq!(broker.ok(("consume t -o 1 -e -f", ["%k{hex} %v{hex}"])), "00000000022a 00000000012a");
    assert_eq!(broker.ok("consume bare -e -f %v{hex}"), "2a");

    broker.input("000000007b00\n").ok(r"produce t -f %v{hex}\n");
    let page = ok(&broker, "t?offset=1", None);
    assert_eq!([&page["records"][0]["key"], &page["records"][0]["value"]], [&json!(21), &json!({"id": 21})]);
    assert_eq!(page["decode_errors"][0]["offset"], 2, "{page}");
    assert_eq!(column(&ok(&broker, "bare", None), "value"), json!([{"id": 21}]));
}

#[test]
fn a_secured_broker_requires_a_login_and_the_permission() {
    let broker = Fixture::new().secured().topic("t").topic("other").broker();
    broker.input("secret-password").ok("user create shop --password-stdin");
    broker.ok("access allow shop produce t");
    let mut client = Client::anonymous(&broker);
    client.address = broker.address().parse().unwrap();
    let send = |target: &str, password: &str, body| -> Response {
        let login =
            format!("Authorization: Basic {}\r\n", BASE64_STANDARD.encode(format!("shop:{password}")));
        let mut connection = client.connect();
        let headers = if password.is_empty() { JSON.to_owned() } else { login + JSON };
        connection.write_all(request(target, &headers, body).as_bytes()).unwrap();
        Response::read(&mut BufReader::new(connection))
    };
    send("t", "secret-password", Some("1")).assert(200, "offset");
    send("t", "", Some("2")).assert(401, "UNAUTHENTICATED");
    send("other", "secret-password", Some("3")).assert(403, "NOT_ALLOWED");
    send("absent", "secret-password", Some("4")).assert(403, "NOT_ALLOWED");
    send("t", "secret-password", None).assert(403, "NOT_ALLOWED");
    send("t", "wrong", Some("5")).assert(401, "UNAUTHENTICATED");
    assert_eq!(broker.ok("consume t other -e"), "1\n");
}
