//! The Amazon Kinesis Data Streams and Firehose listener. A stream is a topic, and a shard is a partition in one generation (`generations.rs`).
//!
//! # Invariants
//! * All state is in the topics and their annotations, so any broker serves any request.
//! * Iterators, tokens and ARNs grant nothing: every call checks the caller's permission on the topic.
//! * The shards of a stream cover each offset exactly once.

#![allow(missing_docs, reason = "internal to the broker: a comment gives a reason, and repeats no name")]

mod account;
mod admin;
mod aggregate;
mod annotations;
mod consumers;
mod describe;
mod details;
mod entries;
mod error;
mod firehose;
mod generations;
mod hash_space;
mod http;
mod limits;
mod monitoring;
mod names;
mod operations;
mod page;
mod position;
mod put;
mod read;
mod sequence;
mod stream;
mod subscribe;
mod tags;
mod wire;

use std::net::SocketAddr;
use std::sync::Arc;

use caudal_broker_api::RequestContext;
use caudal_broker_api::listener::{
    Accepted, Config, Endpoint, Greeting, Listener, Port, Protocol, Serving, Task,
};

pub use self::operations::methods;

/// Both `POST` and the HTTP/2 preface begin with a P, and 24 bytes tell them apart.
pub const PROTOCOL: Protocol = Protocol {
    name: "kinesis",
    greeting: Greeting { key: "kinesis.listen", first: b'P', bytes: 24 },
    tls: Port::Kinesis,
};

pub struct KinesisListener {
    address: Option<SocketAddr>,
    hosts: Vec<String>,
    updates: Arc<stream::Updates>,
}

impl KinesisListener {
    pub fn new(config: &Config) -> KinesisListener {
        let hosts = [config.hosts(), config.http_hosts.clone()].concat();
        KinesisListener { address: config.kinesis_listen, hosts, updates: Arc::default() }
    }
}

impl Listener for KinesisListener {
    fn protocol(&self) -> Protocol {
        PROTOCOL
    }

    fn endpoints(&self) -> Vec<Endpoint> {
        Vec::from_iter(self.address.map(|address| Endpoint { address, advertised: None, optional: false }))
    }

    fn serve(&self, _: usize, context: RequestContext, connections: Accepted) -> Serving {
        let server = http::Server::new(context.clone(), self.hosts.clone(), Arc::clone(&self.updates));
        caudal_broker_transport::serve(PROTOCOL.name, context, Arc::new(server), connections)
    }

    fn background_tasks(&self, broker: &RequestContext) -> Vec<Task<()>> {
        broker.report_topic_usage(details::usage);
        Vec::new()
    }
}

/// Property tests run the same cases every time.
#[cfg(test)]
fn seeded() -> proptest::test_runner::Config {
    let rng_seed = proptest::test_runner::RngSeed::Fixed(1);
    proptest::test_runner::Config { rng_seed, failure_persistence: None, ..Default::default() }
}
