//! `caudal backup verify`.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use caudal_transfer::backup::{self, Backup, Verified};
use serde::Serialize;

use crate::bench::Progress;
use crate::context::{Context, print, tell};
use crate::counted::counted;
use crate::failure::{Code, Failure};
use crate::values::show_size;

const EXAMPLES: &str = "Examples:
  caudal backup verify /backups/prod
  caudal backup verify /backups/prod --run 12";

/// Read a backup and check all its checksums; needs no broker
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// The backup: a directory, or an s3://, gs:// or az:// URL
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// Check only the files of this run [default: all runs]
    #[arg(long, value_name = "N")]
    run: Option<u64>,
}

#[derive(Serialize)]
struct Document<'a> {
    runs: u64,
    files: u64,
    bytes: u64,
    records: u64,
    problems: &'a [String],
    incomplete_runs: &'a [u64],
    warnings: &'a [String],
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let (backup, records) =
        (Backup::open(&super::locate(context, &args.directory)?)?, Arc::new(AtomicU64::new(0)));
    let progress = Progress::start(context, "verified", Arc::clone(&records));
    let Verified { runs, files, bytes, problems, incomplete_runs, is_incomplete, mut warnings } =
        backup::verify(&backup, args.run, &records).await?;
    drop(progress);
    if let [_, next, earlier @ ..] = &incomplete_runs[..] {
        let runs = counted(earlier.len() as u64 + 1, "earlier run");
        warnings.push(format!("records or positions are also missing from {runs}: see `caudal backup list`, and pass --run {next} for details"));
    }
    super::warn(&warnings);
    let problems: Vec<String> = problems.iter().map(ToString::to_string).collect();
    let records = records.load(Ordering::Relaxed);
    if context.json {
        let (problems, incomplete_runs, warnings) = (&problems, &incomplete_runs, &warnings);
        context.print_json(&Document { runs, files, bytes, records, problems, incomplete_runs, warnings })?;
    } else if problems.is_empty() {
        let [runs, files, records] = [(runs, "run"), (files, "data file"), (records, "record")]
            .map(|(count, noun)| counted(count, noun));
        let verdict = if is_incomplete { "incomplete" } else { "intact" };
        print(format!("{verdict}: {runs}, {files}, {records}, {}\n", show_size(bytes)).as_bytes())?;
    } else {
        problems.iter().for_each(|problem| tell(problem));
    }
    if problems.is_empty() && is_incomplete {
        let message = format!(
            "no file is damaged, but run {} is incomplete: see the warnings above, and add another run",
            incomplete_runs[0]
        );
        return Err(Failure::new(Code::Partly, message));
    }
    if problems.is_empty() {
        return Ok(());
    }
    Err(Failure::refused(format!(
        "{} is damaged: replace these files from another copy, or delete them and run `caudal backup create`, \
         which copies again what the cluster still has",
        args.directory.display()
    )))
}
