//! Reads as a worker of a queue. A record is accepted only after it was written to stdout, or its command has succeeded.

use std::collections::BTreeMap;
use std::time::Duration;

use caudal_client::ErrorKind::{Busy, TimedOut, UnknownOutcome, Unreachable};
use caudal_client::{Admin, QueueMessage, QueueReceiver};

use super::decode::position;
use super::output::Output;
use super::{Args, exec, reader};
use crate::context::Context;
use crate::failure::Failure;
use crate::signals::{EndSignals, unless_signal};

/// How often `--exit-at-end` checks the progress of the queue.
const END_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// How long `--exit-at-end` waits for a queue to replace a deleted topic.
const FOLLOW_PATIENCE: Duration = Duration::from_secs(3);

/// The most records in one write, and so the most that a blocked stdout keeps from other workers.
const WRITE_RECORDS: usize = 1000;

pub(super) async fn run(
    context: &Context,
    args: &Args,
    queue: &str,
    mut output: Output,
) -> Result<(), Failure> {
    let mut signals = EndSignals::listen()?;
    let client = unless_signal(&mut signals, context.shared_client()).await?;
    let builder = client.queue_receiver(queue).name(format!("caudal-cli-{}", std::process::id()));
    // A command may take long, and other workers can use the records meanwhile.
    let builder = if args.exec.is_some() { builder.prefetch(0) } else { builder };
    let receiver = unless_signal(&mut signals, async { Ok(builder.build().await?) }).await?;
    let outcome = match &args.exec {
        Some(command) => {
            let worker = exec::Worker { args, command, queue, admin: client.admin(), receiver: &receiver };
            worker.run(context, &mut output, &mut signals).await
        }
        None => tokio::select! {
            outcome = print(&receiver, &mut output) => outcome,
            outcome = reach_ends(client.admin(), queue), if args.exit_at_end => outcome,
            failure = reader::gone() => Err(failure),
            () = signals.next() => Err(Failure::interrupted()),
        },
    };
    let closed = unless_signal(&mut signals, async { Ok(receiver.close().await?) }).await;
    outcome
        .and(closed.map_err(|failure| failure.about("some printed records were not acknowledged")))
        .and(output.finish())
}

async fn print(receiver: &QueueReceiver, output: &mut Output) -> Result<(), Failure> {
    let mut messages = Vec::new();
    while !output.is_complete() {
        let mut next = Some(receiver.next().await?);
        while let Some(message) = next {
            let decoded = output.decode(message.record()).await?;
            if let Some(error) = decoded.errors.first() {
                output.flush()?;
                messages.drain(..).for_each(|message: QueueMessage| drop(message.accept()));
                return Err(stop_at(message, error));
            }
            output.add_decoded(message.record(), &decoded);
            messages.push(message);
            let is_full = output.is_full() || output.is_complete() || messages.len() == WRITE_RECORDS;
            next = if is_full { None } else { receiver.try_next()? };
        }
        output.flush()?;
        messages.drain(..).for_each(|message| drop(message.accept()));
        // On a backlog nothing above has to wait, and signals would go unnoticed.
        tokio::task::yield_now().await;
    }
    Ok(())
}

/// Stops the worker without using one of the record's attempts: a supervisor that restarts it would otherwise drain the queue.
/// Closing the receiver waits for the confirmation.
pub(super) fn stop_at(message: QueueMessage, reason: &str) -> Failure {
    let failure =
        Failure::refused(format!("{}: {reason}; the record stays in the queue", position(message.record())));
    drop(message.put_back());
    failure
}

/// Returns when all workers together have finished the records that existed at the first check.
pub(super) async fn reach_ends(admin: Admin, queue: &str) -> Result<(), Failure> {
    let mut ends = BTreeMap::new();
    let mut patience = FOLLOW_PATIENCE;
    loop {
        let description = match admin.describe_queue(queue).await {
            // The receiver waits for a broker that restarts, so this must too.
            Err(error) if matches!(error.kind(), Unreachable | TimedOut | Busy | UnknownOutcome) => None,
            described => Some(described?),
        };

        // A queue takes a moment to follow a recreated topic, whose records its lag lacks until then.
        let has_deleted_topic = description.iter().flat_map(|it| &it.queue.topics).any(|topic| topic.deleted);
        patience = patience.saturating_sub(END_CHECK_INTERVAL);
        let mut is_finished = description.is_some() && (!has_deleted_topic || patience.is_zero());
        for partition in description.into_iter().flat_map(|it| it.partitions) {
            let end = ends.entry((partition.topic_id, partition.partition)).or_insert(None);
            *end = end.or(partition.end_offset);
            is_finished &= partition.lag == Some(0) || end.is_some_and(|end| partition.start_offset >= end);
        }
        if is_finished {
            return Ok(());
        }
        tokio::time::sleep(END_CHECK_INTERVAL).await;
    }
}
