//! Partitions where nothing happens.

use super::*;
use caudal_broker::limits::{ELECTION_TICKS, FAST_TICKS, HEARTBEAT_TICKS};
use caudal_broker::node::Input;

impl World {
    /// How many pulses came and went before the one in which something happened.
    pub(super) fn pulses_until(&mut self, happened: impl Fn(&World) -> bool) -> usize {
        let waited = (0..100).find(|_| {
            self.pulse();
            happened(self)
        });
        waited.expect("nothing happened in ten seconds")
    }
}

#[test]
fn quiet_partitions_say_heartbeats_and_nothing_else() {
    let mut world = three(false);
    let partition = partition_id(0);
    let leader = world.leader(partition).expect("a leader");
    let now = world.now;
    let broker = world.hosts[leader].broker.as_mut().expect("a broker");
    // As many ticks as lie between two heartbeats.
    for _ in 0..HEARTBEAT_TICKS {
        broker.tick(now);
        for shard in 0..SHARDS as usize {
            broker.pass(now, shard).expect("a disk that works");
        }
    }
    let id = |message: &peer::Message| PartitionId::of_fields(&message.topic_id, message.partition);
    assert!(broker.letters.iter().all(|(_, message)| id(message) != Some(partition)));
    let beats = broker.beats.iter().filter(|(_, beat)| PartitionId::of_beat(beat) == partition);
    assert_eq!(beats.count(), 2, "one for each follower");
}

#[test]
fn partitions_at_rest_elect_nobody_until_their_leader_is_silent_and_then_in_time() {
    let mut world = three(false);
    let partition = partition_id(0);
    world.pulses(50);
    let leader = world.leader(partition).expect("a leader");
    let term = |world: &World, at| world.probe(at, partition).expect("a replica").term;
    let before = term(&world, leader);
    world.pulses(20 * ELECTION_TICKS);
    assert_eq!((world.leader(partition), term(&world, leader)), (Some(leader), before));
    // Nobody is told that its broker is down: only the partition's own clock is left.
    world.hosts[leader].paused = true;
    let others: Vec<usize> = (0..3).filter(|at| *at != leader).collect();
    let waited = world.pulses_until(|world| others.iter().any(|at| term(world, *at) > before));
    // The last heartbeat came up to HEARTBEAT_TICKS before the silence; the question whether one would be elected goes first.
    let in_time = ELECTION_TICKS - HEARTBEAT_TICKS - 1..=2 * ELECTION_TICKS + 2;
    assert!(in_time.contains(&waited), "after {waited} ticks");
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}

#[test]
fn who_has_just_heard_its_leader_does_not_stand_at_once_when_that_one_s_broker_is_down() {
    let mut world = three(false);
    let partition = partition_id(0);
    world.pulses(50);
    let leader = world.leader(partition).expect("a leader");
    let others: Vec<usize> = (0..3).filter(|at| *at != leader).collect();
    let term = |world: &World, at| world.probe(at, partition).expect("a replica").term;
    let before = term(&world, leader);
    world.hosts[leader].paused = true;
    // The last heartbeat was a few ticks ago: they count as they were, and only the next ones are fast.
    world.pulses(HEARTBEAT_TICKS - 1);
    for other in &others {
        world.tell(*other, &|| ShardInput::Machine(Input::PeerDown(node(leader))));
    }
    let waited = world.pulses_until(|world| others.iter().any(|at| term(world, *at) > before));
    assert!((1..=2 * ELECTION_TICKS / FAST_TICKS + 2).contains(&waited), "after {waited} ticks");
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}
