//! Targets with epochs, pins and overlapping removals.

use super::*;
use crate::{BalancerChange, BalancerCommand, BalancerMode, BalancerRequest, MoveReason, Pin, Target};

/// Five brokers at a level, with one partition on 2, 3 and 4.
fn cluster(level: u32) -> (Control, PartitionId) {
    let mut control = Control::with_brokers(5);
    control.ask(Request::UseLevel(level));
    let topic = control.create("t").id;
    (control, PartitionId { topic, partition: 0 })
}

fn reassign(to: [i32; 3]) -> Request {
    Request::Balancer(BalancerRequest::Reassign {
        topic: "t".into(),
        partition: 0,
        to: to.map(NodeId).to_vec(),
    })
}

fn move_to(to: [i32; 3], rate: Option<u64>) -> Request {
    Request::MovePartition {
        topic: "t".into(),
        partition: 0,
        to: to.map(NodeId).to_vec(),
        rate,
        validate_only: false,
    }
}

fn remove(node: i32) -> Request {
    Request::RemoveNode { node: NodeId(node), validate_only: false }
}

/// Returns whether it had an effect.
fn apply(control: &mut Control, command: BalancerCommand) -> bool {
    !control.catalog.apply(Command::decode(&Command::Balancer(command).encode()).unwrap()).1.is_empty()
}

fn balance(partition: PartitionId, epoch: u64, to: [i32; 3]) -> BalancerCommand {
    let to = to.map(NodeId).to_vec();
    BalancerCommand::SetTargets(vec![Target {
        partition,
        epoch: Some(epoch),
        to,
        reason: MoveReason::Balance,
        rate: None,
    }])
}

#[test]
fn abandoned_targets_keep_their_replicas_until_the_current_epoch_ends() {
    let (mut control, id) = cluster(LEVEL);
    control.ask(reassign([1, 3, 4]));
    let first = control.catalog.placement(id).unwrap();
    control.ask(reassign([5, 3, 4]));
    control.ask(Request::CancelMove { topic: "t".into(), partition: 0 });
    control.ask(reassign([1, 3, 4]));
    let again = control.catalog.placement(id).unwrap();
    assert_eq!((again.wanted(), again.all().count()), (first.wanted(), 5));
    assert!(!apply(&mut control, BalancerCommand::FinishMoves(vec![(id, first.epoch)])));
    assert!(apply(&mut control, BalancerCommand::FinishMoves(vec![(id, again.epoch)])));
    assert_eq!(control.catalog.placement(id).unwrap().all().collect::<Vec<_>>(), first.wanted());
}

#[test]
fn an_operator_overrides_the_reconciler_and_never_the_reverse() {
    let (mut control, id) = cluster(LEVEL);
    control.ask(Request::Drain { node: NodeId(1), on: true });
    assert!(!apply(&mut control, balance(id, 0, [1, 3, 4])), "it was drained since");
    assert!(apply(&mut control, balance(id, 0, [5, 3, 4])));
    assert_eq!(control.ask(move_to([2, 3, 5], None)).0, Reply::Done(Ok(())));
    assert!(!apply(&mut control, balance(id, 1, [5, 3, 4])));
}

#[test]
fn a_finished_move_pins_what_the_operator_chose() {
    let cancel = Request::CancelMove { topic: "t".into(), partition: 0 };
    let unpin = Request::Balancer(BalancerRequest::Pin {
        topic: Some("t".into()),
        partition: Some(0),
        pinned: false,
    });
    for (requests, pin) in [
        (vec![move_to([1, 3, 4], None)], Pin::Replicas),
        (vec![move_to([4, 3, 2], None)], Pin::Leader),
        (vec![move_to([1, 3, 4], Some(5000))], Pin::Nothing),
        (vec![move_to([1, 3, 4], None), cancel], Pin::Nothing),
        (vec![move_to([1, 3, 4], None), unpin], Pin::Nothing),
    ] {
        let (mut control, id) = cluster(LEVEL);
        requests.into_iter().for_each(|request| drop(control.ask(request)));
        let epoch = control.catalog.placement(id).unwrap().epoch;
        assert!(apply(&mut control, BalancerCommand::FinishMoves(vec![(id, epoch)])));
        assert_eq!(Catalog::restore(&control.catalog.snapshot()).unwrap().placement(id).unwrap().pin, pin);
    }
    let (mut control, _) = cluster(LEVEL);
    control.create_with("chosen", |topic| topic.chosen = vec![vec![NodeId(1)]]).0.unwrap();
    assert_eq!(control.catalog.topic("chosen").unwrap().partitions[0].pin, Pin::Replicas);
}

#[test]
fn removals_overlap_while_enough_brokers_remain() {
    let (mut control, _) = cluster(LEVEL);
    for node in [2, 3, 2] {
        assert_eq!(control.ask(remove(node)).0, Reply::Done(Ok(())));
    }
    assert!(matches!(control.ask_in_vain(remove(4)), Reply::Done(Err(Refusal::CannotRemove { .. }))));
    control.ask(Request::Balancer(BalancerRequest::CancelRemoval(NodeId(3))));
    assert_eq!(control.ask(remove(4)).0, Reply::Done(Ok(())));
}

#[test]
fn a_new_broker_replaces_those_with_its_address_or_name_only_from_level_4_on() {
    for (level, successor) in [(3, None), (LEVEL, Some(NodeId(6)))] {
        let (mut control, _) = cluster(level);
        let named = |uuid, address| NewMember { name: Some("rack-a-1".into()), ..said(uuid, address) };
        control.ask(Request::RegisterNode(named(2, "host2:7171")));
        control.ask(Request::RegisterNode(named(6, "host3:7171")));
        let links: Vec<_> = control.catalog.members().map(|it| it.replaced_by).collect();
        assert_eq!(links, [None, successor, successor, None, None, None]);
        assert_eq!(control.catalog.members().any(|it| it.name.is_some()), level == LEVEL);
    }
}

#[test]
fn a_new_cluster_balances_and_its_settings_are_checked() {
    let mut control = Control::with_brokers(0);
    control.catalog.apply(Command::Found { members: vec![said(1, "host1:7171")] });
    let rate = |rate| {
        Request::Balancer(BalancerRequest::Configure(BalancerChange {
            bytes_per_second: Some(rate),
            ..Default::default()
        }))
    };
    assert!(matches!(control.ask_in_vain(rate(0)), Reply::Done(Err(Refusal::InvalidArgument { .. }))));
    control.ask(rate(1 << 20));
    let settings = Catalog::restore(&control.catalog.snapshot()).unwrap().balancer();
    assert_eq!((settings.mode, settings.bytes_per_second), (BalancerMode::Full, 1 << 20));
}
