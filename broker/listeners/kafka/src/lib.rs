//! The Kafka listener: Kafka clients use the same topics and groups as gRPC clients.
//!
//! Nothing is decided here. Requests are translated into calls of the [`RequestContext`], and their results into answers. `table.rs`
//! lists the supported requests and versions.
//!
//! # Invariants
//! * The requests of a connection are begun and answered in their order.
//! * A client that sends nonsense, or does not read, costs a limited amount of memory, and only its own connection.

#![allow(missing_docs, reason = "internal to the broker: a comment gives a reason, and repeats no name")]

mod admin;
mod affinity;
mod allowed;
mod brokers;
mod codes;
mod connection;
mod duplicates;
mod epochs;
mod fetch;
mod fetch_turns;
mod first_sequences;
mod groups;
mod incoming;
pub mod limits;
mod list_offsets;
mod metadata;
mod old_requests;
mod permissions;
mod produce;
mod producers;
mod read_replicas;
mod redirect;
mod sasl;
mod sequence_gaps;
mod sessions;
mod share;
mod table;
mod throttle;
mod topic_lookup;
mod topic_partitions;
mod topics;
mod transactions;

use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use caudal_broker_api::RequestContext;
use caudal_broker_api::listener::{
    Accepted, Config, ConnectedClient, Endpoint, Greeting, Listener, Port, Protocol, Serving, Task,
};
use caudal_broker_api::topics::TopicDefaults;
use caudal_broker_api_queues::QueueContext;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

pub use crate::admin::broker_configs::client_settings;
use crate::affinity::Destinations;
use crate::groups::{Beginnings, Generations, Holdings};
use crate::redirect::Redirect;
use crate::sessions::FetchSession;
use crate::share::{ShareGroups, ShareSession};
use crate::transactions::ConnectionOrder;

/// A client begins with a request: its length, of which the first byte is 0, and at least a head.
pub const PROTOCOL: Protocol = Protocol {
    name: "kafka",
    greeting: Greeting { key: "kafka.listen", first: 0, bytes: 4 + 10 },
    tls: Port::Kafka,
};

pub struct KafkaListener {
    endpoints: Vec<Endpoint>,
    settings: Arc<Settings>,
    beginnings: Arc<Beginnings>,
    share_groups: Arc<ShareGroups>,
    destinations: Arc<Destinations>,
}

struct Settings {
    new_topics: NewTopics,
    /// The defaults of new topics.
    topics: TopicDefaults,
    offset_retention_ms: Option<i64>,
    transactional_id_retention_ms: i64,
    initial_rebalance_delay_ms: u64,
    /// The requests of the consumer protocol have no field for it.
    consumer_session_timeout_ms: u32,
}

impl Settings {
    fn new(config: &Config) -> Settings {
        Settings {
            new_topics: NewTopics {
                create: config.kafka_auto_create_topics,
                partitions: config.kafka_partitions,
            },
            topics: config.topic.clone(),
            offset_retention_ms: config.budgets.offset_retention_ms,
            transactional_id_retention_ms: config.budgets.transactional_ids.retention_ms,
            initial_rebalance_delay_ms: config.kafka_initial_rebalance_delay_ms,
            consumer_session_timeout_ms: u32::try_from(config.kafka_consumer_session_timeout_ms)
                .expect("invariant: the setting is at most 30 minutes"),
        }
    }
}

/// What happens when a client names a topic that does not exist.
struct NewTopics {
    /// Whether it is created, if the client allows that.
    create: bool,
    partitions: i32,
}

/// What the requests of one connection need.
struct Kafka {
    context: RequestContext,
    /// The position of the endpoint that the client is connected to.
    endpoint: usize,
    settings: Arc<Settings>,
    /// Shared by all shards.
    beginnings: Arc<Beginnings>,
    client: ConnectedClient,
    /// Whether the software that the client has named is built on librdkafka.
    is_librdkafka: AtomicBool,
    /// The partitions that the group member on this connection can have.
    holdings: Holdings,
    /// The generation of the classic member on this connection.
    generations: Generations,
    session: FetchSession,
    share_groups: Arc<ShareGroups>,
    share_session: ShareSession,
    /// Whether this connection is to be closed, so that its client asks another broker.
    redirect: Redirect,
    order: ConnectionOrder,
    destinations: Arc<Destinations>,
}

