//! A replica starts with damage on a disk that has no space for the repair.

use super::scene::{Scene, offsets};
use super::*;

/// Less than a segment, and enough for what an idle broker writes.
const FREE_BYTES: u64 = 200_000;

impl Scene {
    /// Restarts a broker with a flipped bit, and fills its disk before the repair.
    fn start_damaged_and_full(&mut self, at: usize, sequence: u64, free: u64) {
        self.kill(at);
        self.flip_bit(at, sequence);
        self.world.start(at);
        self.fill_disk(at, free);
    }

    fn assert_needs_space(&self, at: usize) {
        assert!(self.health(at).contains("the repair needs disk space"), "{}", self.health(at));
        assert!(!self.is_replaced(at));
    }
}

fn first_offset(segment: &[Receipt]) -> caudal_broker::ids::Offset {
    segment[0].base_offset
}

#[test]
fn a_trim_frees_space_on_a_quarantined_replica() {
    // The damage is among the trimmed records, or among the retained ones.
    for damaged_segment in [1, 3, 4] {
        let mut scene = Scene::new();
        let damaged = scene.hosts[1];
        let segments = scene.fill_segments(4);
        scene.start_damaged_and_full(damaged, damaged_segment, FREE_BYTES);
        scene.world.pulses(60);
        scene.assert_needs_space(damaged);

        scene.trim(first_offset(&segments[2]));
        scene.world.pulses(250);
        scene.assert_repaired(&segments[2..].concat());
    }
}

#[test]
fn a_log_whose_only_segment_is_trimmed_starts_again_without_free_space() {
    let mut scene = Scene::new();
    let damaged = scene.hosts[1];
    let segments = scene.fill_segments(0);
    scene.kill(damaged);
    scene.flip_bit(damaged, 1);
    scene.trim(first_offset(&segments[0]).plus(segments[0].len() as u32));
    let retained = scene.write_old(1);

    scene.world.start(damaged);
    scene.fill_disk(damaged, 0);
    scene.world.pulses(100);
    scene.assert_repaired(&retained);
}

#[test]
fn a_replica_whose_repair_keeps_failing_is_replaced_after_the_others_have_verified_their_logs() {
    let mut scene = Scene::new();
    let [leader, damaged, third] = scene.hosts;
    let segments = scene.fill_segments(2);
    // Nobody knows of this damage. Only the quarantined replica has the record intact.
    for at in [leader, third] {
        scene.flip_bit(at, 2);
    }
    scene.start_damaged_and_full(damaged, 1, FREE_BYTES);
    scene.world.pulses(500);
    scene.assert_needs_space(damaged);

    scene.world.pulses(500);
    assert!(scene.is_replaced(damaged));
    scene.world.hosts[damaged].fs.set_quota(None);
    scene.world.pulses(200);
    for at in scene.hosts {
        assert_eq!(scene.readable(at, &segments.concat()), offsets(&segments), "host {at}");
    }
}

#[test]
fn two_replicas_whose_repairs_fail_discard_nothing_and_ask_for_space() {
    let mut scene = Scene::new();
    let [_, second, third] = scene.hosts;
    let segments = scene.fill_segments(2);
    scene.start_damaged_and_full(second, 1, FREE_BYTES);
    scene.start_damaged_and_full(third, 2, FREE_BYTES);
    scene.world.pulses(900);
    scene.assert_needs_space(second);
    scene.assert_needs_space(third);

    for at in [second, third] {
        scene.world.hosts[at].fs.set_quota(None);
    }
    scene.world.pulses(200);
    scene.assert_repaired(&segments.concat());
}
