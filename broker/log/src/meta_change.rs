//! What the meta log stores for each partition, and how that changes.
//!
//! One record of the meta log holds the whole [`PartitionMeta`] of one partition. So a configuration always stays together with
//! the index at which it was applied, and the marks of a log with its generation. New fields may be added; a field's number is
//! never used again.

use caudal_broker_base::ids::{Index, PartitionId, ReplicaId, Term};

use super::Head;
use super::round::LogStart;

/// The durable mark and the commit index of a log whose length is not known. Such a log is never complete again.
pub const MARK_UNKNOWN: u64 = i64::MAX as u64;

/// The voters and learners of a partition, like Raft's `ConfState`.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Voters {
    /// The ids of the replicas that vote.
    #[prost(uint64, repeated, tag = "1")]
    pub voters: Vec<u64>,
    /// The ids of the replicas that do not vote.
    #[prost(uint64, repeated, tag = "2")]
    pub learners: Vec<u64>,
    /// The voters of the outgoing half of a joint configuration.
    #[prost(uint64, repeated, tag = "3")]
    pub voters_outgoing: Vec<u64>,
    /// Voters that become learners when the joint configuration ends.
    #[prost(uint64, repeated, tag = "4")]
    pub learners_next: Vec<u64>,
    /// Whether Raft leaves the joint configuration by itself.
    #[prost(bool, tag = "5")]
    pub auto_leave: bool,
}

impl Voters {
    /// Whether a replica votes; in a joint configuration, in either half.
    pub fn has(&self, replica: u64) -> bool {
        self.voters.contains(&replica) || self.voters_outgoing.contains(&replica)
    }

    /// Whether a replica is the only voter, and there are no learners.
    pub fn has_only(&self, replica: u64) -> bool {
        let all = [&self.voters, &self.learners, &self.voters_outgoing];
        !self.voters.is_empty() && all.into_iter().flatten().all(|member| *member == replica)
    }
}

/// Everything that the meta log knows of one partition.
#[derive(Clone, PartialEq, prost::Message)]
pub struct PartitionMeta {
    /// This node's replica of the partition; a log is created only once for each replica id. 0 if the record was lost, and the
    /// control partition has not yet said whose log it is.
    #[prost(uint64, tag = "1")]
    pub replica_id: u64,
    /// The current term.
    #[prost(uint64, tag = "2")]
    pub term: u64,
    /// The replica that it voted for in this term; 0 for none.
    #[prost(uint64, tag = "3")]
    pub vote: u64,
    /// The commit index. It may be too low, and is never above what is synced here.
    #[prost(uint64, tag = "4")]
    pub commit: u64,
    /// The index up to which configuration changes are in `voters`, and a state machine's commands in the snapshot.
    #[prost(uint64, tag = "5")]
    pub applied: u64,
    /// The configuration at index `applied`.
    #[prost(message, optional, tag = "6")]
    pub voters: Option<Voters>,
    /// The log's generation.
    #[prost(uint64, tag = "7")]
    pub generation: u64,
    /// The first index that the log holds.
    #[prost(uint64, tag = "8")]
    pub first_index: u64,
    /// The term of the entry before it.
    #[prost(uint64, tag = "9")]
    pub prev_term: u64,
    /// The chain value of the entry before it.
    #[prost(fixed32, tag = "10")]
    pub chain: u32,
    /// The append time of the entry before it.
    #[prost(int64, tag = "11")]
    pub append_time: i64,
    /// The offset of the first record at or after `first_index`.
    #[prost(int64, tag = "12")]
    pub next_offset: i64,
    /// The first offset that readers may see.
    #[prost(int64, tag = "13")]
    pub log_start: i64,
    /// The last index that a completed sync covers. It is written late, and only recovery reads it.
    #[prost(uint64, tag = "14")]
    pub durable_index: u64,
    /// Its term.
    #[prost(uint64, tag = "15")]
    pub durable_term: u64,
    /// The index of the newest snapshot of the state machine; 0 for none.
    #[prost(uint64, tag = "16")]
    pub snapshot_index: u64,
    /// Its term.
    #[prost(uint64, tag = "17")]
    pub snapshot_term: u64,
    /// A committed tombstone says that the partition is deleted; its folder may be removed.
    #[prost(bool, tag = "18")]
    pub removed: bool,
    /// The partition has, or once had, paced syncs: its leaders skip offsets that may have been lost.
    #[prost(bool, tag = "19")]
    pub guarded: bool,
    /// The id of the [`WrittenEnds`](super::WrittenEnds) that know how far the log was written; 0 after a clean stop.
    #[prost(fixed64, tag = "20")]
    pub written_ends: u64,
    /// The replica may have lost entries that it had written, of terms up to this one; 0 if it has not.
    #[prost(uint64, tag = "21")]
    pub marked_term: u64,
    /// The encoded [`Head`] of a tiered log; otherwise empty.
    #[prost(bytes = "bytes", tag = "22")]
    pub head: bytes::Bytes,
    /// The log was damaged at a start, and may have lost acknowledged entries after its durable mark. Release 0.6.0 ignores this.
    #[prost(bool, tag = "23")]
    pub doubtful_tail: bool,
    /// Only for the control partition: the oldest of its replicas since whose creation the meta log has lost no record. 0 stands
    /// for the current one. Release 0.7.0 ignores this.
    #[prost(uint64, tag = "30")]
    pub first_control: u64,
    /// The entries at which the newest terms begin, up to the durable mark. Release 0.8.0 drops them when it changes the record.
    #[prost(uint64, repeated, tag = "31")]
    pub term_indexes: Vec<u64>,
    /// Those terms.
    #[prost(uint64, repeated, tag = "32")]
    pub terms: Vec<u64>,
}

