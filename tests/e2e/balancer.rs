//! What operators see of automatic repair and balancing, and how they control it. The simulator tests the decisions.

use caudal_harness::broker_bin::{Broker, caudal};
use caudal_harness::cluster_bin::Cluster;
use caudal_harness::cluster_key::KeyFile;
use caudal_harness::suite::size;
use caudal_tests::console::assert_page;
use caudal_tests::http::scrape;
use serde_json::{Value, json};

use crate::cluster::done;
use crate::rebalance::{grown, is_healthy, list, until};

/// The exit code, the JSON document and the stderr of `caudal cluster LINE`.
fn attempt(cluster: &Cluster, line: &str) -> (i32, Value, String) {
    let words: Vec<&str> = ["cluster", "--json"].into_iter().chain(line.split(' ')).collect();
    let output = caudal(&cluster.addresses(), &words, b"").unwrap();
    let document = serde_json::from_slice(&output.stdout).unwrap_or_default();
    (output.status.code().unwrap(), document, String::from_utf8(output.stderr).unwrap())
}

fn run(cluster: &Cluster, line: &str) -> Value {
    let (code, document, error) = attempt(cluster, line);
    assert_eq!(code, 0, "{line}: {error}{document}");
    document
}

fn find(items: &Value, kind: &str) -> Option<Value> {
    items.as_array()?.iter().find(|it| it["kind"] == kind).cloned()
}

/// Waits until health reports a problem, and returns its text.
fn problem(cluster: &Cluster, kind: &str) -> String {
    let mut found = None;
    until(kind, || {
        found = find(&attempt(cluster, "health").1["problems"], kind);
        found.is_some()
    });
    found.unwrap()["text"].as_str().unwrap().to_owned()
}

/// Balancing fills no disk beyond 70 percent, and these brokers use that of the machine.
fn has_space(cluster: &Cluster) -> bool {
    list(&run(cluster, "balancer status")["nodes"]).iter().all(|node| {
        let [used, capacity] = ["disk_used_bytes", "disk_bytes"].map(|key| node[key].as_u64().unwrap_or(0));
        3 * used <= 2 * capacity
    })
}

fn metric(brokers: &[Broker], name: &str) -> f64 {
    brokers.iter().map(|broker| scrape(broker)[name]).sum()
}

#[test]
fn settings_and_pins_are_validated_and_stored() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start_with(directory.path(), 1, &["node.name=first"]).unwrap();
    done(&cluster, &["topic", "create", "t", "-p", "3"]);
    let settings = |cluster: &Cluster| {
        let status = run(cluster, "balancer status");
        json!(["mode", "dead_after_ms", "bytes_per_second", "pinned_partitions"].map(|key| &status[key]))
    };
    for (line, code, text) in [
        ("balancer set", 2, "required"),
        ("balancer set --mode off", 2, "manual, repair or full"),
        ("balancer set --rate 1KiB", 2, "64KiB"),
        ("balancer set --mode manual --pin-existing --dead-after 1s", 1, "5 seconds"),
        ("balancer set --mode manual --pin-existing --dry-run", 0, "nothing was changed"),
        ("pin", 2, "required"),
        ("pin t --all", 2, "--all"),
        ("pin t:3", 1, "partition"),
        ("pin missing", 1, "missing"),
        ("pin ", 1, "topic"),
        ("remove 1 --cancel", 1, "not being removed"),
    ] {
        let (exit, _, error) = attempt(&cluster, line);
        assert!(exit == code && error.contains(text), "{line}: {exit}: {error}");
    }
    assert_eq!(settings(&cluster), json!(["full", 900_000, 50 << 20, 0]));

    for line in ["balancer set --mode repair --dead-after 1h --rate 1MiB/s", "pin t", "unpin t:1"] {
        run(&cluster, line);
    }
    cluster.brokers[0].kill().unwrap();
    cluster.brokers[0].restart().unwrap();
    assert_eq!(settings(&cluster), json!(["repair", 3_600_000, 1 << 20, 2]));
    let pins: Value =
        list(&run(&cluster, "partitions t")["partitions"]).iter().map(|it| it["pin"].clone()).collect();
    assert_eq!(pins, json!(["replicas", null, "replicas"]));
    assert_page(&cluster.brokers[0], "/topics/t/partitions", "pinned replicas");
    assert_eq!(metric(&cluster.brokers, "caudal_balancer_mode{mode=\"repair\"}"), 1.0);
    until("the broker has its name", || run(&cluster, "nodes")["nodes"][0]["name"] == "first");
    let node = run(&cluster, "nodes")["nodes"][0].take();
    assert!(node["release"] == env!("CARGO_PKG_VERSION") && node["supported_format_level"] == 4, "{node}");
}

