//! Copies topics and group offsets from a Kafka cluster into topics in import mode, and switches over to the copies.
//!
//! `plan` decides what happens to each topic. `copies` runs one task per partition (`partition`), and these share the `fetcher`.
//! `consumers` copies `groups` and `queues` when the records of a `checkpoint` have arrived, and `standby` combines these with
//! `users`. `follow`, `once`, `dry_run`, `finish` and `failover` are the commands. Nothing is stored outside the target cluster.

mod acls;
mod broker_settings;
mod checkpoint;
mod consumers;
mod copies;
mod dry_run;
mod error;
mod failover;
mod fetcher;
mod finish;
mod follow;
mod groups;
mod inherited;
mod kinesis;
mod left_behind;
mod limits;
mod obstacles;
mod once;
mod origin;
mod partition;
mod plan;
mod position;
mod progress;
mod queues;
mod quiet;
mod saved;
mod schemas;
mod settings;
mod snapshot;
mod standby;
mod tail;
mod users;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use caudal_client::{Admin, Client};
use caudal_transfer_kafka::{self as kafka, Partition, Security};
use tokio::sync::Semaphore;

pub use acls::{AclPlan, Loss, SkippedAcl};
pub use broker_settings::{SettingDifference, SettingsComparison};
pub use dry_run::{DryRun, GroupReport, TopicReport};
pub use error::{Activity, Error};
pub use failover::Failover;
use fetcher::Fetcher;
pub use finish::{Cutover, FinishedTopic};
pub use left_behind::LeftBehind;
pub use limits::FAILOVER_SKIP;
pub use progress::{Problem, ProblemKind, Progress, TopicProgress};

/// Whether a topic takes part, by its name.
pub type Selection = Box<dyn Fn(&str) -> bool + Send + Sync>;

/// What to copy, and from where.
pub struct Options {
    /// The source's bootstrap brokers, as `HOST:PORT`.
    pub source: Vec<String>,
    /// A Kafka properties file with the source's security settings.
    pub properties: Option<PathBuf>,
    /// The URL of a schema registry to copy.
    pub registry: Option<String>,
    /// What else to copy, if the source is a Caudal cluster.
    pub caudal: Option<CaudalSource>,
    /// The topics.
    pub selection: Selection,
    /// The replication factor of new topics; `None` derives it from the source's.
    pub replicas: Option<i32>,
    /// Continue even if the source may have removed tombstones before they were copied.
    pub allow_stale_keys: bool,
    /// Enable tiered storage for the topics that have it on the source.
    pub tiered_storage: bool,
    /// Returns the time in milliseconds since the epoch.
    pub clock: fn() -> i64,
    /// Receives progress and warnings.
    pub report: Box<dyn Fn(Event) + Send + Sync>,
}

/// What only a Caudal source offers.
pub struct CaudalSource {
    /// A gRPC client of the source.
    pub client: Client,
    /// Copy users and ACLs.
    pub users: bool,
    /// Copy queues.
    pub queues: bool,
    /// Copy schemas.
    pub schemas: bool,
}

/// What a migration reports while it runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// Sent every few seconds.
    Progress(Progress),
    /// A normal step.
    Note(String),
    /// Something that is not copied, or not copied exactly.
    Warning(String),
}

/// The result of copying.
#[derive(Debug)]
pub struct Summary {
    /// The final state.
    pub progress: Progress,
    /// The groups whose offsets were copied.
    pub groups: usize,
    /// What could not be copied.
    pub errors: Vec<Error>,
}

/// The connections to both clusters, and what all tasks share.
pub struct Migration {
    options: Options,
    source: kafka::Client,
    source_id: String,
    registry: Option<kafka::Registry>,
    target: Client,
    fetcher: Fetcher,
    /// Limit how many partitions look up or trim their copy at once, and how many read their copy.
    lookups: Semaphore,
    comparisons: Semaphore,
    records: AtomicU64,
    bytes: AtomicU64,
    skipped: AtomicU64,
    /// An error that is being retried. Many partitions fail for the same reason, so only one is kept.
    transient_error: Mutex<Option<String>>,
    /// The warnings that are not repeated.
    warnings: Mutex<BTreeSet<String>>,
}

