//! The published state of the broker, which listeners read without asking a shard. It owns no thread and no queue of work, and
//! does no I/O: the services that do depend on it.

pub mod demotion;
pub mod discarded;
pub mod isolation;
mod leaders;
pub mod move_rate;
pub mod partition_view;
pub mod problems;
pub mod scrub;
pub mod store_check;
pub mod usage;
pub mod watcher;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arc_swap::ArcSwap;
use caudal_broker_base::by_partition::PartitionMap;
use caudal_broker_base::ids::{NodeId, PartitionId, TopicId};
use caudal_broker_config::sizing::Sizing;
use caudal_broker_node::NO_ROOM_FOR_LOG;
use caudal_broker_state::{AUDIT_TOPIC, Catalog, Topic};
use caudal_proto::peer::PartitionStatus;
use parking_lot::RwLock;
use tokio::sync::watch;

use self::demotion::Demotion;
use self::discarded::DiscardedSizes;
use self::isolation::Isolation;
use self::move_rate::MoveRate;
use self::partition_view::PartitionView;
use self::problems::Problems;
use self::scrub::Scrub;
use self::store_check::StoreCheck;
use self::usage::UsageSources;
use crate::limits::STATUSES_EARLY_MAX;
use crate::meters::traffic::Traffic;

/// Every partition with a replica here, the catalog, and this broker's number.
pub struct Views {
    /// The broker's shards.
    pub shards: u32,
    pub sizing: Sizing,
    /// Problems of this broker.
    pub problems: Problems,
    pub usage: UsageSources,
    /// Whether this broker has been without a majority for a while.
    pub isolation: Isolation,
    pub demotion: Demotion,
    pub discarded: DiscardedSizes,
    pub move_rate: MoveRate,
    /// The scrub's progress.
    pub scrub: Scrub,
    partitions: RwLock<PartitionMap<Arc<PartitionView>>>,
    pub(super) store_check: StoreCheck,
    catalog: ArcSwap<Catalog>,
    node: watch::Sender<Option<NodeId>>,
    /// The newest status of each partition, from its leader.
    statuses: RwLock<BTreeMap<PartitionId, PartitionStatus>>,
    /// Other brokers that are up.
    up: RwLock<BTreeSet<NodeId>>,
    /// When brokers that had been up went down, in monotonic ms.
    down_since: RwLock<BTreeMap<NodeId, u64>>,
    changes: watch::Sender<u64>,
    traffic: RwLock<BTreeMap<TopicId, Arc<Traffic>>>,
}

impl Views {
    /// For a broker that knows nothing yet.
    pub fn new(shards: u32) -> Views {
        Views::with_sizing(Sizing::ample(shards))
    }

    pub fn with_sizing(sizing: Sizing) -> Views {
        let shards = sizing.shards;
        Views {
            shards,
            sizing,
            problems: Problems::default(),
            usage: UsageSources::default(),
            isolation: Isolation::default(),
            demotion: Demotion::new(shards),
            discarded: DiscardedSizes::default(),
            move_rate: MoveRate::default(),
            scrub: Scrub::default(),
            partitions: RwLock::default(),
            store_check: StoreCheck::default(),
            catalog: ArcSwap::from_pointee(Catalog::default()),
            node: watch::Sender::new(None),
            statuses: RwLock::default(),
            up: RwLock::default(),
            down_since: RwLock::default(),
            changes: watch::Sender::new(0),
            traffic: RwLock::default(),
        }
    }

    /// The view of a partition that has a replica here.
    pub fn partition(&self, id: PartitionId) -> Option<Arc<PartitionView>> {
        self.partitions.read().get(&id).cloned()
    }

    /// The views of all partitions that have a replica here.
    pub fn all(&self) -> Vec<Arc<PartitionView>> {
        self.partitions.read().values().cloned().collect()
    }

    /// The counters of a topic: shared by all its partitions, for as long as the topic exists.
    pub fn traffic(&self, topic: TopicId) -> Arc<Traffic> {
        let mut known = self.traffic.write();
        Arc::clone(known.entry(topic).or_default())
    }

    /// The counters of all topics that have, or had, a replica here.
    pub fn all_traffic(&self) -> Vec<(TopicId, Arc<Traffic>)> {
        let known = self.traffic.read();
        known.iter().map(|(topic, traffic)| (*topic, Arc::clone(traffic))).collect()
    }

    /// The topics.
    pub fn catalog(&self) -> Arc<Catalog> {
        self.catalog.load_full()
    }

    /// A topic by its name.
    pub fn topic_by_name(&self, name: &str) -> Option<Arc<Topic>> {
        self.catalog.load().topic(name).cloned()
    }

    /// A topic by its id.
    pub fn topic_by_id(&self, id: TopicId) -> Option<Arc<Topic>> {
        self.catalog.load().topic_by_id(id).cloned()
    }

    /// How many of a topic's first `partitions` have no log here because the disk had no room.
    pub fn without_room(&self, topic: TopicId, partitions: i32) -> u64 {
        let views = (0..partitions).filter_map(|partition| self.partition(PartitionId { topic, partition }));
        let closed = views.filter(|view| view.state().closed.as_deref() == Some(NO_ROOM_FOR_LOG));
        closed.count() as u64
    }

