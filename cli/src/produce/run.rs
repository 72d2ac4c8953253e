//! Runs `caudal produce`: sends the input lines, waits for acknowledgements, and prints a summary.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use caudal_client::{Acks, Client, Producer};
use serde::Serialize;

use super::defaults::{self, Defaults};
use super::encode::Encoder;
use super::export::{Export, print_summary};
use super::flight::Flight;
use super::ledger::{FailedRange, Ledger};
use super::resume::Resume;
use super::{Args, atomic, document, guarded, input, keys};
use crate::bench::Progress;
use crate::clock;
use crate::context::{Context, tell};
use crate::counted::counted;
use crate::failure::{Code, Failure};
use crate::format::InputError;
use crate::signals::EndSignals;
use crate::values::show_size;

/// Why the input ended.
enum Ended {
    /// The end of the input was reached.
    AtEnd,
    /// The input does not fit the format.
    Misread(InputError),
    /// An error occurred that would also affect all further records.
    Failed,
    /// A signal arrived.
    Interrupted,
}

#[derive(Serialize)]
struct Document<'a> {
    records: u64,
    bytes: u64,
    skipped_rows: u64,
    partitions: usize,
    seconds: f64,
    failed_records: u64,
    failed: &'a [FailedRange],
    #[serde(skip_serializing_if = "Option::is_none")]
    resume: Option<Resume>,
}

fn validate(context: &Context, args: &Args) -> Result<(), Failure> {
    if args.print.is_some() && args.acks == Acks::None {
        return Err(Failure::usage(
            "--print cannot be used with --acks none: it prints only acknowledged records",
        ));
    }
    if args.print.is_some() && context.json {
        return Err(Failure::usage("--print and --output json both write to stdout: choose one"));
    }
    if args.key.is_some() && args.format.is_json {
        return Err(Failure::usage("-k cannot be used with -f json, whose records have their own keys"));
    }
    if args.key.is_some() && args.format.steps.has_key {
        return Err(Failure::usage("-k cannot be used with a format that contains %k: choose one"));
    }
    if args.deliver_at.is_some() && args.format.steps.has_topic {
        return Err(Failure::usage(
            "--deliver-at cannot be used with a format that contains %t: produce to one topic",
        ));
    }
    args.export.validate()
}

/// Runs the command. It handles signals itself, so that it can report how far it got.
pub(crate) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    validate(context, &args)?;
    let mut signals = EndSignals::listen()?;
    let opened = tokio::select! {
        opened = open(context, &args) => opened?,
        () = signals.next() => {
            context.note("interrupted; nothing was produced");
            return Err(Failure::interrupted());
        }
    };
    match opened {
        Some(opened) if args.atomic.atomic => {
            atomic::run(context, &args, opened.groups, opened.skipped_rows, &mut signals).await
        }
        Some(opened) if args.guard.is_set() => {
            guarded::run(context, &args, opened.groups, opened.skipped_rows, &mut signals).await
        }
        Some(opened) => stream(context, args, opened, &mut signals).await,
        None => Ok(()),
    }
}

/// What is ready before the first record is sent.
struct Opened {
    client: Client,
    groups: input::Receiver,
    /// The value of `--skip-records`, if the input is an export.
    skipped: Option<u64>,
    skipped_rows: u64,
}

/// Connects, and checks the input. Returns `None` after a dry run.
async fn open(context: &Context, args: &Args) -> Result<Option<Opened>, Failure> {
    let encoder = Encoder::load(context, args).await?.map(Arc::new);
    if args.export.dry_run {
        let rules = keys::rules(context, args, encoder.is_some()).await.unwrap_or_default();
        if let Some(export) =
            args.export.open(context, args.guard.id_field.clone(), encoder.clone(), rules).await?
        {
            return export.preview(context).await.map(|()| None);
        }
    }
    let client = context.connect().await?;
    if !args.format.steps.has_topic {
        // A missing topic is found before the first record, and even if there is no record.
        let partitions = client.admin().partitions(&args.topic).await;
        partitions.map_err(|error| Failure::or_create(error, &args.topic))?;
    }
    if args.deliver_at.is_some() {
        client.admin().check_forwarded(&args.topic).await?;
    }
    // Parsing JSON removes the byte order marks and line ends that the warnings are about.
    let parses_json = args.format.is_json || (encoder.is_some() && !args.format.steps.has_key);
    let said = Context { quiet: context.quiet || parses_json, ..context.clone() };
    let rules = keys::rules(context, args, true).await.unwrap_or_default();
    let export = args.export.open(context, args.guard.id_field.clone(), encoder.clone(), rules).await?;
    let skipped_rows = export.as_ref().map_or(0, Export::skipped_rows);
    let (skipped, mut groups) = match export {
        Some(export) => (Some(export.skipped), input::read_export(export)?),
        None => {
            (None, input::read(io::stdin(), args.format.steps.clone(), move |warning| said.note(warning))?)
        }
    };
    if args.format.is_json {
        groups = input::convert(groups, document::parse)?;
    }
    if let Some(encoder) = encoder {
        groups = input::encode(groups, encoder)?;
    }
    Ok(Some(Opened { client, groups, skipped, skipped_rows }))
}

