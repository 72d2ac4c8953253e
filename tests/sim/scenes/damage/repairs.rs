//! Repairs for which no single replica has all the damaged entries.

use super::scene::{PARTITION, Part, Scene};
use super::*;

#[test]
fn a_retained_record_is_repaired_although_the_others_have_deleted_a_damaged_one() {
    for (restarts, is_one_down) in [(false, false), (true, false), (false, true), (true, true)] {
        let mut scene = Scene::new();
        let [damaged, second, third] = scene.hosts;
        let mut writer = Writer::new(99, PARTITION, true, Acks::All);
        let batch = writer.make(vec![0], scene.world.now.wall_ms, 0).batch;
        let trimmed = scene.world.answer_to(scene.partition, &batch).expect("a receipt");
        // A repair seals the active segment, so only the others can delete the trimmed record.
        for at in [second, third] {
            scene.damage(at, trimmed.index, Part::Payload);
            scene.scrub(at);
            scene.world.pulses(40);
        }
        let retained = scene.write(2);
        scene.trim(retained[0].base_offset);
        assert!(scene.has(damaged, &trimmed) && !scene.has(second, &trimmed) && !scene.has(third, &trimmed));

        if is_one_down {
            scene.kill(third);
        }
        if restarts {
            scene.kill(damaged);
        }
        scene.damage(damaged, trimmed.index, Part::Payload);
        scene.damage(damaged, retained[1].index, Part::Payload);
        if restarts {
            scene.world.start(damaged)
        } else {
            scene.scrub(damaged)
        }
        scene.world.pulses(100);
        scene.assert_repaired(&retained);

        // Only the file of earlier producers knows the trimmed batch now.
        scene.kill(damaged);
        scene.world.start(damaged);
        scene.world.pulses(40);
        scene.world.elect(damaged, scene.partition);
        assert!(scene.world.answer_to(scene.partition, &batch).expect("a receipt").duplicate);
    }
}

#[test]
fn a_damaged_log_that_ends_before_the_others_begin_starts_again() {
    let mut scene = Scene::new();
    let [leader, damaged, _] = scene.hosts;
    let trimmed = scene.write_old(2);
    scene.kill(damaged);
    scene.damage(damaged, trimmed[0].index, Part::Header);
    scene.trim(trimmed[1].base_offset.plus(1));
    let retained = scene.write_old(1);
    scene.kill(leader);
    scene.world.start(damaged);
    scene.world.pulses(100);
    scene.assert_repaired(&retained);
}

#[test]
fn each_replica_contributes_the_only_good_copy_of_a_record() {
    for restarts in [false, true] {
        let mut scene = Scene::new();
        let receipts = scene.write_old(4);
        for (keeps, at) in scene.hosts.into_iter().enumerate() {
            if restarts {
                scene.kill(at);
            }
            for record in (0..3).filter(|record| *record != keeps) {
                scene.damage(at, receipts[record].index, Part::Header);
            }
        }
        for at in scene.hosts {
            if restarts { scene.world.start(at) } else { scene.scrub(at) }
        }
        scene.world.pulses(120);
        scene.assert_repaired(&receipts);
    }
}

#[test]
fn a_record_is_lost_only_after_every_replica_has_confirmed_exactly_that() {
    let mut scene = Scene::new();
    let [leader, second, late] = scene.hosts;
    let receipts = scene.write_old(4);
    scene.kill(late);
    scene.damage(late, receipts[1].index, Part::Header);
    for at in [leader, second] {
        receipts[..3].iter().for_each(|receipt| scene.damage(at, receipt.index, Part::Header));
        scene.scrub(at);
    }
    scene.world.pulses(100);
    let reader = scene.world.reader_at(leader, scene.partition).expect("a log");
    assert!(scene.health(leader).contains("consumers wait for them"), "{}", scene.health(leader));
    assert!(receipts.iter().all(|receipt| reader.lost_at(receipt.base_offset).is_none()));

    scene.world.start(late);
    scene.world.pulses(300);
    scene.give_up();
    for at in scene.hosts {
        let readable: Vec<bool> = receipts.iter().map(|receipt| scene.has(at, receipt)).collect();
        assert_eq!(readable, [true, false, true, true], "host {at}");
    }
    let health = scene.hosts.map(|at| scene.health(at)).concat();
    assert!(health.contains("offsets 1 to 1 were damaged and are lost"), "{health}");
    scene.write(1);
}

#[test]
fn a_repair_that_waits_for_a_stopped_broker_ends_when_that_returns() {
    for part in [Part::Payload, Part::Header] {
        let mut scene = Scene::new();
        let [damaged, stopped, behind] = scene.hosts;
        let mut receipts = scene.write_old(1);
        // This repair seals a segment.
        scene.damage(damaged, receipts[0].index, Part::Payload);
        scene.scrub(damaged);
        scene.world.pulses(40);
        receipts.extend(scene.write_old(2));
        scene.kill(behind);
        receipts.extend(scene.write_old(2));
        scene.kill(stopped);
        scene.kill(damaged);
        scene.damage(damaged, receipts[1].index, part);
        scene.damage(damaged, receipts[3].index, part);
        scene.world.start(damaged);
        scene.world.start(behind);
        scene.world.pulses(100);
        scene.damage(damaged, receipts[0].index, Part::Payload);
        scene.scrub(damaged);
        scene.world.pulses(100);
        assert!(!scene.has(damaged, &receipts[3]) && !scene.is_replaced(damaged), "{part:?}");

        scene.world.start(stopped);
        scene.world.pulses(100);
        scene.assert_repaired(&receipts);
    }
}

