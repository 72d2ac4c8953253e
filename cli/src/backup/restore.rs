//! `caudal backup restore`.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use caudal_transfer::backup::{Backup, History, Queues, Restore, RestoreOptions, Summary, Until};
use serde::Serialize;

use super::{Selection, warn};
use crate::bench::Progress;
use crate::confirm::confirm_async;
use crate::context::Context;
use crate::counted::counted;
use crate::failure::{Code, Failure};
use crate::table::Table;
use crate::values::{Time, show_size, show_time};
use crate::{clock, glob};

const EXAMPLES: &str = "Examples:
  caudal backup restore /backups/prod --dry-run
  caudal backup restore /backups/prod
  caudal backup restore /backups/prod --topic orders --as orders-old --until 2026-11-01T12:00:00Z";

/// Every secured cluster has its own, so it is restored only if it is selected.
const AUDIT_TOPIC: &str = "__audit";

/// Restore a backup with its original offsets; never overwrites a topic, and resumes if it was interrupted
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// The backup: a directory, or an s3://, gs:// or az:// URL
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    #[command(flatten)]
    selection: Selection,
    /// Restore a single topic under this name
    #[arg(long = "as", value_name = "NAME", requires = "topics")]
    new_name: Option<String>,
    /// Restore this run [default: the latest]
    #[arg(long, value_name = "N")]
    run: Option<u64>,
    /// Restore the records, settings and positions of this time
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    until: Option<Time>,
    /// The replication factor [default: the original one]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
    replicas: Option<i32>,
    /// Enable tiered storage, with the same local retention, for the topics that had it
    #[arg(long)]
    tiered_storage: bool,
    /// Do not restore the queues of the topics
    #[arg(long)]
    no_queues: bool,
    /// Do not restore users and ACLs; implied by --topic
    #[arg(long)]
    no_users: bool,
    /// Do not restore schemas and validation settings
    #[arg(long)]
    no_schemas: bool,
    /// Leave topics that already exist as they are, instead of failing
    #[arg(long)]
    skip_existing: bool,
    /// Leave this many offsets unused after the backup's end, so that the offsets of lost records are not reused
    #[arg(long, value_name = "N", default_value_t = 1_000_000)]
    skip_offsets: u32,
    /// Show what would be restored without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Do not ask before bringing back deleted users and ACLs
    #[arg(long)]
    yes: bool,
}

#[derive(Serialize)]
struct Document<'a> {
    dry_run: bool,
    run: u64,
    #[serde(flatten)]
    summary: &'a Summary,
    restored_records: u64,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let backup = Backup::open(&super::locate(context, &args.directory)?)?;
    let now_ms = clock::wall_ms();
    let until = args.until.map(|time| Until { time_ms: time.resolve(now_ms), now_ms });
    let history = History::read(&backup, args.run, until)?;
    let options = RestoreOptions {
        topics: topics(&backup, &history, &args)?,
        all_topics: args.selection.topics.is_empty(),
        replicas: args.replicas,
        tiered_storage: args.tiered_storage,
        queues: match (args.no_queues, args.selection.topics.is_empty()) {
            (true, _) => Queues::None,
            (false, true) => Queues::All,
            (false, false) => Queues::OfTopics,
        },
        users: !args.no_users && args.selection.topics.is_empty(),
        schemas: !args.no_schemas,
        skip_existing: args.skip_existing,
        skip_offsets: args.skip_offsets,
    };
    let client = context.connect().await?;
    let restore = Restore::plan(&client, &backup, &history, &options).await?;
    let (summary, records) = (&mut restore.summary().clone(), Arc::new(AtomicU64::new(0)));
    summary.warnings.extend(coverage(&backup, &history, &args.selection));
    warn(&summary.warnings);
    if !args.dry_run {
        if !restore.revived().is_empty() {
            confirm_async("bring back these users and ACLs", args.yes).await?;
        }
        let _progress = Progress::start(context, "restored", Arc::clone(&records));
        let unfinished =
            |error| Failure::from(error).about("the restore is unfinished; run it again to resume");
        restore.run(&records).await.map_err(unfinished)?;
        let blocked = crate::queue::owners::warnings(&client.admin(), &summary.queues).await;
        warn(&blocked);
        summary.warnings.extend(blocked);
    }
    let (dry_run, run, restored_records) = (args.dry_run, history.run(), records.load(Ordering::Relaxed));
    report(context, &Document { dry_run, run, summary, restored_records })?;
    if !summary.incomplete {
        return Ok(());
    }

    let done = if dry_run { "would be restored" } else { "was restored" };
    let message =
        format!("all that the backup has {done}, but its run is incomplete: see the warnings above");
    Err(Failure::new(Code::Partly, message))
}

