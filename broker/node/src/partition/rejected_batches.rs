//! Lets a producer continue after a batch that failed schema validation or had a misplaced key, once it has aborted that batch's transaction.
//!
//! librdkafka neither reuses the batch's sequence numbers nor bumps its epoch, so its next transaction begins with a gap. Only
//! this exact gap is accepted: nothing that the producer could still commit is missing in it. A new leader does not know it.

use std::collections::BTreeMap;

use caudal_proto::batch::Marker;

use crate::event::Batch;
use crate::limits::AWAITED_RETRIES_MAX;

struct Rejected {
    epoch: i16,
    /// The sequence number after the batch.
    end: i32,
    is_aborted: bool,
}

/// By producer id, until that producer's next batch is appended.
#[derive(Default)]
pub(super) struct RejectedBatches(BTreeMap<i64, Rejected>);

impl RejectedBatches {
    /// With KIP-890, every transaction has a new epoch.
    pub(super) fn note(&mut self, batch: &Batch) {
        if batch.transaction.as_ref().is_some_and(|transaction| !transaction.adds) {
            if self.0.len() >= AWAITED_RETRIES_MAX {
                self.0.pop_first();
            }
            let header = &batch.header;
            let end = header.base_sequence.wrapping_add(header.count) & i32::MAX;
            self.0.insert(
                header.producer_id,
                Rejected { epoch: header.producer_epoch, end, is_aborted: false },
            );
        }
    }

    pub(super) fn end_transaction(&mut self, marker: Marker) {
        match self.0.get_mut(&marker.producer_id) {
            Some(rejected) if !marker.commit => rejected.is_aborted = true,
            _ => self.forget(marker.producer_id),
        }
    }

    pub(super) fn forget(&mut self, producer_id: i64) {
        self.0.remove(&producer_id);
    }

    /// Whether this batch directly follows a rejected one whose transaction was aborted.
    pub(super) fn precede(&self, batch: &Batch) -> bool {
        let header = &batch.header;
        let follows = |it: &Rejected| {
            it.is_aborted && (it.epoch, it.end) == (header.producer_epoch, header.base_sequence)
        };
        batch.transaction.is_some() && self.0.get(&header.producer_id).is_some_and(follows)
    }
}
