//! `--exec`: a worker that runs a command for each record of a queue.

use std::collections::BTreeSet;
use std::pin::pin;

use caudal_client::{Admin, QueueMessage, QueueReceiver};

use super::Args;
use super::decode::{Decoded, position};
use super::output::Output;
use super::queue::{reach_ends, stop_at};
use super::reader;
use super::script::{Script, syntax_error};
use crate::context::{Context, tell};
use crate::counted::counted;
use crate::failure::{Code, Failure, one_line};
use crate::signals::{EndSignals, unless_signal};

/// The exit code that rejects a record: `EX_DATAERR` of `sysexits.h`.
const REJECT: i32 = 65;

/// The exit codes with which a shell says that it cannot run or find a command.
const CANNOT_RUN: [i32; 2] = [126, 127];

/// An unset shell variable leaves an empty command, which would accept every record. A syntax error would fail every record.
pub(super) fn parse_command(text: &str) -> Result<String, String> {
    if text.trim().is_empty() {
        return Err("the command is empty".to_owned());
    }
    syntax_error(text).map_or_else(|| Ok(text.to_owned()), Err)
}

pub(super) struct Worker<'a> {
    pub(super) args: &'a Args,
    pub(super) command: &'a str,
    pub(super) queue: &'a str,
    pub(super) admin: Admin,
    pub(super) receiver: &'a QueueReceiver,
}

impl Worker<'_> {
    pub(super) async fn run(
        &self,
        context: &Context,
        output: &mut Output,
        signals: &mut EndSignals,
    ) -> Result<(), Failure> {
        let description =
            unless_signal(signals, async { Ok(self.admin.describe_queue(self.queue).await?) }).await?;
        if !description.queue.settings.contains_key(caudal_proto::queue::DEAD_LETTER_TOPIC) {
            context.note(&format!(
                "warning: queue {} has no dead letter topic, so a record that is rejected or out of attempts is dropped; set one \
                 with `caudal queue alter --dead-letter-topic`",
                self.queue
            ));
        }
        let mut ends = pin!(reach_ends(self.admin.clone(), self.queue));
        // The records whose last command has failed. A worker that never exits by itself keeps none.
        let (mut failed, is_finite) = (BTreeSet::new(), self.args.exit_at_end || self.args.count.is_some());
        for _ in 0..self.args.count.unwrap_or(u64::MAX) {
            let message = tokio::select! {
                biased;
                () = signals.next() => return Err(Failure::interrupted()),
                failure = reader::gone() => return Err(failure),
                message = self.receiver.next() => message?,
                reached = &mut ends, if self.args.exit_at_end => match reached {
                    Ok(()) => break,
                    Err(failure) => return Err(failure),
                },
            };
            let position = position(message.record());
            let decoded = unless_signal(signals, output.decode(message.record())).await?;
            match self.handle(context, message, decoded, output, signals).await? {
                true => failed.remove(&position),
                false => is_finite && failed.insert(position),
            };
        }
        match failed.len() as u64 {
            0 => Ok(()),
            count => Err(Failure::new(
                Code::Partly,
                format!("{} failed; see the errors above", counted(count, "record")),
            )),
        }
    }

    /// Returns whether the record was accepted.
    async fn handle(
        &self,
        context: &Context,
        message: QueueMessage,
        decoded: Decoded,
        output: &mut Output,
        signals: &mut EndSignals,
    ) -> Result<bool, Failure> {
        let position = position(message.record());
        let (mut is_interrupted, mut code) = (false, None);
        let reason = match decoded.errors.first() {
            Some(error) if self.args.stop_on_decode_error || decoded.is_denied => {
                return Err(stop_at(message, error));
            }
            // The command expects JSON.
            Some(error) => error.clone(),
            None => {
                let input = output.command_input(message.record(), &decoded);
                let started = Script::start(self.command, self.queue, &message, &decoded, input);
                let mut script = match started {
                    Ok(script) => script,
                    Err(failure) => {
                        drop(message.put_back());
                        return Err(failure);
                    }
                };
                let ended = loop {
                    tokio::select! {
                        ended = script.ended() => break ended?,
                        () = signals.next() => match std::mem::replace(&mut is_interrupted, true) {
                            false => context.note("waiting for the running command; a second signal kills it"),
                            true => script.kill(),
                        },
                    }
                };
                code = ended.status.code();
                match &ended.error {
                    // A command that rejects a record chooses the exact reason, and other programs may compare it.
                    Some(error) if code == Some(REJECT) => error.clone(),
                    _ => ended.reason(),
                }
            }
        };
        let (confirmation, outcome) = match code {
            Some(0) => (message.accept(), None),
            Some(REJECT) => (message.reject_with(&reason), Some("rejected")),
            _ if reader::is_gone().await => {
                drop(message.put_back());
                return Err(Failure::new(Code::NobodyReads, ""));
            }
            Some(code) if CANNOT_RUN.contains(&code) && !self.args.continue_on_exec_error => {
                let advice = "if only some records cause this, pass --continue-on-exec-error";
                return Err(stop_at(message, &format!("cannot run the command: {reason} ({advice})")));
            }
            _ => (message.release_with(&reason), Some("released")),
        };
        if let Some(outcome) = outcome {
            tell(&format!("error: {position} was {outcome}: {}", one_line(&reason)));
        }
        // The worker survives a failover or a seek: the record is then delivered again.
        let confirmed = unless_signal(signals, async { Ok(confirmation.await) }).await?;
        let is_confirmed = confirmed.map_err(|error| tell(&format!("error: {position}: {error}"))).is_ok();
        if is_interrupted { Err(Failure::interrupted()) } else { Ok(outcome.is_none() && is_confirmed) }
    }
}
