//! Programs that use what release 0.7.0 added to the SDK and the APIs. Those of earlier releases cover the rest.
//!
//! Never change them to make them compile again: what does not compile here does not compile for users who upgrade.
//! `docs/internals/releases.md` says how to add something new instead.

mod calls;
mod dead_letters;
mod delayed;
mod http;
mod messages;
mod old_producers;
mod types;
mod webhooks;

use caudal_client::{Client, Error};
use caudal_harness::wait::PATIENCE;
use caudal_harness::{Broker, Cli, Fixture};

/// A broker whose queue `timer` forwards the topic `later` to `tasks`.
fn forwarding_broker() -> Broker {
    let broker = Fixture::new().broker();
    broker.ok("queue create timer --topic later --forward-to tasks");
    broker.wait_until_usable();
    broker
}

async fn connect(brokers: &Cli) -> Result<Client, Error> {
    Client::builder(brokers.addresses()).request_timeout(PATIENCE).connect().await
}
