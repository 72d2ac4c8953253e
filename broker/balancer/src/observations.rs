//! What the controller knows besides the catalog: which brokers are up, their disks, and the sizes of their replicas.

use std::collections::{BTreeMap, BTreeSet};

use caudal_broker_base::ids::{NodeId, PartitionId, ReplicaId};
use caudal_broker_state::{Catalog, PartitionPlacement};

use crate::backlog::Backlog;
use crate::limits::{DISK_RESERVE_BYTES, DISK_RESERVE_PERCENT, RETURNED_MS, STABLE_MS};

/// The state of the Raft groups.
pub trait Cluster {
    /// The newest status of a partition that has a leader.
    fn leader(&self, id: PartitionId) -> Option<Leader<'_>>;

    /// A replica of the target that has lost synced entries, if its partition has had a leader since.
    fn lost_replica(&self, id: PartitionId) -> Option<ReplicaId>;

    /// Whether the control partition may need this broker to elect a leader.
    fn votes_in_control(&self, node: NodeId) -> bool;

    /// How many replicas a broker can hold.
    fn replica_limit(&self) -> u64;
}

/// A leader's view of its partition, by replica id.
#[derive(Debug, Clone, Copy)]
pub struct Leader<'a> {
    pub voters: &'a [u64],
    /// Voters and learners that are not in sync.
    pub behind: &'a [u64],
}

impl Leader<'_> {
    pub(crate) fn votes(&self, replica: ReplicaId) -> bool {
        self.voters.contains(&replica.0)
    }

    pub(crate) fn is_in_sync(&self, replica: ReplicaId) -> bool {
        self.votes(replica) && !self.behind.contains(&replica.0)
    }
}

/// The file system of a data directory, in bytes. As with `df`, the capacity is the used plus the available space.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Disk {
    pub capacity: u64,
    pub used: u64,
}

impl Disk {
    /// Whether it would be fuller than `percent` with these additional bytes.
    pub(crate) fn exceeds(self, percent: u64, bytes: u64) -> bool {
        u128::from(self.used.saturating_add(bytes)) * 100 > u128::from(self.capacity) * u128::from(percent)
    }

    /// Whether a repair may add these bytes.
    pub(crate) fn fits(self, bytes: u64) -> bool {
        let reserve = (self.capacity / 100 * DISK_RESERVE_PERCENT).min(DISK_RESERVE_BYTES);
        !self.exceeds(100, bytes + reserve)
    }
}

/// A broker's periodic report.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Usage {
    pub disk: Option<Disk>,
    /// The bytes that each replica has on this disk.
    pub replicas: Vec<(PartitionId, u64)>,
}

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Size {
    pub(crate) bytes: u64,
    /// Bytes per second between the last two reports in which it did not shrink.
    pub(crate) growth: u64,
}

#[derive(Default)]
struct Observed {
    is_up: bool,
    is_replaced: bool,
    /// When `is_up` last changed, or the broker was replaced while it was up.
    changed_ms: u64,
    /// When it went down, unless it has been up for a minute since. So a broker that keeps crashing becomes dead too.
    failed_ms: Option<u64>,
    full_ms: Option<u64>,
    reported_ms: Option<u64>,
    disk: Option<Disk>,
    sizes: BTreeMap<PartitionId, Size>,
    /// For the replicas that it is copying.
    backlogs: BTreeMap<PartitionId, Backlog>,
}

#[derive(Default)]
pub(crate) struct Observations {
    brokers: BTreeMap<NodeId, Observed>,
    /// For each move: its epoch and the bytes that it has copied, and since when.
    progress: BTreeMap<PartitionId, ((u64, u64), u64)>,
}

impl Observations {
    /// Returns whether a broker has gone down or come up.
    pub(crate) fn note_brokers(&mut self, catalog: &Catalog, down: &BTreeSet<NodeId>, now_ms: u64) -> bool {
        self.brokers.retain(|node, _| catalog.member(*node).is_some());
        self.progress.retain(|id, _| catalog.placement_of(*id).is_some_and(|it| it.moving.is_some()));
        let mut has_changed = false;
        for member in catalog.members() {
            let (is_up, is_replaced) = (!down.contains(&member.id), member.replaced_by.is_some());
            let broker = self
                .brokers
                .entry(member.id)
                .or_insert_with(|| Observed { is_up: !is_up, ..Observed::default() });
            if broker.is_up != is_up || (is_up && is_replaced && !broker.is_replaced) {
                (broker.changed_ms, has_changed) = (now_ms, true);
            }
            (broker.is_up, broker.is_replaced) = (is_up, is_replaced);
            broker.backlogs.retain(|id, _| {
                let target = catalog.placement_of(*id).and_then(|it| it.moving.as_deref());
                is_up && target.is_some_and(|target| target.iter().any(|(node, _)| *node == member.id))
            });
            if !is_up {
                broker.failed_ms.get_or_insert(now_ms);
            } else if now_ms - broker.changed_ms >= STABLE_MS {
                broker.failed_ms = None;
            }
        }
        has_changed
    }

