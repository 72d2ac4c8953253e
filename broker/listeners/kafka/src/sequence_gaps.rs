//! Handles batches that follow a refused one: an idempotent producer sends them before it learns of the refusal.
//!
//! They leave a gap in its sequence, or are the first batches of it that a new leader sees. That is no mistake: the producer
//! must send all of them again in order. If it were told of the gap, some clients would fail for good.

use std::collections::BTreeMap;

use caudal_broker_api::errors::{Advice, Refusal, classify};
use caudal_broker_api::topics::PartitionId;

/// For each partition of a connection, the last request whose batch got a temporary refusal.
#[derive(Debug, Default)]
pub(super) struct Refused(BTreeMap<PartitionId, u64>);

impl Refused {
    /// The refusal to answer a batch with. Its request has this `number`, and `told` requests had been answered when it began.
    pub(super) fn answer(
        &mut self,
        partition: PartitionId,
        (number, told): (u64, u64),
        refusal: Refusal,
    ) -> Refusal {
        let is_behind = self.0.get(&partition).is_some_and(|before| told <= *before);
        let refusal = match refusal {
            Refusal::OutOfOrderSequence { .. } | Refusal::ProducerUnknown { .. } if is_behind => {
                Refusal::LeaderNotReady
            }
            refusal => refusal,
        };
        if matches!(classify(&refusal).1, Advice::Again | Advice::Elsewhere) {
            self.0.insert(partition, number);
        }
        refusal
    }

    /// Called when all requests are answered and nothing is under way.
    pub(super) fn clear(&mut self) {
        self.0.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_sent_before_its_producer_knew_better_is_to_be_sent_again() {
        let (mut refused, id) = (Refused::default(), PartitionId::CONTROL);
        let gap = || Refusal::OutOfOrderSequence { producer_id: 7, sequence: 5, expected: 0 };
        let full = || Refusal::Throttled { limit: "bytes" };
        assert_eq!(refused.answer(id, (0, 0), gap()), gap(), "nothing was refused before it");
        assert_eq!(refused.answer(id, (1, 0), full()), full());
        for behind in [(2, 0), (3, 2)] {
            assert_eq!(refused.answer(id, behind, gap()), Refusal::LeaderNotReady, "{behind:?}");
        }
        assert_eq!(refused.answer(id, (4, 4), gap()), gap(), "its producer had heard of all of them");
    }
}
