//! Fetch and produce streams, without the SDK.

use caudal_harness::wait;
use caudal_proto::batch::{Codec, Header};
use caudal_proto::v1::fetch_stream_request::Message as Ask;
use caudal_proto::v1::fetch_stream_response::Message as Told;
use caudal_proto::v1::produce_stream_request::Message as Send;
use caudal_proto::v1::produce_stream_response::Message as Answer;
use caudal_proto::v1::{
    Acks, FetchOpen, FetchStreamRequest, FetchSubscribe, ProduceOpen, ProduceSend, ProduceStreamRequest,
};
use tokio::sync::mpsc::{Sender, channel};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use crate::api::{Api, named};
use crate::batches::batch;

/// A fetch stream that is open, with so much credit.
pub async fn fetch_stream(
    api: &Api,
    credit_bytes: u64,
) -> (Sender<FetchStreamRequest>, Streaming<caudal_proto::v1::FetchStreamResponse>) {
    let (to, from) = channel(64);
    let open = FetchOpen { max_bytes: 0, heartbeat_ms: 100, credit_bytes, isolation: 0 };
    to.send(ask(Ask::Open(open))).await.unwrap();
    let mut told = api.fetch.clone().fetch_stream(ReceiverStream::new(from)).await.unwrap().into_inner();
    let first = next(&mut told).await.unwrap().and_then(|m| m.message);
    assert!(matches!(first, Some(Told::Opened(_))), "{first:?}");
    (to, told)
}

/// The next response of any stream.
pub async fn next<T>(stream: &mut Streaming<T>) -> Result<Option<T>, tonic::Status> {
    wait::done("the next response of a stream", stream.message()).await
}

pub fn ask(message: Ask) -> FetchStreamRequest {
    FetchStreamRequest { message: Some(message) }
}

pub fn subscribe(subscription: u32, topic: &str, offset: i64) -> FetchStreamRequest {
    let leader_epoch = None;
    ask(Ask::Subscribe(FetchSubscribe {
        subscription,
        topic: Some(named(topic)),
        partition: Some(0),
        offset,
        leader_epoch,
    }))
}

/// The two ends of a produce stream that is open.
pub async fn produce_stream(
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

pub fn send(sequence: u64, topic: &str, values: &[&[u8]]) -> ProduceStreamRequest {
    let batch = batch(values, Codec::None);
    let send = ProduceSend { sequence, topic: Some(named(topic)), partition: Some(0), batch };
    ProduceStreamRequest { message: Some(Send::Send(send)) }
}

/// The next batches: generation and base offsets.
pub async fn batches(told: &mut Streaming<caudal_proto::v1::FetchStreamResponse>) -> (u32, Vec<i64>) {
    match after_heartbeats(told).await {
        Told::Batches(b) => {
            let bases = b.batches.iter().map(|b| Header::parse(b).expect("a batch").base_offset);
            (b.generation, bases.collect())
        }
        other => panic!("{other:?}"),
    }
}

/// The next response that is not a heartbeat.
pub async fn after_heartbeats(stream: &mut Streaming<caudal_proto::v1::FetchStreamResponse>) -> Told {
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
