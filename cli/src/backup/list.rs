//! `caudal backup list`.

use std::io::ErrorKind;
use std::path::PathBuf;

use caudal_transfer::backup::{Backup, Error, Manifest};
use serde::Serialize;

use crate::context::Context;
use crate::failure::Failure;
use crate::table::Table;
use crate::values::{show_size, show_time};

const EXAMPLES: &str = "Examples:
  caudal backup list /backups/prod";

/// List the runs of a backup; needs no broker
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// The backup: a directory, or an s3://, gs:// or az:// URL
    #[arg(value_name = "DIR")]
    directory: PathBuf,
}

#[derive(Serialize)]
struct Document {
    runs: Vec<Run>,
}

/// The summary of a manifest.
#[derive(Serialize)]
pub(super) struct Run {
    run: u64,
    time_ms: i64,
    cluster_id: String,
    topics: usize,
    groups: usize,
    queues: usize,
    users: Option<usize>,
    schemas: usize,
    bytes: u64,
    incomplete: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    no_records: bool,
}

impl Run {
    pub(super) fn of(manifest: &Manifest) -> Run {
        Run {
            run: manifest.run,
            time_ms: manifest.time_ms,
            cluster_id: manifest.cluster_id.clone(),
            topics: manifest.topics.len(),
            groups: manifest.groups(),
            queues: manifest.queues(),
            users: manifest.users(),
            schemas: manifest.schemas(),
            bytes: manifest.bytes(),
            incomplete: manifest.is_incomplete(),
            no_records: manifest.no_records,
        }
    }
}

pub(super) fn run(context: &Context, args: &Args) -> Result<(), Failure> {
    let backup = Backup::open(&super::locate(context, &args.directory)?)?;
    // A damaged manifest must not hide the runs that can still be restored.
    let (mut runs, mut outcome) = (Vec::new(), Ok(()));
    for run in backup.runs()? {
        match backup.manifest(Some(run)) {
            Ok(manifest) => runs.push(Run::of(&manifest)),
            // It has been pruned since the listing.
            Err(Error::UnknownRun { .. }) => {}
            Err(Error::Read { path, cause }) if cause.kind() == ErrorKind::NotConnected => {
                return Err(Error::Read { path, cause }.into());
            }
            Err(error) => outcome = Err(error.into()),
        }
    }
    if context.json {
        context.print_json(&Document { runs })?
    } else {
        context.print_table(&table(&runs))?
    }
    outcome
}

pub(super) fn table(runs: &[Run]) -> Table {
    let mut table = Table::new(&["run", "time", "topics", "groups", "queues", "users", "size", "note"])
        .right(&[0, 2, 3, 4, 5, 6]);
    for run in runs {
        table.row([
            run.run.to_string(),
            show_time(run.time_ms),
            run.topics.to_string(),
            run.groups.to_string(),
            run.queues.to_string(),
            run.users.map_or("-".to_owned(), |users| users.to_string()),
            if run.no_records { "no records".to_owned() } else { show_size(run.bytes) },
            if run.incomplete { "incomplete" } else { "-" }.to_owned(),
        ]);
    }
    table
}
