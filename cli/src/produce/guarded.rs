//! `produce --id-field` and `produce --expect`: writes that the broker checks against the records it has.

use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use caudal_client::config::BATCH_BYTES_MAX;
use caudal_client::{Client, ErrorKind, NewHeader, PublishRecord, Reason, RecordPosition};
use serde::Serialize;

use super::atomic::SIGNAL_GRACE;
use super::defaults::{self, Defaults};
use super::export::print_summary;
use super::{Args, input};
use crate::bench::Progress;
use crate::clock;
use crate::context::{Context, tell};
use crate::counted::counted;
use crate::failure::{Code, Failure};
use crate::format::{Input, InputError};
use crate::signals::{EndSignals, unless_signal};
use crate::values::show_size;

/// About how many bytes one call of a load has. Calls do not overlap, which keeps each key's order, so they must be large.
const CALL_BYTES: u64 = 2 * 1024 * 1024;

/// What a record counts besides its key, value, headers and id. It keeps a call below the broker's 100,000 records.
const RECORD_OVERHEAD_BYTES: u64 = 64;

const RESUME_ADVICE: &str = "to continue, run the command again: records that are already stored are skipped";

/// `Publish` chooses the partition, waits for a majority, and neither compresses nor takes part in a transaction.
const PRODUCER_FLAGS: [&str; 7] =
    ["partition", "acks", "compression", "print", "atomic", "transaction_timeout", "transactional_id"];

#[derive(Debug, clap::Args)]
#[group(conflicts_with_all = PRODUCER_FLAGS)]
#[command(next_help_heading = "Ids and conditions")]
pub(super) struct GuardArgs {
    /// Use this column or top-level field of --input as the record's id, so that repeating a load stores no record twice
    #[arg(long, alias = "id-column", value_name = "FIELD", requires = "input", conflicts_with_all = ["format", "tombstone"])]
    pub(super) id_field: Option<String>,
    /// Store the records of one key together, only if it has this version (see `caudal get -v`) or no record; else exit with 7
    #[arg(long, value_name = "VERSION|none", conflicts_with = "dry_run")]
    expect: Option<Expected>,
}

impl GuardArgs {
    pub(super) fn is_set(&self) -> bool {
        self.id_field.is_some() || self.expect.is_some()
    }
}

/// A version, or `None` for a key without a record.
#[derive(Debug, Clone)]
struct Expected(Option<String>);

impl FromStr for Expected {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Expected, Self::Err> {
        // An ETag is a version in quotes. Other text would be a conflict, which scripts retry for ever.
        match text.trim_matches('"') {
            "none" => Ok(Expected(None)),
            version if version.split('.').count() == 3 => Ok(Expected(Some(version.to_owned()))),
            _ => Err("use a version that `caudal get --json` prints, or none"),
        }
    }
}

#[derive(Default, Serialize)]
struct Document {
    records: u64,
    bytes: u64,
    duplicates: u64,
    skipped_rows: u64,
    seconds: f64,
    #[serde(flatten)]
    condition: Option<Condition>,
}

#[derive(Serialize)]
struct Condition {
    conflict: bool,
    version: Option<String>,
}

impl Document {
    fn count(&mut self, records: &[Input], positions: &[RecordPosition]) {
        self.records += records.len() as u64;
        self.bytes += records.iter().map(defaults::size).sum::<u64>();
        self.duplicates += positions.iter().filter(|position| position.is_duplicate).count() as u64;
    }

    fn summary(&self) -> String {
        let records = counted(self.records, "record");
        let mut line = format!("{records}, {} acknowledged in {:.2} s", show_size(self.bytes), self.seconds);
        if self.condition.is_none() || self.duplicates > 0 {
            line += &format!(
                ": {} new, {}",
                self.records - self.duplicates,
                counted(self.duplicates, "duplicate")
            );
        }
        if let Some(Condition { version: Some(version), .. }) = &self.condition {
            line += &format!("; the new version is {version}");
        }
        line
    }
}

