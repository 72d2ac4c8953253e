//! Senders that schedule records with plain HTTP.

use std::io::{Read, Write};
use std::net::TcpStream;

use caudal_harness::Broker;
use caudal_harness::wait::PATIENCE;

/// Returns the status.
pub(super) fn post(broker: &Broker, path: &str, headers: &[&str], body: &str) -> u16 {
    let mut stream = TcpStream::connect(broker.address()).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    let request = format!(
        "POST {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{}\r\nContent-Length: {}\r\n\r\n{body}",
        headers.join("\r\n"),
        body.len()
    );
    stream.write_all(request.as_bytes()).unwrap();

    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response.split(' ').nth(1).unwrap().parse().unwrap()
}

#[test]
fn a_delivery_time_is_checked_and_kept() {
    let broker = super::forwarding_broker();
    for (target, status) in [
        ("later/records?deliver_at=2200-01-01T01:00:00%2B01:00", 200),
        ("later/records?deliver_at=1700000000000", 200),
        ("later/records?deliver_at=1700000000", 400),
        ("tasks/records?deliver_at=1700000000000", 400),
    ] {
        let headers = ["Content-Type: application/vnd.api+json"];
        assert_eq!(post(&broker, &format!("/v1/topics/{target}"), &headers, "{}"), status, "{target}");
    }

    let delivered = broker.ok(r"consume tasks -n 1 -f %v\n%h{%k=%v\n}");
    for line in ["{}", "__delay.due=1700000000000", "__delay.source=later:0:1"] {
        assert!(delivered.lines().any(|found| found == line), "{line} is missing from {delivered}");
    }
}
