//! The main job, in the quick suite: a replicated topic and a consumer group survive a killed leader. The system suite has
//! the other tests of clusters.

use std::collections::BTreeSet;
use std::io::Write;
use std::ops::Range;

use caudal_harness::{Fixture, Signal, wait};

fn lines(numbers: Range<u32>) -> String {
    numbers.map(|number| format!("{number}\n")).collect()
}

#[test]
fn a_replicated_topic_and_its_consumer_group_survive_a_killed_leader() {
    let mut cluster = Fixture::new().topic("orders -r 3").cluster(3);
    let producer = cluster.spawn(("produce orders --print", [r"%v\n"]));
    let mut input = producer.stdin();
    let member = cluster.spawn("consume orders -g billing");
    input.write_all(lines(0..500).as_bytes()).unwrap();
    wait::until("the first records are acknowledged", || wait::equal(producer.stdout(), lines(0..500)));
    wait::until("the member has the first records", || wait::equal(member.stdout(), lines(0..500)));

    // The leader receives no further request, so the producer has records in flight when it dies.
    let leader = cluster.leader("orders", 0);
    cluster.brokers[leader].pause().unwrap();
    input.write_all(lines(500..1000).as_bytes()).unwrap();
    cluster.brokers[leader].kill().unwrap();
    input.write_all(lines(1000..1500).as_bytes()).unwrap();
    drop(input);
    assert_eq!(producer.finish().success().unwrap(), lines(0..1500), "each record is acknowledged once");
    assert_eq!(cluster.ok("consume orders -e"), lines(0..1500), "no record is lost, duplicated or reordered");

    // A member may receive a record again, but must not skip one.
    let received = || member.stdout().lines().filter_map(|line| line.parse().ok()).collect::<BTreeSet<u32>>();
    wait::until("the member has all records", || wait::equal(received(), (0..1500).collect::<BTreeSet<_>>()));
    member.signal(Signal::TERM);
    member.finish();
    cluster.input(lines(1500..1510)).ok("produce orders");
    assert_eq!(
        cluster.ok("consume orders -g billing -e"),
        lines(1500..1510),
        "the group has kept its offset"
    );
}
