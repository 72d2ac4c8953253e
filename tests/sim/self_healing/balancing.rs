//! Scenes in which every partition is fully replicated, and moves only for disk space, racks or load.

use std::collections::BTreeSet;

use caudal_broker::ids::NodeId;
use caudal_harness::suite::size;

use super::TWO_HOURS;
use super::cluster::{Cluster, Layout, partition};
use super::disks::GIB;
use super::operator::{move_to, pause, unpin};

/// A cluster whose partitions have 2 GiB each.
fn filled(layout: Layout, partitions: i32, replicas: i32) -> Cluster {
    let mut cluster = Cluster::new(layout);
    cluster.create_topic(partitions, replicas);
    cluster.sizes = vec![2 * GIB; partitions as usize];
    cluster.load.interval = 50;
    cluster
}

impl Cluster {
    pub(super) fn partitions_that_share_a_rack(&self) -> usize {
        let rack = |node: NodeId| self.catalog.member(node).and_then(|member| member.rack.as_ref());
        let shared = self.placements().filter(|(_, it)| {
            it.replicas.iter().map(|(node, _)| rack(*node)).collect::<BTreeSet<_>>().len() < it.replicas.len()
        });
        shared.count()
    }

    fn used_gib(&self) -> Vec<u64> {
        (0..self.hosts.len()).map(|at| self.disk(at).used / GIB).collect()
    }

    fn expect_no_further_moves(&mut self) {
        self.expect_no_moves(size(0, TWO_HOURS));
    }
}

#[test]
fn a_fourth_broker_fills_with_few_copies_and_a_rolling_restart_then_moves_nothing() {
    let mut cluster = filled(Layout::of(3), 12, 3);
    cluster.grow(1);
    cluster.settle();
    assert_eq!(cluster.used_gib(), [18; 4]);
    // At most 1.2 times the minimum of 9.
    assert!(cluster.observed.copies <= 10, "{} copies", cluster.observed.copies);
    let led = (0..12).filter(|number| cluster.leader(partition(*number)) == Some(3)).count();
    assert!((2..=4).contains(&led), "it leads {led} of 12 partitions");
    let moves = cluster.observed.moves;
    cluster.rolling_restart();
    cluster.settle();
    assert_eq!(cluster.observed.moves, moves);
    cluster.expect_no_further_moves();
}

#[test]
fn loads_follow_the_capacities() {
    let mut cluster = filled(Layout::of(5), 8, 3);
    cluster.hosts[4].disk.capacity *= 2;
    cluster.settle();
    assert_eq!(cluster.used_gib(), [8, 8, 8, 8, 16]);
    cluster.expect_no_further_moves();
}

#[test]
fn a_full_disk_is_relieved_without_filling_another() {
    let mut cluster = filled(Layout::of(5), 10, 3);
    let before = cluster.used_gib();
    cluster.hosts[0].disk.used = (82 - before[0]) * GIB;
    cluster.hosts[1].disk.used = (69 - before[1]) * GIB;
    cluster.settle();
    let used = cluster.used_gib();
    assert!(used[0] <= 75 && used[1] <= 70, "{used:?}");
    cluster.expect_no_further_moves();
}

#[test]
fn racks_are_spread_unless_the_partition_is_pinned_or_the_balancer_paused() {
    let mut cluster = filled(Layout { racks: 3, ..Layout::of(4) }, 2, 3);
    cluster.request(&move_to(0, &[1, 2, 4]));
    cluster.settle();
    assert_eq!((cluster.targets(0), cluster.partitions_that_share_a_rack()), (vec![1, 2, 4], 1));
    cluster.request(&pause(true));
    cluster.request(&unpin());
    cluster.expect_no_moves(70);
    cluster.request(&pause(false));
    cluster.settle();
    assert_eq!(cluster.partitions_that_share_a_rack(), 0);
    cluster.expect_no_further_moves();
}

#[test]
fn single_replicas_do_not_move_for_balance() {
    let mut cluster = filled(Layout::of(3), 8, 1);
    cluster.grow(1);
    cluster.settle();
    assert_eq!(cluster.used_gib()[3], 0);
}
