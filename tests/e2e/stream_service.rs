//! `Publish` and `Consume` on one broker. `tests/system/stream_service.rs` has clusters.

mod consume;
mod endings;
mod limits;
mod publish;
mod publish_stream;
mod transport;

use caudal_harness::{Broker, Fixture, wait};
use caudal_proto::v1::{self, ConsumeOpen};
use caudal_tests::access::{GROUP, Grpc, TOPIC};
use caudal_tests::stream_service::{committed, numbered, numbers, reading, sized, values};
use tonic::{Code, Status};

/// A broker with [`TOPIC`], which is created with these arguments.
fn start(arguments: &str) -> (Broker, Grpc) {
    let broker = Fixture::new().topic(format!("{TOPIC} {arguments}")).broker();
    let client = Grpc::over(broker.channel());
    (broker, client)
}

#[track_caller]
fn assert_status(status: &Status, code: Code, parts: &[&str]) {
    assert!(status.code() == code && parts.iter().all(|part| status.message().contains(part)), "{status:?}");
}
