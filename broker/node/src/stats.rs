//! Counters of a shard's state machine, for the metrics and the broker's services.

use std::sync::Arc;

use caudal_broker_balancer::Status;
use caudal_broker_base::ids::{NodeId, PartitionId};
use caudal_broker_base::usage::{SharedBudget, Usage};

use super::Node;
use super::election_log::Elections;

const UNCOMMITTED: SharedBudget = SharedBudget {
    name: "uncommitted_bytes",
    unit: "bytes for the uncommitted batches of a shard",
    advice: "at the limit, the producers of busy partitions wait; look for slow disks and followers",
};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ShardStats {
    /// Replicas that take part.
    pub live: u64,
    /// Replicas whose logs are being opened.
    pub opening: u64,
    /// Replicas that do not take part.
    pub closed: u64,
    /// Replicas that take part but know no leader.
    pub leaderless: u64,
    /// Partitions that this broker leads.
    pub led: Vec<Led>,
    /// Only on the first shard of the controller.
    pub balancer: Option<Arc<Status>>,
    /// Bytes of batches that are proposed but not committed.
    pub uncommitted_bytes: u64,
    /// Producers that are remembered, over all partitions.
    pub producers: u64,
    /// Transactions that this broker coordinates, and that are open or wait for markers.
    pub unfinished_transactions: u64,
    /// When the oldest of them began, or an older one that is open in a partition which this broker leads; in ms since the epoch.
    pub oldest_transaction_ms: Option<i64>,
    /// Elections since the start.
    pub elections: Elections,
    /// The shared budgets of the shard and its partitions.
    pub usage: Vec<Usage>,
    /// Those that have recently rejected a request.
    pub rejecting: Vec<Usage>,
    /// For each coordinator that has recently made space by expiring groups.
    pub evictions: Vec<crate::Evictions>,
    /// The records that wait for a [`Release`](crate::Release).
    pub expired: Vec<crate::Expired>,
}

/// A partition that this broker leads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Led {
    pub partition: PartitionId,
    /// Whether the leader has committed in its term, and serves requests.
    pub serves: bool,
    pub followers: Vec<Lag>,
}

/// How far another replica is behind its leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Lag {
    /// The replica's broker.
    pub node: NodeId,
    /// Entries of the leader's log that the replica is not known to have synced.
    pub entries: u64,
    /// Whether it is alive and has everything that was committed a second ago.
    pub in_step: bool,
}

impl Node {
    /// Computes the counters. This costs about as much as a tick.
    pub fn stats(&self) -> ShardStats {
        let mut stats = ShardStats {
            balancer: self.balancer_status(),
            uncommitted_bytes: self.shard.uncommitted_bytes,
            elections: self.shard.elections.counts(),
            ..ShardStats::default()
        };
        for partition in self.partitions.values() {
            partition.count(self.shard.ticks, &mut stats);
        }
        let is_controller = stats.led.iter().any(|led| led.partition == PartitionId::CONTROL);
        if let Some(control) = self.control.as_ref().filter(|_| is_controller) {
            stats.usage.extend(control.catalog.usage(self.options.budgets, &self.options.replica_limit));
        }
        stats.usage.push(UNCOMMITTED.usage(stats.uncommitted_bytes, self.shard.memory.uncommitted_bytes));
        stats.usage.push(self.producer_usage(stats.producers));
        stats
    }
}
