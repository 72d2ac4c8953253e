//! Three replicas with disks that sync when a test says so.

mod guarded;
mod memory;

use std::collections::BTreeMap;

use caudal_broker_base::ids::{PartitionId, ReplicaId};
use caudal_broker_log::{EntryEnd, LogStart};

use super::*;
use crate::consensus::{FIRST_INDEX, FOUNDING_TERM};
use crate::limits::{CATCH_UP_MESSAGES_IN_FLIGHT, RECENT_ENTRIES_BYTES};

fn raft_start(replica: u64, voters: &[u64]) -> RaftStart {
    RaftStart {
        guard: Default::default(),
        partition: PartitionId::CONTROL,
        replica: ReplicaId(replica),
        term: FOUNDING_TERM,
        vote: 0,
        commit: FIRST_INDEX.prev(),
        applied: FIRST_INDEX.prev(),
        voters: Voters { voters: voters.to_vec(), ..Default::default() },
        start: LogStart::genesis(PartitionId::CONTROL, FIRST_INDEX, FOUNDING_TERM),
        last_index: FIRST_INDEX.prev(),
        terms: Vec::new(),
        entry_ends: vec![EntryEnd { chain: Some(7), ..EntryEnd::default() }],
        entries: Vec::new(),
    }
}

struct Group {
    replicas: BTreeMap<u64, Replica>,
    /// Written but unsynced `Ready`s, the oldest first.
    unsynced: BTreeMap<u64, Vec<u64>>,
    wire: Vec<peer::Message>,
    /// Entries that were sent: the receiver, the class, and the last entry.
    sent: Vec<(u64, peer::Class, Index)>,
    applied: BTreeMap<u64, Vec<Entry>>,
    logs: BTreeMap<u64, BTreeMap<Index, Entry>>,
}

impl Group {
    fn new(size: u64) -> Group {
        let ids: Vec<u64> = (1..=size).collect();
        let replicas =
            ids.iter().map(|id| (*id, Replica::new(raft_start(*id, &ids), *id).unwrap())).collect();
        Group {
            replicas,
            unsynced: BTreeMap::new(),
            wire: Vec::new(),
            sent: Vec::new(),
            applied: BTreeMap::new(),
            logs: BTreeMap::new(),
        }
    }

    fn turn(&mut self, id: u64) {
        let replica = self.replicas.get_mut(&id).unwrap();
        while replica.has_ready() {
            let ready = replica.ready().unwrap();
            for (class, message) in ready.messages {
                let last = message.entries.last().map(|entry| Index(entry.index));
                self.sent.extend(last.map(|last| (message.to, class, last)));
                self.wire.push(message);
            }
            self.unsynced.entry(id).or_default().extend(ready.number);
            let log = self.logs.entry(id).or_default();
            for entry in ready.entries {
                log.split_off(&entry.index);
                log.insert(entry.index, entry);
            }
            self.applied.entry(id).or_default().extend(ready.committed);
            for CatchUpRead { from, to, .. } in ready.catch_up_reads {
                let read = log.range(from..to).map(|(_, entry)| entry.clone()).take(4);
                replica.fetched(from, None, read.collect(), CATCH_UP_MESSAGES_IN_FLIGHT);
            }
        }
    }

    fn sync(&mut self, id: u64) {
        for number in std::mem::take(self.unsynced.entry(id).or_default()) {
            self.replicas.get_mut(&id).unwrap().persisted(number);
        }
        self.turn(id);
    }

    fn deliver(&mut self) {
        for message in std::mem::take(&mut self.wire) {
            if let Some(replica) = self.replicas.get_mut(&message.to) {
                replica.step(message.clone()).unwrap();
                self.turn(message.to);
            }
        }
    }

    fn settle(&mut self) {
        let ids: Vec<u64> = self.replicas.keys().copied().collect();
        for _ in 0..20 {
            for id in &ids {
                self.turn(*id);
                self.sync(*id);
            }
            self.deliver();
        }
    }

