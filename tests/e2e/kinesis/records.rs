//! Puts and reads, also through other protocols.

use caudal_client::NewRecord;
use caudal_proto::batch::{Codec, records};

use super::*;
use caudal_tests::kinesis::secured::{ORDERS, Secured, large};

#[tokio::test(flavor = "multi_thread")]
async fn records_and_aggregates_are_shared_with_kafka_and_grpc_clients() {
    let (stage, client) = start(2).await;
    // The MD5 digests of "a" and "b" begin with 0x0c and 0x92.
    let broken = aggregate(&["a"], &[(1, "no such key")]);
    let receipts =
        client.put(&[entry("b", "w"), aggregate(&["b", "c"], &[(1, "x"), (0, "y")]), broken.clone()]).await;
    assert_eq!(column(&receipts, "ShardId"), [1, 0, 0].map(shard_id));
    assert_eq!(stage.api.read_all("orders", 1).await, [(0, "w".to_owned())]);
    let mut kafka = caudal_tests::kafka::client::Client::connect(&stage.broker).await;
    let stored = bytes::Bytes::from(kafka.fetch("orders", 0, 0, 0).await.records.0.concat());
    let first = records(&stored, 1 << 20).unwrap().next().unwrap().unwrap();
    assert_eq!((first.key, first.value), (Some("c".into()), Some("x".into())));

    produce(&stage, &[Some(b"\xff"), Some(b"\"\n")]).await;
    stage.api.send_values("orders", 0, &["grpc"]).await;
    let page = client.get(&client.iterator(0, "TRIM_HORIZON").await).await.unwrap();
    let read = &page["Records"];
    assert_eq!(column(read, "PartitionKey"), ["c", "b", "a", "/w==", "\"\n", "5"]);
    assert_eq!(texts(&page)[3..], ["0", "1", "grpc"]);
    assert_eq!(read[2]["Data"], broken["Data"]);
    assert_eq!(
        [0, 2].map(|at| &read[at]["SequenceNumber"]),
        [1, 2].map(|at| &receipts[at]["SequenceNumber"])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn small_pages_continue_within_and_across_batches_of_every_codec() {
    let (stage, client) = start(1).await;
    let values: Vec<String> = (0..30).map(|number| number.to_string()).collect();
    for (chunk, codec) in values.chunks(6).zip(Codec::ALL) {
        let chunk: Vec<&[u8]> = chunk.iter().map(String::as_bytes).collect();
        stage.api.send_batch("orders", 0, caudal_tests::batches::batch(&chunk, codec)).await.unwrap();
    }

    let mut iterator = client.iterator(0, "TRIM_HORIZON").await;
    for expected in values.chunks(4) {
        let page = client.ok("GetRecords", json!({"ShardIterator": iterator, "Limit": 4})).await;
        assert_eq!(texts(&page), expected);
        assert_eq!(page["MillisBehindLatest"] == 0, expected.last() == values.last());
        iterator = page["NextShardIterator"].clone();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_iterator_type_starts_at_its_record() {
    let (stage, client) = start(1).await;
    produce(&stage, &[None; 3]).await;
    let (mut oldest, mut latest) =
        (client.iterator(0, "TRIM_HORIZON").await, client.iterator(0, "LATEST").await);
    let mut page = client.ok("GetRecords", json!({"ShardIterator": oldest, "Limit": 2})).await;
    assert!(page["MillisBehindLatest"].as_u64() > Some(86_400_000), "{page}");
    assert_eq!(client.drain(&mut page["NextShardIterator"]).await, ["2"]);
    let second = &page["Records"][1];
    for (kind, at, expected) in [
        ("AT_SEQUENCE_NUMBER", &second["SequenceNumber"], "12"),
        ("AFTER_SEQUENCE_NUMBER", &second["SequenceNumber"], "2"),
        ("AT_TIMESTAMP", &second["ApproximateArrivalTimestamp"], "12"),
        ("AT_TIMESTAMP", &json!(1_700_000_001.124), "2"),
        ("AT_TIMESTAMP", &json!(1_700_000_003), ""),
    ] {
        assert_eq!(
            client.drain(&mut client.iterator_at(0, kind, at).await.unwrap()).await.concat(),
            expected,
            "{kind} {at}"
        );
    }
    client.put_texts(&["3"]).await;
    assert_eq!(client.drain(&mut latest).await, ["3"]);
    stage.ok("topic trim orders --before-offset 2 --yes");
    assert_eq!(client.drain(&mut oldest).await, ["2", "3"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_committed_records_are_read_and_a_closed_shard_waits_for_its_transactions() {
    let (stage, client) = start(1).await;
    let sdk = caudal_tests::sdk::connect(&stage).await;
    let mut producer = sdk.transactional_producer("t").build().await.unwrap();
    for text in ["aborted", "committed"] {
        producer.begin().unwrap();
        producer.send(NewRecord::to("orders").value(text)).await.unwrap();
        producer.flush().await.unwrap();
        if text == "aborted" {
            producer.abort().await.unwrap();
        }
    }
    client.put_texts(&["plain"]).await;
    let mut iterators = [client.iterator(0, "TRIM_HORIZON").await, client.iterator(0, "LATEST").await];
    client.grow(2).await.unwrap();
    assert!(client.drain(&mut iterators[0]).await.is_empty() && iterators[0].is_string());
    producer.commit().await.unwrap();
    for mut iterator in iterators {
        let mut read = Vec::new();
        wait::until_async("the shard ends", async || {
            read.extend(client.drain(&mut iterator).await);
            wait::equal(&iterator, &Value::Null)
        })
        .await;
        assert_eq!(read, ["committed", "plain"]);
    }
    // This shard has only the commit marker.
    client.grow(3).await.unwrap();
    let page = client.get(&client.iterator(1, "TRIM_HORIZON").await).await.unwrap();
    assert!(texts(&page).is_empty() && page["ChildShards"].is_array(), "{page}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_put_that_fails_midway_stores_nothing_later_in_that_shard() {
    let secured = Secured::start(1);
    secured.create_topic(&format!("{ORDERS} --partitions 2"));
    let (first, second, third) = (large("1"), large("2"), format!("{:200}", 3));
    let entries = [
        routed(0, "0"),
        aggregate(&["k"], &[(0, &first), (0, &second)]),
        routed(0, &third),
        routed(u128::MAX, "other"),
    ];
    let shrink = async { secured.ok("topic alter orders --set max.message.bytes=2000") };
    let response = secured.put_around(0, 0, &entries, shrink).await;
    assert_eq!(column(&response["Records"], "ErrorCode"), ["", "InternalFailure", "InternalFailure", ""]);
    assert_eq!(response["FailedRecordCount"], 2);
    assert_eq!(secured.root.read(0).await, ["0", "1"]);
    assert_eq!(secured.root.read(1).await, ["other"]);
}

/// After a restart no records are in memory, and only the reader threads read files.
#[tokio::test(flavor = "multi_thread")]
async fn an_empty_get_records_reads_no_file() {
    let (mut stage, client) = start(1).await;
    client.put_texts(&["a"]).await;
    let (oldest, latest) = (client.iterator(0, "TRIM_HORIZON").await, client.iterator(0, "LATEST").await);
    stage.crash().await;
    let client = Client::to(&stage.broker);
    let wakeups = || -> u64 {
        let threads = std::fs::read_dir(format!("/proc/{}/task", stage.broker.pid())).unwrap();
        let states =
            threads.filter_map(|thread| std::fs::read_to_string(thread.ok()?.path().join("status")).ok());
        let readers: String = states.filter(|state| state.starts_with("Name:\treader-")).collect();
        readers.lines().filter_map(|line| line.split_once("ctxt_switches:\t")?.1.parse::<u64>().ok()).sum()
    };
    for (iterator, records) in [(oldest, 1), (latest, 0)] {
        let before = wakeups();
        for _ in 0..100 {
            assert_eq!(texts(&client.get(&iterator).await.unwrap()).len(), records);
        }
        assert_eq!(wakeups() - before >= 50, records > 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_aggregate_is_stored_in_several_batches() {
    let (stage, client) = start(1).await;
    client.put(&[aggregate(&["a"], &vec![(0, "x"); 5000])]).await;
    let mut kafka = caudal_tests::kafka::client::Client::connect(&stage.broker).await;
    let stored = bytes::Bytes::from(kafka.fetch("orders", 0, 4999, 0).await.records.0.concat());
    assert_eq!(records(&stored, 1 << 20).unwrap().header().base_offset, 4096);
    assert_eq!(client.read(0).await.len(), 5000);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_iterator_may_be_quoted() {
    let (_stage, client) = start(1).await;
    client.put_texts(&["a"]).await;
    let quoted = client.iterator(0, "TRIM_HORIZON").await.to_string();
    assert_eq!(client.drain(&mut json!(quoted)).await, ["a"]);
}
