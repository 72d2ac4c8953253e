//! Instance ids: a replaced member cannot evict its successor, and a duplicate cannot evict a running consumer.

use caudal_kafka::ErrorCode;
use caudal_proto::v1;
use caudal_tests::kafka::client::Client;

use super::group_client::{Identity, grpc, start};

/// The results of Heartbeat, SyncGroup, OffsetCommit, LeaveGroup and JoinGroup.
async fn all_requests(client: &mut Client, sender: &Identity) -> [ErrorCode; 5] {
    [
        sender.heartbeat(client).await,
        client.ask(5, &sender.sync()).await.error_code,
        sender.commit(client, 0, 1).await,
        sender.leave(client).await,
        client.ask(9, &sender.join()).await.error_code,
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn every_request_of_a_replaced_member_is_fenced() {
    let (_stage, mut client) = start().await;
    let oldest = Identity::stable(&mut client, Some("i")).await;
    let old = Identity::stable(&mut client, Some("i")).await;
    let successor = Identity::stable(&mut client, Some("i")).await;
    for replaced in [old, oldest] {
        assert_eq!(all_requests(&mut client, &replaced).await, [ErrorCode::FENCED_INSTANCE_ID; 5]);
        assert_eq!(successor.heartbeat(&mut client).await, ErrorCode::NONE);
    }
    assert_eq!(successor.commit(&mut client, 0, 1).await, ErrorCode::NONE);
    assert_eq!(client.ask(9, &successor.join()).await.error_code, ErrorCode::NONE);
    assert_eq!(successor.leave(&mut client).await, ErrorCode::NONE);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unknown_instance_id_is_an_unknown_member() {
    let (_stage, mut client) = start().await;
    let member = Identity::stable(&mut client, Some("i")).await;
    let other = Identity { instance: Some("other"), ..member.clone() };
    assert_eq!(all_requests(&mut client, &other).await, [ErrorCode::UNKNOWN_MEMBER_ID; 5]);
    assert_eq!(member.heartbeat(&mut client).await, ErrorCode::NONE);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_keeps_its_instance_id_until_it_leaves() {
    let (stage, mut client) = start().await;
    let [old, new] = ["old", "new"].map(|id| Identity::new(id, Some("i")));
    client.ask(1, &old.consumer(0)).await;
    let repeated = client.ask(1, &old.consumer(0)).await;
    let epoch = repeated.member_epoch;
    let unknown = Identity::new("old", Some("other"));
    for (request, code) in [
        (new.consumer(0), ErrorCode::UNRELEASED_INSTANCE_ID),
        (new.consumer(-2), ErrorCode::FENCED_INSTANCE_ID),
        (unknown.consumer(epoch), ErrorCode::UNKNOWN_MEMBER_ID),
        (unknown.consumer(-1), ErrorCode::UNKNOWN_MEMBER_ID),
        (old.consumer(epoch), ErrorCode::NONE),
        (old.consumer(-2), ErrorCode::NONE),
    ] {
        assert_eq!(client.ask(1, &request).await.error_code, code, "{request:?}");
    }
    let successor = client.ask(1, &new.consumer(0)).await;
    assert_eq!(successor.assignment.unwrap().topic_partitions[0].partitions, [0, 1]);
    assert_eq!(client.ask(1, &old.consumer(epoch)).await.error_code, ErrorCode::FENCED_INSTANCE_ID);
    assert_eq!(client.ask(1, &old.consumer(0)).await.error_code, ErrorCode::UNRELEASED_INSTANCE_ID);

    // Over gRPC the newcomer wins.
    let join = v1::ConsumerGroupHeartbeatRequest {
        group_id: "g".into(),
        instance_id: Some("i".into()),
        subscription: Some(v1::Subscription { topics: vec!["t".into()], ..Default::default() }),
        ..Default::default()
    };
    grpc(&stage).await.consumer_group_heartbeat(join).await.unwrap();
    let replaced = client.ask(1, &new.consumer(successor.member_epoch)).await;
    assert_eq!(replaced.error_code, ErrorCode::FENCED_INSTANCE_ID);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_classic_static_member_can_restart_with_the_consumer_protocol() {
    let (_stage, mut client) = start().await;
    let classic = Identity::stable(&mut client, Some("i")).await;
    // This converts the group. The cluster first raises its format level.
    let other = Identity::new("other", None).consumer(0);
    client
        .ask_until("the coordinator is available", 1, &other, |response| {
            response.error_code != ErrorCode::COORDINATOR_NOT_AVAILABLE
        })
        .await;
    assert_eq!(client.ask(1, &Identity::new("new", Some("i")).consumer(0)).await.error_code, ErrorCode::NONE);
    assert_eq!(all_requests(&mut client, &classic).await, [ErrorCode::FENCED_INSTANCE_ID; 5]);
}
