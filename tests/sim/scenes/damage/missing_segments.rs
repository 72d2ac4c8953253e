//! An operator deletes the oldest segment files, as on a full disk of Kafka.

use std::cell::Cell;
use std::rc::Rc;

use super::scene::{Scene, offsets};
use super::*;

#[test]
fn a_partition_whose_oldest_segment_is_deleted_everywhere_serves_the_rest() {
    let mut scene = Scene::new();
    let segments = scene.fill_segments(2);
    for at in scene.hosts {
        scene.kill(at);
        scene.delete_segment(at, 1);
    }
    scene.hosts.into_iter().for_each(|at| scene.world.start(at));
    scene.world.pulses(100);
    // Retention runs meanwhile, and must not take the loss entries for old.
    scene.give_up();

    for at in scene.hosts {
        assert!(scene.health(at).contains("accept-loss"), "{}", scene.health(at));
        assert_eq!(scene.readable(at, &segments.concat()), offsets(&segments[1..]));
    }
    scene.write(1);
}

#[test]
fn a_repair_stays_with_the_replica_that_delivers() {
    for silent in [0, 2] {
        let mut scene = Scene::new();
        let segments = scene.fill_segments(4);
        let damaged = scene.hosts[1];
        scene.kill(damaged);
        (1..=4).for_each(|sequence| scene.delete_segment(damaged, sequence));

        let silent = scene.world.probe(scene.hosts[silent], scene.partition).expect("a replica").replica.0;
        let requests = Rc::new(Cell::new(0));
        let counter = Rc::clone(&requests);
        scene.world.network.drops = Box::new(move |letter| {
            let is_dropped = matches!(letter, Letter::Message(it) if it.wanted.is_some() && it.to == silent);
            counter.set(counter.get() + u32::from(is_dropped));
            is_dropped
        });
        scene.world.start(damaged);
        scene.world.pulses(200);

        scene.assert_repaired(&segments.concat());
        assert!(requests.get() <= 1, "the silent replica got {} requests", requests.get());
    }
}

#[test]
fn replicas_that_cannot_read_respond_but_count_as_neither_intact_nor_lacking() {
    let mut scene = Scene::new();
    let [damaged, second, third] = scene.hosts;
    let segments = scene.fill_segments(1);
    scene.hosts.into_iter().for_each(|at| scene.kill(at));
    scene.delete_segment(damaged, 1);

    let home = paths::partition_home(Path::new("/data"), scene.partition);
    for at in [second, third] {
        scene.world.hosts[at].fs.remove_dir_all(&home).expect("a log");
    }
    let responses = Rc::new(Cell::new(0));
    let counter = Rc::clone(&responses);
    scene.world.network.drops = Box::new(move |letter| {
        if let Letter::Message(message) = letter
            && let Some(response) = &message.repair
        {
            assert!(!response.intact && response.lack() == peer::Lack::Unspecified, "{response:?}");
            counter.set(counter.get() + 1);
        }
        false
    });
    scene.hosts.into_iter().for_each(|at| scene.world.start(at));
    scene.world.pulses(400);

    assert!(responses.get() >= 2);
    let health = scene.health(damaged);
    assert!(health.contains("cannot vote") && !health.contains("start the brokers"), "{health}");
    assert_eq!(scene.readable(damaged, &segments.concat()), offsets(&segments[1..]));
}

#[test]
fn a_replica_that_stopped_gracefully_votes_after_its_repair() {
    // After another start, it may have acknowledged entries that the durable mark does not cover.
    for crashes_later in [false, true] {
        let mut scene = Scene::new();
        let [_, damaged, down] = scene.hosts;
        let segments = scene.fill_segments(1);
        let leader = scene.hosts[0];
        scene.kill(down);
        scene.stop(damaged);
        if crashes_later {
            scene.world.start(damaged);
            scene.world.pulses(60);
            scene.kill(damaged);
        }
        // A leader that is still in office would end the doubt.
        scene.kill(leader);
        scene.delete_segment(damaged, 1);
        scene.world.start(leader);
        scene.world.start(damaged);
        scene.world.pulses(150);

        assert_eq!(scene.readable(damaged, &segments.concat()), offsets(&segments));
        assert_eq!(scene.world.leader(scene.partition).is_some(), !crashes_later);
    }
}
