//! `caudal bench queue`: how fast workers drain a backlog when every record is acknowledged.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use caudal_client::{Client, NewRecord, QueueReceiver, Record};
use clap::value_parser;
use serde::Serialize;
use tokio::task::{JoinSet, LocalSet};

use super::payload::{Pool, draw_run};
use super::progress::Progress;
use super::read_back::SeenRecords;
use super::report::{Latencies, Report};
use super::topic::{BenchTopic, TopicSpec};
use crate::clock;
use crate::context::{Context, print};
use crate::failure::Failure;
use crate::values::parse_size;

const EXAMPLES: &str = "Examples:
  caudal bench queue
  caudal bench queue --workers 100 --keys 1000
  caudal bench queue --one-at-a-time --json";

/// After this time without a record, the benchmark checks whether any are left.
const IDLE_CHECK: Duration = Duration::from_secs(1);

/// Measure how fast a temporary queue delivers a backlog, with every record acknowledged
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// Receive the existing records of this topic [default: fill a temporary topic]
    #[arg(long, value_name = "TOPIC", conflicts_with_all = ["partitions", "replicas"])]
    topic: Option<String>,
    /// Partitions of the temporary topic [default: 1]
    #[arg(short, long, value_name = "N")]
    partitions: Option<i32>,
    /// Replication factor of the temporary topic
    #[arg(short, long, value_name = "N")]
    replicas: Option<i32>,
    /// Size of each value, at least 24 bytes
    #[arg(long, value_name = "SIZE", default_value = "100", value_parser = parse_size)]
    size: u64,
    /// Number of records [default: 1000000, or 2000 with --one-at-a-time]
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    records: Option<u32>,
    /// Number of receivers, each with its own connection
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = value_parser!(u32).range(1..=1000))]
    workers: u32,
    /// Order by key, and fill the temporary topic with this many keys
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..))]
    keys: Option<u64>,
    /// Lease one record, and wait until its acknowledgement is confirmed before leasing the next
    #[arg(long)]
    one_at_a_time: bool,
    /// Hold one additional record, the first, for the whole run
    #[arg(long, conflicts_with = "keys")]
    hold: bool,
}

impl Args {
    fn records(&self) -> u64 {
        self.records.unwrap_or(if self.one_at_a_time { 2000 } else { 1_000_000 }).into()
    }

    fn backlog(&self) -> u64 {
        self.records() + u64::from(self.hold)
    }
}

#[derive(Serialize)]
struct Document {
    #[serde(flatten)]
    report: Report,
    workers_with_records: usize,
    longest_pause_ms: u128,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let run = draw_run()?;
    let pool = Pool::new(run, args.size)?;
    let client = context.connect().await?;
    let spec = TopicSpec { partitions: args.partitions, replicas: args.replicas, ..TopicSpec::default() };
    let topic = BenchTopic::prepare(context, args.topic.as_deref(), spec, run).await?;
    let queue = format!("caudal-bench-{run:08x}");
    let benchmark = async {
        let order = if args.keys.is_some() { "key" } else { "none" };
        client
            .admin()
            .new_queue(&queue)
            .topic(&topic.name)
            .setting("order", order)
            .drop_failed()
            .allow_compacted()
            .create()
            .await?;
        if args.topic.is_none() {
            fill(&client, &args, &topic.name, &pool).await?;
        }
        LocalSet::new().run_until(measure(context, &client, &args, (&queue, &topic.name), pool)).await
    };
    let result = topic.with(benchmark).await;
    let deleted = client.admin().delete_queue(&queue, false).await;
    let document = result?;
    deleted?;
    if context.json {
        return context.print_json(&document);
    }
    let Document { report, workers_with_records: busy, longest_pause_ms: pause } = document;
    report.print(context)?;
    print(
        format!("\n{busy} of {} workers received records; the longest pause was {pause} ms\n", args.workers)
            .as_bytes(),
    )
}

/// Fails when the queue is empty before the target. Offsets cannot predict that: a topic may be compacted or have aborted records.
async fn detect_shortage(
    client: Client,
    queue: String,
    tally: Rc<RefCell<Tally>>,
    held: i64,
) -> Result<(), Failure> {
    loop {
        tokio::time::sleep(IDLE_CHECK).await;
        let is_idle = clock::now() - tally.borrow().last_at >= IDLE_CHECK && !tally.borrow().is_complete();
        if is_idle && client.admin().describe_queue(&queue).await.is_ok_and(|queue| queue.lag == Some(held)) {
            return Err(too_few_records());
        }
    }
}

fn too_few_records() -> Failure {
    Failure::refused("the topic has too few records: produce more, or lower --records")
}

