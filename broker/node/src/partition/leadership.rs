//! What a leader does besides handling records. Once a second it changes the voters to fit the placement, and hands the
//! leadership to a better replica if there is one. A leader that cannot commit tells another replica to stand for election.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use caudal_broker_base::ids::{Index, NodeId, PartitionId, ReplicaId, Term};
use caudal_broker_base::refusal::Refusal;
use caudal_proto::peer;

use super::repairs::candidates_after_damage;
use super::{OpenReplica, Partition, ReplicaState};
use crate::consensus::{Change, Follower, Replica};
use crate::event::{Effect, Output};
use crate::limits::{BALANCE_TICKS, CUT_OFF_TICKS, SECOND_TICKS, STATUS_TICKS, STUCK_SECONDS};
use crate::placement::ReplicaPlacement;
use crate::shard_state::ShardState;

#[derive(Debug, Default)]
pub(super) struct Leadership {
    /// The term in which this replica led when waiting requests were last answered.
    term: Option<Term>,
    /// The tick since which it leads, as seen by the check once a second.
    since: Option<u64>,
    /// The commit index a second ago: a replica that has everything up to it is in step.
    commit_before: Index,
    /// Replicas whose brokers are demoted.
    slow: BTreeSet<ReplicaId>,
    /// Ticks without hearing from a majority while it leads.
    cut_off: u64,
    /// Seconds in which nothing was committed, although it could be under another leader.
    stuck: u64,
    /// The last status that was sent to the other brokers.
    told: Option<peer::PartitionStatus>,
    /// The epoch of the placement for which the log here has been verified.
    verified_epoch: Option<u64>,
}

impl Leadership {
    pub(super) fn note_verified(&mut self, epoch: u64) {
        self.verified_epoch = Some(epoch);
    }

    /// Whether a move has yet to verify the log here. The replicas that it removes remain voters until then.
    pub(super) fn awaits_verification(&self, placement: &ReplicaPlacement) -> bool {
        placement.shrinks && self.verified_epoch != Some(placement.epoch)
    }

    /// Notes whether the replica leads. Returns whether it has lost a leadership.
    pub(super) fn note_term(&mut self, replica: &Replica) -> bool {
        let term = replica.is_leader().then(|| replica.term());
        std::mem::replace(&mut self.term, term).is_some_and(|before| Some(before) != term)
    }

    /// Whether the term in which the replica leads has been noted.
    pub(super) fn is_noted(&self, replica: &Replica) -> bool {
        self.term == Some(replica.term())
    }

    /// Notes whether another replica's broker is demoted.
    pub(super) fn note_slow(&mut self, replica: ReplicaId, slow: bool) {
        match slow {
            true => self.slow.insert(replica),
            false => self.slow.remove(&replica),
        };
    }

    /// Called once a second.
    pub(super) fn note_commit(&mut self, commit: Index) {
        self.commit_before = commit;
    }

    /// Whether a leader has nothing to do in each tick or each second.
    pub(super) fn is_quiet(&self, commit: Index) -> bool {
        self.cut_off == 0 && self.commit_before == commit
    }

    /// Whether it has led for less than a second, and does not know what was committed before.
    fn is_new(&self, ticks: u64) -> bool {
        self.since.is_none_or(|since| ticks - since < SECOND_TICKS)
    }

    /// Whether a follower is behind. A new leader has not heard from all followers yet, so none counts as behind.
    pub(super) fn is_behind(&self, follower: &Follower, is_complete: bool, ticks: u64) -> bool {
        !self.is_new(ticks) && (!follower.active || follower.matched < self.commit_before || !is_complete)
    }
}

