//! The inputs and outputs of the state machine.

use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_balancer::Usage;
use caudal_broker_base::ids::{Index, NodeId, Offset, PartitionId, ReplicaId, ShardId, Term};
use caudal_broker_base::refusal::Refusal;
pub use caudal_broker_base::trusted_time::Now;
use caudal_broker_log::{CleanProgress, Entry, LogStart, OffsetRange, RoomFor, SegmentFacts, Voters};
use caudal_broker_state::{
    Catalog, GroupRequest, Producer, ProducerFrame, Request as ControlRequest, SuccessorReplica, TopicConfig,
};
use caudal_proto::batch::Header;
use caudal_proto::name::GroupName;
use caudal_proto::partitioner::Partitioner;
use caudal_proto::peer;

use super::reply::{Published, Reply};
use super::shard_message::ShardMessage;
use super::tier_event::{TierEvent, TierOutput};
use crate::consensus;

/// Why a partition is closed if the disk has no room for its new log. It is opened when there is room.
pub const NO_ROOM_FOR_LOG: &str =
    "not enough disk space for a new log: free disk space, and it will be created";

/// Why the control partition is closed if its log lacks acknowledged entries. The next start replaces the replica.
pub const CONTROL_LOST_END: &str = "this broker's metadata lacks changes that it had acknowledged, as after a return to an older \
     disk snapshot: restart it with another broker in cluster.seeds, from which it restores them";

/// How the reason begins for which a partition is closed while its adoption fails. It is opened when that succeeds.
pub const AWAITS_ADOPTION: &str = "its recovery is waiting for the remote store";

/// Identifies a request that waits for a reply. The runtime chooses it; the state machine only returns it.
pub type Ticket = u64;

/// When a batch is answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Acks {
    /// Synced on a majority; with `durability=memory`, written on a majority.
    All,
    /// Written on the leader.
    Leader,
    /// Never; but the runtime learns when it is written, to release its bytes.
    None,
}

/// A batch that passed [`caudal_proto::batch::check`].
#[derive(Debug, Clone)]
pub struct Batch {
    pub header: Header,
    /// The batch as the producer made it.
    pub bytes: Bytes,
    pub first_sequence: FirstSequence,
    /// Set exactly if the batch is transactional.
    pub transaction: Option<BatchTransaction>,
    /// Why it must not be appended. It is still acknowledged if it repeats a batch that is in the log.
    pub rejection: Option<Box<Refusal>>,
    /// The partitioner by which all its keys were found to belong in its partition. A topic with a key index requires its own.
    pub placed_by: Option<Partitioner>,
    /// `None` unless it has ids, or its partition receives conditional writes.
    pub marks: Option<Box<Marks>>,
}

/// What guarded batches need to know about a batch that is appended before them.
#[derive(Debug, Clone, Default)]
pub struct Marks {
    /// Sorted: the hashes of its records' ids, and with `has_keys` of all their keys.
    pub hashes: Vec<u64>,
    pub has_keys: bool,
    /// Set if this batch is guarded itself.
    pub guard: Option<Guard>,
}

/// The lookup on which a batch depends. It is appended only if no later record can have changed the result.
#[derive(Debug, Clone)]
pub struct Guard {
    /// The term of the ready leader whose records were searched,
    pub epoch: Term,
    /// and its high watermark.
    pub seen_to: Offset,
    /// Sorted: the hashes of the ids, and with `watches_keys` of the key, that were looked up.
    pub watched: Vec<u64>,
    pub watches_keys: bool,
}

/// The transaction that a batch belongs to.
#[derive(Debug, Clone)]
pub struct BatchTransaction {
    /// The transactional id, which the sender may write.
    pub id: Arc<str>,
    /// Whether the partition joins the transaction, as in KIP-890. Otherwise the client must have added it.
    pub adds: bool,
}

impl Batch {
    /// A batch whose producer, if the partition does not know it, must begin with sequence 0.
    pub fn new(header: Header, bytes: Bytes) -> Batch {
        Batch {
            header,
            bytes,
            first_sequence: FirstSequence::Zero,
            transaction: None,
            rejection: None,
            placed_by: None,
            marks: None,
        }
    }
}

