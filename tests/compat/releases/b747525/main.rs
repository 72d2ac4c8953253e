//! Programs that use what release 0.4.0 added to the SDK and the API. Those of earlier releases cover the rest.
//!
//! Never change them to make them compile again: what does not compile here does not compile for users who upgrade.
//! `docs/internals/releases.md` says how to add something new instead.

mod calls;
mod cluster;
mod messages;
mod queues;
mod remote;
mod schemas;
mod types;

use std::path::Path;

use caudal_client::{Client, Error, NewRecord};
use caudal_harness::broker_bin::Broker;
use caudal_harness::cluster_key::KeyFile;
use caudal_harness::wait::{self, PATIENCE};

/// A secured broker. Its topic `input` has the values `a`, `b` and `c`.
struct Setup {
    client: Client,
    broker: Broker,
    key: KeyFile,
    _directory: tempfile::TempDir,
}

async fn setup() -> Result<Setup, Error> {
    setup_with(&[]).await
}

async fn setup_with(more: &[&str]) -> Result<Setup, Error> {
    let directory = tempfile::tempdir().unwrap();
    let key = KeyFile::create(directory.path()).unwrap();
    let key_setting = key.setting();
    let settings = [&["shards=1", "node.name=broker-a", &key_setting], more].concat();
    let broker = Broker::start(&directory.path().join("data"), &settings).unwrap();
    let builder = Client::builder(broker.address()).cluster_key_file(&key.path).request_timeout(PATIENCE);
    let client = builder.connect().await?;
    client.admin().new_topic("input").create().await?;
    fill(&client, "input").await?;
    Ok(Setup { client, broker, key, _directory: directory })
}

async fn setup_with_store(store: &Path) -> Result<Setup, Error> {
    setup_with(&[&format!("remote.url={}", store.display()), "remote.upload_interval=100ms"]).await
}

async fn fill(client: &Client, topic: &str) -> Result<(), Error> {
    let producer = client.producer().build().await?;
    for value in ["a", "b", "c"] {
        producer.send(NewRecord::to(topic).value(value)).await?.await?;
    }
    Ok(())
}

/// Creates the tiered topic `events` with three records, and waits until they are uploaded.
async fn upload(client: &Client) -> Result<(), Error> {
    let admin = client.admin();
    admin.new_topic("events").config("remote.storage.enable", "true").create().await?;
    fill(client, "events").await?;
    let uploaded = async { while !admin.remote_offsets("events", 0).await.is_ok_and(|it| it.end == 3) {} };
    wait::done("the upload", uploaded).await;
    Ok(())
}
