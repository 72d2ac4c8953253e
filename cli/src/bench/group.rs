//! `caudal bench group`: keyed records at a fixed rate, consumed by a consumer group.
//!
//! `schedule` numbers the records and says when each is due, `writer` sends them, and `reader` consumes and verifies them.

mod reader;
mod schedule;
mod writer;

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use caudal_client::ClientBuilder;
use clap::value_parser;
use serde::Serialize;
use tokio::task::JoinSet;

use super::payload::{Pool, draw_run};
use super::progress::Progress;
use super::report::{Latencies, Report};
use super::topic::{BenchTopic, TopicSpec};
use crate::context::{Context, print};
use crate::failure::Failure;
use crate::threads;
use crate::values::{Pair, Rate, config_pair, parse_duration, parse_size};
use reader::Ledger;
use schedule::Schedule;

const EXAMPLES: &str = "Examples:
  caudal bench group --replicas 3 --rate 100k/s
  caudal bench group --size 1KiB --rate 50k/s --linger 10ms --p99-limit 50ms
  caudal bench group --backlog 1000000 --output json";

/// How often the threads of a run check each other's progress.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// Measure end-to-end latency of keyed records through many partitions and a consumer group
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// Number of partitions of the temporary topic
    #[arg(short, long, value_name = "N", default_value_t = 16, value_parser = value_parser!(i32).range(1..))]
    partitions: i32,
    /// Replication factor of the temporary topic
    #[arg(short, long, value_name = "N")]
    replicas: Option<i32>,
    /// Set a configuration value on the temporary topic
    #[arg(short, long = "config", value_name = "KEY=VALUE", value_parser = config_pair)]
    configs: Vec<Pair>,
    /// Size of each value, at least 24 bytes; half of the bytes are random
    #[arg(long, value_name = "SIZE", default_value = "100", value_parser = parse_size)]
    size: u64,
    /// Number of distinct keys
    #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = value_parser!(u64).range(1..))]
    keys: u64,
    /// Records per second, such as 1000/s or 50k/s
    #[arg(long, value_name = "RATE", default_value = "10k/s")]
    rate: Rate,
    /// Duration of the measurement
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = parse_duration)]
    duration: Duration,
    /// How long to send at the same rate before the measurement
    #[arg(long, value_name = "DURATION", default_value = "1s", value_parser = parse_duration)]
    warm_up: Duration,
    /// How long a batch waits for more records
    #[arg(long, value_name = "DURATION", default_value = "1ms", value_parser = parse_duration)]
    linger: Duration,
    /// Number of group members; each has its own connections and thread
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = value_parser!(u16).range(1..=256))]
    consumers: u16,
    /// Produce this many records first; another consumer reads from the start during the measurement
    #[arg(long, value_name = "N", default_value_t = 0)]
    backlog: u32,
    /// Stop as soon as the p99 of the whole run is certain to exceed this
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    p99_limit: Option<Duration>,
}

/// The state that the threads of a run share.
struct Run {
    args: Args,
    client: ClientBuilder,
    /// The name of both the topic and the group.
    name: String,
    pool: Pool,
    schedule: Schedule,
    /// When the warm-up started. Scheduled times are relative to it.
    origin: OnceLock<Instant>,
    /// The number of partitions of each member.
    assigned: Vec<AtomicUsize>,
    group: Ledger,
    catch_up: Ledger,
    caught_up_after: OnceLock<Duration>,
    /// Measured records whose latency exceeded `--p99-limit`.
    late: AtomicU64,
    stopped: AtomicBool,
}

#[derive(Serialize)]
struct Document {
    #[serde(flatten)]
    report: Report,
    scheduled: u64,
    started_ms: i64,
    catch_up_seconds: Option<f64>,
}

type Readers = JoinSet<Result<Latencies, Failure>>;

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let unscheduled = u64::from(args.partitions.unsigned_abs()) + u64::from(args.backlog);
    let schedule = Schedule::new(args.rate, unscheduled, args.warm_up, args.duration)?;
    let pool = Pool::new(draw_run()?, args.size)?;
    let admin = context.connect().await?.admin();
    let spec = TopicSpec {
        partitions: Some(args.partitions),
        replicas: args.replicas,
        configs: args.configs.clone(),
    };
    let topic = BenchTopic::prepare(context, None, spec, pool.run()).await?;
    let run = Arc::new(Run {
        client: context.client.clone(),
        name: topic.name.clone(),
        pool,
        schedule,
        origin: OnceLock::new(),
        assigned: (0..args.consumers).map(|_| AtomicUsize::new(0)).collect(),
        group: Ledger::new(args.partitions),
        catch_up: Ledger::new(args.partitions),
        caught_up_after: OnceLock::new(),
        late: AtomicU64::new(0),
        stopped: AtomicBool::new(false),
        args,
    });
    let mut readers = Readers::new();
    let result = topic.with(measure(context, &run, &mut readers)).await;
    // After a failure or Ctrl-C the members are still running, and a group with members cannot be deleted.
    run.stopped.store(true, Relaxed);
    while readers.join_next().await.is_some() {}
    let deleted = admin.delete_groups(&[&run.name], false).await;
    let document = result?;
    for (_, response) in deleted? {
        match response {
            Err(error) if error.kind() != caudal_client::ErrorKind::NotFound => return Err(error.into()),
            _ => {}
        }
    }
    if context.json { context.print_json(&document) } else { print_text(context, &run, &document) }
}

async fn measure(context: &Context, run: &Arc<Run>, readers: &mut Readers) -> Result<Document, Failure> {
    for number in 0..run.assigned.len() {
        let run = run.clone();
        let member = threads::spawn(format!("consumer-{number}"), move || reader::member(run, number))?;
        readers.spawn(member.result());
    }
    if run.args.backlog > 0 {
        let run = run.clone();
        readers.spawn(threads::spawn("catch-up".to_owned(), move || reader::catch_up(run))?.result());
    }
    let _progress = Progress::start(context, "measuring latency", run.group.records.clone());
    let shared = run.clone();
    let writer = threads::spawn("producer-0".to_owned(), move || writer::write(shared))?;
    let written = tokio::select! {
        written = writer.result() => written?,
        Some(Ok(Err(failure))) = readers.join_next() => return Err(failure),
    };
    run.stopped.store(true, Relaxed);
    let mut latencies = Latencies::new()?;
    for reader in std::mem::take(readers).join_all().await {
        latencies.merge(&reader?);
    }
    let (records, bytes) = (written.records, written.records.saturating_mul(run.args.size));
    let report = Report::new("group", &run.name, records, bytes, written.elapsed, &latencies);
    Ok(Document {
        report: report.verified(Some(latencies.count())),
        scheduled: run.schedule.measured_records(),
        started_ms: written.started_ms,
        catch_up_seconds: run.caught_up_after.get().map(Duration::as_secs_f64),
    })
}

fn print_text(context: &Context, run: &Run, document: &Document) -> Result<(), Failure> {
    document.report.print(context)?;
    let unsent = run.schedule.end.saturating_sub(run.group.records.load(Relaxed)).min(document.scheduled);
    if unsent > 0 {
        let total = document.scheduled;
        print(
            format!("\nThe rate was not sustained: {unsent} of {total} records were not sent.\n").as_bytes(),
        )?;
    }
    match document.catch_up_seconds {
        Some(seconds) => print(format!("\nThe extra consumer caught up after {seconds:.2} s.\n").as_bytes()),
        None if run.args.backlog > 0 => print(b"\nThe extra consumer did not catch up during the run.\n"),
        None => Ok(()),
    }
}
