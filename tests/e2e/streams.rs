//! The two streams: answers in order, windows and credit, seek, pause, heartbeats; clients that vanish or never read.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use caudal_broker::limits::PRODUCE_IN_FLIGHT_MAX;
use caudal_harness::wait;
use caudal_proto::batch::{Codec, Header};
use caudal_proto::v1::fetch_stream_request::Message as Ask;
use caudal_proto::v1::fetch_stream_response::Message as Told;
use caudal_proto::v1::produce_stream_request::Message as Send;
use caudal_proto::v1::produce_stream_response::Message as Answer;
use caudal_proto::v1::{
    Acks, FetchCredit, FetchPause, FetchResume, FetchSeek, OffsetAnchor, ProduceOpen, ProduceSend,
    ProduceStreamRequest, Reason, produce_send_result,
};
use caudal_tests::api::{Api, NO_STALL_TIMEOUT, Stage, named};
use caudal_tests::batches::batch;
use caudal_tests::http::scrape;
use caudal_tests::streams::{ask, fetch_stream, next, subscribe};
use tokio::sync::mpsc::{Sender, channel};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

const TOPIC: &str = "streams";

/// The two ends of a produce stream that is open.
async fn produce_stream(
    api: &Api,
    acks: Acks,
) -> (Sender<ProduceStreamRequest>, Streaming<caudal_proto::v1::ProduceStreamResponse>) {
    let (to, from) = channel(64);
    let open = ProduceStreamRequest { message: Some(Send::Open(ProduceOpen { acks: acks as i32 })) };
    to.send(open).await.unwrap();
    let mut answers =
        api.produce.clone().produce_stream(ReceiverStream::new(from)).await.unwrap().into_inner();
    let first = next(&mut answers).await.unwrap().and_then(|m| m.message);
    assert!(matches!(&first, Some(Answer::Opened(o)) if o.window_bytes > 0 && o.shards > 0), "{first:?}");
    (to, answers)
}

fn send(sequence: u64, topic: &str, values: &[&[u8]]) -> ProduceStreamRequest {
    let batch = batch(values, Codec::None);
    let send = ProduceSend { sequence, topic: Some(named(topic)), partition: Some(0), batch };
    ProduceStreamRequest { message: Some(Send::Send(send)) }
}

