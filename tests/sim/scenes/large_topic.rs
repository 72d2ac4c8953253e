//! A topic with many partitions is made, replaced on one broker, and deleted.

use std::path::Path;

use caudal_broker::ids::TopicId;
use caudal_broker::limits::{JOBS_AT_ONCE, LOGS_MADE_AT_ONCE, STATUS_TICKS};
use caudal_broker::log::{Fs, paths};
use caudal_broker::node::balancer::limits::SLOTS;
use caudal_broker::state::{NewTopic, Request};
use caudal_harness::lying_fs::ROOT;

use super::*;
use crate::agreement::catalog;

fn topic() -> TopicId {
    TopicId::from_slice(&[7; 16]).expect("an id")
}

impl World {
    /// A broker alone that is asked for a topic.
    fn with_topic(partitions: i32, turns: usize) -> World {
        let mut world = World::new(7, 1);
        world.turns = turns;
        world.found();
        world.pulses(30);
        world.ask_for_topic(partitions);
        world
    }

    /// Asks for a topic with a replica on every broker.
    fn ask_for_topic(&mut self, partitions: i32) {
        let (name, configs) = ("many".to_owned(), Default::default());
        let new = NewTopic {
            id: topic(),
            name,
            partitions: Some(partitions),
            replicas: Some(self.hosts.len() as i32),
            chosen: vec![],
            configs,
        };
        let request = Request::CreateTopics { topics: vec![new], if_not_exists: false, validate_only: false };
        self.ask_control(Waiting::Scene, request);
    }
}

#[test]
fn a_large_topic_is_made_over_several_rounds_and_passes() {
    let partitions = 4 * LOGS_MADE_AT_ONCE as i32;
    let mut world = World::with_topic(partitions, 20);
    let led = |world: &World| {
        let ids = (0..partitions).map(|partition| PartitionId { topic: topic(), partition });
        ids.filter(|id| world.probe(0, *id).is_some_and(|probe| probe.ready)).count()
    };
    for _ in 0..100 {
        if led(&world) == partitions as usize {
            break;
        }
        world.pulse();
    }
    assert_eq!(led(&world), partitions as usize);
    let made = &world.hosts[0].broker.as_ref().expect("a broker").disk_work.made;
    assert!(made.iter().all(|logs| *logs <= LOGS_MADE_AT_ONCE), "{made:?}");
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}

#[test]
fn the_logs_of_a_large_topic_go_over_several_rounds() {
    const PARTITIONS_MANY: i32 = 80;
    let mut world = World::with_topic(PARTITIONS_MANY, usize::MAX);
    world.pulses(10);
    let request = Request::DeleteTopics { names: vec!["many".into()], validate_only: false };
    world.ask_control(Waiting::Scene, request);
    world.pulses(10);
    let removed = &world.hosts[0].broker.as_ref().expect("a broker").disk_work.removed;
    assert_eq!(removed.iter().sum::<usize>(), PARTITIONS_MANY as usize);
    assert!(removed.iter().all(|logs| *logs <= JOBS_AT_ONCE), "{removed:?}");
    let fs = &world.hosts[0].fs;
    assert!(!fs.exists(&paths::topic_dir(Path::new(ROOT), topic())).expect("the disk answers"));
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}

#[test]
fn many_lost_replicas_are_replaced_together_up_to_a_limit() {
    let (mut world, partitions) = (three(false), SLOTS as i32 + 6);
    world.ask_for_topic(partitions);
    world.pulses(50);
    world.crash_as(2, Crash::ProcessDies);
    world.hosts[2].fs.remove_dir_all(&paths::topic_dir(Path::new(ROOT), topic())).expect("a disk that works");
    world.start(2);
    let mut most = 0;
    // Leaders tell their status twice for the two parts, and each move takes some seconds.
    for _ in 0..5 * STATUS_TICKS {
        world.pulse();
        // A move frees its slot once the new replica votes.
        let Some(catalog) = catalog(&world.hosts) else { continue };
        let votes = |id| Some(world.hosts[2].broker.as_ref()?.voters(id)?.has(world.probe(2, id)?.replica.0));
        most = most.max(catalog.moving().filter(|id| votes(*id) != Some(true)).count());
    }
    assert!((SLOTS / 2..=SLOTS).contains(&(most as u64)), "{most} at a time");
    assert_eq!(catalog(&world.hosts).expect("a catalog").moving().count(), 0);
    let ids = (0..partitions).map(|partition| PartitionId { topic: topic(), partition });
    assert_eq!(ids.filter(|id| world.probe(2, *id).is_none()).count(), 0, "all take part again");
    let wrong = std::mem::take(&mut world.wrong);
    assert!(wrong.iter().all(|why| why.contains("log is lost")), "{wrong:?}");
}
