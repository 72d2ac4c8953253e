//! Reads by key over HTTP.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;

use caudal_tests::access::Secured;
use caudal_tests::http::{raw, status};
use serde_json::{Value, json};

use super::*;

const EVENTS: &str = "Accept: text/event-stream\r\n";

pub(super) struct Response {
    status: u16,
    etag: Option<String>,
    pub json: Value,
}

/// HTTP/1.0, so that a stream is not chunked.
fn request(target: &str, headers: &str) -> String {
    format!("GET /v1/topics/{target} HTTP/1.0\r\nHost: localhost\r\n{headers}\r\n")
}

pub(super) fn get(broker: &Broker, target: &str, headers: &str) -> Response {
    let response = raw(broker.address(), request(target, headers).as_bytes());
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    let etag = head.lines().find_map(|line| line.strip_prefix("etag: ")).map(str::to_owned);
    Response { status: status(head), etag, json: serde_json::from_str(body).unwrap_or_default() }
}

fn error(broker: &Broker, target: &str, headers: &str) -> String {
    let response = get(broker, target, headers);
    format!("{} {}", response.status, response.json["error"]["details"][0]["reason"].as_str().unwrap_or("-"))
}

struct Events(BufReader<TcpStream>);

impl Events {
    fn open(broker: &Broker, target: &str, headers: &str) -> Events {
        let mut stream = TcpStream::connect(broker.address()).unwrap();
        stream.set_read_timeout(Some(wait::PATIENCE)).unwrap();
        stream.write_all(request(target, &format!("{EVENTS}{headers}")).as_bytes()).unwrap();
        let mut events = Events(BufReader::new(stream));
        let head = events.block();
        assert!(head.contains(&"content-type: text/event-stream".to_owned()), "{head:?}");
        events
    }

    fn block(&mut self) -> Vec<String> {
        (&mut self.0).lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect()
    }

    /// The next event's name, or a record's value, and its id.
    fn next(&mut self) -> (String, String) {
        // An idle stream sends a block every five seconds.
        for _ in 0..24 {
            let block = self.block();
            let field = |name| block.iter().find_map(|line| line.strip_prefix(name)).map(str::to_owned);
            let Some(data) = field("data: ") else { continue };
            let value = serde_json::from_str::<Value>(&data).unwrap()["value"].to_string();
            return (field("event: ").unwrap_or(value), field("id: ").unwrap_or_default());
        }
        panic!("no event arrives");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_has_an_etag_and_a_missing_key_differs_from_a_missing_topic() {
    let (broker, _, client) = start("-p 2").await;
    write(&client, r#"a/records?é={"n":1} gone=1 gone=NULL"#).await;
    let target = "orders/keys/a/records%3F%C3%A9";
    let found = get(&broker, target, "");
    assert_eq!((found.status, &found.json["value"]), (200, &json!({"n": 1})));
    assert_eq!(found.etag, Some(found.json["version"].to_string()));

    let if_changed = format!("If-None-Match: \"other\", {}\r\n", found.etag.as_ref().unwrap());
    assert_eq!(get(&broker, target, &if_changed).status, 304);
    write(&client, "a/records?é=2").await;
    assert_eq!(get(&broker, target, &if_changed).json["value"], 2);

    assert_eq!(error(&broker, "orders/keys/gone", ""), "404 UNKNOWN_KEY");
    assert_eq!(error(&broker, "absent/keys/gone", ""), "404 UNKNOWN_TOPIC");
    assert_eq!(error(&broker, "orders/keys/a?b", ""), "400 INVALID_ARGUMENT");
    assert_eq!(get(&broker, target, "Origin: https://example.com\r\n").status, 403);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_history_is_read_in_pages() {
    let (broker, _, client) = start("-p 2").await;
    write(&client, "a=1 b=1 a=2 a=NULL").await;
    let page = |query: &str| {
        let page = get(&broker, &format!("orders/records?key=a&{query}"), "").json;
        let values: Value =
            page["records"].as_array().unwrap().iter().map(|it| it["value"].clone()).collect();
        (json!([values, page["caught_up"], page["held_back"]]), page["cursor"].as_str().unwrap().to_owned())
    };
    let (first, cursor) = page("limit=2");
    assert_eq!(first, json!([[1, 2], false, false]));
    assert_eq!(page(&format!("cursor={cursor}")).0, json!([[null], true, false]));
    assert_eq!(page("order=newest").0, json!([[null, 2, 1], true, false]));

    let _open = begin(&client, "open", "a=4").await;
    assert_eq!(page("").0, json!([[1, 2, null], false, true]));
    for query in ["order=up", "limit=0", "cursor=x", "partition=0"] {
        assert_eq!(error(&broker, &format!("orders/records?key=a&{query}"), ""), "400 INVALID_ARGUMENT");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn events_resume_after_the_last_event_id() {
    let (broker, _, client) = start("-p 2").await;
    write(&client, "a=1 b=1 a=[2,\n3]").await;
    let mut events = Events::open(&broker, "orders/records?key=a", "");
    let [first, second, caught_up] = [(); 3].map(|()| events.next());
    assert_eq!([first.0, second.0, caught_up.0], ["1", "[2,3]", "caught_up"]);

    let mut new = Events::open(&broker, "orders/records?offset=end", "");
    assert_eq!(new.next().0, "caught_up");
    write(&client, "a=4").await;
    assert_eq!([events.next().0, new.next().0], ["4", "4"]);

    let last_event = format!("Last-Event-ID: {}\r\n", first.1);
    let mut resumed = Events::open(&broker, "orders/records?key=a&offset=end", &last_event);
    assert_eq!([(); 3].map(|()| resumed.next().0), ["[2,3]", "4", "caught_up"]);

    recreate(&broker);
    assert_eq!(resumed.next().0, "error");
    assert_eq!(
        error(&broker, "orders/records?key=a", &format!("{EVENTS}{last_event}")),
        "400 INVALID_ARGUMENT"
    );
}

#[test]
fn every_route_needs_a_login() {
    let secured = Secured::start(1, &[]);
    for (target, headers) in [("orders/keys/a", ""), ("orders/records?key=a", ""), ("orders/records", EVENTS)]
    {
        assert_eq!(error(&secured.brokers[0], target, headers), "401 TLS_REQUIRED");
    }
}