impl PartitionMeta {
    /// Where the partition's log begins.
    pub fn start(&self) -> LogStart {
        LogStart {
            generation: self.generation,
            first_index: Index(self.first_index),
            prev_term: Term(self.prev_term),
            chain: self.chain,
            append_time: self.append_time,
            next_offset: caudal_broker_base::ids::Offset(self.next_offset),
            log_start: caudal_broker_base::ids::Offset(self.log_start),
            head: Head::decode(&self.head),
        }
    }

    /// The index up to which the log is certainly committed. The recorded commit index may be too low. But what was applied, or
    /// removed from the log's beginning, was committed.
    pub fn known_commit(&self) -> Index {
        let known = self.commit.max(self.applied).max(self.snapshot_index);
        Index(known.max(self.first_index.saturating_sub(1)))
    }

    /// Whether no other replica can rely on this one's votes. A replica without voters does not know: another broker's leader
    /// will tell it.
    pub fn is_alone(&self) -> bool {
        self.voters.as_ref().is_some_and(|voters| voters.has_only(self.replica_id))
    }

    /// Whether damage takes the replica out of its Raft group until the repair. A sole voter has nobody to wait for, and a state
    /// machine derives nothing from entries before its snapshot.
    pub fn can_be_quarantined(&self, partition: PartitionId) -> bool {
        let Some(voters) = &self.voters else { return false };
        let mut all = voters.voters.iter().chain(&voters.voters_outgoing);
        !partition.topic.holds_state() && all.any(|voter| *voter != self.replica_id)
    }

    /// Records where the partition's log begins.
    pub(super) fn set_start(&mut self, start: &LogStart) {
        self.generation = start.generation;
        self.first_index = start.first_index.0;
        self.prev_term = start.prev_term.0;
        self.chain = start.chain;
        self.append_time = start.append_time;
        self.next_offset = start.next_offset.0;
        self.log_start = start.log_start.0;
        self.raise_head(start.head);
    }

    /// The head never goes back, although a paced log may record its start after a newer head.
    pub(super) fn raise_head(&mut self, head: Option<Head>) {
        let current = Head::decode(&self.head);
        if let Some(head) = head.filter(|head| head.follows(current.as_ref())).or(current) {
            self.head = head.encode();
            self.log_start = self.log_start.max(head.log_start.0);
        }
    }
}

/// One change of a partition's meta record.
#[derive(Debug, Clone, PartialEq)]
pub struct MetaChange {
    pub partition: PartitionId,
    /// What changes.
    pub what: MetaField,
}

/// The new meta record of a log that starts again elsewhere. All of it changes at once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Jumped {
    /// Where the new generation begins. Everything before counts as committed and durable.
    pub start: LogStart,
    /// The configuration, with the changes up to `applied`.
    pub voters: Voters,
    /// The index of the last change in `voters`; it may be after the log's first index.
    pub applied: Index,
    /// The term.
    pub term: Term,
    /// The replica that it voted for in this term; 0 for none.
    pub vote: u64,
    /// The state machine's snapshot that comes with it: its index, or 0, and its term.
    pub snapshot: (Index, Term),
}

