//! When a leader of a guarded partition skips offsets, and when a sync may wait.

use super::*;
use crate::consensus::Change;
use crate::limits::{EARLY_OFFSETS_MAX, PACED_BYTES_MAX, PACED_RECORDS_MAX};

impl Group {
    /// Three guarded replicas, of which these are marked.
    fn guarded(marked: &[u64]) -> Group {
        let mut group = Group::new(3);
        for (id, replica) in &mut group.replicas {
            replica.guard = Guard::new(true, if marked.contains(id) { FOUNDING_TERM } else { Term(0) });
        }
        group
    }

    /// Replica 1 leads, and all let syncs wait.
    fn paced() -> Group {
        let mut group = Group::guarded(&[]);
        group.elect(|_| {});
        group.settle();
        group.replicas.values_mut().for_each(|replica| replica.set_paced(true));
        group
    }

    fn at(&mut self, id: u64) -> &mut Replica {
        self.replicas.get_mut(&id).unwrap()
    }

    /// Replica 1 is elected with the vote of 2, and has synced nothing since. Returns its next offset.
    fn elect(&mut self, change: fn(&mut peer::Message)) -> i64 {
        self.at(1).campaign();
        for _ in 0..4 {
            (1..=3).for_each(|id| self.sync(id));
            self.wire.retain(|message| message.to != 3);
            self.wire.iter_mut().for_each(change);
            self.deliver();
        }
        assert!(self.at(1).is_leader());
        self.at(1).next_offset().0
    }

    /// Hands the leadership over. Returns the new leader's next offset.
    fn hand_to(&mut self, id: u64) -> i64 {
        self.tick(10);
        assert!(self.at(self.leader()).transfer_to(ReplicaId(id)));
        self.settle();
        assert_eq!(self.leader(), id);
        self.at(id).next_offset().0
    }

    /// Whether the leader asks for a sync after `act`, and whether follower 2 does.
    fn syncs<T>(&mut self, act: impl FnOnce(&mut Replica) -> T) -> (bool, bool) {
        act(self.at(1));
        let ready = self.at(1).ready().unwrap();
        for (_, message) in ready.messages.into_iter().filter(|(_, message)| message.to == 2) {
            self.at(2).step(message).unwrap();
        }
        (ready.sync, self.at(2).ready().unwrap().sync)
    }
}

#[test]
fn a_leader_skips_offsets_after_a_marked_or_silent_vote() {
    assert_eq!(Group::guarded(&[3]).elect(|_| {}), 0, "replica 3 did not vote");
    assert_eq!(Group::guarded(&[2]).elect(|_| {}), EARLY_OFFSETS_MAX);
    assert_eq!(Group::guarded(&[1]).elect(|_| {}), EARLY_OFFSETS_MAX, "its own");
    assert_eq!(Group::guarded(&[]).elect(|vote| vote.marked = None), EARLY_OFFSETS_MAX);
    assert_eq!(Group::new(3).elect(|vote| vote.marked = None), 0, "the partition is not guarded");
}

#[test]
fn a_vote_tells_a_leader_that_the_partition_is_guarded() {
    let mut group = Group::guarded(&[2]);
    group.at(1).guard = Guard::default();
    assert_eq!(group.elect(|_| {}), EARLY_OFFSETS_MAX);
}

/// The leader has to skip offsets, and only its no-op reaches the others.
fn with_a_bare_noop() -> Group {
    let mut group = Group::guarded(&[1]);
    group.elect(|_| {});
    group.wire.iter_mut().for_each(|append| append.entries.truncate(1));
    group.deliver();
    (1..=3).for_each(|id| group.sync(id));
    group.deliver();
    group
}

#[test]
fn a_leader_does_nothing_before_its_loss_entry_is_committed() {
    let mut group = with_a_bare_noop();
    assert_eq!(group.at(1).commit(), FIRST_INDEX);
    assert!(!group.at(1).is_ready_leader());
    assert!(!group.at(1).propose_change(&Change { removed: vec![ReplicaId(3)], ..Change::default() }));
    group.settle();
    assert!(group.at(1).is_ready_leader());
}

#[test]
fn a_leader_skips_offsets_after_a_noop_without_its_loss_entry() {
    let mut group = with_a_bare_noop();
    group.replicas.remove(&1);
    group.wire.clear();
    group.tick(60);
    assert_eq!(group.at(group.leader()).next_offset().0, EARLY_OFFSETS_MAX);
}

