//! Retries, order, and what producers report after a rejection.

use caudal_client::administration::schemas::Deletion;
use caudal_client::{NewRecord, Reason};
use caudal_harness::wait;
use caudal_tests::api::Stage;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn the_retry_of_a_stored_batch_succeeds_after_its_schema_is_deleted() {
    let stage = Stage::new().await;
    stage.api.create("t", 1, &[FULL]).await;
    let value = framed(register(&stage.broker, "t-value", "AVRO", AVRO).await, b"\x02a");
    let send = async |sequence| stage.api.send_batch("t", 0, sequenced(sequence, &value)).await;
    send(0).await.unwrap();
    sdk::connect(&stage).await.schemas().delete("t-value", None, Deletion::Soft).await.unwrap();
    assert_eq!(send(1).await.unwrap_err().reason, Reason::SchemaViolation);
    assert!(send(0).await.unwrap().duplicate);
    assert_eq!(stage.api.read_all("t", 0).await.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_sdk_continues_in_order_and_its_receipts_match_the_log() {
    let stage = Stage::new().await;
    stage.api.create("t", 1, &[("max.message.bytes", "200")]).await;
    require_json(&stage.broker, "t").await;
    let (producer, mut sent) = (sdk::connect(&stage).await.producer().build().await.unwrap(), Vec::new());
    for number in 0..200 {
        let value = if number % 50 == 3 { INVALID.to_owned() } else { number.to_string() };
        sent.push((producer.send(NewRecord::to("t").value(value.as_str())).await.unwrap(), value));
    }
    let mut acknowledged = Vec::new();
    for (delivery, value) in sent {
        let index = delivery.index_in_batch().to_string();
        match wait::done("a receipt", delivery).await {
            Ok(receipt) => acknowledged.push((receipt.offset.unwrap(), value)),
            Err(error) => assert_eq!(error.metadata()["record"] == index, value == INVALID, "{error}"),
        }
    }
    assert!(acknowledged.len() > 100 && acknowledged.iter().all(|(_, value)| value != INVALID));
    assert_eq!(stage.api.read_all("t", 0).await, acknowledged);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_cli_names_the_invalid_line_and_counts_what_is_missing() {
    let stage = Stage::new().await;
    stage.api.create("t", 1, &[]).await;
    require_json(&stage.broker, "t").await;
    let error = stage.input(format!("1\n2\n{INVALID}\n4\n")).fails("produce t", 1);
    let missing = 4 - stage.api.read_all("t", 0).await.len();
    for text in ["line 3 is invalid", REASON, &format!("error: {missing} record")] {
        assert!(error.contains(text), "{error}; expected {text}");
    }
}
