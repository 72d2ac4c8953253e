//! Full disks, racks and loads.

use super::*;
use crate::plan::{Broker, Goal, Partition, plan};

fn full(racks: &[&str], partitions: i32) -> World {
    World { bytes: 1024 * MIB, ..World::in_mode(BalancerMode::Full, racks, partitions) }
}

#[test]
fn new_brokers_fill_after_a_minute_and_then_nothing_moves() {
    let mut world = full(&[""; 4], 20);
    world.run(55);
    assert_eq!((world.finished, world.causes()), (0, vec![Cause::Settling]));
    world.run(30);
    assert_eq!(world.counts(), [15; 4]);
    world.join(5, "");
    world.run(90);
    assert_eq!(world.counts(), [12; 5]);
    world.finished = 0;
    world.run(3800);
    assert_eq!((world.finished, world.causes()), (0, vec![]));
}

#[test]
fn a_move_whose_proposal_is_dropped_is_planned_again() {
    let mut world = full(&[""; 4], 4);
    let mut dropped = 0;
    for _ in 0..4 * 400 {
        world.observe();
        world.now_ms += 250;
        dropped += world.reconciler.step(&world.catalog, &world.groups, world.now_ms).len();
    }
    assert!(dropped > 0);
    world.run(150);
    assert_eq!(world.counts(), [3; 4]);
}

#[test]
fn a_lower_mode_a_pause_a_pin_a_hold_and_a_restart_each_prevent_balancing() {
    let obstacles: [fn(&mut World); 5] = [
        |world| world.configure(BalancerChange { mode: Some(BalancerMode::Repair), ..Default::default() }),
        |world| world.configure(BalancerChange { paused: Some(true), ..Default::default() }),
        |world| {
            world.apply(Command::Balancer(BalancerCommand::Pin {
                topic: None,
                partition: None,
                pinned: true,
            }))
        },
        |world| world.reconciler.hold(world.now_ms),
        |world| world.set_down(&[2]),
    ];
    for obstacle in obstacles {
        let mut world = full(&[""; 4], 8);
        world.run(30);
        obstacle(&mut world);
        world.run(55);
        assert_eq!(world.counts(), [8, 8, 8, 0]);
    }
}

#[test]
fn running_moves_share_the_rate_and_follow_its_changes() {
    let mut world = World { is_copying: true, ..full(&[""; 4], 8) };
    let rates = |world: &World| {
        world.catalog.placements_from(None).filter_map(|(_, it)| it.move_rate).collect::<Vec<_>>()
    };
    world.run(70);
    assert_eq!(rates(&world), [25 * MIB; 2]);
    world.configure(BalancerChange { bytes_per_second: Some(8 * MIB), ..Default::default() });
    world.run(5);
    assert_eq!(rates(&world), [4 * MIB; 2]);
    world.bytes += 50 * MIB;
    world.run(3);
    assert_eq!(rates(&world), [4 * MIB; 2], "the leaders add what producers write");
}

#[test]
fn a_full_disk_is_relieved_as_far_as_another_has_space() {
    for (others, counts, causes) in
        [(50, [10, 20, 20, 10], &[][..]), (68, [18, 20, 20, 2], &[Cause::DiskFull(NodeId(1))])]
    {
        let mut world = World {
            other_bytes: [(1, 65 << 30), (4, others << 30)].into(),
            ..full(&["a", "b", "c", "a"], 20)
        };
        world.run(300);
        assert_eq!((&world.counts()[..], &world.causes()[..]), (&counts[..], causes));
    }
}

#[test]
fn replicas_leave_a_shared_rack() {
    let mut world = full(&["a", "a", "b", "c"], 8);
    world.run(80);
    assert_eq!(world.counts(), [4, 4, 8, 8]);
}

#[test]
fn loads_follow_the_capacities() {
    let broker = |(id, gib): (i32, u64)| Broker {
        id,
        disk: Some(Disk { capacity: gib << 30, used: 0 }),
        ..Broker::default()
    };
    let partitions = vec![Partition { replicas: vec![1], ..Partition::default() }; 12];
    let targets = plan(&[(1, 10), (2, 30)].map(broker), &partitions, Goal::Automatic);
    assert_eq!(targets.iter().filter(|to| **to == [2]).count(), 9);
}

#[test]
fn small_partitions_do_not_flee_from_a_huge_one() {
    let brokers = [1, 2, 3, 4].map(|id| Broker { id, ..Broker::default() });
    let small =
        |at: i32| Partition { replicas: (at..at + 3).map(|it| it % 4 + 1).collect(), ..Partition::default() };
    let mut partitions: Vec<_> = (0..16).map(small).collect();
    partitions[0].bytes = 10_000 * MIB;
    assert!(plan(&brokers, &partitions, Goal::Automatic).iter().eq(partitions.iter().map(|it| &it.replicas)));
}
