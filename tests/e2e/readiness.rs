//! The readiness probe for rolling restarts waits, once per start, until the broker's replicas are in sync.

use caudal_harness::broker_bin::{Broker, caudal};
use caudal_harness::cluster_bin::Cluster;
use caudal_harness::wait::polls;
use caudal_tests::http::{get, window};

const IN_SYNC: &str = "/readyz?replicas=in-sync";

/// Waits for a response with this status, and returns its body.
fn await_status(broker: &Broker, path: &str, status: u16) -> String {
    let found = polls().map(|()| get(window(broker), path)).find(|(now, _)| *now == status);
    found.unwrap_or_else(|| panic!("{path} returns {:?}", get(window(broker), path))).1
}

/// Repeats a command until it succeeds and its output is accepted.
fn await_output(broker: &Broker, arguments: &[&str], accepts: impl Fn(&str) -> bool) {
    let mut outputs = polls().map(|()| caudal(broker.address(), arguments, b"").unwrap());
    let found = outputs.any(|out| out.status.success() && accepts(&String::from_utf8_lossy(&out.stdout)));
    assert!(found, "{arguments:?}: {:?}", caudal(broker.address(), arguments, b""));
}

/// Waits until the state of the topic's only partition, as JSON without spaces, is accepted.
fn await_partition(broker: &Broker, accepts: impl Fn(&str) -> bool) {
    await_output(broker, &["cluster", "partitions", "t", "--json"], |json| accepts(&json.replace(' ', "")));
}

#[test]
fn a_single_broker_is_in_sync() {
    let directory = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(directory.path(), 1).unwrap();
    assert_eq!(await_status(&cluster.brokers[0], IN_SYNC, 200), "ready\n");
}

#[test]
fn a_restarted_broker_waits_once_for_its_replicas() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(directory.path(), 3).unwrap();
    await_output(&cluster.brokers[0], &["topic", "create", "t", "-p", "1", "-r", "3"], |_| true);
    cluster.join(directory.path(), 2).unwrap();
    // The partition shares only one broker with the control partition's voters, so it can lose its quorum alone.
    let [broker, _, _, others @ ..] = &mut cluster.brokers[..] else { unreachable!() };
    let nodes = [&*broker, &others[0], &others[1]].map(|one| one.ready("node").unwrap()).join(",");
    await_output(broker, &["cluster", "health"], |_| true);
    await_output(broker, &["cluster", "move", "t:0", "--to", &nodes, "--yes"], |_| true);
    let is_moved = |json: &str| json.contains("\"node_id\":5") && json.contains("\"moving_to\":[]");
    await_partition(broker, is_moved);
    await_output(broker, &["cluster", "health"], |_| true);
    for joined in others.iter() {
        await_status(joined, IN_SYNC, 200);
    }

    for other in others.iter_mut() {
        other.kill().unwrap();
    }
    broker.kill().unwrap();
    broker.restart().unwrap();
    await_status(broker, "/readyz", 200);
    let mut responses = polls().map(|()| get(window(broker), IN_SYNC));
    let (status, why) = responses.find(|(status, why)| *status == 200 || why.contains("in sync")).unwrap();
    assert_eq!(status, 503, "{why}");

    for other in others.iter_mut() {
        other.restart().unwrap();
    }
    await_status(broker, IN_SYNC, 200);

    for other in others.iter_mut() {
        other.kill().unwrap();
    }
    await_partition(broker, |json| json.contains("\"leader_node\":null"));
    await_status(broker, IN_SYNC, 200);

    let node = broker.ready("node").unwrap();
    await_output(broker, &["cluster", "drain", node], |_| true);
    await_status(broker, IN_SYNC, 503);
}

#[test]
fn a_wiped_broker_is_in_sync_only_after_its_takeover() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(directory.path(), 3).unwrap();
    let [first, _, wiped] = &mut cluster.brokers[..] else { unreachable!() };
    await_output(first, &["cluster", "health"], |_| true);
    // One of these partitions is lost with the directory, so that the predecessor remains a member.
    await_output(first, &["topic", "create", "t", "-p", "3", "-r", "1"], |_| true);
    await_output(first, &["cluster", "balancer", "pause", "--yes"], |_| true);
    wiped.kill().unwrap();
    std::fs::remove_dir_all(wiped.data()).unwrap();
    wiped.restart().unwrap();
    await_status(wiped, "/readyz", 200);
    let mut responses = polls().map(|()| get(window(wiped), IN_SYNC));
    let (status, why) = responses.find(|(status, why)| *status == 200 || why.contains("__groups")).unwrap();
    assert!(status == 503 && why.contains("taking over from node"), "{why}");

    await_output(first, &["cluster", "balancer", "resume"], |_| true);
    await_status(wiped, IN_SYNC, 200);
}
