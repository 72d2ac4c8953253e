//! A single broker loses commands of its control log, so that the catalog's counters go back.

use std::io::IoSlice;
use std::path::{Path, PathBuf};

use caudal_broker::limits::REBUILD_LEAD_MS;
use caudal_broker::log::{Fs, MetaChange, MetaField, MetaLog, OpenMode, paths};
use caudal_broker::state::limits::RECOVERY_TERMS_LEFT_OUT;
use caudal_broker::state::{Catalog, Command, Request, TopicAlteration};

use super::dropped_proposals::{add_partition, expect_new_partition, heartbeat};
use super::*;
use crate::broker::META_BYTES;

fn root() -> &'static Path {
    Path::new("/data")
}

fn single_broker() -> World {
    let mut world = World::new(7, 1);
    world.memory = false;
    world.snapshot_entries = 1000;
    world.found();
    world.network.faulty = false;
    world.pulses(30);
    world
}

fn restart(world: &mut World) {
    world.start(0);
    world.pulses(5);
}

/// The world reports an id that it has seen before.
fn issue_producer_id(world: &mut World) {
    let count = world.producer_ids.len();
    world.ask_control(Waiting::Producer, Request::InitProducer { continue_from: None });
    world.pulses(2);
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
    assert_eq!(world.producer_ids.len(), count + 1);
}

fn catalog(world: &World) -> Catalog {
    Catalog::restore(&world.hosts[0].broker.as_ref().expect("a broker").control_state()).expect("a snapshot")
}

fn control_directory() -> PathBuf {
    paths::partition_home(root(), PartitionId::CONTROL)
}

/// Kills the broker after `action`, and removes the commands since then, as if the durable mark had not reached them.
fn lose_commands_of<T>(world: &mut World, action: impl FnOnce(&mut World) -> T) -> T {
    let fs = world.hosts[0].fs.clone();
    let before = world.probe(0, PartitionId::CONTROL).expect("a replica");
    let segment = crate::rot::segments(&*fs, &control_directory()).expect("a log").remove(0);
    let file = fs.open(&segment, OpenMode::Read).expect("a segment");
    let mut bytes = vec![0; file.len().expect("a length") as usize];
    file.read_at(&mut bytes, 0).expect("the segment is readable");

    let result = action(world);
    world.crash_as(0, Crash::ProcessDies);

    let fs = world.hosts[0].fs.clone();
    let file = fs.open(&segment, OpenMode::ReadWrite).expect("a segment");
    file.write_at(&[IoSlice::new(&bytes)], 0).and_then(|()| file.sync()).expect("the segment is writable");
    let mut meta = MetaLog::open_with(fs, root(), META_BYTES).expect("a meta log");
    let what = MetaField::LowerDurable { index: before.last, term: before.term };
    meta.append(&[MetaChange { partition: PartitionId::CONTROL, what }]).expect("the mark is lowered");
    meta.sync().expect("the meta log is synced");
    result
}

#[test]
fn a_producer_id_is_not_issued_again_after_its_command_is_lost() {
    let mut world = single_broker();
    let before = catalog(&world);
    for _ in 0..3 {
        lose_commands_of(&mut world, issue_producer_id);
        restart(&mut world);
        assert_eq!(catalog(&world), before, "the loss goes unnoticed");
    }

    // After a rollback, an older release issues the counter itself.
    let (reply, _) = catalog(&world).apply(Command::InitProducer);
    let caudal_broker::state::Reply::InitProducer(Ok((id, _))) = reply else { panic!("{reply:?}") };
    assert!(world.producer_ids.iter().all(|issued| *issued > id + (1 << 60)));
}

#[test]
fn two_rebuilds_at_the_same_time_issue_different_producer_ids() {
    let mut world = single_broker();
    let mut revisions = Vec::new();
    for _ in 0..2 {
        let others = crate::agreement::partitions().into_iter().filter(|id| *id != PartitionId::CONTROL);
        let term = others.map(|id| world.probe(0, id).expect("a replica").term.0).max().expect("a partition");
        world.crash_as(0, Crash::ProcessDies);
        // Without the control log and the meta log, only the terms tell of the previous rebuild.
        let fs = world.hosts[0].fs.clone();
        fs.remove_dir_all(&control_directory()).expect("a log");
        for sequence in [1, 2] {
            fs.remove_file(&paths::meta_path(root(), sequence)).expect("a meta log");
        }
        world.hosts[0].control_ruined = true;
        // The clock shows the year 2096 at each start, less the lead for those terms, and is then set back.
        let rebuilds = term.min(RECOVERY_TERMS_LEFT_OUT) + term / RECOVERY_TERMS_LEFT_OUT;
        let wrong_ms = 4_000_000_000_000 - rebuilds.cast_signed() * REBUILD_LEAD_MS;
        let true_ms = std::mem::replace(&mut world.now.wall_ms, wrong_ms);
        world.start(0);
        world.now.wall_ms = true_ms;
        world.pulses(5);
        revisions.push(catalog(&world).revision());
        issue_producer_id(&mut world);
    }
    assert_eq!(revisions[0], revisions[1], "both rebuilds derive the same counters");
}

