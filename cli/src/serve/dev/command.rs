//! Runs the command of `caudal dev`. The brokers stay up until it has exited, so that its consumers can commit.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, ExitCode};

use rustix::process::{Signal, getpgrp};
use rustix::termios::tcgetpgrp;
use tokio::signal::unix::SignalKind;

use super::brokers::Brokers;
use super::environment::Environment;
use crate::child::Child;
use crate::context::tell;
use crate::failure::{Code, Failure};
use crate::signals::EndSignals;

/// Returns the command's exit code, or 128 plus the signal that has killed it.
pub(super) async fn run(
    (program, arguments): (&OsString, &[OsString]),
    environment: &Environment,
    kept: &[String],
    brokers: &mut Brokers,
    signals: &mut EndSignals,
) -> Result<ExitCode, Failure> {
    let mut command = Command::new(program);
    environment.apply(command.args(arguments), kept);
    let mut child = Child::watch(command.spawn().map_err(|error| {
        let code =
            if error.kind() == io::ErrorKind::NotFound { Code::CommandNotFound } else { Code::CannotRun };
        Failure::new(code, format!("cannot run {}: {error}", program.display()))
    })?)?;
    let (mut is_signalled, mut failure) = (false, None);
    let status = loop {
        tokio::select! {
            status = child.wait() => break status?,
            signal = signals.which() => match std::mem::replace(&mut is_signalled, true) {
                true => child.signal(Signal::KILL),
                false if signal == SignalKind::terminate() => child.signal(Signal::TERM),
                false if signal == SignalKind::hangup() => child.signal(Signal::HUP),
                // Ctrl-C has reached the command too, and a second one would make many programs skip their cleanup.
                false if is_in_foreground() => {}
                false => child.signal(Signal::INT),
            },
            failed = brokers.failure(), if failure.is_none() => {
                tell("a broker has failed: terminating the command");
                child.signal(Signal::TERM);
                failure = Some(failed);
            }
        }
    };
    let code =
        status.code().or(status.signal().map(|signal| 128 + signal)).and_then(|code| u8::try_from(code).ok());
    failure.map_or(Ok(ExitCode::from(code.unwrap_or(u8::MAX))), Err)
}

/// Whether a terminal sends its signals to this process group.
fn is_in_foreground() -> bool {
    File::open("/dev/tty").is_ok_and(|terminal| tcgetpgrp(terminal) == Ok(getpgrp()))
}
