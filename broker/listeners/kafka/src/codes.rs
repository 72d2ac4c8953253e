//! Maps reasons to Kafka's error codes. Which codes clients treat as temporary depends on the request.

use caudal_broker_api::access::ResourceType;
use caudal_broker_api::errors::{AccessRefusal, Refusal, reason};
use caudal_kafka::ErrorCode;
use caudal_proto::v1::Reason;

/// The code for requests about topics and their records.
pub(super) fn of_data(reason: Reason) -> ErrorCode {
    match reason {
        Reason::InvalidTopicName | Reason::InternalTopic => ErrorCode::INVALID_TOPIC_EXCEPTION,
        Reason::UnknownTopic | Reason::UnknownPartition => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        Reason::UnknownTopicId => ErrorCode::UNKNOWN_TOPIC_ID,
        Reason::TopicExists => ErrorCode::TOPIC_ALREADY_EXISTS,
        Reason::InvalidPartitions => ErrorCode::INVALID_PARTITIONS,
        Reason::InvalidReplicas => ErrorCode::INVALID_REPLICATION_FACTOR,
        Reason::UnknownConfig | Reason::InvalidConfigValue | Reason::UnsupportedConfig => {
            ErrorCode::INVALID_CONFIG
        }
        Reason::MessageTooLarge | Reason::BatchInflatesTooLarge => ErrorCode::MESSAGE_TOO_LARGE,
        Reason::CorruptBatch | Reason::DataDamaged => ErrorCode::CORRUPT_MESSAGE,
        Reason::UnsupportedBatchFormat => ErrorCode::UNSUPPORTED_FOR_MESSAGE_FORMAT,
        Reason::UnsupportedCodec => ErrorCode::UNSUPPORTED_COMPRESSION_TYPE,
        Reason::InvalidRecordCount | Reason::KeyRequired | Reason::MisplacedKey | Reason::SchemaViolation => {
            ErrorCode::INVALID_RECORD
        }
        Reason::DeleteNotInPolicy | Reason::ImportMode | Reason::NotImporting | Reason::OffsetCommitted => {
            ErrorCode::POLICY_VIOLATION
        }
        // Kafka's producers send neither ids nor conditions.
        Reason::VersionConflict | Reason::IdReused | Reason::CannotCheck => ErrorCode::INVALID_RECORD,
        Reason::InvalidTimestamp => ErrorCode::INVALID_TIMESTAMP,
        Reason::ProducerUnknown => ErrorCode::UNKNOWN_PRODUCER_ID,
        Reason::ProducerFenced => ErrorCode::INVALID_PRODUCER_EPOCH,
        Reason::OutOfOrderSequence => ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
        Reason::DuplicateSequence => ErrorCode::DUPLICATE_SEQUENCE_NUMBER,
        // Clients refresh their metadata, and find the next leader.
        Reason::NotLeader | Reason::LeaderNotReady | Reason::ShuttingDown => {
            ErrorCode::NOT_LEADER_OR_FOLLOWER
        }
        Reason::FencedLeaderEpoch => ErrorCode::FENCED_LEADER_EPOCH,
        Reason::UnknownLeaderEpoch => ErrorCode::UNKNOWN_LEADER_EPOCH,
        // Clients may send the same again: an idempotent producer's batch is written once.
        Reason::UnknownOutcome | Reason::TimedOut | Reason::Throttled => ErrorCode::REQUEST_TIMED_OUT,
        Reason::OffsetOutOfRange => ErrorCode::OFFSET_OUT_OF_RANGE,
        Reason::DiskFull | Reason::PartitionClosed | Reason::RemoteUnavailable => {
            ErrorCode::KAFKA_STORAGE_ERROR
        }
        Reason::MoveUnderWay => ErrorCode::REASSIGNMENT_IN_PROGRESS,
        Reason::NoMove => ErrorCode::NO_REASSIGNMENT_IN_PROGRESS,
        Reason::NotAllowed | Reason::TlsRequired => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        // The login has ended within the request. The next one closes the connection, and the client logs in again.
        Reason::NotAuthenticated => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        Reason::Internal | Reason::Unspecified => ErrorCode::UNKNOWN_SERVER_ERROR,
        _ => ErrorCode::INVALID_REQUEST,
    }
}

/// The code for requests that the leader of the control partition decides: without one, clients look for it again.
pub(super) fn of_control(reason: Reason) -> ErrorCode {
    match reason {
        Reason::NotLeader | Reason::LeaderNotReady | Reason::ShuttingDown => ErrorCode::NOT_CONTROLLER,
        reason => of_data(reason),
    }
}

/// The code for requests that need a right on the cluster.
pub(super) fn of_cluster(reason: Reason) -> ErrorCode {
    match reason {
        Reason::NotAllowed | Reason::NotAuthenticated | Reason::TlsRequired => {
            ErrorCode::CLUSTER_AUTHORIZATION_FAILED
        }
        Reason::SecurityDisabled => ErrorCode::SECURITY_DISABLED,
        Reason::UnknownUser => ErrorCode::RESOURCE_NOT_FOUND,
        reason => of_control(reason),
    }
}

