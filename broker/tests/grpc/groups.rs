//! Consumer groups, as members and those who look after them meet them.

use caudal_proto::batch::Codec;
use caudal_proto::v1;
use caudal_proto::v1::consumer_session_request::Message as Asked;
use caudal_proto::v1::consumer_session_response::Message as Told;
use caudal_proto::v1::group_service_client::GroupServiceClient;
use tonic::transport::Channel;

use crate::broker::{Broker, batch};
use crate::member::{Member, groups, join, to_commit};

type Client = GroupServiceClient<Channel>;

async fn describe(client: &mut Client) -> v1::DescribeGroupResponse {
    let request = v1::DescribeGroupRequest { group_id: "g".to_owned() };
    client.describe_group(request).await.unwrap().into_inner()
}

async fn committed(client: &mut Client) -> Vec<(i32, i64)> {
    let request = v1::FetchOffsetsRequest { group_id: "g".to_owned(), topics: Vec::new() };
    let offsets = client.fetch_offsets(request).await.unwrap().into_inner().offsets;
    offsets.iter().map(|one| (one.partition, one.offset)).collect()
}

/// Commits without a member.
async fn commit(client: &mut Client, offsets: Vec<v1::OffsetToCommit>) -> Vec<v1::OffsetError> {
    let request = v1::CommitOffsetsRequest { group_id: "g".to_owned(), offsets, ..Default::default() };
    client.commit_offsets(request).await.unwrap().into_inner().errors
}

#[tokio::test]
async fn members_share_partitions_and_one_that_leaves_hands_them_over() {
    let folder = tempfile::tempdir().unwrap();
    let running = Broker::start(folder.path());
    running.clients().await.create("t", 4, &[]).await;
    let mut client = groups(&running).await;
    let mut first = Member::join(&mut client, join()).await;
    first.until_it_has(4).await;
    let mut second = Member::join(&mut client, join()).await;
    tokio::join!(first.until_it_has(2), second.until_it_has(2));
    let mut all = [first.has.clone(), second.has.clone()].concat();
    all.sort_unstable();
    assert_eq!(all, [0, 1, 2, 3], "each has one owner");
    let described = describe(&mut client).await;
    assert_eq!((described.members.len(), described.partitions.len()), (2, 4));
    assert_eq!(described.members[0].client_host, "127.0.0.1");
    second.say(Asked::Leave(v1::SessionLeave::default())).await;
    assert!(second.hear().await.unwrap().is_none(), "the stream ends in order");
    first.until_it_has(4).await;
}

#[tokio::test]
async fn a_stream_that_is_opened_again_moves_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let running = Broker::start(folder.path());
    running.clients().await.create("t", 2, &[]).await;
    let mut client = groups(&running).await;
    let mut member = Member::join(&mut client, join()).await;
    member.until_it_has(2).await;
    let (id, epoch) = (member.id.clone(), member.epoch);
    drop(member);
    let again = v1::SessionJoin { member_id: id.clone(), member_epoch: epoch, ..join() };
    let member = Member::join(&mut client, again).await;
    assert_eq!((member.id, member.epoch, member.has.len()), (id, epoch, 2));
}

#[tokio::test]
async fn commits_are_answered_in_order_and_the_last_before_the_stream_ends() {
    let folder = tempfile::tempdir().unwrap();
    let running = Broker::start(folder.path());
    let mut clients = running.clients().await;
    clients.create("t", 1, &[]).await;
    for _ in 0..100 {
        clients.produce("t", batch(&[b"x"], Codec::None)).await.unwrap();
    }
    let mut client = groups(&running).await;
    let mut member = Member::join(&mut client, join()).await;
    member.until_it_has(1).await;
    for sequence in 1..=100_u64 {
        let offsets = vec![to_commit(0, sequence.cast_signed())];
        member.say(Asked::Commit(v1::SessionCommit { sequence, member_epoch: member.epoch, offsets })).await;
    }
    member.say(Asked::Leave(v1::SessionLeave::default())).await;
    let mut answered = 0;
    while let Some(told) = member.hear().await.unwrap() {
        if let Told::CommitResult(result) = told {
            assert_eq!((result.sequence, result.errors), (answered + 1, vec![]));
            answered = result.sequence;
        }
    }
    assert_eq!((answered, committed(&mut client).await), (100, vec![(0, 100)]));
}

