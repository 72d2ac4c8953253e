//! Idle subscriptions and stalled clients.

use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_subscription_gets_events_until_its_consumer_or_broker_is_gone() {
    let stage = Stage::with(&[LISTEN, "stall_timeout_ms=2000"]).await;
    let client = Client::to(&stage.broker);
    client.ok("CreateStream", json!({})).await;
    let subscribe = async |name| {
        client.subscribe(&client.register(name).await, 0, json!({"Type": "LATEST"})).await.unwrap()
    };
    let (mut kept, mut removed) = (subscribe("kept").await, subscribe("removed").await);
    client.ok("DeregisterStreamConsumer", json!({"ConsumerName": "removed"})).await;
    assert_fails(removed.news().await, "ResourceNotFound", "removed");
    let first = kept.next().await.unwrap().unwrap();
    assert_eq!(kept.next().await, Some(Ok(first.clone())));
    stage.broker.terminate().unwrap();
    let reading = async {
        while let Some(event) = kept.next().await {
            assert_eq!(event.unwrap(), first);
        }
    };
    wait::done("the end of the subscription", reading).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscriber_that_does_not_read_loses_its_connection() {
    let stage = Stage::with(&[LISTEN, "stall_timeout_ms=2000"]).await;
    let client = Client { is_http2: true, ..Client::to(&stage.broker) };
    client.ok("CreateStream", json!({})).await;
    let _unread =
        client.subscribe(&client.register("app").await, 0, json!({"Type": "LATEST"})).await.unwrap();
    stage.api.send_values("orders", 0, &[&"x".repeat(3 << 20)]).await;
    let stalls = || caudal_tests::http::scrape(&stage)["caudal_stalled_total{at=\"response\"}"];
    wait::until("the stall is counted", || wait::that(stalls(), |count| *count > 0.0));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unfinished_body_does_not_keep_its_connection() {
    let stage = Stage::with(&[LISTEN, "stall_timeout_ms=1000"]).await;
    let response = async |length: u64| {
        let mut socket = tokio::net::TcpStream::connect(Client::to(&stage.broker).address).await.unwrap();
        let head = "POST / HTTP/1.1\r\nhost: localhost\r\nx-amz-target: Kinesis_20131202.PutRecords";
        socket.write_all(format!("{head}\r\ncontent-length: {length}\r\n\r\n{{").as_bytes()).await.unwrap();
        let mut response = String::new();
        wait::done("the end of the connection", socket.read_to_string(&mut response)).await.unwrap();
        response
    };
    let (huge, stalled) = tokio::join!(response(1 << 40), response(2));
    assert!(huge.contains("limit of 16777216 bytes") && !stalled.contains("200 OK"), "{huge} {stalled}");
}
