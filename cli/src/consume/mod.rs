//! `caudal consume`: prints records to stdout, in order within each partition.

mod damage;
mod decode;
mod document;
mod ends;
mod exec;
pub(crate) mod get;
mod growth;
mod held;
mod key;
mod last;
mod member;
mod orphans;
mod output;
mod partitions;
mod plan;
mod queue;
mod reader;
mod reason;
mod script;

use std::ffi::OsString;
use std::str::FromStr;
use std::time::Duration;

use crate::context::Context;
use crate::failure::Failure;
use crate::format::Printer;
use crate::interruptible;
use crate::values::{OffsetRange, parse_duration};

use output::Output;

const EXAMPLES: &str = r"Examples:
  caudal consume flights -e
  caudal consume flights -o end
  caudal consume flights -p 3 -o 1000:2000 -f '%o %k=%v\n'
  caudal consume orders payments -o @-1h -f json | jq .value
  caudal consume orders -e --embed-json | jq .value.total
  caudal consume flights -o -10 -n 10 -f '%d{strftime[%F %T]} %v\n'
  caudal consume users -e -f '%k=%v\n' --null '(deleted)'
  caudal consume orders returns -g billing
  caudal consume 'orders-.*' --regex -g billing -e
  caudal consume orders --decode
  caudal consume rentals --key r-17 -e
  caudal consume positions --key car-42 --newest-first -n 10
  caudal consume --queue jobs
  caudal consume --queue jobs --exec ./resize.sh
  caudal consume --queue jobs -f '%v\n' --exec 'while read -r job; do ./run.sh $job || exit; done'
  caudal consume --queue jobs -f json --exec 'jq .headers'

Offsets:
  start, end    N    -N (N before the end)    +N (N after the start)    N:M (M excluded)
  @TIME    @A:@B (B excluded)    TIME: 2026-11-25T08:00:00Z, 2026-11-25, seconds or milliseconds, or -1h

Formats:
  %t %T topic and its length    %k %K key    %v %V value    %h{…} %H headers and header count
  %p partition    %o offset    %e leader epoch    %d timestamp in ms    %i count of printed records
  %% %{ %} \n \t \r \\ \xNN literal characters
  numbers: {ascii} {hex64…4} {big64…8} {little64…8} {byte} {bool}; strings: {hex} {base64} {base64raw}
  json: one object per record; data that is not UTF-8 is base64-encoded and marked by key_encoding or value_encoding";

/// Consume records from topics or a queue and print them
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// The topics
    #[arg(required_unless_present = "queue", value_name = "TOPIC")]
    topics: Vec<String>,
    /// Consume only this partition; can be repeated [default: all]
    #[arg(short, long = "partition", value_name = "P", value_delimiter = ',', conflicts_with = "group")]
    partitions: Vec<i32>,
    /// Print only the records with this key, from all partitions of one topic; the brokers do the filtering
    #[arg(long, value_name = "KEY", allow_hyphen_values = true)]
    #[arg(conflicts_with_all = ["partitions", "group", "regex", "skip_deleted", "queue", "isolation"])]
    key: Option<OsString>,
    /// The value of --key is base64-encoded, as in the JSON output of binary keys
    #[arg(long, requires = "key", conflicts_with_all = ["partitions", "group", "queue", "isolation"])]
    base64_key: bool,
    /// With --key, print the newest record first, and exit after the oldest
    #[arg(long, requires = "key", conflicts_with_all = ["offset", "partitions", "group", "queue", "isolation"])]
    newest_first: bool,
    /// Join this consumer group and commit the offsets of printed records
    #[arg(short, long, value_name = "GROUP")]
    group: Option<String>,
    /// Receive from this queue instead of topics, and acknowledge the printed records
    #[arg(long, value_name = "QUEUE")]
    #[arg(conflicts_with_all = ["topics", "partitions", "group", "regex", "offset", "isolation"])]
    queue: Option<String>,
    /// Run this shell command for each record of the queue, with CAUDAL_RECORD_* set. Its stdin is the value without a newline,
    /// unless you pass --format: `read` needs -f '%v\n'. Exit code 0 accepts the record, 65 rejects it, 126 and 127 stop the
    /// worker, and any other releases it; the error on stderr is the reason
    #[arg(long, value_name = "COMMAND", requires = "queue", conflicts_with = "topics")]
    #[arg(value_parser = exec::parse_command)]
    exec: Option<String>,
    /// Release the record after exit code 126 or 127 (cannot run, not found), as after any other failure [default: exit]
    #[arg(long, requires = "exec", conflicts_with = "topics")]
    continue_on_exec_error: bool,
    /// Treat each TOPIC as a regular expression (RE2) for the whole name; includes topics created later
    #[arg(short, long, requires = "group")]
    regex: bool,
    /// Start offset, or range of offsets; with --group, applies only to partitions without a committed offset
    #[arg(short, long, value_name = "OFFSET", default_value = "start", allow_hyphen_values = true)]
    offset: OffsetRange,
    /// Continue after records that were deleted before the group read them [default: exit]
    #[arg(long, requires = "group")]
    skip_deleted: bool,
    /// Exit after this many records in total
    #[arg(short = 'n', long = "count", value_name = "N")]
    count: Option<u64>,
    /// Exit on reaching the end offsets that the partitions had when the command started
    #[arg(short = 'e', long = "exit-at-end")]
    exit_at_end: bool,
    /// How long a read to the end waits for open transactions; if one stays open, the exit code is 4
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "60s", conflicts_with = "queue")]
    wait: Duration,
    /// Output format string, or json; with --exec, the format of the command's stdin
    #[arg(short, long, value_name = "FORMAT", value_parser = RecordForm::from_str, allow_hyphen_values = true)]
    format: Option<RecordForm>,
    /// Print records as with -f json, but embed each value that is JSON instead of quoting it; other values stay strings
    #[arg(long)]
    embed_json: bool,
    /// Print Avro, Protobuf and JSON Schema records as JSON, using the schema registry
    #[arg(long, value_name = "PART", num_args = 0..=1, require_equals = true, default_missing_value = "both")]
    decode: Option<decode::Parts>,
    /// With --exec, leave a record that cannot be decoded in the queue, and exit [default: treat it as a failed job]
    #[arg(long, requires_all = ["queue", "decode"], conflicts_with = "topics")]
    stop_on_decode_error: bool,
    /// Print this text for a null key or value, such as that of a tombstone; JSON always prints null [default: nothing]
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    null: Option<String>,
    /// Which records of transactions are read
    #[arg(long, value_enum, value_name = "LEVEL", default_value_t = Isolation::Committed)]
    isolation: Isolation,
}

