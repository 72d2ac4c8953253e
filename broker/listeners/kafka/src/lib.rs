//! The Kafka listener: Kafka clients use the same topics and groups as gRPC clients.
//!
//! Nothing is decided here. Requests are translated into calls of [`crate::api`], and their results into answers. `table.rs`
//! lists the supported requests and versions.
//!
//! # Invariants
//! * The requests of a connection are begun and answered in their order.
//! * A client that sends nonsense, or does not read, costs a limited amount of memory, and only its own connection.

mod admin;
mod allowed;
mod brokers;
mod codes;
mod connection;
mod epochs;
mod fetch;
mod groups;
mod limits;
mod list_offsets;
mod metadata;
mod named;
mod produce;
mod producers;
mod redirect;
mod refused;
mod sasl;
mod sessions;
mod table;
mod topics;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use caudal_kafka::messages::leader::NodeEndpoint;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

pub use self::brokers::Brokers;
pub use self::groups::{Beginnings, Generations, Holdings};
pub use self::redirect::Redirect;
pub use self::sessions::FetchSession;
use crate::api::RequestContext;
use crate::api::access::{Caller, Listener};
use crate::api::slots::RequestSlots;
use crate::ids::PartitionId;
use crate::runtime::accepting::Greeting;
use crate::runtime::connections::Connection;
use crate::runtime::isolation::is_isolated;
use crate::runtime::lifecycle::Phase;
use crate::runtime::meters::kafka::ConnectedClient;
use crate::state::TopicDefaults;

/// A client begins with a request: its length, of which the first byte is 0, and at least a head.
pub const GREETING: Greeting = Greeting { key: "kafka.listen", first: 0, bytes: 4 + 10 };

/// What happens when a client names a topic that does not exist.
#[derive(Debug, Clone, Copy)]
pub struct NewTopics {
    /// Whether it is created, if the client allows that.
    pub create: bool,
    /// How many partitions it gets.
    pub partitions: i32,
}

/// Configuration values that tools can ask for.
#[derive(Debug)]
pub struct Settings {
    /// The data folder.
    pub data_dir: PathBuf,
    /// The defaults of new topics.
    pub topics: TopicDefaults,
}

/// What Kafka requests need, for the connections of one shard.
#[derive(Clone)]
pub struct Kafka {
    /// What all listeners share.
    pub context: RequestContext,
    /// The addresses of the brokers for Kafka clients.
    pub brokers: Arc<Brokers>,
    /// What happens with topics that do not exist.
    pub new_topics: NewTopics,
    pub settings: Arc<Settings>,
    /// Shared by all shards.
    pub beginnings: Arc<Beginnings>,
    /// The client of this connection.
    pub client: Arc<ConnectedClient>,
    /// The partitions that the group member on this connection can have.
    pub holdings: Arc<Holdings>,
    /// The generation of the classic member on this connection.
    pub generations: Arc<Generations>,
    /// The fetch session of this connection.
    pub session: Arc<FetchSession>,
    /// Whether this connection is to be closed, so that its client asks another broker.
    pub redirect: Arc<Redirect>,
}

impl Kafka {
    /// The broker that clients see as the controller. Any broker will do, because it forwards what the real leader decides.
    /// An isolated broker names none.
    fn controller(&self, brokers: &[NodeEndpoint]) -> i32 {
        if is_isolated(&self.context.views) {
            return -1;
        }
        let leader = self.context.views.leader(PartitionId::CONTROL).0.map(|node| node.0);
        let is_there = |node: &i32| brokers.iter().any(|broker| broker.node_id == *node);
        leader.filter(is_there).unwrap_or(self.context.node())
    }
}

/// Serves the connections of one shard until the broker stops and their begun requests are answered.
pub async fn serve(
    kafka: Kafka,
    slots: Arc<RequestSlots>,
    mut connections: mpsc::Receiver<io::Result<Connection>>,
) {
    let life = Arc::clone(&kafka.context.life);
    let mut serving = JoinSet::new();
    loop {
        tokio::select! {
            accepted = connections.recv() => {
                let Some(Ok(connection)) = accepted else { break };
                let caller = Caller::connected(connection.peer().ip(), Listener::Kafka, &connection.proof());
                let client = Arc::new(ConnectedClient::new(Arc::clone(&kafka.context.meter)));
                let context = RequestContext { caller, ..kafka.context.clone() };
                let (holdings, generations, redirect) = (Arc::default(), Arc::default(), Arc::default());
                let session = Arc::new(kafka.session.of_next());
                let kafka = Kafka { context, client, holdings, generations, session, redirect, ..kafka.clone() };
                serving.spawn(connection::serve(kafka, connection, Arc::clone(&slots)));
            }
            Some(_) = serving.join_next() => {}
            () = life.reached(Phase::Stopping) => break,
        }
    }
    // Each connection ends when its begun requests are answered.
    while serving.join_next().await.is_some() {}
}
