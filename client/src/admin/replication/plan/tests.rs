//! Tests of the choice of brokers and leaders.

use super::*;
use crate::admin::{MoveReason, ReplicaState};

/// Brokers in these racks, numbered from 1, and a topic whose partitions are all on the first.
fn grown(racks: &[&str], partitions: i32) -> Survey {
    let node = |(node_id, rack): (i32, &&str)| NodeState {
        node_id,
        rack: (*rack).to_owned(),
        up: true,
        ..NodeState::default()
    };
    Survey {
        nodes: (1..).zip(racks).map(node).collect(),
        placements: (0..partitions).map(|partition| placement(partition, &[1], &[])).collect(),
        ..Survey::default()
    }
}

fn placement(partition: i32, nodes: &[i32], moving_to: &[i32]) -> PartitionState {
    let replica = |&node_id| ReplicaState { node_id, replica_id: 1, voter: true, in_step: true };
    PartitionState {
        topic: "t".into(),
        partition,
        leader_node: Some(1),
        leader_epoch: 1,
        replicas: nodes.iter().map(replica).collect(),
        moving_to: moving_to.to_vec(),
        ..PartitionState::default()
    }
}

fn targets(survey: &Survey) -> Vec<Vec<i32>> {
    plan(survey, None, 3).unwrap().moves.into_iter().map(|planned| planned.to).collect()
}

fn rejection(survey: &Survey) -> String {
    plan(survey, None, 3).unwrap_err().to_string()
}

#[test]
fn thousands_of_partitions_are_spread_over_the_brokers_with_their_leaders() {
    let targets = targets(&grown(&[""; 5], 5000));
    for node in 1..=5 {
        let replicas = targets.iter().filter(|to| to.contains(&node)).count();
        let leaders = targets.iter().filter(|to| to[0] == node).count();
        assert_eq!(replicas, if node == 1 { 5000 } else { 2500 });
        assert!(leaders.abs_diff(1000) <= 1, "node {node} leads {leaders}");
    }
}

#[test]
fn racks_count_more_than_balance() {
    for to in targets(&grown(&["a", "a", "b", "b", "c"], 20)) {
        assert!(to.contains(&1) && to.contains(&5) && !to.contains(&2), "{to:?}");
    }
}

#[test]
fn brokers_that_cannot_accept_a_replica_are_avoided_and_named() {
    let mut survey = grown(&[""; 7], 2);
    survey.nodes[1].up = false;
    survey.nodes[2].draining = true;
    survey.nodes[3].removing = true;
    survey.nodes[4].replaced_by = Some(7);
    assert_eq!(targets(&survey), [[1, 6, 7], [6, 7, 1]]);

    // The disk has space for either partition, but not for both.
    survey.sizes.extend((0..2).map(|partition| (("t".to_owned(), partition), [(1, 60)].into())));
    survey.free_bytes.insert(7, 100);
    let text = rejection(&survey);
    assert!(text.contains("t:1 3 replicas: node 2 is down, node 3 is draining"), "{text}");
    assert!(text.contains("node 7 has too little disk space"), "{text}");

    survey.nodes[0].up = false;
    assert!(rejection(&survey).contains("its replica on node 1 is down"));
}

#[test]
fn a_pinned_partition_keeps_its_leader_and_a_draining_broker_leads_nothing() {
    let mut survey = grown(&[""; 3], 3);
    survey.placements[1].pin = Some(crate::admin::Pin::Replicas);
    assert_eq!(targets(&survey)[1][0], 1);
    survey.placements[1].pin = None;
    survey.nodes[0].draining = true;
    assert!(targets(&survey).iter().all(|to| to[0] != 1 && to.contains(&1)));
}

#[test]
fn a_partition_is_complete_only_when_its_move_has_ended() {
    for (nodes, moving_to, move_reason, expected) in [
        (&[1][..], &[][..], None, Stage::Lacking),
        (&[1, 2, 3], &[1, 2, 3], Some(MoveReason::Manual), Stage::Moving),
        (&[1, 2, 3], &[1], Some(MoveReason::Manual), Stage::Deferred),
        (&[1, 2, 3], &[], None, Stage::Complete),
        (&[1, 2, 3], &[1, 2, 4], Some(MoveReason::Balance), Stage::Complete),
        (&[1, 2, 3, 4, 5], &[], None, Stage::Complete),
    ] {
        let placement = PartitionState { move_reason, ..placement(0, nodes, moving_to) };
        assert_eq!(stage(&placement, 3), expected, "{placement:?}");
    }
}
