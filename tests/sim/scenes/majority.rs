//! Brokers that are away, or lost their logs, while others need them for a majority.

use std::path::Path;

use super::*;
use crate::agreement::partitions;
use caudal_broker::ids::{NodeId, TopicId};
use caudal_broker::log::{Fs, OpenMode, paths};
use caudal_broker::node::{Input, LogEvent};
use caudal_broker::state::{NewTopic, Request};

impl World {
    /// Asks for a topic whose partitions have one replica each.
    pub(super) fn create_alone(&mut self, partitions: i32) -> Vec<PartitionId> {
        let topic = TopicId::from_slice(&[7; 16]).expect("an id");
        let (name, configs) = ("alone".to_owned(), Default::default());
        let new = NewTopic {
            id: topic,
            name,
            partitions: Some(partitions),
            replicas: Some(1),
            chosen: vec![],
            configs,
        };
        let request = Request::CreateTopics { topics: vec![new], if_not_exists: false, validate_only: false };
        self.ask_control(Waiting::Scene, request);
        (0..partitions).map(|partition| PartitionId { topic, partition }).collect()
    }

    /// Writes two segments and lets them go, so that who has none of it is behind the beginning of the log.
    fn outgrow(&mut self, partition: PartitionId) {
        let leader = self.leader(partition).expect("a leader");
        let before = self.probe(leader, partition).expect("a replica").last;
        self.write_segments(partition);
        self.let_go(partition);
        assert!(self.probe(leader, partition).expect("a replica").first > before.next());
    }

    /// A broker that waits for something tries again.
    pub(super) fn start_if_down(&mut self, at: usize) {
        if self.hosts[at].broker.is_none() {
            self.start(at);
        }
    }

    /// Asks for the replicas of a partition to be on these hosts and no others.
    pub(super) fn move_to(&mut self, partition: PartitionId, hosts: &[usize]) {
        let to: Vec<NodeId> = hosts.iter().map(|host| node(*host)).collect();
        let (topic, partition) = ("t".to_owned(), partition.partition);
        self.ask_control(
            Waiting::Scene,
            Request::MovePartition { topic, partition, to, rate: None, validate_only: false },
        );
    }
}

#[test]
fn a_new_leader_is_followed_by_one_that_must_begin_its_log_anew() {
    let mut world = three(false);
    let partition = partition_id(0);
    let leader = world.leader(partition).expect("a leader");
    let (behind, away) = ((leader + 1) % 3, (leader + 2) % 3);
    world.crash_as(behind, Crash::PowerDies);
    world.outgrow(partition);
    world.crash_as(away, Crash::PowerDies);
    world.crash_as(leader, Crash::PowerDies);
    // Nothing can be committed before the one that is behind has what was committed without it.
    world.start(leader);
    world.start(behind);
    world.pulses(100);
    assert!(world.is_acknowledged(partition), "two of three are a majority");
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}

#[test]
fn a_new_partition_does_not_wait_for_a_broker_that_is_away() {
    let mut world = three(false);
    let away = (world.leader(PartitionId::CONTROL).expect("a leader") + 1) % 3;
    world.crash_as(away, Crash::PowerDies);
    for other in (0..3).filter(|other| *other != away) {
        world.tell(other, &|| ShardInput::Machine(Input::PeerDown(node(away))));
    }
    let partitions = world.create_alone(6);
    world.pulses(30);
    for partition in partitions {
        assert!(world.leader(partition).is_some(), "{partition} has no leader");
    }
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}

#[test]
fn a_new_partition_gets_its_leader_where_votes_take_longer_than_a_tick() {
    let mut world = three(false);
    let topic = TopicId::from_slice(&[7; 16]).expect("an id");
    let (name, configs) = ("slow".to_owned(), Default::default());
    let new = NewTopic { id: topic, name, partitions: Some(1), replicas: Some(3), chosen: vec![], configs };
    let request = Request::CreateTopics { topics: vec![new], if_not_exists: false, validate_only: false };
    world.ask_control(Waiting::Scene, request);
    for _ in 0..60 {
        world.pulse_with(1);
    }
    assert!(world.leader(PartitionId { topic, partition: 0 }).is_some());
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}

#[test]
fn a_partition_that_is_moved_before_it_has_a_log_begins_and_moves() {
    let mut world = three(false);
    let away = (world.leader(PartitionId::CONTROL).expect("a leader") + 1) % 3;
    let to = (away + 1) % 3;
    // Room for a few records of its own, and for no new log.
    let fs = &world.hosts[away].fs;
    fs.set_quota(Some(fs.used() + 6 * 1024));
    let partitions = world.create_alone(3);
    world.pulses(5);
    let lacks_log = |id: &&PartitionId| world.leader(**id).is_none();
    let waiting = *partitions.iter().find(lacks_log).expect("one that has no room for its log");
    let (topic, partition) = ("alone".to_owned(), waiting.partition);
    let request =
        Request::MovePartition { topic, partition, to: vec![node(to)], rate: None, validate_only: false };
    world.ask_control(Waiting::Scene, request);
    // Until its catalog is written as a whole: it starts from there, and hears nothing of the creation.
    for _ in 0..4 {
        for on in [true, false] {
            world.ask_control(Waiting::Scene, Request::Drain { node: node(away), on });
            world.pulses(3);
        }
    }
    world.crash_as(away, Crash::PowerDies);
    world.hosts[away].fs.set_quota(None);
    world.start(away);
    world.pulses(100);
    assert_eq!(world.leader(waiting), Some(to));
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}

