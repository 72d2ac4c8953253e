//! Connections, bodies and headers of the console, alongside the probes and the metrics.

use std::io::{BufReader, Read, Write};

use caudal_broker::limits::{CONSOLE_REQUESTS_MAX, HTTP_CONNECTIONS_MAX};
use caudal_broker_console::FORM_BYTES_MAX;
use caudal_harness::Fixture;
use caudal_tests::console::{Client, Response};

#[test]
fn only_the_console_keeps_a_connection_alive() {
    let broker = Fixture::new().broker();
    let client = Client::of(&broker);
    let mut connection = BufReader::new(client.connect());
    let requests = ["/ui/", "/ui/topics", "/healthz"].map(|path| client.head("GET", path, 0));
    connection.get_mut().write_all(requests.concat().as_bytes()).unwrap();
    let responses = requests.map(|_| Response::read(&mut connection));
    assert_eq!(responses.each_ref().map(|response| response.status), [200; 3]);
    assert_eq!(responses.each_ref().map(|response| response.header("connection")), ["", "", "close"]);
    assert_eq!(connection.read(&mut [0]).unwrap(), 0);
}

#[test]
fn every_response_of_the_console_restricts_the_browser() {
    let broker = Fixture::new().broker();
    let client = Client::of(&broker);
    let rejected = client.with("host", "example.org").get("/ui/");
    for page in [client.get("/ui/"), client.get("/ui/nowhere"), client.get("/ui"), rejected] {
        let policy = page.header("content-security-policy");
        assert!(
            policy.starts_with("default-src 'none';") && policy.contains("frame-ancestors 'none'"),
            "{page:?}"
        );
        assert!(!policy.contains("unsafe"), "{policy}");
        assert_eq!(
            (page.header("x-content-type-options"), page.header("cache-control")),
            ("nosniff", "no-store")
        );
    }
    assert_eq!(client.get("/metrics").header("content-security-policy"), "");
}

#[test]
fn a_form_above_the_limit_is_rejected_whether_or_not_it_declares_its_size() {
    let broker = Fixture::new().broker();
    let (client, size) = (Client::of(&broker), 8 * FORM_BYTES_MAX);
    let declared = client.head("POST", "/ui/", size);
    let chunked = declared.replace(&format!("content-length: {size}"), "transfer-encoding: chunked");
    // Like a browser, the client sends the whole form before it reads.
    let form = "a".repeat(size);
    for request in [format!("{declared}{form}"), format!("{chunked}{size:x}\r\n{form}")] {
        let mut connection = client.connect();
        connection.write_all(request.as_bytes()).unwrap();
        Response::read(&mut BufReader::new(connection)).assert(413, "Nothing was changed");
    }
}

#[test]
fn probes_and_scrapes_are_served_while_the_console_is_saturated() {
    let mut broker = Fixture::new().broker();
    let client = Client::of(&broker);
    let head = client.with("expect", "100-continue").head("POST", "/ui/", 1);
    let begin_form = |number| {
        let mut connection = BufReader::new(client.connect());
        connection.get_mut().write_all(head.as_bytes()).unwrap();
        // The console asks for the body when the request has its turn.
        if number < CONSOLE_REQUESTS_MAX {
            assert_eq!(Response::read(&mut connection).status, 100);
        }
        connection
    };
    let incomplete: Vec<_> = (0..HTTP_CONNECTIONS_MAX + 10).map(begin_form).collect();
    client.get("/readyz").assert(200, "ready");
    client.get("/metrics").assert(200, "caudal_ready 1");
    drop(incomplete);
    client.get("/ui/").assert(200, "Overview");
    assert!(broker.stop().unwrap().success());
}
