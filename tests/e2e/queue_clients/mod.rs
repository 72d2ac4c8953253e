//! Queues through the SDK and the command line.

mod commands;
mod kills;
mod positions;
mod receiver;
mod redrive;
mod stalls;

use std::ops::Deref;
use std::time::Duration;

use caudal_client::{Client, NewRecord, QueueDescription, QueueMessage, QueueReceiver, Record, Start};
use caudal_harness::wait::{self, done};
use caudal_harness::{Broker, Fixture};
use caudal_tests::sdk;

const DEAD_LETTERS: (&str, &str) = ("errors.deadletterqueue.topic.name", "failed");
const LEASE_MS: &str = "share.record.lock.duration.ms";

/// A broker with the topics `tasks` and `failed`, and the queue `jobs`.
struct Jobs {
    client: Client,
    broker: Broker,
}

impl Deref for Jobs {
    type Target = Broker;

    fn deref(&self) -> &Broker {
        &self.broker
    }
}

impl Jobs {
    async fn start(settings: &[(&str, &str)]) -> Jobs {
        let broker = Fixture::new().broker();
        let client = sdk::connect(&broker).await;
        create(&client, 1, settings).await;
        Jobs { client, broker }
    }

    /// One record for each letter, which is its key and its value.
    async fn produce(&self, letters: &str) {
        let producer = self.client.producer().build().await.unwrap();
        for letter in letters.as_bytes().chunks(1) {
            drop(producer.send(NewRecord::to("tasks").key(letter).value(letter)).await.unwrap());
        }
        producer.close().await.unwrap();
    }

    async fn receiver(&self) -> QueueReceiver {
        self.client.queue_receiver("jobs").build().await.unwrap()
    }

    async fn describe(&self) -> QueueDescription {
        self.client.admin().describe_queue("jobs").await.unwrap()
    }
}

/// By default there is no backoff, and leases outlast the test: a record that is left to expire fails it.
async fn create(client: &Client, partitions: i32, settings: &[(&str, &str)]) {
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

async fn next(receiver: &QueueReceiver) -> QueueMessage {
    done("a message", receiver.next()).await.unwrap()
}

async fn wait_for(client: &Client, condition: impl Fn(&QueueDescription) -> bool) -> QueueDescription {
    wait::until_async("the queue has the expected state", async || {
        wait::that(client.admin().describe_queue("jobs").await?, &condition)
    })
    .await
}

async fn drained(client: &Client) -> QueueDescription {
    wait_for(client, |queue| queue.lag == Some(0)).await
}

async fn dead_letters(client: &Client) -> Vec<Record> {
    let mut consumer = client.consumer().build().await.unwrap();
    let end = consumer.assign("failed", 0, Start::End).await.unwrap();
    consumer.seek("failed", 0, Start::Start).await.unwrap();
    let mut records = Vec::new();
    for _ in 0..end {
        records.extend(done("a dead letter", consumer.next()).await.unwrap());
    }
    records
}
