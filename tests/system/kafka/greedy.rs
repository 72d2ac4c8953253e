//! Requests that ask for far more than they send: each is bounded, and a healthy client beside it is served all the while.

use bytes::Bytes;
use caudal_broker::limits::INCOMPLETE_BYTES_TOGETHER;
use caudal_harness::suite::size;
use caudal_harness::wait;
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{api_versions, describe_topic_partitions, heartbeat, list_offsets, produce};
use caudal_tests::api::{NO_STALL_TIMEOUT, Stage};
use caudal_tests::beside::Beside;
use caudal_tests::http::scrape;
use caudal_tests::kafka::LISTEN;
use caudal_tests::kafka::client::{Client, produce_request};
use caudal_tests::kafka::long_names;
use tokio::io::AsyncWriteExt;
use tokio::task::JoinSet;

/// So many unread responses to [`long_names`] exceed a client's budget, while the broker still reads the requests.
const FILL_BUDGET: u32 = 14;

/// The most memory that the broker ever had, in bytes.
fn peak(stage: &Stage) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", stage.broker.pid())).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    line.split_whitespace().next().unwrap().parse::<u64>().unwrap() * 1024
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_name_is_not_copied_for_each_partition() {
    let stage = Stage::with(&[LISTEN, "shards=1"]).await;
    let beside = Beside::begin(&stage).await;
    let mut client = Client::connect(&stage.broker).await;
    let partition = list_offsets::Partition { timestamp: -1, ..Default::default() };
    let topic = list_offsets::Topic { name: "x".repeat(32_767).into(), partitions: vec![partition; 10_000] };
    let request = list_offsets::Request { replica_id: -1, topics: vec![topic], ..Default::default() };
    let told = client.ask(6, &request).await.topics.remove(0).partitions;
    assert_eq!((told.len(), told[0].error_code), (10_000, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
    beside.end(300 << 20).await;
    assert!(peak(&stage) < 500 << 20, "{}", peak(&stage));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_that_is_named_often_is_told_of_once() {
    let stage = Stage::with(&[LISTEN, "shards=1"]).await;
    stage.api.create("wide", 100, &[]).await;
    let beside = Beside::begin(&stage).await;
    let mut client = Client::connect(&stage.broker).await;
    let told = client.topics(&["wide"; 50_000], false).await.topics;
    assert_eq!((told.len(), told[0].partitions.len()), (1, 100));
    let topics = vec![describe_topic_partitions::Topic { name: "wide".into() }; 50_000];
    let page =
        client.ask(0, &describe_topic_partitions::Request { topics, ..Default::default() }).await.topics;
    assert_eq!((page.len(), page[0].partitions.len()), (1, 100));
    beside.end(300 << 20).await;
    assert!(peak(&stage) < 500 << 20, "{}", peak(&stage));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_byte_of_a_request_does_not_keep_the_one_before_it() {
    let stage = Stage::with(&[LISTEN, "shards=1"]).await;
    let beside = Beside::begin(&stage).await;
    let request = produce_request("nothing", -1, &[(0, Bytes::from(vec![0; 20 << 20]))]);
    let mut clients = Vec::new();
    for _ in 0..20 {
        let mut client = Client::connect(&stage.broker).await;
        let sent = client.send(9, &request).await;
        client.write(&[0]).await.unwrap();
        client.answer::<produce::Request>(9, sent).await;
        clients.push(client);
    }
    beside.end(300 << 20).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn answers_that_are_not_taken_hold_little_memory() {
    // The broker accepts about fifteen of these clients at a time, and the next ones when it has closed those.
    let stage =
        Stage::with(&[LISTEN, "shards=1", size("stall_timeout_ms=2000", "stall_timeout_ms=30000")]).await;
    let request = long_names().concat();
    let mut deaf = Vec::new();
    for _ in 0..size(40, 60) {
        let mut client = Client::connect(&stage.broker).await;
        // Where there are too many, the broker closes the connection.
        let _ = client.write(&request).await;
        deaf.push(client);
        assert!(stage.broker.memory() < 400 << 20, "{} bytes of memory", stage.broker.memory());
    }
    let stalled = || scrape(&stage.broker)[r#"caudal_stalled_total{at="socket"}"#];
    wait::until("a stalled connection is closed", || wait::that(stalled(), |count| *count > 0.0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_heartbeat_does_not_wait_for_unread_responses() {
    const CLIENTS: u32 = 60;
    let stage = Stage::with(&[LISTEN, "shards=1", NO_STALL_TIMEOUT]).await;
    let beside = Beside::begin(&stage).await;
    let request = Bytes::from(long_names().concat());
    let mut deaf = JoinSet::new();
    for number in 0..CLIENTS {
        let (mut client, request) = (Client::connect(&stage.broker).await, request.clone());
        let send = async move { (client.io.write_all(&request).await, client) };
        if number < FILL_BUDGET {
            let sent = wait::done("the broker to read a request", send).await;
            deaf.spawn(async { sent });
        } else {
            deaf.spawn(send);
        }
    }
    wait::until("the client's budgets are used up", || {
        let metrics = scrape(&stage.broker);
        wait::that(metrics["caudal_open_requests"], |open| *open >= f64::from(CLIENTS))?;
        let incomplete = metrics[r#"caudal_memory_bytes{budget="incomplete_requests"}"#];
        wait::that(incomplete, |bytes| *bytes >= INCOMPLETE_BYTES_TOGETHER as f64)
    });
    // From the same address.
    let mut member = Client::connect(&stage.broker).await;
    let beat = heartbeat::Request { group_id: "g".into(), ..Default::default() };
    member.ask(4, &beat).await;
    stage.api.create("t", 1, &[]).await;
    beside.end(400 << 20).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn who_leaves_while_a_request_waits_for_others_answers_is_let_go() {
    let stage = Stage::with(&[LISTEN, "shards=1", NO_STALL_TIMEOUT]).await;
    let request = long_names().concat();
    let mut deaf = Vec::new();
    for _ in 0..FILL_BUDGET {
        let mut client = Client::connect(&stage.broker).await;
        client.write(&request).await.unwrap();
        deaf.push(client);
    }
    let mut leaves = Client::connect(&stage.broker).await;
    let hello = api_versions::Request {
        client_software_name: "leaves".into(),
        client_software_version: "1".into(),
        ..Default::default()
    };
    leaves.ask(3, &hello).await;
    leaves.write(&request).await.unwrap();
    // More than is read while the first one waits.
    leaves.write(&request[..100_000]).await.unwrap();
    drop(leaves);
    let connection = r#"caudal_kafka_connections{client="leaves",version="1"}"#;
    wait::until("its connection is closed", || wait::equal(scrape(&stage).get(connection), None));
}
