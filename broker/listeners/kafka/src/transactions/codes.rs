//! The error codes of transactional requests. Most codes that a client does not expect in a response stop its producer for good.

use caudal_broker_api::errors::Refusal;
use caudal_broker_api::transactions::TransactionRefusal;
use caudal_kafka::{Api, ErrorCode};

use crate::codes;

/// The code for any rejection of a request to a coordinator.
pub(crate) fn of_coordinator(refusal: &Refusal, api: Api, version: i16) -> ErrorCode {
    match (refusal, refusal.transaction()) {
        (_, Some(refusal)) => of(refusal, api, version),
        (Refusal::LevelRises, _) => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
        (Refusal::OldBroker { .. }, _) => ErrorCode::UNSUPPORTED_VERSION,
        (Refusal::InvalidTopicName { .. }, _) => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        _ => codes::group(refusal),
    }
}

/// The code for a rejection that concerns a transaction.
pub(crate) fn of(refusal: &TransactionRefusal, api: Api, version: i16) -> ErrorCode {
    match refusal {
        TransactionRefusal::InvalidId { .. } => ErrorCode::INVALID_REQUEST,
        TransactionRefusal::InvalidTimeout { .. } => ErrorCode::INVALID_TRANSACTION_TIMEOUT,
        TransactionRefusal::Unknown { .. } => ErrorCode::TRANSACTIONAL_ID_NOT_FOUND,
        TransactionRefusal::ProducerMismatch { .. } => ErrorCode::INVALID_PRODUCER_ID_MAPPING,
        TransactionRefusal::Fenced { .. } | TransactionRefusal::Aborted { expired: true, .. } => {
            fenced(api, version)
        }
        TransactionRefusal::NotAdded { .. }
        | TransactionRefusal::Aborted { .. }
        | TransactionRefusal::Committed { .. }
        | TransactionRefusal::NotOpen { .. } => ErrorCode::INVALID_TXN_STATE,
        TransactionRefusal::Concurrent { .. }
        | TransactionRefusal::CoordinatorUnavailable { .. }
        | TransactionRefusal::StaleConnection => temporary(api),
        TransactionRefusal::Full { .. } => full(api, version),
    }
}

fn fenced(api: Api, version: i16) -> ErrorCode {
    match (api, version) {
        (Api::InitProducerId, 4..) | (Api::AddPartitionsToTxn | Api::AddOffsetsToTxn | Api::EndTxn, 2..) => {
            ErrorCode::PRODUCER_FENCED
        }
        _ => ErrorCode::INVALID_PRODUCER_EPOCH,
    }
}

/// A code after which clients of every version repeat the request.
fn temporary(api: Api) -> ErrorCode {
    match api {
        Api::Produce => ErrorCode::NOT_ENOUGH_REPLICAS,
        Api::TxnOffsetCommit => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
        _ => ErrorCode::CONCURRENT_TRANSACTIONS,
    }
}

fn full(api: Api, version: i16) -> ErrorCode {
    match (api, version) {
        // There is nothing to abort yet.
        (Api::InitProducerId, _) => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
        (Api::Produce, 11..) | (Api::AddOffsetsToTxn | Api::TxnOffsetCommit, 4..) => {
            ErrorCode::TRANSACTION_ABORTABLE
        }
        _ => ErrorCode::POLICY_VIOLATION,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_is_used_only_in_versions_that_have_it() {
        let fenced = TransactionRefusal::Fenced { id: String::new() };
        let full = TransactionRefusal::Full { what: "", limit: 1 };
        let expired = TransactionRefusal::Aborted { id: String::new(), expired: true };
        let old_epoch = ErrorCode::INVALID_PRODUCER_EPOCH;
        for (refusal, api, first, before, since) in [
            (&fenced, Api::InitProducerId, 4, old_epoch, ErrorCode::PRODUCER_FENCED),
            (&fenced, Api::EndTxn, 2, old_epoch, ErrorCode::PRODUCER_FENCED),
            (&fenced, Api::TxnOffsetCommit, 5, old_epoch, old_epoch),
            (&expired, Api::EndTxn, 2, old_epoch, ErrorCode::PRODUCER_FENCED),
            (&full, Api::Produce, 11, ErrorCode::POLICY_VIOLATION, ErrorCode::TRANSACTION_ABORTABLE),
        ] {
            assert_eq!((of(refusal, api, first - 1), of(refusal, api, first)), (before, since), "{api:?}");
        }
    }

    #[test]
    fn a_temporary_rejection_has_a_code_that_its_request_retries() {
        let concurrent: Refusal = TransactionRefusal::Concurrent { id: String::new() }.into();
        for (refusal, api, code) in [
            (&concurrent, Api::AddPartitionsToTxn, ErrorCode::CONCURRENT_TRANSACTIONS),
            (&concurrent, Api::TxnOffsetCommit, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS),
            (&concurrent, Api::Produce, ErrorCode::NOT_ENOUGH_REPLICAS),
            (&Refusal::LevelRises, Api::InitProducerId, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS),
            (&Refusal::UnknownOutcome, Api::EndTxn, ErrorCode::COORDINATOR_NOT_AVAILABLE),
        ] {
            assert_eq!(of_coordinator(refusal, api, 3), code, "{api:?}");
        }
    }
}
