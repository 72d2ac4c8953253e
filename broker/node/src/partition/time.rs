//! Handles ticks: a partition gets its ticks while it is active, and skips them while it is idle.

use std::collections::BTreeSet;

use caudal_broker_base::ids::{Index, NodeId};

use super::idle_timer::IdleTimer;
use super::{OpenReplica, Partition, ReplicaState};
use crate::consensus::{Candidacy, FIRST_INDEX, Role};
use crate::event::Output;
use crate::limits::{FAST_TICKS, FIRST_VOTES_TICKS, HEARTBEAT_TICKS};
use crate::placement::ReplicaPlacement;
use crate::shard_state::ShardState;

impl Partition {
    /// Whether nothing happens here, and the leader is known and alive.
    pub(crate) fn is_idle(&self, shard: &ShardState) -> bool {
        self.idle_timer.is_idle(shard.ticks)
    }

    /// Called ten times a second. Returns whether something here waits for the disk.
    pub(crate) fn tick(&mut self, shard: &mut ShardState) -> bool {
        if self.is_idle(shard) {
            return false;
        }
        let Partition { id, state: ReplicaState::OpenReplica(live), placement, idle_timer, .. } = self else {
            return false;
        };
        live.campaign_if_first(placement, shard.ticks);
        live.call_if_cut_off(placement, &shard.down);
        live.watch_delays(placement, shard);
        live.participation.tick(shard);
        let waits = live.replica.waits_for_disk();
        if shard.is_second() || shard.stopping {
            live.replica.end_pace();
        }
        let moved = live.catch_up(idle_timer, placement, shard);
        // A partition with a state machine maintains it in each turn. A replica that took over another one's log must skip its
        // lost offsets, which may have been refused before.
        let takes_turn = if id.topic.holds_state() {
            moved
        } else {
            let speaks = live.replica.has_messages();
            let is_due = speaks || live.replica.is_alone();
            let mut rest_ticks = 0;
            if (is_due || idle_timer.rests(shard.ticks)) && live.may_idle(placement, &shard.down) {
                // Its next heartbeat is due then.
                idle_timer.sleep(shard.ticks, HEARTBEAT_TICKS as u64);
                if is_due {
                    rest_ticks = live.offer_rest(idle_timer, placement, shard);
                }
            }
            if speaks {
                live.send_heartbeats(rest_ticks, placement, shard);
            }
            shard.is_second() && placement.successor.is_some()
        };
        if takes_turn || live.replica.has_ready() {
            shard.dirty.insert(*id);
        }
        if shard.is_second()
            && let Some(index) = live.commit_to_keep()
        {
            shard.outputs.push_back(Output::Commit { partition: *id, index });
        }
        waits
    }

    /// Called once a second, after everything that looks at the last second.
    pub(crate) fn end_second(&mut self, shard: &ShardState) {
        if !self.is_idle(shard)
            && let Some(live) = self.live_mut()
        {
            live.leadership.note_commit(live.replica.commit());
        }
    }

    /// Gives the partition its missed ticks, and ends its idle time; a leader's rest too.
    pub(crate) fn wake(&mut self, shard: &ShardState) {
        self.idle_timer.wake();
        if let Partition { state: ReplicaState::OpenReplica(live), placement, idle_timer, .. } = self {
            live.catch_up(idle_timer, placement, shard);
            if live.replica.is_leader() {
                live.end_rest(idle_timer, shard);
            }
        }
    }

    pub(crate) fn set_candidacy(&mut self, candidacy: Candidacy) {
        if let Some(live) = self.live_mut() {
            live.replica.set_candidacy(candidacy);
        }
    }

    /// The commit index, if it is not stored yet: with it the next start publishes what this one did.
    pub(crate) fn commit_to_keep(&mut self) -> Option<Index> {
        self.live_mut()?.commit_to_keep()
    }
}

