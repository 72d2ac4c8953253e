//! Requests to the HTTP listener, and the metrics of a broker.

use std::collections::BTreeMap;
use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;

use caudal_harness::Broker;
use caudal_harness::wait::{self, PATIENCE};

/// The partitions that the metrics count besides those of users: the control partition, and those that hold consumer groups.
pub const OWN_PARTITIONS: f64 = 17.0;

/// What came back for these bytes until the other end closed; nothing where it closed without a word.
pub fn raw(address: &str, sent: &[u8]) -> String {
    let mut stream = TcpStream::connect(address).expect("the HTTP listener takes connections");
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    // It may have closed before it has taken all.
    let _ = stream.write_all(sent);
    let mut answer = Vec::new();
    match stream.read_to_end(&mut answer) {
        Ok(_) => {}
        Err(error) => assert_eq!(error.kind(), ErrorKind::ConnectionReset, "{error}"),
    }
    String::from_utf8_lossy(&answer).into_owned()
}

/// Status and body of a GET.
pub fn get(address: &str, path: &str) -> (u16, String) {
    let answer =
        raw(address, format!("GET {path} HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n").as_bytes());
    (status(&answer), answer.split_once("\r\n\r\n").map_or(String::new(), |(_, body)| body.to_owned()))
}

pub fn status(answer: &str) -> u16 {
    answer.split(' ').nth(1).and_then(|status| status.parse().ok()).unwrap_or(0)
}

pub fn window(broker: &Broker) -> &str {
    broker.ready("http").expect("the ready line names it")
}

/// Every sample of a page, by its name with its labels.
pub fn samples(page: &str) -> BTreeMap<String, f64> {
    let lines = page.lines().filter(|line| !line.starts_with('#'));
    lines
        .map(|line| {
            let (name, value) = line.rsplit_once(' ').unwrap_or_else(|| panic!("no sample: {line}"));
            let value = value.parse().unwrap_or_else(|_| panic!("no number: {line}"));
            (name.to_owned(), value)
        })
        .collect()
}

pub fn scrape(broker: &Broker) -> BTreeMap<String, f64> {
    let (status, page) = get(window(broker), "/metrics");
    assert_eq!(status, 200, "{page}");
    samples(&page)
}

/// Waits until a series has this value. `None` waits until it is gone.
#[track_caller]
pub fn wait_for_metric(broker: &Broker, series: &str, expected: Option<f64>) {
    wait::until(&format!("{series} has its value"), || {
        wait::equal(scrape(broker).get(series).copied(), expected)
    });
}