/// Produces records that become visible as they are acknowledged.
async fn stream(
    context: &Context,
    args: Args,
    opened: Opened,
    signals: &mut EndSignals,
) -> Result<(), Failure> {
    let Opened { client, mut groups, skipped, skipped_rows } = opened;
    let producer = client
        .producer()
        .acks(args.acks)
        .codec(args.compression)
        .delivery_timeout(args.delivery_timeout)
        .build()
        .await?;
    let (is_export, acknowledged) = (skipped.is_some(), Arc::new(AtomicU64::new(0)));
    let progress = (is_export && args.print.is_none())
        .then(|| Progress::start(context, "producing", acknowledged.clone()));
    let mut flight = Flight::new(producer.clone(), Defaults::new(&args), args.print);
    let began = clock::now();
    let ended = tokio::select! {
        ended = pump(&mut groups, &mut flight, &producer, is_export, &acknowledged) => ended?,
        () = signals.next() => Ended::Interrupted,
    };
    drop(progress);
    if is_export && matches!(ended, Ended::Interrupted) {
        context.note("waiting for the records in flight; a second signal exits at once");
        tokio::select! {
            drained = drain(&mut flight, &producer) => drained?,
            () = signals.next() => {}
        }
    }
    let is_complete = matches!(ended, Ended::AtEnd) && flight.ledger.code().is_none();
    let resume =
        skipped.filter(|_| !is_complete && !matches!(ended, Ended::Misread(InputError::TooFewRecords(_))));
    let resume = resume.map(|skipped| flight.resume(skipped));
    let seconds = clock::now().duration_since(began).as_secs_f64();
    let waiting = flight.waiting();
    summarize(context, &mut flight.ledger, ended, waiting, seconds, resume, skipped_rows)
}

/// Sends all input, and waits for every acknowledgement. An export stops at its first failure, so that it can be continued.
async fn pump(
    groups: &mut input::Receiver,
    flight: &mut Flight,
    producer: &Producer,
    is_export: bool,
    acknowledged: &AtomicU64,
) -> Result<Ended, Failure> {
    let export_failed = |flight: &Flight| is_export && flight.ledger.failed_records() > 0;
    let ended = loop {
        tokio::select! {
            group = groups.recv() => match group {
                None => break Ended::AtEnd,
                Some(Err(error)) => break Ended::Misread(error),
                Some(Ok(records)) => {
                    producer.prefetch_metadata(&defaults::topics(&records));
                    for record in records {
                        flight.send(record).await;
                        if export_failed(flight) {
                            break;
                        }
                    }
                    // `send` does not wait while there is room, so this lets the sending task run.
                    tokio::task::yield_now().await;
                }
            },
            settled = flight.settle() => settled?,
        }
        acknowledged.store(flight.ledger.records, Ordering::Relaxed);
        if flight.is_hopeless() || export_failed(flight) {
            break Ended::Failed;
        }
    };
    drain(flight, producer).await?;
    Ok(ended)
}

async fn drain(flight: &mut Flight, producer: &Producer) -> Result<(), Failure> {
    // The ledger gets each failure from its own delivery.
    drop(producer.flush().await);
    while flight.waiting() > 0 {
        flight.settle().await?;
    }
    Ok(())
}

fn summarize(
    context: &Context,
    ledger: &mut Ledger,
    ended: Ended,
    waiting: u64,
    seconds: f64,
    resume: Option<Resume>,
    skipped_rows: u64,
) -> Result<(), Failure> {
    let (records, bytes, partitions) = (ledger.records, ledger.bytes, ledger.partitions());
    let failed_records = ledger.failed_records();
    let code = ledger.code();
    for range in ledger.failed() {
        tell(&format!("error: {}", range.line()));
    }
    let size = show_size(bytes);
    let (sent, places) = (counted(records, "record"), counted(partitions as u64, "partition"));
    print_summary(context, &format!("{sent}, {size}, {places} acknowledged in {seconds:.2} s"), skipped_rows);
    let is_drained = resume.is_some() && waiting == 0;
    if let Some(resume) = &resume {
        tell(&resume.advice());
    }
    if context.json {
        let failed = ledger.failed();
        context.print_json(&Document {
            records,
            bytes,
            skipped_rows,
            partitions,
            seconds,
            failed_records,
            failed,
            resume,
        })?;
    }
    let partly = |code| if records > 0 { Code::Partly } else { code };
    match ended {
        Ended::Interrupted if is_drained => Err(Failure::interrupted()),
        Ended::Interrupted => {
            let unknown = counted(waiting, "record");
            context.note(&format!("{unknown} in flight when interrupted: the outcome is unknown"));
            Err(Failure::interrupted())
        }
        Ended::Misread(error) => {
            let line = format!("{error}; the rest of the input was not sent");
            Err(Failure::new(partly(Code::Refused), line).caused_by(error))
        }
        Ended::AtEnd | Ended::Failed => match code {
            None => Ok(()),
            Some(code) => {
                let rest = if matches!(ended, Ended::Failed) {
                    ", and the rest of the input was not sent"
                } else {
                    ""
                };
                let failed = counted(failed_records, "record");
                Err(Failure::new(code, format!("{failed} not acknowledged{rest}")))
            }
        },
    }
}
