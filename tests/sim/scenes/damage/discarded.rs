//! The disk space of a replaced replica's files, and the last copies on replicas that a move removes.

use super::losses::scene_with_spare_broker;
use super::scene::{Part, Scene, offsets};
use super::*;

impl Scene {
    /// Restarts a broker without the end of its log, and with this much free space.
    fn start_shortened(&mut self, at: usize, last_segment: u64, free: u64) {
        self.kill(at);
        self.shorten_segment(at, last_segment, 100_000);
        self.world.note_damage(at, &[self.partition]);
        self.world.start(at);
        self.fill_disk(at, free);
    }

    /// A simulated disk frees the space of deleted files slowly.
    fn wait_for_replacement(&mut self, at: usize, segments: &[Vec<Receipt>]) {
        let last = segments.concat().pop().expect("a record");
        for _ in 0..30 {
            self.world.pulses(100);
            if self.is_replaced(at) && self.has(at, &last) && !self.has_discarded(at) {
                return;
            }
        }
    }

    fn has_discarded(&self, at: usize) -> bool {
        self.world.hosts[at].fs.exists(&paths::discarded_root(Path::new("/data"))).expect("a disk that works")
    }

    fn assert_complete(&self, at: usize, segments: &[Vec<Receipt>]) {
        assert_eq!(
            self.readable(at, &segments.concat()),
            offsets(segments),
            "host {at}: {}",
            self.health(at)
        );
        assert!(!self.has_discarded(at));
    }
}

#[test]
fn a_full_disk_deletes_a_discarded_log_after_the_others_have_verified_their_logs() {
    let mut scene = Scene::new();
    let [leader, replaced, third] = scene.hosts;
    let segments = scene.fill_segments(3);
    // Nobody knows of this damage, and the disk is full long before the copy reaches it.
    for at in [leader, third] {
        scene.flip_bit(at, 3);
    }

    scene.start_shortened(replaced, 4, 1_500_000);
    scene.wait_for_replacement(replaced, &segments);
    for at in scene.hosts {
        scene.assert_complete(at, &segments);
    }
}

#[test]
fn a_replacement_needs_no_space_for_a_second_log() {
    let mut scene = Scene::new();
    let [_, replaced, third] = scene.hosts;
    let segments = scene.fill_segments(8);
    // This replica cannot be repaired, so no majority can verify its logs for a full disk.
    scene.flip_bit(third, 1);
    scene.fill_disk(third, 200_000);
    scene.scrub(third);

    scene.start_shortened(replaced, 9, 7_000_000);
    scene.wait_for_replacement(replaced, &segments);
    scene.assert_complete(replaced, &segments);
}

#[test]
fn a_move_to_a_new_replica_fetches_the_last_copy_from_the_one_that_leaves() {
    let (mut scene, spare) = scene_with_spare_broker();
    let [leader, follower, leaving] = scene.hosts;
    let segments = scene.fill_segments(3);
    for at in [leader, follower] {
        scene.flip_bit(at, 1);
    }

    scene.world.move_to(scene.partition, &[leader, follower, spare]);
    scene.world.pulses(300);
    assert!(scene.is_replaced(leaving));
    for at in [leader, spare] {
        scene.assert_complete(at, &segments);
    }
    assert!(!scene.has_discarded(leaving));
}

#[test]
fn a_move_to_fewer_replicas_waits_for_a_stopped_broker_that_has_the_last_copy() {
    let mut scene = Scene::new();
    let [staying, second, stopped] = scene.hosts;
    let receipts = scene.write_old(3);
    scene.stop(stopped);
    for at in [staying, second] {
        assert!(scene.world.write_back(at));
        scene.damage(at, receipts[1].index, Part::Payload);
    }

    scene.world.move_to(scene.partition, &[staying]);
    scene.world.pulses(300);
    // As the only voter, it would tell consumers to skip the records, and the operator to give them up.
    let health = scene.health(staying);
    assert!(!health.contains("no other replica"), "{health}");

    scene.world.start(stopped);
    scene.world.pulses(300);
    assert!(scene.is_replaced(second) && scene.is_replaced(stopped));
    scene.assert_complete(staying, &[receipts]);
}
