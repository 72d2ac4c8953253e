//! `caudal topic trim`.

use std::collections::BTreeMap;
use std::time::Duration;

use caudal_client::administration::topics::{EachPartition, ListedOffset, TrimBefore, TrimmedPartition};
use caudal_client::{Admin, Isolation, Reason};
use caudal_display::topic_change::future_trim;
use serde::Serialize;
use tokio::time::timeout;

use super::guard::{self, Warnings};
use super::readers::Readers;
use crate::clock;
use crate::concurrency::concurrently;
use crate::context::Context;
use crate::counted::counted;
use crate::failure::Failure;
use crate::table::Table;
use crate::tally::{ErrorDocument, Tally};
use crate::values::Time;

const EXAMPLES: &str = "Examples:
  caudal topic trim flights -p 3 --before-offset 1000
  caudal topic trim flights --before-time -7d --dry-run
  caudal topic trim flights --before-time 2026-11-01T00:00:00Z --yes
  caudal topic trim flights --all";

/// A warning must not hold up the command.
const LOOKUP_PATIENCE: Duration = Duration::from_secs(5);

/// Delete a topic's oldest records by advancing the log start offset
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
#[command(group = clap::ArgGroup::new("before").required(true).args(["before_offset", "before_time", "all"]))]
pub(crate) struct Args {
    /// The topic
    #[arg(value_name = "NAME")]
    name: String,
    /// Trim only this partition [default: all]
    #[arg(short, long, value_name = "P", allow_negative_numbers = true)]
    partition: Option<i32>,
    /// Delete the records before this offset
    #[arg(long, value_name = "OFFSET", allow_negative_numbers = true)]
    before_offset: Option<i64>,
    /// Delete the records before the first one with this timestamp or a later one
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    before_time: Option<Time>,
    /// Delete all records, whatever their timestamps
    #[arg(long)]
    all: bool,
    /// Show what would be deleted without deleting it
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

#[derive(Serialize)]
struct Document<'a> {
    dry_run: bool,
    name: &'a str,
    partitions: Vec<PartitionDocument>,
    warnings: Vec<String>,
}

#[derive(Serialize)]
struct PartitionDocument {
    partition: i32,
    log_start_before: Option<i64>,
    log_start_after: Option<i64>,
    error: Option<ErrorDocument>,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let now_ms = clock::wall_ms();
    let before_ms = args.before_time.map(|time| time.resolve(now_ms));
    let before = match (args.before_offset, before_ms) {
        (Some(offset), _) => TrimBefore::Offset(offset),
        (None, Some(ms)) => TrimBefore::TimestampMs(ms),
        // If no record is as new as the time, a trim goes to the end of the partition.
        (None, None) => TrimBefore::TimestampMs(i64::MAX),
    };
    let admin = context.connect().await?.admin();
    let asks = !args.dry_run && !args.yes;
    let mut answers = admin.trim_topic(&args.name, args.partition, before, true).await?;
    check_policy(&answers)?;

    let readers = Readers::find(&admin, &[&args.name]).await;
    let mut warnings = Warnings::default();
    let starts = new_starts(&answers);
    warnings.add(&args.name, before_ms.and_then(|ms| future_trim(ms, now_ms)));
    warnings.add(&args.name, readers.of_trim(&args.name, &starts));
    warnings.add(&args.name, cut_transactions(&admin, &args.name, &starts).await);
    if asks || !context.quiet {
        warnings.print();
    }
    if asks {
        guard::ask(&admin, &[&args.name], &question(&args.name, &answers)).await?;
        answers = trim_as_planned(&admin, &args.name, answers).await;
    } else if !args.dry_run {
        answers = admin.trim_topic(&args.name, args.partition, before, false).await?;
    }
    let has_results = answers.iter().all(|(_, result)| result.is_ok());
    if args.before_time.is_some() && has_results && new_starts(&answers).is_empty() {
        context.note(
            "nothing to delete: no partition begins with a record from before that time; --all deletes records whatever \
             their timestamps",
        );
    }

