//! Share groups in the requests of administration tools.

use caudal_kafka::messages::{
    alter_configs, alter_share_group_offsets as alter, consumer_group_heartbeat, delete_groups,
    delete_share_group_offsets as delete, describe_configs, describe_groups,
    describe_share_group_offsets as describe, list_config_resources, list_groups, share_group_describe,
};

use super::*;

/// The start offset and the lag of each partition.
async fn progress(client: &mut Client) -> Vec<(i64, i64)> {
    let groups = vec![describe::Group { group_id: GROUP.into(), topics: None }];
    let group = client.ask(1, &describe::Request { groups }).await.groups.remove(0);
    assert_eq!(group.error_code, ErrorCode::NONE);
    group
        .topics
        .iter()
        .flat_map(|topic| &topic.partitions)
        .map(|partition| (partition.start_offset, partition.lag))
        .collect()
}

async fn listed(client: &mut Client, kind: &str) -> Vec<String> {
    let request = list_groups::Request { types_filter: vec![kind.into()], ..Default::default() };
    client
        .ask(5, &request)
        .await
        .groups
        .iter()
        .map(|group| format!("{} {}", group.group_id, group.group_state))
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_is_listed_and_described_with_its_members_and_lag() {
    let (_stage, mut a) = prepared(&[]).await;
    a.take(3).await;
    a.acknowledge(&[(0, 2, &[ACCEPT, RELEASE, ACCEPT])]).await;
    let client = &mut a.client;
    assert_eq!(progress(client).await, [(1, 2), (0, 0)]);
    assert_eq!(listed(client, "Share").await, ["billing Stable"]);
    assert!(listed(client, "consumer").await.is_empty());
    let group_ids = vec![GROUP.into(), "missing".into()];
    let groups =
        client.ask(1, &share_group_describe::Request { group_ids, ..Default::default() }).await.groups;
    let member = &groups[0].members[0];
    assert_eq!((&*member.member_id, &*member.client_id), ("a", "test"));
    assert_eq!(member.assignment.topic_partitions[0].partitions, [0, 1]);
    assert_eq!(groups[1].error_code, ErrorCode::GROUP_ID_NOT_FOUND);
    let classic = describe_groups::Request { groups: vec![GROUP.into()], ..Default::default() };
    assert_eq!(client.ask(6, &classic).await.groups[0].error_code, ErrorCode::GROUP_ID_NOT_FOUND);
    assert_eq!(client.ask(5, &classic).await.groups[0].group_state, "Dead");
    client.ask(1, &heartbeat("a", -1, None)).await;
    assert_eq!(listed(client, "share").await, ["billing Empty"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_group_without_consumers_is_reset_or_deleted() {
    let (_stage, mut a) = prepared(&[]).await;
    let partitions = [(0, 3), (1, -5), (9, 0)]
        .map(|(partition_index, start_offset)| alter::Partition { partition_index, start_offset })
        .into();
    let reset = alter::Request {
        group_id: GROUP.into(),
        topics: vec![alter::Topic { topic_name: TOPIC.into(), partitions }],
    };
    let topics = [TOPIC, "dead"].map(|name| delete::Topic { topic_name: name.into() }).into();
    let remove = delete::Request { group_id: GROUP.into(), topics };
    let delete = delete_groups::Request { groups_names: vec![GROUP.into()] };
    // First it has a member, and then only a receiver that holds a record.
    for _ in 0..2 {
        assert_eq!(a.client.ask(0, &reset).await.error_code, ErrorCode::NON_EMPTY_GROUP);
        assert_eq!(a.client.ask(0, &remove).await.error_code, ErrorCode::NON_EMPTY_GROUP);
        assert_eq!(a.client.ask(2, &delete).await.results[0].error_code, ErrorCode::NON_EMPTY_GROUP);
        a.take(1).await;
        a.client.ask(1, &heartbeat("a", -1, None)).await;
    }
    a.acknowledge(&[(0, 1, &[ACCEPT])]).await;
    let client = &mut a.client;
    let codes: Vec<_> =
        client.ask(0, &reset).await.responses[0].partitions.iter().map(|result| result.error_code).collect();
    assert_eq!(codes, [ErrorCode::NONE, ErrorCode::INVALID_REQUEST, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION]);
    assert_eq!(progress(client).await, [(3, 1), (0, 0)]);
    let codes: Vec<_> =
        client.ask(0, &remove).await.responses.iter().map(|result| result.error_code).collect();
    assert_eq!(codes, [ErrorCode::NONE, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION]);
    assert_eq!(progress(client).await, []);
    for code in [ErrorCode::NONE, ErrorCode::GROUP_ID_NOT_FOUND] {
        assert_eq!(client.ask(2, &delete).await.results[0].error_code, code);
    }

    let subscribed_topic_names = Some(vec![TOPIC.into()]);
    let consumer = consumer_group_heartbeat::Request {
        group_id: GROUP.into(),
        subscribed_topic_names,
        ..Default::default()
    };
    assert_eq!(client.ask(0, &consumer).await.error_code, ErrorCode::NONE);
    assert_eq!(
        client.ask(1, &heartbeat("a", 0, Some(&[TOPIC]))).await.error_code,
        ErrorCode::GROUP_ID_NOT_FOUND
    );
}

const LIMIT: &str = "share.delivery.count.limit";

/// The value of [`LIMIT`], and Kafka's number of its source.
async fn limit(client: &mut Client) -> String {
    let resource = describe_configs::Resource {
        resource_type: 32,
        resource_name: GROUP.into(),
        configuration_keys: Some(vec![LIMIT.into()]),
    };
    let request = describe_configs::Request { resources: vec![resource], ..Default::default() };
    let config = client.ask(4, &request).await.results.remove(0).configs.remove(0);
    format!("{} from {}", config.value.unwrap(), config.config_source)
}

#[tokio::test(flavor = "multi_thread")]
async fn settings_are_validated_and_can_precede_the_first_member() {
    let stage = Stage::with(&[LISTEN]).await;
    let client = &mut Client::connect(&stage.broker).await;
    let mut dry_run = configure(&[(LIMIT, "2")]);
    dry_run.validate_only = true;
    for (request, code) in [
        (dry_run, ErrorCode::NONE),
        (configure(&[(LIMIT, "")]), ErrorCode::NONE),
        (configure(&[(LIMIT, "many")]), ErrorCode::INVALID_CONFIG),
        (configure(&[("no.such", "1")]), ErrorCode::INVALID_CONFIG),
        (configure(&[(LIMIT, "2"), (LIMIT, "3")]), ErrorCode::INVALID_REQUEST),
    ] {
        assert_eq!(client.ask(1, &request).await.responses[0].error_code, code, "{request:?}");
        assert!(listed(client, "share").await.is_empty());
    }
    assert_eq!(limit(client).await, "5 from 5");
    for (value, expected) in [("2", "2 from 8"), ("", "5 from 5"), ("3", "3 from 8")] {
        client.ask(1, &configure(&[(LIMIT, value)])).await;
        assert_eq!(limit(client).await, expected);
    }
    let resources = client.ask(1, &list_config_resources::Request { resource_types: vec![32] }).await;
    assert_eq!(resources.config_resources[0].resource_name, GROUP);
    let resources =
        vec![alter_configs::Resource { resource_type: 32, resource_name: GROUP.into(), configs: Vec::new() }];
    client.ask(2, &alter_configs::Request { resources, validate_only: false }).await;
    assert_eq!(limit(client).await, "5 from 5");
}
