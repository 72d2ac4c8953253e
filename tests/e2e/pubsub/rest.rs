//! The REST API's guards, with requests that no client library sends. `tests/pubsub/` uses curl and an official client.

use caudal_tests::http::raw;
use prost::Message;
use serde_json::{Value, json};
use tonic::codegen::{Service, http};

use super::*;

const JSON: &str = "host: localhost\r\ncontent-type: application/json";
const PUBLISH: &str = "POST /v1/projects/shop/topics/orders:publish";
const MESSAGE: &[u8] = br#"{"messages": [{"data": "YQ=="}]}"#;

fn call(stage: &Stage, line: &str, headers: &str, body: &[u8]) -> (u16, Value) {
    let head = format!(
        "{line} HTTP/1.1\r\n{headers}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n",
        body.len()
    );
    let response = raw(stage.address(), &[head.as_bytes(), body].concat());
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    assert!(head.contains("nosniff") && !head.contains("access-control"), "{head}");
    (head[9..12].parse().unwrap(), serde_json::from_str(body).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_web_page_can_neither_write_nor_read() {
    let stage = Stage::with(&["http.hosts=pubsub.example"]).await;
    let client = Client::to(&stage.broker);
    client.create_topic(TOPIC).await.unwrap();
    client.subscribe(subscription()).await.unwrap();
    let list = "GET /v1/projects/shop/topics";
    for (line, headers, code) in [
        (PUBLISH, &*format!("{JSON}\r\norigin: http://site.example"), 403),
        (PUBLISH, &format!("{JSON}\r\nsec-fetch-site: cross-site"), 403),
        (PUBLISH, "host: localhost\r\ncontent-type: text/plain; application/json", 400),
        (PUBLISH, "host: localhost", 400),
        (&PUBLISH.replace("POST", "OPTIONS"), "host: localhost", 404),
        (&PUBLISH.replace("POST", "GET"), "host: localhost\r\nx-http-method-override: POST", 404),
    ] {
        assert_eq!(call(&stage, line, headers, MESSAGE).0, code, "{line} {headers}");
    }
    for (host, code) in [("rebound.example:7171", 403), ("pubsub.example:7171", 200), ("[::1]:7171", 200)] {
        assert_eq!(call(&stage, list, &format!("host: {host}"), b"").0, code, "{host}");
    }

    // A page can put a gRPC message into a simple request, which uses HTTP/2 if there is TLS.
    let path = "/google.pubsub.v1.Publisher/Publish";
    let request = pb::PublishRequest { topic: TOPIC.into(), messages: vec![message("a")] }.encode_to_vec();
    let framed = [&[0, 0, 0, 0, request.len() as u8], &request[..]].concat();
    assert_eq!(call(&stage, &format!("POST {path}"), "host: localhost", &framed).0, 404);
    let body = tonic::body::Body::new(String::from_utf8(framed).unwrap());
    let request = http::Request::post(path).header("origin", "https://site.example").body(body).unwrap();
    let mut channel = client.channel.clone();
    std::future::poll_fn(|cx| channel.poll_ready(cx)).await.unwrap();
    assert_eq!(channel.call(request).await.unwrap().status(), 404);
    client.assert_nothing_ready().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_and_oversized_requests_are_rejected_and_counted() {
    let (stage, client) = start(subscription()).await;
    let (create, compressed) =
        ("PUT /v1/projects/shop/topics/new", format!("{JSON}\r\ncontent-encoding: gzip"));
    for (line, body, says) in [
        (PUBLISH, "{", "not valid JSON"),
        (PUBLISH, &"[".repeat(1000), "recursion"),
        (PUBLISH, &"[{},".repeat(3000), "objects and arrays"),
        (PUBLISH, &format!(r#"["\\",{}"#, "1,".repeat(120_000)), "JSON values"),
        (PUBLISH, r#"{"messages": [{"data": "not base64"}]}"#, "base64"),
        (PUBLISH, r#"{"messages": [{"data": "YQ", "orderKey": "a"}]}"#, "orderKey"),
        (create, r#"{"schemaSettings": {"schema": "s"}}"#, "schema_settings"),
        (create, r#"{"messageRetentionDuration": "1d"}"#, "600s"),
        (create, &json!({"kmsKeyName": ",".repeat(1 << 20)}).to_string(), "1048576"),
        ("PUT /v1/projects/shop%2Eeu/topics/new", "", "shop.eu"),
    ] {
        let (code, response) = call(&stage, line, JSON, body.as_bytes());
        assert!(
            code == 400 && response["error"]["message"].as_str().unwrap().contains(says),
            "{says}: {response}"
        );
    }
    let (_, bomb) = call(&stage, create, &compressed, &gzip(&vec![b' '; 1 << 20]).repeat(100));
    assert!(bomb.to_string().contains("after decompression"), "{bomb}");
    client.assert_nothing_ready().await;
    assert_eq!(call(&stage, PUBLISH, &compressed, &gzip(MESSAGE)), (200, json!({"messageIds": ["2"]})));
    assert_eq!(texts(&client.take(1).await), ["a"]);
    let mut counts = caudal_tests::http::scrape(&stage.broker);
    counts.retain(|name, _| name.contains("requests_total") && name.contains("\"pubsub.Publish\""));
    assert_eq!(counts.values().sum::<f64>(), 8.0, "{counts:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn stalled_requests_and_kafka_clients_lose_their_connections() {
    let stage = Stage::with(&["stall_timeout_ms=1000"]).await;
    let announce = |bytes: u64| {
        raw(
            stage.address(),
            format!("{PUBLISH} HTTP/1.1\r\n{JSON}\r\ncontent-length: {bytes}\r\n\r\n{{").as_bytes(),
        )
    };
    assert!(announce(1 << 40).contains("limit of 20971520"));
    assert!(!announce(100).contains("200 OK"));
    assert_eq!(raw(stage.address(), b"\0\0\0\x0a\0\x12\0\0\0\0\0\x01\0\0"), "");
}
