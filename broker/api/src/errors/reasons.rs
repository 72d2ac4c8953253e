//! Translates each refusal for clients of every listener: its reason, its metadata, and whether to send the request again.
//!
//! `docs/reference/errors.md` has the same for users.

use std::collections::BTreeMap;

use caudal_broker_base::refusal::{
    AccessRefusal, GroupRefusal, Refusal, RegistryRefusal, TransactionRefusal,
};
use caudal_broker_base::violation::Violation;
use caudal_proto::batch;
use caudal_proto::v1::{PartitionError, Reason};
use tonic::Status;
use tonic_types::StatusExt;

/// The domain of every `ErrorInfo`.
pub const DOMAIN: &str = "caudal";

/// How long a client should wait before it sends the same request again, if it may.
pub const RETRY_AFTER_MS: u32 = 100;

/// What a client should do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Advice {
    /// Change the request.
    Wrong,
    /// Send the same again, a little later.
    Again,
    /// Ask for the leader first, then send it there.
    Elsewhere,
    /// An operator must look at the broker.
    Operator,
}

/// The reason and the advice of a refusal.
#[expect(clippy::too_many_lines, reason = "one line for each refusal")]
pub fn classify(refusal: &Refusal) -> (Reason, Advice) {
    use Advice::{Again, Elsewhere, Operator, Wrong};
    match refusal {
        Refusal::InvalidArgument { .. } => (Reason::InvalidArgument, Wrong),
        Refusal::InvalidTopicName { .. } => (Reason::InvalidTopicName, Wrong),
        Refusal::UnknownTopic { .. } => (Reason::UnknownTopic, Wrong),
        Refusal::UnknownTopicId { .. } => (Reason::UnknownTopicId, Wrong),
        Refusal::UnknownPartition { .. } => (Reason::UnknownPartition, Wrong),
        Refusal::UnknownNode { .. } => (Reason::UnknownNode, Wrong),
        Refusal::MoveUnderWay { .. } => (Reason::MoveUnderWay, Wrong),
        Refusal::NoMove { .. } => (Reason::NoMove, Wrong),
        Refusal::MajorityIntact { .. } => (Reason::MajorityIntact, Wrong),
        Refusal::Unheard { .. } | Refusal::CutOff | Refusal::StaleMetadata | Refusal::LevelRises => {
            (Reason::LeaderNotReady, Again)
        }
        Refusal::RecoveryWaits { .. } | Refusal::OidcUnavailable => (Reason::LeaderNotReady, Again),
        Refusal::RecoveryNeedsUpgrade { .. } => (Reason::PartitionClosed, Operator),
        Refusal::OldBroker { .. } => (Reason::OldBroker, Wrong),
        Refusal::WrongCluster => (Reason::WrongCluster, Elsewhere),
        Refusal::CannotRemove { .. } => (Reason::CannotRemoveNode, Wrong),
        Refusal::TopicExists { .. } => (Reason::TopicExists, Wrong),
        Refusal::InvalidPartitions { .. } => (Reason::InvalidPartitions, Wrong),
        Refusal::InvalidReplicas { .. } => (Reason::InvalidReplicas, Wrong),
        Refusal::UnknownConfig { .. } => (Reason::UnknownConfig, Wrong),
        Refusal::InvalidConfigValue { .. } => (Reason::InvalidConfigValue, Wrong),
        Refusal::UnsupportedConfig { .. } => (Reason::UnsupportedConfig, Wrong),
        Refusal::InternalTopic { .. } => (Reason::InternalTopic, Wrong),
        Refusal::MessageTooLarge { .. } => (Reason::MessageTooLarge, Wrong),
        Refusal::Batch(error) => (of_batch(error), Wrong),
        Refusal::InvalidTimestamp { .. } => (Reason::InvalidTimestamp, Wrong),
        Refusal::KeyRequired { .. } => (Reason::KeyRequired, Wrong),
        Refusal::MisplacedKey { .. } => (Reason::MisplacedKey, Wrong),
        Refusal::VersionConflict { .. } => (Reason::VersionConflict, Wrong),
        Refusal::IdReused { .. } => (Reason::IdReused, Wrong),
        Refusal::CannotCheck { .. } => (Reason::CannotCheck, Wrong),
        Refusal::KeyInTransaction => (Reason::TransactionInProgress, Again),
        Refusal::Overtaken { .. } => (Reason::LeaderNotReady, Again),
        Refusal::SchemaViolation { .. } => (Reason::SchemaViolation, Wrong),
        Refusal::ValidationUnavailable { .. } => (Reason::LeaderNotReady, Again),
        Refusal::DeleteNotInPolicy { .. } => (Reason::DeleteNotInPolicy, Wrong),
        Refusal::ImportMode { .. } => (Reason::ImportMode, Wrong),
        Refusal::NotImporting { .. } => (Reason::NotImporting, Wrong),
        Refusal::TransactionsUnsupported => (Reason::TransactionsUnsupported, Wrong),
        Refusal::ProducerUnknown { .. } => (Reason::ProducerUnknown, Wrong),
        Refusal::ProducerFenced { .. } => (Reason::ProducerFenced, Wrong),
        Refusal::OutOfOrderSequence { .. } => (Reason::OutOfOrderSequence, Wrong),
        Refusal::DuplicateSequence { .. } => (Reason::DuplicateSequence, Wrong),
        Refusal::NotLeader { .. } => (Reason::NotLeader, Elsewhere),
        Refusal::LeaderNotReady | Refusal::NoController | Refusal::Repairing { .. } => {
            (Reason::LeaderNotReady, Again)
        }
        Refusal::FencedLeaderEpoch { .. } => (Reason::FencedLeaderEpoch, Elsewhere),
        Refusal::UnknownLeaderEpoch { .. } => (Reason::UnknownLeaderEpoch, Again),
        Refusal::UnknownOutcome | Refusal::ControllerLost => (Reason::UnknownOutcome, Again),
        Refusal::OffsetOutOfRange { .. } => (Reason::OffsetOutOfRange, Wrong),
        Refusal::DataDamaged { .. } | Refusal::LossAccepted { .. } | Refusal::ObjectDamaged { .. } => {
            (Reason::DataDamaged, Operator)
        }
        Refusal::ScanLimit { .. } => (Reason::ScanLimit, Wrong),
        Refusal::UnknownKey { .. } => (Reason::UnknownKey, Wrong),
        Refusal::RemoteUnavailable { .. } => (Reason::RemoteUnavailable, Again),
        Refusal::DiskFull { .. } | Refusal::NoRoomForLogs { .. } | Refusal::HeldByQueue { .. } => {
            (Reason::DiskFull, Again)
        }
        Refusal::Group(refusal) => of_group(refusal),
        Refusal::Registry(refusal) => of_registry(refusal),
        Refusal::Access(refusal) => (of_access(refusal), Wrong),
        Refusal::Throttled { .. } => (Reason::Throttled, Again),
        Refusal::PartitionClosed { .. } => (Reason::PartitionClosed, Operator),
        Refusal::ShuttingDown => (Reason::ShuttingDown, Again),
        Refusal::TimedOut => (Reason::TimedOut, Again),
        Refusal::Internal { .. } => (Reason::Internal, Operator),
    }
}