/// A conditional change of a partition in import mode. Its parts take effect in the order of the fields.
#[derive(Debug, Clone, Default)]
pub struct Import {
    /// Nothing changes unless the log ends here.
    pub expected_end: Offset,
    /// They passed [`caudal_proto::batch::check_imported`].
    pub batches: Vec<(Header, Bytes)>,
    /// The log ends here or later afterwards,
    pub advance_to: Offset,
    /// and begins here or later.
    pub trim_to: Offset,
}

/// The sequence with which a producer may begin in a partition that does not know it. Only the leader decides this: other
/// replicas, of any release, take the producer's sequence from whichever batch they find in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FirstSequence {
    Zero,
    /// Any sequence: no earlier batch of the producer is outstanding.
    Any,
    /// Any sequence, when the batch arrives for the second time. An earlier batch may be outstanding at another broker; a
    /// producer retries in order, so it would resend that one first.
    AnyOnRetry,
}

/// A client's request to a shard. It is passed unchanged to the partition that it concerns; the answer is the [`Reply`] for it.
#[derive(Debug)]
pub enum Call {
    Produce {
        partition: PartitionId,
        batch: Batch,
        acks: Acks,
    },
    Import(PartitionId, Import),
    /// Deletes the records before an offset.
    Trim {
        partition: PartitionId,
        /// The first offset that remains.
        before: Offset,
        /// Checks the request without changing anything.
        validate_only: bool,
    },
    /// Gives up the records of a compacted partition that no replica has.
    SkipLost {
        partition: PartitionId,
        /// Says which they are, without changing anything.
        validate_only: bool,
    },
    /// Asks for the last batch of each producer.
    Producers(PartitionId),
    /// Aborts a producer's open transaction in this partition only. The reply is that of `Produce`, for the marker.
    AbortTransaction {
        partition: PartitionId,
        producer: Producer,
    },
    /// A request to the control partition.
    Control(ControlRequest),
    /// A request to the coordinator of a consumer group, which leads this partition.
    Group {
        partition: PartitionId,
        request: GroupRequest,
    },
    /// Asks a majority to confirm that this broker still leads the partition. Once it has, the published state contains
    /// everything that was acknowledged before this request.
    Confirm(PartitionId),
    /// Hands the leadership to another broker.
    Transfer {
        partition: PartitionId,
        to: NodeId,
    },
    /// Lets a partition that lost its majority go on with the records that are left.
    Recover {
        topic: String,
        partition: i32,
        /// Says what would be lost, without changing anything.
        validate_only: bool,
        /// Set if the partition has a leader, and is to continue from the remote store instead.
        conflict: Option<caudal_broker_state::RemoteConflict>,
    },
}

/// An input of the state machine.
#[derive(Debug)]
pub enum Input {
    /// A tenth of a second has passed.
    Tick,
    /// A request, and the ticket of its answer.
    Call(Ticket, Call),
    /// The log of a partition is open: the partition starts.
    Opened(PartitionId, Box<ReplicaStart>),
    /// An event of a partition's log.
    Log(PartitionId, LogEvent),
    /// A message of another broker.
    Peer { from: NodeId, message: Box<peer::Message> },
    /// Heartbeats of another broker's replicas, and answers to heartbeats of this shard.
    Heartbeats { from: NodeId, heartbeats: Vec<peer::Beat> },
    /// Statuses of partitions, from the broker that leads them: another one, or this one.
    Statuses { from: NodeId, statuses: Vec<peer::PartitionStatus> },
    /// This broker's disk space and replica sizes; only for the first shard.
    Usage(Usage),
    /// The broker's monitor has a new verdict.
    Verdict(Box<crate::demotion::Verdict>),
    /// Queues no longer need these expired records.
    Release(Arc<crate::Release>),
    /// A broker is up again.
    PeerUp(NodeId),
    /// A broker is silent, or refuses connections.
    PeerDown(NodeId),
    /// Messages to a replica were dropped: their queue was full, or the connection is gone.
    Dropped { partition: PartitionId, replica: ReplicaId },
    /// A message from another shard of this broker.
    Shard(ShardMessage),
    /// The broker stops: refuse new requests, finish the others.
    Stop,
}

