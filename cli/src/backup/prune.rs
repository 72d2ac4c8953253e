//! `caudal backup prune`.

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use caudal_transfer::backup::{self, Error, PruneOptions, Pruned};
use serde::Serialize;

use crate::clock;
use crate::confirm::confirm;
use crate::context::{Context, print};
use crate::counted::counted;
use crate::failure::Failure;
use crate::values::{parse_duration, show_size};

const EXAMPLES: &str = "Examples:
  caudal backup prune /backups/prod --keep-runs 24 --dry-run
  caudal backup prune /backups/prod --older-than 30d --keep-runs 7";

/// Remove old runs and the files that only they need; always keeps the latest run, and needs no broker
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES, group = clap::ArgGroup::new("rule").required(true).multiple(true))]
pub(crate) struct Args {
    /// The backup: a directory, or an s3://, gs:// or az:// URL
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// Keep the latest N runs, whatever their age
    #[arg(long, value_name = "N", group = "rule")]
    keep_runs: Option<NonZeroUsize>,
    /// Remove only runs that began longer ago than this
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, group = "rule")]
    older_than: Option<Duration>,
    /// Show what would be removed without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Do not ask before removing the last copy of a topic; --older-than implies this
    #[arg(long)]
    yes: bool,
}

#[derive(Serialize)]
struct Document<'a> {
    dry_run: bool,
    #[serde(flatten)]
    pruned: &'a Pruned,
}

pub(super) fn run(context: &Context, args: &Args) -> Result<(), Failure> {
    let age_ms = args.older_than.map(|age| i64::try_from(age.as_millis()).unwrap_or(i64::MAX));
    let options = PruneOptions {
        keep_runs: args.keep_runs.map_or(1, NonZeroUsize::get),
        before_ms: age_ms.map(|age_ms| clock::wall_ms().saturating_sub(age_ms)),
        removes_topics: args.yes || args.older_than.is_some(),
        dry_run: args.dry_run,
    };
    let root = super::locate(context, &args.directory)?;
    let pruned = match backup::prune(&root, &options) {
        // The backup is not locked during the question, so that scheduled runs continue.
        Err(Error::LastCopies { topics }) => {
            let topics = topics.join(", ");
            confirm(&format!("remove the last copy of the topics that no kept run has ({topics})"), false)?;
            backup::prune(&root, &PruneOptions { removes_topics: true, ..options })?
        }
        pruned => pruned?,
    };

    let last_copy =
        |name: &String| format!("no kept run has topic {name:?}, so pruning removes its only copy");
    super::warn(&Vec::from_iter(pruned.removed_topics.iter().map(last_copy)));
    if context.json {
        return context.print_json(&Document { dry_run: args.dry_run, pruned: &pruned });
    }
    let (remove, keep) = if args.dry_run { ("would remove", "would keep") } else { ("removed", "kept") };
    let (removed, kept) = (show_runs(&pruned.removed_runs), show_runs(&pruned.kept_runs));
    let (files, size) = (counted(pruned.files, "file"), show_size(pruned.bytes));
    print(format!("{remove} {removed} ({files}, {size}); {keep} {kept}\n").as_bytes())
}

fn show_runs(runs: &[u64]) -> String {
    match runs {
        [] => "no run".to_owned(),
        [run] => format!("run {run}"),
        [first, .., last] => format!("runs {first} to {last}"),
    }
}
