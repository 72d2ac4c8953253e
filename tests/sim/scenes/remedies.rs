//! The checks of remedies and of lost records can fail.

use std::path::Path;

use caudal_broker::ids::Offset;
use caudal_broker::log::{Fs, OpenMode, paths};
use caudal_harness::history::Event;
use caudal_harness::lying_fs::ROOT;

use super::*;
use crate::copies::Copies;
use crate::faults::stored_log::{StoredLog, intact_batches};
use crate::network::Letter;
use crate::rot::FRAMES_AT;

/// Brokers whose copies are tracked, with three committed records in partition 0.
fn with_records(brokers: usize) -> (World, PartitionId) {
    let mut world = World::new(7, brokers);
    world.settings.push(("segment.ms", "60000"));
    world.copies = Some(Copies::default());
    world.found();
    world.network.faulty = false;
    world.pulses(30);

    let id = partition_id(0);
    for _ in 0..3 {
        assert!(world.is_acknowledged(id));
    }
    world.pulses(30);
    world.check_replicas();
    (world, id)
}

/// A lone broker with 23 records in the first segment of partition 0, and 4 in the second.
fn with_two_segments() -> (World, PartitionId, StoredLog) {
    let (mut world, id) = with_records(1);
    (0..20).for_each(|_| assert!(world.is_acknowledged(id)));
    world.pulses(700);
    (0..4).for_each(|_| assert!(world.is_acknowledged(id)));
    world.pulses(30);
    world.check_replicas();
    assert!(world.write_back(0));
    world.note_damage(0, &[id]);
    let log = StoredLog::read(&world.hosts[0].fs, id).expect("a log");
    (world, id, log)
}

/// Scrubs and applies remedies for so many seconds.
fn maintain(world: &mut World, seconds: usize) {
    for _ in 0..seconds {
        (0..world.hosts.len()).for_each(|at| world.scrub_damaged_logs(at));
        world.apply_remedies();
        world.pulses(10);
        world.check_replicas();
    }
}

fn delete_log(world: &mut World, at: usize, id: PartitionId) {
    assert!(world.write_back(at));
    world.crash_as(at, Crash::ProcessDies);
    world.note_damage(at, &[id]);
    world.hosts[at].fs.remove_dir_all(&paths::partition_home(Path::new(ROOT), id)).expect("a log");
}

/// Lets the operator work for at most so many seconds. Returns whether the partition has a leader then.
fn operate(world: &mut World, id: PartitionId, seconds: usize) -> bool {
    for _ in 0..seconds {
        world.apply_remedies();
        world.pulses(10);
        world.check_replicas();
        if world.leader(id).is_some() {
            return true;
        }
    }
    false
}

fn check_final_reads(world: &mut World) -> Vec<String> {
    world.history.push(Event::FinalReads);
    world.read_all(0);
    world.check_copies_are_kept();
    std::mem::take(&mut world.wrong)
}

/// Two of three brokers restart without their logs.
fn without_quorum() -> (World, PartitionId) {
    let (mut world, id) = with_records(3);
    world.destroying(&[id], |world| (0..2).for_each(|at| delete_log(world, at, id)));
    (0..2).for_each(|at| world.start(at));
    world.pulses(40);
    (world, id)
}

#[test]
fn the_operator_recovers_a_partition_only_if_health_says_so() {
    let (mut world, id) = without_quorum();
    let reports = [0, 1].map(|at| std::mem::take(&mut world.hosts[at].broker.as_mut().unwrap().closures));
    assert!(!operate(&mut world, id, 15));

    for (at, closures) in reports.into_iter().enumerate() {
        world.hosts[at].broker.as_mut().unwrap().closures = closures;
    }
    assert!(operate(&mut world, id, 15));
    assert_eq!(check_final_reads(&mut world), [""; 0]);
}

#[test]
fn a_recovery_that_drops_the_copy_of_a_reachable_replica_is_detected() {
    for is_fault in [true, false] {
        let (mut world, id) = without_quorum();
        // Unless it is a fault, this stands for a recovery that ignores the last replica.
        if is_fault {
            world.destroying(&[id], |world| delete_log(world, 2, id));
        } else {
            delete_log(&mut world, 2, id);
        }
        world.start(2);
        assert!(operate(&mut world, id, 30));

        let violations = check_final_reads(&mut world);
        assert_eq!(violations.len(), if is_fault { 0 } else { 3 }, "{violations:?}");
        assert!(violations.iter().all(|text| text.contains("had an intact copy")), "{violations:?}");
    }
}

