//! How a command fails: a line on stderr, and one of the exit codes of `caudal`.

use std::io::Write;
use std::process::ExitCode;

use caudal_client::ErrorKind;

pub(crate) const FAILED: u8 = 1;
const USAGE: u8 = 2;
const UNREACHABLE: u8 = 3;
pub(crate) const PARTLY_DONE: u8 = 4;
pub(crate) const PANICKED: u8 = 101;
pub(crate) const INTERRUPTED: u8 = 130;

#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) code: u8,
    pub(crate) message: String,
}

impl Failure {
    pub(crate) fn new(code: u8, message: impl ToString) -> Failure {
        Failure { code, message: message.to_string() }
    }

    pub(crate) fn failed(message: impl ToString) -> Failure {
        Failure::new(FAILED, message)
    }

    pub(crate) fn usage(message: impl ToString) -> Failure {
        Failure::new(USAGE, message)
    }

    pub(crate) fn about(self, subject: &str) -> Failure {
        Failure { message: format!("{subject}: {}", self.message), ..self }
    }

    pub(crate) fn report(self) -> ExitCode {
        let _ = writeln!(std::io::stderr(), "error: {}", one_line(&self.message));
        ExitCode::from(self.code)
    }
}

/// Messages can quote a server's response, which must not control the terminal.
pub(crate) fn one_line(text: &str) -> String {
    text.trim().replace(char::is_control, " ")
}

impl From<caudal_client::Error> for Failure {
    fn from(error: caudal_client::Error) -> Failure {
        use ErrorKind::{Busy, TimedOut, UnknownOutcome, Unreachable};
        let is_unreachable = matches!(error.kind(), Unreachable | TimedOut | UnknownOutcome | Busy);
        Failure::new(if is_unreachable { UNREACHABLE } else { FAILED }, error)
    }
}

impl From<caudal_lake_table::Error> for Failure {
    fn from(error: caudal_lake_table::Error) -> Failure {
        Failure::failed(error)
    }
}