fn report(context: &Context, document: &Document<'_>) -> Result<(), Failure> {
    if context.json {
        return context.print_json(document);
    }

    let &Document { dry_run, run, summary, restored_records } = document;
    context.print_table(&table(summary))?;
    if summary.schemas > 0 {
        let verb = if dry_run { "would restore" } else { "restored" };
        context.note(&format!("{verb} {}", counted(summary.schemas.into(), "schema")));
    }
    let [topics, queues, users, acls] = [
        (summary.topics.len(), "topic"),
        (summary.queues.len(), "queue"),
        (summary.users, "user"),
        (summary.acls, "ACL"),
    ]
    .map(|(count, noun)| counted(count as u64, noun));
    context.note(&match dry_run {
        true => format!("would restore {topics}, {queues}, {users} and {acls} from run {run}"),
        false => format!(
            "restored {topics}, {}, {queues}, {users} and {acls} from run {run}",
            counted(restored_records, "record")
        ),
    });
    Ok(())
}

/// Warnings about the time and the topics that the chosen runs do not cover.
fn coverage(backup: &Backup, history: &History, selection: &Selection) -> Vec<String> {
    let mut warnings = Vec::from_iter(history.first_run_if_later().map(|first| {
        format!("that time is before the oldest run: run {} began at {}", first.run, show_time(first.time_ms))
    }));
    if selection.topics.is_empty() || selection.topics.iter().any(|pattern| pattern.contains(['*', '?'])) {
        for (name, run) in history.omitted(backup) {
            let any = |patterns: &[String]| patterns.iter().any(|pattern| glob::matches(pattern, &name));
            if (any(&selection.topics) || (selection.topics.is_empty() && name != AUDIT_TOPIC))
                && !any(&selection.exclude)
            {
                warnings.push(format!(
                    "topic {name:?} is not restored: pass --run {run}, the last run that has it"
                ));
            }
        }
    }
    warnings
}

/// The selected topics, with their new names.
fn topics(backup: &Backup, history: &History, args: &Args) -> Result<BTreeMap<String, String>, Failure> {
    let mut names = args.selection.apply(history.topic_names()).map_err(|pattern| {
        // The topic may have been deleted before this run.
        let runs = backup.runs().unwrap_or_default().into_iter().rev();
        let mut manifests = runs.filter_map(|run| backup.manifest(Some(run)).ok());
        let other = manifests.find(|it| it.topics.iter().any(|topic| glob::matches(pattern, &topic.name)));
        let advice = other.map_or("--dry-run without --topic lists them".to_owned(), |it| {
            format!("pass --run {}, the latest run that has one", it.run)
        });
        Failure::refused(format!("no topic of run {} matches {pattern:?}: {advice}", history.run()))
    })?;
    names.retain(|name| name != AUDIT_TOPIC || !args.selection.topics.is_empty());
    if args.new_name.is_some() && names.len() != 1 {
        return Err(Failure::usage(format!(
            "--as needs exactly one topic, but {} are selected",
            names.len()
        )));
    }
    Ok(names.into_iter().map(|name| (name.clone(), args.new_name.clone().unwrap_or(name))).collect())
}

fn table(summary: &Summary) -> Table {
    let mut table = Table::new(&["topic", "partitions", "replicas", "groups", "size"]).right(&[1, 2, 3, 4]);
    for topic in &summary.topics {
        table.row([
            topic.name.clone(),
            topic.partitions.to_string(),
            topic.replicas.to_string(),
            topic.groups.to_string(),
            show_size(topic.bytes),
        ]);
    }
    table
}
