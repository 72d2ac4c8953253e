//! The status of a move whose partition is being written.

use super::*;

const SLOW: Option<Cause> = Some(Cause::SlowTarget(NodeId(4)));

/// A partition of 1,000 MiB that moves to the fourth broker.
fn moving(copied_mib: u64) -> World {
    let mut world = World::in_mode(BalancerMode::Repair, &[""; 4], 1);
    world.bytes = 1000 * MIB;
    world.is_copying = true;
    world.copied_bytes = Some(copied_mib * MIB);
    world.remove(3);
    world
}

/// The rates are in MiB per second. Returns why the move is blocked afterwards.
fn copy(world: &mut World, seconds: u64, write_rate: u64, copy_rate: u64) -> Option<Cause> {
    for _ in 0..seconds {
        world.bytes += write_rate * MIB;
        world.copied_bytes = world.copied_bytes.map(|bytes| bytes + copy_rate * MIB);
        world.run(1);
    }
    world.reconciler.status().expect("a pass has ended").moves[0].blocked
}

#[test]
fn a_target_that_does_not_gain_on_the_producers_is_named_until_it_does() {
    for copy_rate in [2, 10] {
        let mut world = moving(0);
        assert_eq!(copy(&mut world, 50, 10, copy_rate), None);
        assert_eq!(copy(&mut world, 30, 10, copy_rate), SLOW);
        assert_eq!(world.causes(), SLOW.as_slice());
        assert_eq!(copy(&mut world, 130, 10, 12), None);
    }
}

#[test]
fn a_target_that_gains_is_not_named() {
    assert_eq!(copy(&mut moving(0), 200, 100, 101), None);
    assert_eq!(copy(&mut moving(2000), 200, 10, 12), None, "retention has made the source the smaller one");
}
