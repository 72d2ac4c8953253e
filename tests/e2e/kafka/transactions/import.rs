//! Transactions and topics in import mode.

use caudal_proto::v1::OffsetAnchor;
use caudal_tests::api::Stage;
use caudal_tests::import::SOURCE;
use caudal_tests::kafka::LISTEN;
use caudal_tests::kafka::transactions::producer::{Producer, Protocol};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_completes_without_taking_an_offset_of_an_import() {
    let stage = Stage::with(&[LISTEN]).await;
    stage.api.create("t", 1, &[SOURCE]).await;
    let mut client = Client::connect(&stage.broker).await;
    let mut producer = Producer::start(&stage, Protocol::Old, "early").await;
    assert_eq!(producer.add(&[("t", 0)]).await, [ErrorCode::NONE]);
    assert_eq!(producer.produce(0, "rejected").await, ErrorCode::POLICY_VIOLATION);
    producer.abort().await;
    assert_eq!(completed(&mut client, "early").await, "CompleteAbort");
    assert_eq!(stage.api.offset("t", 0, OffsetAnchor::End).await, 0);
}
