//! A group whose members are moved from the classic protocol to the newer one, and back, one by one.

use std::collections::BTreeSet;

use caudal_harness::wait;
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::consumer_protocol::{self, Assignment, Subscription, Topic};
use caudal_kafka::messages::{
    consumer_group_describe, consumer_group_heartbeat as beat, heartbeat, join_group, list_groups,
    offset_commit, sync_group,
};
use caudal_tests::api::Stage;
use caudal_tests::kafka::client::Client;

use super::LISTEN;

/// A consumer of the classic protocol that gives everything back before it joins.
struct Classic {
    client: Client,
    id: String,
    generation: i32,
}

impl Classic {
    async fn start(stage: &Stage) -> Classic {
        let mut classic =
            Classic { client: Client::connect(&stage.broker).await, id: String::new(), generation: -1 };
        classic.id = classic.client.ask(5, &classic.joining()).await.member_id.to_string();
        classic
    }

    fn joining(&self) -> join_group::Request {
        let generation_id = self.generation;
        let wants = Subscription { topics: vec!["t".into()], generation_id, ..Default::default() };
        let metadata = consumer_protocol::write(&wants);
        join_group::Request {
            group_id: "g".into(),
            session_timeout_ms: 600_000,
            rebalance_timeout_ms: 600_000,
            member_id: self.id.as_str().into(),
            protocol_type: "consumer".into(),
            protocols: vec![join_group::Protocol { name: "range".into(), metadata }],
            ..Default::default()
        }
    }

    async fn join(&mut self) -> join_group::Response {
        // The coordinator is unavailable while the cluster raises its format level.
        let told = self
            .client
            .ask_until("the coordinator is available", 9, &self.joining(), |response| {
                response.error_code != ErrorCode::COORDINATOR_NOT_AVAILABLE
            })
            .await;
        assert_eq!((told.error_code, told.protocol_name.as_deref()), (ErrorCode::NONE, Some("range")));
        self.generation = told.generation_id;
        told
    }

    async fn sync(&mut self, given: Vec<sync_group::Assignment>) -> Result<BTreeSet<i32>, ErrorCode> {
        let request = sync_group::Request {
            group_id: "g".into(),
            generation_id: self.generation,
            member_id: self.id.as_str().into(),
            protocol_type: Some("consumer".into()),
            protocol_name: Some("range".into()),
            assignments: given,
            ..Default::default()
        };
        let told = self.client.ask(5, &request).await;
        if told.error_code != ErrorCode::NONE {
            return Err(told.error_code);
        }
        assert_eq!(told.protocol_name.as_deref(), Some("range"), "clients compare it with that of the join");
        let given = consumer_protocol::read::<Assignment>(told.assignment).unwrap().assigned_partitions;
        Ok(given.into_iter().flat_map(|topic| topic.partitions).collect())
    }

    async fn beat(&mut self) -> ErrorCode {
        let beat = heartbeat::Request {
            group_id: "g".into(),
            generation_id: self.generation,
            member_id: self.id.as_str().into(),
            ..Default::default()
        };
        self.client.ask(4, &beat).await.error_code
    }

    async fn commit(&mut self, partition_index: i32) -> ErrorCode {
        let partition =
            offset_commit::Partition { partition_index, committed_offset: 1, ..Default::default() };
        let topic =
            offset_commit::Topic { name: "t".into(), partitions: vec![partition], ..Default::default() };
        let commit = offset_commit::Request {
            group_id: "g".into(),
            member_id: self.id.as_str().into(),
            generation_id_or_member_epoch: self.generation,
            topics: vec![topic],
            ..Default::default()
        };
        self.client.ask(9, &commit).await.topics[0].partitions[0].error_code
    }

    /// Joins until the coordinator has given it its partitions.
    async fn take_part(&mut self) -> BTreeSet<i32> {
        wait::until_async("the member has its partitions", async || {
            let told = self.join().await;
            assert_eq!((&*told.leader, told.members.len()), ("", 0), "nobody assigns but the coordinator");
            let synced = self.sync(Vec::new()).await;
            Ok(synced.inspect_err(|code| assert_eq!(*code, ErrorCode::REBALANCE_IN_PROGRESS))?)
        })
        .await
    }
}

