//! A coordinator with a large budget, in a cluster.

use caudal_harness::suite::size;
use caudal_harness::{Fixture, wait};
use caudal_tests::budgets::{commit, neighbours};

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_that_was_down_catches_up_with_a_large_coordinator() {
    // The long form needs a snapshot of more than 64 MiB.
    let groups = size(20, 1200);
    let mut cluster = Fixture::new().setting("max_group_bytes=128MiB").cluster(3);
    cluster.wait_until_healthy();
    cluster.brokers[2].kill().unwrap();
    cluster.ok("topic create t -p 20 -r 3");
    for name in neighbours().take(groups) {
        assert!(commit(&cluster.brokers[0], &name, 20).await, "{name}");
    }
    cluster.brokers[2].restart().unwrap();
    cluster.wait_until_healthy();
    cluster.brokers[0].kill().unwrap();
    assert!(commit(&cluster.brokers[2], "billing", 1).await);
    let listed = || cluster.run("group list").stdout.matches("job-").count();
    wait::until("all groups are listed", || wait::equal(listed(), groups));
}
