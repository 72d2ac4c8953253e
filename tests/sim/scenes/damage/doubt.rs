//! A replica starts with damage, and cannot tell whether that includes the end of its log.

use super::scene::{PARTITION, Part, Scene};
use super::*;

#[test]
fn a_damaged_replica_does_not_vote_away_the_records_that_its_tail_has_lost() {
    // Without the stored doubt, a restart after the repair would find an intact log.
    for restarts in [false, true] {
        let mut scene = Scene::new();
        let [intact, damaged, behind] = scene.hosts;
        let mut receipts = scene.write_old(2);
        scene.kill(behind);
        receipts.extend(scene.write(2));
        scene.kill(intact);
        scene.kill(damaged);
        let meta = MetaLog::peek(&*scene.world.hosts[damaged].fs, Path::new("/data")).expect("a meta log");
        assert!(meta[&scene.partition].durable_index < receipts[3].index.0);
        scene.damage(damaged, receipts[0].index, Part::Payload);
        scene.damage(damaged, receipts[3].index, Part::Payload);

        scene.world.start(damaged);
        scene.world.start(behind);
        scene.world.pulses(60);
        assert!(scene.has(damaged, &receipts[0]), "the repair needs no leader");
        if restarts {
            scene.world.crash(damaged);
            scene.world.start(damaged);
        }
        scene.world.pulses(100);
        assert_eq!(scene.world.leader(scene.partition), None);
        assert!(scene.health(damaged).contains("cannot vote"), "{}", scene.health(damaged));

        scene.world.start(intact);
        scene.world.pulses(60);
        scene.assert_repaired(&receipts);
    }
}

#[test]
fn a_bad_sector_that_begins_in_the_last_durable_entry_makes_the_tail_doubtful() {
    let mut scene = Scene::new();
    let [intact, damaged, behind] = scene.hosts;
    let mut receipts = scene.write_old(1);
    // The durable mark follows this batch, and then waits for a second.
    let batch =
        Writer::new(99, PARTITION, false, Acks::All).make(vec![0], scene.world.now.wall_ms, 600).batch;
    receipts.push(scene.world.answer_to(scene.partition, &batch).expect("a receipt"));
    scene.kill(behind);
    receipts.extend(scene.write(1));
    scene.kill(intact);
    scene.kill(damaged);
    assert!(scene.zero_from_last_sector_of(damaged, receipts[1].index));

    scene.world.start(damaged);
    scene.world.start(behind);
    scene.world.pulses(100);
    assert!(scene.has(damaged, &receipts[1]));
    assert_eq!(scene.world.leader(scene.partition), None);
    scene.world.start(intact);
    scene.world.pulses(60);
    scene.assert_repaired(&receipts);
}

#[test]
fn damaged_replicas_with_torn_tails_elect_a_leader_after_a_power_failure() {
    for count in 1..=3 {
        let mut scene = Scene::new();
        let receipts = scene.write_old(4);
        for at in scene.hosts {
            scene.kill(at);
            scene.tear(at, receipts[3].index);
        }
        for (at, receipt) in scene.hosts.into_iter().zip(&receipts).take(count) {
            scene.damage(at, receipt.index, Part::Header);
        }
        scene.hosts.into_iter().for_each(|at| scene.world.start(at));
        scene.world.pulses(100);
        scene.assert_repaired(&receipts);
    }
}

#[test]
fn a_damaged_replica_with_a_certain_tail_needs_only_one_other() {
    let mut scene = Scene::new();
    let [damaged, intact, _] = scene.hosts;
    let receipts = scene.write_old(2);
    scene.hosts.into_iter().for_each(|at| scene.kill(at));
    scene.damage(damaged, receipts[0].index, Part::Header);
    scene.world.start(damaged);
    scene.world.start(intact);
    scene.world.pulses(80);
    scene.assert_repaired(&receipts);
}

#[test]
fn the_leader_of_an_idle_partition_ends_the_doubt_before_the_next_failover() {
    let mut scene = Scene::new();
    let [leader, damaged, _] = scene.hosts;
    let receipts = scene.write_old(2);
    scene.kill(damaged);
    scene.tear(damaged, receipts[1].index);
    scene.damage(damaged, receipts[0].index, Part::Payload);
    scene.world.start(damaged);
    scene.world.pulses(60);
    scene.kill(leader);
    scene.world.pulses(40);
    scene.assert_repaired(&receipts);
}
