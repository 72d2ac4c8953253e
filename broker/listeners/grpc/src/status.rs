//! Turns refusals into gRPC statuses, for all calls. `docs/reference/errors.md` has the same for users.

use std::collections::HashMap;
use std::time::Duration;

use caudal_broker_api::errors::{Advice, DOMAIN, RETRY_AFTER_MS, Refusal, classify, metadata};
use caudal_proto::v1::{PartitionError, Reason};
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};

/// The gRPC code of a reason.
#[expect(clippy::too_many_lines, reason = "one line for each reason")]
fn code(reason: Reason) -> Code {
    match reason {
        Reason::InvalidArgument
        | Reason::InvalidTopicName
        | Reason::InvalidPartitions
        | Reason::InvalidReplicas
        | Reason::UnknownConfig
        | Reason::InvalidConfigValue
        | Reason::UnsupportedConfig
        | Reason::MessageTooLarge
        | Reason::CorruptBatch
        | Reason::UnsupportedBatchFormat
        | Reason::UnsupportedCodec
        | Reason::InvalidRecordCount
        | Reason::KeyRequired
        | Reason::MisplacedKey
        | Reason::SchemaViolation
        | Reason::BatchInflatesTooLarge
        | Reason::InvalidTimestamp
        | Reason::InvalidGroupId
        | Reason::InvalidPattern
        | Reason::SubscriptionTooLarge
        | Reason::UnknownAssignor => Code::InvalidArgument,
        Reason::UnknownTopic
        | Reason::UnknownTopicId
        | Reason::UnknownPartition
        | Reason::UnknownNode
        | Reason::UnknownUser
        | Reason::UnknownKey
        | Reason::UnknownGroup => Code::NotFound,
        Reason::MoveUnderWay
        | Reason::NoMove
        | Reason::MajorityIntact
        | Reason::OldBroker
        | Reason::ScanLimit
        | Reason::CannotCheck
        | Reason::CannotRemoveNode
        | Reason::ProducerUnknown
        | Reason::ProducerFenced
        | Reason::OutOfOrderSequence
        | Reason::NotLeader
        | Reason::WrongCluster
        | Reason::FencedLeaderEpoch
        | Reason::NotAssigned
        | Reason::GroupNotEmpty
        | Reason::InconsistentGroup
        | Reason::SecurityDisabled
        | Reason::NotCoordinator => Code::FailedPrecondition,
        Reason::LeaderNotReady
        | Reason::UnknownLeaderEpoch
        | Reason::UnknownOutcome
        | Reason::PartitionClosed
        | Reason::RemoteUnavailable
        | Reason::ShuttingDown
        | Reason::RebalanceUnderWay => Code::Unavailable,
        Reason::TopicExists | Reason::UserExists | Reason::DuplicateSequence | Reason::IdReused => {
            Code::AlreadyExists
        }
        Reason::TlsRequired | Reason::NotAuthenticated => Code::Unauthenticated,
        Reason::NotAllowed | Reason::InternalTopic => Code::PermissionDenied,

        Reason::DeleteNotInPolicy | Reason::ImportMode | Reason::NotImporting | Reason::OffsetCommitted => {
            Code::FailedPrecondition
        }
        Reason::InvalidTransactionalId | Reason::InvalidTransactionTimeout => Code::InvalidArgument,
        Reason::UnknownTransactionalId => Code::NotFound,
        Reason::ProducerIdMismatch | Reason::InvalidTransactionState => Code::FailedPrecondition,
        Reason::TransactionInProgress => Code::Unavailable,
        Reason::TransactionFull => Code::ResourceExhausted,
        Reason::UnknownQueue | Reason::UnknownSubject | Reason::UnknownSchema => Code::NotFound,
        Reason::IncompatibleSchema | Reason::SchemaConflict => Code::FailedPrecondition,
        Reason::InvalidSchema => Code::InvalidArgument,
        Reason::QueueExists => Code::AlreadyExists,
        Reason::TransactionsUnsupported => Code::Unimplemented,
        Reason::OffsetOutOfRange => Code::OutOfRange,
        Reason::DataDamaged => Code::DataLoss,
        Reason::DiskFull | Reason::Throttled | Reason::GroupFull => Code::ResourceExhausted,
        Reason::TimedOut => Code::DeadlineExceeded,
        Reason::Unspecified | Reason::Internal => Code::Internal,
        Reason::UnknownMember
        | Reason::FencedMemberEpoch
        | Reason::FencedInstance
        | Reason::VersionConflict => Code::Aborted,
    }
}

