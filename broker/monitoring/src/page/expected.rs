//! Refusals whose counters are shown at 0 from the start: Prometheus misses the first increase of a new series.

use std::ops::RangeInclusive;

/// Reasons, by number.
type Reasons = RangeInclusive<usize>;

/// Reasons for which any service may refuse a request.
const COMMON: [Reasons; 3] = [1..=5, 40..=44, 60..=65];

/// Further reasons of single services.
const OWN: [(&str, Reasons); 8] = [
    ("ClusterService", 70..=75),
    ("FetchService", 50..=51),
    ("GroupService", 80..=93),
    ("ProduceService", 30..=31),
    ("QueueService", 120..=121),
    ("TopicService", 6..=14),
    ("TransactionService", 110..=116),
    ("TransferService", 15..=15),
];

/// Reasons for which a producer's batch may be refused.
const BATCH: [Reasons; 7] = [3..=5, 12..=12, 14..=14, 20..=28, 30..=33, 40..=44, 60..=65];

/// Whether a request to a service can be expected to have this outcome.
pub(super) fn of_request(service: &str, outcome: usize) -> bool {
    let own = OWN.iter().filter(|(name, _)| *name == service).map(|(_, own)| own);
    COMMON.iter().chain(own).any(|reasons| reasons.contains(&outcome))
}

/// Whether a batch can.
pub(super) fn of_batch(outcome: usize) -> bool {
    BATCH.iter().any(|reasons| reasons.contains(&outcome))
}

#[cfg(test)]
mod tests {
    use caudal_proto::v1::Reason;

    use super::*;

    #[test]
    fn each_service_has_reasons_of_its_own() {
        let expected = |service, reason: Reason| of_request(service, reason as usize);
        assert!(expected("ClusterService", Reason::CannotRemoveNode));
        assert!(!expected("FetchService", Reason::CannotRemoveNode));
        assert!(expected("FetchService", Reason::OffsetOutOfRange));
        assert!(!expected("MetadataService", Reason::UnknownGroup) && expected("", Reason::Throttled));
        assert!(of_batch(Reason::DiskFull as usize) && !of_batch(Reason::UnknownNode as usize));
    }

    #[test]
    fn every_service_named_here_exists() {
        for (service, _) in OWN {
            let described = caudal_proto::DESCRIPTORS.windows(service.len());
            assert!(described.into_iter().any(|bytes| bytes == service.as_bytes()), "{service}");
        }
    }

    #[test]
    fn every_number_is_that_of_a_reason() {
        let all = COMMON.iter().chain(OWN.iter().map(|(_, own)| own)).chain(&BATCH);
        for number in all.cloned().flatten() {
            assert!(Reason::try_from(number as i32).is_ok(), "{number}");
        }
    }
}
