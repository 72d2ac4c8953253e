//! Programs that use what release 0.6.0 added to the SDK and the APIs. Those of earlier releases cover the rest.
//!
//! Never change them to make them compile again: what does not compile here does not compile for users who upgrade.
//! `docs/internals/releases.md` says how to add something new instead.

mod calls;
mod cluster;
mod concurrent;
mod http;
mod messages;
mod queues;
mod typed;
mod types;
mod webhooks;

use caudal_client::{Client, Error};
use caudal_harness::wait::PATIENCE;
use caudal_harness::{Broker, Cli, Fixture};

const MIB: u64 = 1024 * 1024;

/// A broker with the empty topic `orders`.
fn broker() -> Broker {
    Fixture::new()
        .setting("cluster.move_bytes_per_second=8MiB")
        .setting("offset_retention=1d")
        .topic("orders")
        .broker()
}

async fn connect(brokers: &Cli) -> Result<Client, Error> {
    Client::builder(brokers.addresses()).request_timeout(PATIENCE).connect().await
}