#[tokio::test(flavor = "multi_thread")]
async fn answers_come_in_order_and_an_error_ends_nothing_else() {
    let stage = Stage::new().await;
    stage.api.create(TOPIC, 1, &[]).await;
    let (to, mut answers) = produce_stream(&stage.api, Acks::All).await;
    for sequence in 1..=20 {
        let topic = if sequence == 7 { "nowhere" } else { TOPIC };
        to.send(send(sequence, topic, &[b"x"])).await.unwrap();
    }
    drop(to);
    let (mut offsets, mut errors) = (Vec::new(), Vec::new());
    while let Some(answer) = next(&mut answers).await.unwrap() {
        match answer.message.expect("a message") {
            Answer::Result(r) => match r.result.expect("a result") {
                produce_send_result::Result::Receipt(receipt) => {
                    offsets.push((r.sequence, receipt.base_offset))
                }
                produce_send_result::Result::Error(error) => errors.push((r.sequence, error.reason())),
            },
            Answer::Window(_) => {}
            Answer::Opened(_) => panic!("opened twice"),
        }
    }
    let wanted: Vec<(u64, i64)> = (1..=20).filter(|s| *s != 7).zip(0..).collect();
    assert_eq!(offsets, wanted);
    assert_eq!(errors, [(7, Reason::UnknownTopic)]);
}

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
async fn a_stream_that_skips_a_sequence_or_does_not_open_is_refused() {
    let stage = Stage::new().await;
    stage.api.create(TOPIC, 1, &[]).await;
    let (to, mut answers) = produce_stream(&stage.api, Acks::All).await;
    to.send(send(2, TOPIC, &[b"x"])).await.unwrap();
    let status = next(&mut answers).await.expect_err("sequence 1 was left out");
    assert_eq!(status.code(), tonic::Code::InvalidArgument, "{status}");

    let (to, from) = channel(1);
    to.send(send(1, TOPIC, &[b"x"])).await.unwrap();
    let refused = match stage.api.produce.clone().produce_stream(ReceiverStream::new(from)).await {
        Ok(answers) => next(&mut answers.into_inner()).await.map(|_| ()),
        Err(status) => Err(status),
    };
    assert_eq!(refused.expect_err("no open came first").code(), tonic::Code::InvalidArgument);
    assert_eq!(stage.api.offset(TOPIC, 0, OffsetAnchor::End).await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_producer_that_vanishes_leaves_whole_batches() {
    let stage = Stage::new().await;
    stage.api.create(TOPIC, 1, &[]).await;
    for _ in 0..20 {
        let api = Api::connect(&stage.broker).await;
        let (to, answers) = produce_stream(&api, Acks::All).await;
        for sequence in 1..=5 {
            to.send(send(sequence, TOPIC, &[b"a", b"b", b"c"])).await.unwrap();
        }
        drop((to, answers, api));
    }
    // The broker may still be reading from the closed connections, so batches can also follow this record.
    let last = stage.api.send_values(TOPIC, 0, &["last"]).await.base_offset as usize;
    let all = stage.api.read_all(TOPIC, 0).await;
    let values: Vec<&str> = all.iter().map(|(_, value)| value.as_str()).collect();
    assert_eq!(values[last], "last");
    let mut batches = values[..last].chunks(3).chain(values[last + 1..].chunks(3));
    assert!(batches.all(|whole| whole == ["a", "b", "c"]), "{values:?}");
}

/// The next batches: generation and base offsets.
async fn batches(told: &mut Streaming<caudal_proto::v1::FetchStreamResponse>) -> (u32, Vec<i64>) {
    match after_heartbeats(told).await {
        Told::Batches(b) => {
            let bases = b.batches.iter().map(|b| Header::parse(b).expect("a batch").base_offset);
            (b.generation, bases.collect())
        }
        other => panic!("{other:?}"),
    }
}

/// The next response that is not a heartbeat.
async fn after_heartbeats(stream: &mut Streaming<caudal_proto::v1::FetchStreamResponse>) -> Told {
    let skipping = async {
        loop {
            match stream.message().await.unwrap().and_then(|m| m.message).expect("the stream goes on") {
                Told::Heartbeat(_) => {}
                other => return other,
            }
        }
    };
    wait::done("a response other than a heartbeat", skipping).await
}

/// The next heartbeat: high watermark and place of the subscription; batches are an error.
async fn heartbeat(told: &mut Streaming<caudal_proto::v1::FetchStreamResponse>) -> (i64, i64) {
    match next(told).await.unwrap().and_then(|m| m.message).expect("the stream goes on") {
        Told::Heartbeat(beat) => (beat.tails[0].high_watermark, beat.tails[0].next_offset),
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn subscribe_follow_seek_pause_and_heartbeats() {
    let stage = Stage::new().await;
    stage.api.create(TOPIC, 1, &[]).await;
    stage.api.send_values(TOPIC, 0, &["0"]).await;
    let (to, mut told) = fetch_stream(&stage.api, 1 << 30).await;
    to.send(subscribe(1, TOPIC, 0)).await.unwrap();
    assert_eq!(batches(&mut told).await, (0, vec![0]));
    stage.api.send_values(TOPIC, 0, &["1"]).await;
    assert_eq!(batches(&mut told).await, (0, vec![1]), "it follows");
    assert_eq!(heartbeat(&mut told).await, (2, 2), "idle, it says where the tail is");

    to.send(ask(Ask::Seek(FetchSeek { subscription: 1, offset: 0, generation: 1 }))).await.unwrap();
    let mut seen = Vec::new();
    while seen.len() < 2 {
        let (generation, bases) = batches(&mut told).await;
        assert_eq!(generation, 1);
        seen.extend(bases);
    }
    assert_eq!(seen, [0, 1]);

    to.send(ask(Ask::Pause(FetchPause { subscription: 1 }))).await.unwrap();
    // The broker handles the messages of a stream in order, so this error proves that it has seen the pause.
    to.send(subscribe(2, "nowhere", 0)).await.unwrap();
    let response = after_heartbeats(&mut told).await;
    assert!(matches!(response, Told::Error(_)), "{response:?}");
    stage.api.send_values(TOPIC, 0, &["2"]).await;
    wait::until_async("a heartbeat shows the new record", async || {
        wait::equal(heartbeat(&mut told).await, (3, 2))
    })
    .await;
    to.send(ask(Ask::Resume(FetchResume { subscription: 1 }))).await.unwrap();
    assert_eq!(batches(&mut told).await, (1, vec![2]));
}

#[tokio::test(flavor = "multi_thread")]
async fn one_bad_subscription_leaves_the_others() {
    let stage = Stage::new().await;
    stage.api.create(TOPIC, 1, &[]).await;
    stage.api.send_values(TOPIC, 0, &["0"]).await;
    let (to, mut told) = fetch_stream(&stage.api, 1 << 30).await;
    to.send(subscribe(1, "nowhere", 0)).await.unwrap();
    to.send(subscribe(2, TOPIC, 99)).await.unwrap();
    to.send(subscribe(3, TOPIC, 0)).await.unwrap();
    let (mut errors, mut read) = (Vec::new(), 0);
    while errors.len() < 2 || read < 1 {
        match after_heartbeats(&mut told).await {
            Told::Error(e) => errors.push((e.subscription, e.error.expect("an error").reason())),
            Told::Batches(b) => read += usize::from(b.subscription == 3),
            _ => {}
        }
    }
    errors.sort_unstable();
    assert_eq!(errors, [(1, Reason::UnknownTopic), (2, Reason::OffsetOutOfRange)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn credit_bounds_what_is_sent() {
    let stage = Stage::new().await;
    stage.api.create(TOPIC, 1, &[]).await;
    for _ in 0..10 {
        stage.api.send_batch(TOPIC, 0, batch(&[&[b'x'; 10_000]], Codec::None)).await.unwrap();
    }
    let (to, mut told) = fetch_stream(&stage.api, 1).await;
    to.send(subscribe(1, TOPIC, 0)).await.unwrap();
    assert_eq!(batches(&mut told).await, (0, vec![0]), "the last one may overdraw");
    assert_eq!(heartbeat(&mut told).await, (10, 1), "then nothing more");
    to.send(ask(Ask::Credit(FetchCredit { bytes: 1 << 20 }))).await.unwrap();
    let mut seen = 1;
    while seen < 10 {
        seen += batches(&mut told).await.1.len();
    }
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
