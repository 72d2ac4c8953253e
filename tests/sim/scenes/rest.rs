//! Idle partitions on brokers with so many that they rest.

use super::*;
use caudal_broker::ids::TopicId;
use caudal_broker::limits::{ELECTION_TICKS, FAST_TICKS, HEARTBEAT_TICKS, REST_TICKS, SECOND_TICKS};
use caudal_broker::state::{NewTopic, Request};

const REST: usize = REST_TICKS as usize;

/// Three brokers whose first partition has just begun a rest: its leader, and the two others.
fn resting() -> (World, usize, [usize; 2]) {
    let mut world = World::new(7, 3);
    world.rests = true;
    world.found();
    world.network.faulty = false;
    world.pulses(2 * REST);
    assert!((0..REST).any(|_| world.watch(1, |_, _| {}).heartbeats > 0));
    let leader = world.leader(partition_id(0)).expect("a leader");
    (world, leader, [(leader + 1) % 3, (leader + 2) % 3])
}

/// What the replicas of the first partition have sent.
#[derive(Debug, Default, PartialEq)]
struct Sent {
    heartbeats: usize,
    messages: usize,
}

impl World {
    /// Lets time pass. `change` gets each heartbeat and answer with its receiver.
    fn watch(&mut self, pulses: usize, change: impl Fn(usize, &mut peer::Beat)) -> Sent {
        let (mut sent, first) = (Sent::default(), partition_id(0));
        for step in 0..4 * pulses {
            if step % 4 == 0 {
                self.pulse_with(0);
            }
            for at in 0..3 {
                let Some(broker) = &mut self.hosts[at].broker else { continue };
                (0..SHARDS as usize)
                    .for_each(|shard| broker.pass(self.now, shard).expect("a disk that works"));
                for (to, beat) in &mut broker.beats {
                    change(to.0 as usize - 1, beat);
                    sent.heartbeats += usize::from(!beat.answer && PartitionId::of_beat(beat) == first);
                }
                let of =
                    |message: &peer::Message| PartitionId::of_fields(&message.topic_id, message.partition);
                sent.messages +=
                    broker.letters.iter().filter(|(_, message)| of(message) == Some(first)).count();
                self.round_trip(at);
            }
            self.deliver();
        }
        sent
    }

    /// Two brokers stop hearing each other. If they `notice`, each takes the other for down.
    fn separate(&mut self, one: usize, other: usize, notice: bool) {
        self.network.cut(one, other, true);
        for (at, gone) in [(one, other), (other, one)].into_iter().filter(|_| notice) {
            self.tell(at, &|| ShardInput::Machine(Input::PeerDown(node(gone))));
        }
    }

    fn leads_first(&self, at: usize) -> bool {
        self.probe(at, partition_id(0)).is_some_and(|probe| probe.leads)
    }
}

#[test]
fn a_resting_partition_sends_few_heartbeats_and_takes_a_record_at_once() {
    let (mut world, leader, _) = resting();
    assert_eq!(world.watch(5 * REST, |_, _| {}), Sent { heartbeats: 2 * 5, messages: 0 });
    assert!(world.leads_first(leader) && world.is_acknowledged(partition_id(0)));
    world.pulses(2 * REST);
    assert_eq!(world.watch(REST, |_, _| {}), Sent { heartbeats: 2, messages: 0 }, "it rests again");
}

#[test]
fn a_follower_of_an_older_release_gets_every_heartbeat() {
    let (mut world, _, [old, _]) = resting();
    let older = |to, beat: &mut peer::Beat| beat.rest_ticks *= u32::from(to != old);
    assert_eq!(world.watch(REST, older).messages, 0);
    assert_eq!(
        world.watch(5 * REST, older),
        Sent { heartbeats: 2 * 5 * REST / HEARTBEAT_TICKS, messages: 0 }
    );
}