impl Migration {
    /// Connects to the source.
    ///
    /// # Errors
    /// The properties file is invalid, or the source is unreachable or rejects the login or a permission.
    pub async fn connect(target: Client, options: Options) -> Result<Arc<Migration>, Error> {
        let security = options.properties.as_deref().map(Security::from_file).transpose()?;
        let registry = options
            .registry
            .as_ref()
            .map(|url| kafka::Registry::new(url, options.properties.as_deref()))
            .transpose()?;
        let source = kafka::Client::connect(&options.source, security.unwrap_or_default()).await?;
        let migration = Migration {
            options,
            fetcher: Fetcher::start(source.clone()),
            source_id: source.cluster().await?.id,
            source,
            registry,
            target,
            lookups: Semaphore::new(crate::tasks::SMALL_REQUESTS),
            comparisons: Semaphore::new(limits::COMPARISONS),
            records: AtomicU64::new(0),
            bytes: AtomicU64::new(0),
            transient_error: Mutex::new(None),
            skipped: AtomicU64::new(0),
            warnings: Mutex::default(),
        };
        migration.source_admin(|_| true).await?;
        users::read(&migration).await?;
        Ok(Arc::new(migration))
    }

    /// The source's gRPC API, if it `is_needed`. Another cluster at its address would make all users and queues look deleted.
    async fn source_admin(&self, is_needed: fn(&CaudalSource) -> bool) -> Result<Option<Admin>, Error> {
        let Some(source) = self.options.caudal.as_ref().filter(|source| is_needed(source)) else {
            return Ok(None);
        };
        let found = source.client.admin().describe_cluster().await.map_err(Error::CaudalSource)?.cluster_id;
        if found != self.source_id {
            return Err(Error::OtherSource { expected: self.source_id.clone(), found });
        }
        Ok(Some(source.client.admin()))
    }

    fn copies_queues(&self) -> bool {
        self.options.caudal.as_ref().is_some_and(|source| source.queues)
    }

    fn now_ms(&self) -> i64 {
        (self.options.clock)()
    }

    fn since(&self, time_ms: i64) -> Duration {
        Duration::from_millis((self.now_ms() - time_ms).max(0).unsigned_abs())
    }

    fn report(&self, event: Event) {
        (self.options.report)(event);
    }

    fn warn_once(&self, warning: String) {
        if self.warnings.lock().is_ok_and(|mut reported| reported.insert(warning.clone())) {
            self.report(Event::Warning(warning));
        }
    }

    fn retrying(&self, error: &Error) {
        if let Ok(mut slot) = self.transient_error.lock() {
            slot.get_or_insert_with(|| error.to_string());
        }
    }

    /// The source's offsets of all partitions of these topics.
    async fn source_offsets(&self, plans: &[plan::TopicPlan]) -> Result<copies::SourceOffsets, Error> {
        self.offsets_of(plans.iter().flat_map(plan::TopicPlan::source_partitions).collect()).await
    }

    /// The same for each topic on its own, so that an error affects only its topic.
    async fn offsets_by_topic(
        &self,
        plans: &[&plan::TopicPlan],
    ) -> Vec<Result<copies::SourceOffsets, Error>> {
        let partitions: Vec<_> = plans.iter().flat_map(|plan| plan.source_partitions()).collect();
        let mut results = self.source.offsets(&partitions).await.into_iter();
        let of_topic = |plan: &&plan::TopicPlan| {
            // All results of the topic are taken, even if the first is an error.
            let own: Vec<_> = plan.source_partitions().zip(results.by_ref()).collect();
            own.into_iter().map(|(partition, offsets)| Ok((partition, offsets?))).collect()
        };
        plans.iter().map(of_topic).collect()
    }

    async fn offsets_of(&self, partitions: Vec<Partition>) -> Result<copies::SourceOffsets, Error> {
        let offsets = self.source.offsets(&partitions).await;
        partitions.into_iter().zip(offsets).map(|(partition, offsets)| Ok((partition, offsets?))).collect()
    }
}