impl Partition {
    /// Called once a second: a leader maintains its partition. Returns its status if that is new, or due to be repeated. Only
    /// one leadership a second is handed over just for balance: `handed_over` says whether that has happened.
    pub(crate) fn look_after(
        &mut self,
        handed_over: &mut bool,
        shard: &mut ShardState,
    ) -> Option<peer::PartitionStatus> {
        let repeats = shard.ticks.is_multiple_of(STATUS_TICKS);
        let may_lead = !shard.stopping && !shard.demotion.is_demoted() && shard.unfit.is_empty();
        if self.idle_timer.is_looked_after() && may_lead && !repeats {
            return None;
        }
        let Partition { id, state: ReplicaState::OpenReplica(live), placement, idle_timer, .. } = self else {
            return None;
        };
        if !live.replica.is_leader() || placement.voters.first() == Some(&placement.here) {
            idle_timer.note_look(shard.ticks);
        }
        let followers = live.followers();
        // Before the first commit too: a new leader may need followers that have just replaced their logs.
        live.replica.probe_snapshots(&followers);
        live.replace_if_stuck(&followers);
        if !live.replica.is_ready_leader() {
            live.leadership.since = None;
            return None;
        }
        let since = *live.leadership.since.get_or_insert(shard.ticks);
        live.replica.leave_joint();
        let view = LeaderView { id: *id, live, followers: &followers, placement, shard };
        match view.next_step(since, !*handed_over) {
            Step::Stay => {}
            Step::Change(change) => {
                live.replica.propose_change(&change);
            }
            Step::HandOver(next) => {
                live.replica.transfer_to(next);
            }
            Step::Balance(next) => *handed_over = live.replica.transfer_to(next),
        }
        if id.topic.holds_state() || live.replica.has_ready() {
            shard.dirty.insert(*id);
        }
        if live.leadership.awaits_verification(placement) && placement.voters.contains(&placement.here) {
            shard.outputs.push_back(Output::Verify(*id));
        }
        let missing = self.repair_status.lacks_entries.then(|| live.missing_report(*id));
        let told = peer::PartitionStatus { missing, ..live.status(*id, placement, &followers, shard.ticks) };
        let is_due = repeats || live.leadership.told.as_ref() != Some(&told);
        if !(is_due && shard.has_peers) {
            return None;
        }
        live.leadership.told = Some(told.clone());
        Some(told)
    }

    /// Whether the replica leads, and a move waits until its log has been verified.
    pub(crate) fn awaits_verification(&self) -> bool {
        let leader = self.live().filter(|live| live.replica.is_leader());
        leader.is_some_and(|live| live.leadership.awaits_verification(&self.placement))
    }

    /// Makes the leader send its status again, since a broker may have missed it.
    pub(crate) fn tell_anew(&mut self) {
        if let Some(live) = self.live_mut() {
            live.leadership.told = None;
        }
    }

    /// Sends the status of a new leader at once, so that clients find it soon.
    pub(super) fn tell_new_leader(&mut self, shard: &mut ShardState) {
        let Partition { id, state: ReplicaState::OpenReplica(live), placement, .. } = self else { return };
        if !live.replica.is_ready_leader() || live.leadership.since.is_some() {
            return;
        }
        live.leadership.since = Some(shard.ticks);
        if shard.has_peers {
            let told = live.status(*id, placement, &live.followers(), shard.ticks);
            live.leadership.told = Some(told.clone());
            shard.tell(Effect::Statuses(vec![told]));
        }
    }

    /// Begins to hand the leadership to another broker.
    ///
    /// # Errors
    /// Why that broker cannot take over.
    pub(crate) fn transfer(&mut self, to: NodeId, shard: &mut ShardState) -> Result<(), Refusal> {
        self.writable()?;
        let Partition { id, state: ReplicaState::OpenReplica(live), placement, .. } = self else {
            return Err(Refusal::LeaderNotReady);
        };
        let refuse = |why: String| Refusal::InvalidArgument { field: "node".into(), why };
        let Some((replica, _)) = placement.nodes.iter().find(|(_, node)| **node == to) else {
            return Err(refuse(format!("node {to} has no replica of the partition")));
        };
        if *replica == placement.here {
            return Ok(());
        }
        let followers = live.followers();
        match followers.iter().find(|follower| follower.replica == *replica) {
            Some(follower) if !follower.voter => {
                Err(refuse(format!("the replica on node {to} is not a voter yet")))
            }
            Some(follower) if shard.down.contains(&to) || !follower.active => {
                Err(refuse(format!("node {to} does not respond")))
            }
            Some(follower) if live.leadership.slow.contains(&follower.replica) => {
                Err(refuse(format!("node {to} is demoted: `caudal cluster nodes` shows why")))
            }
            Some(follower) if live.full_disks.is_full(follower.replica) => {
                Err(refuse(format!("the disk of node {to} is full: free disk space there")))
            }
            Some(follower)
                if follower.matched < live.leadership.commit_before || !live.is_complete(*replica) =>
            {
                Err(refuse(format!("the replica on node {to} is behind: wait until it is in sync")))
            }
            Some(_) if live.replica.transfer_to(*replica) => {
                shard.dirty.insert(*id);
                Ok(())
            }
            // It is being handed to another one already.
            Some(_) => Err(Refusal::LeaderNotReady),
            None => Err(refuse(format!("the replica on node {to} is not a voter yet"))),
        }
    }
}