#[test]
fn a_broker_without_a_replica_describes_the_leader_and_the_offsets() {
    let directory = tempfile::tempdir().unwrap();
    let cluster = Cluster::start_with(directory.path(), 3, &[]).unwrap();
    done(&cluster, &["topic", "create", "t", "-r", "1"]);
    assert!(caudal(&cluster.addresses(), &["produce", "t"], b"a\nb\nc\n").unwrap().status.success());
    done(&cluster, &["topic", "trim", "t", "-p", "0", "--before-offset", "1", "--yes"]);
    for broker in &cluster.brokers {
        until("the broker describes the partition", || {
            let output = caudal(broker.address(), &["topic", "describe", "t", "--json"], b"").unwrap();
            let text = String::from_utf8(output.stdout).unwrap().replace(' ', "");
            text.contains("\"log_start\":1") && text.contains("\"high_watermark\":3")
        });
    }
}

#[test]
fn changes_are_audited_and_dry_runs_are_not() {
    let directory = tempfile::tempdir().unwrap();
    let key = KeyFile::create(directory.path()).unwrap();
    let broker = Broker::start(&directory.path().join("data"), &[&key.setting()]).unwrap();
    for line in
        ["balancer set --mode manual --dry-run", "balancer set --mode repair", "balancer pause", "pin --all"]
    {
        let words: Vec<&str> = ["cluster"].into_iter().chain(line.split(' ')).collect();
        assert!(key.caudal(broker.address(), &words, b"").unwrap().status.success(), "{line}");
    }
    for entry in ["mode to repair", "paused the balancer", "pinned all partitions"] {
        until(entry, || broker.log().contains(entry));
    }
    assert!(!broker.log().contains("mode to manual"));
}

#[test]
fn a_blocked_removal_and_a_blocked_move_are_explained_until_the_broker_is_replaced() {
    let directory = tempfile::tempdir().unwrap();
    let (mut cluster, _) = grown(directory.path(), 1);
    cluster.brokers[3].kill().unwrap();
    problem(&cluster, "node-down");
    until("the balancer is idle", || run(&cluster, "balancer status")["state"] == "idle");
    for line in ["remove 3 --dry-run", "move __groups:0 --to 1,2,4 --dry-run"] {
        until(line, || attempt(&cluster, line).2.contains("warning: node 4 is down"));
    }
    run(&cluster, "remove 3 --yes");
    let (code, _, error) = attempt(&cluster, "remove 4 --yes");
    assert!(code == 1 && error.contains("remove 3 --cancel"), "{error}");
    assert_ne!(run(&cluster, "balancer status")["state"], "idle");
    let text = problem(&cluster, "no-target");
    assert!(text.contains("node 3") && text.contains("add, start or undrain"), "{text}");
    until("the status agrees", || {
        find(&run(&cluster, "balancer status")["waits"], "no-target")
            .is_some_and(|it| it["needs_operator"] == true)
    });
    until("the alert fires", || metric(&cluster.brokers[..3], "caudal_balancer_blocked") == 1.0);
    run(&cluster, "remove 3 --cancel");
    until("the balancer is idle again", || run(&cluster, "balancer status")["state"] == "idle");

    run(&cluster, "move __groups:0 --to 1,2,4 --yes");
    until("the move is blocked", || {
        let first = run(&cluster, "move-status")["partitions"][0].clone();
        first["topic"] == "__groups"
            && first["move_reason"] == "manual"
            && first["blocked"] == "node 4 is down"
    });
    assert_page(&cluster.brokers[0], "/", "aria-label=\"Moves\"");

    run(&cluster, "balancer pause");
    std::fs::remove_dir_all(cluster.brokers[3].data()).unwrap();
    cluster.brokers[3].restart().unwrap();
    assert!(problem(&cluster, "repair-paused").contains("caudal cluster balancer resume"));
    assert_eq!(run(&cluster, "nodes")["nodes"][3]["replaced_by"], 5);
    assert_page(&cluster.brokers[0], "/", "Replaced by 5");
    run(&cluster, "balancer resume");
    until("the cluster is healthy", || is_healthy(&cluster));
    assert!(run(&cluster, "remove 4")["done"].as_str().unwrap().contains("already left"));
}

