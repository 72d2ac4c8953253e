//! The readiness and the metrics of the brokers of a cluster.

use std::collections::BTreeMap;

use caudal_harness::{Cluster, Fixture, wait};
use caudal_tests::http::{OWN_PARTITIONS, get, scrape, window};

#[test]
fn readiness_ends_before_the_broker_does() {
    let cluster = Fixture::new().topic("t -p 12 -r 3").cluster(3);
    // Nobody can take over, so that the orderly stop waits for a while.
    cluster.brokers[1].pause().unwrap();
    cluster.brokers[2].pause().unwrap();
    let address = window(&cluster.brokers[0]).to_owned();
    cluster.brokers[0].terminate().unwrap();
    // `get` fails the test if the broker has exited.
    wait::until("/readyz reports the shutdown", || {
        wait::that(get(&address, "/readyz"), |(status, why)| *status == 503 && why.contains("shutting down"))
    });
}

#[test]
fn lag_and_missing_replicas_are_seen_by_the_leader() {
    let mut cluster = Fixture::new().topic("t -p 6 -r 3").cluster(3);
    let brokers = |cluster: &Cluster, up: &[usize]| -> Vec<BTreeMap<String, f64>> {
        up.iter().map(|at| scrape(&cluster.brokers[*at])).collect()
    };
    let sum =
        |pages: &[BTreeMap<String, f64>], name: &str| -> f64 { pages.iter().map(|page| page[name]).sum() };
    let lags = |pages: &[BTreeMap<String, f64>], name: &str| -> Vec<(String, f64)> {
        let all = pages.iter().flatten().filter(|(series, _)| series.starts_with(name));
        all.map(|(series, value)| (series.clone(), *value)).collect()
    };
    wait::until("the metrics show all leaders and their followers", || {
        let pages = brokers(&cluster, &[0, 1, 2]);
        let sums = ["caudal_leaders", "caudal_control_leader", "caudal_nodes"].map(|name| sum(&pages, name));
        wait::equal(sums, [6.0 + OWN_PARTITIONS, 1.0, 9.0])?;
        // Two for each partition.
        wait::equal(lags(&pages, "caudal_replica_lag_entries{topic=\"t\"").len(), 12)
    });
    let dead = format!("node=\"{}\"}}", cluster.brokers[2].node());
    cluster.brokers[2].kill().unwrap();
    cluster.input("a\nb\nc\nd\ne\nf\n").ok("produce t");
    wait::until("the metrics show the missing replica", || {
        let pages = brokers(&cluster, &[0, 1]);
        wait::equal(sum(&pages, "caudal_under_replicated_partitions"), 6.0 + OWN_PARTITIONS)?;
        wait::that(lags(&pages, "caudal_replica_lag_entries{topic=\"t\""), |lags| {
            lags.iter().any(|(series, lag)| series.ends_with(&dead) && *lag >= 1.0)
        })?;
        wait::equal(sum(&pages, &format!("caudal_node_up{{{dead}")), 0.0)?;
        wait::that(sum(&pages, &format!("caudal_peer_dropped_messages_total{{{dead}")), |dropped| {
            *dropped > 0.0
        })
    });
    cluster.brokers[2].restart().unwrap();
    wait::until("the replica catches up", || {
        wait::equal(sum(&brokers(&cluster, &[0, 1, 2]), "caudal_under_replicated_partitions"), 0.0)
    });
    cluster.stop();
}