/// Tiered topics upload under that revision, and stop if the store has an object with a later one.
#[test]
fn each_rebuild_raises_the_revision_even_if_the_previous_snapshot_is_lost() {
    let mut world = single_broker();
    let mut revisions = Vec::new();
    for keeps_snapshot in [false, true, false] {
        world.crash_as(0, Crash::ProcessDies);
        let fs = world.hosts[0].fs.clone();
        let home = paths::partition_home(root(), PartitionId::CONTROL);
        let generation = MetaLog::peek(&*fs, root()).expect("a meta log")[&PartitionId::CONTROL].generation;
        let lost = if keeps_snapshot { home.join(generation.to_string()) } else { home };
        fs.remove_dir_all(&lost).expect("a log");
        world.hosts[0].control_ruined = true;
        world.start(0);
        world.pulses(5);
        revisions.push(catalog(&world).revision());
    }
    assert!(revisions.is_sorted_by(|earlier, later| earlier < later), "{revisions:?}");
}

#[test]
fn a_rebuild_raises_the_revision_even_if_the_meta_log_is_lost_too() {
    let mut world = single_broker();
    let mut revisions = Vec::new();
    for loses_meta_log in [false, false, false, true, false, true] {
        if loses_meta_log {
            world.lose_meta_log(0);
        }
        world.crash_as(0, Crash::ProcessDies);
        world.hosts[0].fs.remove_dir_all(&control_directory()).expect("a log");
        world.hosts[0].control_ruined = true;
        restart(&mut world);
        revisions.push(catalog(&world).revision());
    }
    assert!(revisions.is_sorted_by(|earlier, later| earlier < later), "{revisions:?}");
}

#[test]
fn a_partition_keeps_its_replica_id_and_records_after_its_command_is_lost() {
    let mut world = single_broker();
    let added = partition_id(PARTITIONS as u32);
    let before = lose_commands_of(&mut world, |world| {
        add_partition(world);
        assert!(world.is_acknowledged(added));
        world.probe(0, added).expect("a replica")
    });
    world.hosts[0].control_ruined = true;
    restart(&mut world);
    let after = world.probe(0, added).expect("the partition exists");
    assert_eq!(after.replica, before.replica);
    assert!(after.commit > before.commit);
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}

#[test]
fn a_group_follows_a_catalog_whose_revision_has_gone_back() {
    let mut world = single_broker();
    let member = lose_commands_of(&mut world, |world| {
        let before = catalog(world).revision();
        for days in 1..=3 {
            let set = [("retention.ms".to_owned(), (days * 86_400_000).to_string())].into();
            let topics = vec![TopicAlteration { name: "t".into(), set, unset: Vec::new() }];
            world.ask_control(Waiting::Other, Request::AlterTopics { topics, validate_only: false });
            world.pulses(2);
        }
        assert_eq!(catalog(world).revision(), before + 3);
        heartbeat(world, 0)
    });
    restart(&mut world);
    add_partition(&mut world);
    expect_new_partition(&mut world, &member);
}

#[test]
fn a_topic_stays_deleted_after_the_command_that_deleted_it_is_lost() {
    let mut world = single_broker();
    let id = world.create_alone(2)[0];
    world.pulses(30);
    lose_commands_of(&mut world, |world| {
        let request = Request::DeleteTopics { names: vec!["alone".into()], validate_only: false };
        world.ask_control(Waiting::Other, request);
        world.pulses(3);
    });
    world.hosts[0].control_ruined = true;
    restart(&mut world);

    assert!(catalog(&world).is_gone(id.topic));
    assert!(
        world.hosts[0].fs.exists(&paths::rebuilt_path(root())).expect("a disk"),
        "health reports this note"
    );
    assert_eq!(world.agreement.disagreement(&world.hosts), None);
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}
