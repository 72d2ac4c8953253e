//! Unusual requests of group members get the responses that Kafka gives.

use caudal_harness::Fixture;
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{
    consumer_group_describe, consumer_group_heartbeat, describe_groups, join_group, leave_group, list_groups,
    sync_group,
};
use caudal_tests::kafka::client::Client;

use super::group_client::{Identity, start};

async fn describe(client: &mut Client) -> describe_groups::Group {
    client
        .ask(5, &describe_groups::Request { groups: vec!["g".into()], ..Default::default() })
        .await
        .groups
        .remove(0)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_join_needs_protocols_and_an_id_from_the_broker() {
    let (_stage, mut client) = start().await;
    let join = Identity::new("", None).join();
    for (request, code) in [
        (
            join_group::Request { protocols: Vec::new(), ..join.clone() },
            ErrorCode::INCONSISTENT_GROUP_PROTOCOL,
        ),
        (join_group::Request { protocol_type: "".into(), ..join }, ErrorCode::INCONSISTENT_GROUP_PROTOCOL),
        (Identity::new("nobody", None).join(), ErrorCode::UNKNOWN_MEMBER_ID),
    ] {
        assert_eq!(client.ask(3, &request).await.error_code, code);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sync_with_another_protocol_assigns_nothing() {
    let (_stage, mut client) = start().await;
    let member = Identity::enter(&mut client, None).await;
    for (kind, name, code, state) in [
        ("consumer", "sticky", ErrorCode::INCONSISTENT_GROUP_PROTOCOL, "CompletingRebalance"),
        ("connect", "range", ErrorCode::INCONSISTENT_GROUP_PROTOCOL, "CompletingRebalance"),
        ("consumer", "range", ErrorCode::NONE, "Stable"),
    ] {
        let (protocol_type, protocol_name) = (Some(kind.into()), Some(name.into()));
        let sync = sync_group::Request { protocol_type, protocol_name, ..member.sync() };
        assert_eq!(client.ask(5, &sync).await.error_code, code);
        assert_eq!(client.ask(4, &list_groups::Request::default()).await.groups[0].group_state, state);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_stable_group_is_described_with_its_protocol() {
    let (_stage, mut client) = start().await;
    Identity::new("", None).commit(&mut client, 0, 0).await;
    assert_eq!(describe(&mut client).await.protocol_data, "");
    Identity::enter(&mut client, None).await;
    let group = describe(&mut client).await;
    assert_eq!((&*group.group_state, &*group.protocol_data), ("CompletingRebalance", ""));
    assert!(group.members[0].member_metadata.is_empty());
}

/// Sends a heartbeat that changes the subscription. Returns the names and the pattern that the member has then.
async fn subscribe(
    client: &mut Client,
    epoch: &mut i32,
    names: Option<&[&str]>,
    pattern: Option<&str>,
) -> String {
    let request = consumer_group_heartbeat::Request {
        subscribed_topic_names: names.map(|names| names.iter().map(|name| (*name).into()).collect()),
        subscribed_topic_regex: pattern.map(Into::into),
        ..Identity::new("m", None).consumer(*epoch)
    };
    let response = client.ask(1, &request).await;
    assert_eq!(response.error_code, ErrorCode::NONE);
    *epoch = response.member_epoch;
    let describe = consumer_group_describe::Request { group_ids: vec!["g".into()], ..Default::default() };
    let member = client.ask(1, &describe).await.groups.remove(0).members.remove(0);
    let names: Vec<&str> = member.subscribed_topic_names.iter().map(|name| &**name).collect();
    format!("{}|{}", names.join(","), member.subscribed_topic_regex.as_deref().unwrap_or("null"))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_null_field_of_a_subscription_keeps_its_value() {
    let ((_stage, mut client), mut epoch) = (start().await, 0);
    assert_eq!(subscribe(&mut client, &mut epoch, Some(&["t"]), Some("a.*")).await, "t|a.*");
    assert_eq!(subscribe(&mut client, &mut epoch, None, Some("b.*")).await, "t|b.*");
    assert_eq!(subscribe(&mut client, &mut epoch, Some(&["u"]), None).await, "u|b.*");
    assert_eq!(subscribe(&mut client, &mut epoch, None, Some("")).await, "u|");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_topic_name_in_a_subscription_is_ignored() {
    let (_stage, mut client) = start().await;
    assert_eq!(subscribe(&mut client, &mut 0, Some(&["not valid", "t"]), None).await, "t|");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_member_joins_although_its_rebalance_timeout_is_below_the_initial_delay() {
    let broker = Fixture::new().listener("kafka").setting("kafka.initial_rebalance_delay_ms=2500").broker();
    let mut client = Client::connect(&broker).await;
    let join = join_group::Request { rebalance_timeout_ms: 1000, ..Identity::new("", None).join() };
    let response = client.ask(3, &join).await;
    assert_eq!((response.error_code, response.generation_id), (ErrorCode::NONE, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn nobody_is_a_member_of_an_unknown_group() {
    let (_stage, mut client) = start().await;
    for member in
        [Identity::new("nobody", None), Identity::new("", Some("instance")), Identity::new("", None)]
    {
        assert_eq!(member.leave(&mut client).await, ErrorCode::UNKNOWN_MEMBER_ID);
        let old =
            leave_group::Request { group_id: "g".into(), member_id: member.id.into(), ..Default::default() };
        assert_eq!(client.ask(1, &old).await.error_code, ErrorCode::UNKNOWN_MEMBER_ID);
    }
}
