//! Programs that use what release 0.3.0 added to the SDK and the API. Those of earlier releases cover the rest.
//!
//! Never change them to make them compile again: what does not compile here does not compile for users who upgrade.
//! `docs/internals/releases.md` says how to add something new instead.

#![allow(clippy::unwrap_used, reason = "what fails in a test's helper fails the test")]

mod admin;
mod calls;
mod messages;
mod queues;
mod transactions;
mod types;

use caudal_client::{Client, Error, NewRecord};
use caudal_harness::broker_bin::Broker;
use caudal_harness::cluster_key::KeyFile;
use caudal_harness::wait::PATIENCE;

/// A secured broker. Its topic `input` has the values `a`, `b` and `c`, and `output` is empty.
struct Setup {
    client: Client,
    broker: Broker,
    key: KeyFile,
    _directory: tempfile::TempDir,
}

async fn setup() -> Result<Setup, Error> {
    let directory = tempfile::tempdir().unwrap();
    let key = KeyFile::create(directory.path()).unwrap();
    let broker = Broker::start(&directory.path().join("data"), &["shards=1", &key.setting()]).unwrap();
    let client = Client::builder(broker.address())
        .cluster_key_file(&key.path)
        .request_timeout(PATIENCE)
        .connect()
        .await?;
    for topic in ["input", "output"] {
        client.admin().new_topic(topic).create().await?;
    }
    // Batches without a producer can be imported as they are.
    let producer = client.producer().idempotent(false).build().await?;
    for value in ["a", "b", "c"] {
        producer.send(NewRecord::to("input").value(value)).await?.await?;
    }
    Ok(Setup { client, broker, key, _directory: directory })
}
