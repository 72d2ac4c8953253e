//! Request versions that Kafka 4 has dropped, and that older clients need.

use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{offset_commit, offset_fetch};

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
