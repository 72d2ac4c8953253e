//! What becomes of the transactions that a loss has touched (ADR 97). The acceptance records these decisions, so that every replica
//! follows the same ones, whatever it can still read.

use std::sync::Arc;

use caudal_broker_base::ids::Offset;
use caudal_proto::batch::Header;

use crate::clean::Source;
use crate::outcomes::Outcome;
use crate::{OffsetRange, ReadError, Reader};

/// A transaction in one partition, and whether it survives a loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Decision {
    /// The offset of its first remaining batch.
    pub first: Offset,
    /// The offset of its marker. If that is lost or not written yet, the last offset that was examined for it.
    pub last: Offset,
    pub producer_id: i64,
    pub epoch: i16,
    /// Whether it may continue after `last`.
    pub is_open: bool,
    /// If not, the next marker from `last` on is its outcome.
    pub is_hidden: bool,
}

impl Decision {
    /// Whether a batch belongs to the part of the transaction that was examined.
    fn covers(&self, batch: &Header) -> bool {
        batch.producer_id == self.producer_id && (self.first.0..=self.last.0).contains(&batch.base_offset)
    }

    /// Whether readers of committed records skip a batch that is not a marker, wherever it is stored.
    pub fn hides(&self, batch: &Header) -> bool {
        self.is_hidden && !batch.is_control() && self.covers(batch)
    }

    pub(crate) fn offsets(&self) -> OffsetRange {
        OffsetRange { first: self.first, last: self.last }
    }
}

impl Reader {
    pub fn decisions(&self) -> Arc<[Decision]> {
        Arc::clone(&self.shared().damaged_entries().decisions)
    }

    /// The outcome of a transactional batch. A hidden one counts as aborted.
    pub(crate) fn decided_outcome(
        &self,
        decisions: &[Decision],
        batch: &Header,
    ) -> Result<Option<Outcome>, ReadError> {
        let offset = Offset(batch.base_offset);
        let mut surviving = None;
        for decision in decisions.iter().filter(|decision| decision.producer_id == batch.producer_id) {
            // A transaction that has survived one loss may not survive the next.
            if decision.hides(batch) || self.hides_later_batch(decision, batch)? {
                return Ok(Some(Outcome::Marker { offset, commit: false }));
            }
            if decision.covers(batch) {
                surviving = Some(decision);
            }
        }

        if let Some(decision) = surviving {
            let outcome = self.outcome(batch.producer_id, decision.last)?;
            // If its marker has been lost since, the next one belongs to another transaction.
            if decision.is_open
                || matches!(outcome, Some(Outcome::Marker { offset, .. }) if offset == decision.last)
            {
                return Ok(outcome);
            }
        }
        self.outcome(batch.producer_id, offset)
    }

    /// Whether a batch continues a hidden transaction that was open when it was examined.
    fn hides_later_batch(&self, decision: &Decision, batch: &Header) -> Result<bool, ReadError> {
        let may_continue = decision.is_hidden
            && decision.is_open
            && batch.producer_epoch == decision.epoch
            && batch.base_offset > decision.last.0;
        let has_markers = || {
            let has_segment = self.shared().segments().first_offset() <= decision.last;
            has_segment && !matches!(self.shared().clean.layout().source(decision.last), Source::Remote)
        };
        if !may_continue || !has_markers() {
            return Ok(false);
        }
        Ok(match self.outcome(decision.producer_id, decision.last)? {
            Some(Outcome::Marker { offset, .. }) => batch.base_offset < offset.0,
            Some(Outcome::Unknown(range)) => batch.base_offset < range.first.0,
            None => false,
        })
    }

    /// The intact batches that reads have marked as lost, and that these decisions would release.
    pub fn held_back_by(&self, decisions: &[Decision]) -> Vec<OffsetRange> {
        let notes = self.shared().damaged_entries();
        let marked = decisions.iter().flat_map(|it| notes.hidden.between(it.first, it.last.plus(1)));
        OffsetRange::merge(&Vec::from_iter(marked))
    }
}