/// What has happened to a partition's log.
#[derive(Debug)]
pub enum LogEvent {
    /// It could not be opened or created. The reason is text; [`NO_ROOM_FOR_LOG`] if the disk has no room.
    OpenFailed(String),
    /// It existed, and is gone.
    Lost {
        /// The reason, as text.
        why: String,
        /// The last entry that was durable in it.
        durable: Index,
        /// The term in its meta record; 0 if that is lost too.
        term: Term,
    },
    /// Entries up to an index are written, not synced.
    Written {
        index: Index,
        term: Term,
    },
    /// Everything of a `Persist` is durable.
    Persisted {
        /// The incarnation of the partition that asked; answers for older ones are ignored.
        incarnation: u64,
        /// The number of the `Persist`.
        ready: u64,
    },
    /// The entries that a `Read` asked for; empty if they cannot be read.
    EntriesRead {
        /// The incarnation of the partition that asked; answers for older ones are ignored.
        incarnation: u64,
        /// The first that was asked for.
        from: Index,
        /// The chain value of the entry before the first one, if it is known.
        prev: Option<u32>,
        entries: Vec<Entry>,
    },
    /// Its segments, the oldest first, for retention.
    Segments(Vec<SegmentFacts>),
    /// The state of its clean files, for compaction.
    Cleaning(Box<CleanProgress>),
    Tier(Box<TierEvent>),
    /// Records of a compacted partition are damaged or missing here: another replica may have them.
    Missing {
        range: OffsetRange,
        /// Replicas that were asked for them in vain.
        asked: Vec<ReplicaId>,
    },
    /// Records that were read for another replica that lacks them.
    CleanRead {
        to: ReplicaId,
        range: peer::CleanRange,
    },
    /// Commands up to this index are damaged: a snapshot must replace them.
    SnapshotWanted(Index),
    /// A requested snapshot is durable, or failed for lack of space.
    SnapshotDone {
        index: Index,
        done: bool,
    },
    /// The Raft configuration that was applied at this index is durable.
    ConfKept(Index),
    /// The log begins later now: files before this start are no longer referred to.
    Began(LogStart),
    /// Whether the disk has room for records: sent when it has none, and when it has some again.
    Room(bool),
    /// A request for damaged entries, or a response to one, must be sent to another replica.
    RepairMessage {
        to: ReplicaId,
        message: Box<peer::Message>,
    },
    /// It must be opened again: before a quarantine, or after a repair.
    Reopen,
    /// Whether a quarantined log cannot be repaired, while the other replicas can do without it.
    Irreparable(bool),
    /// What the controller must know about the repair of this log.
    RepairStatus(crate::RepairStatus),
    /// An operator has accepted the loss of records up to this offset. Markers may have been among them.
    LossAccepted(Offset, Arc<[caudal_broker_log::Decision]>),
    /// The log was read to its end without finding damage. If this replica leads, the others compare their logs with it.
    Compare,
    /// The result of [`Output::Verify`]: the other replicas have nothing that the log lacks.
    Verified,
}

/// Disk space. It is reserved before an entry is proposed, so that a full disk causes a refusal, and entries that Raft has
/// accepted can be written.
pub trait DiskSpace {
    /// Reserves room in a log for entries of this size, headers included. Returns whether there is enough; if not, nothing has
    /// changed.
    fn reserve(&mut self, partition: PartitionId, bytes: u64, what: RoomFor) -> bool;
}

/// A disk without any room, for tests that write nothing.
#[cfg(test)]
pub(super) struct NoDisk;

#[cfg(test)]
impl DiskSpace for NoDisk {
    fn reserve(&mut self, _: PartitionId, _: u64, _: RoomFor) -> bool {
        false
    }
}

