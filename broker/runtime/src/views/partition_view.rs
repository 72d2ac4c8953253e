//! What requests can read of one partition without asking its shard.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};

use arc_swap::{ArcSwap, ArcSwapOption};
use caudal_broker_base::ids::{NodeId, Offset, PartitionId, ShardId, Term};
use caudal_broker_keys::{KeyIndex, Subject};
use caudal_broker_log::{Reader, Visibility};
use caudal_broker_node::Published;
use caudal_broker_shard::follower_reads::Follower;
use caudal_broker_state::TopicConfig;

use super::watcher::{Watcher, Watchers};
use crate::meters::traffic::Traffic;

/// The part of the published state that rarely changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionState {
    /// The leader, if it is known.
    pub leader: Option<NodeId>,
    /// The leader's epoch.
    pub epoch: Term,
    /// This broker leads and has committed in its term: its offsets are exact.
    pub ready: bool,
    /// This replica has applied everything that was committed before the broker started.
    pub current: bool,
    /// Where the replicas are.
    pub replicas: Arc<[NodeId]>,
    /// Why the partition accepts no writes; `None` if it does.
    pub closed: Option<Arc<str>>,
    /// The replica is damaged, and hears no leader until it has been repaired.
    pub quarantined: bool,
}

/// The published state of one partition. Only its shard writes it, except for the indexes and the time of conditions.
pub struct PartitionView {
    pub id: PartitionId,
    /// The topic's name.
    pub topic: Arc<str>,
    /// The shard that holds it.
    pub shard: ShardId,
    /// Counts what is written to its topic, and read from it, on this broker.
    pub traffic: Arc<Traffic>,
    high_watermark: AtomicI64,
    last_stable: AtomicI64,
    served_end: AtomicI64,
    log_start: AtomicI64,
    gone: AtomicBool,
    state: ArcSwap<PartitionState>,
    config: ArcSwap<TopicConfig>,
    reader: ArcSwapOption<Reader>,
    /// By [`Subject`].
    indexes: [ArcSwapOption<KeyIndex>; 2],
    /// Until this monotonic time, the keys of all batches are hashed for conditional writes.
    pub conditions_until_ms: AtomicU64,
    /// The waiting requests of each shard's connections.
    watchers: Box<[Watchers]>,
    /// The requests that wait for a repair, in the same way.
    waiting_for_repair: Box<[Watchers]>,
}

impl std::fmt::Debug for PartitionView {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("PartitionView").field(&self.id).finish()
    }
}

impl PartitionView {
    /// A partition of which only the name, its topic's `traffic`, and its shard are known.
    pub fn new(
        id: PartitionId,
        topic: Arc<str>,
        config: Arc<TopicConfig>,
        traffic: Arc<Traffic>,
        (shard, shards): (ShardId, u32),
    ) -> PartitionView {
        let state = PartitionState {
            leader: None,
            epoch: Term(0),
            ready: false,
            current: false,
            replicas: Arc::from([]),
            closed: None,
            quarantined: false,
        };
        PartitionView {
            id,
            topic,
            shard,
            traffic,
            high_watermark: AtomicI64::new(0),
            last_stable: AtomicI64::new(0),
            served_end: AtomicI64::new(0),
            log_start: AtomicI64::new(0),
            gone: AtomicBool::new(false),
            state: ArcSwap::from_pointee(state),
            config: ArcSwap::new(config),
            reader: ArcSwapOption::empty(),
            indexes: Default::default(),
            conditions_until_ms: AtomicU64::new(0),
            watchers: (0..shards).map(|_| Watchers::default()).collect(),
            waiting_for_repair: (0..shards).map(|_| Watchers::default()).collect(),
        }
    }

    /// The partition's name as people write it.
    pub fn place(&self) -> String {
        format!("{}:{}", self.topic, self.id.partition)
    }

    /// The first offset that readers may not see.
    pub fn high_watermark(&self) -> Offset {
        Offset(self.high_watermark.load(Ordering::SeqCst))
    }

    /// The first offset that readers of committed transactions may not see. Read it before the high watermark.
    pub fn last_stable(&self) -> Offset {
        Offset(self.last_stable.load(Ordering::SeqCst))
    }

    /// See [`Published::served_end`]. To compare it with the high watermark, read it first.
    pub fn served_end(&self) -> Offset {
        Offset(self.served_end.load(Ordering::SeqCst))
    }

    /// The first offset that a reader with this visibility may not see.
    pub fn visible_end(&self, visibility: Visibility) -> Offset {
        if visibility.committed_only { self.last_stable() } else { self.high_watermark() }
    }

    /// See [`Follower::end`].
    pub fn follower_end(&self, reader: &Reader, visibility: Visibility) -> Option<Offset> {
        let state = self.state.load();
        let follower = Follower {
            is_current: state.current,
            is_closed: state.closed.is_some(),
            is_paced: self.config.load().is_paced(),
            visible_end: self.visible_end(visibility),
        };
        follower.end(reader)
    }

    /// The first offset that readers may see.
    pub fn log_start(&self) -> Offset {
        Offset(self.log_start.load(Ordering::SeqCst))
    }

