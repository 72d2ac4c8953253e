//! What operators see when brokers are down, replaced, or reverted to an older state.

use std::fs;
use std::path::{Path, PathBuf};

use caudal_broker::ids::TopicId;
use caudal_harness::{Broker, Fixture, wait};
use caudal_tests::console::assert_page;
use caudal_tests::disk::{copy, wait_until_stored};
use caudal_tests::http::{get, scrape, wait_for_metric, window};

/// Waits until the output of a failing `cluster health` has all these parts.
#[track_caller]
fn wait_for_health(broker: &Broker, parts: &[&str]) -> String {
    wait::until(&format!("health reports {parts:?}"), || {
        wait::that(broker.run("cluster health").stdout, |text| parts.iter().all(|part| text.contains(part)))
    })
}

#[test]
fn unavailable_partitions_are_told_from_a_broker_that_is_merely_down() {
    let mut cluster = Fixture::new().topic("sole -p 3 -r 1").cluster(3);
    let lost = cluster.leader("sole", 0);
    let mut lost = cluster.brokers.remove(lost);
    let (node, survivor) = (lost.node(), &cluster.brokers[0]);
    // A broker that dies after only one of the others has had its first probe looks like a broken link for a second.
    wait::until("the brokers have exchanged several probes", || {
        wait::that(scrape(&lost)["caudal_uptime_seconds"], |seconds| *seconds >= 4.0)
    });
    lost.kill().unwrap();

    let health =
        wait_for_health(survivor, &["under-replicated, 1 unavailable", &format!("start node {node}")]);
    assert!(health.contains("sole:0") && !health.contains("behind"), "{health}");
    let state = survivor.json("cluster partitions sole")["partitions"][0].take();
    assert!(state["leader_node"].is_null() && state["replicas"][0]["in_step"] == false, "{state}");
    for command in ["cluster partitions sole", "topic describe sole"] {
        let warning = survivor.run(command).stderr;
        assert!(warning.contains("no leader is known for 1 partition,"), "{warning}");
    }
    assert_page(survivor, "/", "1 unavailable");
    assert_page(survivor, "/topics/sole/partitions", "No leader");
    wait::until("only the controller counts the partition", || {
        let gauges = cluster.brokers.iter().map(scrape);
        let gauges: Vec<_> =
            gauges.map(|it| (it["caudal_control_leader"], it["caudal_offline_partitions"])).collect();
        wait::that(gauges, |gauges| gauges.contains(&(1.0, 1.0)) && gauges.contains(&(0.0, 0.0)))
    });

    fs::remove_dir_all(lost.data()).unwrap();
    lost.restart().unwrap();
    let health =
        wait_for_health(survivor, &["it was replaced by node 4", &format!("the replaced node {node}")]);
    assert!(!health.contains("start node"), "{health}");
    wait::until("the warning agrees", || {
        wait::contains(survivor.run("cluster health").stderr, &format!("node {node} was replaced by node 4;"))
    });

    lost.kill().unwrap();
    cluster.brokers[1].kill().unwrap();
    let survivor = &cluster.brokers[0];
    wait_for_health(survivor, &["there is no controller"]);
    wait::until("the creation of a topic fails for that reason", || {
        wait::contains(survivor.run("topic create t --timeout 8s").stderr, "the cluster has no controller")
    });
}

fn snapshot(broker: &Broker, name: &str) -> PathBuf {
    broker.pause().unwrap();
    copy(broker.data(), &broker.path(name));
    broker.go_on().unwrap();
    broker.path(name)
}

fn restore(broker: &mut Broker, snapshot: &Path) {
    broker.kill().unwrap();
    fs::remove_dir_all(broker.data()).unwrap();
    fs::rename(snapshot, broker.data()).unwrap();
}

/// Kills a follower of the control partition, and gives it a directory that lacks a topic which it has acknowledged.
fn revert(broker: &mut Broker) {
    let older = snapshot(broker, "older");
    // It has acknowledged the first topic by the time that it has stored the second.
    for topic in ["newer", "newest"] {
        broker.ok(("topic create -r 3", topic));
        wait_until_stored(std::slice::from_ref(broker), Some(TopicId::CONTROL), topic);
    }
    restore(broker, &older);
}

#[test]
fn a_reverted_broker_exits_and_heals_at_its_next_start() {
    let mut cluster = Fixture::new().cluster(3);
    // It is a learner, so the controller keeps its term, and remembers what this broker has acknowledged.
    cluster.join(1);
    cluster.wait_until_usable();
    let broker = &mut cluster.brokers[3];
    revert(broker);
    broker.respawn().unwrap();
    assert_eq!(broker.wait().unwrap().code(), Some(1));
    assert!(broker.log().contains("start it again, and it restores them"), "{}", broker.log());
    broker.restart().unwrap();
    wait::until("it knows the topic", || wait::contains(broker.ok("topic list"), "newer"));
    cluster.wait_until_healthy();
}

#[test]
fn a_reverted_broker_without_seeds_is_not_ready_and_says_what_to_do() {
    let mut cluster = Fixture::new().cluster(1);
    let before_growth = snapshot(&cluster.brokers[0], "alone");
    cluster.join(2);
    cluster.wait_until_healthy();
    let [first, second, _] = &mut cluster.brokers[..] else { unreachable!() };
    // A drained broker does not remain the controller.
    first.ok("cluster drain 1");
    wait_for_metric(first, "caudal_control_leader", Some(0.0));
    revert(first);
    first.restart().unwrap();
    wait::until("it is not ready", || {
        wait::that(get(window(first), "/readyz"), |(status, why)| {
            *status == 503 && why.contains("cluster.seeds")
        })
    });
    wait_for_health(second, &["restart it with another broker in cluster.seeds"]);
    assert!(first.stop().unwrap().success());
    first.restart_with(&[&format!("cluster.seeds={}", second.ready("peer").unwrap())]).unwrap();
    first.ok("cluster undrain 1");
    cluster.wait_until_healthy();

    // With this directory it is the sole voter again, and follows no leader.
    let first = &mut cluster.brokers[0];
    restore(first, &before_growth);
    first.respawn().unwrap();
    assert_eq!(first.wait().unwrap().code(), Some(1));
    assert!(first.log().contains("apart from its cluster"), "{}", first.log());
}