fn newer(member_epoch: i32) -> beat::Request {
    let joins = member_epoch == 0;
    beat::Request {
        group_id: "g".into(),
        member_id: "n".into(),
        member_epoch,
        rebalance_timeout_ms: if joins { 60_000 } else { -1 },
        subscribed_topic_names: joins.then(|| vec!["t".into()]),
        topic_partitions: joins.then(Vec::new),
        ..Default::default()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_goes_over_to_the_newer_protocol_and_back_while_its_members_read_on() {
    let stage = Stage::with(&[LISTEN]).await;
    stage.api.create("t", 4, &[]).await;
    let mut a = Classic::start(&stage).await;
    let told = a.join().await;
    assert_eq!(told.leader, told.member_id);
    let assigned_partitions = vec![Topic { topic: "t".into(), partitions: vec![0, 1, 2, 3] }];
    let assignment = consumer_protocol::write(&Assignment { assigned_partitions, ..Default::default() });
    let given = sync_group::Assignment { member_id: told.member_id.clone(), assignment };
    assert_eq!(a.sync(vec![given]).await.unwrap().len(), 4);

    let mut client = Client::connect(&stage.broker).await;
    let told = client
        .ask_until("the coordinator is available", 1, &newer(0), |response| {
            response.error_code != ErrorCode::COORDINATOR_NOT_AVAILABLE
        })
        .await;
    assert_eq!((told.error_code, told.error_message), (ErrorCode::NONE, None));
    assert!(
        told.assignment.unwrap().topic_partitions.is_empty(),
        "the other one has everything in its hands"
    );
    let mut epoch = told.member_epoch;
    assert_eq!(a.commit(3).await, ErrorCode::NONE, "it finishes first");
    assert_eq!(a.beat().await, ErrorCode::REBALANCE_IN_PROGRESS);
    let has = a.take_part().await;
    assert_eq!((has.len(), a.beat().await), (2, ErrorCode::NONE));
    let told = client.ask(1, &newer(epoch)).await;
    epoch = told.member_epoch;
    let other: BTreeSet<i32> =
        told.assignment.unwrap().topic_partitions.remove(0).partitions.into_iter().collect();
    assert_eq!((other.len(), other.is_disjoint(&has)), (2, true));
    assert_eq!(a.commit(*has.first().unwrap()).await, ErrorCode::NONE);
    let lost = a.commit(*other.first().unwrap()).await;
    assert_eq!(lost, ErrorCode::ILLEGAL_GENERATION, "the word for it that a classic client knows");

    let named = consumer_group_describe::Request { group_ids: vec!["g".into()], ..Default::default() };
    let told = client.ask(1, &named).await.groups.remove(0);
    let kinds: BTreeSet<_> =
        told.members.iter().map(|member| (&*member.member_id, member.member_type)).collect();
    assert_eq!(kinds, BTreeSet::from([("n", 1), (a.id.as_str(), 0)]));

    let mut b = Classic::start(&stage).await;
    b.take_part().await;
    let leaves = beat::Request { member_epoch: -1, ..newer(epoch) };
    assert_eq!(client.ask(1, &leaves).await.error_code, ErrorCode::NONE);
    for classic in [&mut a, &mut b] {
        assert_eq!(classic.beat().await, ErrorCode::REBALANCE_IN_PROGRESS);
    }
    let listed = client.ask(5, &list_groups::Request::default()).await.groups.remove(0);
    assert_eq!((&*listed.group_type, &*listed.protocol_type), ("classic", "consumer"));
    let sent = b.client.send(9, &b.joining()).await;
    let told = a.join().await;
    let other = b.client.answer::<join_group::Request>(9, sent).await;
    assert_eq!(told.members.len() + other.members.len(), 2, "one of them leads, and knows both");
}