    let mut tally = Tally::default();
    let partitions = answers.into_iter().map(|(partition, answer)| match tally.take(answer) {
        Ok(trimmed) => PartitionDocument {
            partition,
            log_start_before: Some(trimmed.log_start_before),
            log_start_after: Some(trimmed.log_start_after),
            error: None,
        },
        Err(error) => {
            PartitionDocument { partition, log_start_before: None, log_start_after: None, error: Some(error) }
        }
    });
    let document = Document {
        dry_run: args.dry_run,
        name: &args.name,
        partitions: partitions.collect(),
        warnings: warnings.take(&args.name),
    };
    if context.json {
        context.print_json(&document)?;
    } else {
        context.print_table(&table(&document))?;
    }
    tally.finish("partitions", "trimmed")
}

/// The new log start of each partition that loses records.
fn new_starts(results: &EachPartition<TrimmedPartition>) -> BTreeMap<i32, i64> {
    let mut starts = BTreeMap::new();
    for (partition, result) in results {
        if let Ok(trimmed) = result
            && trimmed.log_start_after > trimmed.log_start_before
        {
            starts.insert(*partition, trimmed.log_start_after);
        }
    }
    starts
}

/// A message if the new starts lie after the first record of a transaction that is still open.
async fn cut_transactions(admin: &Admin, topic: &str, starts: &BTreeMap<i32, i64>) -> Option<String> {
    if starts.is_empty() {
        return None;
    }
    let partitions: Vec<i32> = starts.keys().copied().collect();
    let lookup = admin.list_end_offsets(topic, &partitions, Isolation::Committed);
    for (partition, stable_end) in timeout(LOOKUP_PATIENCE, lookup).await.ok()?.ok()? {
        if let Ok(ListedOffset { offset: Some(offset), .. }) = stable_end
            && offset < starts[&partition]
        {
            return Some(format!(
                "partition {partition} of topic {topic} has an open transaction from offset {offset}: if it commits, consumers \
                 get only the records that it writes after the new start"
            ));
        }
    }
    None
}

/// Trims to the offsets that the user has confirmed, so that records which have arrived since then stay.
async fn trim_as_planned(
    admin: &Admin,
    topic: &str,
    plan: EachPartition<TrimmedPartition>,
) -> EachPartition<TrimmedPartition> {
    let mut requests = Vec::new();
    for (partition, planned) in plan {
        requests.push(async move {
            let Ok(trimmed) = &planned else { return vec![(partition, planned)] };
            let before = TrimBefore::Offset(trimmed.log_start_after);
            let response = admin.trim_topic(topic, Some(partition), before, false).await;
            response.unwrap_or_else(|error| vec![(partition, Err(error))])
        });
    }
    concurrently(requests).await.concat()
}

/// Fails with one error if the topic's cleanup policy made every partition reject the trim.
fn check_policy(results: &EachPartition<TrimmedPartition>) -> Result<(), Failure> {
    let mut reasons = results.iter().map(|(_, result)| result.as_ref().err()?.reason());
    match results.first() {
        Some((_, Err(error))) if reasons.all(|reason| reason == Some(Reason::DeleteNotInPolicy)) => {
            Err(error.clone().into())
        }
        _ => Ok(()),
    }
}

fn question(name: &str, plan: &EachPartition<TrimmedPartition>) -> String {
    let trimmed = plan.iter().filter_map(|(_, answer)| answer.as_ref().ok());
    let moved: Vec<_> = trimmed.filter(|p| p.log_start_after > p.log_start_before).collect();
    let offsets: i64 = moved.iter().map(|p| p.log_start_after - p.log_start_before).sum();
    let partitions = counted(moved.len() as u64, "partition");
    format!("delete {offsets} offsets from {partitions} of topic {name}")
}

fn table(document: &Document<'_>) -> Table {
    let after = if document.dry_run { "planned" } else { "log-start" };
    let mut table = Table::new(&["partition", "before", after]).right(&[0, 1, 2]);
    let number = |n: Option<i64>| n.map_or("-".to_owned(), |n| n.to_string());
    for p in &document.partitions {
        table.row([p.partition.to_string(), number(p.log_start_before), number(p.log_start_after)]);
    }
    table
}