/// The refusal of one partition as the status of a whole call; `what` names the partition.
pub(crate) fn status_of(error: &PartitionError, what: &str) -> Status {
    let code = if error.retriable { Code::Unavailable } else { Code::FailedPrecondition };
    let values: HashMap<String, String> = error.metadata.clone().into_iter().collect();
    let mut details = ErrorDetails::with_error_info(error.reason().as_str_name(), DOMAIN, values);
    if error.retriable {
        details.set_retry_info(Some(Duration::from_millis(u64::from(error.retry_after_ms))));
    }
    Status::with_error_details(code, format!("{what}: {}", error.message), details)
}

/// An error for an HTTP client, which knows no partitions or leaders, and retries after 429 and 503.
pub(crate) fn for_http(error: PartitionError) -> Status {
    let code = match (error.reason(), code(error.reason())) {
        (_, Code::ResourceExhausted) => Code::ResourceExhausted,
        (Reason::NotLeader | Reason::UnknownOutcome | Reason::TimedOut, _) => Code::Unavailable,
        (_, _) if error.retriable => Code::Unavailable,
        (_, code) => code,
    };
    let details = ErrorDetails::with_error_info(error.reason().as_str_name(), DOMAIN, error.metadata.clone());
    Status::with_error_details(code, error.message, details)
}

/// The same for a write, whose sender may discard its records after a 4xx status.
pub(crate) fn for_http_write(error: PartitionError) -> Status {
    // A migration or an upgrade ends, and a retry finds a topic that was created again.
    let is_temporary =
        matches!(error.reason(), Reason::ImportMode | Reason::OldBroker | Reason::UnknownTopicId);
    for_http(PartitionError { retriable: error.retriable || is_temporary, ..error })
}

/// The end of a `Consume` stream. Its client reconnects after `UNAVAILABLE`, and after nothing else.
pub(crate) fn for_consumer(error: PartitionError) -> Status {
    let code = match error.reason() {
        _ if error.retriable => Code::Unavailable,
        // A stored record is at fault, and not the request.
        Reason::MessageTooLarge | Reason::CorruptBatch => Code::FailedPrecondition,
        reason => code(reason),
    };
    let details = ErrorDetails::with_error_info(error.reason().as_str_name(), DOMAIN, error.metadata.clone());
    Status::with_error_details(code, error.message, details)
}

/// Replaces tonic's status for bytes that are no valid message: the fault is the client's, and tonic calls it internal. `None`
/// for any other status.
pub(crate) fn understood(said: &Status) -> Option<Status> {
    // The broker's own statuses have details.
    let by_tonic = said.code() == Code::Internal && said.details().is_empty();
    by_tonic.then(|| {
        let why = said.message().to_owned();
        status(&Refusal::InvalidArgument { field: "request".to_owned(), why })
    })
}

/// The status of a refusal.
pub(crate) fn status(refusal: &Refusal) -> Status {
    let (reason, advice) = classify(refusal);
    let values: HashMap<String, String> =
        metadata(refusal).into_iter().map(|(key, value)| (key.to_owned(), value)).collect();
    let mut details = ErrorDetails::with_error_info(reason.as_str_name(), DOMAIN, values);
    if advice == Advice::Again {
        details.set_retry_info(Some(Duration::from_millis(u64::from(RETRY_AFTER_MS))));
    }
    Status::with_error_details(code(reason), refusal.to_string(), details)
}

#[cfg(test)]
#[path = "status_tests.rs"]
mod tests;

#[test]
fn a_write_to_a_recreated_topic_is_never_a_client_error() {
    let recreated = Refusal::UnknownTopicId { id: String::new() };
    assert_eq!(
        for_http_write(caudal_broker_api::errors::partition_error(&recreated)).code(),
        Code::Unavailable
    );
}