/// The reason of a refusal.
pub fn reason(refusal: &Refusal) -> Reason {
    classify(refusal).0
}

fn of_group(refusal: &GroupRefusal) -> (Reason, Advice) {
    use Advice::{Again, Elsewhere, Wrong};
    match refusal {
        GroupRefusal::Transaction(refusal) => of_transaction(refusal),
        GroupRefusal::InvalidName { .. } => (Reason::InvalidGroupId, Wrong),
        GroupRefusal::Unknown { .. } => (Reason::UnknownGroup, Wrong),
        GroupRefusal::UnknownQueue { .. } => (Reason::UnknownQueue, Wrong),
        GroupRefusal::QueueExists { .. } => (Reason::QueueExists, Wrong),
        GroupRefusal::IsQueue { .. } | GroupRefusal::IsGroup { .. } => (Reason::InconsistentGroup, Wrong),
        GroupRefusal::UnknownSetting { .. } => (Reason::UnknownConfig, Wrong),
        GroupRefusal::UnknownMember { .. } => (Reason::UnknownMember, Wrong),
        GroupRefusal::FencedEpoch { .. } => (Reason::FencedMemberEpoch, Wrong),
        GroupRefusal::FencedInstance { .. } => (Reason::FencedInstance, Wrong),
        GroupRefusal::NotAssigned { .. } => (Reason::NotAssigned, Wrong),
        GroupRefusal::OffsetCommitted { .. } => (Reason::OffsetCommitted, Wrong),
        GroupRefusal::NotEmpty { .. } => (Reason::GroupNotEmpty, Wrong),
        GroupRefusal::InvalidPattern { .. } => (Reason::InvalidPattern, Wrong),
        GroupRefusal::SubscriptionTooLarge { .. } => (Reason::SubscriptionTooLarge, Wrong),
        GroupRefusal::Full { .. } => (Reason::GroupFull, Wrong),
        GroupRefusal::UnknownAssignor { .. } => (Reason::UnknownAssignor, Wrong),
        GroupRefusal::Inconsistent { .. } => (Reason::InconsistentGroup, Wrong),
        GroupRefusal::Invalid { .. } => (Reason::InvalidArgument, Wrong),
        GroupRefusal::NotCoordinator { .. } => (Reason::NotCoordinator, Elsewhere),
        GroupRefusal::Rebalancing { .. } => (Reason::RebalanceUnderWay, Again),
    }
}

