//! Paused consumers and producers do not delay other clients at their address. No stalled connection is closed during these
//! tests, so a request that waits for one fails.

use bytes::Bytes;
use caudal_broker::limits::{INCOMPLETE_BYTES_TOGETHER, REDUCED_FETCH_BYTES, RESPONSE_BYTES_PER_CLIENT_MAX};
use caudal_harness::wait;
use caudal_kafka::messages::{fetch, produce};
use caudal_kafka::{ErrorCode, Output};
use caudal_proto::batch::Codec;
use caudal_proto::v1;
use caudal_tests::api::{NO_STALL_TIMEOUT, Stage, named};
use caudal_tests::batches::batch;
use caudal_tests::http::scrape;
use caudal_tests::http2::Said;
use caudal_tests::kafka::LISTEN;
use caudal_tests::kafka::client::{Client, fetch_request, produce_request};
use caudal_tests::streams::{batches, fetch_stream, subscribe};
use prost::Message;

const BATCHES: usize = 80;
const UNREAD: &str = r#"caudal_memory_bytes{budget="responses"}"#;

fn batch_of(bytes: usize) -> Bytes {
    batch(&[&vec![b'x'; bytes]], Codec::None)
}

async fn stage_with(batches: usize) -> Stage {
    let stage = Stage::with(&[LISTEN, "shards=2", NO_STALL_TIMEOUT]).await;
    stage.api.create("t", 1, &[]).await;
    let batch = batch_of(200_000);
    for _ in 0..batches {
        stage.api.send_batch("t", 0, batch.clone()).await.expect("the batch is written");
    }
    stage
}

fn used(stage: &Stage, budget: &str) -> usize {
    scrape(&stage.broker)[&format!("caudal_budget_used{{budget=\"{budget}\"}}")] as usize
}

fn wait_for_warning(stage: &Stage, budget: &str) {
    wait::until("health warns", || wait::contains(stage.run("cluster health").stderr, budget));
}

fn kafka_fetch() -> fetch::Request {
    let mut request = fetch_request("t", 0, 0, 60_000);
    request.min_bytes = 1 << 20;
    request.topics[0].partitions[0].partition_max_bytes = i32::MAX;
    request
}

fn grpc_fetch() -> v1::FetchRequest {
    let item = v1::FetchItem { topic: Some(named("t")), partition: Some(0), ..Default::default() };
    v1::FetchRequest { items: vec![item], min_bytes: 1 << 20, max_wait_ms: 60_000, ..Default::default() }
}

async fn fetched_bytes(client: &mut Client) -> usize {
    let response = client.ask(12, &kafka_fetch()).await;
    response.responses[0].partitions[0].records.0.iter().map(Bytes::len).sum()
}

/// Checks that other consumers receive small responses while `paused` is connected, and full ones afterwards.
async fn others_are_served<T>(stage: &Stage, paused: Vec<T>) {
    wait::until("the budget is full", || {
        wait::that(used(stage, "client_response_bytes"), |bytes| *bytes >= RESPONSE_BYTES_PER_CLIENT_MAX)
    });
    assert!(scrape(&stage.broker)[UNREAD] >= RESPONSE_BYTES_PER_CLIENT_MAX as f64);
    wait_for_warning(stage, "client_response_bytes");

    let mut client = Client::connect(&stage.broker).await;
    assert_eq!(client.topics(&["t"], false).await.topics[0].partitions.len(), 1);
    let bytes = fetched_bytes(&mut client).await;
    assert!((1..=REDUCED_FETCH_BYTES).contains(&bytes), "{bytes}");

    let response = wait::done("a gRPC fetch", stage.api.fetch.clone().fetch(grpc_fetch())).await;
    assert_eq!(response.expect("the fetch succeeds").into_inner().results[0].batches.len(), 3);
    assert_eq!(wait::done("all records", stage.api.read_all("t", 0)).await.len(), BATCHES);
    let (requests, mut responses) = fetch_stream(&stage.api, u64::MAX / 2).await;
    requests.send(subscribe(1, "t", 0)).await.expect("the stream is open");
    let mut received = 0;
    while received < BATCHES {
        received += batches(&mut responses).await.1.len();
    }
    assert!(stage.broker.memory() < 400 << 20, "{} bytes of memory", stage.broker.memory());

    drop(paused);
    wait::until("the responses are freed", || wait::equal(scrape(&stage.broker)[UNREAD], 0.0));
    assert_eq!(used(stage, "response_reserve_bytes"), 0);
    assert!(fetched_bytes(&mut client).await > REDUCED_FETCH_BYTES);
}

#[tokio::test(flavor = "multi_thread")]
async fn paused_kafka_consumers_do_not_delay_others_at_their_address() {
    let stage = stage_with(BATCHES).await;
    let mut paused = Vec::new();
    for _ in 0..24 {
        let mut client = Client::connect(&stage.broker).await;
        client.send(12, &kafka_fetch()).await;
        paused.push(client);
    }
    others_are_served(&stage, paused).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn paused_grpc_consumers_do_not_delay_others_at_their_address() {
    let stage = stage_with(BATCHES).await;
    let mut frames = Said::hello();
    frames.ask("/caudal.v1.FetchService/Fetch", &grpc_fetch().encode_to_vec());
    let paused = (0..24).map(|_| frames.to(stage.broker.address())).collect();
    others_are_served(&stage, paused).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_producers_do_not_delay_others_at_their_address() {
    const PRODUCERS: usize = 100;
    let stage = stage_with(0).await;
    let batch = batch_of(1_000_000);
    let mut output = Output::default();
    output.request(9, 7, "test", &produce_request("t", -1, &[(0, batch.clone())]));
    let request = output.take().concat();
    let (start, end) = request.split_at(request.len() - 1);
    let mut slow = Vec::new();
    for _ in 0..PRODUCERS {
        let mut client = Client::connect(&stage.broker).await;
        client.write(start).await.unwrap();
        slow.push(client);
    }
    wait::until("the requests that exceed the budget are in the reserve", || {
        let excess = (PRODUCERS - 5) * request.len() - INCOMPLETE_BYTES_TOGETHER;
        wait::that(used(&stage, "request_reserve_bytes"), |bytes| *bytes >= excess)
    });
    wait_for_warning(&stage, "client_request_bytes");

    let mut fast = Client::connect(&stage.broker).await;
    assert_eq!(fast.produce("t", 0, batch.clone()).await.base_offset, 0);
    assert_eq!(stage.api.send_batch("t", 0, batch).await.unwrap().base_offset, 1);
    assert!(stage.broker.memory() < 400 << 20, "{} bytes of memory", stage.broker.memory());

    // The slow producers do not wait for each other either.
    for client in slow.iter_mut().rev().step_by(10) {
        client.write(end).await.unwrap();
        let response = client.answer::<produce::Request>(9, 7).await;
        assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
    }
    drop(slow);
    wait::until("the reserve is freed", || wait::equal(used(&stage, "request_reserve_bytes"), 0));
}
