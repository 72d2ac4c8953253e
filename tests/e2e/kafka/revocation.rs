//! With the consumer protocol, a member gets new partitions only after it has released the revoked ones.

use std::collections::BTreeMap;

use caudal_harness::wait;
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::consumer_group_heartbeat::{Request, Topic};
use caudal_tests::api::Stage;
use caudal_tests::kafka::LISTEN;
use caudal_tests::kafka::client::Client;
use uuid::Uuid;

/// A member whose topics have one letter as their name, and one partition.
struct Member {
    client: Client,
    epoch: i32,
    ids: BTreeMap<char, Uuid>,
}

impl Member {
    /// Joins and takes `a` and `b`.
    async fn start() -> (Stage, Member) {
        let stage = Stage::with(&[LISTEN]).await;
        let mut member =
            Member { client: Client::connect(&stage.broker).await, epoch: 0, ids: BTreeMap::new() };
        for name in ['a', 'b', 'c', 'd'] {
            let id = stage.api.create(&name.to_string(), 1, &[]).await;
            member.ids.insert(name, Uuid::from_slice(&id).unwrap());
        }
        assert_eq!(member.heartbeat(Some("ab"), Some("")).await.as_deref(), Some("ab"));
        assert_eq!(member.heartbeat(None, Some("ab")).await, None);
        (stage, member)
    }

    /// Returns the topics in the response's assignment, if it has one.
    async fn heartbeat(&mut self, subscribed: Option<&str>, owned: Option<&str>) -> Option<String> {
        let topic = |name: char| Topic { topic_id: self.ids[&name], partitions: vec![0] };
        let request = Request {
            group_id: "g".into(),
            member_id: "m".into(),
            member_epoch: self.epoch,
            rebalance_timeout_ms: 600_000,
            subscribed_topic_names: subscribed
                .map(|names| names.chars().map(|it| it.to_string().into()).collect()),
            topic_partitions: owned.map(|names| names.chars().map(topic).collect()),
            ..Default::default()
        };
        let response = self.client.ask(1, &request).await;
        assert_eq!(response.error_code, ErrorCode::NONE);
        self.epoch = response.member_epoch;
        let topics = response.assignment?.topic_partitions;
        let assigned = self.ids.iter().filter(|(_, id)| topics.iter().any(|topic| topic.topic_id == **id));
        Some(assigned.map(|(name, _)| *name).collect())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn new_partitions_follow_the_release_of_revoked_ones() {
    let (_stage, mut member) = Member::start().await;
    assert_eq!(member.heartbeat(Some("bc"), None).await.as_deref(), Some("b"));
    assert_eq!(member.heartbeat(None, None).await, None);
    assert_eq!(member.heartbeat(Some("bcd"), Some("ab")).await.as_deref(), Some("b"));
    assert_eq!(member.heartbeat(None, Some("b")).await.as_deref(), Some("bcd"));
    assert_eq!(member.heartbeat(None, Some("bcd")).await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn withheld_partitions_arrive_on_a_new_connection() {
    let (stage, mut member) = Member::start().await;
    assert_eq!(member.heartbeat(Some("bc"), None).await.as_deref(), Some("b"));
    member.client = Client::connect(&stage.broker).await;
    assert_eq!(member.heartbeat(Some("bc"), Some("ab")).await.as_deref(), Some("b"));
    member.client = Client::connect(&stage.broker).await;
    assert_eq!(member.heartbeat(None, None).await, None);
    assert_eq!(member.heartbeat(None, Some("b")).await.as_deref(), Some("bc"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recreated_topic_is_revoked_before_it_is_assigned_again() {
    let (stage, mut member) = Member::start().await;
    stage.ok("topic delete a --yes");
    let id = stage.api.create("a", 1, &[]).await;
    member.ids.insert('A', Uuid::from_slice(&id).unwrap());
    wait::until_async("the old topic is revoked", async || {
        let assignment = member.heartbeat(None, None).await;
        assert!(matches!(assignment.as_deref(), None | Some("b")), "{assignment:?}");
        wait::that(assignment, Option::is_some)
    })
    .await;
    wait::until_async("the new topic is assigned", async || {
        wait::equal(member.heartbeat(None, Some("b")).await, Some("Ab".to_owned()))
    })
    .await;
}