#[test]
fn a_mark_goes_with_a_later_term_and_not_before() {
    let mut group = Group::guarded(&[]);
    group.elect(|_| {});
    group.at(2).guard = Guard::new(true, group.at(1).term());
    assert_eq!(group.hand_to(2), EARLY_OFFSETS_MAX, "the loss entry was of the mark's own term");
    assert_eq!((group.hand_to(1), group.hand_to(2)), (EARLY_OFFSETS_MAX, EARLY_OFFSETS_MAX));
}

#[test]
fn a_write_counts_only_when_the_term_and_the_guard_are_synced() {
    let mut group = Group::guarded(&[]);
    group.elect(|_| {});
    group.deliver();
    assert_eq!([2, 3].map(|id| group.at(id).counts_writes()), [true, false], "the term is new to 3");

    let mut group = Group::new(3);
    group.elect(|_| {});
    group.settle();
    group.at(1).guard();
    for id in [1, 2] {
        group.turn(id);
        assert!(!group.at(id).counts_writes());
        group.sync(id);
        assert!(group.at(id).counts_writes());
        group.deliver();
    }
    assert_eq!(group.hand_to(2), 0, "nothing was lost");
}

#[test]
fn only_a_few_batches_wait_for_their_sync() {
    let large = Proposal { payload: vec![1; PACED_BYTES_MAX as usize].into(), ..batch(1) };
    for last in [large, batch(PACED_RECORDS_MAX as u32), Proposal { kind: Kind::SetLogStart, ..batch(0) }] {
        let mut group = Group::paced();
        assert_eq!(group.syncs(|leader| leader.propose(batch(1), 0)), (false, false));
        assert!(!group.at(1).waits_for_disk());
        assert_eq!(group.syncs(|leader| leader.propose(last, 0)), (true, true));
        assert!(group.at(1).waits_for_disk());
    }
}

#[test]
fn a_leader_that_ends_the_pace_makes_followers_sync() {
    let mut group = Group::paced();
    group.syncs(|leader| leader.propose(batch(1), 0));
    assert_eq!(group.syncs(|leader| leader.set_paced(false)), (true, true));
}

#[test]
fn an_election_does_not_wait_for_the_pace() {
    let mut group = Group::paced();
    group.syncs(|leader| leader.propose(batch(1), 0));
    while !group.at(2).tick() {}
    assert!(group.at(2).ready().unwrap().sync);
}

#[test]
fn a_new_leader_sends_released_batches_from_its_log() {
    let mut group = Group::paced();
    let [written, waiting] = [1, 2].map(|count| group.at(1).propose(batch(count), 50).unwrap());
    group.turn(1);
    group.wire.retain(|message| message.to != 3);
    group.deliver();
    group.replicas.remove(&1);
    group.at(2).wrote(written.index);
    // What is not written yet must come from memory.
    group.logs.get_mut(&2).unwrap().get_mut(&waiting.index).unwrap().payload = vec![0; 64].into();
    group.at(3).set_candidacy(Candidacy::Never);
    group.sent.clear();
    group.tick(3 * ELECTION_TICKS);
    assert!(group.sent.contains(&(3, peer::Class::Bulk, waiting.index.next().next())), "{:?}", group.sent);
    assert_eq!([&written, &waiting].map(|entry| &group.logs[&3][&entry.index]), [&written, &waiting]);
    assert!(group.at(2).commit() > waiting.index);
}

#[test]
fn a_leader_keeps_written_batches_for_its_followers() {
    let mut group = Group::paced();
    let entry = group.at(1).propose(batch(1), 50).unwrap();
    group.turn(1);
    group.wire.clear();
    group.at(1).wrote(entry.index);
    group.tick(ELECTION_TICKS);
    assert_eq!(group.logs[&3][&entry.index], entry);
    assert!(group.sent.iter().all(|(_, class, _)| *class == peer::Class::Appends), "{:?}", group.sent);
}

#[test]
fn a_follower_applies_what_lies_between_released_batches() {
    let mut group = Group::paced();
    let trim = Proposal { kind: Kind::SetLogStart, ..batch(0) };
    let [_, trim, last] =
        [batch(1), trim, batch(1)].map(|proposal| group.at(1).propose(proposal, 50).unwrap());
    group.turn(1);
    group.deliver();
    group.applied.clear();
    group.at(2).wrote(last.index);
    group.tick(ELECTION_TICKS);
    assert_eq!(group.applied[&2], [trim]);
    assert_eq!(group.at(2).commit(), last.index);
}
