//! Demotion: a broker that half works leaves its work to the others. `docs/internals/demotion.md` describes the rules.
//!
//! ```text
//!   each shard ── Symptoms ──▶ Monitor ◀── probes, with a HealthReport ──▶ the other brokers
//!              ◀── Verdict ───    └─▶ Assessment: listeners, health, metrics
//! ```
//!
//! Each broker decides only for itself. Demotion changes who leads, and never what Raft considers safe.

mod cluster_view;
pub mod limits;
mod link;
mod monitor;
mod quiet_period;
mod shard;
mod staleness;

use std::collections::{BTreeMap, BTreeSet};

use caudal_broker_base::ids::NodeId;
pub use caudal_proto::peer::{DemotionCause, HealthReport, LinkFault, Standing};

pub use self::monitor::Monitor;
pub(crate) use self::shard::{Lag, ShardDemotion};

/// What one shard has noticed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Symptoms {
    /// It stops growing while the shard is blocked.
    pub ticks: u64,
    pub is_disk_stalled: bool,
    /// Also true during the quiet period after a stall.
    pub was_disk_stalled: bool,
    pub has_slow_syncs: bool,
    pub is_clock_apart: bool,
    /// Its ticks have recently been late,
    pub is_overloaded: bool,
    /// or even repeatedly, and for seconds in total.
    pub is_starved: bool,
    /// A leader's entries stay uncommitted, although its followers respond and have disk space.
    pub has_slow_commits: bool,
    /// Retention or compaction has been waiting for the controller for several seconds.
    pub is_expiry_waiting: bool,
}

/// What the broker knows of itself at one step of the [`Monitor`].
#[derive(Debug, Clone, Default)]
pub struct Observation {
    pub node: NodeId,
    /// The other members.
    pub peers: BTreeSet<NodeId>,
    /// Those to which it has no connection, and whose names it cannot look up.
    pub unresolved: BTreeSet<NodeId>,
    pub shards: Vec<Symptoms>,
    /// `None` unless this broker is in contact with it.
    pub controller: Option<NodeId>,
    /// The revision of its catalog.
    pub revision: u64,
    /// It cannot reach a majority of the control partition's voters.
    pub is_isolated: bool,
    pub is_disk_full: bool,
    pub is_disk_nearly_full: bool,
    /// `cluster.demotion`.
    pub may_withdraw: bool,
}

/// What the shards must do.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Verdict {
    /// A replica here leads only if no other can, and clients are sent elsewhere.
    pub is_withdrawn: bool,
    /// While it is withdrawn: the brokers that can take over.
    pub successors: BTreeSet<NodeId>,
    /// The catalog is proven to be outdated, so no writes or logins are accepted.
    pub is_stale: bool,
    /// Retention and compaction use the last known settings.
    pub waives_confirmation: bool,
    /// Discarded logs must make room.
    pub is_disk_full: bool,
}

/// The result of one step of the [`Monitor`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Assessment {
    pub verdict: Verdict,
    pub own: Standing,
    /// The other demoted brokers, including those that only a third one reaches.
    pub others: BTreeMap<NodeId, Standing>,
    /// The lasting faults between running brokers. The lower id comes first.
    pub links: BTreeMap<(NodeId, NodeId), LinkFault>,
    /// The first broker of each pair cannot look up the name of the second.
    pub unresolved: BTreeSet<(NodeId, NodeId)>,
    /// The brokers that a rolling restart need not wait for: the link works in both directions, or they are not running.
    pub settled_peers: BTreeSet<NodeId>,
}

/// Whether a broker has a blocked shard, and the others treat it as crashed.
pub fn is_hung(standing: Standing) -> bool {
    standing.is_withdrawn && !standing.is_recovering && standing.cause() == DemotionCause::DiskHung
}