/// Gathers the records of the next call.
struct Reader<'a> {
    groups: input::Receiver,
    defaults: &'a Defaults,
    records: Vec<Input>,
    bytes: u64,
    /// How the input has ended, if it has.
    end: Option<Result<(), InputError>>,
}

impl Reader<'_> {
    /// Adds a group of records. Cancel safe.
    async fn read(&mut self) {
        match self.groups.recv().await {
            Some(Ok(group)) => group.into_iter().for_each(|record| self.push(record)),
            Some(Err(error)) => self.end = Some(Err(error)),
            None => self.end = Some(Ok(())),
        }
    }

    fn push(&mut self, mut record: Input) {
        self.defaults.complete(&mut record);
        let headers =
            record.headers.iter().map(|(name, value)| name.len() + value.as_ref().map_or(0, Vec::len));
        let others = headers.sum::<usize>() + record.id.as_ref().map_or(0, String::len);
        self.bytes += RECORD_OVERHEAD_BYTES + defaults::size(&record) + others as u64;
        self.records.push(record);
    }

    fn take(&mut self) -> Vec<Input> {
        self.bytes = 0;
        std::mem::take(&mut self.records)
    }
}

pub(super) async fn run(
    context: &Context,
    args: &Args,
    groups: input::Receiver,
    skipped_rows: u64,
    signals: &mut EndSignals,
) -> Result<(), Failure> {
    // A call is retried for as long as its client's request timeout.
    let builder =
        context.client.clone().config(context.config.clone()).request_timeout(args.delivery_timeout);
    let client = unless_signal(signals, async { Ok(builder.connect().await?) }).await?;
    let defaults = Defaults::new(args);
    let reader = Reader { groups, defaults: &defaults, records: Vec::new(), bytes: 0, end: None };

    let began = clock::now();
    let mut document = Document { skipped_rows, ..Document::default() };
    let outcome = match &args.guard.expect {
        Some(expected) => write_if(context, &client, expected, reader, &mut document, signals).await,
        None => unless_signal(signals, load(context, &client, reader, &mut document)).await,
    };
    document.seconds = clock::now().duration_since(began).as_secs_f64();

    let is_load = args.guard.expect.is_none();
    if is_load || outcome.is_ok() {
        print_summary(context, &document.summary(), skipped_rows);
    }
    if is_load && outcome.as_ref().is_err_and(|failure| failure.code() == Code::Interrupted) {
        tell(RESUME_ADVICE);
    }
    if context.json && (is_load || document.condition.is_some()) {
        // If nothing reads the document, the exit code must still show a failure.
        outcome.and(context.print_json(&document))
    } else {
        outcome
    }
}

/// Publishes the input as it arrives, and stops at the first failure.
async fn load(
    context: &Context,
    client: &Client,
    mut reader: Reader<'_>,
    document: &mut Document,
) -> Result<(), Failure> {
    let acknowledged = Arc::new(AtomicU64::new(0));
    let _progress = Progress::start(context, "producing", acknowledged.clone());
    let failure = loop {
        while reader.records.is_empty() && reader.end.is_none() {
            reader.read().await;
        }
        let records = reader.take();
        if records.is_empty() {
            let Some(Err(error)) = reader.end else { return Ok(()) };
            break Failure::refused(format!("{error}; the rest of the input was not sent"));
        }

        let headers: Vec<_> = records.iter().map(defaults::headers).collect();
        let mut call = std::pin::pin!(client.publish(to_publish(reader.defaults, &records, &headers)));
        let outcome = loop {
            tokio::select! {
                outcome = &mut call => break outcome,
                () = reader.read(), if reader.end.is_none() && reader.bytes < CALL_BYTES => {}
            }
        };
        match outcome {
            Ok(positions) => document.count(&records, &positions),
            Err(error) => {
                if error.kind() == ErrorKind::UnknownOutcome {
                    tell(RESUME_ADVICE);
                } else if error.reason() == Some(Reason::IdReused) && records.len() > 1 {
                    tell("records before and after the rejected one may have been stored");
                }
                break with_lines(error, &records);
            }
        }
        acknowledged.store(document.records, Ordering::Relaxed);
    };
    Err(if document.records > 0 { failure.with_code(Code::Partly) } else { failure })
}

