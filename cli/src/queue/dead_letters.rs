//! `caudal queue dead-letters`.

use caudal_client::administration::queues::DeadLetter;
use caudal_display::record::Document as RecordDocument;
use serde::Serialize;

use super::document::or_dash;
use crate::context::Context;
use crate::failure::Failure;
use crate::table::Table;
use crate::values::show_time;

const EXAMPLES: &str = "Examples:
  caudal queue dead-letters jobs
  caudal queue dead-letters jobs -n 1000 --json";

/// The characters that the table shows of the beginning and of the end of a long key.
const KEY_HEAD_CHARS: usize = 15;
const KEY_TAIL_CHARS: usize = 24;

/// Show the dead letters that have not been redriven, each with its worker's reason
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// The queue
    #[arg(value_name = "QUEUE")]
    name: String,
    /// Show at most this many
    #[arg(short = 'n', long = "count", value_name = "N", default_value_t = 100)]
    count: usize,
}

#[derive(Serialize)]
struct Document<'a> {
    name: &'a str,
    dead_letters: Vec<Letter<'a>>,
    has_more: bool,
}

#[derive(Serialize)]
struct Letter<'a> {
    topic: &'a str,
    partition: i32,
    offset: i64,
    delivery_count: u32,
    message: &'a str,
    reason: Option<&'a str>,
    record: RecordDocument<'a>,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let mut letters =
        context.connect().await?.admin().dead_letters(&args.name, args.count.saturating_add(1)).await?;
    let has_more = letters.len() > args.count;
    letters.truncate(args.count);
    if context.json {
        return context.print_json(&Document {
            name: &args.name,
            dead_letters: letters.iter().map(letter).collect(),
            has_more,
        });
    }
    let mut table = Table::new(&["letter", "record", "key", "time", "deliveries", "reason"]).right(&[4]);
    for DeadLetter { record, topic, partition, offset, delivery_count, message, reason, .. } in letters {
        table.row([
            format!("{}@{}", record.partition, record.offset),
            format!("{topic}:{partition}@{offset}"),
            or_dash(shortened(record.key.as_deref().unwrap_or_default())),
            show_time(record.timestamp_ms),
            delivery_count.to_string(),
            reason.unwrap_or_else(|| format!("({message})")),
        ]);
    }
    context.print_table(&table)?;
    if has_more {
        context.note("there are more dead letters: pass a larger -n");
    }
    Ok(())
}

/// A long key keeps both of its ends, because keys often have a common prefix.
pub(super) fn shortened(key: &[u8]) -> String {
    let text = String::from_utf8_lossy(key);
    let length = text.chars().count();
    if length <= KEY_HEAD_CHARS + 1 + KEY_TAIL_CHARS {
        return text.into_owned();
    }
    let head = text.chars().take(KEY_HEAD_CHARS);
    let tail = text.chars().skip(length - KEY_TAIL_CHARS);
    head.chain(['…']).chain(tail).collect()
}

fn letter(letter: &DeadLetter) -> Letter<'_> {
    let DeadLetter { record, topic, partition, offset, delivery_count, message, reason, .. } = letter;
    let record = RecordDocument::new(
        (&record.topic, record.partition, record.offset),
        record.timestamp_ms,
        (record.key.as_deref(), record.value.as_deref()),
        record.headers.iter().map(|header| (&header.key, header.value.as_ref())),
    );
    Letter {
        topic,
        partition: *partition,
        offset: *offset,
        delivery_count: *delivery_count,
        message,
        reason: reason.as_deref(),
        record,
    }
}