fn of_transaction(refusal: &TransactionRefusal) -> (Reason, Advice) {
    use Advice::{Again, Wrong};
    match refusal {
        TransactionRefusal::InvalidId { .. } => (Reason::InvalidTransactionalId, Wrong),
        TransactionRefusal::InvalidTimeout { .. } => (Reason::InvalidTransactionTimeout, Wrong),
        TransactionRefusal::Unknown { .. } => (Reason::UnknownTransactionalId, Wrong),
        TransactionRefusal::ProducerMismatch { .. } => (Reason::ProducerIdMismatch, Wrong),
        TransactionRefusal::Fenced { .. } => (Reason::ProducerFenced, Wrong),
        TransactionRefusal::NotAdded { .. }
        | TransactionRefusal::Aborted { .. }
        | TransactionRefusal::Committed { .. }
        | TransactionRefusal::NotOpen { .. } => (Reason::InvalidTransactionState, Wrong),
        TransactionRefusal::Concurrent { .. }
        | TransactionRefusal::CoordinatorUnavailable { .. }
        | TransactionRefusal::StaleConnection => (Reason::TransactionInProgress, Again),
        TransactionRefusal::Full { .. } => (Reason::TransactionFull, Wrong),
    }
}

fn of_registry(refusal: &RegistryRefusal) -> (Reason, Advice) {
    use RegistryRefusal as R;
    let reason = match refusal {
        R::UnknownSubject { .. } | R::SoftDeleted { version: None, .. } => Reason::UnknownSubject,
        R::UnknownVersion { .. } | R::UnknownSchema { .. } | R::SoftDeleted { .. } => Reason::UnknownSchema,
        R::InvalidSchema { .. } => Reason::InvalidSchema,
        R::InvalidVersion { .. }
        | R::InvalidLevel { .. }
        | R::InvalidMode { .. }
        | R::InvalidSubject { .. } => Reason::InvalidArgument,
        R::Incompatible { .. } => Reason::IncompatibleSchema,
        R::NotSoftDeleted { .. } | R::Referenced { .. } | R::Conflict { .. } => Reason::SchemaConflict,
        R::Unavailable { .. } | R::Superseded => return (Reason::LeaderNotReady, Advice::Again),
    };
    (reason, Advice::Wrong)
}

fn of_access(refusal: &AccessRefusal) -> Reason {
    match refusal {
        AccessRefusal::TlsRequired => Reason::TlsRequired,
        AccessRefusal::NotAuthenticated { .. } => Reason::NotAuthenticated,
        AccessRefusal::NotAllowed { .. } => Reason::NotAllowed,
        AccessRefusal::UnknownUser { .. } => Reason::UnknownUser,
        AccessRefusal::UserExists { .. } => Reason::UserExists,
        AccessRefusal::SecurityDisabled => Reason::SecurityDisabled,
    }
}

