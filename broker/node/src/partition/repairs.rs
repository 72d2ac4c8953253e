//! Damaged entries: asks other replicas for them, and sends them to others. Also compares logs.

use std::collections::BTreeSet;

use caudal_broker_base::ids::{Index, NodeId, Offset, ReplicaId, Term};
use caudal_broker_log::{Entry, Kind};
use caudal_proto::batch::Header;
use caudal_proto::peer;

use super::{Partition, new_message};
use crate::consensus::{Follower, Replica};
use crate::event::Output;
use crate::shard_state::ShardState;

/// Whether another replica may have committed entries that are damaged here.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Elsewhere {
    /// A replica has them, or may have them and is down; or there is no other replica.
    Perhaps,
    /// A replica has not reported yet.
    Unsaid,
    /// All other replicas lack them too.
    Nowhere,
}

/// Whether a follower has entries; the range includes both ends. `kept` is the index up to which it and the leader have stored
/// the current voters: after that, these entries might include a change of voters that one of them still needs.
fn has_them(follower: &Follower, kept: Index, (first, last): (Index, Index)) -> Elsewhere {
    match follower.matched {
        matched if matched >= first => Elsewhere::Perhaps,
        matched if follower.active && matched > Index(0) && kept >= last => Elsewhere::Nowhere,
        _ => Elsewhere::Unsaid,
    }
}

/// The voters that can win an election if a leader cannot commit, because followers need entries that it cannot read. Without
/// any, the leader stays: it may still serve reads, which it could not after another election.
pub(super) fn candidates_after_damage(leader: &Replica, followers: &[Follower]) -> Vec<Follower> {
    let is_majority =
        |has: &dyn Fn(ReplicaId) -> bool| leader.by_majority(|id| Index(u64::from(has(id)))) > Index(0);
    let active = followers.iter().filter(|follower| follower.voter && follower.active);
    let (blocked, others): (Vec<Follower>, Vec<Follower>) =
        active.partition(|follower| leader.is_blocked(follower.replica));
    let is_among = |list: &[Follower], id: ReplicaId| list.iter().any(|follower| follower.replica == id);
    if blocked.is_empty() || is_majority(&|id| id == leader.id() || is_among(&others, id)) {
        return Vec::new();
    }
    if is_majority(&|id| is_among(&blocked, id)) {
        // A majority lacks the entries, so they are not committed, and the next leader truncates them.
        return blocked;
    }
    // The winner needs this replica's vote, and so its whole log. It then sends its own copy of the entries.
    others.into_iter().filter(|follower| follower.matched >= leader.last_index()).collect()
}

impl Partition {
    pub(crate) fn set_awaits_hidden_batches(&mut self, awaits: bool) {
        if let Some(live) = self.live_mut() {
            // A sole replica cannot expect a repair.
            live.awaits_hidden_batches = awaits && !live.replica.is_alone();
        }
    }

    /// Asks another replica for damaged entries: the first one that is up and not known to lack them.
    pub(super) fn ask_for_entries(
        &mut self,
        (first, last): (Index, Index),
        without: &[ReplicaId],
        shard: &mut ShardState,
    ) {
        let may_have = |(replica, node): &(&ReplicaId, &NodeId)| {
            **replica != self.placement.here && !shard.down.contains(node) && !without.contains(replica)
        };
        let next = self.placement.nodes.iter().find(may_have).map(|(replica, node)| (*replica, *node));
        if let Some((to, node)) = next {
            let wanted = Some(peer::Entries { first: first.0, last: last.0 });
            let message = peer::Message { wanted, ..new_message(self.id, self.placement.here, to) };
            shard.send(node, peer::Class::Bulk, message);
        }
        shard.outputs.push_back(Output::RepairAsked(self.id, next.map(|(replica, _)| replica)));
    }

    /// Whether another replica may have these entries; the range includes both ends. Only a leader can know that none has them.
    pub(crate) fn elsewhere(&self, run: (Index, Index), down: &BTreeSet<NodeId>) -> Elsewhere {
        let leads = self.live().filter(|live| live.replica.is_ready_leader() && !self.id.topic.holds_state());
        let Some(live) = leads else { return Elsewhere::Perhaps };
        let followers = live.replica.followers();
        let placed = self.placement.nodes.iter().filter(|(replica, _)| **replica != self.placement.here);
        // Raft may not know a replica of the placement yet, or not any more.
        let unknown = placed.filter_map(|(replica, node)| {
            let is_known = followers.iter().any(|follower| follower.replica == *replica);
            let unsaid = (!is_known).then_some(Elsewhere::Unsaid);
            if down.contains(node) { Some(Elsewhere::Perhaps) } else { unsaid }
        });
        let kept = live.voter_changes.kept_up_to(&live.replica);
        let known = followers
            .iter()
            .map(|follower| has_them(follower, live.voter_changes.kept_by(follower.replica).min(kept), run));
        known.chain(unknown).min().unwrap_or(Elsewhere::Perhaps)
    }

