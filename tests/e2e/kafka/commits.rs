//! Unusual commits that Kafka accepts: negative offsets, and ids without a generation.

use caudal_harness::wait;
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{delete_groups, offset_delete, offset_fetch};
use caudal_proto::v1;
use caudal_proto::v1::seek_group_request::To;
use caudal_tests::http::scrape;
use caudal_tests::kafka::client::Client;

use super::group_client::{Identity, grpc, start};

/// The offsets of the topic `t`, with their metadata.
async fn committed(client: &mut Client) -> Vec<(i64, String)> {
    let response = client.ask(5, &offset_fetch::Request { group_id: "g".into(), ..Default::default() }).await;
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.map(|one| (one.committed_offset, one.metadata.as_deref().unwrap().to_owned())).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn negative_offsets_are_stored_and_returned() {
    let (mut stage, mut client) = start().await;
    let member = Identity::stable(&mut client, None).await;
    for offset in [5, -1, i64::MIN, -2] {
        assert_eq!(member.commit(&mut client, 0, offset).await, ErrorCode::NONE);
        assert_eq!(committed(&mut client).await, [(offset, "note".to_owned())]);
    }
    stage.crash().await;
    let mut client = Client::connect(&stage.broker).await;
    let restored = wait::until_async("the offset is restored", async || {
        wait::that(committed(&mut client).await, |offsets| offsets.len() == 1)
    })
    .await;
    assert_eq!(restored[0].0, -2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_negative_offset_is_no_commit_for_grpc_lag_and_seek() {
    let (stage, mut client) = start().await;
    stage.api.send_values("t", 0, &["a", "b", "c"]).await;
    for (partition, offset) in [(0, 2), (0, -2), (1, 0)] {
        assert_eq!(Identity::new("", None).commit(&mut client, partition, offset).await, ErrorCode::NONE);
    }
    let mut groups = grpc(&stage).await;
    let fetch = v1::FetchOffsetsRequest { group_id: "g".into(), ..Default::default() };
    let offsets = groups.fetch_offsets(fetch).await.unwrap().into_inner().offsets;
    assert_eq!(Vec::from_iter(offsets.iter().map(|one| one.partition)), [1]);
    for (group, to) in [("g", To::Shift(1)), ("copy", To::Group("g".into()))] {
        let seek = v1::SeekGroupRequest { group_id: group.into(), to: Some(to), ..Default::default() };
        let sought = groups.seek_group(seek).await.unwrap().into_inner().partitions;
        assert_eq!(Vec::from_iter(sought.iter().map(|one| one.partition)), [1], "{group}");
    }
    let offsets = vec![v1::OffsetToCommit { topic: "t".into(), offset: -1, ..Default::default() }];
    let commit = v1::CommitOffsetsRequest { group_id: "g".into(), offsets, ..Default::default() };
    let errors = groups.commit_offsets(commit).await.unwrap().into_inner().errors;
    assert_eq!(errors[0].error.as_ref().unwrap().reason(), v1::Reason::OffsetOutOfRange);

    let join = v1::ConsumerGroupHeartbeatRequest {
        group_id: "g".into(),
        subscription: Some(v1::Subscription { topics: vec!["t".into()], ..Default::default() }),
        session_timeout_ms: 600_000,
        ..Default::default()
    };
    let assigned = groups.consumer_group_heartbeat(join).await.unwrap().into_inner().assignment.remove(0);
    assert_eq!(Vec::from_iter(assigned.partitions.iter().map(|one| one.committed_offset)), [None, Some(0)]);
    let describe = v1::DescribeGroupRequest { group_id: "g".into() };
    let lag = groups.describe_group(describe).await.unwrap().into_inner().partitions.remove(0);
    assert_eq!((lag.committed_offset, lag.committed_ms, lag.lag_records), (None, None, Some(3)));
    wait::until("the metric shows the lag", || {
        let mut lags = scrape(&stage);
        lags.retain(|name, _| name.starts_with("caudal_group_lag_records"));
        wait::that(lags, |lags| lags.values().any(|lag| (lag - 3.0).abs() < 0.5))
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn ids_without_a_generation_matter_only_if_the_group_has_members() {
    let (_stage, mut client) = start().await;
    let outsiders = [Identity::new("nobody", None), Identity::new("", Some("i"))];
    for outsider in &outsiders {
        assert_eq!(outsider.commit(&mut client, 0, 1).await, ErrorCode::NONE);
    }
    let member = Identity::stable(&mut client, Some("i")).await;
    assert_eq!(outsiders[0].commit(&mut client, 0, 2).await, ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(outsiders[1].commit(&mut client, 0, 2).await, ErrorCode::FENCED_INSTANCE_ID);
    assert_eq!(
        Identity { generation: -1, ..member }.commit(&mut client, 0, 2).await,
        ErrorCode::ILLEGAL_GENERATION
    );
    assert_eq!(committed(&mut client).await[0].0, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn deletions_have_one_result_for_each_partition_and_group() {
    let (_stage, mut client) = start().await;
    for partition in [0, 1] {
        Identity::new("", None).commit(&mut client, partition, 7 + i64::from(partition)).await;
    }
    let partitions = [0, 2].map(|partition_index| offset_delete::Partition { partition_index }).into();
    let topics = vec![offset_delete::Topic { name: "t".into(), partitions }];
    let response = client.ask(0, &offset_delete::Request { group_id: "g".into(), topics }).await;
    let codes = Vec::from_iter(response.topics[0].partitions.iter().map(|one| one.error_code));
    assert_eq!(codes, [ErrorCode::NONE, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION]);
    assert_eq!(committed(&mut client).await, [(8, "note".to_owned())]);
    let results = client.ask(2, &delete_groups::Request { groups_names: vec!["g".into(); 2] }).await.results;
    assert_eq!(Vec::from_iter(results.iter().map(|one| one.error_code)), [ErrorCode::NONE]);
}

#[tokio::test(flavor = "multi_thread")]
async fn explain_names_an_offset_beyond_the_end() {
    let (stage, mut client) = start().await;
    stage.api.send_values("t", 0, &["a", "b", "c"]).await;
    assert_eq!(Identity::new("", None).commit(&mut client, 0, 500).await, ErrorCode::NONE);

    let text = stage.ok("group explain g").split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(text.contains("beyond the end of the log in t:0 (committed 500, end 3)"), "{text}");
    assert!(!text.contains("No records are waiting"), "{text}");
    assert_eq!(stage.json("group describe g")["groups"][0]["is_lag_partial"], true);
}
