//! SDK clients of a test's brokers.

use caudal_client::{Client, ClientBuilder};
use caudal_harness::Cli;
use caudal_harness::wait::PATIENCE;

/// For a `Broker` or a `Cluster`: as the operator if it is secured, and with a timeout that a busy machine does not reach.
pub fn builder(brokers: &Cli) -> ClientBuilder {
    let builder = Client::builder(brokers.addresses()).request_timeout(PATIENCE).connect_timeout(PATIENCE);
    match brokers.key_file() {
        Some(file) => builder.cluster_key_file(file),
        None => builder,
    }
}

pub async fn connect(brokers: &Cli) -> Client {
    builder(brokers).connect().await.unwrap()
}
