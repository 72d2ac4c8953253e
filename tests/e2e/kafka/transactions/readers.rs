//! What readers of each isolation level see.

use caudal_harness::wait;
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::list_offsets;
use caudal_proto::batch::Codec;
use caudal_tests::batches::{WHEN, batch};
use caudal_tests::kafka::admin::alter_some;
use caudal_tests::kafka::client::{Client, fetch_request};
use caudal_tests::kafka::transactions::producer::{Producer, Protocol};

use super::{COMMITTED, UNCOMMITTED, fetch, read_committed, values};
use crate::kafka::at;
use crate::kafka::group_client::start;

#[tokio::test(flavor = "multi_thread")]
async fn committed_readers_see_only_committed_records_in_every_partition() {
    for protocol in Protocol::ALL {
        let (stage, mut reader) = start().await;
        let mut producer = Producer::start(&stage, protocol, "id").await;
        assert_eq!(producer.epoch, 0, "Flink recognizes an unused id by this");
        for (value, commit) in [("first", true), ("aborted", false), ("last", true)] {
            producer.write(0, value).await;
            producer.write(1, value).await;
            assert_eq!(producer.end(commit).await, ErrorCode::NONE);
        }
        assert_eq!(producer.epoch, protocol.select([0, 0, 3]));
        for partition in [0, 1] {
            let committed = read_committed(&mut reader, partition, 6).await;
            assert_eq!(committed, ["first", "COMMIT", "ABORT", "last", "COMMIT"], "{protocol:?}");
            let all = values(&fetch(&mut reader, partition, UNCOMMITTED).await);
            assert_eq!(all, ["first", "COMMIT", "aborted", "ABORT", "last", "COMMIT"], "{protocol:?}");
        }
    }
}