    /// Whether the topic was deleted.
    pub fn is_gone(&self) -> bool {
        self.gone.load(Ordering::SeqCst)
    }

    /// Leader, epoch, replicas.
    pub fn state(&self) -> Arc<PartitionState> {
        self.state.load_full()
    }

    /// Whether this broker is the ready leader, in an epoch that `is_expected`, and a reader's offset is its end. This is the
    /// usual state of most partitions of a fetch, and cheap to check.
    pub fn ends_at(
        &self,
        offset: Offset,
        visibility: Visibility,
        is_expected: impl FnOnce(Term) -> bool,
    ) -> bool {
        let state = self.state.load();
        state.ready
            && state.closed.is_none()
            && offset == self.visible_end(visibility)
            && offset >= self.log_start()
            && !self.is_gone()
            && is_expected(state.epoch)
    }

    /// The topic's configuration.
    pub fn config(&self) -> Arc<TopicConfig> {
        self.config.load_full()
    }

    /// As [`PartitionView::config`], for a brief look: it writes to no memory that other threads use.
    pub fn with_config<T>(&self, look: impl FnOnce(&TopicConfig) -> T) -> T {
        look(&self.config.load())
    }

    /// Whether other brokers have replicas of it.
    pub fn is_replicated(&self) -> bool {
        self.state.load().replicas.len() > 1
    }

    /// The log's reader; `None` while the log is not open.
    pub fn reader(&self) -> Option<Arc<Reader>> {
        self.reader.load_full()
    }

    /// `None` unless the topic has that index, and the indexer has opened it.
    pub fn index(&self, subject: Subject) -> Option<Arc<KeyIndex>> {
        self.indexes[subject as usize].load_full()
    }

    pub(crate) fn set_index(&self, subject: Subject, index: Option<Arc<KeyIndex>>) {
        self.indexes[subject as usize].store(index);
    }

    /// Takes in the state that the state machine published. Returns whether anything except offsets has changed.
    pub fn publish(&self, view: Published) -> bool {
        let state = PartitionState {
            leader: view.leader,
            epoch: view.epoch,
            ready: view.ready,
            current: view.current,
            replicas: view.replicas,
            closed: view.closed,
            quarantined: view.quarantined,
        };
        // Offsets are stored first: a reader that sees `ready` then sees the offsets that belong to it.
        self.log_start.store(view.log_start.0, Ordering::SeqCst);
        self.high_watermark.store(view.high_watermark.0, Ordering::SeqCst);
        self.last_stable.store(view.last_stable.0, Ordering::SeqCst);
        self.served_end.store(view.served_end.0, Ordering::SeqCst);
        let changed = **self.state.load() != state;
        if changed {
            self.state.store(Arc::new(state));
        }
        changed
    }

    pub(crate) fn opened(&self, reader: Reader) {
        self.reader.store(Some(Arc::new(reader)));
    }

    pub(crate) fn configure(&self, config: Arc<TopicConfig>) {
        self.config.store(config);
    }

    pub fn close(&self) {
        self.gone.store(true, Ordering::SeqCst);
        self.reader.store(None);
    }

    /// Watches the partition for its next change, for connections of `shard`.
    ///
    /// Check the partition after this call and before waiting: an earlier change wakes nothing.
    pub fn watch(self: &Arc<Self>, shard: ShardId, watcher: &Arc<Watcher>, number: u32) -> Watch {
        let key = self.watchers[shard.0 as usize].add(watcher, number);
        Watch { view: Arc::clone(self), shard, key, repair: false }
    }

    /// As [`PartitionView::watch`], for the end of the next repair, successful or not.
    pub fn watch_repair(self: &Arc<Self>, shard: ShardId, watcher: &Arc<Watcher>, number: u32) -> Watch {
        let key = self.waiting_for_repair[shard.0 as usize].add(watcher, number);
        Watch { view: Arc::clone(self), shard, key, repair: true }
    }

    /// Wakes all requests that wait for a repair: there are few of them.
    pub(crate) fn repaired(&self) {
        self.waiting_for_repair.iter().for_each(Watchers::wake);
    }

    /// The shards on which requests wait. To be called after a publish.
    pub(crate) fn watching(&self) -> impl Iterator<Item = ShardId> {
        (0u32..)
            .zip(self.watchers.iter())
            .filter(|(_, watchers)| !watchers.is_empty())
            .map(|(n, _)| ShardId(n))
    }

    /// Wakes the waiting requests of `shard`.
    pub fn wake(&self, shard: ShardId) {
        self.watchers[shard.0 as usize].wake();
    }
}

/// A registration of a [`Watcher`]; dropping it ends the wait.
#[derive(Debug)]
pub struct Watch {
    view: Arc<PartitionView>,
    shard: ShardId,
    key: u64,
    /// Whether it waits for a repair.
    repair: bool,
}

impl Drop for Watch {
    fn drop(&mut self) {
        let PartitionView { watchers, waiting_for_repair, .. } = &*self.view;
        let watchers = if self.repair { waiting_for_repair } else { watchers };
        watchers[self.shard.0 as usize].remove(self.key);
    }
}
