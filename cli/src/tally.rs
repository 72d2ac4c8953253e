//! Commands for several things, each of which can fail on its own.

use caudal_client::ErrorKind;
use serde::Serialize;

use crate::context::tell;
use crate::failure::{Code, Failure, one_line};

/// Counts successes, and keeps failures.
#[derive(Default)]
pub(crate) struct Tally {
    done: usize,
    failures: Vec<Failure>,
}

/// An error inside a JSON document.
#[derive(Debug, Serialize)]
pub(crate) struct ErrorDocument {
    /// What to do about it; see [`kind`].
    pub(crate) kind: &'static str,
    /// The broker's reason, if it gave one.
    pub(crate) reason: Option<&'static str>,
    /// One line.
    pub(crate) message: String,
}

impl ErrorDocument {
    /// The document for an error.
    pub(crate) fn new(error: &caudal_client::Error) -> ErrorDocument {
        ErrorDocument {
            kind: kind(error.kind()),
            reason: error.reason().map(|reason| reason.as_str_name()),
            message: one_line(&error.to_string()),
        }
    }

    /// The result for the thing, in a word for a table.
    pub(crate) fn status(&self) -> &'static str {
        match self.kind {
            "unknown_outcome" | "timed_out" | "unreachable" => "unknown",
            "busy" => "unavailable",
            _ => "rejected",
        }
    }
}

impl Tally {
    /// Counts a result and returns it.
    pub(crate) fn take<T>(&mut self, answer: Result<T, caudal_client::Error>) -> Result<T, ErrorDocument> {
        match answer {
            Ok(done) => {
                self.done += 1;
                Ok(done)
            }
            Err(error) => {
                let document = ErrorDocument::new(&error);
                self.failures.push(error.into());
                Err(document)
            }
        }
    }

    /// Ends the command. A single failure is returned itself; otherwise there is one line for each, and a count of the `things`
    /// that are not `done`.
    pub(crate) fn finish(mut self, things: &str, done: &str) -> Result<(), Failure> {
        let failed = self.failures.len();
        if failed == 0 {
            return Ok(());
        }
        if failed == 1 && self.done == 0 {
            return Err(self.failures.swap_remove(0));
        }
        for failure in &self.failures {
            tell(&format!("error: {}", one_line(&failure.to_string())));
        }
        let code = if self.done > 0 { Code::Partly } else { self.failures[0].code() };
        let all = self.done + failed;
        Err(Failure::new(code, format!("{failed} of {all} {things} not {done}; see the errors above")))
    }
}

/// The word for scripts.
pub(crate) fn kind(kind: ErrorKind) -> &'static str {
    match kind {
        ErrorKind::Invalid => "invalid",
        ErrorKind::Unsupported => "unsupported",
        ErrorKind::NotFound => "not_found",
        ErrorKind::Exists => "exists",
        ErrorKind::Denied => "denied",
        ErrorKind::OutOfRange => "out_of_range",
        ErrorKind::Damaged => "damaged",
        ErrorKind::Fenced => "fenced",
        ErrorKind::UnknownOutcome => "unknown_outcome",
        ErrorKind::Busy => "busy",
        ErrorKind::Unreachable => "unreachable",
        ErrorKind::TimedOut => "timed_out",
        ErrorKind::Closed => "closed",
        ErrorKind::Internal => "internal",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn part_of_it_is_exit_code_4() {
        let failure = || Failure::refused("no");
        let tally = Tally { done: 1, failures: vec![failure()] };
        assert_eq!(tally.finish("topics", "created").unwrap_err().code(), Code::Partly);
        let tally = Tally { done: 0, failures: vec![failure(), failure()] };
        assert_eq!(tally.finish("topics", "created").unwrap_err().code(), Code::Refused);
        assert!(Tally { done: 2, failures: vec![] }.finish("topics", "created").is_ok());
    }
}
