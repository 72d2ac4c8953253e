//! A Pub/Sub subscription with acknowledged, outstanding and undelivered messages, and a snapshot of it.

use std::fmt::Debug;

use base64::prelude::{BASE64_STANDARD, Engine};
use caudal_harness::wait;
use googleapis_tonic_google_pubsub_v1::google::pubsub::v1 as pb;
use pb::publisher_client::PublisherClient;
use pb::subscriber_client::SubscriberClient;
use prost::Message;
use serde_json::{Value, json};
use tonic::transport::Channel;

use super::colocated_within;
use crate::compat::site::{Site, when_available};

struct Project {
    publisher: PublisherClient<Channel>,
    subscriber: SubscriberClient<Channel>,
    topic: String,
    subscription: String,
    snapshot: String,
}

impl Project {
    fn new(site: &Site, id: &str) -> Project {
        let name = |stem, suffix| colocated_within(&format!("{id}."), stem, suffix);
        Project {
            publisher: PublisherClient::new(site.channel()),
            subscriber: SubscriberClient::new(site.channel()),
            topic: format!("projects/{id}/topics/orders"),
            subscription: format!("projects/{id}/subscriptions/{}", name("billing", "")),
            snapshot: format!("projects/{id}/snapshots/{}", name("before", "#snapshot")),
        }
    }

    async fn publish(&mut self, text: &str, region: &str) {
        let message = pb::PubsubMessage {
            data: text.into(),
            ordering_key: text.into(),
            attributes: [("region".to_owned(), region.to_owned())].into(),
            ..Default::default()
        };
        let request = pb::PublishRequest { topic: self.topic.clone(), messages: vec![message] };
        when_available(async || self.publisher.publish(request.clone()).await).await;
    }

    /// Pulls one message, which must have this text. Returns it with its ack ID.
    async fn pull(&mut self, text: &str) -> (pb::PubsubMessage, String) {
        let request = pb::PullRequest {
            subscription: self.subscription.clone(),
            max_messages: 1,
            ..Default::default()
        };
        let pulling = async {
            loop {
                let mut response = when_available(async || self.subscriber.pull(request.clone()).await).await;
                if let Some(received) = response.received_messages.pop() {
                    return (received.message.unwrap(), received.ack_id);
                }
            }
        };
        let (message, ack_id) = wait::done(text, pulling).await;
        assert_eq!(String::from_utf8_lossy(&message.data), text);
        (message, ack_id)
    }

    /// With exactly-once delivery, this fails unless the ack ID is valid.
    async fn acknowledge(&mut self, ack_id: &str) {
        let request = pb::AcknowledgeRequest {
            subscription: self.subscription.clone(),
            ack_ids: vec![ack_id.to_owned()],
        };
        when_available(async || self.subscriber.acknowledge(request.clone()).await).await;
    }

    async fn resources(&mut self) -> (pb::Topic, pb::Subscription, pb::Snapshot) {
        let topic = pb::GetTopicRequest { topic: self.topic.clone() };
        let subscription = pb::GetSubscriptionRequest { subscription: self.subscription.clone() };
        let snapshot = pb::GetSnapshotRequest { snapshot: self.snapshot.clone() };
        (
            when_available(async || self.publisher.get_topic(topic.clone()).await).await,
            when_available(async || self.subscriber.get_subscription(subscription.clone()).await).await,
            when_available(async || self.subscriber.get_snapshot(snapshot.clone()).await).await,
        )
    }
}

fn encoded(message: &impl Message) -> String {
    BASE64_STANDARD.encode(message.encode_to_vec())
}

#[track_caller]
fn assert_saved<M: Message + Default + PartialEq + Debug>(found: &M, saved: &Value) {
    assert_eq!(*found, M::decode(&BASE64_STANDARD.decode(saved.as_str().unwrap()).unwrap()[..]).unwrap());
}

pub(super) async fn write(site: &Site, stage: &str) -> Value {
    let mut project = Project::new(site, stage);
    let labels = || [("team".to_owned(), "billing".to_owned())];
    let topic = pb::Topic { name: project.topic.clone(), labels: labels().into(), ..Default::default() };
    project.publisher.create_topic(topic).await.unwrap();
    site.ok(format!("topic alter {stage}.orders --set retention.ms=-1"));
    site.create_topic(&format!("{stage}.failed"));
    let seconds = |seconds| Some(prost_types::Duration { seconds, nanos: 0 });
    let dead_letter_topic = format!("projects/{stage}/topics/failed");
    let subscription = pb::Subscription {
        name: project.subscription.clone(),
        topic: project.topic.clone(),
        labels: labels().into(),
        ack_deadline_seconds: 600,
        enable_exactly_once_delivery: true,
        enable_message_ordering: true,
        filter: r#"attributes.region = "eu""#.to_owned(),
        retry_policy: Some(pb::RetryPolicy { minimum_backoff: seconds(2), maximum_backoff: seconds(20) }),
        dead_letter_policy: Some(pb::DeadLetterPolicy { dead_letter_topic, max_delivery_attempts: 7 }),
        ..Default::default()
    };
    project.subscriber.create_subscription(subscription).await.unwrap();
    for text in ["outstanding", "acked before the snapshot", "acked after the snapshot", "undelivered"] {
        project.publish(text, "eu").await;
    }
    let (message, ack_id) = project.pull("outstanding").await;
    let (_, before) = project.pull("acked before the snapshot").await;
    project.acknowledge(&before).await;
    let (name, subscription) = (project.snapshot.clone(), project.subscription.clone());
    let request =
        pb::CreateSnapshotRequest { name, subscription, labels: labels().into(), ..Default::default() };
    project.subscriber.create_snapshot(request).await.unwrap();
    let (_, after) = project.pull("acked after the snapshot").await;
    project.acknowledge(&after).await;
    let (topic, subscription, snapshot) = project.resources().await;
    json!({
        "topic": encoded(&topic),
        "subscription": encoded(&subscription),
        "snapshot": encoded(&snapshot),
        "message": encoded(&message),
        "ack_id": ack_id,
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscription_keeps_its_backlog_ack_ids_and_snapshot() {
    super::upgrade("pubsub", async |site: &mut Site, stage: &str, saved: &Value| {
        let mut project = Project::new(site, stage);
        let (topic, subscription, snapshot) = project.resources().await;
        assert_saved(&topic, &saved["topic"]);
        assert_saved(&subscription, &saved["subscription"]);
        assert_saved(&snapshot, &saved["snapshot"]);
        project.pull("undelivered").await;
        project.acknowledge(saved["ack_id"].as_str().unwrap()).await;
        project.publish("filtered", "us").await;
        project.publish("new", "eu").await;
        project.pull("new").await;

        site.kill_and_restart();
        let mut project = Project::new(site, stage);
        let target = Some(pb::seek_request::Target::Snapshot(project.snapshot.clone()));
        let request = pb::SeekRequest { subscription: project.subscription.clone(), target };
        when_available(async || project.subscriber.seek(request.clone()).await).await;
        assert_saved(&project.pull("outstanding").await.0, &saved["message"]);
        for text in ["acked after the snapshot", "undelivered", "new"] {
            project.pull(text).await;
        }
    })
    .await;
}
