//! A scene for each rule that makes it safe to replace the target of a move. Without its rule, each deletes a voter's log.

use caudal_broker::ids::{NodeId, PartitionId};
use caudal_broker::node::Call;
use caudal_broker::state::BalancerMode;

use super::cluster::{Cluster, SECOND, partition};
use super::operator::{drain, nodes, reassign, set_mode};
use super::repairs::three_and;

/// Node 1 is the controller. Partition 0 is on nodes 1, 2 and 3, and led by node 2.
fn five() -> Cluster {
    let mut cluster = three_and(2);
    cluster.request(&set_mode(BalancerMode::Manual));
    cluster.request(&reassign(0, &[2, 3, 1]));
    cluster.converge(30);
    cluster.transfer(PartitionId::CONTROL, 1);
    cluster.transfer(partition(0), 2);
    cluster
}

impl Cluster {
    fn transfer(&mut self, id: PartitionId, to: i32) {
        self.call(id, Call::Transfer { partition: id, to: NodeId(to) });
        self.until("the leadership is transferred", 10, |it| it.leader(id) == Some(to as usize - 1));
    }

    /// Sets a target, and waits until its replicas vote and the leader has sent that status.
    fn reach(&mut self, target: &[i32]) {
        self.request(&reassign(0, target));
        self.until("the targets vote", 10, |it| {
            it.voting_nodes(partition(0)) == nodes(target).into_iter().collect()
        });
        self.run(3);
    }

    /// Delays the statuses of node 2, so that no move ends. Returns the tick of their arrival.
    fn hold_statuses(&mut self, seconds: u64) -> u64 {
        self.hosts[1].statuses_held_until = self.ticks + seconds * SECOND;
        self.hosts[1].statuses_held_until
    }

    /// Node 4 learns of a move to it, and then nothing more from the controller.
    fn leave_target_with_stale_catalog(&mut self) {
        self.hold_statuses(10);
        self.reach(&[2, 3, 4]);
        self.hosts[3].stale_until = self.ticks + 40 * SECOND;
    }
}

#[test]
fn a_move_to_fewer_replicas_ends_although_the_remaining_broker_is_drained() {
    let mut cluster = five();
    cluster.observed.requested_factors.insert(partition(0), 1);
    cluster.request(&reassign(0, &[3]));
    cluster.request(&drain(3, true));

    cluster.converge(30);
    assert_eq!(cluster.voting_nodes(partition(0)), nodes(&[3]).into_iter().collect());
}

#[test]
fn abandoned_targets_are_kept_until_the_move_ends() {
    let mut cluster = five();
    cluster.hold_statuses(15);
    cluster.reach(&[2, 3, 4]);
    cluster.request(&reassign(0, &[2, 3, 5]));
    cluster.request(&reassign(0, &[2, 1, 5]));
    cluster.converge(40);
    assert_eq!(cluster.targets(0), [1, 2, 5]);
}

#[test]
fn a_broker_that_is_chosen_again_keeps_its_replica() {
    let mut cluster = five();
    cluster.hold_statuses(15);
    cluster.reach(&[2, 3, 4]);
    cluster.request(&reassign(0, &[2, 3, 5]));
    cluster.request(&reassign(0, &[2, 3, 4]));
    cluster.converge(40);
    assert_eq!(cluster.targets(0), [2, 3, 4]);
}

#[test]
fn a_delayed_status_does_not_end_a_later_move_to_the_same_target() {
    let mut cluster = five();
    let arrival = cluster.hold_statuses(25);
    cluster.reach(&[2, 3, 4]);
    cluster.reach(&[2, 3, 1]);
    // The leader must not act on the third target before its first status arrives.
    cluster.hosts[1].stale_until = arrival + 5 * SECOND;
    cluster.request(&reassign(0, &[2, 3, 4]));
    cluster.converge(60);
}

#[test]
fn the_end_of_a_move_does_not_apply_to_a_target_that_was_proposed_before_it() {
    let mut cluster = five();
    let arrival = cluster.hold_statuses(10);
    cluster.reach(&[2, 3, 4]);
    cluster.until("the status is due", 15, |it| it.ticks + 1 >= arrival);
    cluster.request(&reassign(0, &[2, 3, 5]));
    cluster.converge(30);
}

#[test]
fn a_move_does_not_end_while_a_voter_knows_only_an_earlier_target() {
    let mut cluster = five();
    cluster.leave_target_with_stale_catalog();
    cluster.hosts[2].stale_until = cluster.hosts[3].stale_until;
    cluster.reach(&[2, 3, 1]);
    cluster.run(5);
    cluster.transfer(partition(0), 3);
    cluster.converge(90);
    assert_eq!(cluster.targets(0), [1, 2, 3]);
}

#[test]
fn a_restarted_leader_changes_no_voters_until_its_catalog_is_current() {
    let mut cluster = five();
    cluster.leave_target_with_stale_catalog();
    // Node 3 reports the new epoch, and crashes before the next second, in which it would store the commit index of its catalog.
    cluster.hosts[2].stale_until = u64::MAX;
    cluster.reach(&[2, 3, 1]);
    cluster.until("a second begins", 1, |it| it.ticks.is_multiple_of(SECOND));
    cluster.hosts[2].stale_until = 0;
    for _ in 1..SECOND {
        cluster.produce(partition(0), 20);
        cluster.tick();
    }
    cluster.hosts[2].stale_until = cluster.hosts[3].stale_until;
    cluster.restart_after(2, 1);
    cluster.run(4);
    assert_eq!(cluster.placement(partition(0)).moving, None);
    cluster.transfer(partition(0), 3);
    cluster.converge(90);
    assert_eq!(cluster.targets(0), [1, 2, 3]);
}
