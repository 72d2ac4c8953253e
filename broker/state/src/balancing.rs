//! The replicated state and commands behind automatic repair and balancing. `docs/internals/balancer.md` has the rules.

use caudal_broker_base::ids::{NodeId, PartitionId, TopicId};

use crate::catalog::ThrottleChange;
use crate::limits::{BALANCING_RATE_DEFAULT, DEAD_AFTER_MS_DEFAULT};

pub(crate) mod wire;

/// What the controller does without a command. Each mode includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
pub enum BalancerMode {
    /// Completes removals, and replaces lost logs and wiped brokers.
    Manual = 0,
    /// Recreates the replicas of dead brokers.
    Repair = 1,
    /// Relieves full disks, spreads racks, and balances replicas and leaders.
    Full = 2,
}

/// Why a partition is moving; automatic reasons in the order of their urgency.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
pub enum MoveReason {
    /// An operator started or cancelled the move, or it began before format level 4.
    Manual = 0,
    /// A new broker takes over from its predecessor.
    Takeover = 1,
    /// A replica is lost, dead or missing.
    Repair = 2,
    Removal = 3,
    Disk = 4,
    Rack = 5,
    Balance = 6,
}

impl MoveReason {
    /// Whether the partition would be fully replicated without the move, and no operator asked for it.
    pub fn is_balancing(self) -> bool {
        self >= MoveReason::Disk
    }
}

/// The part of a placement that an operator chose, and that balancing leaves alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
pub enum Pin {
    Nothing = 0,
    Leader = 1,
    Replicas = 2,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BalancerSettings {
    pub mode: BalancerMode,
    /// No move starts, except for the removal of a broker.
    pub paused: bool,
    /// How long a broker is down before its replicas are recreated.
    pub dead_after_ms: u64,
    /// The rate at which balancing copies to each broker.
    pub bytes_per_second: u64,
}

impl Default for BalancerSettings {
    /// Those of an upgraded cluster.
    fn default() -> BalancerSettings {
        BalancerSettings {
            mode: BalancerMode::Manual,
            paused: false,
            dead_after_ms: DEAD_AFTER_MS_DEFAULT,
            bytes_per_second: BALANCING_RATE_DEFAULT,
        }
    }
}

/// A change of the settings; absent ones are kept.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct BalancerChange {
    pub mode: Option<BalancerMode>,
    pub paused: Option<bool>,
    pub dead_after_ms: Option<u64>,
    pub bytes_per_second: Option<u64>,
}

impl BalancerSettings {
    pub fn with(self, change: BalancerChange) -> BalancerSettings {
        BalancerSettings {
            mode: change.mode.unwrap_or(self.mode),
            paused: change.paused.unwrap_or(self.paused),
            dead_after_ms: change.dead_after_ms.unwrap_or(self.dead_after_ms),
            bytes_per_second: change.bytes_per_second.unwrap_or(self.bytes_per_second),
        }
    }
}

/// The brokers on which a partition should be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    pub partition: PartitionId,
    /// The placement epoch that the choice was based on; `None` for an operator's choice, which holds in any.
    pub epoch: Option<u64>,
    /// The preferred leader first.
    pub to: Vec<NodeId>,
    pub reason: MoveReason,
    /// Bytes per second.
    pub rate: Option<u64>,
}

/// The commands of the balancer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BalancerCommand {
    /// Replaces the targets of partitions, even during a move. Those that have become invalid are skipped.
    SetTargets(Vec<Target>),
    /// Ends the moves that still have these placement epochs.
    FinishMoves(Vec<(PartitionId, u64)>),
    Configure(BalancerChange),
    /// Pins or unpins a partition, all those of a topic, or all.
    Pin {
        topic: Option<TopicId>,
        partition: Option<i32>,
        pinned: bool,
    },
    CancelRemoval(NodeId),
    /// A replaced broker has returned with its data.
    Reinstate(NodeId),
    Throttle(ThrottleChange),
    /// Activates a level that these brokers have not announced.
    UseLevelWithout {
        level: u32,
        nodes: Vec<NodeId>,
    },
}

/// An operator's request. Each gets `Reply::Done`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BalancerRequest {
    Configure(BalancerChange),
    Pin {
        topic: Option<String>,
        partition: Option<i32>,
        pinned: bool,
    },
    /// A move that replaces any other, and succeeds if the partition has this target already.
    Reassign {
        topic: String,
        partition: i32,
        to: Vec<NodeId>,
    },
    CancelRemoval(NodeId),
    Throttle(ThrottleChange),
    /// Starts no balancing move for a minute, while a client carries out a plan of its own. This is not replicated.
    Hold,
}