#[test]
fn a_truncation_after_a_damaged_entry_waits_for_the_repair() {
    let mut scene = Scene::new();
    let [deposed, second, third] = scene.hosts;
    let receipts = scene.write_old(2);
    let replica = scene.world.probe(deposed, scene.partition).expect("a replica").replica.0;
    [second, third].into_iter().for_each(|at| scene.kill(at));
    scene.world.hand_over(deposed, scene.partition, Acks::All);
    scene.world.pulses(40);
    scene.damage(deposed, receipts[1].index, Part::Header);
    // It must not be elected again.
    scene.world.network.drops =
        Box::new(move |letter| matches!(letter, Letter::Message(it) if it.from == replica));
    [second, third].into_iter().for_each(|at| scene.world.start(at));
    scene.world.pulses(60);
    scene.world.network.drops = Box::new(|_| false);
    scene.world.pulses(100);
    scene.assert_repaired(&receipts);
}

#[test]
fn a_truncation_into_a_missing_segment_does_not_stop_the_broker() {
    let mut scene = Scene::new();
    let [deposed, second, third] = scene.hosts;
    let (partition, replica) = (scene.partition, scene.replica(deposed).0);
    let receipts = scene.fill_segments(0).concat();
    [second, third].into_iter().for_each(|at| scene.kill(at));

    let mut writer = Writer::new(99, 0, false, Acks::All);
    for _ in 0..8 {
        let batch = writer.make(vec![0], scene.world.now.wall_ms, 60_000).batch;
        let ticket = scene.world.ticket(deposed, Waiting::Scene);
        let call = Call::Produce { partition, batch, acks: Acks::All };
        scene.world.input(deposed, partition, ShardInput::Machine(Input::Call(ticket, call)));
    }
    scene.world.pulses(40);
    assert_eq!(scene.world.reader_at(deposed, partition).expect("a log").newest_segment(), 2);
    assert!(scene.world.write_back(deposed));
    scene.delete_segment(deposed, 1);

    // It must not be elected again.
    scene.world.network.drops =
        Box::new(move |letter| matches!(letter, Letter::Message(it) if it.from == replica));
    [second, third].into_iter().for_each(|at| scene.world.start(at));
    scene.world.pulses(60);
    scene.world.network.drops = Box::new(|_| false);
    scene.world.pulses(300);
    assert_eq!(scene.world.wrong, [""; 0]);
    assert_eq!(scene.readable(deposed, &receipts).len(), receipts.len());
    assert_eq!(scene.world.agreement.disagreement(&scene.world.hosts), None);
}

#[test]
fn a_snapshot_replaces_commands_that_are_damaged_on_every_running_replica() {
    let mut scene = Scene::new();
    scene.partition = PartitionId::CONTROL;
    // A regular snapshot may just have emptied the log.
    let has_entries =
        |scene: &Scene| scene.world.probe(0, scene.partition).is_some_and(|it| it.first <= it.last);
    if !has_entries(&scene) {
        scene.world.init_producer();
        scene.world.pulses(10);
    }
    let last = scene.world.probe(0, scene.partition).expect("a replica").last;
    for at in scene.hosts {
        scene.damage(at, last, Part::Header);
        scene.scrub(at);
    }
    scene.world.pulses(60);
    for at in scene.hosts {
        assert_eq!(scene.health(at), "");
        scene.kill(at);
        scene.world.start(at);
    }
    scene.world.pulses(60);
    assert!(
        scene.world.leader(scene.partition).is_some() && scene.world.is_acknowledged(partition_id(PARTITION))
    );
    assert!(scene.world.wrong.is_empty(), "{:?}", scene.world.wrong);
}

/// That also happens after a panic in the control partition.
#[test]
fn opening_the_control_log_again_deletes_no_replica_that_is_newer_than_its_snapshot() {
    let mut scene = Scene::new();
    let at = scene.hosts[1];
    let home = paths::partition_home(Path::new("/data"), scene.partition);
    scene.world.rotten.insert(scene.partition, (at, scene.world.newest_replica(at)));
    scene.kill(at);
    scene.world.hosts[at].fs.remove_dir_all(&home).expect("a log");
    scene.world.start(at);
    scene.world.pulses(200);
    let replacement = scene.world.probe(at, scene.partition).expect("a replica").replica;

    let reopen = Input::Log(PartitionId::CONTROL, caudal_broker::node::LogEvent::Reopen);
    scene.world.input(at, PartitionId::CONTROL, ShardInput::Machine(reopen));
    scene.world.pulses(30);
    assert_eq!(scene.world.probe(at, scene.partition).map(|probe| probe.replica), Some(replacement));
}

#[test]
fn a_replica_that_has_restarted_is_asked_again_before_a_record_is_given_up() {
    let mut scene = Scene::new();
    let [slow, restarted, quarantined] = scene.hosts;
    let receipts = scene.write_old(3);
    let index = receipts[1].index;
    scene.kill(quarantined);
    scene.damage(quarantined, index, Part::Header);
    scene.damage(slow, index, Part::Header);
    scene.damage_one_byte(restarted, index);

    // The repair has one of its two responses when the broker that sent it restarts.
    let silent = scene.replica(slow).0;
    scene.world.network.drops = Box::new(
        move |letter| matches!(letter, Letter::Message(it) if it.from == silent && (it.repair.is_some() || it.wanted.is_some())),
    );
    scene.world.start(quarantined);
    for _ in 0..200 {
        if !scene.health(restarted).is_empty() {
            break;
        }
        scene.world.pulses(1);
    }
    assert!(scene.health(restarted).contains("damaged"), "it was asked");
    scene.world.pulses(3);
    scene.kill(restarted);
    scene.world.start(restarted);
    scene.world.network.drops = Box::new(|_| false);

    scene.world.pulses(250);
    scene.assert_repaired(&receipts);
}
