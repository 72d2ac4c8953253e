//! Reads by key on one broker, through every interface. `tests/system/keys.rs` has clusters.

mod cli;
mod get;
mod http;
mod index;
mod read;
mod sdk;

use caudal_client::{Client, Codec, NewRecord, TransactionalProducer};
use caudal_harness::{Broker, Fixture, wait};
use caudal_proto::v1::{self, ReadRequest};
use caudal_tests::access::{Grpc, TOPIC, reason};
use caudal_tests::keys::*;
use tonic::{Code, Status};

/// A broker with [`TOPIC`], which is created with these arguments.
async fn start(arguments: &str) -> (Broker, Grpc, Client) {
    let broker = Fixture::new().topic(format!("{TOPIC} {arguments}")).broker();
    let grpc = Grpc::over(broker.channel());
    let client = caudal_tests::sdk::connect(&broker).await;
    (broker, grpc, client)
}

/// Writes changes in a transaction, which stays open.
async fn begin(client: &Client, id: &str, changes: &str) -> TransactionalProducer {
    let builder = client.transactional_producer(id).transaction_timeout(std::time::Duration::from_secs(3600));
    let mut producer = builder.build().await.unwrap();
    producer.begin().unwrap();
    for text in changes.split(' ') {
        producer.send(change(text)).await.unwrap();
        producer.flush().await.unwrap();
    }
    producer
}

/// Writes changes, each with its partition and timestamp.
async fn place(client: &Client, changes: &[(&str, i32, i64)]) {
    let records =
        changes.iter().map(|(text, partition, ms)| change(text).partition(*partition).timestamp_ms(*ms));
    write_records(client, Codec::None, records).await;
}

fn recreate(broker: &Broker) {
    broker.ok(format!("topic delete {TOPIC} --yes"));
    broker.ok(format!("topic create {TOPIC}"));
}

/// The arguments of a topic that is compacted at once, and whose tombstones are removed at once.
const EAGER: &str =
    "-c cleanup.policy=compact -c segment.ms=100 -c min.cleanable.dirty.ratio=0 -c delete.retention.ms=0";

#[track_caller]
fn assert_status(status: &Status, code: Code, expected_reason: &str, part: &str) {
    let is_expected = status.code() == code && reason(status) == expected_reason;
    assert!(is_expected && status.message().contains(part), "{status:?}");
}
