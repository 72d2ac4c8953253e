//! The status and the settings of automatic repair and balancing.

use std::time::Duration;

use caudal_proto::{methods, v1 as wire};

use super::cluster::non_empty;
use super::named_enum::named_enum;
use crate::admin::{Admin, MoveReason, RunMode};
use crate::error::Error;

/// What the controller does without a command. Each mode includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum BalancerMode {
    /// Completes removals, and replaces lost logs and wiped brokers. Upgraded clusters start in this mode.
    Manual,
    /// Recreates the replicas of dead brokers.
    Repair,
    /// Relieves full disks, spreads racks, and balances replicas and leaders. New clusters start in this mode.
    Full,
}

impl BalancerMode {
    /// Its name in lower case.
    pub fn name(self) -> &'static str {
        match self {
            BalancerMode::Manual => "manual",
            BalancerMode::Repair => "repair",
            BalancerMode::Full => "full",
        }
    }
}

/// A change of the balancer's settings. Start from the default, which keeps all of them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct BalancerChange {
    /// The new mode.
    pub mode: Option<BalancerMode>,
    /// While the balancer is paused, no automatic move starts, except for the removal of a broker.
    pub paused: Option<bool>,
    /// How long a broker is down before its replicas are recreated: from 5 seconds to 365 days.
    pub dead_after: Option<Duration>,
    /// The rate at which balancing copies to each broker: from 64 KiB to 1 TiB.
    pub bytes_per_second: Option<u64>,
}

/// What the balancer is doing, why it waits, and how much remains.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct BalancerStatus {
    /// The current mode.
    pub mode: BalancerMode,
    /// See [`BalancerChange::paused`].
    pub paused: bool,
    /// See [`BalancerChange::dead_after`].
    pub dead_after: Duration,
    /// See [`BalancerChange::bytes_per_second`].
    pub bytes_per_second: u64,
    /// Whether it has work.
    pub state: BalancerState,
    /// The moves in progress, including those of operators.
    pub moves: Vec<BalancerMove>,
    /// Moves that start as soon as others have finished.
    pub queued_moves: u64,
    /// What the running and the queued moves have yet to copy.
    pub remaining_bytes: u64,
    /// Work that cannot be done yet.
    pub waits: Vec<BalancerWait>,
    /// The brokers, as the controller sees them.
    pub nodes: Vec<BalancerNode>,
    /// How many partitions have pinned replicas or a pinned leader.
    pub pinned_partitions: u64,
}

named_enum! {
    /// Whether the balancer has work.
    BalancerState {
        /// It has none.
        Idle = "idle",
        /// Moves are running or queued.
        Moving = "moving",
        /// Its work cannot be done yet.
        Waiting = "waiting",
        /// The controller has yet to examine the latest change.
        Checking = "checking",
    }
}

/// A move in progress.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct BalancerMove {
    /// The topic's name.
    pub topic: String,
    /// The partition number.
    pub partition: i32,
    /// The brokers before the move, beginning with the preferred leader.
    pub from: Vec<i32>,
    /// The brokers after the move.
    pub to: Vec<i32>,
    /// Why it moves.
    pub reason: MoveReason,
    /// The total size of the replicas that it creates; 0 if that is not known.
    pub bytes: u64,
    /// How much of that has been copied.
    pub copied_bytes: u64,
    /// Why it cannot finish at the moment.
    pub blocked: Option<String>,
}

/// Work that the balancer cannot do yet.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct BalancerWait {
    /// The cause, for scripts: `mass-outage`. New kinds may be added.
    pub kind: String,
    /// The cause and its remedy, for people.
    pub text: String,
    /// Whether it is likely to last until an operator acts.
    pub needs_operator: bool,
    /// How many partitions it concerns; 0 if it concerns no particular one.
    pub partitions: u64,
    /// Set if the wait ends by itself.
    pub remaining: Option<Duration>,
}