#[tokio::test]
async fn lag_counts_from_what_is_committed_or_else_from_the_logs_start() {
    let folder = tempfile::tempdir().unwrap();
    let running = Broker::start(folder.path());
    let mut clients = running.clients().await;
    clients.create("t", 2, &[]).await;
    for _ in 0..10 {
        clients.produce("t", batch(&[b"x"], Codec::None)).await.unwrap();
    }
    let mut client = groups(&running).await;
    assert_eq!(commit(&mut client, vec![to_commit(0, 4)]).await, []);
    let lag = async |client: &mut Client| {
        let described = describe(client).await;
        let [partition] = &described.partitions[..] else { panic!("{described:?}") };
        assert_eq!(partition.error, None);
        (partition.log_start, partition.lag_records, partition.lag_ms.unwrap())
    };
    let (start, records, ms) = lag(&mut client).await;
    assert_eq!((start, records), (0, Some(6)));
    assert!((0..600_000).contains(&ms), "{ms}");
    let before = Some(v1::trim_topic_request::Before::BeforeOffset(7));
    let trim =
        v1::TrimTopicRequest { name: "t".to_owned(), partition: Some(0), before, ..Default::default() };
    clients.topics.trim_topic(trim).await.unwrap();
    let (start, records, _) = lag(&mut client).await;
    assert_eq!((start, records), (7, Some(3)), "retention has passed the committed offset");
    assert_eq!(commit(&mut client, vec![to_commit(0, 10)]).await, []);
    assert_eq!(lag(&mut client).await, (7, Some(0), 0));
}

#[tokio::test]
async fn a_seek_is_planned_and_then_done() {
    use v1::seek_group_request::To;
    let folder = tempfile::tempdir().unwrap();
    let running = Broker::start(folder.path());
    let mut clients = running.clients().await;
    clients.create("t", 2, &[]).await;
    for _ in 0..10 {
        clients.produce("t", batch(&[b"x"], Codec::None)).await.unwrap();
    }
    let mut client = groups(&running).await;
    commit(&mut client, vec![to_commit(0, 4)]).await;
    let mut seek = async |to, validate_only| {
        let request = v1::SeekGroupRequest {
            group_id: "g".to_owned(),
            to: Some(to),
            validate_only,
            ..Default::default()
        };
        let sought = client.seek_group(request).await.unwrap().into_inner().partitions;
        let [partition] = &sought[..] else { panic!("{sought:?}") };
        (partition.before, partition.after, committed(&mut client).await[0].1)
    };
    assert_eq!(seek(To::Anchor(v1::SeekAnchor::End.into()), true).await, (Some(4), 10, 4));
    assert_eq!(seek(To::Anchor(v1::SeekAnchor::End.into()), false).await, (Some(4), 10, 10));
    assert_eq!(seek(To::Shift(-3), false).await, (Some(10), 7, 7));
    assert_eq!(seek(To::Shift(-30), false).await, (Some(7), 0, 0));
    assert_eq!(seek(To::Offset(1_000), false).await, (Some(0), 10, 10));
    assert_eq!(seek(To::TimestampMs(0), false).await, (Some(10), 0, 0));
    assert_eq!(seek(To::Group("g".to_owned()), false).await, (Some(0), 0, 0));
}

#[tokio::test]
async fn a_plan_is_committed_as_it_was_made_or_not_at_all() {
    use v1::seek_group_request::To;
    let folder = tempfile::tempdir().unwrap();
    let running = Broker::start(folder.path());
    let mut clients = running.clients().await;
    clients.create("t", 2, &[]).await;
    clients.produce("t", batch(&[b"x"], Codec::None)).await.unwrap();
    let mut client = groups(&running).await;
    commit(&mut client, vec![to_commit(0, 0), to_commit(1, 0)]).await;
    let request = |to, validate_only| v1::SeekGroupRequest {
        group_id: "g".to_owned(),
        to: Some(to),
        validate_only,
        ..Default::default()
    };

    let end = To::Anchor(v1::SeekAnchor::End.into());
    let plan = client.seek_group(request(end, true)).await.unwrap().into_inner();
    clients.produce("t", batch(&[b"later"], Codec::None)).await.unwrap();

    let mut wrong = plan.clone();
    wrong.partitions[1].partition = 2;
    client.seek_group(request(To::Plan(wrong), false)).await.unwrap_err();
    assert_eq!(committed(&mut client).await[0].1, 0);

    client.seek_group(request(To::Plan(plan), false)).await.unwrap();
    assert_eq!(committed(&mut client).await[0].1, 1);
}

