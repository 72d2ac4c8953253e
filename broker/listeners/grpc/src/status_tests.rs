//! Tests of `status.rs`.

use std::collections::BTreeSet;

use caudal_broker_api::access::{Operation, ResourceType};
use caudal_broker_api::cluster::NodeId;
use caudal_broker_api::errors::{
    AccessRefusal, Advice, DOMAIN, GroupRefusal, Refusal, RegistryRefusal, classify, metadata,
    partition_error,
};
use caudal_broker_api::records::Offset;
use caudal_broker_api::records::Violation;
use caudal_broker_api::topics::PartitionId;
use caudal_broker_api::transactions::TransactionRefusal;
use caudal_proto::batch::Error;

use super::*;
use crate::status::status;

const DOCUMENT: &str = include_str!("../../../../docs/reference/errors.md");

fn text() -> String {
    "x".to_owned()
}

/// A refusal of each kind.
#[expect(clippy::too_many_lines, reason = "one line for each error")]
fn samples() -> Vec<Refusal> {
    let (name, key, value, why, topic) = (text, text, text, text, text);
    let producer_id = 1;
    let mut samples = vec![
        Refusal::InvalidArgument { field: text(), why: why() },
        Refusal::InvalidTopicName { name: name(), why: why() },
        Refusal::UnknownTopic { name: name() },
        Refusal::UnknownTopicId { id: text() },
        Refusal::UnknownPartition { topic: topic(), partition: 1 },
        Refusal::UnknownNode { node: NodeId(9), known: "1, 2, 3".into() },
        Refusal::MoveUnderWay { partition: "t:1".into() },
        Refusal::NoMove { partition: "t:1".into() },
        Refusal::CannotRemove { node: NodeId(2), why: "no other broker takes its replicas".into() },
        Refusal::OldBroker { node: NodeId(2) },
        Refusal::MajorityIntact { partition: "t:1".into(), why: why() },
        Refusal::Unheard { partition: "t:1".into(), node: NodeId(2) },
        Refusal::RecoveryWaits { partition: "t:1".into(), node: NodeId(2) },
        Refusal::RecoveryNeedsUpgrade { partition: "t:1".into(), without: vec![NodeId(2)] },
        Refusal::TopicExists { name: name() },
        Refusal::InvalidPartitions { asked: 0, why: why() },
        Refusal::InvalidReplicas { asked: 2, why: why() },
        Refusal::UnknownConfig { key: key(), hint: String::new() },
        Refusal::InvalidConfigValue { key: key(), value: value(), why: why() },
        Refusal::UnsupportedConfig { key: key(), value: value(), why: why() },
        Refusal::InternalTopic { name: name() },
        Refusal::MessageTooLarge { topic: topic(), size: 2, limit: 1 },
        Refusal::InvalidTimestamp { timestamp_ms: 2, now_ms: 1 },
        Refusal::TransactionsUnsupported,
        Refusal::ScanLimit { topic: "t".into(), limit: "10 s".into(), advice: "compact the topic" },
        Refusal::UnknownKey { topic: "t".into(), key: "k".into() },
        Refusal::KeyRequired { topic: "t".into(), record: 0, further: Vec::new() },
        Refusal::VersionConflict { topic: "t".into(), version: "v".into() },
        Refusal::IdReused { topic: "t".into(), id: "i".into() },
        Refusal::CannotCheck { topic: "t".into(), what: "ids", why: "upgrade".into() },
        Refusal::KeyInTransaction,
        Refusal::MisplacedKey {
            topic: "t".into(),
            record: 0,
            partition: 0,
            key_partition: 1,
            partitioner: Default::default(),
        },
        Refusal::SchemaViolation {
            topic: "t".into(),
            first: Box::new(Violation { record: 0, part: "key", field: "f".into(), problem: "p".into() }),
            further: Vec::new(),
        },
        Refusal::DeleteNotInPolicy { topic: "t".into() },
        Refusal::ImportMode { topic: "t".into() },
        Refusal::NotImporting { topic: "t".into(), import_source: String::new() },
        Refusal::ProducerUnknown { producer_id },
        Refusal::ProducerFenced { producer_id, epoch: 0, current_epoch: 1 },
        Refusal::OutOfOrderSequence { producer_id, sequence: 2, expected: 1 },
        Refusal::DuplicateSequence { producer_id, sequence: 0 },
        Refusal::NotLeader { leader: Some(NodeId(1)), address: Some(text()), epoch: 1 },
        Refusal::LeaderNotReady,
        Refusal::LevelRises,
        Refusal::CutOff,
        Refusal::StaleMetadata,
        Refusal::OidcUnavailable,
        Refusal::WrongCluster,
        Refusal::NoController,
        Refusal::ControllerLost,
        Refusal::FencedLeaderEpoch { sent: 1, current: 2 },
        Refusal::UnknownLeaderEpoch { sent: 2, current: 1 },
        Refusal::UnknownOutcome,
        Refusal::OffsetOutOfRange { offset: Offset(9), log_start: Offset(0), high_watermark: Offset(1) },
        Refusal::DataDamaged { first: Offset(0), last: Offset(1) },
        Refusal::LossAccepted { first: Offset(0), last: Offset(1) },
        Refusal::ObjectDamaged { first: Offset(0), last: Offset(1), why: why() },
        Refusal::RemoteUnavailable { why: why() },
        Refusal::DiskFull { bytes: 1, nodes: vec![NodeId(2)] },
        Refusal::NoRoomForLogs { topic: topic(), partitions: 1, bytes: 1, nodes: Vec::new() },
        Refusal::Throttled { limit: "x" },
        Refusal::PartitionClosed { why: why() },
        Refusal::ShuttingDown,
        Refusal::TimedOut,
        Refusal::Internal { why: why() },
    ];
    samples.extend(of_groups().map(Refusal::Group));
    samples.extend(of_transactions().map(Refusal::from));
    samples.extend(of_access().map(Refusal::Access));
    samples.extend(of_registry().map(Refusal::Registry));
    samples.extend(
        [
            Error::TooShort { bytes: 1 },
            Error::Magic { magic: 1 },
            Error::UnknownCodec { codec: 7 },
            Error::Count { count: 0, last_offset_delta: 0 },
            Error::Timestamps { max: 0, found: 1 },
            Error::InflatesTooLarge { max: 1 },
        ]
        .map(Refusal::Batch),
    );
    samples
}