    pub(crate) fn note_usage(&mut self, node: NodeId, usage: Usage, now_ms: u64) {
        let Some(broker) = self.brokers.get_mut(&node) else { return };
        let elapsed_ms = now_ms - broker.reported_ms.replace(now_ms).unwrap_or(now_ms);
        let size = |(id, bytes): (PartitionId, u64)| {
            let growth = broker.sizes.get(&id).map_or(0, |before| match bytes.checked_sub(before.bytes) {
                // Reports that were delayed arrive together.
                Some(added) if elapsed_ms >= 1000 => added.saturating_mul(1000) / elapsed_ms,
                _ => before.growth,
            });
            (id, Size { bytes, growth })
        };
        broker.sizes = usage.replicas.into_iter().map(size).collect();
        broker.disk = usage.disk;
        broker.full_ms = usage.disk.filter(|disk| !disk.fits(0)).map(|_| broker.full_ms.unwrap_or(now_ms));
    }

    /// Returns for how long a move has made no progress.
    pub(crate) fn note_progress(&mut self, id: PartitionId, progress: (u64, u64), now_ms: u64) -> u64 {
        let last = self.progress.entry(id).or_insert((progress, now_ms));
        if last.0 != progress {
            *last = (progress, now_ms);
        }
        now_ms - last.1
    }

    /// Returns whether the new replica on a broker has failed to gain on the producers for `period_ms`.
    pub(crate) fn note_backlog(
        &mut self,
        node: NodeId,
        id: PartitionId,
        source: Size,
        period_ms: u64,
        now_ms: u64,
    ) -> bool {
        let Some(broker) = self.brokers.get_mut(&node) else { return false };
        let target = broker.sizes.get(&id).copied().unwrap_or_default();
        let backlog = broker.backlogs.entry(id).or_insert_with(|| Backlog::new(u64::MAX, now_ms));
        backlog.observe(source, target, period_ms, now_ms)
    }

    /// Gives every broker that is down its full time again.
    pub(crate) fn restart_timers(&mut self, now_ms: u64) {
        for broker in self.brokers.values_mut() {
            broker.failed_ms = (!broker.is_up).then_some(now_ms);
        }
    }

    pub(crate) fn down_ms(&self, node: NodeId, now_ms: u64) -> Option<u64> {
        self.brokers.get(&node).filter(|it| !it.is_up).map(|it| now_ms - it.changed_ms)
    }

    /// For how long a broker has been down or unstable.
    pub(crate) fn failed_ms(&self, node: NodeId, now_ms: u64) -> Option<u64> {
        Some(now_ms - self.brokers.get(&node)?.failed_ms?)
    }

    /// Whether copies to a broker should go elsewhere: it has been down or full for a minute.
    pub(crate) fn is_hopeless(&self, node: NodeId, now_ms: u64) -> bool {
        let since = self.brokers.get(&node).and_then(|it| if it.is_up { it.full_ms } else { it.failed_ms });
        since.is_some_and(|since| now_ms - since >= STABLE_MS)
    }

    pub(crate) fn has_returned(&self, node: NodeId, now_ms: u64) -> bool {
        self.brokers
            .get(&node)
            .is_some_and(|it| it.is_replaced && it.is_up && now_ms - it.changed_ms >= RETURNED_MS)
    }

    pub(crate) fn has_reported(&self, node: NodeId) -> bool {
        self.brokers.get(&node).is_some_and(|it| it.reported_ms.is_some())
    }

    pub(crate) fn disk(&self, node: NodeId) -> Option<Disk> {
        self.brokers.get(&node)?.disk
    }

    pub(crate) fn size_on(&self, node: NodeId, id: PartitionId) -> Option<Size> {
        self.brokers.get(&node).filter(|it| it.is_up)?.sizes.get(&id).copied()
    }

    /// The size of a partition's largest replica.
    pub(crate) fn size(&self, id: PartitionId, placement: &PartitionPlacement) -> Option<Size> {
        placement
            .replicas
            .iter()
            .filter_map(|(node, _)| self.size_on(*node, id))
            .max_by_key(|size| size.bytes)
    }
}