#[tokio::test]
async fn groups_and_offsets_are_listed_and_deleted() {
    let folder = tempfile::tempdir().unwrap();
    let running = Broker::start(folder.path());
    running.clients().await.create("t", 2, &[]).await;
    let mut client = groups(&running).await;
    commit(&mut client, vec![to_commit(0, 0), to_commit(1, 0)]).await;
    let listed = client.list_groups(v1::ListGroupsRequest::default()).await.unwrap().into_inner().groups;
    assert_eq!((listed.len(), listed[0].group_id.as_str(), listed[0].coordinator), (1, "g", 1));
    assert_eq!(listed[0].kind(), v1::GroupKind::Offsets);
    let one = v1::TopicPartitions { topic: "t".to_owned(), partitions: vec![1], ..Default::default() };
    for (validate_only, left) in [(true, 2), (false, 1)] {
        let request =
            v1::DeleteOffsetsRequest { group_id: "g".to_owned(), topics: vec![one.clone()], validate_only };
        let went = client.delete_offsets(request).await.unwrap().into_inner().offsets;
        assert_eq!((went.len(), went[0].partition), (1, 1));
        assert_eq!(committed(&mut client).await.len(), left);
    }
    for (validate_only, left) in [(true, 1), (false, 0)] {
        let request =
            v1::DeleteGroupsRequest { group_ids: vec!["g".to_owned(), "h".to_owned()], validate_only };
        let deleted = client.delete_groups(request).await.unwrap().into_inner().groups;
        assert_eq!((&deleted[0].error, deleted[0].offsets), (&None, 1));
        assert_eq!(deleted[1].error.as_ref().unwrap().reason(), v1::Reason::UnknownGroup);
        let listed = client.list_groups(v1::ListGroupsRequest::default()).await.unwrap().into_inner();
        assert_eq!(listed.groups.len(), left);
    }
}

#[tokio::test]
async fn why_a_group_stands_still_is_told() {
    let folder = tempfile::tempdir().unwrap();
    let running = Broker::start(folder.path());
    let mut clients = running.clients().await;
    clients.create("t", 1, &[]).await;
    clients.produce("t", batch(&[b"x"], Codec::None)).await.unwrap();
    let mut client = groups(&running).await;
    commit(&mut client, vec![to_commit(0, 0)]).await;
    let mut explain = async || {
        let request = v1::ExplainGroupRequest { group_id: "g".to_owned() };
        client.explain_group(request).await.unwrap().into_inner()
    };
    let told = explain().await;
    assert_eq!(told.cause, "no_members", "{}", told.text);
    assert!(told.text.contains("1 record in 1 partition waits"), "{}", told.text);
}

#[tokio::test]
async fn clients_without_a_stream_beat() {
    let folder = tempfile::tempdir().unwrap();
    let running = Broker::start(folder.path());
    running.clients().await.create("t", 2, &[]).await;
    let mut client = groups(&running).await;
    let subscription = Some(v1::Subscription { topics: vec!["t".to_owned()], pattern: String::new() });
    let mut beat = async |member_id: &str, member_epoch, subscription| {
        let request = v1::ConsumerGroupHeartbeatRequest {
            group_id: "g".to_owned(),
            member_id: member_id.to_owned(),
            member_epoch,
            rebalance_timeout_ms: -1,
            subscription,
            ..Default::default()
        };
        client.consumer_group_heartbeat(request).await.unwrap().into_inner()
    };
    let joined = beat("", 0, subscription).await;
    assert!(joined.member_epoch > 0 && joined.heartbeat_interval_ms > 0);
    assert_eq!(joined.assignment[0].partitions.len(), 2);
    let alive = beat(&joined.member_id, joined.member_epoch, None).await;
    assert_eq!(alive, joined);
    beat(&joined.member_id, -1, None).await;
    let listed = client.list_groups(v1::ListGroupsRequest::default()).await.unwrap().into_inner();
    assert_eq!(listed.groups, [], "nobody is left, and nothing is committed");
}
