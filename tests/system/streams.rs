//! Streams with large volumes: windows, and clients that read late or never.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use caudal_broker::limits::PRODUCE_IN_FLIGHT_MAX;
use caudal_harness::wait;
use caudal_proto::batch::Codec;
use caudal_proto::v1::produce_stream_request::Message as Send;
use caudal_proto::v1::produce_stream_response::Message as Answer;
use caudal_proto::v1::{Acks, OffsetAnchor, ProduceOpen, ProduceStreamRequest, produce_send_result};
use caudal_tests::api::{Api, NO_STALL_TIMEOUT, Stage};
use caudal_tests::batches::batch;
use caudal_tests::http::scrape;
use caudal_tests::streams::{batches, fetch_stream, next, produce_stream, send, subscribe};
use tokio::sync::mpsc::channel;
use tokio_stream::wrappers::ReceiverStream;

const TOPIC: &str = "streams";

#[tokio::test(flavor = "multi_thread")]
async fn the_window_is_granted_again_as_answers_come() {
    let stage = Stage::new().await;
    stage.api.create(TOPIC, 1, &[]).await;
    let (to, from) = channel(1);
    let open = ProduceStreamRequest { message: Some(Send::Open(ProduceOpen { acks: Acks::All as i32 })) };
    to.send(open).await.unwrap();
    let mut answers =
        stage.api.produce.clone().produce_stream(ReceiverStream::new(from)).await.unwrap().into_inner();
    let value = vec![b'x'; 900_000];
    let size = batch(&[&value], Codec::None).len() as u64;
    let (mut window, mut sent, mut answered) = (0, 0, 0);
    // More than twice the first window; a stream that did not grant would never come to its end.
    while answered < 60 {
        while sent < 60 && window >= size {
            sent += 1;
            window -= size;
            to.send(send(sent, TOPIC, &[&value])).await.unwrap();
        }
        match next(&mut answers).await.unwrap().and_then(|m| m.message).expect("the stream goes on") {
            Answer::Opened(opened) => window = opened.window_bytes,
            Answer::Window(granted) => window += granted.bytes,
            Answer::Result(result) => {
                assert!(matches!(result.result, Some(produce_send_result::Result::Receipt(_))), "{result:?}");
                answered += 1;
            }
        }
    }
    assert_eq!(stage.api.offset(TOPIC, 0, OffsetAnchor::End).await, 60);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_producer_that_takes_its_answers_late_gets_all_of_them() {
    const BATCHES: u64 = 60_000;
    let stage = Stage::with(&[NO_STALL_TIMEOUT]).await;
    let (to, mut answers) = produce_stream(&stage.api, Acks::All).await;
    let sent = Arc::new(AtomicU64::new(0));
    let progress = Arc::clone(&sent);
    tokio::spawn(async move {
        for sequence in 1..=BATCHES {
            to.send(send(sequence, "nowhere", &[b"x"])).await.unwrap();
            progress.store(sequence, Ordering::Relaxed);
        }
    });
    // Until what may wait is full: then more answers are made at once than there may be.
    let mut before = 0;
    let is_blocked = || {
        let metrics = scrape(&stage.broker);
        let handled =
            metrics.get(r#"caudal_batches_total{outcome="UNKNOWN_TOPIC"}"#).map_or(0, |n| *n as u64);
        let (sent, unread) =
            (sent.load(Ordering::Relaxed), metrics[r#"caudal_memory_bytes{budget="responses"}"#]);
        wait::equal(std::mem::replace(&mut before, handled), handled)?;
        wait::that((sent, handled, unread), |_| unread > 0.0 && sent > handled + PRODUCE_IN_FLIGHT_MAX as u64)
    };
    wait::until("unread responses block the stream", is_blocked);
    let mut answered = 0;
    while let Some(answer) = next(&mut answers).await.unwrap() {
        answered += u64::from(matches!(answer.message, Some(Answer::Result(_))));
    }
    assert_eq!(answered, BATCHES);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_that_never_reads_holds_up_nobody() {
    let stage = Stage::with(&[NO_STALL_TIMEOUT]).await;
    stage.api.create(TOPIC, 1, &[]).await;
    let big = batch(&[&[b'x'; 900_000]], Codec::None);
    for _ in 0..40 {
        stage.api.send_batch(TOPIC, 0, big.clone()).await.unwrap();
    }
    let mut silent = Vec::new();
    for _ in 0..8 {
        let api = Api::connect(&stage.broker).await;
        let (to, told) = fetch_stream(&api, u64::MAX / 2).await;
        to.send(subscribe(1, TOPIC, 0)).await.unwrap();
        silent.push((api, to, told));
    }
    for n in 40..60 {
        assert_eq!(stage.api.send_batch(TOPIC, 0, big.clone()).await.unwrap().base_offset, n);
    }
    let (to, mut told) = fetch_stream(&stage.api, u64::MAX / 2).await;
    to.send(subscribe(1, TOPIC, 0)).await.unwrap();
    let mut seen = 0;
    while seen < 60 {
        seen += batches(&mut told).await.1.len();
    }
    assert!(stage.broker.memory() < 600 << 20, "{} bytes of memory", stage.broker.memory());
    drop(silent);
}
