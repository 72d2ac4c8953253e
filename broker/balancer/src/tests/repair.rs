//! Removals, takeovers and dead brokers.

use super::*;

fn with_groups(brokers: usize) -> World {
    let mut world = World::new(&vec![""; brokers], 0);
    world.apply(world.catalog.missing_groups(16).unwrap());
    world
}

#[test]
fn groups_get_three_replicas_and_lose_them_only_with_the_third_member() {
    let mut world = with_groups(1);
    for (host, counts) in [(2, &[16, 0][..]), (3, &[16; 3]), (4, &[16, 16, 16, 0])] {
        world.join(host, "");
        world.run(9);
        assert_eq!(world.counts(), counts);
    }
    let led = |node| world.catalog.placements_from(None).filter(|(_, it)| it.replicas[0].0.0 == node).count();
    assert_eq!([1, 2, 3].map(led), [6, 5, 5]);
    for (node, members, replicas) in [(2, 3, 48), (3, 2, 16), (1, 1, 16)] {
        world.remove(node);
        world.run(9);
        assert_eq!((world.counts().len(), world.counts().iter().sum()), (members, replicas));
    }
}

#[test]
fn a_drain_during_a_removal_does_not_lower_a_replication_factor() {
    let mut world = with_groups(4);
    world.remove(3);
    for (on, causes) in [(true, &[Cause::NoTarget(NodeId(3))][..]), (false, &[])] {
        world.apply(Command::Drain { node: NodeId(4), on });
        world.run(9);
        assert_eq!((world.counts().iter().sum(), &world.causes()[..]), (48usize, causes));
    }
    assert_eq!(world.counts(), [16; 3]);
}

#[test]
fn a_removal_chooses_a_live_broker_in_the_missing_rack_and_leaves_drained_replicas() {
    let mut world = World::new(&["a", "b", "c", "a", "b", "b"], 12);
    world.apply(Command::Drain { node: NodeId(3), on: true });
    world.set_down(&[5]);
    world.remove(2);
    world.run(5);
    assert_eq!(world.counts(), [12, 12, 0, 0, 12]);
}

#[test]
fn a_removal_whose_target_dies_gets_another_one() {
    let mut world = World { is_copying: true, ..World::new(&[""; 5], 6) };
    world.remove(3);
    world.run(2);
    world.set_down(&[4]);
    world.is_copying = false;
    world.run(55);
    assert_eq!(world.catalog.moving().count(), 3);
    world.run(15);
    assert_eq!(world.counts(), [6, 6, 0, 6]);
}

#[test]
fn two_large_partitions_move_at_a_time_and_a_cancelled_removal_keeps_the_finished_ones() {
    let mut world = World { bytes: 1000 * MIB, ..World::new(&[""; 4], 9) };
    world.remove(3);
    world.run(1);
    world.is_copying = true;
    world.run(5);
    assert_eq!(
        (world.counts(), world.reconciler.status().unwrap().remaining_bytes()),
        (vec![9, 9, 5, 4], 7000 * MIB)
    );
    world.apply(Command::Balancer(BalancerCommand::CancelRemoval(NodeId(3))));
    world.run(3);
    assert_eq!(world.counts(), [9, 9, 7, 2]);
}

#[test]
fn a_dead_broker_is_repaired_only_after_its_time_in_its_mode_and_unless_paused() {
    let mut world = World::in_mode(BalancerMode::Repair, &[""; 4], 3);
    world.set_down(&[3]);
    world.run(98);
    assert_eq!(world.causes(), [Cause::BrokerDown(NodeId(3))]);
    for (mode, paused, causes, moved) in [
        (BalancerMode::Manual, false, &[Cause::ManualMode(NodeId(3))][..], 0),
        (BalancerMode::Repair, true, &[Cause::Paused], 0),
        (BalancerMode::Repair, false, &[], 3),
    ] {
        world.configure(BalancerChange { mode: Some(mode), paused: Some(paused), ..Default::default() });
        world.run(5);
        assert_eq!((&world.causes()[..], world.counts()), (causes, vec![3, 3, 3 - moved, moved]));
    }
}

