//! The state machine's answers, and the published state of partitions.

use std::sync::Arc;

use caudal_broker_base::ids::{Index, NodeId, Offset, PartitionId, ReplicaId, Term};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::OffsetRange;
use caudal_broker_state::{GroupReply, ProducerFrame, Reply as ControlReply};
use smallvec::SmallVec;

/// An answer of the state machine.
#[derive(Debug, Clone, PartialEq)]
pub enum Reply {
    Produced(Result<Receipt, Refusal>),
    Control(Result<ControlReply, Refusal>),
    Group(Result<GroupReply, Refusal>),
    /// The answer to `Trim`: the log start before and after.
    Trimmed(Result<(Offset, Offset), Refusal>),
    /// The response to `Import`: the committed log start and end.
    Imported(Result<(Offset, Offset), Refusal>),
    /// The response to `SkipLost`: the offsets that no replica has.
    Skipped(Result<Vec<OffsetRange>, Refusal>),
    Producers(Result<Vec<ProducerFrame>, Refusal>),
    /// The answer to `Transfer`: it has begun, or why not.
    Transferring(Result<(), Refusal>),
    /// The answer to `Confirm`: a majority knows of no other leader.
    Confirmed(Result<(), Refusal>),
}

/// Everything that is known of a batch when it is acknowledged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Receipt {
    /// The partition of the batch.
    pub partition: PartitionId,
    /// The offset of its first record.
    pub base_offset: Offset,
    /// The offset of its last record.
    pub last_offset: Offset,
    /// The append time, in ms since the epoch.
    pub append_time: i64,
    pub term: Term,
    /// Its index in the Raft log.
    pub index: Index,
    /// The voters of the partition. With the usual three replicas, a receipt allocates nothing.
    pub voters: SmallVec<[Voter; 3]>,
    /// It was in the log already.
    pub duplicate: bool,
}

impl Receipt {
    pub fn synced(&self) -> impl Iterator<Item = &Voter> {
        self.voters.iter().filter(|voter| voter.has_synced)
    }

    pub fn written(&self) -> impl Iterator<Item = &Voter> {
        self.voters.iter().filter(|voter| voter.has_written)
    }
}

/// A voter, and what the leader knows of its copy of a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Voter {
    pub node: NodeId,
    pub replica: ReplicaId,
    pub has_synced: bool,
    /// Only set with `acks=leader` or `durability=memory`.
    pub has_written: bool,
}

/// The state of a partition that readers see.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Published {
    /// The leader, if it is known.
    pub leader: Option<NodeId>,
    pub epoch: Term,
    /// This broker leads and has committed in its term: its offsets are exact.
    pub ready: bool,
    /// The first offset that readers may not see.
    pub high_watermark: Offset,
    /// The first offset that readers of committed transactions may not see.
    pub last_stable: Offset,
    /// The offset after the committed records. Only with paced syncs can it be below the high watermark.
    pub committed: Offset,
    /// The offset up to which other replicas may have served records. It is above the high watermark while the followers have
    /// committed records that their leader has not written.
    pub served_end: Offset,
    /// The first offset that readers may see.
    pub log_start: Offset,
    /// This replica has applied everything that was committed when it opened.
    pub current: bool,
    /// Where the replicas are.
    pub replicas: Arc<[NodeId]>,
    /// Why the partition accepts no writes; `None` if it does.
    pub closed: Option<Arc<str>>,
    /// The replica is damaged, and hears no leader until it has been repaired.
    pub quarantined: bool,
}
