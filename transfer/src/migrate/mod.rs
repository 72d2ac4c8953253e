//! Copies topics and group offsets from a Kafka cluster into topics in import mode, and switches over to the copies.
//!
//! `plan` decides what happens to each topic. `copies` runs one task per partition (`partition`), and these share the `fetcher`.
//! `follow`, `dry_run`, `finish` and `failover` are the commands. Nothing is stored outside the target cluster.

mod copies;
mod dry_run;
mod error;
mod failover;
mod fetcher;
mod finish;
mod follow;
mod groups;
mod limits;
mod origin;
mod partition;
mod plan;
mod settings;
mod tail;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};

use caudal_client::Client;
use caudal_transfer_kafka::{self as kafka, Security};
use tokio::sync::Semaphore;

pub use dry_run::{DryRun, GroupReport, TopicReport};
pub use error::{Activity, Error};
pub use failover::Failover;
use fetcher::Fetcher;
pub use finish::{Cutover, FinishedTopic};
pub use limits::FAILOVER_SKIP;

/// Whether a topic takes part, by its name.
pub type Selection = Box<dyn Fn(&str) -> bool + Send + Sync>;

/// What to copy, and from where.
pub struct Options {
    /// The source's bootstrap brokers, as `HOST:PORT`.
    pub source: Vec<String>,
    /// A Kafka properties file with the source's security settings.
    pub properties: Option<PathBuf>,
    /// The topics.
    pub selection: Selection,
    /// The replication factor of new topics; `None` derives it from the source's.
    pub replicas: Option<i32>,
    /// Continue even if the source may have removed tombstones before they were copied.
    pub allow_stale_keys: bool,
    /// Returns the time in milliseconds since the epoch.
    pub clock: fn() -> i64,
    /// Receives progress and warnings.
    pub report: Box<dyn Fn(Event) + Send + Sync>,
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

/// The state of all copies.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Progress {
    /// The topics that are being copied.
    pub topics: usize,
    /// Their partitions.
    pub partitions: usize,
    /// The partitions that are starting, retrying or stopped. Their lag may be out of date.
    pub waiting: usize,
    /// The records that this process has copied.
    pub records: u64,
    /// Their size as fetched.
    pub bytes: u64,
    /// The source's committed offsets that are not copied yet.
    pub lag: i64,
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
    target: Client,
    fetcher: Fetcher,
    /// Limit how many partitions look up their offsets at once, and how many read their copy.
    lookups: Semaphore,
    comparisons: Semaphore,
    records: AtomicU64,
    bytes: AtomicU64,
    /// An error that is being retried. Many partitions fail for the same reason, so only one is kept.
    transient_error: Mutex<Option<String>>,
    /// The source's share groups that a warning has named.
    share_groups: Mutex<BTreeSet<String>>,
}

impl Migration {
    /// Connects to the source.
    ///
    /// # Errors
    /// The properties file is invalid, or the source is unreachable or rejects the login.
    pub async fn connect(target: Client, options: Options) -> Result<Arc<Migration>, Error> {
        let security = options.properties.as_deref().map(Security::from_file).transpose()?;
        let source = kafka::Client::connect(&options.source, security.unwrap_or_default()).await?;
        Ok(Arc::new(Migration {
            options,
            fetcher: Fetcher::start(source.clone()),
            source,
            target,
            lookups: Semaphore::new(limits::REQUESTS),
            comparisons: Semaphore::new(limits::COMPARISONS),
            records: AtomicU64::new(0),
            bytes: AtomicU64::new(0),
            transient_error: Mutex::new(None),
            share_groups: Mutex::default(),
        }))
    }

    fn now_ms(&self) -> i64 {
        (self.options.clock)()
    }

    fn report(&self, event: Event) {
        (self.options.report)(event);
    }

    fn retrying(&self, error: &Error) {
        if let Ok(mut slot) = self.transient_error.lock() {
            slot.get_or_insert_with(|| error.to_string());
        }
    }

    /// The source's offsets of all partitions of these topics.
    async fn source_offsets(&self, plans: &[plan::TopicPlan]) -> Result<copies::SourceOffsets, Error> {
        let partitions: Vec<_> = plans.iter().flat_map(plan::TopicPlan::source_partitions).collect();
        let offsets = self.source.offsets(&partitions).await;
        partitions.into_iter().zip(offsets).map(|(partition, offsets)| Ok((partition, offsets?))).collect()
    }
}