#[test]
fn three_brokers_with_unreplicated_offsets_are_not_healthy() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(directory.path(), 1).unwrap();
    until("__groups exists", || run(&cluster, "partitions --internal").to_string().contains("__groups"));
    run(&cluster, "balancer pause");
    cluster.join(directory.path(), 2).unwrap();
    run(&cluster, "drain 3");
    run(&cluster, "balancer resume");
    assert!(problem(&cluster, "groups-under-replicated").contains("16 partitions"));
    run(&cluster, "undrain 3");
    until("the cluster is healthy", || is_healthy(&cluster));
}

/// Only the full form waits for the moves, which begin after a minute.
#[test]
fn full_mode_shows_its_plan_and_its_moves_leave_the_cluster_healthy() {
    let directory = tempfile::tempdir().unwrap();
    let (cluster, _) = grown(directory.path(), size(1, 12 * 1024));
    let plan = run(&cluster, "balancer set --mode full --dry-run");
    let fills = list(&plan["moves"]).iter().any(|it| list(&it["to"]).contains(&json!(4)));
    assert!(fills || !has_space(&cluster), "{plan}");
    assert_eq!(attempt(&cluster, "balancer set --mode full").0, 2);
    assert_eq!(run(&cluster, "balancer status")["mode"], "repair");
    assert_eq!(
        run(&cluster, "balancer set --mode full --rate 64KiB --pin-existing --yes")["moves"],
        json!([])
    );
    assert_eq!(run(&cluster, "balancer status")["pinned_partitions"], 4 + 16);
    if size(true, false) {
        return;
    }

    assert!(has_space(&cluster), "set TMPDIR to a disk that is at most two thirds full");
    run(&cluster, "unpin large");
    until("a copy is in progress", || {
        list(&run(&cluster, "move-status")["partitions"])
            .iter()
            .any(|it| it["copied_bytes"].as_u64() > Some(0))
    });
    assert!(find(&run(&cluster, "health")["warnings"], "balancer-moving").is_some());
    assert_eq!(metric(&cluster.brokers, "caudal_under_replicated_partitions"), 0.0);
    assert!(metric(&cluster.brokers, "caudal_balancer_moves{reason=\"balance\"}") > 0.0);
    assert!(metric(&cluster.brokers, "caudal_balancer_remaining_bytes") > 0.0);
    assert_page(&cluster.brokers[0], "/", "The cluster is healthy.");
    assert_eq!(run(&cluster, "rebalance --cancel")["cancelled"], 0);

    run(&cluster, "balancer set --rate 1MiB");
    run(&cluster, "rebalance --yes");
    assert_eq!(run(&cluster, "balancer status")["moves"], json!([]));
}