impl OpenReplica {
    /// The followers of a leader. With paced syncs, one that has written everything is in step.
    pub(super) fn followers(&self) -> Vec<Follower> {
        let mut followers = self.replica.followers();
        for follower in followers.iter_mut().filter(|_| self.replica.is_guarded()) {
            follower.matched = self.write_progress.of(&self.replica, follower.replica);
        }
        followers
    }

    /// Called with each tick. If the brokers of most voters are silent, the leader cannot commit anything. Voters that still
    /// hear it would not elect another one. So it tells one after the other to stand for election.
    pub(super) fn call_if_cut_off(&mut self, placement: &ReplicaPlacement, down: &BTreeSet<NodeId>) {
        let is_silent = |id| placement.nodes.get(&id).is_some_and(|node| down.contains(node));
        let heard = |id| Index(u64::from(!is_silent(id)));
        if down.is_empty() || !self.replica.is_leader() || self.replica.by_majority(heard) > Index(0) {
            self.leadership.cut_off = 0;
            return;
        }
        self.leadership.cut_off += 1;
        if self.leadership.cut_off.is_multiple_of(CUT_OFF_TICKS) {
            let followers = self.followers();
            self.tell_next_to_stand(&followers, self.leadership.cut_off / CUT_OFF_TICKS - 1);
        }
    }

    /// Called once a second. Asks another replica to lead if entries block the log:
    ///
    /// * Most voters have no space for them. The log continues without them; their producers retry, and get the error for full
    ///   disks.
    /// * They are damaged here. Only committed segments are repaired, so this leader would never send them.
    fn replace_if_stuck(&mut self, followers: &[Follower]) {
        let commit = self.replica.commit();
        let waits = commit < self.replica.last_index() && commit == self.leadership.commit_before;
        let candidates = if !(self.replica.is_leader() && waits) {
            Vec::new()
        } else if self.full_disks.majority_has_room(&self.replica, true) {
            candidates_after_damage(&self.replica, followers)
        } else {
            followers.to_vec()
        };
        if candidates.is_empty() {
            self.leadership.stuck = 0;
            return;
        }
        self.leadership.stuck += 1;
        if self.leadership.stuck.is_multiple_of(STUCK_SECONDS) {
            self.tell_next_to_stand(&candidates, self.leadership.stuck / STUCK_SECONDS - 1);
        }
    }

    /// Tells the next voter to stand for election, beginning with those that have the most entries.
    pub(super) fn tell_next_to_stand(&mut self, followers: &[Follower], turn: u64) {
        let mut voters: Vec<&Follower> = followers.iter().filter(|follower| follower.voter).collect();
        voters.sort_by_key(|follower| Reverse(follower.matched));
        if let Some(next) = usize::try_from(turn).ok().and_then(|turn| voters.get(turn)) {
            self.replica.call_for(next.replica);
        }
    }
}

/// What a leader does next for its partition.
enum Step {
    Stay,
    Change(Change),
    /// Hand over, because this replica should not lead now.
    HandOver(ReplicaId),
    /// Hand over to the preferred leader, although this replica may lead.
    Balance(ReplicaId),
}

