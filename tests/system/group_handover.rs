//! A coordinator cannot write while it transfers its leadership. If the transfer fails, it catches up on what it has missed.

use std::time::Duration;

use caudal_harness::{Fixture, wait};

/// The group `readers` is stored in this partition of `__groups`.
const COORDINATOR_PARTITION: usize = 5;

/// Enough for a command to reach the broker, and well below the time after which a transfer is given up.
const COMMAND_TIME: Duration = Duration::from_millis(250);

#[test]
fn a_partition_that_is_added_during_a_handover_to_a_dying_broker_is_assigned() {
    let mut cluster = Fixture::new().topic("orders -p 1 -r 3").cluster(3);
    cluster.wait_until_healthy();
    cluster.input("old\n").ok("produce orders");
    let member = cluster.spawn("consume orders -g readers");
    wait::until("the member reads the first partition", || wait::contains(member.stdout(), "old\n"));

    let coordinator = wait::until("the group is in the expected partition", || {
        let node = cluster.json("group describe readers")["groups"][0]["coordinator"].take();
        wait::that(cluster.leader("__groups", COORDINATOR_PARTITION), |at| {
            node == cluster.brokers[*at].node()
        })
    });
    let controller = cluster.leader("__control", 0);
    let target = (0..3).find(|at| ![coordinator, controller].contains(at)).unwrap();
    let node = cluster.brokers[target].node();

    // The target still counts as in sync, but never takes over.
    cluster.brokers[target].pause().unwrap();
    let transfer = cluster.brokers[coordinator]
        .spawn(format!("cluster transfer-leader __groups:{COORDINATOR_PARTITION} --to {node}"));
    wait::pause(COMMAND_TIME);
    let _growth = cluster.brokers[controller].spawn("topic add-partitions orders -n 1");
    wait::pause(COMMAND_TIME);
    cluster.brokers[target].kill().unwrap();
    drop(transfer);

    wait::until("the new partition accepts a record", || {
        Ok(cluster.input("new\n").run("produce orders -p 1").success()?)
    });
    wait::until("the member reads the new partition", || wait::contains(member.stdout(), "new\n"));
}
