//! Request versions that Kafka 4 has dropped, and that older clients need.

use caudal_harness::wait;
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{offset_commit, offset_fetch};
use caudal_proto::batch;
use caudal_tests::batches::WHEN;
use caudal_tests::kafka::client::{Client, produce_request};
use caudal_tests::kafka::message_set::message;

use super::with_topic;

#[tokio::test(flavor = "multi_thread")]
async fn offsets_can_be_committed_with_version_1() {
    let (_stage, mut client) = with_topic(1, &[]).await;
    let partitions = vec![offset_commit::Partition { committed_offset: 7, ..Default::default() }];
    let topics = vec![offset_commit::Topic { name: "t".into(), partitions, ..Default::default() }];
    let commit = offset_commit::Request { group_id: "g".into(), topics, ..Default::default() };
    assert_eq!(client.ask(1, &commit).await.topics[0].partitions[0].error_code, ErrorCode::NONE);
    let topic = offset_fetch::Topic { name: "t".into(), partition_indexes: vec![0], ..Default::default() };
    let fetch =
        offset_fetch::Request { group_id: "g".into(), topics: Some(vec![topic]), ..Default::default() };
    assert_eq!(client.ask(1, &fetch).await.topics[0].partitions[0].committed_offset, 7);
}

async fn produce(client: &mut Client, version: i16, set: Vec<u8>) -> (ErrorCode, i64) {
    let response = client.ask(version, &produce_request("t", -1, &[(0, set.into())])).await;
    let result = &response.responses[0].partition_responses[0];
    (result.error_code, result.base_offset)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_set_is_stored_as_one_batch() {
    let (_stage, mut client) = with_topic(1, &[]).await;
    let sent = [(Some("k"), Some("v")), (None, Some("")), (Some(""), None)];
    for (version, format, offset) in [(0, 0, 0), (1, 0, 3), (2, 1, 6)] {
        let set = sent.map(|(key, value)| message(format, 0, key, value)).concat();
        assert_eq!(produce(&mut client, version, set).await, (ErrorCode::NONE, offset));
        let stored = client.fetch("t", 0, offset, 0).await.records.0.concat().into();
        let records: Vec<_> = batch::records(&stored, 1000).unwrap().map(Result::unwrap).collect();
        assert_eq!(records.len(), sent.len());
        for (record, (key, value)) in records.iter().zip(sent) {
            assert_eq!(record.key.as_deref(), key.map(str::as_bytes));
            assert_eq!(record.value.as_deref(), value.map(str::as_bytes));
            assert!(if format == 1 { record.timestamp == WHEN } else { record.timestamp > WHEN });
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn one_bad_message_rejects_its_set_and_the_rules_of_the_topic_apply() {
    let (stage, mut client) =
        with_topic(1, &[("max.message.bytes", "2000"), ("cleanup.policy", "compact")]).await;
    let good = message(1, 0, Some("k"), Some("v"));
    let mut corrupt = good.clone();
    *corrupt.last_mut().unwrap() ^= 1;
    for (bad, code) in [
        (corrupt, ErrorCode::CORRUPT_MESSAGE),
        (good[..20].to_vec(), ErrorCode::INVALID_RECORD),
        (message(1, 1, Some("k"), Some("v")), ErrorCode::UNSUPPORTED_COMPRESSION_TYPE),
        (message(1, 0, None, Some("v")), ErrorCode::INVALID_RECORD),
        (good.repeat(300), ErrorCode::MESSAGE_TOO_LARGE),
    ] {
        assert_eq!(produce(&mut client, 2, [good.clone(), bad].concat()).await, (code, -1));
    }
    assert_eq!(produce(&mut client, 3, good.repeat(2)).await, (ErrorCode::INVALID_RECORD, -1));
    // The limit applies to the batch, which is smaller than this set.
    assert_eq!(produce(&mut client, 2, good.repeat(100)).await, (ErrorCode::NONE, 0));
    wait::until("the remedy is logged", || wait::contains(stage.log(), "disable its compression"));
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_that_are_too_old_cause_few_warnings_that_name_the_client() {
    let (stage, _client) = with_topic(1, &[]).await;
    let fetch = b"\0\0\0\x11\0\x01\0\x03\0\0\0\x01\0\x07billing";
    // Its client id is truncated.
    let list_offsets = b"\0\0\0\x11\0\x02\0\0\0\0\0\x01\0\x70billing";
    for request in [fetch; 30].into_iter().chain([list_offsets]) {
        let mut client = Client::connect(&stage.broker).await;
        client.write(request).await.unwrap();
        assert_eq!(client.frame().await, None);
    }
    wait::until("the last request is logged", || wait::contains(stage.log(), "ListOffsets"));
    let log = stage.log().replace('"', "").replace(':', "=");
    let lines: Vec<_> = log.lines().filter(|line| line.contains("too old")).collect();
    assert!((2..15).contains(&lines.len()), "{log}");
    for part in ["WARN", "127.0.0.1", "billing", "request=Fetch", "version=3", "lowest_version=4"] {
        assert!(lines[0].contains(part), "{part}: {log}");
    }
}