#[test]
fn a_reported_loss_is_excused_only_for_the_records_that_a_fault_destroyed() {
    let (mut world, id) = with_records(1);
    assert!(world.write_back(0));
    let log = StoredLog::read(&world.hosts[0].fs, id).expect("a log");
    let batches: Vec<_> = log.durable().iter().filter(|frame| frame.header.count > 0).collect();
    let flip = |world: &mut World, offset: usize| {
        let frame = batches[offset];
        world.hosts[0].fs.flip(&frame.path, frame.bytes.end - 1, 1).expect("a segment");
        world.note_damage(0, &[id]);
    };
    let await_loss = |world: &mut World, offset| {
        for _ in 0..10 {
            world.scrub_damaged_logs(0);
            world.tell(0, &|| ShardInput::Machine(Input::PeerUp(node(1))));
            world.pulses(20);
            if world.reader_at(0, id).expect("a log").lost_at(Offset(offset)).is_some() {
                break;
            }
        }
        world.check_replicas();
        std::mem::take(&mut world.wrong)
    };

    world.destroying(&[id], |world| flip(world, 0));
    assert_eq!(await_loss(&mut world, 0), [""; 0]);

    // The checker takes this for a copy that the broker has given up.
    flip(&mut world, 1);
    let violations = await_loss(&mut world, 1);
    assert!(violations.iter().any(|text| text.contains("intact copy of offset 1")), "{violations:?}");
}

#[test]
fn a_quarantined_replica_gets_disk_space_only_if_health_asks_for_it() {
    let (mut world, id) = with_records(3);
    let log = StoredLog::read(&world.hosts[0].fs, id).expect("a log");
    let frame = log.durable().iter().find(|frame| frame.header.count > 0).expect("a batch");
    assert!(world.write_back(0));
    world.crash_as(0, Crash::ProcessDies);
    let host = &mut world.hosts[0];
    host.fs.flip(&frame.path, frame.bytes.end - 1, 1).expect("a segment");
    drop(host.fs.remove_file(&frame.path.with_extension("idx")));
    host.fs.set_quota(Some(host.fs.used()));
    host.stays_full = true;
    world.start(0);
    world.pulses(20);

    for (report, is_remedy) in [("the replica is damaged", false), ("the repair needs disk space", true)] {
        world.hosts[0].broker.as_mut().unwrap().damage.insert(id, Some(report.to_owned()));
        (0..10).for_each(|_| world.apply_remedies());
        assert_eq!(world.hosts[0].stays_full, !is_remedy);
        assert!(is_remedy || world.check_remedies_are_done().is_err());
    }
}

/// Kafka's clients ignore metadata with an older leader epoch.
#[test]
fn a_recovery_without_any_log_does_not_reuse_a_term() {
    let (mut world, id) = with_records(1);
    let term = world.probe(0, id).expect("a replica").term;
    world.destroying(&[id], |world| delete_log(world, 0, id));
    world.start(0);
    assert!(operate(&mut world, id, 30));
    assert!(world.probe(0, id).expect("a replica").term > term);
}

#[test]
fn health_names_a_remedy_if_the_last_copy_of_a_record_is_unreadable() {
    let (mut world, id) = with_records(3);
    // The block of the damaged entry must not be that of the log's end.
    let mut writer = Writer::new(99, 0, false, Acks::All);
    for record in [100, 101] {
        let batch = writer.make(vec![record], world.now.wall_ms, 5000).batch;
        world.answer_to(id, &batch).expect("a receipt");
    }
    world.pulses(30);
    world.check_replicas();

    world.destroying(&[id], |world| {
        for at in 0..3 {
            assert!(world.write_back(at));
            world.crash_as(at, Crash::ProcessDies);
            let fs = &world.hosts[at].fs;
            let path = StoredLog::read(fs, id).expect("a log").durable()[0].path.clone();
            fs.make_unreadable(&path, FRAMES_AT, 2 * FRAMES_AT).expect("a segment");
            world.note_damage(at, &[id]);
        }
    });
    (0..3).for_each(|at| world.start(at));
    world.pulses(50);
    assert_eq!(world.leader(id), None);
    assert!(operate(&mut world, id, 30), "{:?}", world.health_report());
    assert!(world.operator.has_recovered(id));
    maintain(&mut world, 10);
    assert_eq!(check_final_reads(&mut world), [""; 0]);
}

