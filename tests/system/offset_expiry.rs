//! Committed offsets stay, unless their space is needed.

use caudal_harness::wait;
use caudal_tests::budgets::{commit, neighbours};
use caudal_tests::wrong_clock::{DAY_MS, WrongClock};

#[tokio::test(flavor = "multi_thread")]
async fn by_default_offsets_expire_only_to_make_space_and_the_oldest_first() {
    let clock = WrongClock::compile();
    let mut cluster =
        clock.fixture().setting("max_group_bytes=1MiB").topic("t -p 10 -c retention.ms=-1").cluster(3);
    let names = neighbours().take(30).collect::<Vec<_>>();
    for name in &names[..2] {
        assert!(commit(&cluster.brokers[0], name, 10).await, "{name}");
    }
    clock.restart_all_ahead(&mut cluster, DAY_MS);
    cluster.input("a\n").ok("produce t -p 0");
    assert_eq!(cluster.ok("consume t -g billing -e"), "a\n");
    for name in &names[2..20] {
        assert!(commit(&cluster.brokers[0], name, 10).await, "{name}");
    }

    clock.restart_all_ahead(&mut cluster, 40 * DAY_MS);
    for name in &names[20..24] {
        assert!(commit(&cluster.brokers[0], name, 10).await, "{name}");
    }
    let health = wait::until("health names a group", || {
        wait::contains(cluster.run("cluster health").stderr, "offsets-expired")
    });
    assert!(health.contains(&format!("{:?}", names[0])), "{health}");
    assert_eq!(cluster.ok("consume t -g billing -e"), "");

    // The budget has space for 25 such groups.
    for name in &names[24..] {
        wait::until_async("the new group fits", async || {
            wait::equal(commit(&cluster.brokers[0], name, 10).await, true)
        })
        .await;
    }
    assert!(cluster.ok("group list").contains(&format!("{} ", names[19])));
}
