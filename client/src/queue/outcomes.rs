//! Outcomes that wait to be sent: merges them into spans, and finds the result of each in the response.

use std::fmt;

use bytes::Bytes;
use caudal_proto::v1::{Outcome, SettleError, SettleFailure, Settlement};
use tokio::sync::oneshot;

use crate::config::QUEUE_REASON_BYTES;
use crate::error::{Error, ErrorKind};

pub(super) type Confirm = oneshot::Sender<Result<(), Error>>;

/// An outcome with its details.
#[derive(PartialEq, Eq)]
pub(super) struct Verdict {
    pub(super) outcome: Outcome,
    pub(super) duration_ms: Option<u32>,
    pub(super) reason: String,
}

impl From<Outcome> for Verdict {
    fn from(outcome: Outcome) -> Verdict {
        Verdict { outcome, duration_ms: None, reason: String::new() }
    }
}

impl Verdict {
    pub(super) fn with_reason(outcome: Outcome, reason: &dyn fmt::Display) -> Verdict {
        let reason = reason.to_string();
        Verdict {
            reason: reason[..reason.floor_char_boundary(QUEUE_REASON_BYTES)].to_owned(),
            ..outcome.into()
        }
    }
}

/// The outcome of one record.
pub(super) struct Pending {
    pub(super) lease: u64,
    pub(super) offset: i64,
    pub(super) verdict: Verdict,
    pub(super) confirm: Option<Confirm>,
}

/// Everything that has accumulated during the previous request.
#[derive(Default)]
pub(super) struct Outcomes {
    pub(super) records: Vec<Pending>,
    pub(super) flushes: Vec<oneshot::Sender<()>>,
}

/// Consecutive records of one lease with the same outcome.
pub(super) struct Span {
    pub(super) lease: u64,
    pub(super) settlement: Settlement,
    /// One for each offset.
    confirms: Vec<Option<Confirm>>,
}

/// The spans of a lease are in offset order, which is also the order of each key.
pub(super) fn merge(mut records: Vec<Pending>, token: impl Fn(u64) -> Bytes) -> Vec<Span> {
    records.sort_by_key(|record| (record.lease, record.offset));
    let runs =
        records.chunk_by_mut(|a, b| a.lease == b.lease && a.verdict == b.verdict && a.offset + 1 == b.offset);
    let span = |run: &mut [Pending]| {
        let (lease, Verdict { outcome, duration_ms, reason }) = (run[0].lease, &run[0].verdict);
        let (first_offset, last_offset) = (run[0].offset, run[run.len() - 1].offset);
        let settlement = Settlement {
            token: token(lease),
            first_offset,
            last_offset,
            outcome: (*outcome).into(),
            duration_ms: *duration_ms,
            reason: reason.clone(),
        };
        Span { lease, settlement, confirms: run.iter_mut().map(|record| record.confirm.take()).collect() }
    };
    runs.map(span).collect()
}

impl Span {
    /// Fails the records from `first` to `last`. Returns whether the application has dropped a confirmation of theirs.
    pub(super) fn fail(&mut self, (first, last): (i64, i64), error: &Error) -> bool {
        let records = (self.settlement.first_offset..).zip(&mut self.confirms);
        let mut is_unobserved = false;
        for (_, confirm) in records.filter(|(offset, _)| (first..=last).contains(offset)) {
            is_unobserved |= confirm.take().is_some_and(|confirm| confirm.send(Err(error.clone())).is_err());
        }
        is_unobserved
    }

    /// Confirms the records that have not failed.
    pub(super) fn confirm(&mut self) {
        for confirm in self.confirms.drain(..).flatten() {
            let _ = confirm.send(Ok(()));
        }
    }

    pub(super) fn error(&self, failure: &SettleFailure, was_retried: bool) -> Error {
        // The queue recognizes a repeated accept, but no other repeated outcome.
        let is_certain = !was_retried || self.settlement.outcome() == Outcome::Accept;
        let (kind, cause) = match failure.error() {
            SettleError::Stale | SettleError::InvalidToken if is_certain => {
                (ErrorKind::Fenced, "the lease has expired or was ended by a seek")
            }
            SettleError::Waiting => {
                (ErrorKind::UnknownOutcome, "an earlier message of the same key is unfinished")
            }
            _ => {
                (ErrorKind::UnknownOutcome, "the lease has ended, and the outcome may not have been applied")
            }
        };
        let SettleFailure { first_offset, last_offset, .. } = failure;
        Error::new(
            kind,
            format!(
                "cannot settle offsets {first_offset} to {last_offset}: {cause}; they may be delivered again"
            ),
        )
    }
}
