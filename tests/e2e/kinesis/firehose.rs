//! Firehose producers.

use super::*;
use caudal_tests::kinesis::secured::{ORDERS, Secured, large};

fn firehose(client: &Client) -> Client {
    Client { is_firehose: true, ..client.clone() }
}

fn record(text: &str) -> Value {
    json!({"Data": BASE64_STANDARD.encode(text)})
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_are_spread_over_the_partitions_and_each_record_has_its_own_id() {
    let (stage, kinesis) = start(2).await;
    let (client, mut ids) = (firehose(&kinesis), std::collections::BTreeSet::new());
    for _ in 0..40 {
        let response = client.ok("PutRecordBatch", json!({"Records": [record("a"), record("b\n")]})).await;
        assert_eq!(response["FailedPutCount"], 0);
        ids.extend(column(&response["RequestResponses"], "RecordId").into_iter().map(str::to_owned));
    }
    let mut stored = String::new();
    for partition in 0..2 {
        let records = stage.api.read_all("orders", partition).await;
        assert!(!records.is_empty());
        stored.extend(records.into_iter().map(|(_, text)| text));
    }
    assert_eq!((ids.len(), stored), (80, "ab\n".repeat(40)));
}

#[tokio::test(flavor = "multi_thread")]
async fn topics_are_listed_and_invalid_puts_write_nothing() {
    let (stage, kinesis) = start(1).await;
    let client = firehose(&kinesis);
    stage.ok("topic alter orders --set max.message.bytes=2000");
    stage.ok("topic create keyed -c cleanup.policy=compact");
    for (request, names, has_more) in [
        (json!({"Limit": 1}), json!(["keyed"]), true),
        (json!({"ExclusiveStartDeliveryStreamName": "keyed"}), json!(["orders"]), false),
        (json!({"DeliveryStreamType": "MSKAsSource"}), json!([]), false),
    ] {
        let expected = json!({"DeliveryStreamNames": names, "HasMoreDeliveryStreams": has_more});
        assert_eq!(client.ok("ListDeliveryStreams", request).await, expected);
    }
    for (stream, records, kind, text) in [
        ("orders", vec![record("a"), record(&large("b"))], "InvalidArgument", "record 1"),
        ("orders", vec![record("a"), json!({})], "Validation", "record 1: Data is required"),
        ("orders", vec![record("a"); 501], "Validation", "1 to 500"),
        ("keyed", vec![record("a")], "InvalidArgument", "key"),
        ("__groups", vec![record("a")], "InvalidArgument", "__groups"),
        ("", vec![record("a")], "Validation", "DeliveryStreamName must not be empty"),
        ("missing", vec![record("a")], "ResourceNotFound", "missing"),
    ] {
        let request = json!({"DeliveryStreamName": stream, "Records": records});
        assert_fails(client.call("PutRecordBatch", request).await, kind, text);
    }
    assert_fails(client.call("CreateDeliveryStream", json!({})).await, "InvalidArgument", "caudal-lake");
    assert_fails(client.call("DeleteStream", json!({})).await, "UnknownOperation", "DeleteStream");
    assert!(kinesis.read(0).await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_producer_needs_a_signature_for_firehose_and_its_permission() {
    let secured = Secured::start(1);
    secured.create_topic(ORDERS);
    let (alice, put) = (firehose(&secured.alice), json!({"Record": record("a"), "Records": [record("b")]}));
    assert_fails(alice.call("DescribeDeliveryStream", json!({})).await, "AccessDenied", "alice");
    assert_eq!(alice.ok("ListDeliveryStreams", json!({})).await["DeliveryStreamNames"], json!([]));
    secured.ok("access allow alice read,create,alter,alter-configs,delete orders");
    for operation in ["PutRecord", "PutRecordBatch"] {
        assert_fails(alice.call(operation, put.clone()).await, "AccessDenied", "alice");
    }
    secured.ok("access revoke alice read,create,alter,alter-configs,delete orders");
    secured.ok("access allow alice write orders");
    let wrong = Client { secret: secured.root.secret.clone(), ..alice.clone() };
    assert_fails(wrong.call("PutRecord", put.clone()).await, "InvalidSignature", "");
    let for_kinesis =
        with_header(secured.alice.request("PutRecord", "{}"), "x-amz-target", "Firehose_20150804.PutRecord");
    assert_fails(alice.send(for_kinesis).await, "IncompleteSignature", "SERVICE");
    for operation in ["DescribeDeliveryStream", "PutRecord", "PutRecordBatch"] {
        alice.ok(operation, put.clone()).await;
    }
    assert_eq!(secured.root.read(0).await, ["a", "b"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_that_fails_midway_names_the_records_that_are_not_stored() {
    let secured = Secured::start(1);
    secured.create_topic(ORDERS);
    let (alice, records) = (firehose(&secured.alice), ["a", "b", "c"].map(|text| record(&large(text))));
    let shrink = async { secured.ok("topic alter orders --set max.message.bytes=2000") };
    let response =
        secured.interrupt(alice.ok("PutRecordBatch", json!({"Records": records})), 0, shrink).await;
    assert_eq!(
        column(&response["RequestResponses"], "ErrorCode"),
        ["", "InternalFailure", "InternalFailure"]
    );
    assert_eq!(response["FailedPutCount"], 2);
    assert_eq!(secured.root.read(0).await, ["a"]);
}
