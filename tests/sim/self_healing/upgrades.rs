//! Clusters that began at format level 3. Their brokers run the current code, but announce the older level.

use caudal_broker::state::BalancerMode;

use super::cluster::{Cluster, Layout};
use super::operator::{cancel_move, drain, move_to, remove, set_mode};

fn three_old_and(empty: usize) -> Cluster {
    let mut cluster = Cluster::new(Layout { level: 3, ..Layout::of(3) });
    cluster.create_topic(4, 3);
    cluster.grow(empty);
    cluster.converge(30);
    cluster.load.interval = 50;
    cluster
}

#[test]
fn an_upgraded_cluster_moves_nothing_until_a_mode_is_chosen() {
    let mut cluster = three_old_and(1);
    cluster.rolling_restart();
    assert!(!cluster.catalog.has_balancer());
    cluster.activate_level();
    cluster.settle();
    assert_eq!(cluster.observed.moves, 0);
    cluster.request(&set_mode(BalancerMode::Full));
    cluster.settle();
    assert!(cluster.replicas_on(4) > 0);
}

#[test]
fn a_removal_works_at_level_3_and_lowers_no_replication_factor() {
    let mut cluster = three_old_and(1);
    cluster.submit(remove(3));
    cluster.request(&drain(4, true));
    cluster.converge(60);
    cluster.request(&drain(4, false));
    cluster.converge(60);
    assert_eq!((cluster.member_ids(), cluster.catalog.has_balancer()), (vec![1, 2, 4], false));
}

#[test]
fn a_move_that_a_dead_broker_blocked_at_level_3_ends_after_the_upgrade() {
    let mut cluster = three_old_and(1);
    cluster.kill(2);
    cluster.request(&move_to(0, &[1, 3, 4]));
    cluster.run(8);
    cluster.request(&cancel_move(0));
    cluster.request(&remove(3));
    cluster.run(20);
    assert!(cluster.check_healed().is_err());
    cluster.rolling_restart();
    cluster.activate_level();
    cluster.converge(120);
    assert_eq!(cluster.member_ids(), [1, 2, 4]);
}

#[test]
fn identities_that_were_wiped_at_level_3_can_be_removed_after_the_upgrade() {
    let mut cluster = three_old_and(0);
    for _ in 0..2 {
        cluster.wipe(2);
        cluster.until("it joins", 30, |it| it.running.len() == 3);
    }
    cluster.request(&move_to(0, &[1, 2, 4]));
    cluster.request(&remove(3));
    cluster.rolling_restart();
    cluster.activate_level();
    cluster.request(&remove(4));
    cluster.converge(120);
    assert_eq!(cluster.member_ids(), [1, 2, 5]);
}