/// The code that says on what a right is missing; `None` for other refusals.
pub(super) fn not_allowed(refusal: &Refusal) -> Option<ErrorCode> {
    let Refusal::Access(AccessRefusal::NotAllowed { resource, .. }) = refusal else { return None };
    Some(match resource {
        ResourceType::Topic => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        ResourceType::Group => ErrorCode::GROUP_AUTHORIZATION_FAILED,
        ResourceType::Cluster => ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
        ResourceType::TransactionalId => ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
    })
}

/// The code for requests that place replicas on brokers.
pub(super) fn of_placement(reason: Reason) -> ErrorCode {
    match reason {
        // The only argument that can be wrong is the list of brokers.
        Reason::InvalidArgument | Reason::UnknownNode => ErrorCode::INVALID_REPLICA_ASSIGNMENT,
        reason => of_control(reason),
    }
}

/// The code for requests to the coordinator of a group.
pub(super) fn of_group(reason: Reason) -> ErrorCode {
    match reason {
        Reason::InvalidGroupId => ErrorCode::INVALID_GROUP_ID,
        Reason::UnknownGroup => ErrorCode::GROUP_ID_NOT_FOUND,
        Reason::UnknownMember => ErrorCode::UNKNOWN_MEMBER_ID,
        Reason::FencedMemberEpoch => ErrorCode::ILLEGAL_GENERATION,
        Reason::FencedInstance => ErrorCode::FENCED_INSTANCE_ID,
        Reason::NotAssigned => ErrorCode::STALE_MEMBER_EPOCH,
        Reason::GroupNotEmpty => ErrorCode::NON_EMPTY_GROUP,
        Reason::GroupFull | Reason::SubscriptionTooLarge => ErrorCode::GROUP_MAX_SIZE_REACHED,
        Reason::InconsistentGroup => ErrorCode::INCONSISTENT_GROUP_PROTOCOL,
        Reason::NotCoordinator => ErrorCode::NOT_COORDINATOR,
        Reason::RebalanceUnderWay => ErrorCode::REBALANCE_IN_PROGRESS,
        // Clients look for the coordinator again.
        Reason::LeaderNotReady
        | Reason::NotLeader
        | Reason::ShuttingDown
        | Reason::UnknownOutcome
        | Reason::TimedOut
        | Reason::Throttled
        | Reason::NotAuthenticated
        | Reason::DiskFull => ErrorCode::COORDINATOR_NOT_AVAILABLE,
        other => of_data(other),
    }
}

/// The code for a refusal that concerns records.
pub(super) fn data(refusal: &Refusal) -> ErrorCode {
    not_allowed(refusal).unwrap_or_else(|| of_data(reason(refusal)))
}

/// The code for a request that writes or reads a partition. A name that no topic can have is just an unknown one.
pub(super) fn partition(refusal: &Refusal) -> ErrorCode {
    match refusal {
        Refusal::InvalidTopicName { .. } => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        refusal => data(refusal),
    }
}

/// The code for a request that names topics by name: its client cannot handle "unknown topic id".
pub(super) fn by_name(code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::UNKNOWN_TOPIC_ID => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        code => code,
    }
}

/// Whether a request that reads a consumer group found none: the name is unused, or belongs to a queue.
pub(super) fn is_no_consumer_group(refusal: &Refusal) -> bool {
    matches!(reason(refusal), Reason::UnknownGroup | Reason::InconsistentGroup)
}

/// The code for a request that describes a consumer group.
pub(super) fn described_group(refusal: &Refusal) -> ErrorCode {
    if is_no_consumer_group(refusal) { ErrorCode::GROUP_ID_NOT_FOUND } else { group(refusal) }
}

/// The code for a coordinator's refusal.
pub(super) fn group(refusal: &Refusal) -> ErrorCode {
    not_allowed(refusal).unwrap_or_else(|| of_group(reason(refusal)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_passes_by_itself_has_a_code_that_clients_retry() {
        let passing =
            [Reason::NotLeader, Reason::LeaderNotReady, Reason::UnknownOutcome, Reason::ShuttingDown];
        let retried = [
            ErrorCode::NOT_LEADER_OR_FOLLOWER,
            ErrorCode::REQUEST_TIMED_OUT,
            ErrorCode::COORDINATOR_NOT_AVAILABLE,
            ErrorCode::NOT_CONTROLLER,
        ];
        for reason in passing {
            for code in [of_data(reason), of_group(reason), of_control(reason)] {
                assert!(retried.contains(&code), "{reason:?} {code}");
            }
        }
        assert_eq!(of_group(Reason::InvalidTopicName), ErrorCode::INVALID_TOPIC_EXCEPTION);
        let deleted = of_data(Reason::UnknownTopicId);
        assert_eq!(by_name(deleted), of_data(Reason::UnknownTopic), "as of one that was never there");
    }
}