fn of_registry() -> [RegistryRefusal; 5] {
    [
        RegistryRefusal::UnknownSubject { subject: text() },
        RegistryRefusal::UnknownSchema { schema: text() },
        RegistryRefusal::InvalidSchema { why: text() },
        RegistryRefusal::Incompatible { subject: text(), version: 1, why: text() },
        RegistryRefusal::Conflict { why: text() },
    ]
}

fn of_access() -> [AccessRefusal; 6] {
    let (operation, resource) = (Operation::Read, ResourceType::Topic);
    [
        AccessRefusal::TlsRequired,
        AccessRefusal::NotAuthenticated { why: "x" },
        AccessRefusal::NotAllowed { user: text(), operation, resource, name: text() },
        AccessRefusal::UnknownUser { user: text() },
        AccessRefusal::UserExists { user: text() },
        AccessRefusal::SecurityDisabled,
    ]
}

fn of_transactions() -> [TransactionRefusal; 13] {
    [
        TransactionRefusal::InvalidId { bytes: 0, limit: 1 },
        TransactionRefusal::InvalidTimeout { timeout_ms: 0, limit: 1 },
        TransactionRefusal::Unknown { id: text() },
        TransactionRefusal::ProducerMismatch { id: text(), producer_id: 1 },
        TransactionRefusal::Fenced { id: text() },
        TransactionRefusal::NotAdded { id: text() },
        TransactionRefusal::Aborted { id: text(), expired: true },
        TransactionRefusal::Committed { id: text() },
        TransactionRefusal::NotOpen { subject: text() },
        TransactionRefusal::Concurrent { id: text() },
        TransactionRefusal::Full { what: "x", limit: 1 },
        TransactionRefusal::CoordinatorUnavailable { id: text() },
        TransactionRefusal::StaleConnection,
    ]
}

