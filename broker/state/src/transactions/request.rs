//! Requests to a transaction coordinator, the commands that they become, and the results.

use std::sync::Arc;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::TransactionRefusal;
use caudal_proto::batch::Marker;
use caudal_proto::name::GroupName;

use super::IdLimits;
use crate::{Commit, CommittedOffset};

/// A producer id with an epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Producer {
    pub id: i64,
    pub epoch: i16,
}

/// A request to the coordinator of a transactional id, or, for offsets, to that of a group.
///
/// `accepted_micros` is when this broker accepted the request's connection, by its steady clock. A client from before KIP-890 keeps
/// one epoch for many transactions, so only the order of its connections tells a late request from a current one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TransactionRequest {
    /// Takes the id over, and aborts its open transaction. With `current`, the same producer gets its next epoch.
    Init {
        id: Arc<str>,
        timeout_ms: u32,
        current: Option<Producer>,
    },
    /// Adds participants, for a client from before KIP-890.
    Add {
        id: Arc<str>,
        producer: Producer,
        participants: Vec<PartitionId>,
        accepted_micros: u64,
    },
    /// Ends the transaction. Without `accepted_micros` it follows KIP-890, and raises the epoch.
    End {
        id: Arc<str>,
        producer: Producer,
        commit: bool,
        accepted_micros: Option<u64>,
    },
    /// An operator aborts the open transaction, and fences its producer.
    Abort {
        id: Arc<str>,
        validate_only: bool,
    },
    Describe(Arc<str>),
    List,
    CommitOffsets(Box<OffsetCommit>),
    /// The committed offsets of a group, and which of them a transaction may still change. An empty list means all.
    StableOffsets {
        group: GroupName,
        partitions: Vec<PartitionId>,
    },
}

/// Offsets that count when their transaction commits. They are accepted or rejected as a whole.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OffsetCommit {
    pub id: Arc<str>,
    pub producer: Producer,
    /// Whether the group joins the transaction, as in KIP-890. Otherwise the client must have added it.
    pub adds: bool,
    /// The instance id of the member.
    pub instance: Option<Arc<str>>,
    /// Without a member, it is accepted even if the group has members.
    pub commit: Commit,
}

/// A replicated change. `PendOffsets` and `EndOffsets` are for the partition of a group, as a participant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TransactionCommand {
    /// `home` is the number of the coordinator's partition, which selects its range of producer ids.
    Init {
        id: Arc<str>,
        timeout_ms: u32,
        current: Option<Producer>,
        home: i32,
        /// They apply to all ids from now on.
        limits: Option<IdLimits>,
    },
    Add {
        id: Arc<str>,
        producer: Producer,
        participants: Vec<PartitionId>,
    },
    /// A participant asks to join; `serial` identifies its request. Unless it `adds` itself, the client must have added it.
    Join {
        id: Arc<str>,
        producer: Producer,
        participant: PartitionId,
        adds: bool,
        serial: u64,
    },
    End {
        id: Arc<str>,
        producer: Producer,
        commit: bool,
        raises: bool,
    },
    /// Aborts the transaction with this number, if it is open.
    Expire {
        id: Arc<str>,
        number: i32,
    },
    /// Every participant has written the marker of the transaction with this number.
    Complete {
        id: Arc<str>,
        number: i32,
    },
    /// `number` is that of the transaction which the group's partition has joined.
    PendOffsets {
        offsets: Box<OffsetCommit>,
        number: i32,
    },
    EndOffsets {
        id: Arc<str>,
        marker: Marker,
    },
    /// The transaction with this number has been open for at least this long.
    Age {
        id: Arc<str>,
        number: i32,
        age_ms: u32,
    },
}

impl TransactionCommand {
    pub fn id(&self) -> &Arc<str> {
        match self {
            TransactionCommand::Init { id, .. }
            | TransactionCommand::Add { id, .. }
            | TransactionCommand::Join { id, .. }
            | TransactionCommand::End { id, .. }
            | TransactionCommand::Expire { id, .. }
            | TransactionCommand::Age { id, .. }
            | TransactionCommand::Complete { id, .. }
            | TransactionCommand::EndOffsets { id, .. } => id,
            TransactionCommand::PendOffsets { offsets, .. } => &offsets.id,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TransactionReply {
    /// To `Init`, once the markers of earlier transactions are written.
    Initialized {
        id: Arc<str>,
        producer: Producer,
    },
    /// To `End`: the id and epoch for the next transaction.
    Ended(Producer),
    Done,
    /// To `Describe`, and to `Abort` with the state before it.
    Described(Box<TransactionDescription>),
    Listed(Vec<TransactionDescription>),
    StableOffsets {
        offsets: Vec<(PartitionId, CommittedOffset)>,
        pending: Vec<PartitionId>,
    },
}

/// What a leader has to act on after a round is applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TransactionEvent {
    /// A transaction of this id was opened, decided or completed.
    Changed(Arc<str>),
    /// The result of a `Join`: the number of the transaction.
    Joined {
        id: Arc<str>,
        producer: Producer,
        participant: PartitionId,
        serial: u64,
        result: Result<i32, TransactionRefusal>,
    },
    OffsetsEnded {
        id: Arc<str>,
        marker: Marker,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionDescription {
    pub id: Arc<str>,
    pub producer: Producer,
    pub state: TransactionState,
    pub timeout_ms: u32,
    pub number: i32,
    /// When the unfinished transaction began, in ms since the epoch.
    pub started_ms: Option<i64>,
    /// After the decision, only those whose marker is missing. Partitions of `__groups` stand for committed offsets.
    pub participants: Vec<PartitionId>,
}

/// The states of a transactional id, with Kafka's names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransactionState {
    Empty,
    Ongoing,
    PrepareCommit,
    PrepareAbort,
    CompleteCommit,
    CompleteAbort,
}

impl TransactionState {
    pub const ALL: [TransactionState; 6] = [
        TransactionState::Empty,
        TransactionState::Ongoing,
        TransactionState::PrepareCommit,
        TransactionState::PrepareAbort,
        TransactionState::CompleteCommit,
        TransactionState::CompleteAbort,
    ];

    pub fn name(self) -> &'static str {
        match self {
            TransactionState::Empty => "Empty",
            TransactionState::Ongoing => "Ongoing",
            TransactionState::PrepareCommit => "PrepareCommit",
            TransactionState::PrepareAbort => "PrepareAbort",
            TransactionState::CompleteCommit => "CompleteCommit",
            TransactionState::CompleteAbort => "CompleteAbort",
        }
    }
}