    /// Whether a topic that is missing in the catalog does not exist. That is so once this broker has applied everything that
    /// was committed when a leader of the control partition first contacted it.
    pub fn topics_are_known(&self) -> bool {
        self.partition(PartitionId::CONTROL).is_some_and(|view| view.state().current)
    }

    /// Whether this broker is a cluster of its own in which nobody has stored anything. It creates the audit topic by itself,
    /// for example when it rejects a login.
    pub fn is_blank(&self) -> bool {
        // This comes first: a broker that replays its metadata passes through a blank catalog.
        let is_current = self.topics_are_known();
        let catalog = self.catalog();
        let is_own =
            |topic: &Topic| topic.is_control() || topic.id == TopicId::GROUPS || *topic.name == *AUDIT_TOPIC;
        is_current
            && catalog.members().len() == 1
            && catalog.access().users().next().is_none()
            && catalog.topics().all(|topic| is_own(topic))
    }

    /// Whether this broker leads the control partition, and can decide.
    pub fn leads_control(&self) -> bool {
        self.partition(PartitionId::CONTROL).is_some_and(|view| view.state().ready)
    }

    /// The newest status from a partition's leader.
    pub fn status(&self, id: PartitionId) -> Option<PartitionStatus> {
        self.statuses.read().get(&id).cloned()
    }

    /// Whether a broker has a replica of the partition that the leader does not report as behind.
    pub fn is_in_sync(&self, id: PartitionId, node: NodeId) -> bool {
        let catalog = self.catalog();
        let replica =
            catalog.placement_of(id).and_then(|it| it.replicas.iter().find(|(home, _)| *home == node));
        replica.is_some_and(|(_, replica)| {
            self.statuses.read().get(&id).is_none_or(|status| !status.behind.contains(&replica.0))
        })
    }

    /// Whether a broker is up; this one always is.
    pub fn is_up(&self, node: NodeId) -> bool {
        Some(node) == self.node() || self.up.read().contains(&node)
    }

    /// Takes in statuses from leaders: a newer term replaces an older one. Some may arrive before the catalog has their topics.
    pub(super) fn note_statuses(&self, statuses: &[PartitionStatus]) {
        let most = self.catalog().partitions().saturating_add(STATUSES_EARLY_MAX) as usize;
        let mut known = self.statuses.write();
        for status in statuses {
            let Some(id) = PartitionId::of_fields(&status.topic_id, status.partition) else { continue };
            let newer = match known.get(&id) {
                Some(before) => before.term <= status.term,
                None => known.len() < most,
            };
            if newer {
                known.insert(id, status.clone());
            }
        }
        drop(known);
        self.note_change();
    }

    /// Notes that a broker is up or down.
    pub(super) fn note_peer(&self, node: NodeId, up: bool, mono_ms: u64) {
        let mut known = self.up.write();
        if up {
            known.insert(node);
        } else if known.remove(&node) {
            self.down_since.write().insert(node, mono_ms);
        }
    }

    /// Whether a broker has been up at any time since `mono_ms`.
    pub fn was_up_since(&self, node: NodeId, mono_ms: u64) -> bool {
        self.is_up(node) || self.down_since.read().get(&node).is_some_and(|down_ms| *down_ms >= mono_ms)
    }

    /// This broker's id, once it is registered.
    pub fn node(&self) -> Option<NodeId> {
        *self.node.borrow()
    }

    /// Signals every change except moving offsets: partitions, leaders, the catalog. The first `changed` waits for a change
    /// after this call.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    pub(super) fn insert(&self, view: &Arc<PartitionView>) {
        self.partitions.write().insert(view.id, Arc::clone(view));
        self.note_change();
    }

    pub(super) fn remove(&self, id: PartitionId) {
        self.partitions.write().remove(&id);
        self.note_change();
    }

    pub fn set_catalog(&self, catalog: Arc<Catalog>) {
        let before = self.catalog.swap(Arc::clone(&catalog));
        let deleted = |id: TopicId| before.topic_by_id(id).is_some() && catalog.topic_by_id(id).is_none();
        let mut statuses = self.statuses.write();
        statuses.retain(|id, _| !deleted(id.topic));
        drop(statuses);
        self.traffic.write().retain(|id, _| !deleted(*id));
        self.note_change();
    }

    pub(super) fn set_node(&self, node: NodeId) {
        self.node.send_replace(Some(node));
        self.note_change();
    }

    pub(super) fn note_change(&self) {
        self.changes.send_modify(|count| *count = count.wrapping_add(1));
    }
}

/// Whether `is_so` holds for all items by now. The first `seen` of them passed earlier and are not checked again: there may be
/// thousands, and as many changes to wait for.
pub fn all_by_now<T>(all: impl Iterator<Item = T>, seen: &mut usize, is_so: impl Fn(T) -> bool) -> bool {
    all.skip(*seen).all(|one| {
        let is_so = is_so(one);
        *seen += usize::from(is_so);
        is_so
    })
}

#[cfg(test)]
mod tests;