    /// Another replica has lost entries: reads those that are committed here.
    pub(super) fn read_for_repair(&mut self, to: ReplicaId, wanted: &peer::Entries, shard: &mut ShardState) {
        let Some(live) = self.live() else { return };
        let committed = live.replica.commit().min(live.write_progress.here());
        let (first, last) = (Index(wanted.first), Index(wanted.last).min(committed));
        if first >= live.replica.first_index() && first <= last {
            shard.outputs.push_back(Output::ReadForRepair { partition: self.id, to, first, last });
        } else if first < live.replica.first_index() || first > live.replica.last_index() {
            self.send_repair_entries(to, first, &[], shard);
        }
        // After a start this replica may have them without knowing yet that they are committed: it is asked again.
    }

    /// Sends entries to another replica, or says that they are not here.
    pub(super) fn send_repair_entries(
        &self,
        to: ReplicaId,
        first: Index,
        entries: &[Entry],
        shard: &mut ShardState,
    ) {
        if let Some(node) = self.placement.nodes.get(&to) {
            let lent = entries.iter().map(entry_to_peer).collect();
            let lacks = if entries.is_empty() { first.0 } else { 0 };
            let message = peer::Message { lent, lacks, ..new_message(self.id, self.placement.here, to) };
            shard.send(*node, peer::Class::Bulk, message);
        }
    }

    /// Takes entries from another replica. The log checks them: they must fit between their neighbours.
    pub(super) fn take_repair_entries(&self, lent: Vec<peer::LentEntry>, shard: &mut ShardState) {
        let entries: Vec<Entry> = lent.into_iter().map_while(entry_from_peer).collect();
        shard.outputs.push_back(Output::RepairEntries { partition: self.id, entries });
    }
}

fn entry_to_peer(entry: &Entry) -> peer::LentEntry {
    peer::LentEntry {
        index: entry.index.0,
        term: entry.term.0,
        kind: entry.kind as u32,
        base_offset: entry.base_offset.0,
        count: entry.count,
        max_timestamp: entry.max_timestamp,
        append_time: entry.append_time,
        payload: entry.payload.clone(),
    }
}

/// The entry; `None` if a batch has been changed, or the kind is not known.
fn entry_from_peer(lent: peer::LentEntry) -> Option<Entry> {
    let kind = Kind::from_byte(u8::try_from(lent.kind).ok()?)?;
    let whole = || Header::parse(&lent.payload).is_ok_and(|header| header.matches(&lent.payload).is_ok());
    let fits = match kind {
        Kind::Batch => lent.count > 0 && whole(),
        _ => lent.count == 0,
    };
    fits.then(|| Entry {
        index: Index(lent.index),
        term: Term(lent.term),
        kind,
        base_offset: Offset(lent.base_offset),
        count: lent.count,
        max_timestamp: lent.max_timestamp,
        append_time: lent.append_time,
        payload: lent.payload.clone(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_says_that_it_lacks_entries_when_it_answers_and_knows_the_voters() {
        let said = |matched: u64, active: bool, kept: u64| {
            let (replica, matched) = (ReplicaId(7), Index(matched));
            let follower = Follower { replica, voter: false, matched, active, waits_for_snapshot: false };
            has_them(&follower, Index(kept), (Index(31), Index(40)))
        };
        assert_eq!(said(30, true, 40), Elsewhere::Nowhere);
        assert_eq!(said(31, true, 40), Elsewhere::Perhaps, "it has the first");
        assert_eq!(said(31, false, 0), Elsewhere::Perhaps, "it had the first");
        assert_eq!(said(30, true, 39), Elsewhere::Unsaid, "the last may change the voters");
        assert_eq!(said(30, false, 40), Elsewhere::Unsaid, "it does not answer");
        assert_eq!(said(0, true, 40), Elsewhere::Unsaid, "it has not answered yet");
    }
}
