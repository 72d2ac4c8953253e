//! The requests of a user who is above a quota leave memory for other users at the same address.

use std::io::{BufReader, Write};

use caudal_harness::wait;
use caudal_kafka::ErrorCode;
use caudal_proto::batch::Codec;
use caudal_proto::v1::{self, Operation, UserChange};
use caudal_tests::access::{Secured, TOPIC, on_topic};
use caudal_tests::batches::batch;
use caudal_tests::kafka::client::produce_request;
use caudal_tests::{console, streams};
use rustls::ClientConfig;
use tokio::task::JoinSet;
use tokio_stream::StreamExt;

const WRITERS: usize = 48;
const VALUE_BYTES: usize = 900_000;

async fn set_quota(secured: &Secured, rate: u64) {
    secured.alter("ann", UserChange { produce_bytes_per_second: Some(rate), ..Default::default() }).await;
}

/// Returns the certificates of a user that has to wait for days, and of one without a quota.
async fn start(brokers: usize) -> (Secured, ClientConfig, ClientConfig) {
    let secured = Secured::start(brokers, &["memory_bytes=256MiB"]);
    let limited = secured.user("ann", &[on_topic(Operation::All)]).await;
    let unlimited = secured.user("bob", &[on_topic(Operation::All)]).await;
    set_quota(&secured, 1).await;
    post(&secured, 0, &limited)().assert(200, "offset");
    (secured, limited, unlimited)
}

fn post(secured: &Secured, broker: usize, user: &ClientConfig) -> impl FnOnce() -> console::Response + use<> {
    let broker = &secured.brokers[broker];
    let mut client =
        console::Client::of(broker).over_tls(user.clone()).with("content-type", "application/json");
    client.address = broker.address().parse().unwrap();
    move || {
        let head = client.head("POST", &format!("/v1/topics/{TOPIC}/records?key=k"), VALUE_BYTES);
        let mut connection = client.connect();
        connection.write_all(format!("{head}{:?}", "x".repeat(VALUE_BYTES - 2)).as_bytes()).unwrap();
        console::Response::read(&mut BufReader::new(connection))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn few_http_requests_wait_for_a_quota_at_the_leader_or_at_another_broker() {
    let (secured, limited, unlimited) = start(2).await;
    for broker in 0..2 {
        let mut posts = JoinSet::new();
        for _ in 0..WRITERS {
            posts.spawn_blocking(post(&secured, broker, &limited));
        }
        // The user has 6 MiB, and one more request.
        for _ in 0..WRITERS - 8 {
            let response = wait::done("a post is rejected", posts.join_next()).await.unwrap().unwrap();
            response.assert(429, "memory for requests");
        }
        let mut others = JoinSet::new();
        for _ in 0..8 {
            others.spawn_blocking(post(&secured, broker, &unlimited));
        }
        others.join_all().await.iter().for_each(|response| response.assert(200, "offset"));
        set_quota(&secured, 1 << 30).await;
        posts.join_all().await;
        set_quota(&secured, 1).await;
        post(&secured, 0, &limited)().assert(200, "offset");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_that_wait_for_a_quota_leave_windows_for_others() {
    let (secured, limited, _) = start(1).await;
    let grpc = secured.grpc(0, limited);
    let open = v1::ProduceStreamRequest {
        message: Some(v1::produce_stream_request::Message::Open(Default::default())),
    };
    let mut ends = JoinSet::new();
    for _ in 0..WRITERS {
        let requests = tokio_stream::once(open.clone()).chain(tokio_stream::pending());
        let mut stream = grpc.open::<v1::ProduceStreamResponse, _>("ProduceStream", requests).await.unwrap();
        ends.spawn(async move {
            loop {
                if let Err(status) = streams::next(&mut stream).await {
                    return status;
                }
            }
        });
    }
    // The broker has 64 windows, of which 36 may wait for quotas.
    for _ in 0..WRITERS - 36 {
        let status = wait::done("a stream ends", ends.join_next()).await.unwrap().unwrap();
        assert!(status.message().contains("quota"), "{status}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn kafka_requests_without_a_response_wait_for_their_quota_before_they_are_read() {
    let (secured, limited, unlimited) = start(1).await;
    let records = batch(&[&vec![7; VALUE_BYTES]], Codec::None);
    let mut writers = JoinSet::new();
    for _ in 0..WRITERS {
        let mut client = secured.kafka(0, limited.clone()).await;
        let request = produce_request(TOPIC, 0, &[(0, records.clone())]);
        writers.spawn(async move {
            client.send(9, &request).await;
            client.versions().await;
        });
    }
    let mut other = secured.kafka(0, unlimited).await;
    for offset in 1..=8 {
        let result = other.produce(TOPIC, 0, records.clone()).await;
        assert_eq!((result.error_code, result.base_offset), (ErrorCode::NONE, offset));
    }
    set_quota(&secured, 0).await;
    writers.join_all().await;
    assert_eq!(other.produce(TOPIC, 0, records).await.base_offset, 9 + WRITERS as i64);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_post_that_waits_too_long_for_its_quota_is_throttled_and_has_no_unknown_outcome() {
    let (secured, limited, _) = start(1).await;
    post(&secured, 0, &limited)().assert(429, "quota of produced bytes");
}
