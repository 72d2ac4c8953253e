//! Notices slow syncs and commits, and replaces a withdrawn leader whose followers cannot catch up for a transfer.

use caudal_broker_base::ids::{Index, NodeId, ReplicaId};

use super::OpenReplica;
use crate::demotion::Lag;
use crate::demotion::limits::{SLOW_COMMIT_TICKS, SLOW_SYNC_TICKS, STEP_ASIDE_TICKS};
use crate::limits::SECOND_TICKS;
use crate::placement::ReplicaPlacement;
use crate::shard_state::ShardState;

#[derive(Debug, Default)]
pub(super) struct Delays {
    sync: Lag,
    commit: Lag,
    /// No further election is requested before this tick.
    next_election_tick: u64,
}

impl OpenReplica {
    /// Called with each tick in which the partition is not idle.
    pub(super) fn watch_delays(&mut self, placement: &ReplicaPlacement, shard: &mut ShardState) {
        let last = self.replica.last_index();
        let synced = if self.replica.waits_for_disk() { self.replica.persisted_index() } else { last };
        if self.delays.sync.measure(synced, last, shard.ticks) >= SLOW_SYNC_TICKS {
            shard.demotion.note_slow_sync(shard.ticks);
        }

        // Time in which the followers could not have committed anyway says nothing about this broker.
        let is_expected = self.replica.is_leader()
            && self.replica.commit() < last
            && self.has_other_majority(placement, |node| !shard.down.contains(&node));
        let committed = if is_expected { self.replica.commit() } else { last };
        let waited = self.delays.commit.measure(committed, last, shard.ticks);
        if waited >= SLOW_COMMIT_TICKS {
            shard.demotion.note_slow_commit(shard.ticks);
        }

        let successors = &shard.demotion.verdict().successors;
        if waited >= STEP_ASIDE_TICKS
            && shard.ticks >= self.delays.next_election_tick
            && self.has_other_majority(placement, |node| successors.contains(&node))
        {
            self.delays.next_election_tick = shard.ticks + SECOND_TICKS;
            let mut followers = self.followers();
            followers
                .retain(|it| placement.nodes.get(&it.replica).is_some_and(|node| successors.contains(node)));
            self.tell_next_to_stand(&followers, 0);
        }
    }

    /// Whether the followers that respond, have disk space, and are on suitable brokers form a majority without this leader.
    fn has_other_majority(&self, placement: &ReplicaPlacement, is_suitable: impl Fn(NodeId) -> bool) -> bool {
        let counts = |id: ReplicaId| {
            id != placement.here
                && self.replica.has_heard(id.0)
                && !self.full_disks.is_full(id)
                && placement.nodes.get(&id).is_some_and(|node| is_suitable(*node))
        };
        self.replica.by_majority(|id| Index(u64::from(counts(id)))) > Index(0)
    }
}
