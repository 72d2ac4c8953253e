//! Partitions that hold consumer groups: passes requests to the coordinator, and its commands to the log.

use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::{GroupRefusal, Refusal};
use caudal_broker_log::{Entry, Kind, RoomFor};
use caudal_broker_state::{Catalog, GroupRequest, GroupsContext};

use caudal_proto::peer;

use super::{OpenReplica, Partition, ReplicaState, entry_bytes};
use crate::consensus::Proposal;
use crate::coordinator::Coordinator;
use crate::event::{DiskSpace, Now, Ticket};
use crate::placement::ReplicaPlacement;
use crate::reply::Reply;
use crate::shard_state::ShardState;

impl Partition {
    /// Handles a request to a group. It is answered at once, or when its change is committed.
    pub(crate) fn group_request(
        &mut self,
        now: Now,
        ticket: Ticket,
        request: GroupRequest,
        shard: &mut ShardState,
    ) {
        if let Err(refusal) = self.check_coordinator(shard) {
            return shard.reply(ticket, Reply::Group(Err(refusal)));
        }
        let stood_still = shard.has_stood_still(now);
        self.with_coordinator(now, shard, |coordinator, context, tick| {
            if stood_still {
                coordinator.doubt();
            }
            coordinator.ask(ticket, request, context, tick);
        });
        shard.dirty.insert(self.id);
    }

    /// Handles a message about a transaction, if this broker coordinates.
    pub(super) fn coordinator_message(
        &mut self,
        now: Now,
        message: peer::Transaction,
        shard: &mut ShardState,
    ) {
        if self.check_coordinator(shard).is_ok() {
            self.with_coordinator(now, shard, |coordinator, context, tick| {
                coordinator.transaction_message(message, context.topics, tick)
            });
        }
    }

    /// Whether this broker coordinates the groups of this partition.
    fn check_coordinator(&self, shard: &ShardState) -> Result<(), Refusal> {
        let elsewhere = |leader| Err(GroupRefusal::NotCoordinator { leader, address: None }.into());
        match self.writable() {
            Err(Refusal::NotLeader { leader, .. }) => elsewhere(leader),
            Err(refusal) => Err(refusal),
            Ok(_) if shard.stopping => Err(Refusal::ShuttingDown),
            Ok(live) => match &live.coordinator {
                Some(coordinator) if coordinator.coordinates() && shard.topics.is_some() => Ok(()),
                Some(_) => Err(Refusal::LeaderNotReady),
                None => elsewhere(None),
            },
        }
    }

    /// Runs the coordinator, and sends its answers.
    fn with_coordinator<T>(
        &mut self,
        now: Now,
        shard: &mut ShardState,
        act: impl FnOnce(&mut Coordinator, &GroupsContext<'_>, u64) -> T,
    ) -> Option<T> {
        let coordinator = self.live_mut()?.coordinator.as_deref_mut()?;
        let none = Arc::default();
        let topics: &Catalog = shard.topics.as_ref().unwrap_or(&none);
        coordinator.set_budgets(shard.budgets);
        let done = act(coordinator, &GroupsContext { topics, now_ms: now.wall_ms }, shard.ticks);
        coordinator.flush(shard);
        Some(done)
    }

    /// Applies a committed round of group commands.
    ///
    /// # Errors
    /// This version does not know the commands: the partition must stop.
    pub(crate) fn apply_to_groups(
        &mut self,
        now: Now,
        entry: &Entry,
        shard: &mut ShardState,
    ) -> Result<(), String> {
        let applied = self.with_coordinator(now, shard, |coordinator, context, tick| {
            coordinator.apply(entry, context, tick)
        });
        applied.unwrap_or(Ok(()))
    }

    /// Called after each turn: begins or ends coordinating, takes snapshots, proposes the next round.
    pub(crate) fn coordinator_turn(
        &mut self,
        now: Now,
        snapshot_entries: u64,
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) {
        let Partition { id, state: ReplicaState::OpenReplica(live), placement, .. } = self else { return };
        let Some(coordinator) = live.coordinator.as_deref_mut() else { return };
        let leader = live.replica.leader().and_then(|leader| placement.nodes.get(&leader).copied());
        coordinator.look(&live.replica, leader, (now.mono_ms, shard.ticks));
        coordinator.flush(shard);
        let followers = || {
            let active = live.replica.followers().into_iter().filter(|follower| follower.active);
            active.map(|follower| follower.matched).min()
        };
        shard.outputs.extend(coordinator.snapshot_due(*id, snapshot_entries, followers));
        if let Some((payload, round)) = coordinator.next_round(now.wall_ms) {
            let proposed = live.propose_round(*id, now, payload, placement, disk, shard);
            if let Some(coordinator) = &mut live.coordinator {
                match proposed {
                    Ok(entry) => coordinator.round_proposed(&entry, round),
                    Err(refusal) => coordinator.round_refused(round, &refusal),
                }
                shard.outputs.extend(coordinator.take_answers());
            }
            shard.dirty.insert(*id);
        }
    }

    /// Called with each tick for the coordinator.
    pub(crate) fn tick_coordinator(&mut self, now: Now, stood_still: bool, shard: &mut ShardState) {
        let Some(topics) = shard.topics.as_deref() else { return };
        let id = self.id;
        let Some(coordinator) = self.live_mut().and_then(|live| live.coordinator.as_deref_mut()) else {
            return;
        };
        if stood_still {
            coordinator.doubt();
        }
        coordinator.set_budgets(shard.budgets);
        coordinator.set_catalog_newest(shard.is_caught_up && !shard.has_peers);
        let retention_ms =
            shard.budgets.offset_retention_ms.unwrap_or(caudal_broker_state::limits::GROUP_IDLE_MS);
        // Only for how long groups were unused: time that a clock has skipped does not count.
        let context = GroupsContext { topics, now_ms: now.ago(retention_ms) + retention_ms };
        if coordinator.tick(&context, shard.ticks) {
            shard.dirty.insert(id);
        }
        coordinator.flush(shard);
    }

    /// Called when the broker stops: refuses requests that wait for changes.
    pub(crate) fn end_watches(&mut self, shard: &mut ShardState) {
        if let Some(coordinator) = self.live_mut().and_then(|live| live.coordinator.as_deref_mut()) {
            coordinator.stop();
            shard.outputs.extend(coordinator.take_answers());
        }
    }
}

impl OpenReplica {
    fn propose_round(
        &mut self,
        id: PartitionId,
        now: Now,
        payload: Bytes,
        placement: &ReplicaPlacement,
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) -> Result<Entry, Refusal> {
        let bytes = entry_bytes(payload.len());
        self.full_disks.check(&self.replica, placement, bytes)?;
        self.reserve(id, bytes, RoomFor::Records, placement, disk)?;
        let proposal = Proposal { kind: Kind::Command, count: 0, max_timestamp: -1, payload };
        self.propose(id, proposal, now, shard).ok_or(Refusal::LeaderNotReady)
    }
}
