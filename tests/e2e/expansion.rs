//! A request is charged for what the broker builds from it, and repeating an item does not multiply its response.

use std::io::Write;
use std::net::TcpStream;

use caudal_harness::{Broker, wait};
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{offset_commit, offset_fetch};
use caudal_proto::batch::Codec;
use caudal_proto::v1;
use caudal_proto::v1::group_service_client::GroupServiceClient;
use caudal_proto::v1::produce_item::Data;
use caudal_tests::api::{NO_STALL_TIMEOUT, Stage, named};
use caudal_tests::batches::batch;
use caudal_tests::http::{raw, wait_for_metric};
use caudal_tests::kafka::client::{Client, produce_request};
use caudal_tests::{kafka, kinesis, pubsub};
use serde_json::json;
use tonic::Code;

const REQUEST_BYTES: &str = r#"caudal_budget_used{budget="broker_request_bytes"}"#;

/// With the least memory, a client has 30 MiB for its requests.
const HELD_BYTES: usize = 24 << 20;

/// This fits into the rest once, but not twice.
const VALUE_BYTES: usize = 4 << 20;

fn head(query: &str, headers: &str, body_bytes: usize) -> String {
    format!(
        "POST /v1/topics/orders/records?{query} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\
         Content-Type: application/x-ndjson\r\n{headers}Content-Length: {body_bytes}\r\n\r\n"
    )
}

/// Takes [`HELD_BYTES`] of this client's budget with incomplete requests, until the connections are dropped.
fn hold_memory(broker: &Broker) -> [TcpStream; 2] {
    let connections = [(); 2].map(|()| {
        let mut connection = TcpStream::connect(broker.address()).unwrap();
        connection.write_all(head("", "", HELD_BYTES / 2 + 1).as_bytes()).unwrap();
        connection.write_all(&vec![b' '; HELD_BYTES / 2]).unwrap();
        connection
    });
    wait_for_metric(broker, REQUEST_BYTES, Some(HELD_BYTES as f64));
    connections
}

async fn produce(stage: &Stage, data: Data) -> Result<(), Code> {
    let item = v1::ProduceItem { topic: Some(named("orders")), partition: Some(0), data: Some(data) };
    let request = v1::ProduceRequest { items: vec![item], ..Default::default() };
    stage.api.produce.clone().produce(request).await.map(drop).map_err(|status| status.code())
}

/// Sends requests that expand to every listener. Returns whether each was throttled; any other error fails the test.
async fn throttled(stage: &Stage) -> Vec<bool> {
    let mut outcomes = Vec::new();
    let long = "x".repeat(10_000);
    for (query, headers, lines) in [
        (format!("key={long}"), String::new(), 2000),
        ("headers=x-long".to_owned(), format!("X-Long: {long}\r\n"), 2000),
        (String::new(), String::new(), 200_000),
    ] {
        let body = "0\n".repeat(lines);
        let response = raw(stage.address(), (head(&query, &headers, body.len()) + &body).as_bytes());
        let is_throttled = response.starts_with("HTTP/1.1 429") && response.contains("retry-after: 1");
        assert!(is_throttled || response.starts_with("HTTP/1.1 200"), "{response}");
        outcomes.push(is_throttled);
    }

    let value = "x".repeat(VALUE_BYTES);
    let record = v1::Record { value: Some(value.clone().into()), ..Default::default() };
    let produced = produce(stage, Data::Records(v1::PlainRecords { records: vec![record] })).await;
    let published = pubsub::Client::to(stage).publish(vec![pubsub::message(&value)]).await;
    for result in [produced, published.map(drop).map_err(|status| status.code())] {
        assert!(matches!(result, Ok(()) | Err(Code::ResourceExhausted)), "{result:?}");
        outcomes.push(result.is_err());
    }

    let firehose = kinesis::Client { is_firehose: true, ..kinesis::Client::to(stage) };
    let put =
        firehose.call("PutRecord", json!({"Record": {"Data": kinesis::entry("", &value)["Data"]}})).await;
    assert!(put.as_ref().err().is_none_or(|error| error.contains("memory")), "{put:?}");
    outcomes.push(put.is_err());
    outcomes
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_is_throttled_while_its_batches_do_not_fit() {
    let stage = Stage::with(&["memory_bytes=256MiB", "shards=1", NO_STALL_TIMEOUT, kinesis::LISTEN]).await;
    for topic in ["orders", "shop.orders"] {
        stage.api.create(topic, 1, &[("max.message.bytes", "16777216")]).await;
    }
    let held = hold_memory(&stage);
    assert_eq!(throttled(&stage).await, [true; 6]);
    assert_eq!(stage.ok("consume orders shop.orders -e"), "");
    // A batch is stored as it arrives, so one of the same size fits.
    assert_eq!(produce(&stage, Data::Batch(batch(&[&vec![7; VALUE_BYTES]], Codec::None))).await, Ok(()));

    drop(held);
    wait_for_metric(&stage, REQUEST_BYTES, Some(0.0));
    assert_eq!(throttled(&stage).await, [false; 6]);
    wait_for_metric(&stage, REQUEST_BYTES, Some(0.0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_partition_does_not_repeat_its_metadata_or_its_error_message() {
    let stage = Stage::with(&[kafka::LISTEN]).await;
    stage.api.create("t", 1, &[]).await;
    let mut client = Client::connect(&stage).await;
    let topic =
        offset_commit::Topic { name: "t".into(), partitions: vec![Default::default()], ..Default::default() };
    let commit = offset_commit::Request { group_id: "g".into(), topics: vec![topic], ..Default::default() };
    wait::until_async("the offset is committed", async || {
        wait::equal(client.ask(2, &commit).await.topics[0].partitions[0].error_code, ErrorCode::NONE)
    })
    .await;

    let topic =
        offset_fetch::Topic { name: "t".into(), partition_indexes: vec![0; 2000], ..Default::default() };
    let fetch =
        offset_fetch::Request { group_id: "g".into(), topics: Some(vec![topic; 2]), ..Default::default() };
    let topics = client.ask(5, &fetch).await.topics;
    assert_eq!(topics.iter().map(|topic| topic.partitions.len()).sum::<usize>(), 1);

    let topics =
        vec![v1::TopicPartitions { topic: "t".into(), partitions: vec![0; 2000], ..Default::default() }];
    let mut groups = GroupServiceClient::connect(stage.uri()).await.unwrap();
    let fetched = groups.fetch_offsets(v1::FetchOffsetsRequest { group_id: "g".into(), topics }).await;
    assert_eq!(fetched.unwrap().into_inner().offsets.len(), 1);

    let request = produce_request("absent", -1, &vec![(0, bytes::Bytes::new()); 2000]);
    let results = client.ask(9, &request).await.responses.remove(0).partition_responses;
    assert_eq!(results.iter().filter(|result| result.error_code != ErrorCode::NONE).count(), 2000);
    assert_eq!(results.iter().filter(|result| result.error_message.is_some()).count(), 100);
}
