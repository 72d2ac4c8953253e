//! `caudal queue redrive`.

use caudal_client::administration::queues::Redriven;
use serde::Serialize;

use crate::context::Context;
use crate::counted::counted;
use crate::failure::{Code, Failure};
use crate::table::Table;

const EXAMPLES: &str = "Examples:
  caudal queue redrive jobs --dry-run
  caudal queue redrive jobs
  caudal queue redrive jobs --letter 0@17";

/// Retry a queue's dead letters by copying them to the topic QUEUE.redriven, which only this queue reads
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// The queue; its Kafka share consumers must also subscribe to QUEUE.redriven
    #[arg(value_name = "QUEUE")]
    name: String,
    /// Retry only this dead letter, as `caudal queue dead-letters` names it; later runs omit it
    #[arg(long, value_name = "PARTITION@OFFSET", value_parser = parse_letter)]
    letter: Option<(i32, i64)>,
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

pub(super) fn parse_letter(text: &str) -> Result<(i32, i64), String> {
    let position = text.split_once('@').and_then(|(partition, offset)| {
        let partition = partition.parse::<i32>().ok().filter(|partition| *partition >= 0)?;
        let offset = offset.parse::<i64>().ok().filter(|offset| *offset >= 0)?;
        Some((partition, offset))
    });
    position.ok_or_else(|| {
        "expected a value of the column LETTER of `caudal queue dead-letters`, such as 0@17".to_owned()
    })
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let Args { name, letter, dry_run, unverified } = args;
    let admin = context.connect().await?.admin();
    let mut redrive = admin.redrive(&name).validate_only(dry_run).unverified(unverified);
    if let Some((partition, offset)) = letter {
        redrive = redrive.letter(partition, offset);
    }
    let Redriven { dead_letter_topic: topic, records, skipped, .. } = redrive.run().await?;
    if context.json {
        context.print_json(&Document { dry_run, name, dead_letter_topic: &topic, records, skipped })?;
    } else {
        let status = if dry_run { "would be redriven" } else { "redriven" };
        let mut table = Table::new(&["queue", "from", "records", "status"]).right(&[2]);
        table.row([name, topic.clone(), records.to_string(), status.to_owned()]);
        context.print_table(&table)?;
    }
    if letter.is_some() && records + skipped == 0 {
        context.note("this dead letter has already been redriven or discarded");
    }
    if skipped > 0 {
        let message = format!(
            "skipped {} with invalid headers, or without a matching record in the queue's topics: see \
             `caudal queue dead-letters`, and pass --unverified if the originals have been deleted",
            counted(skipped, "dead letter")
        );
        return Err(Failure::new(Code::Partly, message));
    }
    Ok(())
}
