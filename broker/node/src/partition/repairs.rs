//! The state machine's part in repairs: it routes their messages, and keeps a damaged replica out of Raft (ADR 73). The shard
//! does the rest.

use std::collections::BTreeMap;

use caudal_broker_base::ids::{Index, ReplicaId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::{Condition, ReplicaReport};
use caudal_proto::peer;

use super::{Partition, ReplicaState, new_message, status};
use crate::consensus::{Follower, Replica, election_call, reject_pre_vote};
use crate::event::{Output, ReplicaStart};
use crate::shard_state::ShardState;

/// The other replicas of a partition, which a repair can ask.
#[derive(Debug, Clone, Default)]
pub struct RepairPeers {
    pub up: Vec<ReplicaId>,
    pub is_any_down: bool,
    /// Whether one of those that are down is neither being removed nor replaced.
    pub is_any_expected_back: bool,
    /// The others that are down.
    pub abandoned: Vec<ReplicaId>,
    /// Until the catalog has caught up, there may be replicas that are not known here.
    pub is_current: bool,
}

/// What the controller must know about the repair of a log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RepairStatus {
    pub has_damage: bool,
    /// Whether no responding replica can send a damaged entry that may be committed.
    pub lacks_entries: bool,
    /// Whether the replica stays out of Raft for a recovery.
    pub is_held: bool,
}

impl RepairPeers {
    /// Whether `up` has all of them.
    pub fn is_complete(&self) -> bool {
        self.is_current && !self.is_any_down
    }
}

/// The active voters that a leader can still feed, if they are no majority because others need entries that it cannot read.
fn minority_after_damage(leader: &Replica, followers: &[Follower]) -> Option<Vec<Follower>> {
    let is_majority =
        |has: &dyn Fn(ReplicaId) -> bool| leader.by_majority(|id| Index(u64::from(has(id)))) > Index(0);
    let active = followers.iter().filter(|follower| follower.voter && follower.active);
    let (blocked, others): (Vec<Follower>, Vec<Follower>) =
        active.partition(|follower| leader.is_blocked(follower.replica));
    let is_among = |list: &[Follower], id: ReplicaId| list.iter().any(|follower| follower.replica == id);
    let can_commit = blocked.is_empty() || is_majority(&|id| id == leader.id() || is_among(&others, id));
    (!can_commit).then_some(others)
}

/// The voters that can win an election if a leader cannot commit, because followers need entries that it cannot read. Without
/// any, the leader stays: it may still serve reads, which it could not after another election.
pub(super) fn candidates_after_damage(leader: &Replica, followers: &[Follower]) -> Vec<Follower> {
    let others = minority_after_damage(leader, followers).unwrap_or_default();

    // The winner needs this replica's vote, and so its whole log. It then sends its own copy of the entries.
    others.into_iter().filter(|follower| follower.matched >= leader.last_index()).collect()
}

impl Partition {
    pub(crate) fn repair_peers(&self, shard: &ShardState) -> RepairPeers {
        // A broker has only one log of a partition: that of its newest replica.
        let mut newest = BTreeMap::new();
        for (replica, node) in &self.placement.nodes {
            newest.insert(*node, *replica);
        }
        let here = self.placement.nodes.get(&self.placement.here);
        let mut peers = RepairPeers { is_current: shard.is_caught_up, ..RepairPeers::default() };
        for (node, replica) in newest {
            if shard.down.contains(&node) {
                peers.is_any_down = true;
                if shard.leaving.contains(&node) {
                    peers.abandoned.push(replica);
                } else {
                    peers.is_any_expected_back = true;
                }
            } else if Some(&node) != here {
                peers.up.push(replica);
            }
        }
        peers
    }

    /// Whether the replica leads, and has entries that it cannot commit before a follower gets one that it cannot read.
    pub(crate) fn is_stalled_by_damage(&self) -> bool {
        let Some(leader) = self.replica().filter(|it| it.commit() < it.last_index()) else { return false };
        minority_after_damage(leader, &leader.followers()).is_some()
    }

    /// An idle leader would not tell the controller.
    pub(super) fn note_repair_status(&mut self, status: RepairStatus) {
        if std::mem::replace(&mut self.repair_status, status) != status {
            self.idle_timer.wake();
        }
    }

    /// Addresses and sends a message that does not come from Raft.
    pub(super) fn send_to(
        &self,
        to: ReplicaId,
        class: peer::Class,
        message: peer::Message,
        shard: &mut ShardState,
    ) {
        if let Some(node) = self.placement.nodes.get(&to) {
            let peer::Message { topic_id, partition, from, to, .. } =
                new_message(self.id, self.placement.here, to);
            shard.send(*node, class, peer::Message { topic_id, partition, from, to, ..message });
        }
    }

    /// Called instead of [`Partition::start`] if the log is quarantined.
    pub(crate) fn quarantine(&mut self, replica_start: &ReplicaStart, shard: &mut ShardState) {
        let is_end_certain = !replica_start.doubtful_tail && !replica_start.group.guard.is_on();
        let report = ReplicaReport {
            condition: Condition::Damaged,
            is_end_certain,
            ..status::without_its_end(replica_start)
        };
        self.state = ReplicaState::Quarantined(Box::new(report));
        self.idle_timer.wake();
        self.publish(shard);
    }

    /// The controller replaces a replica that reports a lost end, once the others have a leader.
    pub(super) fn request_replacement(&mut self, is_requested: bool) {
        if let ReplicaState::Quarantined(report) = &mut self.state {
            report.condition = if is_requested { Condition::LostEnd } else { Condition::Damaged };
        }
    }

    /// Handles the controller's order to stay out of Raft.
    pub(crate) fn hold(&self, replica: ReplicaId, shard: &mut ShardState) {
        if replica == self.placement.here {
            let has_leader = self.report(&shard.down).is_none();
            shard.outputs.push_back(Output::Hold { partition: self.id, has_leader });
        }
    }

    /// A quarantined replica ignores Raft, except that it reports the end of its log. A replica with a doubtful tail needs that.
    pub(super) fn receive_in_quarantine(&self, message: &peer::Message, shard: &mut ShardState) {
        if let ReplicaState::Quarantined(report) = &self.state
            && let Some(response) = reject_pre_vote(message, (report.last_term, report.last_index))
        {
            self.send_to(ReplicaId(message.from), peer::Class::Control, response, shard);
        }
    }

    /// Stops the replica, and opens it again from its disk. The followers of a leader need not wait for an election timeout.
    pub(super) fn reopen_for_repair(&mut self, shard: &mut ShardState) {
        if let Some(live) = self.live() {
            let voters = live.followers().into_iter().filter(|follower| follower.voter && follower.active);
            if let Some(next) = voters.max_by_key(|follower| follower.matched) {
                self.send_to(next.replica, peer::Class::Control, election_call(live.replica.term()), shard);
            }
        }
        if let Some(index) = self.commit_to_keep() {
            shard.outputs.push_back(Output::Commit { partition: self.id, index });
        }
        self.end(&Refusal::UnknownOutcome, shard);
        self.incarnation = 0;
        shard.outputs.push_back(Output::Reopen { partition: self.id });
    }

    /// The tail is certain again once the replica has synced everything that a leader had committed after it opened.
    pub(super) fn end_doubt_if_caught_up(&mut self, shard: &mut ShardState) {
        let ReplicaState::OpenReplica(live) = &mut self.state else { return };
        if live.replica.has_doubtful_tail() && live.high_watermark.is_current() {
            live.replica.set_doubtful_tail(false);
            shard.outputs.push_back(Output::TailConfirmed(self.id));
        }
    }
}
