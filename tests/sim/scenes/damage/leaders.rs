//! A leader finds damage in entries that a follower needs, in a segment that has uncommitted entries.

use super::scene::{Part, Scene};
use super::*;

#[test]
fn a_new_leader_that_cannot_commit_without_a_repair_leaves_raft_for_it() {
    let mut scene = Scene::new();
    let [damaged, stopped, behind] = scene.hosts;
    let mut receipts = scene.write_old(1);
    scene.kill(behind);
    receipts.extend(scene.write_old(1));
    scene.kill(stopped);
    scene.kill(damaged);
    scene.world.start(damaged);
    // The entry that the follower needs can be found only through this header.
    scene.damage(damaged, receipts[0].index, Part::Header);
    scene.world.start(behind);
    scene.world.pulses(120);
    scene.assert_repaired(&receipts);
}

#[test]
fn a_ready_leader_hands_over_to_a_follower_that_has_its_damaged_entry() {
    // This seed has five replicas.
    let mut world = World::new(5, 5);
    world.found();
    world.network.faulty = false;
    world.pulses(30);
    let mut scene = Scene::with_world(world);
    let behind: Vec<usize> = (0..5).filter(|at| !scene.hosts.contains(at)).collect();
    behind.iter().for_each(|at| scene.kill(*at));
    let receipts = scene.write_old(1);
    // Only the first leader has the entry in memory.
    let [stopped, damaged, intact] = scene.hosts;
    scene.world.elect(damaged, scene.partition);
    scene.kill(stopped);
    scene.world.hand_over(damaged, scene.partition, Acks::All);
    scene.world.pulses(1);
    scene.damage(damaged, receipts[0].index, Part::Payload);
    scene.world.start(behind[0]);
    scene.world.pulses(100);
    assert_eq!(scene.world.leader(scene.partition), Some(intact));
    scene.assert_repaired(&receipts);
}

#[test]
fn a_ready_leader_keeps_serving_reads_if_no_other_replica_can_lead() {
    let mut scene = Scene::new();
    let [stopped, damaged, behind] = scene.hosts;
    scene.kill(behind);
    let receipts = scene.write_old(1);
    scene.world.elect(damaged, scene.partition);
    scene.kill(stopped);
    scene.world.hand_over(damaged, scene.partition, Acks::All);
    scene.damage(damaged, receipts[0].index, Part::Payload);
    scene.world.start(behind);
    scene.world.pulses(100);
    assert_eq!(scene.world.leader(scene.partition), Some(damaged));
    scene.world.start(stopped);
    scene.world.pulses(60);
    scene.assert_repaired(&receipts);
}

#[test]
fn a_ready_leader_that_cannot_commit_does_not_prevent_a_recovery() {
    let mut scene = Scene::new();
    let [lost, damaged, behind] = scene.hosts;
    scene.kill(behind);
    let receipts = scene.write_old(2);
    scene.world.elect(damaged, scene.partition);
    scene.kill(lost);
    scene.world.hand_over(damaged, scene.partition, Acks::All);
    scene.damage(damaged, receipts[0].index, Part::Payload);
    scene.world.start(behind);
    scene.world.detect_stopped_brokers();
    scene.world.pulses(200);
    assert_eq!(scene.world.leader(scene.partition), Some(damaged));
    assert!(scene.health(damaged).contains("caudal cluster recover"), "{}", scene.health(damaged));

    scene.recover().expect("a recovery");
    scene.world.pulses(100);
    assert_eq!(scene.readable(damaged, &receipts), [receipts[1].base_offset.0]);
    scene.write(1);
}