fn of_batch(error: &batch::Error) -> Reason {
    match error {
        batch::Error::Magic { .. } => Reason::UnsupportedBatchFormat,
        batch::Error::UnknownCodec { .. } | batch::Error::CodecNotBuilt { .. } => Reason::UnsupportedCodec,
        batch::Error::Count { .. } => Reason::InvalidRecordCount,
        batch::Error::Timestamps { .. } => Reason::InvalidTimestamp,
        batch::Error::InflatesTooLarge { .. } => Reason::BatchInflatesTooLarge,
        batch::Error::TooLarge { .. } => Reason::MessageTooLarge,
        batch::Error::TooShort { .. }
        | batch::Error::Length { .. }
        | batch::Error::Checksum { .. }
        | batch::Error::Attributes { .. }
        | batch::Error::Producer { .. }
        | batch::Error::ImportedProducer { .. }
        | batch::Error::Record { .. }
        | batch::Error::Inflate { .. }
        | batch::Error::Deflate { .. } => Reason::CorruptBatch,
    }
}

/// The values behind a refusal's message, by the names that `docs/reference/errors.md` lists.
#[expect(clippy::too_many_lines, reason = "one arm for each error")]
pub fn metadata(refusal: &Refusal) -> BTreeMap<&'static str, String> {
    match refusal {
        Refusal::InvalidArgument { field, .. } => values([("field", field)]),
        Refusal::InvalidTopicName { name, .. }
        | Refusal::UnknownTopic { name }
        | Refusal::TopicExists { name }
        | Refusal::InternalTopic { name } => values([("name", name)]),
        Refusal::UnknownTopicId { id } => values([("id", id)]),
        Refusal::UnknownPartition { topic, partition } => {
            values([("topic", topic as &dyn ToString), ("partition", partition)])
        }
        Refusal::UnknownNode { node, .. }
        | Refusal::CannotRemove { node, .. }
        | Refusal::OldBroker { node } => values([("node", node)]),
        Refusal::MoveUnderWay { partition }
        | Refusal::NoMove { partition }
        | Refusal::MajorityIntact { partition, .. } => values([("partition", partition)]),
        Refusal::InvalidPartitions { asked, .. } => values([("partitions", asked)]),
        Refusal::InvalidReplicas { asked, .. } => values([("replicas", asked)]),
        Refusal::UnknownConfig { key, .. } => values([("key", key)]),
        Refusal::InvalidConfigValue { key, value, .. } | Refusal::UnsupportedConfig { key, value, .. } => {
            values([("key", key), ("value", value)])
        }
        Refusal::MessageTooLarge { topic, size, limit } => {
            values([("topic", topic as &dyn ToString), ("size", size), ("limit", limit)])
        }
        Refusal::SchemaViolation { topic, first, .. } => about_violation(topic, first),
        Refusal::KeyRequired { topic, record, .. } => {
            values([("topic", topic as &dyn ToString), ("record", record)])
        }
        Refusal::MisplacedKey { topic, record, partition, key_partition, .. } => values([
            ("topic", topic as &dyn ToString),
            ("record", record),
            ("partition", partition),
            ("key_partition", key_partition),
        ]),
        Refusal::ScanLimit { topic, limit, .. } => values([("topic", topic), ("limit", limit)]),
        Refusal::VersionConflict { topic, version } => values([("topic", topic), ("version", version)]),
        Refusal::IdReused { topic, id } => values([("topic", topic), ("id", id)]),
        Refusal::DeleteNotInPolicy { topic }
        | Refusal::CannotCheck { topic, .. }
        | Refusal::UnknownKey { topic, .. }
        | Refusal::ValidationUnavailable { topic }
        | Refusal::ImportMode { topic }
        | Refusal::NotImporting { topic, .. } => values([("topic", topic)]),
        Refusal::Batch(batch::Error::InflatesTooLarge { max }) => values([("limit", max)]),
        Refusal::InvalidTimestamp { timestamp_ms, now_ms } => {
            values([("timestamp_ms", timestamp_ms), ("now_ms", now_ms)])
        }
        Refusal::ProducerUnknown { .. }
        | Refusal::ProducerFenced { .. }
        | Refusal::OutOfOrderSequence { .. }
        | Refusal::DuplicateSequence { .. } => of_producer(refusal),
        Refusal::NotLeader { .. } => of_leader(refusal),
        Refusal::FencedLeaderEpoch { sent, current } | Refusal::UnknownLeaderEpoch { sent, current } => {
            values([("sent", sent), ("current", current)])
        }
        Refusal::OffsetOutOfRange { offset, log_start, high_watermark } => {
            values([("offset", offset), ("log_start", log_start), ("high_watermark", high_watermark)])
        }
        Refusal::DataDamaged { first, last } => {
            values([("first_offset", first as &dyn ToString), ("last_offset", last), ("storage", &"local")])
        }
        Refusal::LossAccepted { first, last } => values([
            ("first_offset", first as &dyn ToString),
            ("last_offset", last),
            ("storage", &"local"),
            ("accepted", &true),
        ]),
        Refusal::ObjectDamaged { first, last, .. } => {
            values([("first_offset", first as &dyn ToString), ("last_offset", last), ("storage", &"remote")])
        }
        Refusal::DiskFull { bytes, nodes } | Refusal::NoRoomForLogs { bytes, nodes, .. } => {
            let nodes: Vec<String> = nodes.iter().map(ToString::to_string).collect();
            values([("bytes", bytes as &dyn ToString), ("nodes", &nodes.join(","))])
        }
        Refusal::HeldByQueue { topic } => values([("topic", topic)]),
        Refusal::Throttled { limit } => values([("limit", limit)]),
        Refusal::Group(refusal) => about_group(refusal),
        Refusal::Registry(refusal) => values([("error_code", &refusal.code())]),
        Refusal::Access(refusal) => about_access(refusal),
        Refusal::PartitionClosed { why } | Refusal::RemoteUnavailable { why } => values([("why", why)]),
        Refusal::RecoveryNeedsUpgrade { .. } => values([("why", refusal)]),
        Refusal::Batch(_)
        | Refusal::TransactionsUnsupported
        | Refusal::LeaderNotReady
        | Refusal::Repairing { .. }
        | Refusal::KeyInTransaction
        | Refusal::Overtaken { .. }
        | Refusal::LevelRises
        | Refusal::CutOff
        | Refusal::StaleMetadata
        | Refusal::OidcUnavailable
        | Refusal::WrongCluster
        | Refusal::NoController
        | Refusal::ControllerLost
        | Refusal::Unheard { .. }
        | Refusal::RecoveryWaits { .. }
        | Refusal::UnknownOutcome
        | Refusal::ShuttingDown
        | Refusal::TimedOut
        | Refusal::Internal { .. } => BTreeMap::new(),
    }
}

