//! Runs a broker: opens the folder, recovers the logs, starts the threads, serves requests, stops.
//!
//! ```text
//!   folder locked ─▶ ports bound ─▶ meta log ─▶ every log recovered ─▶ threads ─▶ control partition leads, all opened
//!                                                                                          │ ready
//!   exit ◀─ last marks synced ◀─ shards drained ◀─ streams ended ◀─ no new connections ◀───┘ asked to stop
//! ```

mod begin;
mod drain;
mod floor;
mod formation;
mod http_server;
mod in_place;
mod key_url;
mod listeners;
mod oidc_keys;
mod peers;
pub mod rebuild;
mod recovery;
mod resources;
mod reverted;
mod secured;
mod seedless;
mod shards;
mod watchdog_thread;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;

use uuid::Uuid;

pub use self::oidc_keys::OidcKeys;
pub use self::secured::{KeyMissing, check_secured};
pub use self::seedless::SecondCluster;
use crate::api::server::About;
pub use crate::api::webhooks::Webhooks;
use crate::config::Config;
use crate::config::sizing::Sizing;
use crate::ids::{PartitionId, TopicId};
use crate::log::{Fatal, Folder, FolderError, Fs, Home, journal, meta};
use crate::node::Identity;
use crate::runtime::clock::Clock;
use crate::runtime::disk::catch_up::CatchUpReader;
use crate::runtime::disk::indexer::Indexer;
use crate::runtime::disk::journaling::JournalPermit;
use crate::runtime::disk::readers::Readers;
use crate::runtime::disk::scrub::Scrubber;
use crate::runtime::disk::{data_format, open_files, usage_report};
use crate::runtime::health::{clock_watch, deleted_files, disk_space, rebuild_note, remote_health};
use crate::runtime::host::{executor, memory};
use crate::runtime::lifecycle::{Failure, Lifecycle, Phase};
use crate::runtime::mail::handle::Handle;
use crate::runtime::mail::mailbox::Mailbox;
use crate::runtime::meters::Meters;
use crate::runtime::net::listener;
use crate::runtime::net::peers::{PeerThread, Questions, Transport};
use crate::runtime::net::tls::{Renewal, TlsError};
use crate::runtime::remote::store::RemoteStore;
use crate::runtime::views::{Views, all_by_now};
use crate::state::{Catalog, PartitionPlacement, ReplicaLimit};
use crate::{kafka, kinesis, schemas};
use begin::{Begin, OpenedFolder};
use formation::Unformed;
use http_server::HttpServer;
use listeners::Ports;
use peers::ClusterQuestions;
use resources::Resources;
use seedless::Seedless;
use shards::Shards;

/// Addresses and identity of a broker that accepts requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ready {
    /// HOST:PORT of the gRPC listener, with the real port.
    pub grpc: String,
    /// The peer listener, with the real port.
    pub peer: String,
    /// The HTTP listener, with the real port.
    pub http: String,
    /// HOST:PORT of the Kafka listeners with the real ports, separated by commas; `None` without such a listener.
    pub kafka: Option<String>,
    /// The Kinesis listener, with the real port; `None` if it is off.
    pub kinesis: Option<String>,
    /// The same for the schema registry's listener.
    pub registry: Option<String>,
    /// The URL of the console; `None` if it is off.
    pub console: Option<String>,
    /// The broker's number in its cluster.
    pub node: i32,
    /// The cluster's id.
    pub cluster: String,
}

