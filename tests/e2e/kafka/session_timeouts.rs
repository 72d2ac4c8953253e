//! The session timeouts of group members, in both of Kafka's protocols.

use caudal_harness::{Fixture, wait};
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{join_group, list_groups};
use caudal_tests::kafka::client::Client;

use super::group_client::Identity;

/// Waits until the group `g`, whose only member is silent, has been removed with that member.
async fn wait_for_expiry(client: &mut Client) {
    let request = list_groups::Request::default();
    wait::until_async("the session expires", async || {
        wait::equal(client.ask(4, &request).await.groups.len(), 0)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_setting_is_the_session_timeout_of_the_consumer_protocol_also_for_running_members() {
    let fixture = Fixture::new().listener("kafka").setting("kafka.consumer_session_timeout_ms=30m");
    let mut broker = fixture.topic("t").broker();
    let member = Identity::new("m", None);
    let mut client = Client::connect(&broker).await;
    let joined = client.ask(1, &member.consumer(0)).await;
    assert_eq!((joined.error_code, joined.heartbeat_interval_ms), (ErrorCode::NONE, 3000));

    broker.stop().unwrap();
    broker.restart_with(&["kafka.consumer_session_timeout_ms=3s"]).unwrap();
    let mut client = Client::connect(&broker).await;
    let heartbeat = member.consumer(joined.member_epoch);
    let response = client
        .ask_until("the coordinator responds", 1, &heartbeat, |it| it.error_code == ErrorCode::NONE)
        .await;
    assert_eq!(response.heartbeat_interval_ms, 1000);
    wait_for_expiry(&mut client).await;
    assert_eq!(client.ask(1, &heartbeat).await.error_code, ErrorCode::UNKNOWN_MEMBER_ID);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_classic_member_may_have_a_session_of_one_second() {
    let broker = Fixture::new().listener("kafka").topic("t").broker();
    let mut client = Client::connect(&broker).await;
    let join =
        |session_timeout_ms| join_group::Request { session_timeout_ms, ..Identity::new("", None).join() };
    for session_timeout_ms in [-1, 0, 999, 1_800_001] {
        let response = client.ask(3, &join(session_timeout_ms)).await;
        assert_eq!(response.error_code, ErrorCode::INVALID_SESSION_TIMEOUT, "{session_timeout_ms}");
    }
    let response = client.ask(3, &join(1000)).await;
    assert_eq!((response.error_code, response.members.len()), (ErrorCode::NONE, 1));
    wait_for_expiry(&mut client).await;
}
