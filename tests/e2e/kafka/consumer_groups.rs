//! Groups whose coordinator shares out the partitions, and members of classic ones that start together or anew.

use std::collections::BTreeSet;

use caudal_kafka::ErrorCode;
use caudal_kafka::messages::consumer_protocol::{self, Subscription, Topic};
use caudal_kafka::messages::{
    consumer_group_describe, consumer_group_heartbeat as beat, heartbeat, join_group, list_groups,
    offset_commit, sync_group,
};
use caudal_tests::api::Stage;
use caudal_tests::kafka::client::Client;

use super::LISTEN;

/// A member as its client keeps it: what it has, and at which epoch.
struct Member {
    client: Client,
    id: String,
    epoch: i32,
    has: BTreeSet<i32>,
}

impl Member {
    async fn join(stage: &Stage, id: &str) -> Member {
        let client = Client::connect(&stage.broker).await;
        let mut member = Member { client, id: id.to_owned(), epoch: 0, has: BTreeSet::new() };
        let request = beat::Request {
            rebalance_timeout_ms: i32::MAX,
            subscribed_topic_names: Some(vec!["t".into()]),
            topic_partitions: Some(Vec::new()),
            ..member.request()
        };
        assert_eq!(member.beat(request).await, ErrorCode::NONE);
        member
    }

    fn request(&self) -> beat::Request {
        beat::Request {
            group_id: "g".into(),
            member_id: self.id.as_str().into(),
            member_epoch: self.epoch,
            rebalance_timeout_ms: -1,
            ..Default::default()
        }
    }

    /// Sends a heartbeat, and takes over what it brings.
    async fn beat(&mut self, request: beat::Request) -> ErrorCode {
        let told = self.client.ask(1, &request).await;
        if told.error_code == ErrorCode::NONE {
            self.epoch = told.member_epoch;
            assert!(told.heartbeat_interval_ms > 0);
        }
        if let Some(assignment) = told.assignment {
            let topics = assignment.topic_partitions.into_iter();
            self.has = topics.flat_map(|topic| topic.partitions).collect();
        }
        told.error_code
    }