/// Why a broker did not start, or stopped by itself.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The data folder cannot be used.
    #[error(transparent)]
    Folder(#[from] FolderError),
    /// The data directory belongs to no cluster, and `data.allow_empty` is false.
    #[error(
        "the data directory {} belongs to no cluster, and data.allow_empty is false: mount its disk, or pass --set \
         data.allow_empty=true for the first start of a new or replaced broker", root.display()
    )]
    Empty { root: PathBuf },
    /// Another cluster has a member at this broker's address.
    #[error(transparent)]
    SecondCluster(#[from] SecondCluster),
    /// The upgrade needs all brokers to be stopped.
    #[error(transparent)]
    MixedReleases(#[from] floor::MixedReleases),
    /// The replica of the control partition has lost acknowledged entries.
    #[error(
        "this broker's metadata lacks changes that it had acknowledged, as after a return to an older disk \
         snapshot: start it again, and it restores them from the other brokers; partitions that have their \
         only replica here lose the records since the snapshot, and reuse their offsets"
    )]
    Reverted,
    /// The data directory is from the time when this broker was the sole voter.
    #[error(
        "the data directory is from before node {node} joined, so this broker would serve old data apart from its \
         cluster: keep the directory, which may have records that were acknowledged since this start, and start the \
         broker with its current disk, or else replace it"
    )]
    Outdated { node: crate::ids::NodeId },
    /// The cluster key or a certificate cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// A file that the configuration names cannot be used.
    #[error(transparent)]
    Config(#[from] crate::config::ConfigError),
    /// The data has been secured, and there is no cluster key.
    #[error(transparent)]
    KeyMissing(#[from] KeyMissing),
    /// A listener cannot be bound.
    #[error("cannot listen on {address} ({key}): {source}")]
    Bind {
        /// The configuration key of its address.
        key: &'static str,
        address: SocketAddr,
        /// The system's error; `AddrInUse` when another process listens there.
        source: io::Error,
    },
    /// The meta log cannot be read: without it no file of the folder can be trusted.
    #[error(transparent)]
    Meta(#[from] meta::Error),
    /// Acknowledged records cannot be written from the journal to their segments.
    #[error(transparent)]
    Journal(#[from] journal::ReplayError),
    /// The control partition's log exists, but cannot be read.
    #[error(
        "cannot read the cluster metadata: {why}; nothing was changed: fix the cause, such as the file's \
         owner, and restart the broker"
    )]
    Unread { why: String },
    /// `caudal cluster rebuild apply` did not finish.
    #[error(transparent)]
    Rebuild(#[from] rebuild::RebuildError),
    /// The process may not open as many files as its logs need.
    #[error(
        "the open file limit of {files} is too low for a broker with {logs} logs: raise ulimit -n \
         (LimitNOFILE) to {advised} or more"
    )]
    FewFiles { files: u64, logs: u64, advised: u64 },
    /// The system cannot start a thread, or the runtime of one.
    #[error("cannot start a thread: {0}{advice}", advice = thread_advice(.0))]
    Thread(io::Error),
    /// The cluster does not want this broker.
    #[error(transparent)]
    Unformed(#[from] Unformed),
    /// A write or sync failed, or an invariant did not hold.
    #[error(transparent)]
    Disk(Fatal),
    /// The cluster has removed this broker.
    #[error(
        "this broker is no longer a member of the cluster ({why}): start it with the data.dir of the broker \
         that replaced it, if any, or else with an empty data.dir; keep the old directory until `caudal cluster \
         health` shows that all replicas are in sync"
    )]
    Removed {
        /// Which broker reported it.
        why: String,
    },
    /// A thread panicked that a broker cannot work without.
    #[error(
        "{thread} panicked: this is a bug; see the log for details; the broker recovers from disk at its next \
         start"
    )]
    Panicked { thread: String },
}

fn thread_advice(error: &io::Error) -> &'static str {
    if error.kind() != io::ErrorKind::WouldBlock {
        return "";
    }
    "; raise the thread limit (ulimit -u, TasksMax, or the container's pids limit), or set shards to a lower value"
}

impl From<Failure> for ServeError {
    fn from(failure: Failure) -> ServeError {
        match failure {
            Failure::Disk(fatal) => ServeError::Disk(fatal),
            Failure::Panic { thread } => ServeError::Panicked { thread },
            Failure::Removed { why } => ServeError::Removed { why },
        }
    }
}

/// Runs a broker until `shutdown` completes, every accepted request is answered, and everything is on disk.
///
/// `on_ready` is called once, when it accepts requests. Blocks the calling thread.
///
/// # Errors
/// It cannot start, or a write or sync failed: then nothing more was acknowledged, and the next start reads the disk.
pub fn run(
    config: Config,
    shutdown: impl Future<Output = ()>,
    on_ready: impl FnOnce(Ready),
) -> Result<(), ServeError> {
    run_boxed(config, Box::pin(shutdown), Box::new(on_ready))
}

