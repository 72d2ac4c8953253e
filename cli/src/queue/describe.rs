//! `caudal queue describe`.

use std::collections::BTreeMap;

use caudal_client::administration::queues::{
    QueueDescription, QueueHolder, QueueOwner, QueuePartition, QueueTotals,
};
use caudal_proto::delay::waiting_topic;
use serde::Serialize;

use super::document::{Finding, Summary, number, or_dash};
use crate::context::{Context, print};
use crate::failure::{Code, Failure};
use crate::table::Table;
use crate::values::show_duration;

const EXAMPLES: &str = "Examples:
  caudal queue describe jobs
  caudal queue describe jobs --json";

/// Show a queue's counters, settings, partitions and receivers
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// The queue
    #[arg(value_name = "QUEUE")]
    name: String,
}

#[derive(Serialize)]
struct Document {
    #[serde(flatten)]
    summary: Summary,
    owner: Option<String>,
    push_host: Option<String>,
    totals: BTreeMap<&'static str, u64>,
    partitions: Vec<Partition>,
    receivers: Vec<Receiver>,
    findings: Vec<Finding>,
}

#[derive(Serialize)]
struct Partition {
    topic: String,
    partition: i32,
    start_offset: i64,
    end_offset: Option<i64>,
    lag: Option<i64>,
}

#[derive(Serialize)]
struct Receiver {
    receiver: String,
    records: u64,
    held_ms: u64,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let description = admin.describe_queue(&args.name).await?;
    let summary = Summary::new(&description);
    let is_complete = description.lag.is_some() || description.partitions.iter().all(|it| it.lag.is_some());
    if context.json {
        context.print_json(&document(description, summary))?;
    } else {
        print(
            tables(&description, summary).iter().map(Table::render).collect::<Vec<_>>().join("\n").as_bytes(),
        )?;
        for finding in &description.findings {
            // If a leader has not responded, the error says why the lag is unknown.
            if finding.is_problem || (finding.kind == "lag_unknown" && is_complete) {
                context.note(&finding.message);
            }
        }
    }
    if !is_complete {
        return Err(Failure::new(
            Code::Partly,
            "the lag is unknown because a partition's leader did not respond: see `caudal cluster health`",
        ));
    }
    Ok(())
}

fn totals(totals: QueueTotals) -> [(&'static str, u64); 7] {
    [
        ("delivered", totals.delivered),
        ("accepted", totals.accepted),
        ("released", totals.released),
        ("expired", totals.expired),
        ("dead_lettered", totals.dead_lettered),
        ("dropped", totals.dropped),
        ("removed", totals.removed),
    ]
}

fn document(description: QueueDescription, summary: Summary) -> Document {
    let partition = |QueuePartition { topic, partition, start_offset, end_offset, lag, .. }| Partition {
        topic,
        partition,
        start_offset,
        end_offset,
        lag,
    };
    let receiver = |QueueHolder { receiver, records, held_ms, .. }| Receiver { receiver, records, held_ms };
    Document {
        summary,
        push_host: description.owner.as_ref().and_then(|owner| owner.push_host.clone()),
        owner: description.owner.map(|owner| owner.name),
        totals: totals(description.totals).into(),
        partitions: description.partitions.into_iter().map(partition).collect(),
        receivers: description.receivers.into_iter().map(receiver).collect(),
        findings: description.findings.into_iter().map(Finding::new).collect(),
    }
}

fn tables(description: &QueueDescription, summary: Summary) -> Vec<Table> {
    let mut facts = Table::facts();
    for (name, value) in Summary::COLUMNS.into_iter().zip(summary.cells()) {
        facts.row([name.to_owned(), value]);
    }
    for (name, value) in summary.delay_cells() {
        facts.row([name.to_owned(), value]);
    }
    // The counters and the waiting topic of a forwarding queue show its internal moves, which only --json includes.
    let waiting = summary.forwarding.is_some().then(|| waiting_topic(&description.queue.name));
    if let Some(QueueOwner { name, push_host, .. }) = description.owner.clone() {
        facts.row(["owner".to_owned(), name]);
        if let Some(host) = push_host {
            facts.row(["push host".to_owned(), host]);
        }
    }
    let totals = totals(description.totals);
    let mut counters = Table::new(&totals.map(|(name, _)| name));
    counters.row(totals.map(|(_, count)| count.to_string()));
    let mut settings = Table::new(&["setting", "value", "source"]);
    for (key, value) in summary.definition.settings {
        let source = if description.queue.settings.contains_key(&key) { "queue" } else { "default" };
        settings.row([key, or_dash(value), source.to_owned()]);
    }
    let mut partitions = Table::new(&["topic", "partition", "start", "end", "lag"]).right(&[1, 2, 3, 4]);
    for QueuePartition { topic, partition, start_offset, end_offset, lag, .. } in &description.partitions {
        if Some(topic) == waiting.as_ref() {
            continue;
        }
        partitions.row([
            topic.clone(),
            partition.to_string(),
            start_offset.to_string(),
            number(*end_offset),
            number(*lag),
        ]);
    }
    let mut receivers = Table::new(&["receiver", "records", "held"]).right(&[1, 2]);
    for holder in &description.receivers {
        let held = show_duration(i64::try_from(holder.held_ms).unwrap_or(i64::MAX));
        receivers.row([holder.receiver.clone(), holder.records.to_string(), held]);
    }
    let mut tables = vec![facts];
    tables.extend(waiting.is_none().then_some(counters));
    tables.extend([settings, partitions]);
    tables.extend((!description.receivers.is_empty()).then_some(receivers));
    tables
}
