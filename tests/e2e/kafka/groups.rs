//! Classic groups: members agree by the coordinator, and what they commit is everybody's.

use bytes::Bytes;
use caudal_harness::wait;
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::consumer_protocol::{self, Assignment, Subscription};
use caudal_kafka::messages::{
    delete_groups, describe_groups, find_coordinator, heartbeat, join_group, leave_group, list_groups,
    offset_commit, offset_delete, offset_fetch, sync_group,
};
use caudal_tests::api::Stage;
use caudal_tests::kafka::client::Client;

use super::{LISTEN, with_topic};

fn joining(member_id: &str) -> join_group::Request {
    let protocol = join_group::Protocol { name: "range".into(), metadata: Bytes::from_static(b"wants t") };
    join_group::Request {
        group_id: "g".into(),
        session_timeout_ms: 600_000,
        rebalance_timeout_ms: 600_000,
        member_id: member_id.into(),
        protocol_type: "consumer".into(),
        protocols: vec![protocol],
        ..Default::default()
    }
}

/// Joins as new members do: first for an id.
async fn id(client: &mut Client) -> String {
    let told = client.ask(5, &joining("")).await;
    assert_eq!(told.error_code, ErrorCode::MEMBER_ID_REQUIRED);
    assert!(told.member_id.starts_with("test-"), "{}", told.member_id);
    told.member_id.to_string()
}

