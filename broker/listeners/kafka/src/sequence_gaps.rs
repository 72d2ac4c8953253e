//! Handles batches that follow a refused one: an idempotent producer sends them before it learns of the refusal.
//!
//! They leave a gap in its sequence, or are the first batches of it that a new leader sees. That is no mistake: the producer
//! must send all of them again in order. If it were told of the gap, some clients would fail for good.

use std::collections::BTreeMap;

use caudal_broker_api::errors::{Advice, Refusal, classify};
use caudal_broker_api::topics::PartitionId;

use crate::limits::IDEMPOTENT_BATCHES_IN_FLIGHT;

/// The temporary refusals of one connection.
#[derive(Debug, Default)]
pub(super) struct Refused {
    /// For each partition, the last request whose batch got one.
    last: BTreeMap<PartitionId, u64>,
    /// How many more batches may have been sent while validation waited for the registry. The connection was not read meanwhile.
    unread: BTreeMap<PartitionId, u8>,
}

impl Refused {
    /// The refusal to answer a batch with. Its request has this `number`, and `told` requests had been answered when it began.
    pub(super) fn answer(
        &mut self,
        partition: PartitionId,
        (number, told): (u64, u64),
        refusal: Refusal,
    ) -> Refusal {
        if matches!(refusal, Refusal::ValidationUnavailable { .. }) {
            self.unread.insert(partition, IDEMPOTENT_BATCHES_IN_FLIGHT - 1);
        }
        let is_behind = self.last.get(&partition).is_some_and(|before| told <= *before);
        let refusal = match refusal {
            Refusal::OutOfOrderSequence { .. } | Refusal::ProducerUnknown { .. }
                if is_behind || self.was_unread(partition) =>
            {
                Refusal::LeaderNotReady
            }
            refusal => refusal,
        };
        if matches!(classify(&refusal).1, Advice::Again | Advice::Elsewhere) {
            self.last.insert(partition, number);
        }
        refusal
    }

    fn was_unread(&mut self, partition: PartitionId) -> bool {
        let Some(left) = self.unread.remove(&partition) else { return false };
        self.unread.extend((left > 1).then_some((partition, left - 1)));
        true
    }

    /// Called when all requests are answered and nothing is under way.
    pub(super) fn clear(&mut self) {
        self.last.clear();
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
