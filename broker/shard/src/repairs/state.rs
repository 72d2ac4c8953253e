//! What a shard knows about the repair of each partition.

use std::collections::{BTreeMap, BTreeSet};

use caudal_broker_base::ids::{Index, PartitionId, ReplicaId};
use caudal_broker_node::Now;

use super::failures::Failure;
use super::quarantine::Reopening;
use super::verdict::Wait;
use super::{Repair, Waits};

/// The repairs of a shard.
#[derive(Default)]
pub(crate) struct Repairs {
    /// Only partitions with damage, and those that lend entries, are here for longer than a second.
    partitions: BTreeMap<PartitionId, RepairState>,
    last_number: u64,
}

#[derive(Default)]
pub(super) struct RepairState {
    pub(super) running: Option<(Repair, Waits)>,
    /// Whether a cancelled repair is still writing its file on another thread.
    pub(super) is_cancelled: bool,
    /// Set if the log is about to be opened again.
    pub(super) reopening: Option<Reopening>,
    /// Whether the replacement of the quarantined replica has been requested.
    pub(super) is_irreparable: bool,
    /// Set if the last repair has failed on this disk.
    pub(super) failure: Option<Failure>,
    pub(super) wait: Option<Waiting>,
    /// The tick at which the controller last ordered the replica to stay out of Raft.
    pub(super) held: Option<u64>,
    /// Whether the state machine has last been told of damage or a hold.
    pub(super) has_status: bool,
    /// The replicas for which a response is being read.
    pub(super) borrowers: BTreeSet<ReplicaId>,
    /// The last reported description of the damage.
    pub(super) reported: Option<String>,
}

/// No responding replica can send an entry.
#[derive(Clone, Copy)]
pub(super) struct Waiting {
    pub(super) reason: Wait,
    pub(super) index: Index,
    /// The tick since which the repairs of this log have waited.
    pub(super) since: u64,
}

impl RepairState {
    fn is_idle(&self) -> bool {
        let has_work = self.running.is_some() || self.is_cancelled || !self.borrowers.is_empty();
        let has_result = self.failure.is_some() || self.wait.is_some() || self.is_irreparable;
        let is_reported = self.reported.is_some() || self.has_status;
        !(has_work || has_result || is_reported || self.reopening.is_some() || self.held.is_some())
    }
}

impl Repairs {
    pub(super) fn get(&self, partition: PartitionId) -> Option<&RepairState> {
        self.partitions.get(&partition)
    }

    pub(super) fn state(&mut self, partition: PartitionId) -> &mut RepairState {
        self.partitions.entry(partition).or_default()
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (PartitionId, &mut RepairState)> {
        self.partitions.iter_mut().map(|(partition, state)| (*partition, state))
    }

    /// The partitions whose state meets a condition.
    pub(super) fn matching(&self, condition: impl Fn(&RepairState) -> bool) -> BTreeSet<PartitionId> {
        self.partitions
            .iter()
            .filter(|(_, state)| condition(state))
            .map(|(partition, _)| *partition)
            .collect()
    }

    pub(super) fn forget_idle(&mut self) {
        self.partitions.retain(|_, state| !state.is_idle());
    }

    /// Called when a log is closed to be opened again.
    pub(crate) fn cancel(&mut self, partition: PartitionId) {
        let Some(state) = self.partitions.get_mut(&partition) else { return };
        state.is_cancelled |= matches!(state.running.take(), Some((_, Waits::Work)));
        state.is_irreparable = false;
        state.wait = None;
    }

    /// Called when a log is deleted or replaced, or cannot be opened.
    pub(crate) fn remove(&mut self, partition: PartitionId) {
        self.cancel(partition);

        let Some(state) = self.partitions.get_mut(&partition) else { return };
        state.reopening = None;
        state.failure = None;
        state.held = None;
    }

    /// Whether the log's replica has stopped, so that its remaining entries must not be written.
    pub(crate) fn is_reopening(&self, partition: PartitionId) -> bool {
        self.get(partition).is_some_and(|state| state.reopening.is_some())
    }

    /// Whether a repair is running, or the log is about to be opened again.
    pub(super) fn is_busy(&self, partition: PartitionId) -> bool {
        self.get(partition).is_some_and(|state| state.running.is_some() || state.reopening.is_some())
    }

    pub(super) fn run(&mut self, partition: PartitionId, repair: Repair, waits: Waits) {
        self.state(partition).running = Some((repair, waits));
    }

    /// The repair with this number, unless another one has begun since.
    pub(super) fn take(&mut self, partition: PartitionId, number: u64) -> Option<(Repair, Waits)> {
        self.state(partition).running.take_if(|(repair, _)| repair.number == number)
    }

    pub(super) fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    /// Identifies a request to other replicas. A response to an earlier process must not match.
    pub(crate) fn next_request(&mut self, now: Now) -> u64 {
        (now.wall_ms.cast_unsigned() << 20 ^ self.next_number()).max(1)
    }
}
