//! On a shard with many replicas, idle partitions rest: Raft's clock stands still on all their replicas, so heartbeats are rare
//! (`docs/internals/adr/0009-quiet-partitions-rest.md`). A leader offers a rest with a heartbeat, and rests when all followers accept.
//!
//! Raft is safe with any clocks. A mistake here can only cause or delay an election.

use caudal_broker_base::ids::{ReplicaId, Term};
use caudal_proto::peer::Beat;

use super::OpenReplica;
use super::idle_timer::IdleTimer;
use crate::limits::{HEARTBEAT_TICKS, REST_TICKS};
use crate::placement::ReplicaPlacement;
use crate::shard_state::ShardState;

/// A leader's offer that not all followers have accepted yet.
#[derive(Debug)]
pub(super) struct RestOffer {
    /// The tick of its heartbeat.
    tick: u64,
    awaited: Vec<ReplicaId>,
}

impl OpenReplica {
    /// Called when a replica starts. Brokers create thousands of logs at different speeds, so the others give the preferred
    /// leader of a new partition the time of a rest.
    pub(super) fn rest_if_new(
        &self,
        idle_timer: &mut IdleTimer,
        placement: &ReplicaPlacement,
        shard: &ShardState,
    ) {
        if shard.is_crowded && self.is_new(placement) && placement.voters.first() != Some(&placement.here) {
            idle_timer.rest_until(shard.ticks + u64::from(REST_TICKS));
        }
    }

    /// Called when an idle replica's heartbeat is due. Returns the rest that it offers, in ticks; 0 for none.
    pub(super) fn offer_rest(
        &mut self,
        idle_timer: &mut IdleTimer,
        placement: &ReplicaPlacement,
        shard: &ShardState,
    ) -> u32 {
        if self.rest_offer.is_some() {
            // A follower has not answered the last offer.
            self.end_rest(idle_timer, shard);
        }
        let leads = shard.is_crowded && self.replica.is_ready_leader();
        if !(leads && self.is_well(shard) && self.voter_changes.are_settled(&self.replica)) {
            return 0;
        }
        // A broker that comes up ends all rests of leaders.
        let is_down = |replica| placement.nodes.get(&replica).is_some_and(|node| shard.down.contains(node));
        let followers = self.replica.followers().into_iter();
        let awaited = followers.filter(|follower| follower.active || !is_down(follower.replica));
        let awaited = awaited.map(|follower| follower.replica).collect();
        self.rest_offer = Some(RestOffer { tick: shard.ticks, awaited });
        self.rest_if_accepted(idle_timer);
        REST_TICKS
    }

    /// Called when Raft has handled a heartbeat or an answer. Returns the rest that this replica accepts, in ticks; 0 for none.
    pub(super) fn hear_of_rest(
        &mut self,
        heartbeat: &Beat,
        idle_timer: &mut IdleTimer,
        placement: &ReplicaPlacement,
        shard: &ShardState,
    ) -> u32 {
        let (sender, ticks) = (ReplicaId(heartbeat.from), heartbeat.rest_ticks);
        let is_of_rest = (1..=REST_TICKS).contains(&ticks) && Term(heartbeat.term) == self.replica.term();
        if self.replica.is_leader() {
            // Only answers to heartbeats make Raft send again what a follower lacks.
            if !(is_of_rest && self.replica.matched(sender) == self.replica.last_index()) {
                self.end_rest(idle_timer, shard);
            } else if let Some(offer) = &mut self.rest_offer {
                offer.awaited.retain(|follower| *follower != sender);
                self.rest_if_accepted(idle_timer);
            }
        } else if self.replica.leader() == Some(sender) {
            self.end_rest(idle_timer, shard);
            if is_of_rest && self.is_well(shard) && self.may_idle(placement, &shard.down) {
                // Half as long again: the ticks of a busy leader are slower than those here.
                idle_timer.rest_until(shard.ticks + u64::from(ticks + ticks / 2));
                self.replica.free_buffers();
                return ticks;
            }
        }
        0
    }

    /// A follower's rest ends only with a message of its leader, or with time: otherwise it would miss heartbeats that a resting
    /// leader does not owe.
    pub(super) fn end_rest(&mut self, idle_timer: &mut IdleTimer, shard: &ShardState) {
        self.rest_offer = None;
        idle_timer.end_rest(shard.ticks);
    }

    fn rest_if_accepted(&mut self, idle_timer: &mut IdleTimer) {
        if let Some(RestOffer { tick, .. }) = self.rest_offer.take_if(|offer| offer.awaited.is_empty()) {
            let heartbeat = HEARTBEAT_TICKS as u64;
            idle_timer.rest_until(tick + u64::from(REST_TICKS) - heartbeat);
            idle_timer.sleep(tick, heartbeat);
            self.replica.free_buffers();
        }
    }

    /// Heartbeats report slow and full disks, and must report the end of that soon.
    fn is_well(&self, shard: &ShardState) -> bool {
        !(shard.stopping || shard.demotion.is_demoted() || self.full_disks.is_full(self.replica.id()))
    }
}
