//! The handle through which a listener uses the broker. Its calls are in the modules that they concern.

pub(crate) mod about;
pub(crate) mod areas;

use std::net::IpAddr;
use std::ops::Deref;
use std::path::Path;
use std::sync::Arc;

use caudal_broker_base::ids::{NodeId, ShardId, TopicId};
use caudal_broker_base::usage::Usage;
use caudal_broker_runtime::clock::Clock;
use caudal_broker_runtime::disk::readers::Readers;
use caudal_broker_runtime::host::background::ReplayThread;
use caudal_broker_runtime::lifecycle::{Lifecycle, Stopping};
use caudal_broker_runtime::meters::ShardMeter;
use caudal_broker_runtime::remote::store::RemoteStore;
use caudal_broker_runtime::views::Views;
use caudal_broker_state::{Member, Topic};

use self::about::About;
use self::areas::Areas;
use crate::access::Security;
use crate::access::caller::Caller;
use crate::access::headers::ForwardHeaders;
use crate::budget::inflating::Inflating;
use crate::budget::permits::Permits;
use crate::budget::slots::{RequestSlot, RequestSlots};
use crate::budget::turns::Turns;
use crate::remote::Connections;
use crate::shards::Shards;

/// The broker, as one caller may use it. A listener gets one without a caller, and binds copies of it to its clients.
#[derive(Clone)]
pub struct RequestContext {
    pub(crate) shared: Arc<Shared>,
    /// The client, or [`Caller::NOBODY`].
    pub(crate) caller: Caller,
    /// Counts the memory of the response; `None` if the listener holds the request's slot, or there is no request.
    pub(crate) slot: Option<Arc<RequestSlot>>,
    pub(crate) forwarding: ForwardHeaders,
}

/// What all requests of a thread have in common. It has one reference count, because each request copies its handle several
/// times, and the counts of its parts are shared by all cores.
#[derive(Clone)]
pub struct Shared {
    pub(crate) shards: Shards,
    pub(crate) security: Arc<Security>,
    /// What the shards publish.
    pub(crate) views: Arc<Views>,
    /// Reads records that are not in memory.
    pub(crate) readers: Readers,
    pub(crate) store: Arc<RemoteStore>,
    pub(crate) inflating: Inflating,
    /// Limits how many groups are described at a time for this shard's connections.
    pub(crate) describing: Arc<Permits>,
    pub(crate) slots: Arc<RequestSlots>,
    pub(crate) turns: Turns,
    pub(crate) clock: Clock,
    pub(crate) life: Arc<Lifecycle>,
    pub(crate) shard: ShardId,
    pub(crate) about: Arc<About>,
    pub(crate) connections: Arc<Connections>,
    /// The state that belongs to a single module.
    pub(crate) areas: Arc<Areas>,
    pub(crate) meter: Arc<ShardMeter>,
}

impl Deref for RequestContext {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.shared
    }
}

impl RequestContext {
    /// The same handle, with some parts of its own.
    pub(crate) fn with_parts(mut self, change: impl FnOnce(&mut Shared)) -> RequestContext {
        change(Arc::make_mut(&mut self.shared));
        self
    }

    /// Reports a listener's shared budgets in the metrics and in health checks. `source` must not own a context.
    pub fn report_usage(&self, source: impl Fn() -> Vec<Usage> + Send + 'static) {
        self.views.usage.register(move |_| source());
    }

    /// As [`RequestContext::report_usage`], for budgets that each topic has.
    pub fn report_topic_usage(&self, source: fn(&Topic) -> Vec<Usage>) {
        self.views
            .usage
            .register(move |views| views.catalog().topics().flat_map(|topic| source(topic)).collect());
    }

    /// This broker's id; 0 until it is registered.
    pub fn node(&self) -> i32 {
        self.views.node().map_or(0, |node| node.0)
    }

    pub fn cluster_id(&self) -> &str {
        &self.about.cluster
    }

    /// The addresses at which clients reach this broker's listener of a protocol; none if it is off.
    pub fn advertised(&self, protocol: &str) -> &[String] {
        match protocol {
            "grpc" => std::slice::from_ref(&self.about.address),
            _ => self.about.endpoints.get(protocol).map_or(&[], Vec::as_slice),
        }
    }

    /// Whether the listeners offer TLS.
    pub fn has_tls(&self) -> bool {
        self.about.directory.tls().mode() != caudal_broker_runtime::net::tls::Mode::Open
    }

    pub fn data_dir(&self) -> &Path {
        &self.about.data_dir
    }

    /// The shard that serves the connection.
    pub fn shard(&self) -> u32 {
        self.shard.0
    }

    pub fn shard_count(&self) -> u32 {
        self.shards.count()
    }

    /// The caller's address.
    pub fn address(&self) -> IpAddr {
        self.caller.address
    }

    pub fn clock(&self) -> Clock {
        self.clock
    }

    /// The shard's counters.
    pub fn meter(&self) -> &Arc<ShardMeter> {
        &self.meter
    }

    /// Completes when the broker begins to shut down.
    pub fn stopping(&self) -> Stopping {
        self.life.stopping()
    }

    /// A thread for a connection that replays old records; `None` if there is none.
    pub fn replay_thread(&self) -> Option<ReplayThread> {
        self.readers.replay_threads().choose()
    }

    /// All brokers, including those that are down.
    pub fn brokers(&self) -> Vec<Member> {
        self.views.catalog().members().cloned().collect()
    }

    /// Whether this broker is in contact with another one.
    pub fn is_up(&self, node: NodeId) -> bool {
        self.views.is_up(node)
    }

    pub fn is_deleted(&self, id: TopicId) -> bool {
        self.views.catalog().is_deleted(id)
    }
}
