//! How a command fails: one line for people, and an exit code for scripts.

use std::error::Error;
use std::fmt;
use std::io;
use std::process::ExitCode;

use caudal_client::{ErrorKind, Reason};

use crate::context::tell;
use crate::escape::is_plain;
use crate::tally;

/// The exit codes other than 0, as `docs/reference/cli.md` lists them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Code {
    /// Refused, not found, or corrupt; for `serve`: the broker cannot start.
    Refused = 1,
    /// The command line is wrong.
    Usage = 2,
    /// No broker can be reached, or none answers in time.
    Unreachable = 3,
    /// Only a part was done.
    Partly = 4,
    /// `serve`: the disk failed.
    Disk = 5,
    /// `get`: a key has no record.
    NoRecord = 6,
    /// `produce --expect`: the key has another version.
    Conflict = 7,
    /// `serve`: a thread panicked. Rust programs end with this code then.
    Panicked = 101,
    /// `dev` with a command: the cluster has failed. This code and the next two are those of `env` and `timeout`.
    DevCluster = 125,
    /// `dev`: the command cannot be run.
    CannotRun = 126,
    /// `dev`: the command was not found.
    CommandNotFound = 127,
    /// Interrupted by a signal. Nothing is printed, because the sender of the signal knows.
    Interrupted = 130,
    /// Nothing reads stdout any more. Nothing is printed, and this is no error.
    NobodyReads = 0,
}

/// Why a command did not finish.
#[derive(Debug)]
pub(crate) struct Failure {
    code: Code,
    message: String,
    source: Option<Box<dyn Error + Send + Sync>>,
}

impl Failure {
    /// A failure with this code and line.
    pub(crate) fn new(code: Code, message: impl Into<String>) -> Failure {
        Failure { code, message: message.into(), source: None }
    }

    /// Exit code 1.
    pub(crate) fn refused(message: impl Into<String>) -> Failure {
        Failure::new(Code::Refused, message)
    }

    /// Exit code 2.
    pub(crate) fn usage(message: impl Into<String>) -> Failure {
        Failure::new(Code::Usage, message)
    }

    /// Exit code 130.
    pub(crate) fn interrupted() -> Failure {
        Failure::new(Code::Interrupted, "interrupted")
    }

    /// Adds the cause, which `-v` shows.
    pub(crate) fn caused_by(self, source: impl Into<Box<dyn Error + Send + Sync>>) -> Failure {
        Failure { source: Some(source.into()), ..self }
    }

    /// The same failure, with the name of the thing that it is about.
    pub(crate) fn about(self, thing: impl fmt::Display) -> Failure {
        Failure { message: format!("{thing}: {}", self.message), ..self }
    }

    /// The same failure with another exit code.
    pub(crate) fn with_code(self, code: Code) -> Failure {
        Failure { code, ..self }
    }

    /// The same failure; if the topic does not exist, it says how to create it, because topics are not created automatically.
    pub(crate) fn or_create(error: caudal_client::Error, topic: &str) -> Failure {
        let is_missing = error.reason() == Some(Reason::UnknownTopic);
        let failure = Failure::from(error);
        if !is_missing {
            return failure;
        }
        Failure {
            message: format!("{}: create it with `caudal topic create {topic}`", failure.message),
            ..failure
        }
    }

    /// A failure to read stdin, or to write to stdout or stderr.
    pub(crate) fn io(doing: &str, error: io::Error) -> Failure {
        if error.kind() == io::ErrorKind::BrokenPipe {
            return Failure::new(Code::NobodyReads, "");
        }
        Failure::refused(format!("{doing}: {error}")).caused_by(error)
    }

    /// The exit code.
    pub(crate) fn code(&self) -> Code {
        self.code
    }

    /// Prints the line on stderr, with all causes if requested. Returns the exit code.
    pub(crate) fn report(&self, with_causes: bool) -> ExitCode {
        if matches!(self.code, Code::NobodyReads | Code::Interrupted) {
            return ExitCode::from(self.code as u8);
        }
        tell(&format!("error: {}", one_line(&self.message)));
        if with_causes {
            let mut cause = self.source.as_deref().map(|source| source as &dyn Error);
            while let Some(error) = cause {
                // A status would print its own causes as debug output.
                let text = match error.downcast_ref::<tonic::Status>() {
                    Some(status) => format!("gRPC status {}: {}", status.code() as i32, status.message()),
                    None => error.to_string(),
                };
                tell(&format!("  caused by: {}", one_line(&text)));
                cause = error.source();
            }
        }
        ExitCode::from(self.code as u8)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl From<caudal_client::Error> for Failure {
    fn from(error: caudal_client::Error) -> Failure {
        let code = code_of(&error);
        Failure::new(code, error.to_string()).caused_by(Causes(error))
    }
}

/// The exit code for an error of the SDK.
pub(crate) fn code_of(error: &caudal_client::Error) -> Code {
    code(error.kind(), error.reason())
}

fn code(kind: ErrorKind, reason: Option<Reason>) -> Code {
    match (kind, reason) {
        (ErrorKind::Unreachable | ErrorKind::TimedOut | ErrorKind::UnknownOutcome, _) => Code::Unreachable,
        (ErrorKind::Busy, Some(Reason::DiskFull | Reason::Throttled | Reason::PartitionClosed)) => {
            Code::Refused
        }
        // There was no leader for the whole time: that is not a refusal.
        (ErrorKind::Busy, _) => Code::Unreachable,
        _ => Code::Refused,
    }
}

/// The reason of an SDK error and its causes. The message itself is already in the failure's line.
#[derive(Debug)]
struct Causes(caudal_client::Error);

impl fmt::Display for Causes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "kind={}", tally::kind(self.0.kind()))?;
        if let Some(reason) = self.0.reason() {
            write!(f, " reason={}", reason.as_str_name())?;
        }
        for (key, value) in self.0.metadata() {
            write!(f, " {key}={value}")?;
        }
        Ok(())
    }
}

impl Error for Causes {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        self.0.source()
    }
}

/// Replaces line ends and other control characters, so that a message is always one line.
pub(crate) fn one_line(text: &str) -> String {
    text.trim().chars().map(|c| if is_plain(c) { c } else { ' ' }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broken_pipe_is_no_error() {
        let failure = Failure::io("cannot write to stdout", io::Error::from(io::ErrorKind::BrokenPipe));
        assert_eq!(failure.code(), Code::NobodyReads);
        let failure = Failure::io("cannot write to stdout", io::Error::from(io::ErrorKind::StorageFull));
        assert_eq!(failure.code(), Code::Refused);
    }

    #[test]
    fn who_found_nobody_to_decide_was_not_refused() {
        for (kind, reason, expected) in [
            (ErrorKind::Busy, Some(Reason::LeaderNotReady), Code::Unreachable),
            (ErrorKind::Busy, None, Code::Unreachable),
            (ErrorKind::UnknownOutcome, Some(Reason::UnknownOutcome), Code::Unreachable),
            (ErrorKind::TimedOut, None, Code::Unreachable),
            (ErrorKind::Busy, Some(Reason::DiskFull), Code::Refused),
            (ErrorKind::Exists, Some(Reason::TopicExists), Code::Refused),
        ] {
            assert_eq!(code(kind, reason), expected, "{kind:?} {reason:?}");
        }
    }

    #[test]
    fn a_message_stays_on_its_line() {
        assert_eq!(one_line("a\nb\tc\u{1b}[31m\n"), "a b c [31m");
    }
}