#[test]
fn a_broker_that_is_down_ends_the_rest_on_both_sides() {
    let (mut world, leader, followers) = resting();
    followers.into_iter().for_each(|follower| world.separate(leader, follower, true));
    let waited = world.pulses_until(|world| followers.iter().any(|at| world.leads_first(*at)));
    assert!(waited <= 2 * (2 * ELECTION_TICKS / FAST_TICKS + 1), "after {waited} ticks, with one split vote");
    world.pulses(2 * ELECTION_TICKS);
    assert!(!world.leads_first(leader));
}

#[test]
fn a_leader_that_falls_silent_unnoticed_is_replaced_after_the_rest() {
    let (mut world, leader, followers) = resting();
    followers.into_iter().for_each(|follower| world.separate(leader, follower, false));
    let waited = world.pulses_until(|world| followers.iter().any(|at| world.leads_first(*at)));
    assert!((REST..=REST + REST / 2 + 2 * ELECTION_TICKS + 2).contains(&waited), "after {waited} ticks");
}

#[test]
fn a_resting_leader_hands_over_at_once_when_its_broker_stops() {
    let (mut world, leader, followers) = resting();
    world.pulses(SECOND_TICKS as usize + 1);
    world.tell(leader, &|| ShardInput::Machine(Input::Stop));
    world.pulses(2);
    assert!(followers.iter().any(|at| world.leads_first(*at)));
}

#[test]
fn a_follower_that_is_cut_off_does_not_end_the_other_one_s_rest() {
    let (mut world, leader, [cut_off, _]) = resting();
    let term = world.probe(leader, partition_id(0)).map(|probe| probe.term);
    world.separate(leader, cut_off, true);
    world.pulses(3 * REST);
    assert_eq!(world.watch(5 * REST, |_, _| {}).heartbeats, 2 * 5, "the leader rests without it");
    assert_eq!(world.probe(leader, partition_id(0)).map(|probe| probe.term), term);
}

#[test]
fn a_follower_that_comes_back_does_not_wait_for_the_end_of_the_rest() {
    let (mut world, leader, [away, _]) = resting();
    world.separate(leader, away, true);
    assert!(world.is_acknowledged(partition_id(0)));
    world.pulses(3 * REST);
    assert!((0..REST).any(|_| world.watch(1, |_, _| {}).heartbeats > 0));
    world.network.heal();
    world.tell(away, &|| ShardInput::Machine(Input::PeerUp(node(leader))));
    world.tell(leader, &|| ShardInput::Machine(Input::PeerUp(node(away))));
    let last = |world: &World, at| world.probe(at, partition_id(0)).map(|probe| probe.last);
    let waited = world.pulses_until(|world| last(world, away) == last(world, leader));
    assert!(waited <= HEARTBEAT_TICKS, "after {waited} ticks");
}

#[test]
fn the_followers_of_a_new_partition_give_its_preferred_leader_the_time_of_a_rest() {
    let (mut world, ..) = resting();
    let control = world.leader(PartitionId::CONTROL).expect("a leader");
    let (slow, followers) = ((control + 1) % 3, [control, (control + 2) % 3]);
    followers.into_iter().for_each(|follower| world.separate(slow, follower, false));
    let new = PartitionId { topic: TopicId::from_slice(&[7; 16]).expect("an id"), partition: 0 };
    let (name, configs) = ("new".to_owned(), Default::default());
    let chosen = vec![[slow, followers[0], followers[1]].map(node).to_vec()];
    let topics = vec![NewTopic { id: new.topic, name, partitions: None, replicas: None, chosen, configs }];
    world.ask_control(
        Waiting::Scene,
        Request::CreateTopics { topics, if_not_exists: false, validate_only: false },
    );
    world.pulses_until(|world| world.probe(control, new).is_some());
    let waited = world.pulses_until(|world| world.leader(new).is_some());
    assert!(waited >= REST, "after {waited} ticks");
}