/// Runs the command.
pub(crate) async fn run(context: &Context, mut args: Args) -> Result<(), Failure> {
    if !args.regex {
        // A topic's name cannot contain a comma.
        let names = args.topics.iter().flat_map(|names| names.split(',')).filter(|name| !name.is_empty());
        args.topics = names.map(str::to_owned).collect();
    }
    // The input of a command is the bare value, even with --json.
    let (is_json, default) = if args.exec.is_some() { (false, "%v") } else { (context.json, r"%v\n") };
    let form = RecordForm::choose(args.format.clone(), args.embed_json, is_json, default)?;
    form.check(args.group.is_some() || args.queue.is_some())?;
    let form = match (form, &args.null) {
        (RecordForm::Letters(printer), Some(text)) => RecordForm::Letters(printer.with_null(text)),
        (form, _) => form,
    };
    if args.count == Some(0) {
        return Ok(());
    }
    let decoder = match args.decode {
        Some(parts) => Some(decode::Decoder::new(&context.shared_client().await?, parts)),
        None => None,
    };
    let output = Output::new(form, args.count, decoder);
    if let Some(name) = &args.queue {
        return queue::run(context, &args, name, output).await;
    }
    if let Some(group) = &args.group {
        // It leaves the group before it ends.
        return member::run(context, &args, group, output).await;
    }

    let reading = async {
        match &args.key {
            Some(key) => key::run(context, &args, key, output).await,
            None => partitions::run(context, &args, output).await,
        }
    };
    tokio::select! {
        outcome = interruptible(reading) => outcome,
        nobody_reads = reader::gone() => Err(nobody_reads),
    }
}

/// How records are printed.
#[derive(Debug, Clone)]
pub(crate) enum RecordForm {
    /// One JSON object a line.
    Json,
    /// The same, with the values that are JSON embedded.
    EmbeddedJson,
    /// By a format.
    Letters(Printer),
}

impl RecordForm {
    /// The form that `--format`, `--embed-json` and `--json` select, or else the format string `default`.
    fn choose(
        format: Option<RecordForm>,
        embeds_json: bool,
        is_json: bool,
        default: &str,
    ) -> Result<RecordForm, Failure> {
        match format {
            Some(RecordForm::Letters(_)) if embeds_json => {
                Err(Failure::usage("--embed-json cannot be used with a format string: omit --format"))
            }
            _ if embeds_json => Ok(RecordForm::EmbeddedJson),
            Some(form) => Ok(form),
            None if is_json => Ok(RecordForm::Json),
            None => Printer::new(default).map(RecordForm::Letters).map_err(Failure::usage),
        }
    }

    /// Rejects a mistyped format. Any other constant text counts records, which is harmless unless the command `consumes` them.
    fn check(&self, consumes: bool) -> Result<(), Failure> {
        if matches!(self, RecordForm::Letters(printer) if printer.is_word() || (consumes && !printer.has_field()))
        {
            return Err(Failure::usage(
                "--format has no field of the record, such as its value or offset: use json, or '%v\\n'",
            ));
        }
        Ok(())
    }
}

impl FromStr for RecordForm {
    type Err = String;

    fn from_str(text: &str) -> Result<RecordForm, String> {
        if text == "json" {
            return Ok(RecordForm::Json);
        }
        if text.is_empty() {
            return Err("the format is empty: use '%v\\n' or json".to_owned());
        }
        Printer::new(text).map(RecordForm::Letters)
    }
}

/// Which transactions are seen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Isolation {
    /// Non-transactional records and records of committed transactions
    Committed,
    /// All records, including those of open and aborted transactions
    Uncommitted,
}

impl From<Isolation> for caudal_client::Isolation {
    fn from(isolation: Isolation) -> Self {
        match isolation {
            Isolation::Committed => caudal_client::Isolation::Committed,
            Isolation::Uncommitted => caudal_client::Isolation::Uncommitted,
        }
    }
}