fn about_access(refusal: &AccessRefusal) -> BTreeMap<&'static str, String> {
    match refusal {
        AccessRefusal::NotAllowed { user, operation, resource, name } => values([
            ("user", user as &dyn ToString),
            ("operation", operation),
            ("resource", resource),
            ("name", name),
        ]),
        AccessRefusal::UnknownUser { user } | AccessRefusal::UserExists { user } => values([("user", user)]),
        AccessRefusal::TlsRequired
        | AccessRefusal::NotAuthenticated { .. }
        | AccessRefusal::SecurityDisabled => BTreeMap::new(),
    }
}

fn about_violation(topic: &str, violation: &Violation) -> BTreeMap<&'static str, String> {
    let Violation { record, part, field, .. } = violation;
    values([("topic", &topic as &dyn ToString), ("record", record), ("part", part), ("field", field)])
}

fn about_group(refusal: &GroupRefusal) -> BTreeMap<&'static str, String> {
    match refusal {
        GroupRefusal::Transaction(TransactionRefusal::Full { limit, .. }) => values([("limit", limit)]),
        GroupRefusal::Transaction(_) => BTreeMap::new(),
        GroupRefusal::UnknownQueue { queue } | GroupRefusal::QueueExists { queue } => {
            values([("queue", queue)])
        }
        GroupRefusal::InvalidName { group, .. }
        | GroupRefusal::IsQueue { group }
        | GroupRefusal::IsGroup { group }
        | GroupRefusal::Unknown { group }
        | GroupRefusal::Inconsistent { group, .. }
        | GroupRefusal::Rebalancing { group } => values([("group", group)]),
        GroupRefusal::UnknownMember { group, member } => values([("group", group), ("member", member)]),
        GroupRefusal::FencedEpoch { member, sent, current } => {
            values([("member", member as &dyn ToString), ("sent", sent), ("current", current)])
        }
        GroupRefusal::FencedInstance { group, instance } => {
            values([("group", group), ("instance", instance)])
        }
        GroupRefusal::NotAssigned { member, partition } => {
            values([("member", member as &dyn ToString), ("partition", partition)])
        }
        GroupRefusal::OffsetCommitted { partition, offset } => {
            values([("partition", partition as &dyn ToString), ("offset", offset)])
        }
        GroupRefusal::NotEmpty { group, members } => values([("group", group), ("members", members)]),
        GroupRefusal::InvalidPattern { pattern, .. } => values([("pattern", pattern)]),
        GroupRefusal::SubscriptionTooLarge { partitions, limit } => {
            values([("partitions", partitions), ("limit", limit)])
        }
        GroupRefusal::Full { what, limit } => values([("what", what as &dyn ToString), ("limit", limit)]),
        GroupRefusal::UnknownSetting { key, .. } => values([("key", key)]),
        GroupRefusal::UnknownAssignor { name } => values([("name", name)]),
        GroupRefusal::Invalid { field, .. } => values([("field", field)]),
        GroupRefusal::NotCoordinator { leader, address } => {
            let mut known = BTreeMap::new();
            known.extend(leader.map(|node| ("leader_node", node.to_string())));
            known.extend(address.clone().map(|address| ("leader_address", address)));
            known
        }
    }
}

