//! A broker needs a new replica of the control partition, and a partition's only replica was assigned to it meanwhile.

use std::path::Path;

use caudal_broker::ids::{Index, Term};
use caudal_broker::log::{Fs, MetaChange, MetaField, MetaLog, paths};
use caudal_harness::lying_fs::ROOT;

use super::*;
use crate::agreement::catalog;
use crate::broker::META_BYTES;

/// Returns a host that was killed before it heard of its new partition, and that partition.
fn assign_to_stopped_broker(world: &mut World) -> (usize, PartitionId) {
    let at = (world.leader(PartitionId::CONTROL).expect("a controller") + 1) % 3;
    assert!(world.write_back(at));
    // The controller still takes it for running.
    world.hosts[at].paused = true;
    let ids = world.create_alone(3);
    world.exchange(8);
    world.crash_as(at, Crash::ProcessDies);

    let catalog = catalog(&world.hosts).expect("a controller");
    let is_here = |id: &PartitionId| catalog.placement_of(*id).is_some_and(|it| it.replicas[0].0 == node(at));
    (at, ids.into_iter().find(is_here).expect("a partition on each broker"))
}

fn start_with_new_control(world: &mut World, at: usize) {
    let control = |world: &World| world.hosts[at].identity.as_ref().expect("a member").control;
    let lost = control(world);
    for _ in 0..20 {
        world.start_if_down(at);
        if world.hosts[at].broker.is_some() {
            break;
        }
        world.pulses(5);
    }
    assert!(control(world) > lost, "{:?}", world.wrong);
}

#[test]
fn a_broker_that_lost_only_its_control_log_creates_the_replicas_that_it_never_had() {
    for restarts in [false, true] {
        let mut world = three(false);
        let (at, id) = assign_to_stopped_broker(&mut world);
        let home = paths::partition_home(Path::new(ROOT), PartitionId::CONTROL);
        world.hosts[at].fs.remove_dir_all(&home).expect("a log");
        start_with_new_control(&mut world, at);
        if restarts {
            // By then the record of the old control replica is gone, and the catalog has not arrived.
            (0..5).for_each(|_| world.round_trip(at));
            assert!(world.probe(at, PartitionId::CONTROL).is_some() && world.probe(at, id).is_none());
            world.crash_as(at, Crash::ProcessDies);
            world.start(at);
        }
        world.pulses(80);
        assert!(world.is_acknowledged(id));
        assert!(world.wrong.is_empty(), "{:?}", world.wrong);
    }
}

/// The replica may have had records after the copy was made.
#[test]
fn a_broker_that_was_reverted_to_an_older_copy_reports_the_replicas_that_it_lacks() {
    let mut world = three(false);
    let (at, id) = assign_to_stopped_broker(&mut world);
    // What a broker records when the controller refers to entries that it lacks.
    let mut meta =
        MetaLog::open_with(world.hosts[at].fs.clone(), Path::new(ROOT), META_BYTES).expect("a meta log");
    let what = MetaField::Durable { index: Index(1000), term: Term(0) };
    meta.append(&[MetaChange { partition: PartitionId::CONTROL, what }]).expect("a disk that works");
    meta.sync().expect("a disk that works");
    drop(meta);

    start_with_new_control(&mut world, at);
    world.pulses(80);
    assert_eq!(world.leader(id), None);
    let problems = world.replica_problems(at, id).join("\n");
    assert!(problems.contains("lost its data") && problems.contains("cluster recover"), "{problems}");
}

#[test]
fn a_deleted_replica_that_is_still_assigned_is_reported_and_replaced() {
    let (mut world, id) = (three(false), partition_id(0));
    let at = (world.leader(id).expect("a leader") + 1) % 3;
    let before = world.probe(at, id).expect("a replica").replica;
    assert!(world.write_back(at));
    world.crash_as(at, Crash::ProcessDies);

    let mut meta =
        MetaLog::open_with(world.hosts[at].fs.clone(), Path::new(ROOT), META_BYTES).expect("a meta log");
    meta.append(&[MetaChange { partition: id, what: MetaField::Removed }]).expect("a disk that works");
    meta.sync().expect("a disk that works");
    drop(meta);

    world.start(at);
    world.pulses(200);
    let reports = std::mem::take(&mut world.wrong);
    assert!(
        !reports.is_empty() && reports.iter().all(|it| it.contains("has deleted the replica")),
        "{reports:?}"
    );
    assert!(world.probe(at, id).is_some_and(|probe| probe.replica > before));
    assert_eq!(world.agreement.disagreement(&world.hosts), None);
}
