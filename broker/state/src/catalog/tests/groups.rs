//! The internal topic that holds consumer groups, on as many brokers as it can use.

use caudal_broker_base::ids::PartitionId;

use super::*;

/// Does what the leader of the control partition does by itself, until there is nothing left.
fn lead(catalog: &mut Catalog) {
    for _ in 0..1000 {
        if let Some(command) = catalog.missing_groups(16) {
            catalog.apply(command);
        } else if let Some((partition, to)) = catalog.wanted_moves(1).pop() {
            let (reply, _) = catalog.apply(Command::StartMove { partition, to, rate: None });
            assert_eq!(reply, Reply::Done(Ok(())), "it would be asked for again without end");
            let placement = catalog.placement(partition).unwrap();
            let replicas = placement.wanted().iter().map(|(_, replica)| *replica).collect();
            catalog.apply(Command::FinishMove { partition, replicas });
        } else if let Some(node) = catalog.to_forget() {
            catalog.apply(Command::Forget { node });
        } else {
            return;
        }
    }
    panic!("it never ends: {catalog:?}");
}

/// The brokers of each partition.
fn placed(catalog: &Catalog) -> Vec<Vec<i32>> {
    let topic = catalog.topic_by_id(TopicId::GROUPS).unwrap();
    assert_eq!((&*topic.name, topic.internal, topic.partition_count()), ("__groups", true, 16));
    let nodes =
        |placement: &crate::PartitionPlacement| placement.replicas.iter().map(|(node, _)| node.0).collect();
    topic.partitions.iter().map(nodes).collect()
}

/// How many partitions each broker should lead.
fn led(catalog: &Catalog, brokers: i32) -> Vec<usize> {
    let firsts: Vec<i32> = placed(catalog).iter().map(|nodes| nodes[0]).collect();
    (1..=brokers).map(|node| firsts.iter().filter(|first| **first == node).count()).collect()
}

#[test]
fn it_is_made_once_and_grows_with_the_cluster() {
    assert_eq!(Catalog::default().missing_groups(16), None, "there is nobody to have it");
    let mut control = Control::with_brokers(1);
    assert_eq!(control.catalog.missing_groups(0), None, "nobody wants it");
    lead(&mut control.catalog);
    assert!(placed(&control.catalog).iter().all(|nodes| nodes[..] == [1]));
    control.ask(Request::RegisterNode(said(2, "host2:7171")));
    lead(&mut control.catalog);
    assert!(placed(&control.catalog).iter().all(|nodes| nodes[..] == [1]), "two are no safer than one");
    control.ask(Request::RegisterNode(said(3, "host3:7171")));
    lead(&mut control.catalog);
    assert!(placed(&control.catalog).iter().all(|nodes| nodes.len() == 3), "{:?}", placed(&control.catalog));
    assert_eq!(led(&control.catalog, 3), [6, 5, 5]);
    control.ask(Request::RegisterNode(said(4, "host4:7171")));
    let before = control.catalog.clone();
    lead(&mut control.catalog);
    assert_eq!(control.catalog, before, "nothing moves without need");
    let mut three = Control::with_brokers(3);
    lead(&mut three.catalog);
    assert_eq!(led(&three.catalog, 3), [6, 5, 5]);
}

#[test]
fn it_leaves_a_broker_that_is_removed_and_shrinks_where_too_few_are_left() {
    let mut control = Control::with_brokers(4);
    lead(&mut control.catalog);
    for (node, replicas) in [(2, 3), (3, 1), (1, 1)] {
        control.ask(Request::RemoveNode { node: NodeId(node), validate_only: false });
        lead(&mut control.catalog);
        assert!(control.catalog.member(NodeId(node)).is_none(), "node {node} is forgotten");
        let placed = placed(&control.catalog);
        assert!(placed.iter().all(|nodes| nodes.len() == replicas && !nodes.contains(&node)), "{placed:?}");
    }
    control.ask(Request::Drain { node: NodeId(4), on: true });
    let before = control.catalog.clone();
    lead(&mut control.catalog);
    assert_eq!(control.catalog, before);
}

#[test]
fn a_broker_that_drains_keeps_its_replicas() {
    let mut control = Control::with_brokers(3);
    lead(&mut control.catalog);
    control.ask(Request::Drain { node: NodeId(2), on: true });
    let before = control.catalog.clone();
    lead(&mut control.catalog);
    assert_eq!(control.catalog, before);
}

#[test]
fn a_drain_during_a_removal_does_not_lower_its_replication_factor() {
    let mut control = Control::with_brokers(4);
    lead(&mut control.catalog);
    control.ask(Request::RemoveNode { node: NodeId(3), validate_only: false });
    for on in [true, false] {
        control.ask(Request::Drain { node: NodeId(4), on });
        lead(&mut control.catalog);
        assert!(placed(&control.catalog).iter().all(|nodes| nodes.len() == 3));
        assert_eq!(control.catalog.member(NodeId(3)).is_some(), on, "the removal waits for node 4");
    }
}

#[test]
fn clients_may_move_it_and_nothing_else() {
    let mut control = Control::with_brokers(4);
    lead(&mut control.catalog);
    let internal = |refusal: &Refusal| matches!(refusal, Refusal::InternalTopic { .. });
    match control.ask_in_vain(delete(&["__groups"])) {
        Reply::DeleteTopics(results) => assert!(results[0].1.as_ref().is_err_and(internal)),
        other => panic!("{other:?}"),
    }
    match control.ask_in_vain(alter("__groups", &[("retention.ms", "1000")], &[])) {
        Reply::AlterTopics(results) => assert!(results[0].1.as_ref().is_err_and(internal)),
        other => panic!("{other:?}"),
    }
    match control.ask_in_vain(grow("__groups", 1)) {
        Reply::AddPartitions(result) => assert!(result.as_ref().is_err_and(internal)),
        other => panic!("{other:?}"),
    }
    let at = |topic: &str| Request::MovePartition {
        topic: topic.into(),
        partition: 3,
        to: [4, 2, 1].map(NodeId).to_vec(),
        rate: None,
        validate_only: false,
    };
    assert!(matches!(control.ask_in_vain(at("__control")), Reply::Done(Err(refusal)) if internal(&refusal)));
    assert_eq!(control.ask(at("__groups")).0, Reply::Done(Ok(())));
    let id = PartitionId { topic: TopicId::GROUPS, partition: 3 };
    assert!(control.catalog.placement(id).unwrap().moving.is_some());
}
