//! Decides whether a producer that the partition does not know may begin with a sequence other than 0.

use std::collections::BTreeSet;

use crate::event::{Batch, FirstSequence};
use crate::limits::AWAITED_RETRIES_MAX;

/// The batches that were rejected once, and are accepted when they are retried: producer id, epoch and sequence.
#[derive(Default)]
pub(super) struct FirstBatches(BTreeSet<(i64, i16, i32)>);

impl FirstBatches {
    /// Whether this batch of an unknown producer is accepted.
    pub(super) fn admit(&mut self, batch: &Batch) -> bool {
        let key = (batch.header.producer_id, batch.header.producer_epoch, batch.header.base_sequence);
        match batch.first_sequence {
            FirstSequence::Zero => false,
            FirstSequence::Any => true,
            FirstSequence::AnyOnRetry if self.0.remove(&key) => true,
            FirstSequence::AnyOnRetry => {
                if self.0.len() >= AWAITED_RETRIES_MAX {
                    self.0.pop_first();
                }
                self.0.insert(key);
                false
            }
        }
    }
}
