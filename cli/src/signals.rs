//! Signals that ask a command to end in order: SIGTERM, SIGINT, and SIGHUP when its terminal closes.

use std::time::{Duration, Instant};

use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::clock;
use crate::context::Context;
use crate::failure::{Code, Failure};

/// Signals within this time after the first one count as the same: `timeout` sends its signal twice; and Ctrl-C reaches both a
/// program and its parent, which may pass it on.
const TOGETHER: Duration = Duration::from_millis(500);

/// The signals, received from the beginning on.
pub(crate) struct EndSignals {
    terminate: Signal,
    interrupt: Signal,
    /// `None` if SIGHUP is ignored, as with `nohup`: such a program continues when its terminal closes.
    hangup: Option<Signal>,
    first: Option<Instant>,
}

impl EndSignals {
    /// Receives signals from now on. Must be called within a runtime.
    pub(crate) fn listen() -> Result<EndSignals, Failure> {
        let hear = |kind| signal(kind).map_err(|error| Failure::io("cannot install a signal handler", error));
        let hangup = SignalKind::hangup();
        Ok(EndSignals {
            hangup: if is_ignored(hangup) { None } else { Some(hear(hangup)?) },
            terminate: hear(SignalKind::terminate())?,
            interrupt: hear(SignalKind::interrupt())?,
            first: None,
        })
    }

    /// Waits for the first signal, or for another one after it.
    pub(crate) async fn next(&mut self) {
        self.which().await;
    }

    /// Like [`EndSignals::next`], and returns the signal.
    pub(crate) async fn which(&mut self) -> SignalKind {
        loop {
            let kind = tokio::select! {
                _ = self.terminate.recv() => SignalKind::terminate(),
                _ = self.interrupt.recv() => SignalKind::interrupt(),
                () = heard(&mut self.hangup) => {
                    // When a terminal closes, this signal arrives twice: from the shell, and when the shell has ended.
                    if self.first.is_some() {
                        continue;
                    }
                    SignalKind::hangup()
                }
            };
            match self.first {
                Some(first) if clock::now() - first < TOGETHER => {}
                Some(_) => return kind,
                None => {
                    self.first = Some(clock::now());
                    return kind;
                }
            }
        }
    }
}

/// Does the work until it is finished or a signal arrives, so that the command can clean up before it exits.
pub(crate) async fn unless_signal<T>(
    signals: &mut EndSignals,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    tokio::select! {
        outcome = work => outcome,
        () = signals.next() => Err(Failure::interrupted()),
    }
}

/// Runs a command that continues where it stopped if it is run again, and says so after a signal.
pub(crate) async fn resumable(
    context: &Context,
    work: impl Future<Output = Result<(), Failure>>,
) -> Result<(), Failure> {
    let outcome = unless_signal(&mut EndSignals::listen()?, work).await;
    if outcome.as_ref().is_err_and(|failure| failure.code() == Code::Interrupted) {
        context.note("interrupted; run the command again to resume");
    }
    outcome
}

async fn heard(signal: &mut Option<Signal>) {
    match signal {
        Some(signal) => drop(signal.recv().await),
        None => std::future::pending().await,
    }
}

/// Whether the parent process has made this process ignore a signal.
fn is_ignored(kind: SignalKind) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or(0);
    mask >> (kind.as_raw_value() - 1) & 1 == 1
}
