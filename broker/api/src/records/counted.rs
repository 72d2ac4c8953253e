//! Counts the outcomes of producers' batches, and the records that consumers get, for every listener.

use bytes::Bytes;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_node::Receipt;
use caudal_broker_runtime::meters::requests::{OK, OTHER};
use caudal_broker_runtime::views::partition_view::PartitionView;
use caudal_broker_state::Quota;
use caudal_proto::batch::HEADER_BYTES;
use caudal_proto::v1::Reason;

use crate::RequestContext;
use crate::errors::reasons::reason;

/// The outcome of a batch.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Ending {
    outcome: usize,
    /// Records that this request has written.
    records: u64,
}

impl Ending {
    /// From the answer to a batch.
    pub(crate) fn of(outcome: &Result<Receipt, Refusal>) -> Ending {
        match outcome {
            Ok(receipt) if receipt.duplicate => Ending { outcome: OK, records: 0 },
            Ok(receipt) => {
                let records = receipt.last_offset.0 - receipt.base_offset.0 + 1;
                Ending { outcome: OK, records: u64::try_from(records).unwrap_or(0) }
            }
            Err(refusal) => Ending::refused(refusal),
        }
    }

    /// A batch that was refused, or whose outcome is not known.
    pub(crate) fn refused(refusal: &Refusal) -> Ending {
        Ending { outcome: number(reason(refusal)), records: 0 }
    }

    /// A batch that is accepted without waiting for its outcome.
    pub(crate) fn taken(records: u64) -> Ending {
        Ending { outcome: OK, records }
    }
}

impl RequestContext {
    /// Counts a batch of `bytes`; `view` is its partition's, if there is one.
    pub(crate) fn note_batch(&self, view: Option<&PartitionView>, bytes: u64, ending: Ending) {
        self.meter.batches.count(ending.outcome);
        if let Some(view) = view.filter(|_| ending.records > 0) {
            view.traffic.produced(ending.records, bytes);
        }
    }

    /// Counts batches that a consumer gets.
    pub(crate) fn note_fetched(&self, view: &PartitionView, batches: &[Bytes]) {
        // The number of records is the last field of a header. These batches are verified, so nothing else is parsed.
        let count = |batch: &Bytes| Some(u32::from_be_bytes(*batch.get(..HEADER_BYTES)?.last_chunk()?));
        let records = batches.iter().filter_map(count).map(u64::from).sum();
        let bytes = batches.iter().map(|batch| batch.len() as u64).sum();
        view.traffic.fetched(records, bytes);
        self.security.charge(&self.caller, Quota::FetchBytes, bytes);
    }
}

/// The index of a reason among the outcomes.
pub fn number(reason: Reason) -> usize {
    usize::try_from(reason as i32).unwrap_or(OTHER)
}

#[cfg(test)]
mod tests {
    use caudal_broker_runtime::meters::requests::OUTCOMES;

    use super::*;

    #[test]
    fn a_refused_batch_counts_by_its_reason() {
        let refused = Ending::of(&Err(Refusal::ShuttingDown));
        assert_eq!((refused.outcome, refused.records), (Reason::ShuttingDown as usize, 0));
    }

    #[test]
    fn every_reason_has_a_place() {
        let numbers = (0..10_000).filter(|number| Reason::try_from(*number).is_ok());
        assert!(numbers.max().unwrap() < OTHER as i32 && OTHER < OUTCOMES);
    }
}
