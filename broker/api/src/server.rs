//! For the code that starts a broker: builds the handles from the broker's parts, and starts the background services.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use caudal_broker_base::ids::{NodeId, ShardId};
use caudal_broker_config::{Remote, SubjectFormat, UserRules};
use caudal_broker_runtime::clock::Clock;
use caudal_broker_runtime::disk::readers::Readers;
use caudal_broker_runtime::lifecycle::Lifecycle;
use caudal_broker_runtime::mail::handle::Handle;
use caudal_broker_runtime::meters::{Meters, ShardMeter};
use caudal_broker_runtime::net::peers::{Directory, Me};
use caudal_broker_runtime::net::tls::Tls;
use caudal_broker_runtime::remote::store::RemoteStore;
use caudal_broker_runtime::views::Views;
use caudal_broker_state::{Budgets, LEVEL, RegistrySettings, TopicDefaults};

use crate::RequestContext;
use crate::access::Security;
use crate::access::caller::Caller;
use crate::access::headers::ForwardHeaders;
pub use crate::access::oidc::{KeySet, Provider};
use crate::budget::clients::Clients;
use crate::budget::inflating::Inflating;
use crate::budget::permits::Permits;
use crate::budget::slots::RequestSlots;
use crate::budget::turns::Turns;
use crate::budget::usage;
pub use crate::cluster::members::newcomers;
use crate::context::Shared;
pub use crate::context::about::{About, SaslPlaintext};
use crate::context::areas::Areas;
use crate::extension::Extensions;
use crate::groups::GroupMemory;
use crate::limits::{
    DESCRIBING_AT_ONCE, DESCRIBING_AT_ONCE_PER_CLIENT, RELAY_POLLS_MAX, RELAY_POLLS_PER_CLIENT_MAX,
};
use crate::listener::Starting;
use crate::reads::Routes;
use crate::records::RecordMemory;
use crate::relay::RelayMemory;
use crate::remote::Connections;
use crate::remote::outages::Outages;
pub use crate::services::{audit, maintain};
use crate::shards::Shards;
use crate::statistics::sampler::Statistics;
use crate::webhooks::Webhooks;

static BUILD: OnceLock<String> = OnceLock::new();

/// Names this process's build, for the log and the metrics. The binary passes it in, so that a commit recompiles no library.
pub fn set_build(build: String) {
    BUILD.get_or_init(|| build);
}

/// What [`set_build`] was first given.
pub fn build() -> &'static str {
    BUILD.get().map_or("unknown", String::as_str)
}

/// The parts of a running broker.
pub struct Parts {
    pub about: Arc<About>,
    pub handle: Handle,
    pub views: Arc<Views>,
    pub readers: Readers,
    pub store: Arc<RemoteStore>,
    pub clock: Clock,
    pub life: Arc<Lifecycle>,
    pub meters: Arc<Meters>,
    pub oidc: Option<Arc<Provider>>,
    pub webhooks: Arc<Webhooks>,
    /// How many connections one listener may have on all shards.
    pub connections: usize,
}