/// Not generic, so that the broker is compiled here once and not in each crate that calls [`run`].
fn run_boxed(
    config: Config,
    mut shutdown: Pin<Box<dyn Future<Output = ()> + '_>>,
    on_ready: Box<dyn FnOnce(Ready) + '_>,
) -> Result<(), ServeError> {
    let resources = Resources::find(&config);
    let sizing = resources.sizing;
    let shards = resources.sizing.shards;
    let mut folder = open_folder(&config)?;
    let ports = Ports::bind(&config, shards)?;
    let (connections, replica_limit) = resources.derive_limits(&ports);
    let (peer, peer_listener) = bind_peer(&config)?;
    let (grpc, endpoints) = (ports.grpc(), ports.advertised());
    let kafka_address = endpoints.get(kafka::PROTOCOL.name).map(|addresses| addresses.join(","));
    let (waiting, clock) = (executor::build().map_err(ServeError::Thread)?, Clock::start());
    let (uuid, oidc) = (folder.identity().node_uuid, OidcKeys::open(&config)?);
    let webhooks = Arc::new(Webhooks::open(&config)?);
    let renewal = open_tls(&config, &folder, clock)?;
    let tls = renewal.as_ref().map(Renewal::tls).unwrap_or_default();
    let http_server = HttpServer::open(&config, shards, clock, &tls)?;
    let life = &http_server.life;
    let _renewing = renewal.map(|tls| tls.start(clock, life)).transpose().map_err(ServeError::Thread)?;
    let mailboxes: Arc<[Mailbox]> = (0..shards).map(|_| Mailbox::new(sizing)).collect();
    let bound = (peer, kafka_address.clone());
    let transport = peers::transport(&config, (uuid, &tls), bound, (Arc::clone(&mailboxes), sizing), clock);
    let (cluster_questions, others) = answer_brokers(peer_listener, &transport, &config, &folder, life)?;
    let address = config.grpc_address(grpc);
    let begin =
        Begin { config: &config, transport: &transport, life, clock, address: &address, ports: &ports };
    let opened = waiting.block_on(until(&mut shutdown, begin.run(&mut folder, &cluster_questions, shards)));
    let OpenedFolder { home, fs, meta, logs } = match opened {
        Ok(Some(opened)) => opened,
        ended => {
            // Requests are no longer answered with "waiting for the cluster"; a panic there was logged.
            let _ = others.stop();
            return ended.map(|_| ());
        }
    };
    let views = views(&config, sizing);
    let store = Arc::new(RemoteStore::new(&config.remote, folder.root(), Arc::clone(&views)));
    let seedless = Seedless::new(&config.cluster_seeds, transport.directory().me(), &home, clock);
    let readers = start_readers(clock, sizing, &store, &http_server.meters)?;
    let about = about(&config, (&home, &folder), (&address, endpoints), &transport, seedless.as_ref());
    let broker = Broker {
        about: Arc::new(about),
        identity: peers::identity(&home, transport.directory().me(), address, &config),
        life: Arc::clone(life),
        meters: Arc::clone(&http_server.meters),
        views,
        store,
        catch_up: Arc::new(CatchUpReader::new(readers.clone(), clock, sizing.catch_up_reads())),
        readers,
        clock,
        transport,
        oidc,
        webhooks,
        seedless,
        cluster_questions,
        mailboxes,
        connections,
        replica_limit,
        journal: JournalPermit::default(),
        config,
        folder,
        fs,
    };
    let listeners = (ports.by_shard(&broker.transport, broker.connections, sizing), others);
    let threads = Shards::start(&broker, meta, logs, listeners, &http_server.state)?;
    let bound = (grpc, peer, http_server.address, kafka_address);
    waiting.spawn(threads.upkeep.clone().run());
    let served = waiting.block_on(broker.serve(bound, &threads.upkeep.handle, &mut shutdown, on_ready));
    threads.join();
    http_server.close();
    broker.outcome(served)
}

fn views(config: &Config, sizing: Sizing) -> Arc<Views> {
    let views = Views::with_sizing(sizing);
    views.move_rate.configure(config.move_bytes_per_second);
    Arc::new(views)
}

