//! The command `run`: starts a task for each table and the HTTP servers, and waits for the tables or for a signal.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use caudal_client::Client;
use caudal_lake_decode::Decoder;
use caudal_lake_table::Lake;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::args::{Global, RunArgs};
use crate::failure::{Failure, INTERRUPTED, PANICKED, PARTLY_DONE};
use crate::progress::Screen;
use crate::run::{Counters, run_table};
use crate::settings::{Settings, TableSettings};
use crate::{catalog, connection, http, metrics};

/// Signals within this time count as one. Ctrl-C reaches both a program and its parent, which may pass it on.
const SAME_SIGNAL: Duration = Duration::from_millis(500);

/// What the progress display and the metrics know about a table.
#[derive(Debug, Default)]
pub(crate) struct TableState {
    pub(crate) name: String,
    pub(crate) counters: Arc<Counters>,
    pub(crate) has_failed: AtomicBool,
}

pub(crate) async fn run(global: &Global, args: RunArgs, screen: &Screen) -> Result<(), Failure> {
    let settings = Settings::new(&args.selection)?;
    let tables =
        settings.tables(&args, std::env::var("CAUDAL_LAKE_REGISTRY").ok().filter(|url| !url.is_empty()))?;
    let state = |name| TableState { name, ..TableState::default() };
    let states: Arc<[TableState]> = settings.table_names().into_iter().map(state).collect();
    let Settings { lake, file, .. } = settings;
    // `retry-errors` leaves these ports to a `run` with the same file.
    let catalog =
        http::bind("the catalog", args.catalog.or(file.catalog).filter(|_| !args.retry_errors)).await?;
    let metrics = http::bind("metrics", args.metrics.or(file.metrics).filter(|_| !args.retry_errors)).await?;
    let client = connection::connect(global).await?;
    lake.prepare().await?;
    if let Some(listener) = catalog {
        let lake = lake.clone();
        tokio::spawn(http::serve(listener, move |request| catalog::respond(lake.clone(), request)));
    }
    if let Some(listener) = metrics {
        let states = states.clone();
        tokio::spawn(http::serve(listener, move |request| {
            std::future::ready(metrics::respond(&states, &request))
        }));
    }

    let mut signals = Signals::listen()?;
    let (stop, stopped) = watch::channel(false);
    let mut tasks = JoinSet::new();
    let spawned = tables.into_iter().zip(states.iter()).map(|(table, state)| {
        let task = load(client.clone(), lake.clone(), table, state.counters.clone(), stopped.clone());
        (tasks.spawn(task).id(), state)
    });
    let by_task = spawned.collect();
    let outcome = tokio::select! {
        outcome = join(tasks, by_task) => outcome,
        never = screen.show_progress(&states) => match never {},
        () = signals.stop_twice(&stop) => {
            Err(Failure::new(INTERRUPTED, "interrupted; the next run loads the rows that were not committed"))
        }
    };
    screen.summarize(&states);
    if outcome.is_ok() && args.exit_at_end && *stop.borrow() {
        return Err(Failure::new(INTERRUPTED, "interrupted before the end of the topics"));
    }
    outcome
}

async fn load(
    client: Client,
    lake: Lake,
    table: TableSettings,
    counters: Arc<Counters>,
    stop: watch::Receiver<bool>,
) -> Result<(), Failure> {
    let outcome = run_table(client, lake, table.options, Decoder::new(table.decode), counters, stop).await;
    outcome.map_err(|error| Failure::new(error.exit_code(), error))
}

/// Waits for all tables. One that fails does not stop the others.
async fn join(
    mut tasks: JoinSet<Result<(), Failure>>,
    states: HashMap<tokio::task::Id, &TableState>,
) -> Result<(), Failure> {
    let mut failed = Vec::new();
    while let Some(joined) = tasks.join_next_with_id().await {
        let (id, outcome) = joined.unwrap_or_else(|error| (error.id(), Err(Failure::new(PANICKED, error))));
        let (Err(failure), state) = (outcome, states[&id]) else { continue };
        state.has_failed.store(true, Relaxed);
        if states.len() == 1 {
            return Err(failure.about(&state.name));
        }
        tracing::error!("{}: {}", state.name, failure.message);
        failed.push((state.name.as_str(), failure.code));
    }
    let Some(&(_, first_code)) = failed.first() else { return Ok(()) };
    let names: Vec<&str> = failed.iter().map(|(name, _)| *name).collect();
    let code = if failed.len() == states.len() { first_code } else { PARTLY_DONE };
    Err(Failure::new(
        code,
        format!("{} of {} tables failed: {}", names.len(), states.len(), names.join(", ")),
    ))
}

/// SIGTERM and SIGINT, and SIGHUP unless it is ignored, as with `nohup`.
struct Signals([Signal; 2], Option<Signal>);

impl Signals {
    fn listen() -> Result<Signals, Failure> {
        let listen =
            |kind| signal(kind).map_err(|error| Failure::failed(error).about("cannot handle signals"));
        let hangup = Some(SignalKind::hangup()).filter(|kind| !is_ignored(*kind)).map(listen).transpose()?;
        Ok(Signals([listen(SignalKind::terminate())?, listen(SignalKind::interrupt())?], hangup))
    }

    async fn next(&mut self) {
        let Signals([terminate, interrupt], hangup) = self;
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
            Some(()) = async { hangup.as_mut()?.recv().await } => {}
        }
    }

    /// Asks the tables to stop at the first signal, and returns at the second.
    async fn stop_twice(&mut self, stop: &watch::Sender<bool>) {
        self.next().await;
        tracing::info!("committing and shutting down; press Ctrl-C again to exit immediately");
        stop.send_replace(true);
        let repetitions = async {
            loop {
                self.next().await;
            }
        };
        let _ = tokio::time::timeout(SAME_SIGNAL, repetitions).await;
        self.next().await;
    }
}

/// Whether the parent process has made this process ignore a signal.
fn is_ignored(kind: SignalKind) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or(0);
    mask >> (kind.as_raw_value() - 1) & 1 == 1
}
