//! Senders that post raw bodies, CloudEvents, headers and delivery times with plain HTTP.

use std::io::{Read, Write};
use std::net::TcpStream;

use caudal_harness::wait::PATIENCE;
use caudal_harness::{Broker, Fixture};
use serde_json::Value;

const JSON: &str = "Content-Type: application/json";

/// Returns the status and the body.
pub(super) fn post(broker: &Broker, path: &str, headers: &[&str], body: &[u8]) -> (u16, Value) {
    let mut stream = TcpStream::connect(broker.address()).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    let head = format!(
        "POST {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{}\r\nContent-Length: {}\r\n\r\n",
        headers.join("\r\n"),
        body.len()
    );
    stream.write_all(&[head.as_bytes(), body].concat()).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    (head.split(' ').nth(1).unwrap().parse().unwrap(), serde_json::from_str(body).unwrap())
}

/// Checks the last record of `orders`. Each header has the form `NAME=VALUE`, and the record may have others.
#[track_caller]
pub(super) fn assert_stored(broker: &Broker, value: &[u8], headers: &[&str]) {
    assert_eq!(broker.run("consume orders -o -1 -e -f %v").bytes, value);
    let stored = broker.ok(r"consume orders -o -1 -e -f %h{%k=%v\n}");
    for header in headers {
        assert!(stored.lines().any(|line| line == *header), "{header} is missing from {stored}");
    }
}

/// Returns the number of records that were written.
fn produce(broker: &Broker, query: &str, headers: &[&str], body: &[u8]) -> usize {
    let (status, response) = post(broker, &format!("/v1/topics/orders/records{query}"), headers, body);
    assert_eq!(status, 200, "{response}");
    response["records"].as_array().unwrap().len()
}

#[test]
fn a_raw_body_is_one_record() {
    let broker = Fixture::new().topic("orders").broker();
    for (media_type, body) in [("application/json", &b" [1, 2.50]\n"[..]), ("image/png", b"\x89PNG\r\n\0")] {
        assert_eq!(produce(&broker, "?raw", &[&format!("Content-Type: {media_type}")], body), 1);
        assert_stored(&broker, body, &[&format!("content-type={media_type}")]);
    }
    let array = format!("[{}0]", "0,".repeat(1000));
    assert_eq!(produce(&broker, "", &[JSON], array.as_bytes()), 1001);
}

#[test]
fn cloud_events_and_selected_headers_are_kept() {
    let broker = Fixture::new().topic("orders").broker();
    let event = [JSON, "ce-specversion: 1.0", "ce-id: 7", "ce-source: /shop", "ce-type: order%20paid"];
    assert_eq!(produce(&broker, "", &event, b"[1, 2]"), 1);
    assert_stored(
        &broker,
        b"[1, 2]",
        &["ce_specversion=1.0", "ce_id=7", "ce_source=/shop", "ce_type=order paid"],
    );

    let trace = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
    produce(&broker, "?headers=X-Event", &[JSON, "X-Event: push", &format!("traceparent: {trace}")], b"{}");
    assert_stored(&broker, b"{}", &["x-event=push", &format!("traceparent={trace}")]);
}

#[test]
fn a_delivery_time_is_checked_and_kept() {
    let broker = Fixture::new().broker();
    broker.ok("queue create timer --topic later --forward-to tasks");
    broker.wait_until_usable();
    for (target, status) in [
        ("later/records?deliver_at=2200-01-01T01:00:00%2B01:00", 200),
        ("later/records?deliver_at=1700000000000", 200),
        ("later/records?deliver_at=%2B10m", 200),
        ("later/records?deliver_at=1700000000", 400),
        ("tasks/records?deliver_at=1700000000000", 400),
    ] {
        let headers = ["Content-Type: application/vnd.api+json"];
        assert_eq!(post(&broker, &format!("/v1/topics/{target}"), &headers, b"{}").0, status, "{target}");
    }

    let delivered = broker.ok(r"consume tasks -n 1 -f %v\n%h{%k=%v\n}");
    for line in ["{}", "__delay.due=1700000000000", "__delay.source=later:0:1"] {
        assert!(delivered.lines().any(|found| found == line), "{line} is missing from {delivered}");
    }
}
