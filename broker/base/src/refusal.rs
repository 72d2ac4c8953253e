//! Refusals: answers to requests that change nothing.
//!
//! A refusal is deterministic and part of the answer. What a caller should do is in `api/reasons.rs`, once.

mod access;
mod group;
mod registry;
mod transaction;

pub use access::AccessRefusal;
pub use group::GroupRefusal;
pub use registry::RegistryRefusal;
pub use transaction::TransactionRefusal;

use caudal_proto::partitioner::Partitioner;

use crate::ids::{NodeId, Offset};
use crate::limits::PRODUCERS_PER_PARTITION_MAX;
use crate::violation::Violation;

/// Why a request, or one partition of it, is not carried out.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The request does not have the form the call asks for.
    #[error("{field}: {why}")]
    InvalidArgument {
        /// The place in the request.
        field: String,
        /// What is wrong there.
        why: String,
    },
    /// A name that no topic may have.
    #[error("invalid topic name {name:?}: {why}")]
    InvalidTopicName {
        /// The name as it was sent, cut at 300 characters.
        name: String,
        /// Which rule it breaks.
        why: String,
    },
    /// No topic of this name.
    #[error("topic {name:?} does not exist")]
    UnknownTopic {
        /// The name.
        name: String,
    },
    /// No topic of this id.
    #[error("topic id {id} does not exist; the topic may have been deleted and created again")]
    UnknownTopicId {
        /// The id in text.
        id: String,
    },
    /// The topic has fewer partitions.
    #[error("topic {topic:?} has no partition {partition}")]
    UnknownPartition {
        /// The topic's name, or its id where the name is not known.
        topic: String,
        /// The partition asked for.
        partition: i32,
    },
    /// No broker has this number.
    #[error("the cluster has no node {node}; its nodes are {known}")]
    UnknownNode {
        /// The number.
        node: NodeId,
        /// Those that there are, in text.
        known: String,
    },
    /// The replicas of a partition are being moved.
    #[error("partition {partition} is being moved: wait for the move to finish, or cancel it")]
    MoveUnderWay {
        /// Topic and partition.
        partition: String,
    },
    /// The replicas of a partition are not being moved.
    #[error("partition {partition} is not being moved")]
    NoMove {
        /// Topic and partition.
        partition: String,
    },
    /// A broker that the others cannot do without.
    #[error("node {node} cannot be removed: {why}")]
    CannotRemove {
        node: NodeId,
        /// Why not, and what to do.
        why: String,
    },
    /// A broker of an older release.
    #[error(
        "node {node} runs an older release that does not support this operation: upgrade it, or remove it \
         with `caudal cluster remove {node}`"
    )]
    OldBroker { node: NodeId },
    /// The header `caudal-cluster-id` has another id.
    #[error(
        "this broker does not belong to the cluster that the request names: check that cluster's grpc.advertise"
    )]
    WrongCluster,
    /// Nothing of the partition need be given up.
    #[error("{partition} does not need recovery, because a majority of its replicas is intact: {why}")]
    MajorityIntact {
        /// Topic and partition.
        partition: String,
        /// How it is, and what to do.
        why: String,
    },
    /// The state of a replica is not known yet.
    #[error("node {node} has not reported the state of its replica of {partition} yet: try again")]
    Unheard {
        /// Topic and partition.
        partition: String,
        /// The broker.
        node: NodeId,
    },
    /// A replica has yet to stop for a recovery, or its successor is still completing its log.
    #[error(
        "the recovery of {partition} waits for node {node}: repeat the command, and see `caudal cluster health` if that persists"
    )]
    RecoveryWaits { partition: String, node: NodeId },
    /// A broker of an earlier release would delete its log before the successor has fetched from it.
    #[error(
        "damaged records of {partition} can be given up only at format level 5: upgrade the running brokers, run \
         `caudal cluster upgrade{}`, and repeat the command",
        without_flag(.without)
    )]
    RecoveryNeedsUpgrade { partition: String, without: Vec<NodeId> },
    /// The name is taken.
    #[error("topic {name:?} already exists")]
    TopicExists {
        /// The name.
        name: String,
    },
    /// The number of partitions is not allowed.
    #[error("invalid partition count {asked}: {why}")]
    InvalidPartitions {
        /// The number asked for.
        asked: i64,
        /// Which rule it breaks.
        why: String,
    },
    /// The number of replicas is not allowed.
    #[error("invalid replication factor {asked}: {why}")]
    InvalidReplicas {
        /// The number asked for.
        asked: i32,
        /// Which rule it breaks, and the nearest number that would do.
        why: String,
    },
    /// No such configuration key.
    #[error("unknown topic setting {key:?}{hint}")]
    UnknownConfig {
        /// The key.
        key: String,
        /// `; did you mean …?`, or other advice.
        hint: String,
    },
    /// The value does not fit the key.
    #[error("{key}={value}: {why}")]
    InvalidConfigValue {
        /// The key.
        key: String,
        /// The value as sent.
        value: String,
        /// Which values are allowed.
        why: String,
    },
    /// A key or value of Kafka's whose effect is not built yet.
    #[error("cannot use {key}={value}: {why}")]
    UnsupportedConfig {
        /// The key.
        key: String,
        /// The value as sent.
        value: String,
        /// What the broker offers instead.
        why: String,
    },
    /// The broker's own topics are not for clients.
    #[error("{name} is an internal topic: clients cannot perform this operation on it")]
    InternalTopic {
        /// The topic.
        name: String,
    },
    /// The batch is above `max.message.bytes`.
    #[error(
        "a batch of {size} bytes exceeds max.message.bytes={limit} of topic {topic}: send smaller batches, or \
         raise the limit"
    )]
    MessageTooLarge {
        /// The topic.
        topic: String,
        /// The batch's size in bytes.
        size: u64,
        /// The topic's limit.
        limit: u64,
    },
    /// The batch does not pass its checks.
    #[error("invalid record batch: {0}")]
    Batch(#[from] caudal_proto::batch::Error),
    /// A timestamp too far from now.
    #[error(
        "timestamp {timestamp_ms} differs from the broker's time ({now_ms}) by more than the topic's \
         message.timestamp.after.max.ms or message.timestamp.before.max.ms allows"
    )]
    InvalidTimestamp {
        /// Of a record.
        timestamp_ms: i64,
        /// The broker's time.
        now_ms: i64,
    },
    /// `further` has the indexes of later records without a key; it may be incomplete.
    #[error("topic {topic} is compacted, so every record needs a key; record {record} of the batch has none")]
    KeyRequired { topic: String, record: u32, further: Vec<u32> },
    /// `partitioner` is the topic's.
    #[error(
        "record {record} of the batch was sent to partition {partition} of topic {topic}, which has a key index, but its \
         key belongs in partition {key_partition}: {}",
        placement_advice(*partitioner)
    )]
    MisplacedKey { topic: String, record: u32, partition: i32, key_partition: i32, partitioner: Partitioner },
    /// `version` is the key's; empty if it has no record.
    #[error(
        "nothing was written to topic {topic}, because the key {}: read it again",
        describe_version(version)
    )]
    VersionConflict { topic: String, version: String },
    /// The id and the key are those of a record with another value.
    #[error(
        "the id {id:?} and this key have another value in topic {topic} or earlier in this request: repeat a record byte for byte, and give a new record its own id"
    )]
    IdReused { topic: String, id: String },
    /// `what` is a part of the write, and `why` says how to make it possible.
    #[error("topic {topic} cannot check {what}: {why}")]
    CannotCheck { topic: String, what: &'static str, why: String },
    /// The version of a conditional write's key depends on the outcome of a transaction.
    #[error("the key has a record in an open transaction; try again when that has ended")]
    KeyInTransaction,
    /// The lookup for a guarded batch must be repeated once `offset` is committed.
    #[error("a record up to offset {offset} may have the same key or id; try again")]
    Overtaken { offset: Offset },
    /// `further` has later invalid records; it may be incomplete.
    #[error("topic {topic} stored nothing of the batch, because record {} has an {first}", .first.record)]
    SchemaViolation { topic: String, first: Box<Violation>, further: Vec<Violation> },
    #[error(
        "cannot validate records for topic {topic}, because the schema registry is unavailable; try again"
    )]
    ValidationUnavailable { topic: String },
    #[error(
        "cannot delete records of topic {topic}, because its cleanup.policy is compact: set it to compact,delete, or \
         write tombstones"
    )]
    DeleteNotInPolicy { topic: String },
    #[error(
        "topic {topic} is read-only because it is in import mode: finish its migration with `caudal migrate finish`, or \
         complete its restore"
    )]
    ImportMode { topic: String },
    /// `import_source` is the topic's own; empty if it has none.
    #[error(
        "topic {topic} {}: import into a new topic, or delete this one first",
        if import_source.is_empty() { "is not in import mode".to_owned() } else { format!("imports from another source, {import_source}") }
    )]
    NotImporting { topic: String, import_source: String },
    #[error(
        "a batch must be transactional exactly if its producer and its request have a transactional id, and only \
         brokers write control batches"
    )]
    TransactionsUnsupported,
    /// The sequence is not 0, and the partition does not know the producer.
    #[error(
        "unknown producer {producer_id}: a partition keeps the state of its {PRODUCERS_PER_PARTITION_MAX} \
         most recent producers for 24 h; start again with a new producer id"
    )]
    ProducerUnknown {
        /// The producer.
        producer_id: i64,
    },
    /// A newer epoch wrote here.
    #[error(
        "producer {producer_id} was fenced by another instance: it sent epoch {epoch}, but the current epoch \
         is {current_epoch}"
    )]
    ProducerFenced {
        /// The producer.
        producer_id: i64,
        /// The epoch sent.
        epoch: i16,
        /// The newest epoch seen.
        current_epoch: i16,
    },
    /// A gap or a step back in the sequence.
    #[error("producer {producer_id} sent out-of-order sequence {sequence}; expected {expected}")]
    OutOfOrderSequence {
        /// The producer.
        producer_id: i64,
        /// The sequence sent.
        sequence: i32,
        /// The next sequence.
        expected: i32,
    },
    /// The batch is in the log, but too old for its offset to be remembered.
    #[error(
        "producer {producer_id} sent duplicate sequence {sequence}: the batch is already in the log, but its \
         offset is no longer known"
    )]
    DuplicateSequence {
        /// The producer.
        producer_id: i64,
        /// The sequence sent.
        sequence: i32,
    },
    /// Another broker leads.
    #[error("this broker is not the partition's leader; the leader is {}", leader.map_or("not known".to_owned(), |n| format!("node {n}")))]
    NotLeader {
        /// The leader, where known.
        leader: Option<NodeId>,
        /// HOST:PORT of the leader's gRPC listener, where known.
        address: Option<String>,
        /// The leader's epoch.
        epoch: i32,
    },
    /// The leader has not committed in its term yet.
    #[error("the partition's leader is not ready yet: try again")]
    LeaderNotReady,
    /// The response depends on damaged records that another replica may have.
    #[error("offsets {first} to {last} are damaged and are being repaired: try again")]
    Repairing {
        /// The first damaged offset.
        first: Offset,
        /// The last one.
        last: Offset,
    },
    /// The cluster was upgraded from an old format level, and has not reached the floor yet.
    #[error("the cluster is activating the format level that this release needs: try again")]
    LevelRises,
    /// This broker does not know the topic, and no other broker says whether it exists.
    #[error(
        "this broker cannot reach the controller, so it cannot tell whether the topic exists: use another \
         broker, or try again"
    )]
    CutOff,
    /// This broker knows that its users and ACLs are outdated.
    #[error(
        "this broker has outdated metadata, because it has lost contact with the controller: use another broker"
    )]
    StaleMetadata,
    /// The token may be valid, but this broker lacks its key and cannot fetch it.
    #[error(
        "this broker cannot verify the token now, because it cannot fetch the keys of the OIDC provider: try again, or \
         use another broker"
    )]
    OidcUnavailable,
    /// [`Refusal::LeaderNotReady`] of the control partition.
    #[error(
        "the cluster has no controller, so its metadata cannot change: try again, and if this persists, start the \
         brokers that `caudal cluster health` reports as down"
    )]
    NoController,
    /// [`Refusal::UnknownOutcome`] of the control partition.
    #[error(
        "the controller was lost before it confirmed the change, which may or may not take effect: check `caudal \
         cluster health`, and then whether the change was made"
    )]
    ControllerLost,
    /// The client's leader epoch is old.
    #[error(
        "leader epoch {sent} is older than the partition's current epoch {current}: refresh the metadata"
    )]
    FencedLeaderEpoch {
        /// The client's.
        sent: i32,
        /// The partition's.
        current: i32,
    },
    /// The client's leader epoch is newer than this broker's.
    #[error("leader epoch {sent} is newer than this broker's epoch {current}: try again")]
    UnknownLeaderEpoch {
        /// The client's.
        sent: i32,
        /// The partition's.
        current: i32,
    },
    /// The request may have been carried out or not.
    #[error(
        "the leader changed before the write was acknowledged: the batch may or may not have been written"
    )]
    UnknownOutcome,
    /// Outside what the log holds.
    #[error("offset {offset} is out of range: {}", offset_range(*log_start, *high_watermark))]
    OffsetOutOfRange {
        /// The offset asked for.
        offset: Offset,
        /// The first offset there is.
        log_start: Offset,
        /// The first offset that readers may not see yet.
        high_watermark: Offset,
    },
    /// Stored bytes do not validate.
    #[error(
        "offsets {first} to {last} are damaged, and no reachable replica has a copy; earlier and later \
         records can still be read"
    )]
    DataDamaged {
        /// The first damaged offset.
        first: Offset,
        /// The last one.
        last: Offset,
    },
    /// As `DataDamaged`, after an operator has accepted the loss.
    #[error("offsets {first} to {last} are lost, and an operator has accepted that: continue after them")]
    LossAccepted {
        /// The first lost offset.
        first: Offset,
        /// The last one.
        last: Offset,
    },
    /// An object of a tiered topic is missing or damaged.
    #[error("offsets {first} to {last} cannot be read: {why}; restore it, or continue after these offsets")]
    ObjectDamaged {
        /// The first unreadable offset.
        first: Offset,
        /// The last one.
        last: Offset,
        /// Names the object.
        why: String,
    },
    /// A read by key has stopped before its result was certain.
    #[error(
        "cannot find the latest records in topic {topic}: the scan has reached its limit of {limit}; {advice}"
    )]
    ScanLimit { topic: String, limit: String, advice: &'static str },
    /// The key has no record, or its latest record is a tombstone.
    #[error("topic {topic} has no record with key {key:?}")]
    UnknownKey { topic: String, key: String },
    /// A request to the store of tiered topics has failed.
    #[error("the remote store is unavailable: {why}")]
    RemoteUnavailable {
        /// Names the store and the cause.
        why: String,
    },
    /// The disk has no room.
    #[error(
        "not enough space on the disk{} for {bytes} bytes: free disk space, shorten retention or delete \
         topics; reads are not affected",
        of_nodes(nodes)
    )]
    DiskFull {
        /// What was needed.
        bytes: u64,
        /// Whose disks are full.
        nodes: Vec<NodeId>,
    },
    /// The records that queues hold in a topic would fill the disk.
    #[error(
        "topic {topic:?} rejects writes, because a queue holds its records beyond their retention, and the disk is nearly \
         full: `caudal cluster health` names the queue"
    )]
    HeldByQueue {
        /// The topic.
        topic: String,
    },
    /// A topic exists, but a disk has no room for its logs.
    #[error(
        "topic {topic:?} exists, but there is not enough space on the disk{} for the logs of {partitions} of \
         its partitions: free disk space, and they will be created",
        of_nodes(nodes)
    )]
    NoRoomForLogs {
        /// The topic.
        topic: String,
        /// How many of its partitions have no log.
        partitions: u64,
        /// What their logs need at first.
        bytes: u64,
        /// Whose disk is full.
        nodes: Vec<NodeId>,
    },
    /// A group's coordinator refuses.
    #[error(transparent)]
    Group(#[from] GroupRefusal),
    #[error(transparent)]
    Access(#[from] AccessRefusal),
    #[error(transparent)]
    Registry(#[from] RegistryRefusal),
    /// A budget is used up.
    #[error("throttled: {limit} has reached its limit; try again")]
    Throttled {
        /// The budget's name.
        limit: &'static str,
    },
    /// The partition is closed after a fault.
    #[error("the partition is closed on this broker: {why}")]
    PartitionClosed {
        /// What happened to it.
        why: String,
    },
    /// The broker is stopping.
    #[error("the broker is shutting down")]
    ShuttingDown,
    /// The request was not done within its timeout.
    #[error("the request timed out; it may still take effect")]
    TimedOut,
    /// A bug in the broker.
    #[error("internal error: {why}; see the broker's log")]
    Internal {
        /// What failed.
        why: String,
    },
}

fn describe_version(version: &str) -> String {
    if version.is_empty() { "has no record".to_owned() } else { format!("has version {version}") }
}

/// How to make a producer agree with a topic that has this partitioner.
pub fn placement_advice(partitioner: Partitioner) -> &'static str {
    match partitioner {
        Partitioner::Murmur2 => {
            "do not choose a partition in the producer, and set partitioner=murmur2_random in clients based on \
             librdkafka; if all producers use librdkafka's default, set key.partitioner=crc32 on the topic instead"
        }
        Partitioner::Crc32 => {
            "do not choose a partition in the producer, and use CRC-32, which is partitioner=consistent_random in \
             librdkafka; if all producers use Java's default, set key.partitioner=murmur2 on the topic instead"
        }
    }
}

/// Which offsets a partition has.
fn offset_range(log_start: Offset, high_watermark: Offset) -> String {
    if log_start >= high_watermark {
        return format!("the partition is empty, and its next offset is {high_watermark}");
    }
    format!("the partition's first offset is {log_start}, and its next offset is {high_watermark}")
}

/// `" of node 2"`, or nothing if the node is not known.
fn of_nodes(nodes: &[NodeId]) -> String {
    let named: Vec<String> = nodes.iter().map(ToString::to_string).collect();
    match nodes.len() {
        0 => String::new(),
        1 => format!(" of node {}", named.join("")),
        _ => format!("s of nodes {}", named.join(", ")),
    }
}

/// The flag with which `caudal cluster upgrade` leaves out these brokers, after a space; empty if there are none.
fn without_flag(nodes: &[NodeId]) -> String {
    let ids: Vec<String> = nodes.iter().map(NodeId::to_string).collect();
    if ids.is_empty() { String::new() } else { format!(" --without {}", ids.join(",")) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rights::{Operation, ResourceType};

    #[test]
    fn a_range_error_says_when_the_partition_is_empty() {
        let text = |start, end| {
            let (log_start, high_watermark) = (Offset(start), Offset(end));
            Refusal::OffsetOutOfRange { offset: Offset(99), log_start, high_watermark }.to_string()
        };
        assert_eq!(text(7, 7), "offset 99 is out of range: the partition is empty, and its next offset is 7");
        assert!(text(3, 7).ends_with("the partition's first offset is 3, and its next offset is 7"));
    }

    #[test]
    fn a_denial_recommends_no_command() {
        let (user, name) = ("alice".to_owned(), "orders".to_owned());
        let denied = AccessRefusal::NotAllowed {
            user,
            operation: Operation::Write,
            resource: ResourceType::Topic,
            name,
        };
        assert!(denied.to_string().contains("ask an administrator"));
        for refusal in [denied, AccessRefusal::TlsRequired] {
            assert!(!refusal.to_string().contains("`caudal"), "{refusal}");
        }
    }
}
