//! Ids and conditions on one broker. `tests/system/ids.rs` has clusters.

mod cli;
mod compaction;
mod conditions;
mod consume;
mod copies;
mod http;
mod publish;
mod sdk;
mod settings;

use caudal_harness::{Broker, Fixture, wait};
use caudal_proto::v1;
use caudal_tests::access::{Grpc, TOPIC, reason};
use caudal_tests::ids::*;
use caudal_tests::keys::whole_topic;
use tonic::{Code, Status};

/// A broker with [`TOPIC`], which is created with these arguments.
fn start(arguments: &str) -> (Broker, Grpc) {
    let broker = Fixture::new().topic(format!("{TOPIC} {arguments}")).broker();
    let grpc = Grpc::over(broker.channel());
    (broker, grpc)
}

async fn stored(grpc: &Grpc) -> String {
    grpc.read_to_end(whole_topic()).await.unwrap().0
}

#[track_caller]
fn assert_status(status: &Status, code: Code, expected_reason: &str, part: &str) {
    let is_expected = status.code() == code && reason(status) == expected_reason;
    assert!(is_expected && status.message().contains(part), "{status:?}");
}