/// A handle without a caller for each shard.
pub fn contexts(parts: Parts) -> Vec<RequestContext> {
    let Parts { about, handle, views, readers, store, clock, life, meters, oidc, webhooks, connections } =
        parts;
    let tls = about.directory.tls();
    let security = Security::new(tls.mode(), &about, Arc::clone(&views), clock, oidc, connections);
    let security = Arc::new(security.with_user_rules(about.user_rules.clone(), about.subject_format));
    let connections = Connections::new(tls);
    let inflating = Inflating::new(readers.clone(), views.sizing.decompressions());
    let clients = Arc::new(Clients::new(views.sizing));
    let polling = Arc::new(Permits::new(RELAY_POLLS_PER_CLIENT_MAX, RELAY_POLLS_MAX));
    usage::register(&views, Arc::clone(&meters), Arc::clone(&polling), Arc::clone(&clients));

    let areas = Arc::new(Areas {
        remote: Outages::default(),
        schemas: Arc::default(),
        records: RecordMemory::new(views.sizing),
        relay: RelayMemory::new(polling),
        webhooks,
        reads: Routes::default(),
        statistics: Statistics::new(Arc::clone(&meters)),
        groups: GroupMemory::new(Arc::clone(&meters.groups)),
        extension: Extensions::new(tls, meters.shards.len()),
    });

    let shared = |(number, meter): (u32, &Arc<ShardMeter>)| Shared {
        shards: Shards::new(handle.clone()),
        security: Arc::clone(&security),
        views: Arc::clone(&views),
        readers: readers.clone(),
        store: Arc::clone(&store),
        inflating: inflating.clone(),
        describing: Arc::new(Permits::new(DESCRIBING_AT_ONCE_PER_CLIENT, DESCRIBING_AT_ONCE)),
        slots: Arc::new(RequestSlots::new(Arc::clone(meter), Arc::clone(&clients))),
        turns: Turns::new(clock),
        clock,
        life: Arc::clone(&life),
        shard: ShardId(number),
        about: Arc::clone(&about),
        connections: Arc::clone(&connections),
        areas: Arc::clone(&areas),
        meter: Arc::clone(meter),
    };
    let context = |shared| RequestContext {
        shared: Arc::new(shared),
        caller: Caller::NOBODY,
        slot: None,
        forwarding: ForwardHeaders::default(),
    };
    (0..).zip(&meters.shards).map(shared).map(context).collect()
}

/// A handle with the broker's own permissions, for a listener's background work.
pub fn broker_handle(context: &RequestContext) -> RequestContext {
    context.as_broker()
}

/// Records in the audit trail that a new broker has joined the cluster.
pub fn audit_join(context: &RequestContext, node: NodeId, peer_address: &str) {
    context.security.audit_join(node, peer_address);
}

/// The state that clients are shown while the broker looks for its cluster.
pub fn starting(life: &Arc<Lifecycle>, tls: &Tls) -> Starting {
    Starting { life: Arc::clone(life), mode: tls.mode() }
}

/// A handle to a broker without shards or topics, for the unit tests of listeners.
///
/// # Errors
/// The system cannot start a thread.
pub fn detached() -> std::io::Result<RequestContext> {
    let (uuid, clock) = (uuid::Uuid::nil(), Clock::start());
    let me = Me {
        uuid,
        boot: uuid,
        peer_address: String::new(),
        kafka_address: String::new(),
        follower_fetching: false,
        level: LEVEL,
    };
    let about = About {
        topic_defaults: TopicDefaults::default(),
        budgets: Budgets::default(),
        kafka_settings: BTreeMap::new(),
        registry: RegistrySettings::default(),
        cluster: String::new(),
        address: String::new(),
        endpoints: BTreeMap::new(),
        data_dir: PathBuf::new(),
        directory: Arc::new(Directory::new(me, Arc::default())),
        unconfirmed_until_ms: 0,
        sasl_plaintext: SaslPlaintext::default(),
        user_rules: UserRules::default(),
        subject_format: SubjectFormat::default(),
    };
    let views = Arc::new(Views::new(1));
    let store = RemoteStore::new(&Remote::default(), &about.data_dir, Arc::clone(&views));
    let parts = Parts {
        about: Arc::new(about),
        handle: Handle::new(Vec::new()),
        views,
        store: Arc::new(store),
        readers: Readers::start(clock)?,
        clock,
        life: Arc::default(),
        meters: Arc::new(Meters::new(1, &[], std::time::Duration::MAX)),
        oidc: None,
        webhooks: Arc::default(),
        connections: 1,
    };
    Ok(contexts(parts).remove(0))
}

impl RequestContext {
    /// A handle for a listener with a thread of its own. A connection to another broker runs on the thread that opens it, so
    /// the shards must not share that listener's connections, nor wait for its turns.
    pub fn for_own_thread(&self) -> RequestContext {
        self.clone().with_parts(|parts| {
            parts.connections = Connections::new(self.about.directory.tls());
            parts.turns = Turns::new(self.clock);
            parts.describing = Arc::new(Permits::new(DESCRIBING_AT_ONCE_PER_CLIENT, DESCRIBING_AT_ONCE));
        })
    }
}
