//! Keeps the partitions without new records out of a feeder's fetches. Otherwise each job would cost two fetches from every
//! partition of its queue. Only a partition that this broker leads can be watched; the others need a long poll at their leader.

use std::sync::Arc;

use caudal_broker_base::by_partition::PartitionMap;
use caudal_broker_base::ids::{Offset, PartitionId, ShardId};
use caudal_broker_log::Visibility;
use caudal_broker_queues::Rules;
use caudal_broker_runtime::views::partition_view::{PartitionView, Watch};
use caudal_broker_runtime::views::watcher::Watcher;

use crate::QueueContext;

pub(super) struct IdlePartitions {
    shard: ShardId,
    visibility: Visibility,
    watcher: Arc<Watcher>,
    /// The partitions that were ever watched, by the number with which each wakes the watcher.
    partitions: Vec<Option<Idle>>,
    numbers: PartitionMap<u32>,
}

/// Invariant: the partition is still readable and ends at `end`, or it wakes the watcher.
struct Idle {
    view: Arc<PartitionView>,
    end: Offset,
    _watch: Watch,
}

impl IdlePartitions {
    pub(super) fn new(context: &QueueContext, rules: &Rules) -> IdlePartitions {
        IdlePartitions {
            shard: context.api.shard_id(),
            visibility: Visibility { committed_only: !rules.read_uncommitted, markers: false },
            watcher: Watcher::new(),
            partitions: Vec::new(),
            numbers: PartitionMap::default(),
        }
    }

    /// Whether a read from this offset can wait for [`IdlePartitions::changed`].
    pub(super) fn is_idle(&mut self, context: &QueueContext, id: PartitionId, from: Offset) -> bool {
        let number = *self.numbers.get_or_insert_with(id, || {
            self.partitions.push(None);
            self.partitions.len() as u32 - 1
        });
        if self.partitions[number as usize].as_ref().is_some_and(|idle| idle.end == from) {
            return true;
        }
        context.api.views().partition(id).is_some_and(|view| self.watch(number, view, from))
    }

    /// Returns `false` unless the partition ends at this offset.
    fn watch(&mut self, number: u32, view: Arc<PartitionView>, end: Offset) -> bool {
        // Before the check: an earlier change wakes nothing.
        let watch = view.watch(self.shard, &self.watcher, number);
        let is_idle = view.ends_at(end, self.visibility, |_| true);
        if is_idle {
            self.partitions[number as usize] = Some(Idle { view, end, _watch: watch });
        }
        is_idle
    }

    /// Checks the partitions that have changed. Returns whether any of them is no longer idle.
    pub(super) fn refresh(&mut self) -> bool {
        let mut numbers = Vec::new();
        self.watcher.take(&mut numbers);
        let mut needs_read = false;
        for number in numbers {
            // A write in an open transaction, for example, leaves it idle.
            if let Some(Idle { view, end, .. }) = self.partitions[number as usize].take() {
                needs_read |= !self.watch(number, view, end);
            }
        }
        needs_read
    }

    /// Waits until a partition is no longer idle: it has records, or it is closed, deleted, or led by another broker.
    pub(super) async fn changed(&mut self) {
        while !self.refresh() {
            self.watcher.woken().await;
        }
    }
}