#[test]
fn who_is_to_stay_alone_is_waited_for_before_the_others_go() {
    let mut world = three(false);
    let partition = partition_id(0);
    let leader = world.leader(partition).expect("a leader");
    let away = (leader + 1) % 3;
    world.crash_as(away, Crash::PowerDies);
    world.pulses(30);
    world.move_to(partition, &[away]);
    world.pulses(100);
    assert!(world.is_acknowledged(partition), "two of three go on until the third is there");
    world.start(away);
    world.pulses(200);
    assert!(world.is_acknowledged(partition));
    assert_eq!(world.leader(partition), Some(away));
    assert_eq!(world.agreement.disagreement(&world.hosts), None);
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}

#[test]
fn a_voter_is_not_removed_while_the_remaining_ones_have_no_majority() {
    let mut world = World::new(7, 5);
    world.found();
    world.network.faulty = false;
    let partition = partition_id(0);
    world.move_to(partition, &[0, 1, 2, 3, 4]);
    world.pulses(200);
    let replicas = |world: &World| (0..5).filter(|at| world.probe(*at, partition).is_some()).count();
    assert_eq!(replicas(&world), 5);
    let leader = world.leader(partition).expect("a leader");
    let down = [(leader + 1) % 5, (leader + 2) % 5];
    down.iter().for_each(|at| world.crash_as(*at, Crash::PowerDies));
    world.pulses(30);
    world.move_to(partition, &[leader, down[0], down[1]]);
    world.pulses(100);
    assert!(world.is_acknowledged(partition), "the leaving replicas are still part of the majority");
    down.iter().for_each(|at| world.start(*at));
    world.pulses(200);
    assert!(world.is_acknowledged(partition));
    assert_eq!(replicas(&world), 3, "the move has finished");
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}

#[test]
fn a_sync_that_another_incarnation_of_a_replica_requested_acknowledges_nothing() {
    let mut world = three(false);
    let partition = partition_id(0);
    let leader = world.leader(partition).expect("a leader");
    let stalled = (leader + 1) % 3;
    world.crash_as((leader + 2) % 3, Crash::PowerDies);
    world.pulses(30);
    world.hosts[stalled].slow_until = u64::MAX;
    assert!(!world.is_acknowledged(partition));
    let synced = LogEvent::Persisted { incarnation: u64::MAX, ready: u64::MAX };
    world.input(stalled, partition, ShardInput::Machine(Input::Log(partition, synced)));
    world.pulses(3);
    assert!(receipt(&world.answers).is_none(), "only the leader has synced the record");
    world.hosts[stalled].slow_until = 0;
    world.pulses(3);
    assert!(receipt(&world.answers).is_some());
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}

#[test]
fn a_leader_that_hears_nobody_and_is_heard_is_followed_by_another_one_soon() {
    let mut world = three(false);
    let partition = partition_id(0);
    let deaf = world.leader(partition).expect("a leader");
    let others = [(deaf + 1) % 3, (deaf + 2) % 3];
    for other in others {
        world.network.cut(other, deaf, false);
        world.tell(deaf, &|| ShardInput::Machine(Input::PeerDown(node(other))));
    }
    let led =
        |world: &World| others.iter().any(|at| world.probe(*at, partition).is_some_and(|probe| probe.ready));
    let mut ticks = 0;
    while ticks < 60 && !led(&world) {
        world.pulse();
        ticks += 1;
    }
    assert!(ticks < 10, "{ticks} ticks without a leader: nobody waits for an election timeout");
    world.network.heal();
    for other in others {
        world.tell(deaf, &|| ShardInput::Machine(Input::PeerUp(node(other))));
    }
    world.pulses(30);
    assert!(world.is_acknowledged(partition));
    assert_eq!(world.agreement.disagreement(&world.hosts), None);
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}

#[test]
fn a_majority_by_number_does_not_go_on_without_what_one_of_it_forgot() {
    let mut world = three(false);
    let partition = partition_id(0);
    let leader = world.leader(partition).expect("a leader");
    let (behind, forgetful) = ((leader + 1) % 3, (leader + 2) % 3);
    let newest = world.newest_replica(forgetful);
    world.crash_as(behind, Crash::ProcessDies);
    assert!(world.is_acknowledged(partition), "two of three are a majority");
    let written = world.probe(leader, partition).expect("a replica").last;
    world.pulses(60);
    world.crash_as(forgetful, Crash::ProcessDies);
    world.crash_as(leader, Crash::ProcessDies);
    for path in [1, 2].map(|sequence| paths::meta_path(Path::new("/data"), sequence)) {
        let file = world.hosts[forgetful].fs.open(&path, OpenMode::ReadWrite).expect("it is there");
        file.set_len(900).and_then(|()| file.sync()).expect("it can be cut");
    }
    world.rotten = partitions().into_iter().map(|partition| (partition, (forgetful, newest))).collect();
    world.start(behind);
    for _ in 0..10 {
        world.start_if_down(forgetful);
        world.pulses(30);
        assert_eq!(world.leader(partition), None, "nobody there has what was acknowledged");
    }
    world.start(leader);
    for _ in 0..20 {
        world.start_if_down(forgetful);
        world.pulses(30);
    }
    let known = |at: usize| world.probe(at, partition).map(|probe| probe.last >= written);
    assert_eq!([leader, behind, forgetful].map(known), [Some(true); 3]);
    assert!(world.is_acknowledged(partition));
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}