    fn tick(&mut self, times: usize) {
        for _ in 0..times {
            for replica in self.replicas.values_mut() {
                replica.tick();
            }
            self.settle();
        }
    }

    fn leader(&self) -> u64 {
        *self.replicas.iter().find(|(_, replica)| replica.is_ready_leader()).expect("a leader").0
    }
}

fn batch(count: u32) -> Proposal {
    Proposal { kind: Kind::Batch, count, max_timestamp: 7, payload: Bytes::from(vec![1; 64]) }
}

#[test]
fn one_voter_commits_when_its_own_disk_has_synced_and_not_before() {
    let mut group = Group::new(1);
    group.replicas.get_mut(&1).unwrap().campaign_if_alone().unwrap();
    group.turn(1);
    assert!(!group.replicas[&1].is_ready_leader(), "the vote is not durable yet");
    group.settle();
    let replica = group.replicas.get_mut(&1).unwrap();
    let proposed = [3, 2].map(|count| replica.propose(batch(count), 50).unwrap());
    let proposed = proposed.map(|entry| (entry.index, entry.base_offset, entry.append_time));
    assert_eq!(proposed, [(Index(12), Offset(0), 50), (Index(13), Offset(3), 50)]);
    group.turn(1);
    assert_eq!(group.replicas[&1].commit(), Index(11), "nothing is committed before the sync");
    group.sync(1);
    assert_eq!(group.replicas[&1].commit(), Index(13));
    assert_eq!(group.replicas[&1].offset_after(Index(13)), Offset(5));
    let kinds: Vec<Kind> = group.applied[&1].iter().map(|entry| entry.kind).collect();
    assert_eq!(kinds, [Kind::Noop, Kind::Batch, Kind::Batch]);
}

#[test]
fn three_voters_agree_on_entries_offsets_and_times() {
    let mut group = Group::new(3);
    group.tick(40);
    let leader = group.leader();
    for round in 0..5 {
        group.replicas.get_mut(&leader).unwrap().propose(batch(1 + round), 100 - i64::from(round)).unwrap();
        group.settle();
    }
    group.tick(5);
    let log = &group.logs[&leader];
    assert_eq!(log.len(), 6);
    assert!(
        log.values().all(|entry| entry.append_time == 100 || entry.kind == Kind::Noop),
        "time never goes back"
    );
    for other in group.logs.values() {
        assert_eq!(other, log);
    }
    let has_synced = |id: &&u64| group.replicas[&leader].has_synced(ReplicaId(**id), Index(16));
    assert_eq!(group.replicas.keys().filter(has_synced).count(), 3);
}

#[test]
fn an_append_answer_waits_for_the_sync() {
    let mut group = Group::new(3);
    group.tick(40);
    let leader = group.leader();
    let followers: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    group.replicas.get_mut(&leader).unwrap().propose(batch(1), 1).unwrap();
    group.turn(leader);
    group.deliver();
    group.deliver();
    assert_eq!(group.replicas[&leader].commit(), Index(11), "followers have it written, not synced");
    group.sync(followers[0]);
    group.deliver();
    assert_eq!(
        group.replicas[&leader].commit(),
        Index(11),
        "one follower and no disk of the leader's is no majority"
    );
    group.sync(followers[1]);
    group.deliver();
    assert_eq!(group.replicas[&leader].commit(), Index(12), "two followers are one");
    let has_synced = group.replicas[&leader].has_synced(ReplicaId(leader), Index(12));
    assert!(!has_synced, "a receipt names the leader only after its own sync");
}