#[test]
fn health_names_a_remedy_if_the_end_of_a_sole_replica_is_unreadable() {
    let (mut world, id) = with_records(1);
    world.destroying(&[id], |world| {
        assert!(world.write_back(0));
        world.crash_as(0, Crash::PowerDies);
        let fs = &world.hosts[0].fs;
        let path = StoredLog::read(fs, id).expect("a log").durable()[0].path.clone();
        fs.make_unreadable(&path, FRAMES_AT, 2 * FRAMES_AT).expect("a segment");
        world.note_damage(0, &[id]);
    });
    world.start(0);
    assert!(operate(&mut world, id, 40), "{:?}", world.health_report());
    assert!(world.is_acknowledged(id));
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}

#[test]
fn health_names_a_remedy_if_a_recovery_keeps_a_replica_whose_end_is_unreadable() {
    let (mut world, id) = with_records(3);
    world.destroying(&[id], |world| {
        for at in 0..3 {
            assert!(world.write_back(at));
            world.crash_as(at, Crash::PowerDies);
            let fs = &world.hosts[at].fs;
            let path = StoredLog::read(fs, id).expect("a log").durable()[0].path.clone();
            fs.make_unreadable(&path, FRAMES_AT, 2 * FRAMES_AT).expect("a segment");
            world.note_damage(at, &[id]);
        }
    });
    (0..3).for_each(|at| world.start(at));

    assert!(operate(&mut world, id, 60), "{:?}", world.health_report());
    assert!(world.operator.has_recovered(id));
    assert!(world.is_acknowledged(id));
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}

#[test]
fn a_scrub_finds_the_intact_records_after_a_hole_that_spans_two_segments() {
    let (mut world, id, log) = with_two_segments();
    let frames = log.durable();
    let first_of_second = frames.iter().find(|frame| frame.path != frames[0].path).expect("two segments");
    world.destroying(&[id], |world| {
        world.crash_as(0, Crash::ProcessDies);
        let fs = &world.hosts[0].fs;
        fs.remove_file(&frames[0].path).expect("a segment");
        fs.zero(&first_of_second.path, first_of_second.bytes.clone()).expect("a segment");
        drop(fs.remove_file(&first_of_second.path.with_extension("idx")));
    });
    world.start(0);
    maintain(&mut world, 8);
    assert_eq!(world.check_remedies_are_done(), Ok(()));
    assert_eq!(check_final_reads(&mut world), [""; 0]);
}

#[test]
fn damage_below_the_log_start_does_not_hide_the_remedy_for_a_loss() {
    let (mut world, id, log) = with_two_segments();
    let batches: Vec<_> = log.durable().iter().filter(|frame| frame.header.count > 0).collect();
    let flip = |world: &mut World, offset: usize| {
        let frame = batches[offset];
        world.destroying(&[id], |world| {
            world.hosts[0].fs.flip(&frame.path, frame.bytes.end - 1, 1).expect("a segment");
        });
    };
    flip(&mut world, 1);
    world.scrub_damaged_logs(0);
    world.pulses(20);
    world.call_leader(id, Call::Trim { partition: id, before: Offset(5), validate_only: false });
    world.pulses(20);

    flip(&mut world, 24);
    maintain(&mut world, 8);
    assert_eq!(world.health_report(), [""; 0]);
    assert_eq!(check_final_reads(&mut world), [""; 0]);
}

#[test]
fn a_loss_does_not_hide_a_change_of_the_voters_from_a_replica_that_has_missed_it() {
    let (mut world, id) = with_records(5);
    let leader = world.leader(id).expect("a leader");
    let (holders, spare): (Vec<usize>, Vec<usize>) = (0..5).partition(|at| world.probe(*at, id).is_some());
    let lagging = holders.iter().copied().find(|at| *at != leader).expect("a follower");
    assert!(world.write_back(lagging));
    world.crash_as(lagging, Crash::ProcessDies);
    // It may have been the controller.
    world.pulses(40);
    world.move_to(id, &[leader, lagging, spare[0]]);
    world.pulses(60);
    assert!(world.probe(spare[0], id).is_some(), "{:?}", world.answers.last());

    world.destroying(&[id], |world| {
        for at in 0..5 {
            assert!(at == lagging || world.write_back(at));
            let Some(log) = StoredLog::read(&world.hosts[at].fs, id) else { continue };
            let frame = log.durable().iter().find(|frame| frame.header.count > 0).expect("a batch");
            world.hosts[at].fs.flip(&frame.path, frame.bytes.end - 1, 1).expect("a segment");
            world.note_damage(at, &[id]);
        }
    });
    world.start(lagging);
    maintain(&mut world, 45);
    assert_eq!(world.health_report(), [""; 0]);
    assert_eq!(world.agreement.disagreement(&world.hosts), None);
    assert_eq!(check_final_reads(&mut world), [""; 0]);
}

