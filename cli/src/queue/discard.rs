//! `caudal queue discard`.

use clap::ArgGroup;
use serde::Serialize;

use super::redrive::parse_letter;
use crate::confirm::confirm;
use crate::context::Context;
use crate::counted::counted;
use crate::failure::Failure;
use crate::table::Table;

const EXAMPLES: &str = "Examples:
  caudal queue discard jobs --letter 0@17
  caudal queue discard jobs --all --dry-run
  caudal queue discard jobs --all --yes";

/// Give up dead letters, so that they are no longer listed, counted or redriven
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES, group(ArgGroup::new("letters").required(true)))]
pub(crate) struct Args {
    /// The queue; the records stay in its dead letter topic
    #[arg(value_name = "QUEUE")]
    name: String,
    /// Discard this dead letter, as `caudal queue dead-letters` names it
    #[arg(long, group = "letters", value_name = "PARTITION@OFFSET", value_parser = parse_letter)]
    letter: Option<(i32, i64)>,
    /// Discard all dead letters, including the unverified ones that a redrive has skipped
    #[arg(long, group = "letters")]
    all: bool,
    /// Only count the dead letters that would be discarded
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation of --all
    #[arg(long)]
    yes: bool,
}

#[derive(Serialize)]
struct Document {
    dry_run: bool,
    name: String,
    dead_letter_topic: String,
    records: u64,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let Args { name, letter, all, dry_run, yes } = args;
    let admin = context.connect().await?.admin();
    let discarded = match letter {
        Some((partition, offset)) => admin.discard_dead_letter(&name, partition, offset, dry_run).await?,
        None if dry_run || yes => admin.discard_dead_letters(&name, dry_run).await?,
        None => {
            let preview = admin.discard_dead_letters(&name, true).await?;
            confirm(&format!("discard {} of queue {name}", counted(preview.records, "dead letter")), false)?;
            admin.discard_previewed(&preview).await?
        }
    };
    let records = discarded.records;
    let dead_letter_topic = discarded.dead_letter_topic;
    if context.json {
        context.print_json(&Document { dry_run, name, dead_letter_topic, records })?;
    } else {
        let status = if dry_run { "would be discarded" } else { "discarded" };
        let mut table = Table::new(&["queue", "from", "records", "status"]).right(&[2]);
        table.row([name, dead_letter_topic, records.to_string(), status.to_owned()]);
        context.print_table(&table)?;
    }
    if !all && records == 0 {
        context.note("this dead letter has already been redriven or discarded");
    }
    Ok(())
}
