//! Maps the broker's errors to the status codes that Pub/Sub's clients expect.

use std::collections::HashMap;

use caudal_broker_api::errors::{self, DOMAIN, Failed};
use caudal_proto::v1::{PartitionError, Reason};
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};

fn code(error: &PartitionError) -> Code {
    match error.reason() {
        Reason::UnknownTopic | Reason::UnknownTopicId | Reason::UnknownQueue => Code::NotFound,
        Reason::TopicExists | Reason::QueueExists => Code::AlreadyExists,
        Reason::NotAllowed | Reason::InternalTopic => Code::PermissionDenied,
        Reason::DiskFull | Reason::Throttled | Reason::GroupFull => Code::ResourceExhausted,
        Reason::InvalidArgument
        | Reason::InvalidTopicName
        | Reason::InvalidGroupId
        | Reason::InvalidConfigValue
        | Reason::MessageTooLarge
        | Reason::KeyRequired
        | Reason::MisplacedKey
        | Reason::SchemaViolation => Code::InvalidArgument,
        // The login has expired during the call. The next attempt brings a new token, or is rejected before it gets here.
        Reason::NotAuthenticated => Code::Unavailable,
        // Clients name no partitions, so a broker is behind, or a replica is being repaired or replaced.
        Reason::UnknownPartition | Reason::PartitionClosed | Reason::DataDamaged => Code::Unavailable,
        // This includes a broken stream between two brokers.
        Reason::Internal | Reason::Unspecified => Code::Unavailable,
        // Another broker's status does not mark these as retriable.
        Reason::NotLeader | Reason::NotCoordinator => Code::Unavailable,
        _ if error.retriable => Code::Unavailable,
        _ => Code::FailedPrecondition,
    }
}

/// The details have no metadata, which clients would take for ack IDs.
pub(crate) fn of(error: PartitionError) -> Status {
    let details = ErrorDetails::with_error_info(error.reason().as_str_name(), DOMAIN, HashMap::new());
    Status::with_error_details(code(&error), error.message, details)
}

pub(crate) fn failed(failed: impl Into<Failed>) -> Status {
    of(failed.into().error())
}

/// Fails if the result for an item of a request has an error.
pub(crate) fn check(error: Option<PartitionError>) -> Result<(), Status> {
    error.map_or(Ok(()), |error| Err(of(error)))
}

pub(crate) fn invalid(field: &str, why: impl Into<String>) -> Status {
    failed(errors::invalid(field, why))
}

/// Rejects the first of these fields that is set.
pub(crate) fn reject_unsupported(fields: &[(&str, bool)]) -> Result<(), Status> {
    match fields.iter().find(|(_, is_set)| *is_set) {
        Some((field, _)) => Err(invalid(field, "Caudal does not support this field; leave it unset")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use caudal_broker_api::errors::{AccessRefusal, Refusal};

    use super::*;

    #[test]
    fn elections_shutdowns_and_expired_logins_are_unavailable() {
        let expired = AccessRefusal::NotAuthenticated { why: "expired" }.into();
        let lost = [Refusal::UnknownOutcome, Refusal::TimedOut, Refusal::CutOff];
        for refusal in [Refusal::LeaderNotReady, Refusal::ShuttingDown, expired].into_iter().chain(lost) {
            assert_eq!(failed(refusal.clone()).code(), Code::Unavailable, "{refusal}");
        }
        assert_eq!(failed(Failed::There(Box::new(Status::cancelled("reset")))).code(), Code::Unavailable);
    }
}
