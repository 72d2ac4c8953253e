//! A coordinator's own proposal is dropped, although the coordinator stays the same.

use caudal_broker::state::{GroupReply, MemberView, Request};

use super::members::HOME;
use super::*;

/// Sends a heartbeat of the only member, and returns the response. Epoch 0 joins the group.
pub(super) fn heartbeat(world: &mut World, epoch: i32) -> MemberView {
    let coordinator = world.leader(HOME).expect("a coordinator");
    world.answers.clear();
    world.speak(coordinator, epoch);
    world.pulse();
    if world.answers.is_empty() {
        world.pulses(3);
    }
    match world.answers.pop() {
        Some(Reply::Group(Ok(GroupReply::Member(view)))) => view,
        other => panic!("{other:?}"),
    }
}

pub(super) fn add_partition(world: &mut World) {
    let request = Request::AddPartitions {
        name: "t".into(),
        count: 1,
        from: None,
        chosen: Vec::new(),
        validate_only: false,
    };
    world.ask_control(Waiting::Other, request);
    world.pulses(3);
}

/// Sends heartbeats until the member has one more partition.
pub(super) fn expect_new_partition(world: &mut World, member: &MemberView) {
    for _ in 0..50 {
        if heartbeat(world, member.epoch).partitions.len() == member.partitions.len() + 1 {
            assert!(world.wrong.is_empty(), "{:?}", world.wrong);
            return;
        }
    }
    panic!("the new partition is not assigned");
}

#[test]
fn a_partition_that_is_added_during_a_failed_handover_is_assigned() {
    let mut world = three(false);
    let member = heartbeat(&mut world, 0);
    let coordinator = world.leader(HOME).expect("a coordinator");
    let controller = world.leader(PartitionId::CONTROL).expect("a controller");
    let target = (0..3).find(|at| ![coordinator, controller].contains(at)).expect("a third broker");
    world.hosts[target].paused = true;
    let ticket = world.ticket(coordinator, Waiting::Other);
    let transfer = Call::Transfer { partition: HOME, to: node(target) };
    world.input(coordinator, HOME, ShardInput::Machine(Input::Call(ticket, transfer)));
    add_partition(&mut world);
    assert_eq!(heartbeat(&mut world, member.epoch).partitions, member.partitions, "the proposal is dropped");

    world.crash_as(target, Crash::ProcessDies);
    expect_new_partition(&mut world, &member);
    assert_eq!(world.leader(HOME), Some(coordinator));
}

#[test]
fn a_partition_that_is_added_while_the_coordinator_has_no_disk_space_is_assigned() {
    let mut world = World::new(7, 1);
    world.found();
    world.network.faulty = false;
    world.pulses(30);
    let member = heartbeat(&mut world, 0);
    world.fill(0, member.epoch);
    add_partition(&mut world);
    assert_eq!(heartbeat(&mut world, member.epoch).partitions, member.partitions, "the proposal is dropped");

    world.hosts[0].fs.set_quota(None);
    expect_new_partition(&mut world, &member);
}
