//! The permissions and quotas of Kafka's share groups.

use Operation::{All, AlterConfigs, Delete, Describe, DescribeConfigs, Read};
use caudal_kafka::messages::{
    alter_share_group_offsets as alter, delete_groups, delete_share_group_offsets as delete,
    describe_configs, describe_share_group_offsets as describe, list_groups, share_group_describe,
};
use caudal_kafka::{Api, ErrorCode};
use caudal_tests::kafka::share_consumer::{ACCEPT, Consumer, SETTINGS, acquired, configure, heartbeat};

use super::*;

pub(super) const APIS: [Api; 7] = [
    Api::ShareGroupHeartbeat,
    Api::ShareGroupDescribe,
    Api::ShareFetch,
    Api::ShareAcknowledge,
    Api::DescribeShareGroupOffsets,
    Api::AlterShareGroupOffsets,
    Api::DeleteShareGroupOffsets,
];

/// A group with three records, and a member whose user `ann` may only read.
async fn prepared() -> (Secured, Consumer<TlsStream<TcpStream>>) {
    let secured = Secured::start(1, &[]);
    let mut operator = secured.kafka(0, secured.key().client(Role::Operator)).await;
    assert_eq!(operator.ask(1, &configure(SETTINGS)).await.responses[0].error_code, ErrorCode::NONE);
    for _ in 0..3 {
        assert_eq!(operator.produce(TOPIC, 0, record()).await.error_code, ErrorCode::NONE);
    }
    let ann = secured.user("ann", &[on_group(Read), on_topic(Read)]).await;
    let consumer = Consumer::join(secured.kafka(0, ann).await, "a").await;
    (secured, consumer)
}

/// Sends a request without each of the permissions, and then with only those.
async fn check<R: caudal_kafka::Request<Response: std::fmt::Debug>>(
    secured: &Secured,
    version: i16,
    rules: &[AccessRule],
    request: R,
) {
    let send = async |name: &str, rules: &[AccessRule]| {
        let user = secured.user(&format!("{:?}-{name}", R::API), rules).await;
        format!("{:?}", secured.kafka(0, user).await.ask(version, &request).await)
    };
    for (rule, code) in
        rules.iter().zip([ErrorCode::GROUP_AUTHORIZATION_FAILED, ErrorCode::TOPIC_AUTHORIZATION_FAILED])
    {
        let response = send(&rule.name, &[on_group(All), on_topic(All), denying(rule.clone())]).await;
        assert!(response.contains(&format!("{code:?}")), "{:?}: {response}", R::API);
    }
    let response = send("allowed", rules).await;
    assert!(!response.replace("ErrorCode(0)", "").contains("ErrorCode"), "{:?}: {response}", R::API);
}

#[tokio::test(flavor = "multi_thread")]
async fn share_requests_need_their_permissions_and_no_others() {
    let (secured, mut a) = prepared().await;
    let read = [on_group(Read), on_topic(Read)];
    check(&secured, 1, &read, heartbeat("a", 0, Some(&[TOPIC]))).await;
    let members = share_group_describe::Request { group_ids: vec![GROUP.into()], ..Default::default() };
    check(&secured, 1, &[on_group(Describe)], members.clone()).await;
    let offsets =
        |topics| describe::Request { groups: vec![describe::Group { group_id: GROUP.into(), topics }] };
    let named = vec![describe::Topic { topic_name: TOPIC.into(), partitions: vec![0] }];
    check(&secured, 1, &[on_group(Describe), on_topic(Describe)], offsets(Some(named))).await;

    let mut bob = secured.kafka(0, secured.user("bob", &[]).await).await;
    assert_eq!(bob.ask(5, &list_groups::Request::default()).await.groups, []);
    secured.add("bob", &[on_group(Describe)]).await;
    let visible = format!("{:?} {:?}", bob.ask(1, &members).await, bob.ask(1, &offsets(None)).await);
    assert!(visible.contains("Stable") && !visible.contains(TOPIC), "{visible}");

    check(&secured, 1, &[on_group(AlterConfigs), on_topic(Read)], configure(SETTINGS)).await;
    let resources = vec![describe_configs::Resource {
        resource_type: 32,
        resource_name: GROUP.into(),
        configuration_keys: None,
    }];
    check(
        &secured,
        4,
        &[on_group(DescribeConfigs)],
        describe_configs::Request { resources, ..Default::default() },
    )
    .await;
    a.client.ask(1, &heartbeat("a", -1, None)).await;
    let partitions = vec![alter::Partition { partition_index: 0, start_offset: 3 }];
    let topics = vec![alter::Topic { topic_name: TOPIC.into(), partitions }];
    check(&secured, 0, &read, alter::Request { group_id: GROUP.into(), topics }).await;
    check(&secured, 2, &read, a.request(1, &[])).await;
    let topics = vec![delete::Topic { topic_name: TOPIC.into() }];
    check(
        &secured,
        0,
        &[on_group(Delete), on_topic(Read)],
        delete::Request { group_id: GROUP.into(), topics },
    )
    .await;
    check(&secured, 2, &[on_group(Delete)], delete_groups::Request { groups_names: vec![GROUP.into()] })
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_share_session_loses_a_permission_that_is_revoked() {
    let (secured, mut a) = prepared().await;
    a.take(1).await;
    secured.add("ann", &[denying(on_topic(Read))]).await;
    assert_eq!(acquired(&a.fetch(1, &[]).await), []);
    assert_eq!(a.acknowledge(&[(0, 0, &[ACCEPT])]).await, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    secured.add("ann", &[denying(on_group(Read))]).await;
    assert_eq!(a.acknowledge(&[(0, 0, &[ACCEPT])]).await, ErrorCode::GROUP_AUTHORIZATION_FAILED);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_share_consumer_cannot_escape_its_fetch_quota_by_reconnecting() {
    let (secured, _a) = prepared().await;
    let bob = secured.user("bob", &[on_group(Read), on_topic(Read)]).await;
    secured.alter("bob", UserChange { fetch_bytes_per_second: Some(1), ..Default::default() }).await;
    Consumer::join(secured.kafka(0, bob.clone()).await, "b").await.take(1).await;
    let response = Consumer::join(secured.kafka(0, bob).await, "c").await.fetch(1, &[]).await;
    assert_eq!((acquired(&response), response.throttle_time_ms), (Vec::new(), 10_000));
}
