//! Retries, order, and what producers report after a rejection.

use caudal_client::{NewRecord, Reason};
use caudal_harness::{Fixture, wait};
use caudal_kafka::ErrorCode;
use caudal_tests::api::Stage;
use caudal_tests::kafka;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn the_retry_of_a_stored_batch_succeeds_after_its_schema_is_deleted() {
    let stage = Stage::new().await;
    stage.api.create("t", 1, &[FULL]).await;
    let value = framed(register(&stage.broker, "t-value", "AVRO", AVRO).await, b"\x02a");
    let send = async |sequence| stage.api.send_batch("t", 0, sequenced(sequence, &value)).await;
    send(0).await.unwrap();
    sdk::connect(&stage).await.schemas().delete("t-value", None, false).await.unwrap();
    assert_eq!(send(1).await.unwrap_err().reason, Reason::SchemaViolation);
    assert!(send(0).await.unwrap().duplicate);
    assert_eq!(stage.api.read_all("t", 0).await.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn without_the_registrys_quorum_an_unknown_id_is_retriable_and_nothing_overtakes_it() {
    let mut cluster =
        Fixture::new().listener("kafka").topic("t -p 3 -r 1 -c schema.validation.value=id").cluster(3);
    let (survivor, others) = cluster.brokers.split_first_mut().unwrap();
    let id = register(&others[0], "t-value", "AVRO", AVRO).await;
    let (mut client, mut partition) = (kafka::client::Client::connect(survivor).await, 0);
    wait::until_async("a partition of this broker accepts a record", async || {
        partition = (partition + 1) % 3;
        let code = client.produce("t", partition, sequenced(0, &framed(id, b""))).await.error_code;
        assert_ne!(code, ErrorCode::INVALID_RECORD, "another broker has registered the schema");
        wait::equal(code, ErrorCode::NONE)
    })
    .await;
    others.iter_mut().for_each(|broker| drop(broker.kill()));
    // A leader of the registry needs a moment to notice that it is alone.
    wait::until_async("the registry is unavailable", async || {
        let result = client.produce("t", partition, sequenced(1, &framed(id + 1, b""))).await;
        wait::that(result, |result| result.error_code != ErrorCode::INVALID_RECORD)
    })
    .await;
    let mut results = Vec::new();
    for (sequence, id) in [(1, id + 1), (2, id), (1, id)] {
        results.push(client.produce("t", partition, sequenced(sequence, &framed(id, b""))).await);
    }
    assert_eq!(results[0].error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    assert!(results[0].error_message.as_ref().unwrap().contains("schema registry is unavailable"));
    assert_eq!(
        results[1].error_code,
        ErrorCode::NOT_LEADER_OR_FOLLOWER,
        "a gap would be fatal to some clients"
    );
    assert_eq!(results[2].base_offset, 1, "known ids need no quorum");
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