fn bind_peer(config: &Config) -> Result<(SocketAddr, std::net::TcpListener), ServeError> {
    let address = config.peer_listen;
    listener::listen_alone(address).map_err(|source| ServeError::Bind { key: "peer.listen", address, source })
}

/// Reads the cluster key and the certificates, if there is a key, and marks the data directory as secured.
fn open_tls(config: &Config, folder: &Folder, clock: Clock) -> Result<Option<Renewal>, ServeError> {
    let renewal = Renewal::open(config, folder.identity().node_uuid, clock.wall_ms())?;
    if renewal.is_some() {
        secured::mark(folder.root())?;
    }
    Ok(renewal)
}

/// Starts the thread of the peer listener.
fn answer_brokers(
    listener: std::net::TcpListener,
    transport: &Arc<Transport>,
    config: &Config,
    folder: &Folder,
    life: &Arc<Lifecycle>,
) -> Result<(Arc<ClusterQuestions>, PeerThread), ServeError> {
    let questions = Arc::new(ClusterQuestions::new(transport.directory(), &config.cluster_seeds));
    if let Some(home) = &folder.identity().home {
        questions.set_cluster(home);
    }
    let thread = PeerThread::start(
        listener,
        Arc::clone(transport),
        Arc::clone(&questions) as Arc<dyn Questions>,
        life,
    );
    Ok((questions, thread.map_err(ServeError::Thread)?))
}

