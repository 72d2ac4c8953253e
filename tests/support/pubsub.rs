//! A Pub/Sub client, built on stubs that were generated from Google's own definitions.

use std::io::Write;

use caudal_harness::{Broker, wait};
pub use googleapis_tonic_google_pubsub_v1::google::pubsub::v1 as pb;
use pb::publisher_client::PublisherClient;
use pb::subscriber_client::SubscriberClient;
use pb::{PubsubMessage, ReceivedMessage, StreamingPullRequest, Subscription};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Code, Status, Streaming};

use crate::api::Stage;

pub const PROJECT: &str = "projects/shop";
pub const TOPIC: &str = "projects/shop/topics/orders";
pub const SUBSCRIPTION: &str = "projects/shop/subscriptions/billing";
pub const SNAPSHOT: &str = "projects/shop/snapshots/before";

/// One connection, and the topic and subscription that its calls use.
#[derive(Clone)]
pub struct Client {
    pub channel: Channel,
    pub topic: &'static str,
    pub subscription: &'static str,
}

/// A broker with [`TOPIC`] and this subscription.
pub async fn start(subscription: Subscription) -> (Stage, Client) {
    let stage = Stage::with(&[crate::kafka::LISTEN]).await;
    let client = Client::to(&stage.broker);
    client.create_topic(TOPIC).await.unwrap();
    client.subscribe(subscription).await.unwrap();
    (stage, client)
}

/// Its leases outlast a test.
pub fn subscription() -> Subscription {
    Subscription {
        name: SUBSCRIPTION.into(),
        topic: TOPIC.into(),
        ack_deadline_seconds: 600,
        ..Default::default()
    }
}

impl Client {
    pub fn to(broker: &Broker) -> Client {
        Client::over(broker.channel())
    }

    pub fn over(channel: Channel) -> Client {
        Client { channel, topic: TOPIC, subscription: SUBSCRIPTION }
    }

    pub fn publisher(&self) -> PublisherClient<Channel> {
        PublisherClient::new(self.channel.clone())
    }

    pub fn subscriber(&self) -> SubscriberClient<Channel> {
        SubscriberClient::new(self.channel.clone()).max_decoding_message_size(11 << 20)
    }

    pub async fn create_topic(&self, name: &str) -> Result<(), Status> {
        self.publisher().create_topic(pb::Topic { name: name.into(), ..Default::default() }).await.map(drop)
    }

    pub async fn get_topic(&self) -> Result<pb::Topic, Status> {
        Ok(self.publisher().get_topic(pb::GetTopicRequest { topic: self.topic.into() }).await?.into_inner())
    }

    pub async fn delete_topic(&self) -> Result<(), Status> {
        self.publisher().delete_topic(pb::DeleteTopicRequest { topic: self.topic.into() }).await.map(drop)
    }

    pub async fn subscribe(&self, subscription: Subscription) -> Result<Subscription, Status> {
        Ok(self.subscriber().create_subscription(subscription).await?.into_inner())
    }

    pub async fn get_subscription(&self) -> Result<Subscription, Status> {
        let request = pb::GetSubscriptionRequest { subscription: self.subscription.into() };
        Ok(self.subscriber().get_subscription(request).await?.into_inner())
    }

    pub async fn update(&self, subscription: Subscription, paths: &[&str]) -> Result<Subscription, Status> {
        let request =
            pb::UpdateSubscriptionRequest { subscription: Some(subscription), update_mask: mask(paths) };
        Ok(self.subscriber().update_subscription(request).await?.into_inner())
    }

    pub async fn unsubscribe(&self) -> Result<(), Status> {
        let request = pb::DeleteSubscriptionRequest { subscription: self.subscription.into() };
        self.subscriber().delete_subscription(request).await.map(drop)
    }

    pub async fn publish(&self, messages: Vec<PubsubMessage>) -> Result<Vec<String>, Status> {
        let request = pb::PublishRequest { topic: self.topic.into(), messages };
        Ok(self.publisher().publish(request).await?.into_inner().message_ids)
    }

    pub async fn send(&self, texts: &[&str]) -> Vec<String> {
        self.publish(texts.iter().map(|text| message(text)).collect()).await.unwrap()
    }

    pub async fn pull(&self, max_messages: i32) -> Result<Vec<ReceivedMessage>, Status> {
        let request =
            pb::PullRequest { subscription: self.subscription.into(), max_messages, ..Default::default() };
        Ok(self.subscriber().pull(request).await?.into_inner().received_messages)
    }

    /// Pulls exactly `count` messages.
    pub async fn take(&self, count: usize) -> Vec<ReceivedMessage> {
        let mut all = Vec::new();
        let pulling = async {
            while all.len() < count {
                all.extend(self.pull((count - all.len()) as i32).await.unwrap());
            }
        };
        wait::done("the messages", pulling).await;
        all
    }

