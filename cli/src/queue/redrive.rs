//! `caudal queue redrive`.

use caudal_client::Redriven;
use serde::Serialize;

use crate::context::Context;
use crate::counted::counted;
use crate::failure::{Code, Failure};
use crate::table::Table;

const EXAMPLES: &str = "Examples:
  caudal queue redrive jobs --dry-run
  caudal queue redrive jobs";

/// Retry a queue's dead letters by producing them to their source topics again
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// The queue; other queues skip the new records, but consumers of the topics see them
    #[arg(value_name = "QUEUE")]
    name: String,
    /// Only count the dead letters that have not been redriven yet
    #[arg(long)]
    dry_run: bool,
    /// Also retry dead letters that match no record of their source topic; any client that may write to the dead letter topic can forge these
    #[arg(long)]
    unverified: bool,
}

#[derive(Serialize)]
struct Document<'a> {
    dry_run: bool,
    name: String,
    dead_letter_topic: &'a str,
    records: u64,
    skipped: u64,
}

pub(super) async fn run(context: &Context, Args { name, dry_run, unverified }: Args) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let Redriven { dead_letter_topic: topic, records, skipped, .. } = match unverified {
        true => admin.redrive_queue_unverified(&name, dry_run).await?,
        false => admin.redrive_queue(&name, dry_run).await?,
    };
    if context.json {
        context.print_json(&Document { dry_run, name, dead_letter_topic: &topic, records, skipped })?;
    } else {
        let status = if dry_run { "would be redriven" } else { "redriven" };
        let mut table = Table::new(&["queue", "from", "records", "status"]).right(&[2]);
        table.row([name, topic.clone(), records.to_string(), status.to_owned()]);
        context.print_table(&table)?;
    }
    if skipped > 0 {
        let message = format!(
            "skipped {} with invalid headers, or without a matching record in the queue's topics: see \
             `caudal consume {topic} -e --json`, and pass --unverified if the originals have been deleted",
            counted(skipped, "dead letter")
        );
        return Err(Failure::new(Code::Partly, message));
    }
    Ok(())
}