#[test]
fn a_vote_leaves_after_its_sync() {
    let mut group = Group::new(3);
    // It asks for pre-votes, gets them, and then asks for votes.
    for _ in 0..19 {
        group.replicas.get_mut(&1).unwrap().tick();
        group.turn(1);
        group.deliver();
        group.deliver();
    }
    let asked = |group: &Group| group.wire.iter().any(|m| m.r#type == MessageType::MsgRequestVote as i32);
    assert!(!asked(&group), "the candidate's own vote is not durable");
    group.sync(1);
    assert!(asked(&group));
    group.deliver();
    assert!(group.wire.is_empty(), "votes given are not durable");
    group.sync(2);
    assert!(group.wire.iter().any(|m| m.r#type == MessageType::MsgRequestVoteResponse as i32));
}

#[test]
fn a_deposed_leaders_suffix_is_cut_with_its_offsets() {
    let mut group = Group::new(3);
    group.tick(40);
    let old = group.leader();
    for _ in 0..2 {
        group.replicas.get_mut(&old).unwrap().propose(batch(4), 9).unwrap();
    }
    group.turn(old);
    group.wire.clear();
    let isolated = group.replicas.remove(&old).unwrap();
    group.tick(60);
    let new = group.leader();
    group.replicas.get_mut(&new).unwrap().propose(batch(1), 10).unwrap();
    group.settle();
    group.replicas.insert(old, isolated);
    group.tick(10);
    assert_eq!(group.logs[&old], group.logs[&new]);
    let last = group.logs[&old].values().last().unwrap();
    assert_eq!((last.base_offset, last.count), (Offset(0), 1), "offsets of the cut entries are given again");
}

#[test]
fn a_follower_stops_at_an_entry_it_does_not_understand() {
    let mut group = Group::new(3);
    group.tick(40);
    let leader = group.leader();
    let follower = (1..=3).find(|id| *id != leader).unwrap();
    group.replicas.get_mut(&leader).unwrap().propose(batch(1), 1).unwrap();
    group.turn(leader);
    let mut append = group.wire.iter().find(|m| m.to == follower).unwrap().clone();
    append.entries[0].context = Bytes::from_static(b"from another version");
    let replica = group.replicas.get_mut(&follower).unwrap();
    replica.step(append).unwrap();
    let error = replica.ready().unwrap_err();
    assert!(error.contains("does not know"), "{error}");
}

#[test]
fn a_follower_whose_log_differs_stops_before_it_takes_an_entry() {
    let mut group = Group::new(3);
    group.tick(40);
    let leader = group.leader();
    let follower = (1..=3).find(|id| *id != leader).unwrap();
    let chains: Vec<Option<u32>> = (0..3)
        .map(|count| {
            group.replicas.get_mut(&leader).unwrap().propose(batch(1 + count), 1).unwrap();
            group.turn(leader);
            let append =
                group.wire.iter().find(|m| m.to == follower && !m.entries.is_empty()).unwrap().clone();
            group.settle();
            append.prev
        })
        .collect();
    let mut chain = 7;
    let expected = group.logs[&leader].values().map(|entry| {
        chain = caudal_broker_log::chain_of(entry, chain);
        Some(chain)
    });
    assert_eq!(chains, expected.take(3).collect::<Vec<_>>(), "of the first entry and of two batches");
    group.replicas.get_mut(&leader).unwrap().propose(batch(4), 1).unwrap();
    group.turn(leader);
    let append = group.wire.iter().find(|m| m.to == follower).unwrap().clone();
    let replica = group.replicas.get_mut(&follower).unwrap();
    let lied = |change: fn(&mut peer::Message)| {
        let mut message = append.clone();
        message.prev = message.prev.map(|prev| prev ^ 1);
        change(&mut message);
        message
    };
    let before = replica.last_index();
    // There is nothing to compare with, or the sender is not the leader.
    replica.step(lied(|message| message.prev = None)).unwrap();
    replica.step(lied(|message| message.term -= 1)).unwrap();
    replica.step(lied(|message| message.index += 40)).unwrap();
    replica.step(lied(|message| message.r#type = MessageType::MsgHeartbeat as i32)).unwrap();
    assert_eq!(replica.last_index(), before);
    let why = replica.step(lied(|_| {})).unwrap_err();
    assert!(why.contains("differs from its leader's") && why.contains("entry 14 of term"), "{why}");

    // Raft could never replace the last committed entry. It does not compare the terms of earlier ones.
    let why = replica.step(lied(|message| message.log_term -= 1)).unwrap_err();
    assert!(why.contains("the committed entry 14 has the term"), "{why}");
    replica.step(lied(|message| (message.index, message.log_term) = (13, message.log_term - 1))).unwrap();
    assert_eq!(replica.last_index(), before);
}

#[test]
fn a_follower_that_lacks_nothing_compares_its_log_when_asked() {
    let mut group = Group::new(3);
    group.tick(40);
    let leader = group.leader();
    let last = group.replicas.get_mut(&leader).unwrap().propose(batch(1), 1).unwrap().index;
    group.settle();
    assert!(group.wire.is_empty());
    group.replicas.get_mut(&leader).unwrap().ask_to_compare();
    group.turn(leader);
    let appends = std::mem::take(&mut group.wire);
    assert_eq!(appends.len(), 2);
    for mut append in appends {
        assert_eq!((append.entries.len(), Index(append.index)), (0, last));
        let follower = group.replicas.get_mut(&append.to).unwrap();
        follower.step(append.clone()).unwrap();
        append.prev = append.prev.map(|prev| prev ^ 1);
        assert!(follower.step(append).unwrap_err().contains("differs from its leader's"));
    }
}

#[test]
fn a_follower_fed_from_the_disk_is_told_the_chain_value_before() {
    let mut group = Group::new(3);
    group.tick(40);
    let leader = group.leader();
    let follower = (1..=3).find(|id| *id != leader).unwrap();
    let replica = group.replicas.get_mut(&leader).unwrap();
    let entry = replica.propose(batch(1), 1).unwrap();
    let store = replica.raw_mut().mut_store();
    store.fetched(Index(40), Some(99), Vec::new());
    assert_eq!(store.chain(Index(39), entry.term), None, "nothing was read");
    store.fetched(Index(11), Some(99), vec![Entry { index: Index(11), ..entry.clone() }]);
    assert_eq!(store.chain(Index(10), FOUNDING_TERM), Some(99), "settled, and not the last one that is");
    assert_eq!(store.chain(Index(10), entry.term), None, "another entry");
    store.forget_chains();
    assert_eq!(store.chain(Index(10), FOUNDING_TERM), None);
    assert!(group.replicas[&follower].commit() > Index(10));
}

#[test]
fn a_follower_that_lags_is_fed_apart_from_those_in_step_and_in_order() {
    let mut group = Group::new(3);
    group.tick(40);
    let leader = group.leader();
    let others: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    let (lags, in_step) = (others[0], others[1]);
    let absent = group.replicas.remove(&lags).unwrap();
    let propose = |group: &mut Group, bytes| {
        let payload = Bytes::from(vec![1; bytes]);
        group.replicas.get_mut(&leader).unwrap().propose(Proposal { payload, ..batch(1) }, 1).unwrap();
    };
    for _ in 0..60 {
        propose(&mut group, RECENT_ENTRIES_BYTES / 4);
        group.settle();
    }
    group.replicas.insert(lags, absent);
    group.sent.clear();
    // Bulk messages take three hops, all others one. A follower that changes its class too early gets messages out of order.
    let (mut slow, mut most, mut refused) = (Vec::new(), 0, 0);
    for hop in 0..400 {
        // Producers go on, faster than answers return.
        propose(&mut group, RECENT_ENTRIES_BYTES / 64);
        if hop % 10 == 0 {
            group.replicas.get_mut(&leader).unwrap().tick();
        }
        for id in 1..=3 {
            group.turn(id);
            group.sync(id);
        }
        let from_disk: Vec<Index> =
            group.sent.iter().filter(|sent| sent.1 == peer::Class::Bulk).map(|sent| sent.2).collect();
        let is_from_disk =
            |m: &peer::Message| m.entries.last().is_some_and(|last| from_disk.contains(&Index(last.index)));
        let (late, soon): (Vec<_>, Vec<_>) =
            std::mem::take(&mut group.wire).into_iter().partition(|m| m.to == lags && is_from_disk(m));
        slow.extend(late.into_iter().map(|message| (hop + 2, message)));
        most = most.max(slow.len());
        let due = slow.partition_point(|(at, _)| *at <= hop);
        group.wire = slow.drain(..due).map(|(_, message)| message).chain(soon).collect();
        // Before it has accepted the first one, it still refuses messages from when the leader did not know its position.
        let is_from_disk =
            from_disk.first().is_some_and(|first| group.replicas[&leader].matched(ReplicaId(lags)) >= *first);
        refused += group.wire.iter().filter(|m| m.from == lags && m.reject && is_from_disk).count();
        group.deliver();
    }
    assert_eq!(refused, 0, "one message overtook another");
    let classes = |to| group.sent.iter().filter(move |sent| sent.0 == to).map(|(_, class, _)| *class);
    assert!(classes(in_step).all(|class| class == peer::Class::Appends));
    assert!(classes(lags).filter(|class| *class == peer::Class::Bulk).count() >= 4);
    assert_eq!(classes(lags).next_back(), Some(peer::Class::Appends), "it is in step again");
    let window = CATCH_UP_MESSAGES_IN_FLIGHT;
    assert!((window..=window + 1).contains(&most), "{most} at once: the window, and one after a heartbeat");
    group.settle();
    assert_eq!(group.logs[&lags], group.logs[&leader]);
}

#[test]
fn a_replica_that_holds_back_votes_and_does_not_stand_for_election() {
    let mut group = Group::new(3);
    let hold = |group: &mut Group, on| {
        group.replicas.get_mut(&1).unwrap().set_candidacy(if on {
            Candidacy::Never
        } else {
            Candidacy::Normal
        })
    };
    hold(&mut group, true);
    for _ in 0..5 * ELECTION_TICKS {
        group.replicas.get_mut(&1).unwrap().tick();
        group.turn(1);
    }
    assert!(group.wire.is_empty(), "it asks for no vote");
    group.replicas.get_mut(&1).unwrap().campaign();
    group.turn(1);
    assert!(group.wire.is_empty(), "nor when it is told to");
    let silent = group.replicas.remove(&3).unwrap();
    group.tick(40);
    assert_eq!(group.leader(), 2, "by the vote of the one that holds back");
    group.replicas.insert(3, silent);
    group.tick(10);
    assert!(group.replicas.get_mut(&2).unwrap().transfer_to(ReplicaId(1)));
    group.tick(40);
    assert_eq!(group.leader(), 2, "it takes no leadership");
    hold(&mut group, false);
    assert!(group.replicas.get_mut(&2).unwrap().transfer_to(ReplicaId(1)));
    group.settle();
    assert_eq!(group.leader(), 1);
}

#[test]
fn a_leader_with_a_slow_disk_commits_before_it_hands_over_but_does_not_wait_for_ever() {
    for does_sync in [true, false] {
        let mut group = Group::new(3);
        group.tick(40);
        let leader = group.leader();
        let successor = leader % 3 + 1;
        let replica = group.replicas.get_mut(&leader).unwrap();
        let index = replica.propose(batch(1), 50).unwrap().index;
        assert!(replica.transfer_to(ReplicaId(successor)));

        // Only the successor syncs.
        group.turn(leader);
        for _ in 0..10 {
            group.deliver();
            group.sync(successor);
        }
        assert!(group.replicas[&leader].is_leader() && group.replicas[&leader].commit() < index);

        if does_sync {
            group.sync(leader);
            assert_eq!(group.replicas[&leader].commit(), index);
        } else {
            for _ in 0..crate::limits::HAND_OVER_COMMIT_TICKS {
                group.replicas.get_mut(&leader).unwrap().tick();
                group.turn(leader);
            }
        }
        assert!(!group.replicas[&leader].is_handover_delayed);
        group.settle();
        assert_eq!(group.leader(), successor);
    }
}

#[test]
fn a_follower_that_answers_is_active_at_every_moment() {
    let mut group = Group::new(3);
    group.tick(40);
    let leader = group.leader();
    for _ in 0..3 * ELECTION_TICKS {
        // Asked before the answers to the next heartbeat are back.
        group.replicas.get_mut(&leader).unwrap().tick();
        assert!(group.replicas[&leader].followers().iter().all(|follower| follower.active));
        group.settle();
    }
    let silent = (1..=3).find(|id| *id != leader).unwrap();
    group.replicas.remove(&silent);
    group.tick(3 * ELECTION_TICKS);
    let active = |id: u64| {
        let followers = group.replicas[&leader].followers();
        followers.iter().any(|follower| follower.replica == ReplicaId(id) && follower.active)
    };
    assert_eq!((1..=3).filter(|id| active(*id)).count(), 1, "one answers and one is silent");
}

/// Makes the leader change the voters, and every replica apply that.
fn change(group: &mut Group, change: &crate::consensus::Change) {
    let leader = group.leader();
    assert!(group.replicas.get_mut(&leader).unwrap().propose_change(change));
    group.settle();
    group.tick(1);
    apply_changes(group);
}

fn apply_changes(group: &mut Group) {
    for (id, applied) in &mut group.applied {
        let Some(replica) = group.replicas.get_mut(id) else { continue };
        for entry in std::mem::take(applied) {
            if matches!(entry.kind, Kind::ConfChange | Kind::ConfChangeV2) {
                replica.apply_conf_change(&entry).unwrap();
            }
        }
    }
}

#[test]
fn a_leader_that_is_removed_leads_no_longer() {
    let mut group = Group::new(3);
    group.tick(40);
    let (old, id) = (group.leader(), (1..=3).find(|id| *id != group.leader()).unwrap());
    let removal = crate::consensus::Change { removed: vec![ReplicaId(id)], ..Default::default() };
    // The old leader removes it, and it becomes leader before that is committed.
    group.replicas.get_mut(&old).unwrap().propose_change(&removal);
    group.turn(old);
    group.sync(old);
    group.deliver();
    group.sync(id);
    group.wire.clear();
    let deposed = group.replicas.remove(&old).unwrap();
    group.tick(60);
    group.replicas.insert(old, deposed);
    group.settle();
    apply_changes(&mut group);
    assert!(!group.replicas[&id].is_leader(), "it removed itself by committing what it inherited");
    group.replicas.get_mut(&id).unwrap().persisted(u64::MAX);
    group.tick(40);
    assert!(group.leader() != id);
}

#[test]
fn the_end_of_a_joint_configuration_may_come_twice() {
    let mut group = Group::new(3);
    group.tick(40);
    let leader = group.leader();
    let others: Vec<ReplicaId> = (1..=3).filter(|id| *id != leader).map(ReplicaId).collect();
    // Both become learners at once, through a joint configuration. The watch ends that, as Raft does.
    change(&mut group, &crate::consensus::Change { learners: others, ..Default::default() });
    for _ in 0..4 {
        group.replicas.get_mut(&leader).unwrap().leave_joint();
        group.settle();
        group.tick(1);
        apply_changes(&mut group);
    }
    let voters = group.replicas[&leader].voters();
    assert_eq!((&voters.voters[..], &voters.voters_outgoing[..]), (&[leader][..], &[][..]));
}

#[test]
fn a_follower_does_not_date_a_no_op_by_a_damaged_entry() {
    let ids = [1, 2, 3];
    let intact = EntryEnd { append_time: 500, chain: Some(7), ..EntryEnd::default() };
    let damaged = EntryEnd { append_time: 0, chain: None, ..intact };
    let mut group = Group::new(3);
    for (id, end) in [(1, intact), (2, intact), (3, damaged)] {
        let start = RaftStart { entry_ends: vec![end], ..raft_start(id, &ids) };
        group.replicas.insert(id, Replica::new(start, id).unwrap());
    }
    // The damaged replica is needed for the majority.
    group.replicas.remove(&2);

    group.replicas.get_mut(&1).unwrap().raw.campaign().unwrap();
    group.tick(ELECTION_TICKS / 2);

    assert_eq!(group.leader(), 1);
    assert_eq!(group.logs[&1][&FIRST_INDEX].append_time, 500);
    assert_eq!(group.logs[&3], group.logs[&1]);
}
