//! Offsets that are committed in a transaction.

use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{offset_fetch, txn_offset_commit};
use caudal_tests::kafka::client::Client;
use caudal_tests::kafka::transactions::producer::{Producer, Protocol, TEMPORARY};

use super::completed;
use crate::kafka::group_client::{Identity, start};

const NO_OFFSET: (ErrorCode, i64) = (ErrorCode::NONE, -1);
const UNSTABLE: (ErrorCode, i64) = (ErrorCode::UNSTABLE_OFFSET_COMMIT, -1);

/// The offsets of `g` in both partitions of `t`, or else in all partitions that have one.
async fn offsets(client: &mut Client, is_named: bool, require_stable: bool) -> Vec<(ErrorCode, i64)> {
    let topic = offset_fetch::Topic { name: "t".into(), partition_indexes: vec![0, 1], ..Default::default() };
    let topics = is_named.then(|| vec![topic]);
    let group = offset_fetch::Group { group_id: "g".into(), topics: topics.clone(), ..Default::default() };
    let request = offset_fetch::Request { group_id: "g".into(), topics, groups: vec![group], require_stable };
    let topics = client
        .ask_until("the coordinator is available", 7, &request, |response| {
            !TEMPORARY.contains(&response.error_code)
        })
        .await
        .topics;
    assert_eq!(client.ask(9, &request).await.groups[0].topics, topics);
    topics.iter().flat_map(|topic| &topic.partitions).map(|it| (it.error_code, it.committed_offset)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn offsets_are_pending_until_their_transaction_ends() {
    for protocol in Protocol::ALL {
        let (stage, mut client) = start().await;
        let mut producer = Producer::start(&stage, protocol, "id").await;
        producer.commit_offset(0, 5).await;
        assert_eq!(offsets(&mut client, true, false).await, [NO_OFFSET, NO_OFFSET]);
        assert_eq!(offsets(&mut client, true, true).await, [UNSTABLE, NO_OFFSET]);
        assert_eq!(offsets(&mut client, false, true).await, [UNSTABLE]);
        producer.commit().await;
        completed(&mut client, "id").await;
        let committed = [(ErrorCode::NONE, 5), NO_OFFSET];
        assert_eq!(offsets(&mut client, true, true).await, committed, "{protocol:?}");

        producer.commit_offset(0, 9).await;
        producer.commit_offset(1, 9).await;
        assert_eq!(offsets(&mut client, true, false).await, committed);
        assert_eq!(offsets(&mut client, true, true).await, [UNSTABLE, UNSTABLE]);
        producer.abort().await;
        completed(&mut client, "id").await;
        assert_eq!(offsets(&mut client, true, true).await, committed, "{protocol:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn pending_offsets_survive_a_crash_of_the_broker() {
    let (mut stage, mut client) = start().await;
    let mut producer = Producer::start(&stage, Protocol::Kip890, "id").await;
    let mut by_id = producer.offsets_request(&[(1, 5)]);
    by_id.topics[0].topic_id =
        client.ask(12, &caudal_kafka::messages::metadata::Request::default()).await.topics[0].topic_id;
    assert_eq!(producer.send_offsets(&by_id).await, ErrorCode::NONE);
    stage.crash().await;
    let mut client = Client::connect(&stage.broker).await;
    assert_eq!(offsets(&mut client, true, true).await, [NO_OFFSET, UNSTABLE]);
    producer.reconnect(&stage).await;
    producer.commit().await;
    completed(&mut client, "id").await;
    assert_eq!(offsets(&mut client, true, true).await, [NO_OFFSET, (ErrorCode::NONE, 5)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_commit_with_an_invalid_offset_or_a_former_member_is_rejected_as_a_whole() {
    let (stage, mut client) = start().await;
    let mut producer = Producer::start(&stage, Protocol::Kip890, "id").await;
    let member = Identity::stable(&mut client, Some("instance")).await;
    let valid = producer.offsets_request(&[(0, 5), (1, 6)]);
    let from = |id: &str, generation, instance: Option<&str>| txn_offset_commit::Request {
        member_id: id.into(),
        generation_id_or_member_epoch: generation,
        group_instance_id: instance.map(Into::into),
        ..valid.clone()
    };
    let mut too_large = valid.clone();
    too_large.topics[0].partitions[1].committed_metadata = Some("x".repeat(5000).into());
    for (request, code) in [
        (producer.offsets_request(&[(0, 5), (2, 5)]), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        (too_large, ErrorCode::OFFSET_METADATA_TOO_LARGE),
        (from(&member.id, member.generation + 1, None), ErrorCode::ILLEGAL_GENERATION),
        (from("former", member.generation, None), ErrorCode::UNKNOWN_MEMBER_ID),
        (from("former", -1, None), ErrorCode::UNKNOWN_MEMBER_ID),
        (from("former", member.generation, Some("instance")), ErrorCode::FENCED_INSTANCE_ID),
    ] {
        assert_eq!(producer.send_offsets(&request).await, code);
    }
    assert_eq!(offsets(&mut client, true, true).await, [NO_OFFSET, NO_OFFSET]);
    assert_eq!(
        producer.send_offsets(&from(&member.id, member.generation, member.instance)).await,
        ErrorCode::NONE
    );
    // A commit without a member is accepted although the group has one.
    producer.commit_offset(1, 7).await;
    producer.commit().await;
    completed(&mut client, "id").await;
    assert_eq!(offsets(&mut client, true, true).await, [(ErrorCode::NONE, 5), (ErrorCode::NONE, 7)]);
}