fn syncing(member: &str, generation_id: i32, given: &[(&str, &'static [u8])]) -> sync_group::Request {
    let assignment = |(member, assignment): &(&str, &'static [u8])| sync_group::Assignment {
        member_id: (*member).into(),
        assignment: Bytes::from_static(assignment),
    };
    sync_group::Request {
        group_id: "g".into(),
        generation_id,
        member_id: member.into(),
        assignments: given.iter().map(assignment).collect(),
        ..Default::default()
    }
}

fn committing(member_id: &str, generation: i32, committed_offset: i64) -> offset_commit::Request {
    let partition = offset_commit::Partition {
        committed_offset,
        committed_metadata: Some("m".into()),
        ..Default::default()
    };
    let topic = offset_commit::Topic { name: "t".into(), partitions: vec![partition], ..Default::default() };
    offset_commit::Request {
        group_id: "g".into(),
        generation_id_or_member_epoch: generation,
        member_id: member_id.into(),
        topics: vec![topic],
        ..Default::default()
    }
}

async fn commit(client: &mut Client, member: &str, generation: i32, offset: i64) -> ErrorCode {
    let told = client.ask(7, &committing(member, generation, offset)).await;
    told.topics[0].partitions[0].error_code
}

#[tokio::test(flavor = "multi_thread")]
async fn members_share_out_a_topic_and_commit_what_they_have_read() {
    let stage = Stage::with(&[LISTEN]).await;
    stage.api.create("t", 2, &[]).await;
    let (mut a, mut b) = (Client::connect(&stage.broker).await, Client::connect(&stage.broker).await);
    let coordinator = a.ask(3, &find_coordinator::Request { key: "g".into(), ..Default::default() }).await;
    assert_eq!((coordinator.error_code, coordinator.node_id), (ErrorCode::NONE, 1));
    let address = format!("{}:{}", coordinator.host, coordinator.port);
    assert_eq!(Some(address.as_str()), stage.broker.ready("kafka"));

    let first = id(&mut a).await;
    let alone = a.ask(5, &joining(&first)).await;
    assert_eq!((alone.error_code, alone.leader.to_string()), (ErrorCode::NONE, first.clone()));
    assert_eq!(alone.members[0].metadata, "wants t");
    let told = a.ask(3, &syncing(&first, alone.generation_id, &[(&first, b"all")])).await;
    assert_eq!(told.assignment, "all");

    // Another one comes: it waits until the first one has joined again, which its heartbeat tells it.
    let second = id(&mut b).await;
    let waiting = b.send(5, &joining(&second)).await;
    let beat = heartbeat::Request {
        group_id: "g".into(),
        generation_id: alone.generation_id,
        member_id: first.as_str().into(),
        ..Default::default()
    };
    a.ask_until("a rebalance begins", 3, &beat, |response| {
        response.error_code == ErrorCode::REBALANCE_IN_PROGRESS
    })
    .await;
    assert_eq!(commit(&mut a, &first, alone.generation_id, 5).await, ErrorCode::NONE, "it finishes first");
    let both = a.ask(5, &joining(&first)).await;
    let other = b.answer::<join_group::Request>(5, waiting).await;
    assert_eq!((both.generation_id, both.members.len()), (other.generation_id, 2));
    assert_eq!((other.leader.to_string(), other.members.len()), (first.clone(), 0));
    let waiting = b.send(3, &syncing(&second, other.generation_id, &[])).await;
    let told = a.ask(3, &syncing(&first, both.generation_id, &[(&second, b"all")])).await;
    assert_eq!(told.assignment, "", "whom the leader leaves out has nothing");
    assert_eq!(b.answer::<sync_group::Request>(3, waiting).await.assignment, "all");

    assert_eq!(commit(&mut b, &second, other.generation_id, 7).await, ErrorCode::NONE);
    assert_eq!(commit(&mut a, &first, alone.generation_id, 6).await, ErrorCode::ILLEGAL_GENERATION);
    assert_eq!(commit(&mut a, "", -1, 6).await, ErrorCode::UNKNOWN_MEMBER_ID, "a stranger");
    let topic = offset_fetch::Topic { name: "t".into(), partition_indexes: vec![0, 1], ..Default::default() };
    let asked =
        offset_fetch::Request { group_id: "g".into(), topics: Some(vec![topic]), ..Default::default() };
    let committed = b.ask(5, &asked).await.topics.remove(0).partitions;
    assert_eq!((committed[0].committed_offset, committed[0].metadata.as_deref()), (7, Some("m")));
    assert_eq!((committed[1].committed_offset, committed[1].error_code), (-1, ErrorCode::NONE));
    let shown = stage.ok("group describe g --output json");
    assert!(shown.contains(&second) && shown.contains('7'), "{shown}");

    let member = leave_group::Member { member_id: second.as_str().into(), ..Default::default() };
    let leaving = leave_group::Request { group_id: "g".into(), members: vec![member], ..Default::default() };
    let gone = b.ask(4, &leaving).await;
    assert_eq!((gone.error_code, gone.members[0].error_code), (ErrorCode::NONE, ErrorCode::NONE));
    assert_eq!(b.ask(4, &leaving).await.members[0].error_code, ErrorCode::UNKNOWN_MEMBER_ID);
    let beat = heartbeat::Request { generation_id: both.generation_id, ..beat };
    assert_eq!(a.ask(3, &beat).await.error_code, ErrorCode::REBALANCE_IN_PROGRESS);
}

#[tokio::test(flavor = "multi_thread")]
async fn who_reads_without_being_a_member_commits_to_a_group_without_members() {
    let (_stage, mut client) = with_topic(1, &[]).await;
    assert_eq!(commit(&mut client, "", -1, 3).await, ErrorCode::NONE, "the log may be shorter");
    let mut mixed = committing("", -1, 5);
    mixed.topics[0].partitions[0].committed_metadata = Some("m".repeat(4097).into());
    mixed.topics.extend(committing("", -1, 3).topics);
    let codes: Vec<_> =
        client.ask(7, &mixed).await.topics.iter().map(|t| t.partitions[0].error_code).collect();
    assert_eq!(
        codes,
        [ErrorCode::OFFSET_METADATA_TOO_LARGE, ErrorCode::NONE],
        "one that cannot be refuses no other"
    );
    let group = |topics| offset_fetch::Group { group_id: "g".into(), topics, ..Default::default() };
    let asked = offset_fetch::Request { groups: vec![group(None); 1000], ..Default::default() };
    assert_eq!(client.ask(8, &asked).await.groups.len(), 1, "once, however often it is named");
    let asked = offset_fetch::Request { groups: vec![group(None)], ..Default::default() };
    let told = client.ask(8, &asked).await.groups.remove(0).topics;
    assert_eq!((told.len(), told[0].partitions[0].committed_offset), (1, 3));
    let unknown = offset_fetch::Group { group_id: "nobody".into(), ..group(None) };
    let told = client.ask(8, &offset_fetch::Request { groups: vec![unknown], ..Default::default() }).await;
    assert_eq!((told.groups[0].error_code, told.groups[0].topics.len()), (ErrorCode::NONE, 0));

    // The oldest version has no place for an error but in each partition.
    let topic = offset_fetch::Topic { name: "t".into(), partition_indexes: vec![0], ..Default::default() };
    let asked = offset_fetch::Request { topics: Some(vec![topic]), ..Default::default() };
    let refused = client.ask(1, &asked).await.topics.remove(0).partitions.remove(0);
    assert_eq!((refused.error_code, refused.committed_offset), (ErrorCode::INVALID_GROUP_ID, -1));

    let share_group = find_coordinator::Request { key: "x".into(), key_type: 2, ..Default::default() };
    assert_eq!(client.ask(3, &share_group).await.error_code, ErrorCode::INVALID_REQUEST);
    let short = join_group::Request { session_timeout_ms: 5, ..joining("") };
    assert_eq!(client.ask(5, &short).await.error_code, ErrorCode::INVALID_SESSION_TIMEOUT);
}

#[tokio::test(flavor = "multi_thread")]
async fn tools_list_describe_and_delete_groups() {
    let (_stage, mut client) = with_topic(1, &[]).await;
    let member = id(&mut client).await;
    let generation = client.ask(5, &joining(&member)).await.generation_id;
    client.ask(3, &syncing(&member, generation, &[(&member, b"all")])).await;
    let other = offset_commit::Request { group_id: "other".into(), ..committing("", -1, 3) };
    assert_eq!(client.ask(7, &other).await.topics[0].partitions[0].error_code, ErrorCode::NONE);

    let all = client.ask(4, &list_groups::Request::default()).await.groups;
    let told: Vec<_> = all.iter().map(|g| (&*g.group_id, &*g.protocol_type, &*g.group_state)).collect();
    assert!(told.len() == 2 && told.contains(&("g", "consumer", "Stable")), "{told:?}");
    assert!(told.contains(&("other", "", "Empty")), "{told:?}");
    let empty = list_groups::Request { states_filter: vec!["Empty".into()], ..Default::default() };
    assert_eq!(client.ask(4, &empty).await.groups.len(), 1);

    let named = describe_groups::Request { groups: vec!["g".into(); 1000], ..Default::default() };
    assert_eq!(client.ask(5, &named).await.groups.len(), 1, "once, however often it is named");
    let named = describe_groups::Request { groups: vec!["g".into(), "none".into()], ..Default::default() };
    let told = client.ask(5, &named).await.groups;
    assert_eq!((&*told[0].group_state, &*told[0].protocol_data), ("Stable", "range"));
    assert_eq!(
        (&*told[0].members[0].member_metadata, &*told[0].members[0].member_assignment),
        (&b"wants t"[..], &b"all"[..])
    );
    assert_eq!((&*told[1].group_state, told[1].error_code), ("Dead", ErrorCode::NONE));
    assert_eq!(client.ask(6, &named).await.groups[1].error_code, ErrorCode::GROUP_ID_NOT_FOUND);

    let names = vec!["g".into(), "other".into(), "none".into()];
    let deleted = client.ask(2, &delete_groups::Request { groups_names: names }).await.results;
    let codes: Vec<_> = deleted.iter().map(|group| group.error_code).collect();
    assert_eq!(codes, [ErrorCode::NON_EMPTY_GROUP, ErrorCode::NONE, ErrorCode::GROUP_ID_NOT_FOUND]);
}

#[tokio::test(flavor = "multi_thread")]
async fn classic_members_are_explained_by_their_topics_and_partitions() {
    let (stage, mut client) = with_topic(2, &[]).await;
    let member = id(&mut client).await;
    let mut explained = async |topic: &str| {
        let mut joining = joining(&member);
        let wants = Subscription { topics: vec![topic.into()], ..Default::default() };
        joining.protocols[0].metadata = consumer_protocol::write(&wants);
        let mut syncing = syncing(&member, client.ask(5, &joining).await.generation_id, &[(&member, b"")]);
        let topic = consumer_protocol::Topic { topic: topic.into(), partitions: vec![1, -1, 2] };
        let given = Assignment { assigned_partitions: vec![topic], ..Default::default() };
        syncing.assignments[0].assignment = consumer_protocol::write(&given);
        assert_eq!(client.ask(3, &syncing).await.error_code, ErrorCode::NONE);
        stage.run("group explain g").stdout
    };
    let text = explained("typo").await;
    assert!(text.contains("the subscription is \"typo\""), "{text}");
    let text = explained("t").await;
    assert!(!text.is_empty() && !text.contains("no partitions"), "{text}");
    let shown = stage.ok("group describe g");
    let rows = shown.lines().filter_map(|line| line.strip_prefix("t ")?.split_whitespace().next());
    assert_eq!(rows.collect::<Vec<_>>(), ["1"], "only partitions that exist: {shown}");
}

#[tokio::test(flavor = "multi_thread")]
async fn offsets_of_topics_that_members_read_stay() {
    let stage = Stage::with(&[LISTEN]).await;
    for topic in ["t", "other"] {
        stage.api.create(topic, 1, &[]).await;
    }
    let mut client = Client::connect(&stage.broker).await;
    for topic in ["t", "other"] {
        let mut request = committing("", -1, 3);
        request.topics[0].name = topic.into();
        assert_eq!(client.ask(7, &request).await.topics[0].partitions[0].error_code, ErrorCode::NONE);
    }
    let member = id(&mut client).await;
    let wants = Subscription { topics: vec!["t".into()], ..Default::default() };
    let mut joining = joining(&member);
    joining.protocols[0].metadata = consumer_protocol::write(&wants);
    let generation = client.ask(5, &joining).await.generation_id;
    client.ask(3, &syncing(&member, generation, &[(&member, b"all")])).await;
    let topic = |name: &str| offset_delete::Topic {
        name: name.into(),
        partitions: vec![offset_delete::Partition { partition_index: 0 }],
    };
    let topics = vec![topic("t"), topic("other"), topic("none")];
    let told = client.ask(0, &offset_delete::Request { group_id: "g".into(), topics }).await;
    let codes: Vec<_> = told.topics.iter().map(|topic| topic.partitions[0].error_code).collect();
    let unknown = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
    assert_eq!(codes, [ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC, ErrorCode::NONE, unknown]);
    let unknown = offset_delete::Request { group_id: "none".into(), topics: vec![topic("t")] };
    assert_eq!(client.ask(0, &unknown).await.error_code, ErrorCode::GROUP_ID_NOT_FOUND);
    let all = offset_fetch::Request { group_id: "g".into(), ..Default::default() };
    let left = client.ask(5, &all).await.topics;
    assert_eq!((left.len(), &*left[0].name), (1, "t"));
}

#[tokio::test(flavor = "multi_thread")]
async fn who_leaves_its_group_and_the_broker_at_once_has_left_both() {
    let stage = Stage::with(&[LISTEN]).await;
    let (mut a, mut b) = (Client::connect(&stage.broker).await, Client::connect(&stage.broker).await);
    let (first, second) = (id(&mut a).await, id(&mut b).await);
    let generation_id = a.ask(5, &joining(&first)).await.generation_id;
    // Half an hour: its session does not end in this test.
    b.send(5, &join_group::Request { session_timeout_ms: 1_800_000, ..joining(&second) }).await;
    let member_id = first.as_str().into();
    let beat = heartbeat::Request { group_id: "g".into(), generation_id, member_id, ..Default::default() };
    a.ask_until("a rebalance begins", 3, &beat, |response| {
        response.error_code == ErrorCode::REBALANCE_IN_PROGRESS
    })
    .await;
    b.send(2, &leave_group::Request { group_id: "g".into(), member_id: second.into(), ..Default::default() })
        .await;
    drop(b);
    let group = describe_groups::Request { groups: vec!["g".into()], ..Default::default() };
    wait::until_async("the second member has left", async || {
        let members = a.ask(5, &group).await.groups.remove(0).members;
        if members.len() > 1 {
            assert_eq!(a.ask(3, &beat).await.error_code, ErrorCode::REBALANCE_IN_PROGRESS);
        }
        wait::that(members, |members| members.len() <= 1)
    })
    .await;
}
