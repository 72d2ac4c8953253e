//! The queue `jobs`, through the SDK.

use std::ops::Deref;

use crate::sdk;
use caudal_client::administration::queues::QueueDescription;
use caudal_client::{Client, NewRecord, QueueMessage, QueueReceiver, Record, Start};
use caudal_harness::wait::{self, done};
use caudal_harness::{Broker, Fixture};

pub const DEAD_LETTERS: (&str, &str) = ("errors.deadletterqueue.topic.name", "failed");
pub const LEASE_MS: &str = "share.record.lock.duration.ms";

/// A broker with the topics `tasks` and `failed`, and the queue `jobs`.
pub struct Jobs {
    pub client: Client,
    pub broker: Broker,
}

impl Deref for Jobs {
    type Target = Broker;

    fn deref(&self) -> &Broker {
        &self.broker
    }
}

impl Jobs {
    pub async fn start(settings: &[(&str, &str)]) -> Jobs {
        let broker = Fixture::new().broker();
        let client = sdk::connect(&broker).await;
        create(&client, 1, settings).await;
        Jobs { client, broker }
    }

    /// One record for each letter, which is its key and its value.
    pub async fn produce(&self, letters: &str) {
        let producer = self.client.producer().build().await.unwrap();
        for letter in letters.as_bytes().chunks(1) {
            drop(producer.send(NewRecord::to("tasks").key(letter).value(letter)).await.unwrap());
        }
        producer.close().await.unwrap();
    }

    /// Like [`Jobs::produce`], and each record becomes a dead letter, in order.
    pub async fn reject_all(&self, letters: &str) {
        self.produce(letters).await;
        let receiver = self.receiver().await;
        for _ in letters.bytes() {
            next(&receiver).await.reject().await.unwrap();
        }
        receiver.close().await.unwrap();
        drained(&self.client).await;
    }

    pub async fn receiver(&self) -> QueueReceiver {
        self.client.queue_receiver("jobs").build().await.unwrap()
    }

    pub async fn describe(&self) -> QueueDescription {
        self.client.admin().describe_queue("jobs").await.unwrap()
    }
}

/// By default there is no backoff, and leases outlast the test: a record that is left to expire fails it.
pub async fn create(client: &Client, partitions: i32, settings: &[(&str, &str)]) {
    let admin = client.admin();
    admin.new_topic("tasks").partitions(partitions).create().await.unwrap();
    admin.new_topic("failed").create().await.unwrap();
    let mut queue = admin.new_queue("jobs").topic("tasks");
    for (key, value) in
        [("backoff.min.ms", "0"), ("backoff.max.ms", "0"), (LEASE_MS, "3600000")].iter().chain(settings)
    {
        queue = queue.setting(*key, *value);
    }
    queue.create().await.unwrap();
}

pub async fn next(receiver: &QueueReceiver) -> QueueMessage {
    done("a message", receiver.next()).await.unwrap()
}

pub async fn expect(receiver: &QueueReceiver, offset: i64, delivery_count: u32) -> QueueMessage {
    let message = next(receiver).await;
    assert_eq!((message.record().offset, message.delivery_count()), (offset, delivery_count));
    message
}

pub async fn wait_for(client: &Client, condition: impl Fn(&QueueDescription) -> bool) -> QueueDescription {
    wait::until_async("the queue has the expected state", async || {
        wait::that(client.admin().describe_queue("jobs").await?, &condition)
    })
    .await
}

pub async fn drained(client: &Client) -> QueueDescription {
    wait_for(client, |queue| queue.lag == Some(0)).await
}

pub async fn dead_letters(client: &Client) -> Vec<Record> {
    let mut consumer = client.consumer().build().await.unwrap();
    let end = consumer.assign("failed", 0, Start::End).await.unwrap();
    consumer.seek("failed", 0, Start::Start).await.unwrap();
    let mut records = Vec::new();
    for _ in 0..end {
        records.extend(done("a dead letter", consumer.next()).await.unwrap());
    }
    records
}
