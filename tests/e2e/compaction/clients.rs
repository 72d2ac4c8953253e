//! Producers, consumers and groups on a compacted topic: keys, tombstones, and gaps between offsets.

use caudal_client::administration::topics::TopicAlteration;
use caudal_client::{ErrorKind, NewRecord, Reason, Start};
use caudal_harness::wait;
use caudal_proto::v1::{FetchFormat, FetchItem, FetchRequest};
use caudal_tests::api::{Api, named};
use caudal_tests::compacted_topic::{KEPT, TOPIC, read, start, wait_for_cleaning, write, write_changes};
use caudal_tests::sdk;
use serde_json::json;

#[test]
fn consumers_and_groups_pass_the_gaps_and_tell_null_from_empty() {
    let cluster = start(1, &[]);
    write_changes(&cluster);
    wait_for_cleaning(&cluster.brokers[0], 7);
    assert_eq!(read(&cluster, &[]), KEPT);
    assert_eq!(read(&cluster, &["-o", "0:4"]), "1 b=first-b\n2 d=\n", "it ends in a gap");
    assert_eq!(read(&cluster, &["-o", "3:5"]), "", "it is only a gap");
    assert_eq!(read(&cluster, &["-o", "4"]), "5 c=NULL\n6 a=third-a\n", "it begins in a gap");
    let documents = cluster.ok("consume users -e -f json --null ignored");
    let value = |line| serde_json::from_str::<serde_json::Value>(line).unwrap()["value"].take();
    let values: Vec<_> = documents.lines().map(value).collect();
    assert_eq!(values, [json!("first-b"), json!(""), json!(null), json!("third-a")]);

    let lag = || cluster.json("group describe g")["groups"][0]["lag_records"].take();
    assert_eq!(read(&cluster, &["-g", "g", "-n", "2"]), "1 b=first-b\n2 d=\n");
    assert_eq!(lag(), 2, "the gap after the committed offset is no lag");
    assert_eq!(read(&cluster, &["-g", "g"]), "5 c=NULL\n6 a=third-a\n");
    assert_eq!(lag(), 0);
    let explained = cluster.ok("group explain g");
    assert!(explained.contains("No records are waiting"), "{explained}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_smallest_fetch_returns_the_next_record_from_every_offset() {
    let cluster = start(1, &[]);
    write_changes(&cluster);
    wait_for_cleaning(&cluster.brokers[0], 7);
    let mut api = Api::connect(&cluster.brokers[0]).await;
    for (offset, next) in (0..).zip([1, 1, 2, 5, 5, 5, 6]) {
        let item = FetchItem { topic: Some(named(TOPIC)), partition: Some(0), offset, ..Default::default() };
        let format = FetchFormat::Records as i32;
        let request = FetchRequest { items: vec![item], format, max_bytes: 1, ..Default::default() };
        let result = api.fetch.fetch(request).await.unwrap().into_inner().results.remove(0);
        assert_eq!(result.records.first().map(|record| record.offset), Some(next), "from {offset}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_sdk_rejects_only_the_record_without_a_key() {
    let cluster = start(1, &[]);
    let client = sdk::connect(&cluster).await;
    let producer = client.producer().build().await.unwrap();
    let before = producer.send(NewRecord::to(TOPIC).key("").value("")).await.unwrap();
    let error = producer.send(NewRecord::to(TOPIC).value("v")).await.unwrap_err();
    assert_eq!((error.kind(), error.reason()), (ErrorKind::Invalid, Some(Reason::KeyRequired)), "{error}");
    let after = producer.send(NewRecord::tombstone(TOPIC, "k")).await.unwrap();
    assert_eq!((before.await.unwrap().offset, after.await.unwrap().offset), (Some(0), Some(1)));

    let mut consumer = client.consumer().build().await.unwrap();
    consumer.assign_until(TOPIC, 0, Start::Start, 2).await.unwrap();
    let mut tombstones = Vec::new();
    while let Some(batch) = wait::done("a batch", consumer.next_batch()).await.unwrap() {
        tombstones.extend(batch.map(|record| record.unwrap().is_tombstone()));
    }
    assert_eq!(tombstones, [false, true]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_producer_follows_a_change_of_the_cleanup_policy() {
    let cluster = start(1, &[("cleanup.policy", "delete")]);
    let client = sdk::connect(&cluster).await;
    let (admin, producer) = (client.admin(), client.producer().build().await.unwrap());
    let keyless = NewRecord::to(TOPIC).value("v");
    let set_policy = async |policy| {
        let alteration = TopicAlteration::new(TOPIC).set("cleanup.policy", policy);
        admin.alter_topics(vec![alteration], false).await.unwrap().remove(0).1.unwrap();
    };
    producer.send(keyless).await.unwrap().await.unwrap();

    set_policy("compact").await;
    wait::until_async("the producer rejects the record itself", async || {
        let Ok(delivery) = producer.send(keyless).await else { return Ok(()) };
        let result = delivery.await;
        assert!(result.as_ref().err().is_none_or(|error| error.reason() == Some(Reason::KeyRequired)));
        Err(result.into())
    })
    .await;
    producer.send(keyless.key("k")).await.unwrap().await.unwrap();

    set_policy("delete").await;
    wait::until_async("the producer accepts the record again", async || {
        Ok(producer.send(keyless).await?.await?)
    })
    .await;
}

#[test]
fn the_command_line_names_the_lines_without_a_key() {
    let cluster = start(1, &[]);
    let error = cluster.input("one\ntwo\n").fails("produce users", 1);
    assert!(error.contains("lines 1 to 2") && error.contains("every record needs a key"), "{error}");
    write(&cluster, "k v\n");
    assert_eq!(read(&cluster, &[]), "0 k=v\n");
}
