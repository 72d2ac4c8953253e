//! Programs that use what release 0.5.0 added to the SDK and the APIs. Those of earlier releases cover the rest.
//!
//! Never change them to make them compile again: what does not compile here does not compile for users who upgrade.
//! `docs/internals/releases.md` says how to add something new instead.

mod calls;
mod http;
mod messages;
mod queues;
mod remote;
mod security;
mod typed;
mod types;

use caudal_client::{Client, Error, NewRecord, RemoteTopic, SchemaDefinition};
use caudal_harness::wait::{self, PATIENCE};
use caudal_harness::{Broker, Fixture};

/// A broker with the empty topic `orders`.
async fn setup() -> Result<(Broker, Client), Error> {
    let broker = Fixture::new().setting("remote.upload_interval=100ms").topic("orders").broker();
    let client = Client::builder(broker.address()).request_timeout(PATIENCE).connect().await?;
    Ok((broker, client))
}

/// Returns the schema's id.
async fn register(client: &Client, subject: &str, format: &str, text: &str) -> Result<i32, Error> {
    let schema = SchemaDefinition {
        format: format.to_owned(),
        text: text.to_owned(),
        references: Vec::new(),
        metadata: String::new(),
    };
    Ok(client.schemas().register(subject, &schema).await?.id)
}

/// Creates the queue `jobs` with the values `a` and `b`. A record becomes a dead letter after two attempts.
async fn create_queue(client: &Client) -> Result<(), Error> {
    let admin = client.admin();
    admin.new_topic("failed").create().await?;
    let queue =
        admin.new_queue("jobs").topic("orders").setting("errors.deadletterqueue.topic.name", "failed");
    queue.setting("share.delivery.count.limit", "2").create().await?;
    let producer = client.producer().build().await?;
    for value in ["a", "b"] {
        producer.send(NewRecord::to("orders").value(value)).await?.await?;
    }
    Ok(())
}

/// Creates the tiered topic `events` with one record and a schema, and waits until the store has all three.
async fn upload(client: &Client) -> Result<RemoteTopic, Error> {
    let admin = client.admin();
    register(client, "events-value", "AVRO", r#""string""#).await?;
    admin.new_topic("events").config("remote.storage.enable", "true").create().await?;
    let producer = client.producer().build().await?;
    producer.send(NewRecord::to("events").value("a")).await?.await?;
    let uploaded = wait::until_async("the uploads are finished", async || {
        wait::equal(admin.remote_offsets("events", 0).await?.end, 1)?;
        let topics = admin.list_remote_topics().await?.topics;
        let topic = wait::that(topics, |topics| topics.iter().any(|topic| topic.name == "events"))?.remove(0);
        let store_id = topic.store_id.as_deref().ok_or("no store id")?;
        wait::that(client.schemas().remote_export(store_id).await?.export, Option::is_some)?;
        Ok(topic)
    });
    Ok(uploaded.await)
}