impl OpenReplica {
    /// A new partition need not wait for an election timeout: its preferred leader stands for election until there is a leader.
    fn campaign_if_first(&mut self, placement: &ReplicaPlacement, ticks: u64) {
        let asks = asks_for_votes(self.replica.role(), ticks);
        if self.is_new(placement) && asks && placement.voters.first() == Some(&placement.here) {
            self.replica.campaign();
        }
    }

    /// Whether the partition waits for its first leader.
    pub(super) fn is_new(&self, placement: &ReplicaPlacement) -> bool {
        self.replica.leader().is_none()
            && self.replica.last_index() < FIRST_INDEX
            && !placement.born.is_empty()
    }

    /// Gives the replica the ticks that it has missed. If its leader's broker is down, each tick counts several times, so that
    /// the replica stands for election sooner. To be called before a message is handled, because that may reset the timeout.
    /// Returns whether there may be something to do.
    pub(super) fn catch_up(
        &mut self,
        idle_timer: &mut IdleTimer,
        placement: &ReplicaPlacement,
        shard: &ShardState,
    ) -> bool {
        let is_down = self.is_leader_down(placement, &shard.down);
        let may_rest = !is_down && (self.replica.leader().is_some() || self.is_new(placement));
        let missed = idle_timer.take_missed(shard.ticks, may_rest);
        // Every one of them must run: any may begin an election.
        (0..missed * if is_down { FAST_TICKS } else { 1 }).fold(false, |moved, _| self.replica.tick() | moved)
    }

    /// Called after a leader's heartbeat without anything new.
    pub(super) fn idle_if_quiet(
        &self,
        idle_timer: &mut IdleTimer,
        placement: &ReplicaPlacement,
        shard: &ShardState,
    ) {
        if self.may_idle(placement, &shard.down) {
            // The next heartbeat may arrive one tick late.
            idle_timer.sleep(shard.ticks, HEARTBEAT_TICKS as u64 + 1);
        }
    }

    /// Whether nothing is in progress that needs each tick or each second.
    pub(super) fn may_idle(&self, placement: &ReplicaPlacement, down: &BTreeSet<NodeId>) -> bool {
        let commit = self.replica.commit();
        self.replica.is_persisted()
            && !self.replica.is_transferring()
            && self.leadership.is_quiet(commit)
            && self.waiters.is_empty()
            && self.participation.is_empty()
            && self.kept_commit >= commit
            && placement.successor.is_none()
            && self.replica.leader().is_some()
            && !self.is_leader_down(placement, down)
    }

    fn is_leader_down(&self, placement: &ReplicaPlacement, down: &BTreeSet<NodeId>) -> bool {
        if down.is_empty() || self.replica.is_leader() {
            return false;
        }
        let leader = self.replica.leader().and_then(|leader| placement.nodes.get(&leader));
        leader.is_none_or(|node| down.contains(node))
    }

    /// Never above the last synced entry.
    fn commit_to_keep(&mut self) -> Option<Index> {
        let commit = self.replica.commit().min(self.replica.persisted_index());
        (commit > self.kept_commit).then(|| {
            self.kept_commit = commit;
            commit
        })
    }
}

/// Whether the first replica of a new partition stands for election in this tick. A new election would end one whose votes take
/// longer than a tick. A pre-vote can be repeated without harm, and the first one may have been too early.
fn asks_for_votes(role: Role, ticks: u64) -> bool {
    match role {
        Role::Follower => true,
        Role::PreCandidate => ticks.is_multiple_of(FIRST_VOTES_TICKS),
        Role::Candidate | Role::Leader => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_is_not_answered_asks_again_and_an_election_is_let_end() {
        let asks = |role| (0..2 * FIRST_VOTES_TICKS).filter(|ticks| asks_for_votes(role, *ticks)).count();
        assert_eq!((asks(Role::PreCandidate), asks(Role::Candidate)), (2, 0));
    }
}
