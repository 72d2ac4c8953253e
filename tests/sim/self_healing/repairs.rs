//! Scenes in which brokers die, lose their volumes or are removed.

use super::cluster::{Cluster, Layout};
use super::operator::{cancel_move, drain, move_to, remove};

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
    assert_eq!(cluster.catalog.members().map(|it| it.id.0).collect::<Vec<_>>(), [4, 5, 6]);
}

#[test]
fn a_dead_broker_can_be_removed() {
    let mut cluster = three_and(1);
    cluster.kill(2);
    cluster.request(&remove(3));
    cluster.converge(60);
    cluster.expect_no_moves(1000);
}
