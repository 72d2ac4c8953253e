//! `produce --atomic`: the entire input in one transaction.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use caudal_client::{ErrorKind, Reason, TransactionalProducer};
use serde::Serialize;

use super::defaults::{self, Defaults};
use super::export::print_summary;
use super::{Args, input};
use crate::bench::Progress;
use crate::clock;
use crate::context::{Context, tell};
use crate::counted::counted;
use crate::failure::{Code, Failure};
use crate::signals::{EndSignals, unless_signal};
use crate::values::{parse_duration, show_duration, show_size};

/// How long a load waits for a signal before it commits.
pub(super) const SIGNAL_GRACE: Duration = Duration::from_millis(100);

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Atomic loads")]
pub(super) struct AtomicArgs {
    /// Produce all records in one transaction, or none; the input must fit into the topic's retention and --transaction-timeout
    #[arg(long, conflicts_with_all = ["acks", "print"])]
    pub(super) atomic: bool,
    /// Time limit for the load, at most 24h; consumers of its partitions wait until it ends
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "15m", requires = "atomic")]
    transaction_timeout: Duration,
    /// A load aborts an unfinished one with the same id [default: caudal-produce-TOPIC]
    #[arg(long, value_name = "ID", requires = "atomic")]
    transactional_id: Option<String>,
}

#[derive(Serialize)]
struct Document {
    records: u64,
    bytes: u64,
    skipped_rows: u64,
    seconds: f64,
    transactional_id: String,
}

struct Load {
    producer: TransactionalProducer,
    /// For messages.
    timeout: String,
    document: Document,
}

pub(super) async fn run(
    context: &Context,
    args: &Args,
    groups: input::Receiver,
    skipped_rows: u64,
    signals: &mut EndSignals,
) -> Result<(), Failure> {
    let began = clock::now();
    let started = unless_signal(signals, Load::begin(context, args)).await;
    let mut load = started.map_err(|failure| nothing_produced(context, failure))?;
    let sent = tokio::select! {
        // The signal may also have stopped the program that writes the input, which then looks complete.
        biased;
        () = signals.next() => Err(Failure::interrupted()),
        sent = load.send(context, Defaults::new(args), groups) => sent,
    };
    // Ctrl-C also ends a pipe, and that may be seen a moment before the signal.
    let is_interrupted = sent.is_ok() && tokio::time::timeout(SIGNAL_GRACE, signals.next()).await.is_ok();
    let committed = match sent {
        Ok(()) if is_interrupted => Err(Failure::interrupted()),
        Ok(()) => load.commit(signals).await?,
        failed => failed,
    };
    if let Err(failure) = committed {
        load.abort(context, signals).await;
        return Err(nothing_produced(context, failure));
    }
    let seconds = clock::now().duration_since(began).as_secs_f64();
    let document = Document { skipped_rows, seconds, ..load.document };
    let (records, size) = (counted(document.records, "record"), show_size(document.bytes));
    print_summary(context, &format!("{records}, {size} committed in {seconds:.2} s"), skipped_rows);
    if context.json { context.print_json(&document) } else { Ok(()) }
}

pub(super) fn nothing_produced(context: &Context, failure: Failure) -> Failure {
    if failure.code() == Code::Interrupted {
        context.note("interrupted; nothing was produced");
    }
    failure.about("nothing was produced")
}

impl Load {
    async fn begin(context: &Context, args: &Args) -> Result<Load, Failure> {
        // With the same id, a repeated command aborts the transaction of a killed one, which would otherwise block consumers.
        let id =
            args.atomic.transactional_id.clone().unwrap_or_else(|| format!("caudal-produce-{}", args.topic));
        let timeout = args.atomic.transaction_timeout;
        // A transactional producer retries for as long as its client's request timeout.
        let mut config = context.config.clone();
        config.request_timeout = args.delivery_timeout;
        let client = context.client.clone().config(config).connect().await?;
        let builder = client.transactional_producer(&id).transaction_timeout(timeout).codec(args.compression);
        let mut producer = builder.build().await?;
        producer.begin()?;
        let timeout = show_duration(i64::try_from(timeout.as_millis()).unwrap_or(i64::MAX));
        Ok(Load {
            producer,
            timeout,
            document: Document { records: 0, bytes: 0, skipped_rows: 0, seconds: 0.0, transactional_id: id },
        })
    }

    async fn send(
        &mut self,
        context: &Context,
        defaults: Defaults,
        mut groups: input::Receiver,
    ) -> Result<(), Failure> {
        let sent = Arc::new(AtomicU64::new(0));
        let _progress = Progress::start(context, "producing", sent.clone());
        while let Some(group) = groups.recv().await {
            let group = group.map_err(|error| Failure::refused(error.to_string()))?;
            self.producer.prefetch_metadata(&defaults::topics(&group)).await;

            for mut input in group {
                defaults.complete(&mut input);
                if let Err(error) =
                    self.producer.send(defaults.record(&input, &defaults::headers(&input))).await
                {
                    // A broker rejects an entire batch, and only after later records were added.
                    let place =
                        if error.reason().is_none() { "input line" } else { "at or before input line" };
                    return Err(self.explain(error).about(format_args!("{place} {}", input.line)));
                }
                self.document.records += 1;
                self.document.bytes += defaults::size(&input);
            }
            sent.store(self.document.records, Ordering::Relaxed);
        }
        self.producer.flush().await.map_err(|error| self.explain(error))
    }

    /// The outer error means that the outcome is unknown. One signal therefore does not interrupt the commit.
    async fn commit(&mut self, signals: &mut EndSignals) -> Result<Result<(), Failure>, Failure> {
        let advice = format!(
            "before you run the command again, check whether `caudal transaction describe {}` shows a commit",
            self.document.transactional_id
        );
        let second_signal = async {
            signals.next().await;
            tell("waiting for the commit; a second signal exits at once");
            signals.next().await;
        };
        let outcome = tokio::select! {
            outcome = self.producer.commit() => outcome,
            () = second_signal => {
                tell(&format!("the transaction may or may not have committed; {advice}"));
                return Err(Failure::interrupted());
            }
        };
        match outcome {
            Err(error) if error.kind() == ErrorKind::UnknownOutcome => {
                Err(Failure::new(Code::Unreachable, format!("{error}; {advice}")))
            }
            outcome => Ok(outcome.map_err(|error| self.explain(error))),
        }
    }

    /// Lets consumers continue without waiting for the timeout.
    async fn abort(&mut self, context: &Context, signals: &mut EndSignals) {
        let has_ended = tokio::select! {
            aborted = tokio::time::timeout(context.config.request_timeout, self.producer.abort()) => {
                aborted.is_ok_and(|aborted| aborted.err().is_none_or(|error| error.kind() == ErrorKind::Fenced))
            }
            () = signals.next() => false,
        };
        if !has_ended {
            tell(&format!(
                "warning: cannot abort the transaction {:?}; consumers wait until the command is run again, or at most {}",
                self.document.transactional_id, self.timeout
            ));
        }
    }

    fn explain(&self, error: caudal_client::Error) -> Failure {
        if error.kind() != ErrorKind::Fenced && error.reason() != Some(Reason::InvalidTransactionState) {
            return error.into();
        }
        let message = format!(
            "the transaction {:?} was aborted: raise --transaction-timeout if the load takes more than {}, and give each \
             concurrent load its own --transactional-id",
            self.document.transactional_id, self.timeout
        );
        Failure::refused(message).caused_by(error)
    }
}
