//! Scenes in which brokers die, lose their volumes or are removed.

use caudal_broker::ids::{NodeId, PartitionId};
use caudal_broker::log::Voters;
use caudal_broker::state::BalancerMode;

use super::cluster::{Cluster, Layout, partition};
use super::operator::{DEAD_AFTER, cancel_move, cancel_removal, drain, move_to, pause, remove, set_mode};

/// Two partitions on nodes 1, 2 and 3, and further brokers that are empty.
pub(super) fn three_and(empty: usize) -> Cluster {
    let mut cluster = Cluster::new(Layout::of(3));
    cluster.create_topic(2, 3);
    cluster.grow(empty);
    cluster.converge(30);
    cluster.load.interval = 20;
    cluster
}

#[test]
fn a_drain_during_a_removal_lowers_no_replication_factor() {
    let mut cluster = three_and(1);
    cluster.submit(remove(3));
    cluster.request(&drain(4, true));
    cluster.converge(60);
    cluster.request(&drain(4, false));
    cluster.converge(60);
    assert_eq!(cluster.catalog.members().len(), 3);
}

#[test]
fn both_identities_of_a_host_that_was_wiped_twice_can_be_removed() {
    for order in [[3, 4], [4, 3]] {
        let mut cluster = three_and(0);
        for _ in 0..2 {
            cluster.wipe(2);
            cluster.until("it joins", 30, |it| it.running.len() == 3);
        }
        for node in order {
            cluster.request(&remove(node));
            cluster.run(20);
        }
        cluster.converge(60);
        assert_eq!(cluster.catalog.members().len(), 3);
        cluster.kill(0);
        cluster.converge(30);
    }
}

#[test]
fn a_move_that_keeps_a_dead_broker_ends_when_that_broker_is_removed() {
    for cancels in [false, true] {
        let mut cluster = three_and(1);
        cluster.kill(2);
        cluster.request(&move_to(0, &[1, 3, 4]));
        cluster.run(8);
        if cancels {
            cluster.request(&cancel_move(0));
        }
        cluster.request(&remove(3));
        cluster.converge(60);
        assert_eq!(cluster.catalog.members().len(), 3);
    }
}

#[test]
fn hosts_that_are_wiped_in_turn_take_over_without_a_command() {
    let mut cluster = three_and(0);
    for at in 0..3 {
        cluster.wipe(at);
        cluster.converge(30);
    }
    assert_eq!(cluster.member_ids(), [4, 5, 6]);
}

#[test]
fn a_volume_that_was_not_mounted_returns_and_replaces_its_substitute() {
    let mut cluster = three_and(0);
    let volume = cluster.wipe(2);
    cluster.until("it joins", 30, |it| it.running.len() == 3);
    cluster.mount(2, volume);
    cluster.until("the substitute is forgotten", 60, |it| it.member_ids() == [1, 2, 3]);
    cluster.converge(30);
}

#[test]
fn a_dead_broker_is_repaired_only_after_its_time_in_a_mode_that_allows_it_and_without_a_pause() {
    for excuse in [None, Some(set_mode(BalancerMode::Manual)), Some(pause(true))] {
        let mut cluster = three_and(1);
        cluster.request(&set_mode(BalancerMode::Repair));
        excuse.iter().for_each(|request| cluster.request(request));
        cluster.kill(2);
        cluster.expect_no_moves(if excuse.is_some() { 3 * DEAD_AFTER } else { DEAD_AFTER - 1 });
        cluster.request(&set_mode(BalancerMode::Repair));
        cluster.request(&pause(false));
        assert!(cluster.check_healed().is_err());
        cluster.converge(DEAD_AFTER + 120);
        assert_eq!((cluster.replicas_on(3), cluster.member_ids()), (0, vec![1, 2, 3, 4]));
    }
}

