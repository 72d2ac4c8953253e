//! Loads one topic into its table, together with any other copies of caudal-lake that have the same destination.

mod counters;
mod error;
mod gaps;
mod member;
mod ranges;
mod restored;
mod retry;
mod topic;
mod triage;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use caudal_client::Client;
use caudal_lake_decode::{Decoder, Mode};
use caudal_lake_table::{Lake, PartitionBy, Retention};
use tokio::sync::watch;
use tracing::Instrument;

pub(crate) use counters::Counters;
pub(crate) use error::Error;

/// The default commit interval in a directory.
const DIRECTORY_INTERVAL: Duration = Duration::from_secs(10);
/// The default commit interval in an object store, where requests are slow and cost money.
const STORE_INTERVAL: Duration = Duration::from_secs(60);
/// After a stop, the last commit may take this long. Without it, the next run only reads the records again.
const SHUTDOWN_PATIENCE: Duration = Duration::from_secs(10);
/// The first and the longest pause after a retriable error.
const RETRY_PAUSE: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(30));
/// With `--exit-at-end`, this many retriable errors without a commit in between are fatal.
const BATCH_FAILURES_MAX: u32 = 3;

/// How one table is loaded.
#[derive(Debug, Clone)]
pub(crate) struct TableOptions {
    pub(crate) topic: String,
    pub(crate) table: String,
    /// The same as that of the decoder.
    pub(crate) mode: Mode,
    /// `None` selects the default for the destination.
    pub(crate) commit_interval: Option<Duration>,
    /// The session timeout of the consumer group; `None` selects the SDK's default.
    pub(crate) session_timeout: Option<Duration>,
    pub(crate) accept_gap: bool,
    /// The dead letters that this process may commit.
    pub(crate) max_errors: Option<u64>,
    pub(crate) accept_errors: bool,
    /// Load the error table instead of the topic.
    pub(crate) retry_errors: bool,
    pub(crate) exit_at_end: bool,
    /// How long `exit_at_end` waits for open transactions.
    pub(crate) wait: Duration,
    pub(crate) retention: Retention,
    pub(crate) maintenance: bool,
    pub(crate) partition_by: Option<PartitionBy>,
    pub(crate) lowercase_names: bool,
    /// The number of tables in this process, which share the memory for buffers.
    pub(crate) tables: usize,
}

/// What stays the same when a table's loading starts again after an error.
struct Job {
    client: Client,
    lake: Lake,
    options: TableOptions,
    decoder: Decoder,
    counters: Arc<Counters>,
    stop: watch::Receiver<bool>,
    registry_outage: watch::Receiver<Option<String>>,
}

/// Loads a table until `stop` becomes true or, with `exit_at_end`, until the table has reached the end of the topic.
pub(crate) async fn run_table(
    client: Client,
    lake: Lake,
    options: TableOptions,
    mut decoder: Decoder,
    counters: Arc<Counters>,
    stop: watch::Receiver<bool>,
) -> Result<(), Error> {
    let span = tracing::warn_span!("table", name = %options.table);
    decoder.use_cluster(&client, &options.topic);
    let registry_outage = decoder.watch_registry();
    let job = Job { client, lake, options, decoder, counters, stop, registry_outage };
    let overdue = async {
        job.stopped().await;
        tokio::time::sleep(SHUTDOWN_PATIENCE).await;
        tracing::warn!("stopped without a last commit; the next run reads the uncommitted records again");
    };
    let run = async {
        tokio::select! {
            result = job.run() => result,
            () = overdue => Ok(()),
        }
    };
    run.instrument(span).await
}

impl Job {
    /// The table is the only record of progress, so after any error it is safe to start again from the beginning.
    async fn run(&self) -> Result<(), Error> {
        let mut failures = 0;
        let mut goal = None;
        loop {
            let commits = self.counters.commits.load(Ordering::Relaxed);
            let result = if self.options.retry_errors {
                self.unless_registry_fails(Box::pin(retry::run(self))).await
            } else {
                member::run(self, &mut goal).await
            };
            let Err(error) = result else { return goal.map_or(Ok(()), topic::Goal::finish) };
            failures = if self.counters.commits.load(Ordering::Relaxed) > commits { 1 } else { failures + 1 };
            let is_accepted = error.needs_new_start(self.options.accept_gap);
            if !(is_accepted || error.is_retriable())
                || (self.options.exit_at_end && failures >= BATCH_FAILURES_MAX)
            {
                return Err(error);
            }
            if is_accepted {
                goal = None;
            } else {
                self.counters.failures.fetch_add(1, Ordering::Relaxed);
                tracing::warn!("{error}; retrying");
            }
            let pause = RETRY_PAUSE.0.saturating_mul(2u32.saturating_pow(failures - 1)).min(RETRY_PAUSE.1);
            if tokio::time::timeout(pause, self.stopped()).await.is_ok() {
                return Ok(());
            }
        }
    }

    /// A batch job cancels its work rather than wait for the registry forever.
    async fn unless_registry_fails<T>(
        &self,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let mut outage = self.registry_outage.clone();
        tokio::select! {
            result = work => result,
            Ok(()) = outage.changed(), if self.options.exit_at_end => {
                Err(Error::Registry(self.registry_outage.borrow().clone().unwrap_or_default()))
            }
        }
    }

    async fn stopped(&self) {
        let _ = self.stop.clone().wait_for(|stop| *stop).await;
    }

    fn commit_interval(&self) -> Duration {
        let default = if self.lake.is_directory() { DIRECTORY_INTERVAL } else { STORE_INTERVAL };
        self.options.commit_interval.unwrap_or(default).max(Duration::from_millis(1))
    }
}