async fn fill(client: &Client, args: &Args, topic: &str, pool: &Pool) -> Result<(), Failure> {
    let producer = client.producer().build().await?;
    let mut value = vec![0; pool.size()];
    for sequence in 0..args.backlog() {
        pool.fill(0, sequence, 0, &mut value);
        let key = args.keys.map(|keys| (sequence % keys).to_string());
        let mut record = NewRecord::to(topic).value(&value);
        record.key = key.as_deref().map(str::as_bytes);
        drop(producer.send(record).await?);
    }
    Ok(producer.close().await?)
}

async fn measure(
    context: &Context,
    client: &Client,
    args: &Args,
    (queue, topic): (&str, &str),
    pool: Pool,
) -> Result<Document, Failure> {
    let builder = client.queue_receiver(queue);
    let builder = if args.one_at_a_time { builder.prefetch(0) } else { builder };
    let _held = match args.hold {
        true => {
            let holder = builder.clone().build().await?;
            let first = tokio::time::timeout(context.config.request_timeout, holder.next()).await;
            Some(first.map_err(|_| too_few_records())??)
        }
        false => None,
    };
    let mut receivers = Vec::new();
    for _ in 0..args.workers {
        receivers.push(Rc::new(builder.clone().build().await?));
    }
    let (latencies, began) = (Latencies::new()?, clock::now());
    let tally = Rc::new(RefCell::new(Tally {
        records: Arc::default(),
        target: args.records(),
        bytes: 0,
        has_records: vec![false; receivers.len()],
        expected: args.topic.is_none().then(|| (pool, SeenRecords::new(1))),
        latencies,
        last_at: began,
        longest_pause: Duration::ZERO,
    }));
    let _progress = Progress::start(context, "receiving", tally.borrow().records.clone());
    let mut workers = JoinSet::new();
    for (worker, receiver) in receivers.iter().enumerate() {
        workers.spawn_local(work(worker, receiver.clone(), tally.clone(), args.one_at_a_time));
    }
    workers.spawn_local(detect_shortage(client.clone(), queue.to_owned(), tally.clone(), args.hold.into()));
    // The first task to return has failed, or has seen the last record.
    if let Some(result) = workers.join_next().await {
        result.map_err(|_| Failure::refused("internal error: a worker panicked"))??;
    }
    workers.shutdown().await;
    for receiver in &receivers {
        receiver.flush().await?;
    }
    let (took, tally) = (clock::now() - began, tally.borrow());
    let report = Report::new(
        "queue",
        topic,
        tally.records.load(Ordering::Relaxed),
        tally.bytes,
        took,
        &tally.latencies,
    );
    Ok(Document {
        report: report.verified(tally.expected.as_ref().map(|(_, seen)| seen.records)),
        workers_with_records: tally.has_records.iter().filter(|has_records| **has_records).count(),
        longest_pause_ms: tally.longest_pause.as_millis(),
    })
}

async fn work(
    worker: usize,
    receiver: Rc<QueueReceiver>,
    tally: Rc<RefCell<Tally>>,
    one_at_a_time: bool,
) -> Result<(), Failure> {
    let mut began = clock::now();
    while !tally.borrow().is_complete() {
        let message = receiver.next().await?;
        if tally.borrow().is_complete() {
            break;
        }
        tally.borrow_mut().count(worker, message.record())?;
        let confirmation = message.accept();
        if one_at_a_time {
            confirmation.await?;
        }
        began = tally.borrow_mut().time(began);
    }
    Ok(())
}

/// The results of all workers.
struct Tally {
    records: Arc<AtomicU64>,
    target: u64,
    bytes: u64,
    has_records: Vec<bool>,
    /// What this run has produced, and which of those records have arrived.
    expected: Option<(Pool, SeenRecords)>,
    latencies: Latencies,
    last_at: Instant,
    longest_pause: Duration,
}

impl Tally {
    fn is_complete(&self) -> bool {
        self.records.load(Ordering::Relaxed) == self.target
    }

    fn count(&mut self, worker: usize, record: &Record) -> Result<(), Failure> {
        let value = record.value.as_deref().unwrap_or_default();
        if let Some((pool, seen)) = &mut self.expected {
            let stamp = pool
                .check(value)
                .ok_or_else(|| Failure::refused("a received value differs from the produced value"))?;
            seen.mark(stamp, &[self.target + 1]).map_err(Failure::refused)?;
        }
        self.records.fetch_add(1, Ordering::Relaxed);
        self.bytes += value.len() as u64;
        self.has_records[worker] = true;
        Ok(())
    }

    /// Ends the cycle of a worker, and returns the time.
    fn time(&mut self, began: Instant) -> Instant {
        let now = clock::now();
        self.latencies.add(now - began, 1);
        self.longest_pause = self.longest_pause.max(now - self.last_at);
        self.last_at = now;
        now
    }
}