#[test]
fn a_broker_that_keeps_crashing_becomes_dead() {
    for (up_seconds, moved) in [(30, 3), (65, 0)] {
        let mut world = World::in_mode(BalancerMode::Repair, &[""; 4], 3);
        for (down, seconds) in [(&[3][..], 60), (&[], up_seconds), (&[3], 60)] {
            world.set_down(down);
            world.run(seconds);
        }
        assert_eq!(world.finished, moved);
    }
}

#[test]
fn a_mass_outage_stops_repairs_and_restarts_their_timers() {
    let mut world = World::in_mode(BalancerMode::Repair, &[""; 5], 0);
    world.apply(world.catalog.missing_groups(10).unwrap());
    world.set_down(&[1, 2]);
    world.run(150);
    assert_eq!(world.causes(), [Cause::NoLeader, Cause::MassOutage]);
    world.set_down(&[1]);
    world.run(95);
    assert_eq!(world.finished, 0);
    world.run(10);
    assert_eq!(world.counts()[0], 0);
}

#[test]
fn a_broker_that_is_wiped_twice_gets_all_its_replicas_back() {
    let mut world = World { is_copying: true, ..World::new(&[""; 4], 6) };
    for down in [&[3][..], &[3, 5]] {
        world.set_down(down);
        world.join(3, "");
        world.run(3);
    }
    world.is_copying = false;
    world.run(3);
    assert_eq!(world.counts(), [6, 6, 0, 6]);
    assert!(world.catalog.is_retired(NodeId(3)) && world.catalog.is_retired(NodeId(5)));
    world.remove(3);
}

#[test]
fn a_replaced_broker_that_returns_keeps_its_replicas() {
    let mut world = World { is_copying: true, ..World::new(&[""; 3], 6) };
    let before = world.catalog.topic_by_id(TOPIC).unwrap().partitions[0].replicas.clone();
    world.set_down(&[3]);
    world.join(3, "");
    world.run(3);
    world.set_down(&[4]);
    world.is_copying = false;
    world.run(12);
    assert_eq!((world.counts(), world.causes()), (vec![6; 3], vec![]));
    assert_eq!(world.catalog.topic_by_id(TOPIC).unwrap().partitions[0].replicas, before);
}

#[test]
fn a_failed_control_voter_gives_way_only_to_a_live_broker_preferably_in_its_rack() {
    let world = World::new(&["a", "b", "c", "a", "c"], 0);
    for (down, ms, third) in
        [(&[3][..], 59_000, 3), (&[3], 60_000, 5), (&[3, 5], 60_000, 4), (&[3, 4, 5], 60_000, 3)]
    {
        let voters =
            control_voters(&world.catalog, &[1, 2, 3], 3, |node| down.contains(&node.0).then_some(ms));
        assert_eq!(voters, [1, 2, third].map(ReplicaId));
    }
}

#[test]
fn the_removal_of_a_control_voter_also_replaces_one_that_has_just_failed() {
    let mut world = World::new(&[""; 5], 0);
    world.remove(1);
    for (down, expected) in [(&[3][..], [2, 4, 5]), (&[3, 5], [1, 2, 4])] {
        let voters =
            control_voters(&world.catalog, &[1, 2, 3], 3, |node| down.contains(&node.0).then_some(0));
        assert_eq!(voters, expected.map(ReplicaId));
    }
}

#[test]
fn two_members_get_one_control_voter_and_an_outage_does_not_lower_the_number() {
    let voters = |world: &World, current: &[u64], down: &[i32]| {
        control_voters(&world.catalog, current, 3, |node| down.contains(&node.0).then_some(60_000))
    };
    let mut world = World::default();
    (1..=2).for_each(|host| world.join(host, ""));
    world.apply(Command::Drain { node: NodeId(1), on: true });
    assert_eq!(voters(&world, &[1], &[]), [ReplicaId(1)]);
    assert_eq!(voters(&world, &[2], &[]), [ReplicaId(2)]);
    assert_eq!(voters(&world, &[1, 2], &[]), [ReplicaId(1)]);
    world.join(3, "");
    assert_eq!(voters(&world, &[1], &[]), [1, 2, 3].map(ReplicaId));
    assert_eq!(voters(&world, &[1, 2, 3], &[3]), [1, 2, 3].map(ReplicaId));
    world.remove(3);
    assert_eq!(voters(&world, &[1, 2, 3], &[1]), [ReplicaId(2)]);
}