    /// Says what it still has, as clients do when they have let something go.
    async fn tell(&mut self, topic_id: uuid::Uuid) {
        let partitions = self.has.iter().copied().collect();
        let topic_partitions = Some(vec![beat::Topic { topic_id, partitions }]);
        let request = beat::Request { topic_partitions, ..self.request() };
        assert_eq!(self.beat(request).await, ErrorCode::NONE);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_coordinator_shares_out_a_topic_among_members_of_the_newer_protocol() {
    let stage = Stage::with(&[LISTEN]).await;
    let id = uuid::Uuid::from_slice(&stage.api.create("t", 4, &[]).await).unwrap();
    let mut a = Member::join(&stage, "a").await;
    assert_eq!(a.has, BTreeSet::from([0, 1, 2, 3]));
    let mut b = Member::join(&stage, "b").await;
    assert!(b.has.is_empty(), "it waits for what the other one lets go");
    a.beat(a.request()).await;
    assert_eq!(a.has.len(), 2);
    a.tell(id).await;
    b.beat(b.request()).await;
    assert_eq!((a.has.len(), b.has.len(), a.has.is_disjoint(&b.has)), (2, 2, true));
    let silent = b.client.ask(1, &b.request()).await;
    assert_eq!(silent.assignment, None, "nothing has changed");

    let named = consumer_group_describe::Request { group_ids: vec!["g".into(); 9], ..Default::default() };
    let told = a.client.ask(1, &named).await.groups;
    assert_eq!((told.len(), &*told[0].group_state, told[0].members.len()), (1, "Stable", 2));
    assert_eq!(told[0].members[1].assignment.topic_partitions[0].partitions.len(), 2);
    let listed = a.client.ask(5, &list_groups::Request::default()).await.groups;
    assert_eq!((&*listed[0].group_type, &*listed[0].group_state), ("consumer", "Stable"));
    assert!(stage.ok("group describe g").contains("test"), "as one of our own");

    let commit = |member: &str, epoch, partition_index| {
        let partition =
            offset_commit::Partition { partition_index, committed_offset: 1, ..Default::default() };
        let topic =
            offset_commit::Topic { name: "t".into(), partitions: vec![partition], ..Default::default() };
        offset_commit::Request {
            group_id: "g".into(),
            member_id: member.into(),
            generation_id_or_member_epoch: epoch,
            topics: vec![topic],
            ..Default::default()
        }
    };
    let (own, other) = (*a.has.first().unwrap(), *b.has.first().unwrap());
    for (request, code) in [
        (commit("a", a.epoch, own), ErrorCode::NONE),
        (commit("a", a.epoch, other), ErrorCode::STALE_MEMBER_EPOCH),
        (commit("a", a.epoch + 50, own), ErrorCode::STALE_MEMBER_EPOCH),
        (commit("c", 1, own), ErrorCode::UNKNOWN_MEMBER_ID),
    ] {
        assert_eq!(a.client.ask(9, &request).await.topics[0].partitions[0].error_code, code);
    }
    let old = beat::Request { member_epoch: b.epoch + 50, ..b.request() };
    assert_eq!(b.client.ask(1, &old).await.error_code, ErrorCode::FENCED_MEMBER_EPOCH);
    let classic = join_group::Request {
        member_id: "c".into(),
        protocol_type: "connect".into(),
        ..joining("g", None, &[], -1)
    };
    assert_eq!(b.client.ask(5, &classic).await.error_code, ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    let unknown = beat::Request { server_assignor: Some("mine".into()), ..b.request() };
    assert_eq!(b.client.ask(1, &unknown).await.error_code, ErrorCode::UNSUPPORTED_ASSIGNOR);
    let pattern = beat::Request { subscribed_topic_regex: Some("(".into()), ..b.request() };
    assert_eq!(b.client.ask(1, &pattern).await.error_code, ErrorCode::INVALID_REGULAR_EXPRESSION);

    let leaves = beat::Request { member_epoch: -1, ..a.request() };
    assert_eq!(a.client.ask(1, &leaves).await.member_epoch, -1);
    b.beat(b.request()).await;
    assert_eq!(b.has.len(), 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn partitions_that_a_member_got_and_lost_between_two_heartbeats_go_on_to_the_next() {
    let stage = Stage::with(&[LISTEN]).await;
    let id = uuid::Uuid::from_slice(&stage.api.create("t", 4, &[]).await).unwrap();
    let (mut a, mut b) = (Member::join(&stage, "a").await, Member::join(&stage, "b").await);
    a.beat(a.request()).await;
    a.tell(id).await;
    let had = a.has.clone();
    b.beat(b.request()).await;
    // It restarts before the other one says its next word.
    let leaves = beat::Request { member_epoch: -1, ..b.request() };
    assert_eq!(b.client.ask(1, &leaves).await.error_code, ErrorCode::NONE);
    let mut again = Member::join(&stage, "c").await;
    assert!(again.has.is_empty(), "they may be in the other one's hands");
    for _ in 0..2 {
        a.beat(a.request()).await;
        assert_eq!(a.has, had, "it hears of nothing new, and so has nothing to say");
    }
    again.beat(again.request()).await;
    assert_eq!((again.has.len(), again.has.is_disjoint(&had)), (2, true));
}

/// A consumer that joins a classic group. It says what it had, and since which generation.
fn joining(group: &str, instance: Option<&str>, had: &[i32], generation_id: i32) -> join_group::Request {
    let wants = Subscription {
        topics: vec!["t".into()],
        owned_partitions: vec![Topic { topic: "t".into(), partitions: had.to_vec() }],
        generation_id,
        ..Default::default()
    };
    let metadata = consumer_protocol::write(&wants);
    join_group::Request {
        group_id: group.into(),
        session_timeout_ms: 600_000,
        rebalance_timeout_ms: 600_000,
        group_instance_id: instance.map(Into::into),
        protocol_type: "consumer".into(),
        protocols: vec![join_group::Protocol { name: "range".into(), metadata }],
        ..Default::default()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn members_that_start_together_begin_one_generation() {
    let stage = Stage::with(&[LISTEN]).await;
    // Everything else is done first, because the broker waits only briefly for more members.
    let mut prepared = Vec::new();
    for _ in 0..5 {
        let mut client = Client::connect(&stage.broker).await;
        let member_id = client.ask(5, &joining("g", None, &[], -1)).await.member_id;
        prepared.push((client, join_group::Request { member_id, ..joining("g", None, &[], -1) }));
    }
    let mut clients = Vec::new();
    for (mut client, join) in prepared {
        let sent = client.send(5, &join).await;
        clients.push((client, sent));
    }
    let (mut generations, mut most) = (BTreeSet::new(), 0);
    for (client, sent) in &mut clients {
        let told = client.answer::<join_group::Request>(5, *sent).await;
        assert_eq!(told.error_code, ErrorCode::NONE);
        generations.insert(told.generation_id);
        most = most.max(told.members.len());
    }
    assert_eq!((generations.len(), most), (1, 5));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_that_restarts_under_its_instance_id_moves_nothing() {
    let stage = Stage::with(&[LISTEN]).await;
    let (mut a, mut b) = (Client::connect(&stage.broker).await, Client::connect(&stage.broker).await);
    let first = [
        a.send(9, &joining("g", Some("a"), &[], -1)).await,
        b.send(9, &joining("g", Some("b"), &[], -1)).await,
    ];
    let first = [
        a.answer::<join_group::Request>(9, first[0]).await,
        b.answer::<join_group::Request>(9, first[1]).await,
    ];
    let generation = first[0].generation_id;
    assert_eq!(first[1].generation_id, generation);
    let sync = |member: &str, given: Vec<sync_group::Assignment>| sync_group::Request {
        group_id: "g".into(),
        generation_id: generation,
        member_id: member.into(),
        assignments: given,
        ..Default::default()
    };
    let given = first.iter().map(|told| sync_group::Assignment {
        member_id: told.member_id.clone(),
        assignment: format!("what {} gets", told.member_id).into(),
    });
    let leads = usize::from(first[1].leader == first[1].member_id);
    let leader = if leads == 0 { &mut a } else { &mut b };
    leader.ask(5, &sync(&first[leads].member_id, given.collect())).await;

    // Both come back with other bytes than before: they say what they had.
    for (at, instance) in ["a", "b"].into_iter().enumerate() {
        let mut again = Client::connect(&stage.broker).await;
        let told = again.ask(9, &joining("g", Some(instance), &[1], generation)).await;
        assert_eq!((told.error_code, told.generation_id), (ErrorCode::NONE, generation));
        assert_eq!(told.skip_assignment, at == leads);
        let has = again.ask(5, &sync(&told.member_id, Vec::new())).await;
        assert_eq!(has.assignment, format!("what {} gets", first[at].member_id));
        let member_id = told.member_id.clone();
        let alive = heartbeat::Request {
            group_id: "g".into(),
            generation_id: generation,
            member_id,
            ..Default::default()
        };
        assert_eq!(again.ask(4, &alive).await.error_code, ErrorCode::NONE, "nobody joins anew");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_that_restarts_while_all_join_anew_has_what_it_says_now() {
    let stage = Stage::with(&[LISTEN]).await;
    let mut client = Client::connect(&stage.broker).await;
    let told = client.ask(9, &joining("g", Some("a"), &[0, 1], 7)).await;
    let (generation_id, member_id) = (told.generation_id, told.member_id);
    let given = sync_group::Assignment { member_id: member_id.clone(), assignment: "all".into() };
    let sync = sync_group::Request {
        group_id: "g".into(),
        generation_id,
        member_id: member_id.clone(),
        assignments: vec![given],
        ..Default::default()
    };
    assert_eq!(client.ask(5, &sync).await.error_code, ErrorCode::NONE);

    let mut other = Client::connect(&stage.broker).await;
    let id = other.ask(5, &joining("g", None, &[], -1)).await.member_id;
    let sent = other.send(5, &join_group::Request { member_id: id, ..joining("g", None, &[], -1) }).await;
    let alive = heartbeat::Request { group_id: "g".into(), generation_id, member_id, ..Default::default() };
    client
        .ask_until("a rebalance begins", 4, &alive, |response| {
            response.error_code == ErrorCode::REBALANCE_IN_PROGRESS
        })
        .await;

    let now = joining("g", Some("a"), &[], -1);
    let told = Client::connect(&stage.broker).await.ask(9, &now).await;
    assert_eq!(other.answer::<join_group::Request>(5, sent).await.generation_id, told.generation_id);
    let own = told.members.iter().find(|member| member.member_id == told.member_id).expect("it leads");
    assert_eq!(own.metadata, now.protocols[0].metadata, "it has nothing yet that it could release");
}