    /// Older messages would be delivered before a new one.
    pub async fn assert_nothing_ready(&self) {
        self.send(&["marker"]).await;
        let received = self.take(1).await;
        assert_eq!(texts(&received), ["marker"]);
        self.ack(&received).await.unwrap();
    }

    pub async fn ack(&self, messages: &[ReceivedMessage]) -> Result<(), Status> {
        let request =
            pb::AcknowledgeRequest { subscription: self.subscription.into(), ack_ids: ack_ids(messages) };
        self.subscriber().acknowledge(request).await.map(drop)
    }

    pub async fn set_deadline(
        &self,
        messages: &[ReceivedMessage],
        ack_deadline_seconds: i32,
    ) -> Result<(), Status> {
        let (subscription, ack_ids) = (self.subscription.into(), ack_ids(messages));
        let request = pb::ModifyAckDeadlineRequest { subscription, ack_ids, ack_deadline_seconds };
        self.subscriber().modify_ack_deadline(request).await.map(drop)
    }

    pub async fn snapshot(&self) -> Result<pb::Snapshot, Status> {
        let (name, subscription) = (SNAPSHOT.into(), self.subscription.into());
        let request = pb::CreateSnapshotRequest { name, subscription, ..Default::default() };
        Ok(self.subscriber().create_snapshot(request).await?.into_inner())
    }

    pub async fn seek(&self, target: pb::seek_request::Target) -> Result<(), Status> {
        let request = pb::SeekRequest { subscription: self.subscription.into(), target: Some(target) };
        self.subscriber().seek(request).await.map(drop)
    }

    pub async fn stream(&self, first: StreamingPullRequest) -> Result<Stream, Status> {
        let (requests, sent) = mpsc::channel(8);
        requests
            .send(StreamingPullRequest { subscription: self.subscription.into(), ..first })
            .await
            .unwrap();
        let responses = self.subscriber().streaming_pull(ReceiverStream::new(sent)).await?.into_inner();
        Ok(Stream { requests, responses })
    }
}

#[derive(Debug)]
pub struct Stream {
    pub requests: mpsc::Sender<StreamingPullRequest>,
    pub responses: Streaming<pb::StreamingPullResponse>,
}

impl Stream {
    pub async fn next(&mut self) -> Result<pb::StreamingPullResponse, Status> {
        let response = wait::done("a response", self.responses.message()).await?.unwrap();
        assert!(response.subscription_properties.is_some());
        Ok(response)
    }

    /// Reads at least `count` messages.
    pub async fn take(&mut self, count: usize) -> Vec<ReceivedMessage> {
        let mut all = Vec::new();
        let reading = async {
            while all.len() < count {
                all.extend(self.next().await.unwrap().received_messages);
            }
        };
        wait::done("the messages", reading).await;
        all
    }
}

pub fn message(text: &str) -> PubsubMessage {
    PubsubMessage { data: text.into(), ..Default::default() }
}

pub fn keyed(key: &str, text: &str) -> PubsubMessage {
    PubsubMessage { ordering_key: key.into(), ..message(text) }
}

pub fn inner(received: &ReceivedMessage) -> &PubsubMessage {
    received.message.as_ref().unwrap()
}

pub fn texts(messages: &[ReceivedMessage]) -> Vec<&str> {
    messages.iter().map(|it| str::from_utf8(&inner(it).data).unwrap()).collect()
}

pub fn ack_ids(messages: &[ReceivedMessage]) -> Vec<String> {
    messages.iter().map(|message| message.ack_id.clone()).collect()
}

pub fn map(pairs: &[(&str, &str)]) -> std::collections::HashMap<String, String> {
    pairs.iter().map(|&(key, value)| (key.into(), value.into())).collect()
}

pub fn mask(paths: &[&str]) -> Option<prost_types::FieldMask> {
    Some(prost_types::FieldMask { paths: paths.iter().map(|&path| path.into()).collect() })
}

pub fn seconds(seconds: i64) -> Option<prost_types::Duration> {
    Some(prost_types::Duration { seconds, nanos: 0 })
}

pub fn dead_letters(topic: &str, max_delivery_attempts: i32) -> Option<pb::DeadLetterPolicy> {
    Some(pb::DeadLetterPolicy { dead_letter_topic: topic.into(), max_delivery_attempts })
}

pub fn backoff(min: i64, max: i64) -> Option<pb::RetryPolicy> {
    Some(pb::RetryPolicy { minimum_backoff: seconds(min), maximum_backoff: seconds(max) })
}

#[track_caller]
pub fn assert_fails<T>(result: Result<T, Status>, code: Code, says: &str) {
    let Err(status) = result else { panic!("expected {code:?} with {says:?}") };
    assert!(
        status.code() == code && status.message().contains(says),
        "expected {code:?} with {says:?}: {status}"
    );
}

pub fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}