/// The state that a replica starts from, out of its log and the meta log.
#[derive(Debug, Clone)]
pub struct ReplicaStart {
    /// The start state of its Raft group. `applied` is what `voters` and the snapshot contain.
    pub group: consensus::RaftStart,
    /// The producers' last batches, in log order.
    pub producers: Vec<ProducerFrame>,
    /// Applied commands that are not in the snapshot.
    pub commands: Vec<Entry>,
    /// The newest snapshot of the state machine, if there is one.
    pub snapshot: Option<Bytes>,
    /// The last change of voters that is in the group's voters; the log may end before it.
    pub voters_index: Index,
    /// The last command that is in `snapshot`; the log may end before it.
    pub snapshot_index: Index,
    /// Acknowledged entries are missing at the end: the replica is read-only, and must not vote.
    pub lost_end: bool,
    /// That is only because the disk cannot read what follows the last entry.
    pub unread_end: bool,
    /// How many are missing, at least.
    pub missing_entries: u64,
    /// The log is damaged, and the other fields may be wrong: the replica must not take part in Raft.
    pub quarantined: bool,
    /// See [`caudal_broker_log::PartitionMeta::doubtful_tail`].
    pub doubtful_tail: bool,
    /// The offset after the last entry.
    pub next_offset: Offset,
    /// The state of its clean files, if it has or lacks any.
    pub clean: Option<CleanProgress>,
}

/// Something that the runtime sends: to clients, readers, other brokers, or other shards.
#[derive(Debug)]
pub enum Effect {
    Reply {
        ticket: Ticket,
        reply: Reply,
    },
    /// The state of a partition that readers see has changed.
    Publish {
        partition: PartitionId,
        /// The new state.
        view: Published,
    },
    /// A message for another broker.
    Send {
        to: NodeId,
        /// The class of connection that it needs.
        class: peer::Class,
        message: Box<peer::Message>,
    },
    /// Heartbeats of one pass to the replicas of another broker, and answers to theirs.
    Heartbeats {
        to: NodeId,
        /// Never empty.
        heartbeats: Vec<peer::Beat>,
    },
    /// Statuses of partitions that this broker leads, for all brokers including this one.
    Statuses(Vec<peer::PartitionStatus>),
    /// A message to a shard of this broker, which may be the same one.
    ToShard {
        shard: ShardId,
        message: ShardMessage,
    },
    /// The catalog has changed.
    Catalog(Arc<Catalog>),
    /// The cluster has given this broker its id.
    Registered(NodeId),
}