#[test]
fn a_target_may_die_before_during_or_after_joint_consensus() {
    let stages: [fn(&Voters, u64) -> bool; 3] = [
        |voters, target| voters.learners.contains(&target),
        |voters, target| voters.has(target) && !voters.voters_outgoing.is_empty(),
        |voters, target| voters.has(target) && voters.voters_outgoing.is_empty(),
    ];
    for has_reached in stages {
        let (mut cluster, id) = (three_and(2), partition(0));
        cluster.request(&set_mode(BalancerMode::Repair));
        cluster.request(&move_to(0, &[1, 2, 4]));
        let target = cluster.placement(id).wanted()[2].1.0;
        cluster.hops = 2;
        cluster.until("the move reaches the stage", 30, |it| {
            let voters = it.leader(id).and_then(|at| it.hosts[at].broker.as_ref()?.voters(id));
            voters.is_some_and(|voters| has_reached(&voters, target))
        });
        cluster.kill(3);
        cluster.converge(DEAD_AFTER + 120);
        assert_eq!(cluster.replicas_on(4), 0);
    }
}

#[test]
fn a_new_controller_restarts_the_timers() {
    let mut cluster = three_and(1);
    cluster.request(&set_mode(BalancerMode::Repair));
    cluster.request(&move_to(0, &[2, 3, 4]));
    cluster.converge(30);
    cluster.kill(3);
    cluster.run(DEAD_AFTER - 3);
    cluster.restart_after(cluster.leader(PartitionId::CONTROL).expect("a controller"), 2);
    cluster.expect_no_moves(DEAD_AFTER - 1);
    cluster.converge(120);
}

#[test]
fn a_flapping_broker_counts_as_dead() {
    let mut cluster = three_and(1);
    cluster.request(&set_mode(BalancerMode::Repair));
    for _ in 0..6 {
        cluster.restart_after(2, DEAD_AFTER - 2);
        cluster.run(DEAD_AFTER);
    }
    cluster.converge(30);
    assert_eq!(cluster.replicas_on(3), 0);
}

#[test]
fn removals_can_overlap_and_be_cancelled_but_not_leave_too_few_brokers() {
    let mut cluster = three_and(2);
    cluster.request(&remove(2));
    cluster.request(&remove(3));
    assert!(cluster.try_request(&remove(1)).is_err());
    cluster.run(2);
    cluster.request(&cancel_removal(2));
    cluster.converge(60);
    assert_eq!(cluster.member_ids(), [1, 2, 4, 5]);
}

#[test]
fn a_dead_control_voter_does_not_block_the_removal_of_another_broker() {
    let mut cluster = three_and(0);
    cluster.kill(2);
    cluster.grow(1);
    cluster.run(3);
    cluster.request(&remove(4));
    cluster.converge(120);
    assert_eq!(cluster.member_ids(), [1, 2, 3]);
}

#[test]
fn a_dead_learner_does_not_keep_a_live_one_from_replacing_a_dead_control_voter() {
    let mut cluster = three_and(2);
    cluster.kill(2);
    cluster.kill(4);
    cluster.run(3);
    cluster.request(&remove(2));
    cluster.request(&remove(3));
    cluster.converge(120);
    assert_eq!(cluster.member_ids(), [1, 2, 4, 5]);
}

#[test]
fn a_learner_that_has_just_died_is_not_promoted() {
    let moving = || {
        let mut cluster = three_and(1);
        cluster.load.interval = 0;
        cluster.request(&move_to(0, &[1, 3, 4]));
        cluster
    };
    let is_promoted = |it: &Cluster| {
        let (id, target) = (partition(0), it.placement(partition(0)).wanted()[2].1);
        it.broker(NodeId(1)).and_then(|broker| broker.voters(id)).is_some_and(|voters| voters.has(target.0))
    };
    // An identical run shows when the promotion is due.
    let (mut undisturbed, mut cluster) = (moving(), moving());
    undisturbed.until("the learner is promoted", 10, is_promoted);
    cluster.until("the promotion is due", 10, |it| it.ticks + 3 >= undisturbed.ticks);
    cluster.kill(3);
    cluster.run(5);
    cluster.require(!is_promoted(&cluster), "the dead learner votes");
}