/// The new meta record of a log that another replica takes over, as the only voter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Inherited {
    /// The other replica, its only voter.
    pub replica: ReplicaId,
    /// Its term, which is higher than any in the log.
    pub term: Term,
    /// The last entry. Everything up to it counts as committed, applied and durable, and nothing after it does.
    pub last: Index,
    /// Its term.
    pub last_term: Term,
    /// The first offset that readers may see.
    pub log_start: caudal_broker_base::ids::Offset,
    /// Replaces the recorded head.
    pub head: Option<Head>,
}

/// A change of a [`PartitionMeta`]. Each variant says whether it must be durable before the round is complete.
#[derive(Debug, Clone, PartialEq)]
pub enum MetaField {
    /// A replica is created: once for each replica id, together with its log; durable before the log is opened.
    Created {
        /// Its id.
        replica: ReplicaId,
        /// Where its log begins.
        start: LogStart,
        /// The first configuration.
        voters: Voters,
        /// The first term, and the index that counts as committed and applied.
        term: Term,
    },
    /// A new term or vote; durable.
    HardState {
        /// The term.
        term: Term,
        /// The replica voted for; 0 for none.
        vote: u64,
    },
    /// A new commit index; it waits for the next sync.
    Commit(Index),
    /// A configuration and the index at which it was applied; durable, together.
    Conf {
        /// The index of the change.
        applied: Index,
        /// The configuration from there.
        voters: Voters,
    },
    /// A new first index of the log, or a new first offset for readers; durable before files are removed.
    Start(LogStart),
    /// A new head of a tiered log; durable.
    Head(Head),
    /// The last entry that a completed sync covers; it waits for the next sync.
    Durable {
        /// Its index.
        index: Index,
        /// Its term.
        term: Term,
    },
    /// See [`PartitionMeta::term_indexes`]; it waits for the next sync.
    Terms(Vec<(Index, Term)>),
    /// A lower durable mark, before a truncation overwrites entries; durable.
    LowerDurable {
        /// The new index.
        index: Index,
        /// Its term.
        term: Term,
    },
    /// An index file will describe the log up to this entry, which a completed sync covers. It raises the durable mark that far,
    /// unless that is higher; durable before the file is written.
    Indexed {
        /// Its index.
        index: Index,
        /// Its term.
        term: Term,
    },
    /// A state machine's snapshot is durable; this is durable before files are removed.
    Snapshot {
        /// The last index in it.
        index: Index,
        /// Its term.
        term: Term,
    },
    /// The log starts again in another generation, with everything that belongs to it; durable before that is used.
    Jumped(Box<Jumped>),
    /// The log gets another replica id; durable before that replica takes part in the group.
    Inherited(Box<Inherited>),
    /// The partition is guarded; durable before an unsynced entry counts.
    Guarded {
        /// See [`PartitionMeta::written_ends`].
        written_ends: u64,
    },
    /// See [`PartitionMeta::marked_term`]; durable.
    Marked(Term),
    /// See [`PartitionMeta::doubtful_tail`]; durable before the log is repaired.
    DoubtfulTail(bool),
    /// The durable mark covers every acknowledged entry, and this process writes no more. It changes no record: see
    /// [`MetaLog::was_closed`](super::MetaLog::was_closed).
    Closed,
    /// See [`PartitionMeta::first_control`]; durable before the replica is replaced.
    FirstControl(ReplicaId),
    /// The partition is deleted; durable before its folder is removed.
    Removed,
}

impl MetaField {
    /// Whether the round must sync the meta log for this change.
    pub fn must_sync(&self) -> bool {
        match self {
            MetaField::Commit(_) | MetaField::Terms(_) | MetaField::Durable { .. } | MetaField::Closed => {
                false
            }
            MetaField::Created { .. }
            | MetaField::HardState { .. }
            | MetaField::Conf { .. }
            | MetaField::Start(_)
            | MetaField::Head(_)
            | MetaField::LowerDurable { .. }
            | MetaField::Indexed { .. }
            | MetaField::Snapshot { .. }
            | MetaField::Jumped(_)
            | MetaField::Inherited(_)
            | MetaField::Guarded { .. }
            | MetaField::Marked(_)
            | MetaField::DoubtfulTail(_)
            | MetaField::FirstControl(_)
            | MetaField::Removed => true,
        }
    }
}
