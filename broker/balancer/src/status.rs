//! What the reconciler is doing, why it waits, and how much remains.

use caudal_broker_base::ids::{NodeId, PartitionId};
use caudal_broker_state::MoveReason;

use crate::observations::Disk;

/// The outcome of a pass.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Status {
    /// The revision of the catalog that it describes.
    pub revision: u64,
    pub moves: Vec<Move>,
    /// Moves that wait only for a slot, or that this pass has proposed.
    pub queued_moves: u64,
    pub queued_bytes: u64,
    /// The estimated time for [`Status::remaining_bytes`].
    pub remaining_ms: Option<u64>,
    pub waits: Vec<Wait>,
    pub brokers: Vec<BrokerStatus>,
}

impl Status {
    /// Whether nothing is moving, queued or waiting.
    pub fn is_idle(&self) -> bool {
        self.moves.is_empty() && self.queued_moves == 0 && self.waits.is_empty()
    }

    /// What the running and the queued moves have yet to copy.
    pub fn remaining_bytes(&self) -> u64 {
        self.queued_bytes + self.moves.iter().map(|it| it.bytes - it.copied_bytes).sum::<u64>()
    }
}

/// A move in progress.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Move {
    pub partition: PartitionId,
    pub reason: MoveReason,
    /// The total size of the replicas that it creates; 0 if that is not known.
    pub bytes: u64,
    pub copied_bytes: u64,
    /// Why it cannot finish at the moment.
    pub blocked: Option<Cause>,
}

impl Move {
    pub(crate) fn is_copying(&self) -> bool {
        matches!(self.blocked, None | Some(Cause::SlowTarget(_)))
    }
}

/// Work that cannot be done yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Wait {
    pub cause: Cause,
    /// How many partitions it concerns, and the first of them.
    pub partitions: u64,
    pub example: Option<PartitionId>,
    /// Set if the wait ends by itself.
    pub remaining_ms: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// Partitions have no leader or no quorum. Only an operator can decide to give up records.
    NoLeader,
    /// Too many brokers are down.
    MassOutage,
    /// No broker can take the replicas of this one: the others have them already, or are down, draining or full.
    NoTarget(NodeId),
    /// `__groups` needs more replicas, and no broker can take them.
    NoTargetForGroups,
    /// This broker is leaving, but the control partition cannot do without it until other brokers are up.
    ControlVoters(NodeId),
    /// Moves have made no progress for a minute, although their brokers are up.
    Stalled,
    /// New replicas on this broker receive records, but have not gained on the producers for a minute.
    SlowTarget(NodeId),
    /// This broker is down, and the mode is `manual`.
    ManualMode(NodeId),
    Paused,
    /// This broker is down, and may still return.
    BrokerDown(NodeId),
    /// This broker's disk is above 80 %, and no move can relieve it.
    DiskFull(NodeId),
    /// This broker has less than half its share, but balancing would fill its disk above 70 %.
    NoSpace(NodeId),
    /// Balancing waits until the brokers and the operators' moves have been stable for a minute.
    Settling,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerStatus {
    pub node: NodeId,
    /// For how long this controller has seen it down; `None` if it is up.
    pub down_ms: Option<u64>,
    /// `None` until it has reported.
    pub disk: Option<Disk>,
}
