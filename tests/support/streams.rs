//! Fetch streams, without the SDK.

use caudal_harness::wait;
use caudal_proto::v1::fetch_stream_request::Message as Ask;
use caudal_proto::v1::fetch_stream_response::Message as Told;
use caudal_proto::v1::{FetchOpen, FetchStreamRequest, FetchSubscribe};
use tokio::sync::mpsc::{Sender, channel};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use crate::api::{Api, named};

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