fn of_producer(refusal: &Refusal) -> BTreeMap<&'static str, String> {
    match refusal {
        Refusal::ProducerUnknown { producer_id } => values([("producer_id", producer_id)]),
        Refusal::ProducerFenced { producer_id, epoch, current_epoch } => values([
            ("producer_id", producer_id as &dyn ToString),
            ("epoch", epoch),
            ("current_epoch", current_epoch),
        ]),
        Refusal::OutOfOrderSequence { producer_id, sequence, expected } => values([
            ("producer_id", producer_id as &dyn ToString),
            ("sequence", sequence),
            ("expected", expected),
        ]),
        Refusal::DuplicateSequence { producer_id, sequence } => {
            values([("producer_id", producer_id as &dyn ToString), ("sequence", sequence)])
        }
        _ => BTreeMap::new(),
    }
}

fn of_leader(refusal: &Refusal) -> BTreeMap<&'static str, String> {
    let Refusal::NotLeader { leader, address, epoch } = refusal else { return BTreeMap::new() };
    let mut known = values([("leader_epoch", epoch)]);
    known.extend(leader.map(|node| ("leader_node", node.to_string())));
    known.extend(address.clone().map(|address| ("leader_address", address)));
    known
}

fn values<const N: usize>(pairs: [(&'static str, &dyn ToString); N]) -> BTreeMap<&'static str, String> {
    pairs.into_iter().map(|(key, value)| (key, value.to_string())).collect()
}

/// The refusal of one partition or topic beside others that are served.
pub fn partition_error(refusal: &Refusal) -> PartitionError {
    let (reason, advice) = classify(refusal);
    PartitionError {
        reason: reason.into(),
        message: refusal.to_string(),
        metadata: metadata(refusal).into_iter().map(|(key, value)| (key.to_owned(), value)).collect(),
        retriable: matches!(advice, Advice::Again | Advice::Elsewhere),
        retry_after_ms: if advice == Advice::Again { RETRY_AFTER_MS } else { 0 },
    }
}

/// The refusal of a whole call by another broker, as that of one partition.
pub(super) fn error_of(status: &Status) -> PartitionError {
    let info = status.get_details_error_info();
    let retry = status.get_details_retry_info().and_then(|retry| retry.retry_delay);
    let reason = info.as_ref().and_then(|info| Reason::from_str_name(&info.reason));
    PartitionError {
        reason: reason.unwrap_or(Reason::Internal).into(),
        message: status.message().to_owned(),
        metadata: info.map(|info| info.metadata.into_iter().collect()).unwrap_or_default(),
        retriable: retry.is_some(),
        retry_after_ms: retry.map_or(0, |delay| u32::try_from(delay.as_millis()).unwrap_or(u32::MAX)),
    }
}