/// A refusal of each kind from a coordinator.
fn of_groups() -> impl Iterator<Item = GroupRefusal> {
    let (group, member, why) = (text, text, text);
    let partition = PartitionId::CONTROL;
    let samples = [
        GroupRefusal::InvalidName { group: group(), why: why() },
        GroupRefusal::Unknown { group: group() },
        GroupRefusal::UnknownQueue { queue: group() },
        GroupRefusal::QueueExists { queue: group() },
        GroupRefusal::IsQueue { group: group() },
        GroupRefusal::IsGroup { group: group() },
        GroupRefusal::UnknownSetting { key: text(), hint: text() },
        GroupRefusal::UnknownMember { group: group(), member: member() },
        GroupRefusal::FencedEpoch { member: member(), sent: 1, current: 2 },
        GroupRefusal::FencedInstance { group: group(), instance: text() },
        GroupRefusal::NotAssigned { member: member(), partition },
        GroupRefusal::OffsetCommitted { partition, offset: 1 },
        GroupRefusal::NotEmpty { group: group(), members: text() },
        GroupRefusal::InvalidPattern { pattern: text(), why: why() },
        GroupRefusal::SubscriptionTooLarge { partitions: 2, limit: 1 },
        GroupRefusal::Full { what: "x", limit: 1 },
        GroupRefusal::UnknownAssignor { name: text() },
        GroupRefusal::Inconsistent { group: group(), why: why() },
        GroupRefusal::Invalid { field: "x", why: why() },
        GroupRefusal::NotCoordinator { leader: Some(NodeId(1)), address: Some(text()) },
        GroupRefusal::Rebalancing { group: group() },
    ];
    samples.into_iter()
}

/// The cells of the document's row for a reason: code, action and metadata.
fn row(reason: Reason) -> [&'static str; 3] {
    let start = format!("| `{}` |", reason.as_str_name());
    let row = DOCUMENT.lines().find_map(|line| line.strip_prefix(&start));
    let mut cells = row.unwrap_or_else(|| panic!("{start} is not in the document")).split('|');
    [(); 3].map(|()| cells.next().unwrap().trim())
}

#[test]
fn every_refusal_is_what_the_document_says() {
    for refusal in samples() {
        let (reason, advice) = classify(&refusal);
        let code = code(reason);
        let [documented_code, documented_action, keys] = row(reason);
        let code = format!("{code:?}").chars().fold(String::new(), |mut text, c| {
            if c.is_uppercase() && !text.is_empty() {
                text.push('_');
            }
            text.push(c.to_ascii_uppercase());
            text
        });
        assert_eq!(documented_code, code, "{refusal:?}");
        let action = match advice {
            Advice::Wrong => "fix",
            Advice::Again => "retry",
            Advice::Elsewhere => "redirect",
            Advice::Operator => "operator",
        };
        assert_eq!(documented_action, action, "{refusal:?}");
        let mut said: BTreeSet<&str> = keys.split('`').skip(1).step_by(2).collect();
        if matches!(refusal, Refusal::DataDamaged { .. } | Refusal::ObjectDamaged { .. }) {
            assert!(said.remove("accepted"), "only an accepted loss has this key");
        }
        let given: BTreeSet<&str> = metadata(&refusal).into_keys().collect();
        if refusal == Refusal::Batch(Error::Timestamps { max: 0, found: 1 }) {
            continue; // the same reason for two refusals; this one has no clock to tell of
        }
        if matches!(refusal.transaction(), Some(TransactionRefusal::Fenced { .. })) {
            assert!(given.is_empty());
            continue;
        }
        assert_eq!(given, said, "{refusal:?}");
    }
}

#[test]
fn every_reason_has_a_refusal() {
    let given: BTreeSet<i32> = samples().iter().map(|refusal| classify(refusal).0.into()).collect();
    for number in 1..200 {
        if let Ok(reason) = Reason::try_from(number) {
            assert!(given.contains(&number), "{reason:?}");
        }
    }
}

#[test]
fn the_two_forms_say_the_same() {
    for refusal in samples() {
        let (error, status) = (partition_error(&refusal), status(&refusal));
        let info = status.get_details_error_info().unwrap();
        assert_eq!(info.domain, DOMAIN);
        assert_eq!(info.reason, error.reason().as_str_name());
        assert_eq!((info.metadata, status.message()), (error.metadata, error.message.as_str()));
        assert_eq!(status.get_details_retry_info().is_some(), error.retry_after_ms > 0);
    }
}
