//! The state that the partitions of one shard share: the shard's time, the state of other brokers and of the disk, and the
//! partitions' outputs.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use caudal_broker_base::ids::{NodeId, TopicId};
use caudal_broker_state::{Budgets, Catalog};
use caudal_proto::peer;

use super::consensus::CatchUpWindows;
use super::deletions::Deletions;
use super::demotion::ShardDemotion;
use super::dirty::DirtyPartitions;
use super::election_log::ElectionLog;
use super::event::{Effect, Now, Output, Ticket};
use super::reply::Reply;
use crate::ShardMemory;
use crate::consensus::RecentBudget;
use crate::limits::{SECOND_TICKS, STOOD_STILL_MS};

/// Heartbeats of one pass, and answers to others, by the broker that gets them.
pub(super) type Heartbeats = BTreeMap<NodeId, Vec<peer::Beat>>;

#[derive(Default)]
pub(super) struct ShardState {
    /// This broker's id; `None` until the cluster has given it one.
    pub(super) node: Option<NodeId>,
    /// How many shards this broker has.
    pub(super) shards: u32,
    pub(super) budgets: Budgets,
    pub(super) memory: ShardMemory,
    pub(super) recent: Arc<RecentBudget>,
    pub(super) follower_fetching: bool,
    /// Ticks since the start.
    pub(super) ticks: u64,
    /// When the last tick came, by the monotonic clock.
    pub(super) ticked_ms: u64,
    /// The broker is stopping: new requests are refused.
    pub(super) stopping: bool,
    /// The catalog, for subscriptions of consumer groups; `None` until it is known.
    pub(super) topics: Option<Arc<Catalog>>,
    /// Until the catalog has caught up after a start, topics may have a configuration that was replaced long ago.
    pub(super) is_caught_up: bool,
    /// The catalog at that moment, until `topics` is newer. Without consumer groups, there may be no `topics` yet.
    pub(super) caught_up_catalog: Option<Arc<Catalog>>,
    pub(super) deletions: Deletions,
    /// See [`Release::overflowing`](crate::Release::overflowing).
    pub(super) overflowing: BTreeSet<TopicId>,
    /// Brokers that are down.
    pub(super) down: BTreeSet<NodeId>,
    /// Brokers that should not lead.
    pub(super) unfit: Arc<BTreeSet<NodeId>>,
    /// Those of them that are being removed, or were replaced.
    pub(super) leaving: Arc<BTreeSet<NodeId>>,
    /// Whether there has ever been another broker: if not, no statuses are sent.
    pub(super) has_peers: bool,
    /// The shard has so many replicas that idle partitions rest.
    pub(super) is_crowded: bool,
    pub(super) demotion: ShardDemotion,
    /// Uncommitted bytes of all partitions together.
    pub(super) uncommitted_bytes: u64,
    /// Whether a partition has committed entries in this pass, so that waiting batches may fit.
    pub(super) has_committed: bool,
    pub(super) catch_up_windows: CatchUpWindows,
    pub(super) elections: ElectionLog,
    pub(super) heartbeats: Heartbeats,
    pub(super) dirty: DirtyPartitions,
    pub(super) outputs: VecDeque<Output>,
}

impl ShardState {
    /// Answers a request.
    pub(super) fn reply(&mut self, ticket: Ticket, reply: Reply) {
        self.tell(Effect::Reply { ticket, reply });
    }

    /// Queues an effect, which the shard passes on.
    pub(super) fn tell(&mut self, effect: Effect) {
        self.outputs.push_back(Output::Effect(effect));
    }

    /// Sends a message to another broker.
    pub(super) fn send(&mut self, to: NodeId, class: peer::Class, message: peer::Message) {
        self.tell(Effect::Send { to, class, message: Box::new(message) });
    }

    /// Whether there was no tick for so long that other brokers may have taken over.
    pub(super) fn has_stood_still(&self, now: Now) -> bool {
        now.mono_ms.saturating_sub(self.ticked_ms) > STOOD_STILL_MS
    }

    /// Whether this tick ends a second.
    pub(super) fn is_second(&self) -> bool {
        self.ticks.is_multiple_of(SECOND_TICKS)
    }
}