/// What the state machine wants done.
#[derive(Debug)]
pub enum Output {
    /// Does not concern the disk: the shard passes it on.
    Effect(Effect),
    /// Store that the partition is guarded. The next `Persist` is not durable before that is.
    Guard(PartitionId),
    /// Store that the replica is not marked any more.
    Unmark(PartitionId),
    /// Sync the entries of all earlier `Persist` outputs.
    Sync(PartitionId),
    /// Write these entries, and make the hard state durable.
    Persist {
        partition: PartitionId,
        /// The partition's incarnation, for the answer.
        incarnation: u64,
        ready: u64,
        /// In order. The first may replace entries at the end of the log, which is truncated there.
        entries: Vec<Entry>,
        /// Set if the term or the vote has changed.
        hard_state: Option<(Term, u64)>,
    },
    /// Read entries from the log, as many as fit into a message to a peer. The answer is `EntriesRead`.
    Read {
        partition: PartitionId,
        /// The partition's incarnation, for the answer.
        incarnation: u64,
        from: Index,
        /// The first entry after the range.
        to: Index,
        /// Whether only replicas that do not vote need them: then reads that producers wait for come first.
        can_wait: bool,
    },
    /// Another replica's request for damaged entries, or its response to one.
    RepairMessage(PartitionId, Box<peer::Message>),
    /// The controller orders the replica to stay out of Raft, because a recovery will follow.
    Hold { partition: PartitionId, has_leader: bool },
    /// Store that the tail of the log is no longer doubtful.
    TailConfirmed(PartitionId),
    /// Store the commit index with the next sync.
    Commit { partition: PartitionId, index: Index },
    /// Store the Raft configuration, with the index at which it was applied.
    Conf {
        partition: PartitionId,
        /// The index of the change.
        applied: Index,
        /// The configuration from there.
        voters: Voters,
    },
    /// Replace the log by one that begins at a leader's snapshot, and open that. The partition's incarnation has ended.
    RestartLog {
        partition: PartitionId,
        term: Term,
        /// The vote in this term; 0 for none.
        vote: u64,
        /// Where the new log begins, and the state there.
        snapshot: Box<peer::Snapshot>,
    },
    /// Open the log of a replica, or create it if this broker never did.
    Open {
        partition: PartitionId,
        replica: ReplicaId,
        /// The first voters of the partition; empty for a replica that starts from a leader's snapshot.
        voters: Vec<u64>,
        /// Whether this is the only replica, so that no other broker relies on its votes and acknowledgements.
        only: bool,
        /// Set if it takes over another replica's log.
        successor: Option<SuccessorReplica>,
        /// The epoch in which a successor must first adopt the partition's objects.
        adopts: Option<caudal_broker_log::Epoch>,
        config: Arc<TopicConfig>,
        /// The topic's name, for messages.
        topic: Arc<str>,
    },
    /// Raise the durable mark to an entry that the log lacks. From then on the log opens with a lost end.
    WasDurable(PartitionId, Index),
    /// Open the log of a replica again, from the disk.
    Reopen { partition: PartitionId },
    /// The partition does not take part any more until the next start.
    Closed {
        partition: PartitionId,
        /// The reason, as text.
        why: Arc<str>,
    },
    /// The topic's configuration has changed.
    Configure { partition: PartitionId, config: Arc<TopicConfig> },
    /// A committed command has deleted the partition, or removed its replica here: delete the log. If another replica takes its
    /// place, discard it instead.
    Delete { partition: PartitionId, replica: ReplicaId, is_replaced: bool },
    /// Read the whole log from the disk, and repair it if necessary. [`LogEvent::Verified`] must follow.
    Verify(PartitionId),
    /// Delete the logs whose deletion this broker has missed, as far as this catalog proves it.
    RemoveLeftovers(Arc<Catalog>),
    /// Set the log start. Segments below it are deleted once `applied` is stored.
    SetLogStart {
        partition: PartitionId,
        /// The first offset that readers may see.
        offset: Offset,
        /// The index of the entry that sets it.
        applied: Index,
    },
    /// Store a snapshot of a state machine, then delete the log entries that it replaces.
    Snapshot {
        partition: PartitionId,
        index: Index,
        term: Term,
        data: Bytes,
        /// The last entry to delete once the snapshot is durable. The snapshot contains at least as much.
        cut: Index,
    },
    /// Work for a compacted log.
    Clean(PartitionId, CleanOutput),
    /// Work for a tiered log.
    Tier(PartitionId, Box<TierOutput>),
    /// The disk has stalled, or works again: to be logged.
    DiskStalled(bool),
    /// An unused group has lost this many committed offsets: to be logged. Without a retention, it has made space for others.
    OffsetsExpired { group: GroupName, offsets: usize, retention_ms: Option<i64> },
}

/// What the state machine wants done with a compacted log.
#[derive(Debug)]
pub enum CleanOutput {
    /// The response to [`LogEvent::Cleaning`].
    Order(CleanOrder),
    /// Which replica was asked for missing records; `None` if there is none left.
    Requested(Option<ReplicaId>),
    /// Read the committed records from `first` to before `next` for another replica. The response is [`LogEvent::CleanRead`].
    Read {
        to: ReplicaId,
        first: Offset,
        next: Offset,
        /// Whether that replica does not vote, so that the read counts as part of a move.
        can_wait: bool,
    },
    /// Another replica's response to a request for missing records.
    Received { from: ReplicaId, range: peer::CleanRange },
    /// Turn these offsets, which no replica has, into an ordinary gap.
    Skip(Vec<OffsetRange>),
}

/// The targets of a compacted partition, as in [`peer::Cleaning`], and how far one replica may follow them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CleanOrder {
    pub clean_to: Offset,
    pub remove_to: Offset,
    pub tombstones_to: Offset,
    pub ids_to: Offset,
    /// The last entry that is committed and applied here, and the last stable offset there.
    pub applied: Index,
    pub committed: Offset,
    /// The clean files differ from those of a majority.
    pub differs: bool,
}
