//! A POST is encoded with the latest schema, although it does not ask the registry's leader.

use caudal_broker::api::limits::{SCHEMAS_LEASE_MS, SCHEMAS_RENEWAL_MS};
use caudal_broker::runtime::clock::Clock;
use caudal_client::administration::schemas::Deletion;
use caudal_client::administration::topics::PartitionScope;
use caudal_harness::{Broker, Cluster, Fixture, wait};
use caudal_tests::http::scrape;
use caudal_tests::registry::{TOPIC, schema};
use caudal_tests::sdk::connect;
use caudal_tests::validation::post;

/// Its partition is on all brokers, and its writes need no sync.
const RECORDS: &str = "t -r 3 -c durability=memory";

async fn register(broker: &Broker, number: usize) -> i32 {
    let registry = connect(broker).await.schemas();
    let register = async || Ok(registry.register("t-value", &schema(number)).await?);
    wait::until_async("a schema is registered", register).await.id
}

/// Posts the number 1. Returns the line that [`assert_stored`] expects if it is encoded with this schema.
fn post_expecting(broker: &Broker, id: Option<i32>) -> String {
    let offset = wait::until("a document is stored", || Ok(post(broker, "t", "1")?));
    let prefix = id.map(|id| format!("00{id:08x}")).unwrap_or_default();
    format!("{offset} {prefix}31")
}

fn assert_stored(cluster: &Cluster, expected: &[String]) {
    let stored = cluster.ok(("consume t -e -f", [r"%o %v{hex}\n"]));
    for line in expected {
        assert!(stored.lines().any(|other| other == line), "expected {line} in\n{stored}");
    }
}

/// Posts to all brokers in turn, and asserts that they call each other only as often as the renewals require.
fn assert_no_request_for_each_post(cluster: &Cluster) {
    let requests = || -> f64 {
        let samples = cluster.brokers.iter().flat_map(scrape);
        let is_counted =
            |name: &str| name.starts_with("caudal_requests_total") && name.contains("CoordinateSchemas");
        samples.filter(|(name, _)| is_counted(name)).map(|(_, count)| count).sum()
    };
    let clock = Clock::start();
    let before = requests();
    for broker in cluster.brokers.iter().cycle().take(90) {
        post_expecting(broker, None);
    }
    let made = requests() - before;
    let elapsed_ms = clock.micros() / 1000;

    // A catch-up has up to three requests. Each broker may be in one at the beginning, and need another for its first POST.
    let catch_ups = 2 + elapsed_ms / SCHEMAS_RENEWAL_MS + 1;
    assert!(made > 0.0 || before > 0.0, "the requests are not counted");
    assert!(made <= (3 * 3 * catch_ups) as f64, "{made} requests in {elapsed_ms} ms");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_broker_follows_each_change_at_once_and_makes_no_request_for_a_post() {
    let cluster = Fixture::new().topic(RECORDS).cluster(3);
    let mut expected = Vec::new();
    let mut post_to_all =
        |id| expected.extend(cluster.brokers.iter().map(|broker| post_expecting(broker, id)));
    post_to_all(None);
    assert_no_request_for_each_post(&cluster);

    for (number, broker) in cluster.brokers.iter().enumerate() {
        post_to_all(Some(register(broker, number).await));
    }
    assert_no_request_for_each_post(&cluster);

    connect(&cluster).await.schemas().delete("t-value", None, Deletion::Soft).await.unwrap();
    post_to_all(None);
    assert_stored(&cluster, &expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_waits_for_the_lease_of_a_broker_that_does_not_respond() {
    let cluster = Fixture::new().topic(RECORDS).cluster(3);
    let first = register(&cluster.brokers[0], 1).await;
    let admin = connect(&cluster).await.admin();
    let leader = wait::until_async("the registry has a leader", async || {
        let log = admin.partition_states(PartitionScope::Topic(TOPIC)).await?.pop();
        Ok(log.and_then(|log| log.leader_node).ok_or("none")?)
    })
    .await;
    let holder = cluster.brokers.iter().rfind(|broker| broker.node() != leader).unwrap();
    let leader = cluster.brokers.iter().find(|broker| broker.node() == leader).unwrap();

    // The holder has no lease before its first POST.
    let clock = Clock::start();
    let before = post_expecting(holder, Some(first));
    holder.pause().unwrap();
    let second = register(leader, 2).await;
    let waited_ms = clock.micros() / 1000;
    holder.go_on().unwrap();

    assert!(waited_ms >= SCHEMAS_LEASE_MS, "{waited_ms} ms");
    assert_stored(&cluster, &[before, post_expecting(holder, Some(second))]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lone_broker_follows_each_change_at_once() {
    let cluster = Fixture::new().topic("t").cluster(1);
    let broker = &cluster.brokers[0];
    let mut expected = vec![post_expecting(broker, None)];
    for number in 0..3 {
        expected.push(post_expecting(broker, Some(register(broker, number).await)));
    }
    assert_stored(&cluster, &expected);
}