/// Publishes the entire input in one conditional write.
async fn write_if(
    context: &Context,
    client: &Client,
    Expected(version): &Expected,
    mut reader: Reader<'_>,
    document: &mut Document,
    signals: &mut EndSignals,
) -> Result<(), Failure> {
    let read = unless_signal(signals, read_one_key(&mut reader)).await;
    let records = read.map_err(|failure| super::atomic::nothing_produced(context, failure))?;

    let headers: Vec<_> = records.iter().map(defaults::headers).collect();
    let outcome = tokio::select! {
        outcome = client.publish_if(version.as_deref(), to_publish(reader.defaults, &records, &headers)) => outcome,
        () = signals.next() => {
            tell("interrupted; the records may have been stored");
            return Err(Failure::interrupted());
        }
    };

    match outcome {
        Ok(written) => {
            document.count(&records, &written.positions);
            document.condition = Some(Condition { conflict: false, version: Some(written.version) });
            Ok(())
        }
        Err(error) if error.is_conflict() => {
            let current = error.current_version();
            document.condition = Some(Condition { conflict: true, version: current.map(str::to_owned) });
            let found = current.map_or("no record".to_owned(), |version| format!("version {version}"));
            let message = format!("nothing was produced, because of a conflict: the key has {found}");
            Err(Failure::new(Code::Conflict, message).caused_by(error))
        }
        Err(error) => Err(with_lines(error, &records)),
    }
}

async fn read_one_key(reader: &mut Reader<'_>) -> Result<Vec<Input>, Failure> {
    while reader.end.is_none() {
        reader.read().await;
        if reader.bytes > BATCH_BYTES_MAX as u64 {
            return Err(Failure::refused(
                "the records of --expect must fit into one batch: see max.message.bytes",
            ));
        }
    }
    if let Some(Err(error)) = &reader.end {
        return Err(Failure::refused(error.to_string()));
    }

    let records = reader.take();
    let Some(first) = records.first() else { return Err(Failure::refused("the input is empty")) };
    if first.topic.is_some() || first.partition.is_some() {
        return Err(Failure::usage("--expect cannot be used with a format that contains %t or %p"));
    }
    if let Some(other) = records.iter().find(|record| record.key.is_none() || record.key != first.key) {
        return Err(Failure::refused(format!(
            "input line {}: with --expect, all records must have the same key, such as that of -k",
            other.line
        )));
    }

    // Ctrl-C also ends a pipe, whose input then looks complete, and that may be seen a moment before the signal.
    tokio::time::sleep(SIGNAL_GRACE).await;
    Ok(records)
}

fn to_publish<'a>(
    defaults: &'a Defaults,
    records: &'a [Input],
    headers: &'a [Vec<NewHeader<'a>>],
) -> impl Iterator<Item = PublishRecord<'a>> {
    records.iter().zip(headers).map(|(input, headers)| {
        let record = defaults.record(input, headers);
        input.id.as_deref().map_or(record.into(), |id| record.id(id))
    })
}

/// Names the lines of the records that the broker has rejected, or else those of the call.
fn with_lines(error: caudal_client::Error, records: &[Input]) -> Failure {
    let field = error.metadata().get("field").and_then(|it| it.strip_prefix("records[")?.split(']').next());
    let invalid = field.and_then(|position| records.get(position.parse::<usize>().ok()?));
    let reused_id = error.metadata().get("id").filter(|_| error.reason() == Some(Reason::IdReused));

    let records = invalid.map_or(records, std::slice::from_ref).iter();
    let mut lines = records.filter(|it| reused_id.is_none() || it.id.as_ref() == reused_id).map(|it| it.line);
    let place = match (lines.next(), lines.next_back()) {
        (Some(first), Some(last)) if first != last => format!("input lines {first} to {last}"),
        (Some(line), _) => format!("input line {line}"),
        (None, _) => return error.into(),
    };
    Failure::from(error).about(place)
}