/// No replica has stored the commit of the last records. That excuses nothing, because no hole is near them.
#[test]
fn an_election_keeps_an_acknowledged_tail_whose_commit_is_not_stored() {
    let (mut world, id) = with_records(3);
    let leader = world.leader(id).expect("a leader");
    let [holder, lagging] = [1, 2].map(|n| (leader + n) % 3);
    let replica = world.probe(holder, id).expect("a replica").replica.0;
    assert!(world.is_acknowledged(id));
    world.crash_as(lagging, Crash::ProcessDies);
    assert!(world.is_acknowledged(id));
    world.check_replicas();

    // Every fault makes the checker scan the disks, even one that hits nothing.
    world.destroying(&[id], |_| {});
    for at in [leader, holder] {
        world.crash_as(at, Crash::ProcessDies);
        let (_, _, last) = intact_batches(&world.hosts[at], &[id]).pop().expect("a batch");
        assert!(last.header.base_offset == Offset(4) && !last.is_committed);
    }

    // At first, only the lagging replica can ask for votes.
    world.network.drops = Box::new(
        move |letter| matches!(letter, Letter::Message(it) if it.r#type == PRE_VOTE && it.from == replica),
    );
    world.start(holder);
    world.start(lagging);
    world.pulses(100);
    world.network.drops = Box::new(|_| false);
    world.pulses(100);
    assert!(world.leader(id).is_some());

    // Other checks would notice the loss too, but only this one is under test.
    drop(world.agreement.check(&world.hosts));
    assert_eq!(check_final_reads(&mut world), [""; 0]);
}

#[test]
fn a_broker_may_exit_only_if_its_write_meets_the_unreadable_block() {
    for is_at_end in [false, true] {
        let (mut world, id) = with_records(1);
        let batch = Writer::new(99, 0, false, Acks::All).make(vec![100], world.now.wall_ms, 20_000).batch;
        world.answer_to(id, &batch).expect("a receipt");
        world.pulses(30);
        assert!(world.write_back(0));

        let log = StoredLog::read(&world.hosts[0].fs, id).expect("a log");
        let last = log.durable().last().expect("a frame");
        let block = if is_at_end { last.bytes.end / 4096 * 4096 } else { 2 * FRAMES_AT };
        world.hosts[0].fs.make_unreadable(&last.path, block, block + 4096).expect("a segment");
        world.note_damage(0, &[id]);

        let is_acknowledged = world.is_acknowledged(id);
        assert_eq!(world.wrong, [""; 0]);
        assert_eq!((is_acknowledged, world.hosts[0].broker.is_none()), (!is_at_end, is_at_end));
    }
}

#[test]
fn the_removal_of_a_last_copy_is_detected_unless_any_file_has_another_or_it_is_trimmed() {
    let (mut world, id) = with_records(3);
    world.call_leader(id, Call::Trim { partition: id, before: Offset(1), validate_only: false });
    world.pulses(30);
    let segment = StoredLog::read(&world.hosts[0].fs, id).expect("a log").durable()[0].path.clone();
    (0..3).for_each(|at| world.crash_as(at, Crash::ProcessDies));
    let [first, second] = [0, 1].map(|at| world.hosts[at].fs.for_program());

    // A fault destroys one copy, and a broker deletes the second. The last one only gets another name.
    let renamed = Path::new(ROOT).join("anywhere");
    world.hosts[2].fs.remove_file(&segment).expect("a segment");
    second.remove_file(&segment).expect("a segment");
    first.rename(&segment, &renamed).expect("a segment");
    world.check_replicas();
    assert_eq!(world.wrong, [""; 0]);

    first.open(&renamed, OpenMode::ReadWrite).and_then(|file| file.set_len(FRAMES_AT)).expect("a file");
    world.check_replicas();
    assert_eq!(world.wrong.len(), 1, "{:?}", world.wrong);
    assert!(
        world.wrong[0].contains("last intact copy") && world.wrong[0].contains("[1, 2]"),
        "{:?}",
        world.wrong
    );
}