fn about(
    config: &Config,
    (home, folder): (&Home, &Folder),
    (address, endpoints): (&str, BTreeMap<&'static str, Vec<String>>),
    transport: &Transport,
    seedless: Option<&Seedless>,
) -> About {
    About {
        topic_defaults: config.topic.clone(),
        budgets: config.budgets,
        kafka_settings: kafka::client_settings(config),
        registry: config.registry,
        cluster: home.cluster_id.to_string(),
        address: address.to_owned(),
        endpoints,
        data_dir: folder.root().to_owned(),
        directory: Arc::clone(transport.directory()),
        unconfirmed_until_ms: Seedless::unconfirmed_until_ms(seedless),
        sasl_plaintext: secured::sasl_plaintext(config),
        user_rules: config.security.user_rules.clone(),
        subject_format: config.security.subject_format,
    }
}

/// Opens the data folder and logs its path: an empty folder may be a disk that is not mounted.
fn open_folder(config: &Config) -> Result<Folder, ServeError> {
    // Before it is opened, which would write an identity into a bare mount point. Opening reports any other error.
    let is_empty = || {
        crate::log::Identity::read(&config.data_dir)
            .is_ok_and(|found| found.is_none_or(|it| it.home.is_none()))
    };
    if !config.data_allow_empty && is_empty() {
        return Err(ServeError::Empty { root: config.data_dir.clone() });
    }
    let folder = Folder::open(&config.data_dir, Uuid::new_v4())?;
    check_secured(config)?;
    let (version, build, root) = (env!("CARGO_PKG_VERSION"), crate::api::server::build(), folder.root());
    let data = std::path::absolute(root).unwrap_or_else(|_| root.to_owned());
    let data = data.display();
    match folder.identity().home {
        Some(_) => tracing::info!(version, build, %data, "starting"),
        None => tracing::info!(version, build, %data, "starting with an empty data directory"),
    }
    if config.security.key.is_some() && root.metadata().is_ok_and(|facts| facts.mode() & 0o007 != 0) {
        tracing::warn!(%data, "other users of this machine can access the data directory: run chmod 700 on it");
    }
    Ok(folder)
}

/// The result of `finding`; `None` if `shutdown` completes first.
async fn until<T, E>(
    shutdown: impl Future<Output = ()>,
    finding: impl Future<Output = Result<T, E>>,
) -> Result<Option<T>, E> {
    tokio::select! {
        found = finding => found.map(Some),
        () = shutdown => Ok(None),
    }
}

fn start_readers(
    clock: Clock,
    sizing: Sizing,
    store: &Arc<RemoteStore>,
    meters: &Meters,
) -> Result<Readers, ServeError> {
    let readers = Readers::with_threads(clock, sizing.reader_threads()).map_err(ServeError::Thread)?;
    Ok(readers.with_cold(Arc::clone(store), Arc::clone(&meters.disk_budget)))
}

/// What the threads of a broker share.
struct Broker {
    config: Config,
    folder: Folder,
    journal: JournalPermit,
    fs: Arc<dyn Fs>,
    about: Arc<About>,
    life: Arc<Lifecycle>,
    meters: Arc<Meters>,
    views: Arc<Views>,
    store: Arc<RemoteStore>,
    readers: Readers,
    catch_up: Arc<CatchUpReader>,
    clock: Clock,
    mailboxes: Arc<[Mailbox]>,
    oidc: Option<OidcKeys>,
    webhooks: Arc<Webhooks>,
    seedless: Option<Seedless>,

    transport: Arc<Transport>,
    cluster_questions: Arc<ClusterQuestions>,
    identity: Identity,
    /// How many connections all listeners together may have at a time.
    connections: usize,
    replica_limit: ReplicaLimit,
}

impl Broker {
    /// Serves until `shutdown` completes or a thread fails.
    async fn serve(
        &self,
        (grpc, peer, http, kafka): (SocketAddr, SocketAddr, SocketAddr, Option<String>),
        control: &Handle,
        shutdown: impl Future<Output = ()>,
        on_ready: impl FnOnce(Ready),
    ) -> Result<(), ServeError> {
        tokio::pin!(shutdown);
        let mut outcome = Ok(());
        self.life.wait_for("opening partitions".to_owned());
        let ready = tokio::select! {
            () = &mut shutdown => false,
            () = self.life.reached(Phase::Stopping) => false,
            Err(error) = floor::reach(self.transport.directory(), &self.views, control) => {
                outcome = Err(error.into());
                false
            }
            () = self.opened() => true,
            ended = self.watch_cluster() => {
                outcome = ended;
                false
            }
        };
        let allowed = secured::check_cluster(&self.config, &self.views.catalog());
        if ready && allowed.is_ok() {
            let mut format =
                data_format::DataFormat::new(self.folder.root().to_owned(), self.journal.clone());
            format.raise(&self.views).await;
            self.life.serve();
            let node = self.views.node().map_or(0, |node| node.0);
            let cluster = self.about.cluster.clone();
            tracing::info!(%grpc, %peer, %http, node, %cluster, shards = self.views.shards, "ready");
            let console = self.config.console_url(http.port());
            let (grpc, peer, http) = (grpc.to_string(), peer.to_string(), http.to_string());
            let [kinesis, registry] = [kinesis::PROTOCOL, schemas::PROTOCOL]
                .map(|it| self.about.endpoints.get(it.name).map(|addresses| addresses.join(",")));
            on_ready(Ready { grpc, peer, http, kafka, kinesis, registry, console, node, cluster });
            let root = self.folder.root().to_owned();
            tokio::select! {
                () = disk_space::watch(root.clone(), Arc::clone(&self.views)) => {}
                () = usage_report::report(root.clone(), &self.views, &self.mailboxes[0]) => {}
                () = rebuild_note::watch(root.clone(), Arc::clone(&self.fs), Arc::clone(&self.views)) => {}
                () = format.watch(&self.views) => {}
                () = open_files::watch(self.fs.file_cache(), &self.views) => {}
                () = deleted_files::watch(&self.views, &self.mailboxes) => {}
                () = OidcKeys::watch(self.oidc.as_ref(), &self.views.problems) => {}
                () = remote_health::watch(self.clock, &self.views, &self.store) => {}
                () = in_place::watch(&self.folder, &self.life) => {}
                ended = self.watch_cluster() => outcome = ended,
                node = reverted::watch_sole_voter(&self.transport, &self.views) => outcome = Err(ServeError::Outdated { node }),
                () = self.scrubber().run() => {}
                () = self.indexer().run() => {}
                () = clock_watch::watch(self.clock, Arc::clone(&self.views)) => {}
                () = memory::watch() => {}
                () = self.drain_after(shutdown, control) => {}
                () = self.life.reached(Phase::Stopping) => {}
            }
        }
        tracing::info!("stopping");
        self.life.stop();
        allowed?;
        outcome
    }

    async fn drain_after(&self, shutdown: impl Future<Output = ()>, shards: &Handle) {
        shutdown.await;
        drain::run(&self.life, &self.views, shards).await;
    }

    /// How the broker has ended, once its threads have.
    fn outcome(&self, served: Result<(), ServeError>) -> Result<(), ServeError> {
        if let Some(failure) = self.life.take_failure() {
            return Err(failure.into());
        }
        served?;
        tracing::info!("stopped");
        Ok(())
    }

    /// Completes when the cluster has removed this broker. After an error the broker must shut down gracefully: the next start
    /// relies on the durable marks.
    async fn watch_cluster(&self) -> Result<(), ServeError> {
        // Without another broker to ask, a restart would replace nothing, and the broker would exit again.
        let (home, me) = (self.folder.identity().home.as_ref(), self.transport.directory().me());
        let can_restore = !peers::elsewhere(&self.config, home, me).is_empty();
        let second_cluster =
            async { Some(self.seedless.as_ref()?.watch(&self.transport, &self.views).await) };
        tokio::select! {
            () = formation::find_moved(&self.transport, &self.config.cluster_seeds) => {}
            why = self.transport.removed() => self.life.removed(why),
            () = reverted::watch(&self.views), if can_restore => return Err(ServeError::Reverted),
            Some(error) = second_cluster => return Err(error.into()),
        }
        Ok(())
    }

    fn indexer(&self) -> Indexer {
        Indexer {
            views: Arc::clone(&self.views),
            mailboxes: Arc::clone(&self.mailboxes),
            disk_budget: Arc::clone(&self.meters.disk_budget),
            readers: self.readers.clone(),
            life: Arc::clone(&self.life),
            clock: self.clock,
            fs: Arc::clone(&self.fs),
            root: self.folder.root().to_owned(),
        }
    }

    fn scrubber(&self) -> Scrubber {
        Scrubber {
            views: Arc::clone(&self.views),
            mailboxes: Arc::clone(&self.mailboxes),
            disk_budget: Arc::clone(&self.meters.disk_budget),
            clock: self.clock,
            root: self.folder.root().to_owned(),
            bytes_per_second: self.config.scrub_bytes_per_second,
        }
    }

    /// Waits until the control partition has a leader, the cluster has reached the floor, and every partition with a replica here is open or closed after a fault.
    async fn opened(&self) {
        let mut changes = self.views.changes();
        let (mut catalog, mut served) = (self.views.catalog(), 0);
        loop {
            let newest = self.views.catalog();
            if !Arc::ptr_eq(&newest, &catalog) {
                (catalog, served) = (newest, 0);
            }
            if self.is_open(&catalog, &mut served) || changes.changed().await.is_err() {
                return;
            }
        }
    }

    /// Whether that is so. `served` counts the partitions of this catalog that earlier calls found open.
    fn is_open(&self, catalog: &Catalog, served: &mut usize) -> bool {
        let Some(node) = self.views.node() else { return false };
        // Only a catalog that names this broker has all its partitions.
        let known = catalog.member(node).is_some_and(|member| !member.address.is_empty());
        let here = |placement: &PartitionPlacement| placement.replicas.iter().any(|(home, _)| *home == node);
        let placements = catalog.topics().flat_map(|topic| topic.placements());
        let own = placements.filter(|(_, placement)| here(placement));
        known
            && catalog.has_floor()
            && self.is_served(PartitionId::CONTROL, false)
            && catalog.topic_by_id(TopicId::GROUPS).is_some()
            && all_by_now(own, served, |(id, placement)| self.is_served(id, placement.replicas.len() == 1))
    }

    /// Whether a partition with a replica here has a leader, or waits only for other brokers to elect one, or is closed after a
    /// fault.
    fn is_served(&self, id: PartitionId, alone: bool) -> bool {
        self.views.partition(id).is_some_and(|view| {
            let state = view.state();
            let led = state.ready || (state.leader.is_some() && !alone);
            let open = id != PartitionId::CONTROL && !alone && view.reader().is_some();
            led || open || state.closed.is_some()
        })
    }
}