/// A broker, as the controller sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct BalancerNode {
    /// Its node id.
    pub node_id: i32,
    /// For how long the current controller has seen it down; `None` if it is up.
    pub down_for: Option<Duration>,
    /// The capacity of its disk; `None` until it has reported.
    pub disk_bytes: Option<u64>,
    /// How much of that is used.
    pub disk_used_bytes: Option<u64>,
}

impl Admin {
    /// The balancer's settings and its current work.
    ///
    /// # Errors
    /// There is no controller.
    pub async fn balancer_status(&self) -> Result<BalancerStatus, Error> {
        self.client().call(methods::DESCRIBE_BALANCER, wire::DescribeBalancerRequest {}).await.map(status)
    }

    /// Changes the balancer's settings.
    ///
    /// # Errors
    /// `Invalid` if a value is out of range; or there is no controller.
    pub async fn configure_balancer(
        &self,
        change: &BalancerChange,
        mode: impl Into<RunMode>,
    ) -> Result<(), Error> {
        let validate_only = mode.into() == RunMode::ValidateOnly;
        let balancer_mode = match change.mode {
            None => wire::BalancerMode::Unspecified,
            Some(BalancerMode::Manual) => wire::BalancerMode::Manual,
            Some(BalancerMode::Repair) => wire::BalancerMode::Repair,
            Some(BalancerMode::Full) => wire::BalancerMode::Full,
        };
        let request = wire::ConfigureBalancerRequest {
            mode: balancer_mode.into(),
            paused: change.paused,
            dead_after_ms: change.dead_after.map(|it| u64::try_from(it.as_millis()).unwrap_or(u64::MAX)),
            bytes_per_second: change.bytes_per_second,
            validate_only,
        };
        self.client().call(methods::CONFIGURE_BALANCER, request).await.map(drop)
    }

    /// Keeps the controller from starting balancing moves for a minute; repairs continue. Repeat the call while you carry out a
    /// plan of your own.
    ///
    /// # Errors
    /// As for [`Admin::balancer_status`].
    pub async fn hold_balancer(&self) -> Result<(), Error> {
        self.client().call(methods::HOLD_BALANCER, wire::HoldBalancerRequest {}).await.map(drop)
    }
}

fn status(status: wire::DescribeBalancerResponse) -> BalancerStatus {
    let mode = match status.mode() {
        wire::BalancerMode::Manual => BalancerMode::Manual,
        wire::BalancerMode::Repair => BalancerMode::Repair,
        // A mode of a later release includes all of these.
        _ => BalancerMode::Full,
    };
    let moves = status.moves.into_iter().map(|it| BalancerMove {
        topic: it.topic,
        partition: it.partition,
        from: it.from_nodes,
        to: it.to_nodes,
        reason: MoveReason::from_name(&it.reason),
        bytes: it.bytes,
        copied_bytes: it.copied_bytes,
        blocked: non_empty(it.blocked),
    });
    let waits = status.waits.into_iter().map(|it| BalancerWait {
        kind: it.kind,
        text: it.text,
        needs_operator: it.needs_operator,
        partitions: it.partitions,
        remaining: it.remaining_ms.map(Duration::from_millis),
    });
    let nodes = status.nodes.into_iter().map(|it| BalancerNode {
        node_id: it.node_id,
        down_for: it.down_ms.map(Duration::from_millis),
        disk_bytes: it.disk_bytes,
        disk_used_bytes: it.disk_used_bytes,
    });
    BalancerStatus {
        mode,
        paused: status.paused,
        dead_after: Duration::from_millis(status.dead_after_ms),
        bytes_per_second: status.bytes_per_second,
        state: BalancerState::from_name(&status.state),
        moves: moves.collect(),
        queued_moves: status.queued_moves,
        remaining_bytes: status.remaining_bytes,
        waits: waits.collect(),
        nodes: nodes.collect(),
        pinned_partitions: status.pinned_partitions,
    }
}
