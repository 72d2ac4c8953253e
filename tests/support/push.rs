//! A Pub/Sub client for push subscriptions.

mod webhook;

use crate::api::Stage;
use caudal_harness::{Broker, cluster_key, wait};
use caudal_net::authority::Role;
use caudal_proto::v1;
use caudal_proto::v1::queue_service_client::QueueServiceClient;
use googleapis_tonic_google_pubsub_v1::google::pubsub::v1 as pb;
use pb::publisher_client::PublisherClient;
use pb::subscriber_client::SubscriberClient;
use tonic::Status;
use tonic::transport::Channel;

pub use self::webhook::{Post, Webhook};

pub const TOPIC: &str = "projects/shop/topics/orders";
pub const SUBSCRIPTION: &str = "projects/shop/subscriptions/billing";
pub const QUEUE: &str = "shop.billing";

pub struct Client(pub Channel);

/// A broker with this setting and [`TOPIC`].
pub async fn start(setting: &str) -> (Stage, Client) {
    let stage = Stage::with(&[setting]).await;
    let client = Client::to(&stage.broker);
    client.create_topic(TOPIC).await;
    (stage, client)
}

pub fn push_config(url: &str) -> pb::PushConfig {
    pb::PushConfig { push_endpoint: url.into(), ..Default::default() }
}

pub fn subscription(url: &str) -> pb::Subscription {
    let (name, topic, push_config) = (SUBSCRIPTION.into(), TOPIC.into(), Some(push_config(url)));
    pb::Subscription { name, topic, push_config, ack_deadline_seconds: 600, ..Default::default() }
}

pub fn message(key: &str, data: &str) -> pb::PubsubMessage {
    pb::PubsubMessage { data: data.into(), ordering_key: key.into(), ..Default::default() }
}

impl Client {
    pub fn to(broker: &Broker) -> Client {
        Client(broker.channel())
    }

    /// Creates a user who has all permissions in the project `shop`.
    pub fn of_new_user(broker: &Broker, name: &str) -> Client {
        let id = broker.json(format!("user create {name} --no-password"))["user"]["id"].as_u64().unwrap();
        broker.ok(format!("access allow {name} all shop.* --group shop.*"));
        Client(cluster_key::channel(broker.address(), broker.key().client(Role::User(id))))
    }

    pub async fn create_topic(&self, name: &str) {
        let topic = pb::Topic { name: name.into(), ..Default::default() };
        PublisherClient::new(self.0.clone()).create_topic(topic).await.unwrap();
    }

    pub async fn subscribe(&self, subscription: pb::Subscription) -> Result<(), Status> {
        SubscriberClient::new(self.0.clone()).create_subscription(subscription).await.map(drop)
    }

    pub async fn configure(&self, config: pb::PushConfig) {
        let request =
            pb::ModifyPushConfigRequest { subscription: SUBSCRIPTION.into(), push_config: Some(config) };
        SubscriberClient::new(self.0.clone()).modify_push_config(request).await.unwrap();
    }

    pub async fn publish(&self, messages: impl IntoIterator<Item = pb::PubsubMessage>) -> Vec<String> {
        let request = pb::PublishRequest { topic: TOPIC.into(), messages: messages.into_iter().collect() };
        PublisherClient::new(self.0.clone()).publish(request).await.unwrap().into_inner().message_ids
    }

    pub async fn describe(&self) -> v1::QueueDescription {
        let request = v1::DescribeQueueRequest { queue: QUEUE.into(), ..Default::default() };
        QueueServiceClient::new(self.0.clone()).describe_queue(request).await.unwrap().into_inner()
    }

    pub async fn wait_for(&self, what: &str, condition: impl Fn(v1::QueueTotals, v1::QueueCounts) -> bool) {
        let holds = |queue: &v1::QueueDescription| condition(queue.totals.unwrap(), queue.counts.unwrap());
        wait::until_async(what, async || wait::that(self.describe().await, holds)).await;
    }
}
