//! `caudal cluster rebalance` fills a new broker without losing a record, and can be cancelled, killed and run again.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};

use caudal_harness::broker_bin::{binary, caudal};
use caudal_harness::cluster_bin::Cluster;
use caudal_harness::wait::polls;
use caudal_tests::load::{PARTITIONS, TOPIC, judge, more_acked, scan, writers};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::cluster::done;

const REBALANCE: [&str; 5] = ["cluster", "rebalance", "--yes", "--timeout", "60s"];

/// A rebalance in the background. Dropping it kills it.
struct Background(Child);

impl Background {
    /// Waits until two replicas are being copied to the fourth broker, or have been.
    fn start(cluster: &Cluster, rate: &str) -> Background {
        let mut command = Command::new(binary());
        command.args(REBALANCE).args(["--rate", rate, "-b", &cluster.addresses()]);
        let rebalance = Background(command.stdin(Stdio::null()).stdout(Stdio::null()).spawn().unwrap());
        until("two copies have started", || replicas(cluster)[3] >= 2);
        rebalance
    }

    fn exit_code(&mut self) -> Option<i32> {
        until("the command exits", || self.0.try_wait().unwrap().is_some());
        self.0.wait().unwrap().code()
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

pub(crate) fn until(what: &str, mut condition: impl FnMut() -> bool) {
    assert!(polls().any(|()| condition()), "timed out waiting until {what}");
}

fn json(cluster: &Cluster, words: &[&str]) -> Value {
    serde_json::from_str(&done(cluster, &[words, &["--json"]].concat())).unwrap()
}

pub(crate) fn list(value: &Value) -> Vec<Value> {
    value.as_array().unwrap().clone()
}

fn plan(cluster: &Cluster) -> Value {
    json(cluster, &[&REBALANCE[..], &["--dry-run"]].concat())
}

fn moving(cluster: &Cluster) -> Vec<Value> {
    list(&json(cluster, &["cluster", "move-status"])["partitions"])
}

/// The replicas of each broker, once the moves in progress have finished.
fn replicas(cluster: &Cluster) -> Vec<u64> {
    shares(&plan(cluster), "before", "replicas")
}

/// One number for each broker, from a plan.
fn shares(plan: &Value, when: &str, what: &str) -> Vec<u64> {
    list(&plan["nodes"]).iter().map(|node| node[when][what].as_u64().unwrap()).collect()
}

/// Three brokers with the topic `large` of four equal partitions, and an empty fourth. Returns the records of each partition.
pub(crate) fn grown(directory: &Path, kib: usize) -> (Cluster, String) {
    let mut cluster = Cluster::start(directory, 3).unwrap();
    // On a slow machine, the controller would fill the fourth broker first.
    done(&cluster, &["cluster", "balancer", "set", "--mode", "repair"]);
    done(&cluster, &["topic", "create", "large", "-p", "4", "-r", "3", "-c", "max.message.bytes=65536"]);
    let records: String = (0..kib).map(|number| format!("{number:01023}\n")).collect();
    for partition in ["0", "1", "2", "3"] {
        let words = ["produce", "large", "-p", partition];
        let out = caudal(&cluster.addresses(), &words, records.as_bytes()).unwrap();
        assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    }
    cluster.join(directory, 1).unwrap();
    until("the cluster is healthy", || is_healthy(&cluster));
    (cluster, records)
}

pub(crate) fn is_healthy(cluster: &Cluster) -> bool {
    caudal(&cluster.addresses(), &["cluster", "health"], b"").unwrap().status.success()
}

fn assert_intact(cluster: &Cluster, records: &str) {
    for partition in ["0", "1", "2", "3"] {
        assert!(done(cluster, &["consume", "large", "-p", partition, "-e"]) == records, "large:{partition}");
    }
}

#[test]
fn a_fourth_broker_is_filled_under_load_and_no_record_is_lost() {
    let directory = tempfile::tempdir().unwrap();
    let (mut cluster, records) = grown(directory.path(), 3 * 1024);
    // Without this, the new topic would be placed on the fourth broker from the start.
    done(&cluster, &["cluster", "drain", "4"]);
    done(&cluster, &["topic", "create", TOPIC, "-p", &PARTITIONS.to_string(), "-r", "3"]);
    done(&cluster, &["cluster", "undrain", "4"]);
    until("the cluster is healthy", || is_healthy(&cluster));
    let history = Arc::new(Mutex::new(Vec::new()));
    let addresses = cluster.addresses();
    let mut writers = writers(&addresses, &history);
    more_acked(&mut writers, 50);
    let unconfirmed = caudal(&addresses, &["cluster", "rebalance"], b"").unwrap();
    assert_eq!(unconfirmed.status.code(), Some(2));
    assert_eq!((replicas(&cluster), moving(&cluster)), (vec![7, 7, 7, 0], vec![]));

    let executed = json(&cluster, &REBALANCE);
    let is_copied = |it: &Value| it["topic"] == TOPIC && list(&it["to"]).contains(&4.into());
    assert!(list(&executed["moves"]).iter().any(is_copied), "{executed}");
    until("the placement is the planned one", || {
        let now = plan(&cluster);
        ["replicas", "leaders"]
            .iter()
            .all(|what| shares(&now, "before", what) == shares(&executed, "after", what))
    });
    more_acked(&mut writers, 50);
    writers.into_iter().for_each(|writer| writer.finish());

    // Without the first broker, the new replicas are needed for a majority.
    until("the cluster is healthy", || is_healthy(&cluster));
    cluster.brokers[0].kill().unwrap();
    scan(&addresses, &history);
    judge(&history);
    assert_intact(&cluster, &records);
    let rejected = caudal(&addresses, &REBALANCE[..3], b"").unwrap();
    let error = String::from_utf8_lossy(&rejected.stderr);
    assert!(!rejected.status.success() && error.contains("cannot get the sizes on node"), "{error}");
}

#[test]
fn a_rebalance_can_be_interrupted_killed_cancelled_and_run_again() {
    let directory = tempfile::tempdir().unwrap();
    let (cluster, records) = grown(directory.path(), 8 * 1024);
    let settles_at = |expected: [u64; 4]| {
        until("the moves have ended", || moving(&cluster).is_empty() && replicas(&cluster) == expected);
    };

    // At this rate, a move would take longer than the test waits for anything.
    let mut interrupted = Background::start(&cluster, "64KiB");
    kill_process(Pid::from_child(&interrupted.0), Signal::INT).unwrap();
    assert_eq!(interrupted.exit_code(), Some(130));
    settles_at([4, 4, 4, 0]);

    // After a kill the moves continue, and the next plan builds on them.
    drop(Background::start(&cluster, "64KiB"));
    let resumed = plan(&cluster);
    assert_eq!(list(&resumed["moves"]).iter().filter(|it| it["in_progress"] == true).count(), 2, "{resumed}");
    assert_eq!(shares(&resumed, "after", "replicas"), [3; 4]);
    assert_eq!(json(&cluster, &["cluster", "rebalance", "--cancel"])["cancelled"], 2);
    settles_at([4, 4, 4, 0]);

    drop(Background::start(&cluster, "8MiB"));
    until("a run completes", || {
        let out = caudal(&cluster.addresses(), &REBALANCE, b"").unwrap();
        // The last request of the killed run may take effect after this one has planned.
        assert!(matches!(out.status.code(), Some(0 | 4)), "{}", String::from_utf8_lossy(&out.stderr));
        out.status.success()
    });
    settles_at([3; 4]);
    // The moves that were in progress have limited the choice of leaders.
    done(&cluster, &REBALANCE);
    until("each broker leads one partition", || {
        let partitions = list(&json(&cluster, &["cluster", "partitions", "large"])["partitions"]);
        (1..=4).all(|node| partitions.iter().any(|partition| partition["leader_node"] == node))
    });
    assert!(list(&plan(&cluster)["moves"]).is_empty());
    assert_eq!(json(&cluster, &["cluster", "balancer", "status"])["pinned_partitions"], 0);
    assert_intact(&cluster, &records);
}

#[test]
fn a_rebalance_overrides_pins_unless_told_to_keep_them_and_adds_none() {
    let directory = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(directory.path(), 3).unwrap();
    done(&cluster, &["topic", "create", "t", "-p", "3", "-r", "3"]);
    let pinned = || json(&cluster, &["cluster", "balancer", "status"])["pinned_partitions"].clone();
    let leaders_are = |expected: [u64; 3]| {
        until("the leaders have changed", || {
            shares(&plan(&cluster), "before", "leaders") == expected && moving(&cluster).is_empty()
        });
    };
    leaders_are([1, 1, 1]);
    for partition in list(&json(&cluster, &["cluster", "partitions", "t"])["partitions"]) {
        let to = if partition["replicas"][1]["node_id"] == 2 { "1,3,2" } else { "1,2,3" };
        done(&cluster, &["cluster", "move", &format!("t:{}", partition["partition"]), "--to", to, "--yes"]);
    }
    until("the moves have pinned the leaders", || pinned() == 3);
    leaders_are([3, 0, 0]);
    assert!(list(&json(&cluster, &["cluster", "rebalance", "--keep-pinned"])["moves"]).is_empty());
    assert_eq!(shares(&plan(&cluster), "after", "leaders"), [1, 1, 1]);

    done(&cluster, &["cluster", "unpin", "--all"]);
    done(&cluster, &REBALANCE);
    leaders_are([1, 1, 1]);
    assert_eq!(pinned(), 0);
}