/// What the next step of a leader depends on.
struct LeaderView<'a> {
    id: PartitionId,
    live: &'a OpenReplica,
    followers: &'a [Follower],
    placement: &'a ReplicaPlacement,
    shard: &'a ShardState,
}

impl LeaderView<'_> {
    fn next_step(&self, since: u64, may_balance: bool) -> Step {
        let (live, shard, here) = (self.live, self.shard, self.placement.here);
        if shard.stopping || shard.demotion.disk.is_stalled() {
            return self.successor().map_or(Step::Stay, Step::HandOver);
        }
        if live.lost_from(self.placement).is_some() {
            // No replica may join before the entry that skips the lost offsets is written.
            return Step::Stay;
        }
        // A leader never removes itself, so a change from three voters to another one would leave two.
        let leaves_control = self.id == PartitionId::CONTROL && self.is_outsider();
        if leaves_control
            && !live.replica.is_changing()
            && let Some(next) = self.preferred()
        {
            return Step::HandOver(next);
        }
        // A restarted broker replays old targets, whose replicas may have been deleted since.
        if let Some(change) = self.change().filter(|_| shard.is_caught_up) {
            // This comes first even if the replica should not lead: perhaps no other one can take over before the change.
            return Step::Change(change);
        }
        if live.replica.is_changing() {
            // The new leader might be a replica that is being removed.
            return Step::Stay;
        }
        let is_unfit = shard.demotion.gives_up_leadership() || shard.unfit.contains(&self.node_of(here));
        // Replicas that lack the same records would pass the leadership around for ever.
        if let Some(next) = self.successor().filter(|next| live.has_missing_record(*next)) {
            return Step::HandOver(next);
        }
        // Another leader only helps if it has room, and most of the others do too.
        let lacks_room =
            live.full_disks.is_full(here) && live.full_disks.majority_has_room(&live.replica, false);
        if (lacks_room || is_unfit)
            && let Some(next) = self.successor()
            && (is_unfit || !live.full_disks.is_full(next))
            && !self.would_hand_back(next)
        {
            return Step::HandOver(next);
        }
        match self.preferred() {
            Some(next) if self.is_outsider() => Step::HandOver(next),
            Some(next) if may_balance && shard.ticks - since >= BALANCE_TICKS => Step::Balance(next),
            _ => Step::Stay,
        }
    }

    fn node_of(&self, replica: ReplicaId) -> NodeId {
        self.placement.nodes.get(&replica).copied().unwrap_or_default()
    }

    fn find(&self, replica: ReplicaId) -> Option<&Follower> {
        self.followers.iter().find(|follower| follower.replica == replica)
    }

    /// Whether the replica here should not vote any more.
    fn is_outsider(&self) -> bool {
        !self.placement.voters.contains(&self.placement.here)
    }

    /// Whether a move removes a replica, which would therefore return the leadership before the log here has been verified.
    fn would_hand_back(&self, replica: ReplicaId) -> bool {
        let is_leaving = !self.placement.voters.contains(&replica);
        is_leaving && !self.is_outsider() && self.live.leadership.awaits_verification(self.placement)
    }

    /// Whether a follower can lead, and its broker should.
    fn is_able(&self, follower: &Follower) -> bool {
        let unfit = self.shard.unfit.contains(&self.node_of(follower.replica));
        self.could_lead(follower) && !unfit && !self.live.leadership.slow.contains(&follower.replica)
    }

    /// Whether a follower can lead.
    fn could_lead(&self, follower: &Follower) -> bool {
        let down = self.shard.down.contains(&self.node_of(follower.replica));
        let in_step = follower.matched >= self.live.leadership.commit_before;
        follower.voter && follower.active && in_step && !down && self.live.is_complete(follower.replica)
    }

    /// The best replica to take over the leadership.
    fn successor(&self) -> Option<ReplicaId> {
        let able = self.followers.iter().filter(|follower| self.is_able(follower));
        able.max_by_key(|follower| {
            let has_room = !self.live.full_disks.is_full(follower.replica);
            let stays = self.placement.voters.contains(&follower.replica);
            (has_room, stays, follower.matched, follower.replica)
        })
        .map(|follower| follower.replica)
    }

    /// The preferred leader, if it is another replica that can lead.
    fn preferred(&self) -> Option<ReplicaId> {
        let voters = &self.placement.voters;
        if self.is_outsider() {
            let mut staying = voters.iter().filter_map(|replica| self.find(*replica));
            if let Some(able) = staying.clone().find(|follower| self.is_able(follower)) {
                return Some(able.replica);
            }
            // All remaining replicas may be on brokers that should not lead. Once all of them vote, only they can end the move.
            let now = &self.live.replica.voters().voters;
            let all_vote = voters.iter().all(|replica| now.contains(&replica.0));
            let next = staying.find(|follower| all_vote && self.could_lead(follower));
            return next.map(|follower| follower.replica);
        }
        let first = *voters.first().filter(|first| **first != self.placement.here)?;
        let able = |follower: &&Follower| self.is_able(follower) && !self.live.full_disks.is_full(first);
        self.find(first).filter(able).map(|follower| follower.replica)
    }

    /// The next change from the current voters towards those of the placement.
    fn change(&self) -> Option<Change> {
        let (wanted, here) = (&self.placement.voters, self.placement.here);
        let replica = &self.live.replica;
        if replica.is_changing() || wanted.is_empty() {
            return None;
        }
        let now = replica.voters();
        let votes = |replica: &ReplicaId| now.voters.contains(&replica.0);
        let learns = |replica: &ReplicaId| now.learners.contains(&replica.0);
        let is_wanted = |id: &u64| wanted.contains(&ReplicaId(*id));
        let shall_learn = |id: &u64| is_wanted(id) || self.placement.learners.contains(&ReplicaId(*id));
        let mut missing = wanted.iter().chain(&self.placement.learners).copied();
        if let Some(new) = missing.find(|replica| !votes(replica) && !learns(replica)) {
            return Some(Change { learners: vec![new], ..Change::default() });
        }
        if let Some(stray) = now.learners.iter().find(|id| !shall_learn(id)) {
            return Some(Change { removed: vec![ReplicaId(*stray)], ..Change::default() });
        }
        let waiting: Vec<ReplicaId> = wanted.iter().copied().filter(|replica| !votes(replica)).collect();
        let commit = self.live.leadership.commit_before;
        // A replica that lacks entries from a second ago may wait for entries that are damaged here: with it as a voter nothing
        // could be committed. The number of missing entries does not matter: on a busy partition, each sync leaves many.
        let caught_up = |follower: &Follower| {
            let in_step = follower.active && follower.matched >= commit && follower.matched > Index(0);
            // Raft counts a follower as active for a while after its broker has died. As a voter it could cost the quorum.
            in_step
                && !self.shard.down.contains(&self.node_of(follower.replica))
                && self.live.is_complete(follower.replica)
        };
        let is_new = self.live.leadership.is_new(self.shard.ticks);
        if !waiting.iter().all(|replica| !is_new && self.find(*replica).is_some_and(caught_up)) {
            return None;
        }
        // The remaining voters must be able to go on without the removed ones.
        let goes_on = |replica: &&ReplicaId| {
            let could_lead = self.find(**replica).is_some_and(|follower| self.could_lead(follower));
            could_lead || (**replica == here && self.live.is_complete(here)) || waiting.contains(replica)
        };
        if wanted.iter().filter(goes_on).count() <= wanted.len() / 2 {
            return None;
        }
        // Until a remaining replica is verified, the others may have the last intact copy of a record, or be needed to lead.
        let may_leave = !self.live.leadership.awaits_verification(self.placement);
        let extra = now.voters.iter().filter(|id| may_leave && !is_wanted(id)).map(|id| ReplicaId(*id));
        let (demoted, removed): (Vec<ReplicaId>, Vec<ReplicaId>) = extra
            .filter(|replica| *replica != here)
            .partition(|replica| self.placement.learners.contains(replica));
        let change = Change { learners: demoted, voters: waiting, removed };
        (change != Change::default()).then_some(change)
    }
}
