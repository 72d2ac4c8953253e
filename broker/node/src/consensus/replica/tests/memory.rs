//! What a replica keeps in memory.

use super::*;

#[test]
fn a_leader_keeps_applied_entries_in_memory_only_while_a_follower_lacks_them() {
    let mut group = Group::new(3);
    group.tick(40);
    let leader = group.leader();
    let append = |group: &mut Group| {
        let proposed = [(); 3].map(|()| {
            let index = group.replicas.get_mut(&leader).unwrap().propose(batch(1), 1).unwrap().index;
            group.settle();
            index
        });
        proposed[0]
    };
    let is_in_memory = |group: &Group, index| {
        let term = group.logs[&leader][&index].term;
        group.replicas[&leader].raw.store().chain(index, term).is_some()
    };
    let replicated = append(&mut group);
    assert!(!is_in_memory(&group, replicated));

    let follower = leader % 3 + 1;
    let absent = group.replicas.remove(&follower).unwrap();
    let missed = append(&mut group);
    assert!(is_in_memory(&group, missed) && is_in_memory(&group, missed.prev()));
    group.replicas.insert(follower, absent);
    group.tick(10);
    append(&mut group);
    assert!(!is_in_memory(&group, missed));
}

#[test]
fn a_burst_of_small_entries_leaves_no_large_buffers() {
    let mut group = Group::new(3);
    group.tick(40);
    let leader = group.leader();
    // The last entry tells the followers that the others are committed.
    for burst in [5_000, 1] {
        for _ in 0..burst {
            group.replicas.get_mut(&leader).unwrap().propose(batch(1), 1).unwrap();
        }
        group.settle();
    }
    for (id, replica) in &group.replicas {
        assert!(group.applied[id].len() > 5_000);
        assert!(replica.raw.store().capacity() < 500, "the store of {id}");
        assert!(replica.raw.raft.raft_log.unstable.entries.capacity() < 500, "Raft's entries of {id}");
    }
}
