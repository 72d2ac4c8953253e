//! Transactions on a topic with schema validation.

use caudal_kafka::ErrorCode;
use caudal_tests::api::Stage;
use caudal_tests::kafka::transactions::producer::{Producer, Protocol};
use caudal_tests::kafka::{LISTEN, client::Client};
use caudal_tests::validation::{INVALID, require_json};

use super::read_committed;

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_batch_is_rejected_before_and_after_its_partition_joins() {
    let stage = Stage::with(&[LISTEN]).await;
    stage.api.create("t", 3, &[]).await;
    require_json(&stage.broker, "t").await;
    let mut client = Client::connect(&stage.broker).await;
    for (partition, protocol) in (0..).zip(Protocol::ALL) {
        let mut producer = Producer::start(&stage, protocol, &format!("p{partition}")).await;
        for value in ["1", "2"] {
            assert_eq!(producer.produce(partition, INVALID).await, ErrorCode::INVALID_RECORD);
            producer.write(partition, value).await;
        }
        producer.commit().await;
        assert_eq!(read_committed(&mut client, partition, 3).await, ["1", "2", "COMMIT"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn after_an_abort_a_producer_may_skip_exactly_the_sequence_numbers_of_its_rejected_batch() {
    let stage = Stage::with(&[LISTEN]).await;
    stage.api.create("t", 1, &[]).await;
    require_json(&stage.broker, "t").await;
    let mut producer = Producer::start(&stage, Protocol::ALL[1], "p").await;
    producer.write(0, "1").await;
    assert_eq!(producer.produce(0, INVALID).await, ErrorCode::INVALID_RECORD);
    producer.sequences.insert(0, 2);
    assert_eq!(producer.produce(0, "2").await, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
    producer.abort().await;
    assert_eq!(producer.add(&[("t", 0)]).await, [ErrorCode::NONE]);
    producer.sequences.insert(0, 3);
    assert_eq!(producer.produce(0, "3").await, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
    producer.sequences.insert(0, 2);
    producer.write(0, "4").await;
    producer.commit().await;
    let mut client = Client::connect(&stage.broker).await;
    assert_eq!(read_committed(&mut client, 0, 4).await, ["ABORT", "4", "COMMIT"]);
}