impl Kafka {
    /// The queues, as the connection's caller may use them.
    fn queues(&self) -> QueueContext {
        QueueContext::new(&self.context)
    }
}

impl KafkaListener {
    pub fn new(config: &Config) -> KafkaListener {
        let endpoint = |(at, &address): (usize, _)| Endpoint {
            address,
            advertised: config.kafka_advertise.get(at).cloned(),
            optional: config.kafka_by_default,
        };
        let mut endpoints: Vec<Endpoint> = config.kafka_listen.iter().enumerate().map(endpoint).collect();
        if config.kafka_is_unreachable() {
            tracing::info!(
                "the Kafka listener is disabled: set kafka.listen to an address that clients can reach"
            );
            endpoints.clear();
        }
        let settings = Arc::new(Settings::new(config));
        KafkaListener {
            endpoints,
            settings,
            beginnings: Arc::default(),
            share_groups: Arc::default(),
            destinations: Arc::default(),
        }
    }
}

impl Listener for KafkaListener {
    fn protocol(&self) -> Protocol {
        PROTOCOL
    }

    fn endpoints(&self) -> Vec<Endpoint> {
        self.endpoints.clone()
    }

    fn serve(&self, endpoint: usize, context: RequestContext, connections: Accepted) -> Serving {
        let (settings, beginnings) = (Arc::clone(&self.settings), Arc::clone(&self.beginnings));
        let share_groups = Arc::clone(&self.share_groups);
        let sessions = FetchSession::of_shard(context.sizing());
        sessions.report_usage(&context);
        share_groups.start(&context);
        let destinations = Arc::clone(&self.destinations);
        let moved = destinations.register(context.shard());
        Box::pin(serve(context, endpoint, connections, moved, move |context| Kafka {
            is_librdkafka: AtomicBool::new(false),
            endpoint,
            settings: Arc::clone(&settings),
            beginnings: Arc::clone(&beginnings),
            client: ConnectedClient::new(Arc::clone(context.meter())),
            holdings: Holdings::default(),
            generations: Generations::default(),
            session: sessions.of_next(),
            share_groups: Arc::clone(&share_groups),
            share_session: ShareSession::default(),
            redirect: Redirect::default(),
            order: ConnectionOrder::new(&context),
            destinations: Arc::clone(&destinations),
            context,
        }))
    }
}

/// Serves the connections of one shard until the broker stops and their begun requests are answered.
async fn serve(
    context: RequestContext,
    endpoint: usize,
    mut connections: Accepted,
    mut moved: mpsc::Receiver<Task<()>>,
    kafka: impl Fn(RequestContext) -> Kafka,
) -> io::Result<()> {
    let mut serving = JoinSet::new();
    loop {
        tokio::select! {
            accepted = connections.recv() => {
                let Some(Ok(io)) = accepted else { break };
                let mut client = context.accept(PROTOCOL.name, &io);
                if context.is_sasl_plaintext(endpoint) {
                    client.allow_plaintext();
                }
                match context.bind(&client) {
                    Ok(context) => drop(serving.spawn(connection::serve(kafka(context), io, client))),
                    Err(refusal) => connection::log_end(io.peer(), &refusal.into()),
                }
            }
            Some(task) = moved.recv() => drop(serving.spawn(task)),
            Some(_) = serving.join_next() => {}
            () = context.stopping() => break,
        }
    }
    moved.close();
    while let Some(task) = moved.recv().await {
        serving.spawn(task);
    }
    // Each connection ends when its begun requests are answered.
    while serving.join_next().await.is_some() {}
    Ok(())
}