/// The results of `ListOffsets` for the start, the end, and the time of every record.
async fn listed(client: &mut Client, isolation_level: i8) -> Vec<i64> {
    let mut offsets = Vec::new();
    for timestamp in [-2, -1, WHEN] {
        let request = list_offsets::Request { isolation_level, ..at("t", timestamp) };
        let result = client.ask(7, &request).await.topics.remove(0).partitions.remove(0);
        assert_eq!(result.error_code, ErrorCode::NONE);
        offsets.push(result.offset);
    }
    offsets
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_transaction_is_the_end_of_the_log_for_committed_readers() {
    let (stage, mut reader) = start().await;
    let mut producer = Producer::start(&stage, Protocol::Kip890, "id").await;
    producer.write(0, "open").await;
    reader.produce("t", 0, batch(&[b"plain"], Codec::None)).await;
    for (level, expected) in [(COMMITTED, &[][..]), (UNCOMMITTED, &["open", "plain"])] {
        let result = fetch(&mut reader, 0, level).await;
        assert_eq!(
            (result.error_code, result.last_stable_offset, result.high_watermark),
            (ErrorCode::NONE, 0, 2)
        );
        assert_eq!(values(&result), expected);
    }
    assert_eq!(listed(&mut reader, COMMITTED).await, [0, 0, -1]);
    assert_eq!(listed(&mut reader, UNCOMMITTED).await, [0, 2, 0]);

    let request = fetch::Request { isolation_level: COMMITTED, ..fetch_request("t", 0, 0, 60_000) };
    let waiting = reader.send(12, &request).await;
    producer.commit().await;
    let response = reader.answer::<fetch::Request>(12, waiting).await;
    assert_eq!(values(&response.responses[0].partitions[0]), ["open", "plain", "COMMIT"]);
    assert_eq!(listed(&mut reader, COMMITTED).await, [0, 3, 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_advances_past_aborted_records_that_an_open_transaction_follows() {
    let (stage, mut reader) = start().await;
    let mut aborted = Producer::start(&stage, Protocol::Kip890, "aborted").await;
    let mut open = Producer::start(&stage, Protocol::Old, "open").await;
    aborted.write(0, "aborted").await;
    open.write(0, "open").await;
    aborted.abort().await;
    // The real marker is at offset 2. The broker sends another, because librdkafka fails on empty batches.
    assert_eq!(read_committed(&mut reader, 0, 1).await, ["ABORT"]);
    let gap = fetch(&mut reader, 0, COMMITTED).await.records.0.concat();
    assert_eq!(caudal_proto::batch::Header::parse(&gap).unwrap().last_offset(), 0);
    open.commit().await;
    assert_eq!(read_committed(&mut reader, 0, 4).await, ["open", "ABORT", "COMMIT"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fetch_session_follows_the_last_stable_offset_and_the_isolation_level() {
    let (stage, mut reader) = start().await;
    let mut producer = Producer::start(&stage, Protocol::Kip890, "id").await;
    producer.write(0, "first").await;
    let first =
        fetch::Request { isolation_level: COMMITTED, session_epoch: 0, ..fetch_request("t", 0, 0, 0) };
    let session_id = reader.ask(12, &first).await.session_id;
    let next = |session_epoch, isolation_level, max_wait_ms| fetch::Request {
        session_id,
        session_epoch,
        isolation_level,
        max_wait_ms,
        min_bytes: 1,
        ..Default::default()
    };
    assert!(reader.ask(12, &next(1, COMMITTED, 0)).await.responses.is_empty());
    let other_level = reader.ask(12, &next(2, UNCOMMITTED, 0)).await;
    assert_eq!(values(&other_level.responses[0].partitions[0]), ["first"]);
    assert!(reader.ask(12, &next(3, COMMITTED, 0)).await.responses.is_empty());

    let waiting = reader.send(12, &next(4, COMMITTED, 60_000)).await;
    producer.commit().await;
    let result = reader.answer::<fetch::Request>(12, waiting).await.responses.remove(0).partitions.remove(0);
    assert_eq!(values(&result), ["first", "COMMIT"]);
    assert_eq!(result.last_stable_offset, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_end_of_a_transaction_wakes_a_fetch_without_a_session() {
    let (stage, mut reader) = start().await;
    let mut producer = Producer::start(&stage, Protocol::Kip890, "id").await;
    let request = fetch::Request { isolation_level: COMMITTED, ..fetch_request("t", 0, 0, 60_000) };
    let waiting = reader.send(12, &request).await;
    producer.write(0, "first").await;
    producer.write(0, "second").await;
    producer.commit().await;
    let response = reader.answer::<fetch::Request>(12, waiting).await;
    assert_eq!(values(&response.responses[0].partitions[0]), ["first", "second", "COMMIT"]);
}

/// The position of a consumer after a response.
fn position(result: &fetch::PartitionResult) -> Option<i64> {
    let last = caudal_proto::batch::batches(&result.records.0.concat().into()).last()?.unwrap();
    Some(caudal_proto::batch::Header::parse(&last).unwrap().last_offset() + 1)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fetch_passes_only_part_of_a_long_aborted_range() {
    let (stage, mut reader) = start().await;
    let mut producer = Producer::start(&stage, Protocol::Kip890, "id").await;
    for _ in 0..12 {
        producer.write(0, &"x".repeat(900_000)).await;
    }
    producer.abort().await;
    read_committed(&mut reader, 0, 13).await;
    for version in [4, 12] {
        for (from, to) in [(0, 5), (5, 10), (10, 13)] {
            let request =
                fetch::Request { isolation_level: COMMITTED, ..fetch_request("t", 0, from, 60_000) };
            let result = reader.ask(version, &request).await.responses.remove(0).partitions.remove(0);
            assert_eq!((position(&result), result.high_watermark), (Some(to), 13), "version {version}");
            assert_eq!(values(&result), ["ABORT"]);
        }
    }
    let request = fetch::Request { isolation_level: COMMITTED, ..fetch_request("t", 0, 0, 0) };
    let result = reader.ask(10, &request).await.responses.remove(0).partitions.remove(0);
    assert_eq!(position(&result), Some(13), "kafka-go gets only the real marker");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_reader_reaches_the_end_after_compaction_has_removed_the_last_marker() {
    let stage = caudal_tests::api::Stage::with(&[caudal_tests::kafka::LISTEN]).await;
    stage.api.create("t", 1, &[("segment.ms", "100"), ("min.cleanable.dirty.ratio", "0")]).await;
    let mut reader = Client::connect(&stage.broker).await;
    let mut producer = Producer::start(&stage, Protocol::Kip890, "id").await;
    producer.write(0, "aborted").await;
    producer.abort().await;
    let compact = [(0, "cleanup.policy", Some("compact"))];
    assert_eq!(alter_some(&mut reader, "t", &compact).await, ErrorCode::NONE);
    super::completed(&mut reader, "id").await;
    wait::until_async("the partition is compacted", async || {
        wait::that(values(&fetch(&mut reader, 0, UNCOMMITTED).await), |values| values.len() != 2)
    })
    .await;
    for (version, isolation_level) in [(4, UNCOMMITTED), (5, COMMITTED), (10, UNCOMMITTED), (10, COMMITTED)] {
        let request = fetch::Request { isolation_level, ..fetch_request("t", 0, 0, 0) };
        let result = reader.ask(version, &request).await.responses.remove(0).partitions.remove(0);
        assert_eq!((position(&result), result.high_watermark), (None, 0), "{version} would show a marker");
    }
    let result = fetch(&mut reader, 0, UNCOMMITTED).await;
    assert_eq!((position(&result), values(&result).len()), (Some(2), 0), "an empty batch suffices");
    let (client_software_name, client_software_version) = ("librdkafka".into(), "2".into());
    reader
        .ask(
            3,
            &caudal_kafka::messages::api_versions::Request {
                client_software_name,
                client_software_version,
                ..Default::default()
            },
        )
        .await;
    for (version, isolation_level) in [(4, COMMITTED), (12, UNCOMMITTED), (12, COMMITTED)] {
        let request = fetch::Request { isolation_level, ..fetch_request("t", 0, 0, 0) };
        let result = reader.ask(version, &request).await.responses.remove(0).partitions.remove(0);
        assert_eq!((position(&result), values(&result).concat().as_str()), (Some(2), "ABORT"), "{version}");
    }
}
