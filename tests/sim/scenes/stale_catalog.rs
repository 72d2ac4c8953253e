//! A broker that starts with an outdated catalog deletes nothing that lives, and later everything that was deleted.

use std::path::Path;

use caudal_broker::ids::{Offset, TopicId};
use caudal_broker::limits::RETENTION_TICKS;
use caudal_broker::log::{Fs, paths};
use caudal_broker::state::{NewTopic, Request, TopicAlteration};
use caudal_harness::lying_fs::ROOT;

use super::*;

const NAME: &str = "single";

fn single() -> PartitionId {
    PartitionId { topic: TopicId::from_slice(&[7; 16]).expect("an id"), partition: 0 }
}

impl World {
    /// Three brokers, and a topic with one record and one replica. Also returns the broker that has it.
    fn with_single_replica(retention_ms: &str) -> (World, usize) {
        let mut world = three(false);
        let (id, name) = (single().topic, NAME.to_owned());
        let configs = [("retention.ms".to_owned(), retention_ms.to_owned())].into();
        let topics =
            vec![NewTopic { id, name, partitions: Some(1), replicas: Some(1), chosen: vec![], configs }];
        world.ask_control(
            Waiting::Scene,
            Request::CreateTopics { topics, if_not_exists: false, validate_only: false },
        );
        world.pulses(30);
        assert!(world.is_acknowledged(single()));
        let at = world.leader(single()).expect("a leader");
        (world, at)
    }

    fn set_retention(&mut self, ms: &str) {
        let set = [("retention.ms".to_owned(), ms.to_owned())].into();
        let topics = vec![TopicAlteration { name: NAME.into(), set, unset: Vec::new() }];
        self.ask_control(Waiting::Scene, Request::AlterTopics { topics, validate_only: false });
        self.pulses(20);
    }

    fn log_start_of_single(&self, at: usize) -> Offset {
        let view = &self.hosts[at].broker.as_ref().expect("a broker").views[&single()];
        view.published.as_ref().expect("a view").log_start
    }

    fn has_files_of(&self, at: usize, topic: TopicId) -> bool {
        self.hosts[at].fs.exists(&paths::topic_dir(Path::new(ROOT), topic)).expect("a disk that works")
    }

    fn stop_and_wait(&mut self, at: usize) {
        self.crash_as(at, Crash::ProcessDies);
        self.pulses(60);
    }
}

#[test]
fn retention_waits_for_the_newest_configuration_after_a_start() {
    let (mut world, at) = World::with_single_replica("15000");
    world.stop_and_wait(at);
    world.set_retention("-1");
    let others = || (0..3).filter(|other| *other != at);
    others().for_each(|other| world.crash_as(other, Crash::ProcessDies));
    world.start(at);
    world.pulses(3 * RETENTION_TICKS as usize);
    assert_eq!(world.leader(single()), Some(at));
    assert_eq!(world.log_start_of_single(at), Offset(0), "it cannot know the retention yet");
    others().for_each(|other| world.start(other));
    world.pulses(2 * RETENTION_TICKS as usize);
    assert_eq!(world.log_start_of_single(at), Offset(0));
    world.set_retention("15000");
    assert_eq!(world.log_start_of_single(at), Offset(1), "retention works again");
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}

#[test]
fn a_crash_right_after_a_catalog_snapshot_leaves_no_deleted_topic_behind() {
    let (mut world, at) = World::with_single_replica("-1");
    let first = |world: &World| world.probe(at, PartitionId::CONTROL).map(|probe| probe.first);
    let last = world.probe(at, PartitionId::CONTROL).expect("a replica").last;
    world.stop_and_wait(at);
    world.ask_control(
        Waiting::Scene,
        Request::DeleteTopics { names: vec![NAME.into()], validate_only: false },
    );
    world.outgrow_control();
    world.start(at);
    let is_installed = (0..400).any(|_| {
        world.pulse_with(1);
        first(&world) > Some(last.next())
    });
    assert!(is_installed);
    world.crash_as(at, Crash::ProcessDies);
    assert!(world.has_files_of(at, single().topic), "the crash came before the deletion");
    world.start(at);
    world.pulses(60);
    assert!(!world.has_files_of(at, single().topic));
    assert!(world.has_files_of(at, partition_id(0).topic));
    assert_eq!(world.agreement.disagreement(&world.hosts), None);
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}
