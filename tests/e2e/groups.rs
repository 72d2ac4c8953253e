//! Members of a consumer group that stop or leave. The system suite has those that are killed under load.

use std::collections::BTreeSet;

use caudal_client::{GroupConfig, NewRecord};
use caudal_harness::Fixture;
use caudal_harness::wait::{self, PATIENCE};
use caudal_tests::sdk;

const TOPIC: &str = "orders";
const GROUP: &str = "billing";

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_stops_at_the_ends_does_so_while_further_records_come() {
    let broker = Fixture::new().topic("orders").broker();
    let client = sdk::connect(&broker).await;
    broker.input("x\n".repeat(50)).ok("produce orders");
    let producer = client.producer().build().await.unwrap();
    let member = broker.spawn("consume orders -g billing -o start -e");
    let producing = async {
        // There is always another one before it has waited.
        while member.is_running() {
            producer.send(NewRecord::to(TOPIC).value("more")).await.unwrap().await.unwrap();
        }
    };
    wait::done("the member to stop", producing).await;
    assert!(member.finish().success().unwrap().lines().count() >= 50);
}

#[tokio::test(flavor = "multi_thread")]
async fn who_leaves_for_good_keeps_no_partition_under_its_name() {
    let broker = Fixture::new().topic("orders -p 2").broker();
    let client = sdk::connect(&broker).await;
    let join = async |name| {
        // A session that outlives the test.
        let group = GroupConfig::new(GROUP).instance_id(name).session_timeout(10 * PATIENCE);
        client.consumer().group(group).subscribe([TOPIC]).build().await.unwrap()
    };
    let (going, mut staying) = (join("a").await, join("b").await);
    going.leave().await.unwrap();
    broker.input("0:a\n1:b\n").ok(r"produce orders -f %p:%v\n");
    let mut partitions = BTreeSet::new();
    let both = async {
        while partitions.len() < 2 {
            partitions.insert(staying.next().await.unwrap().unwrap().partition);
        }
    };
    wait::done("the other member to read both partitions", both).await;
}
