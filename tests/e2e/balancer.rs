//! The balancer's settings and pins on a single broker. The system suite tests repairs and moves.

use caudal_harness::{Broker, Fixture, wait};
use caudal_tests::console::assert_page;
use caudal_tests::http::scrape;
use serde_json::{Value, json};

#[test]
fn settings_and_pins_are_validated_and_stored() {
    let mut broker = Fixture::new().setting("node.name=first").topic("t -p 3").broker();
    let settings = |broker: &Broker| {
        let status = broker.json("cluster balancer status");
        json!(["mode", "dead_after_ms", "bytes_per_second", "pinned_partitions"].map(|key| &status[key]))
    };
    for (line, code, text) in [
        ("balancer set", 2, "required"),
        ("balancer set --mode off", 2, "manual, repair or full"),
        ("balancer set --rate 1KiB", 2, "64KiB"),
        ("move-rate 0", 1, "1 MiB to 1 TiB"),
        ("move-rate 2MiB --reset", 2, "cannot be used with"),
        ("balancer set --mode manual --pin-existing --dead-after 1s", 1, "5 seconds"),
        ("balancer set --mode manual --pin-existing --dry-run", 0, "nothing was changed"),
        ("pin", 2, "required"),
        ("pin t --all", 2, "--all"),
        ("pin t:3", 1, "partition"),
        ("pin missing", 1, "missing"),
        ("pin ", 1, "topic"),
        ("remove 1 --cancel", 1, "not being removed"),
    ] {
        let error = broker.fails(("cluster --json", Vec::from_iter(line.split(' '))), code);
        assert!(error.contains(text), "{line}: {error}");
    }
    assert_eq!(settings(&broker), json!(["full", 900_000, 50 << 20, 0]));

    for line in ["balancer set --mode repair --dead-after 1h --rate 1MiB/s", "pin t", "unpin t:1"] {
        broker.json(("cluster", line));
    }
    broker.kill().unwrap();
    broker.restart().unwrap();
    broker.wait_until_usable();
    assert_eq!(settings(&broker), json!(["repair", 3_600_000, 1 << 20, 2]));
    let partitions = broker.json("cluster partitions t")["partitions"].take();
    let pins: Value = partitions.as_array().unwrap().iter().map(|it| it["pin"].clone()).collect();
    assert_eq!(pins, json!(["replicas", null, "replicas"]));
    assert_page(&broker, "/topics/t/partitions", "pinned replicas");
    wait::until("the metric has the mode", || {
        wait::equal(scrape(&broker).get("caudal_balancer_mode{mode=\"repair\"}"), Some(&1.0))
    });
    let node = wait::until("the broker has its name", || {
        wait::that(broker.json("cluster nodes")["nodes"][0].take(), |node| node["name"] == "first")
    });
    assert!(node["release"] == env!("CARGO_PKG_VERSION") && node["supported_format_level"] == 5, "{node}");
}

#[test]
fn changes_are_audited_and_dry_runs_are_not() {
    let broker = Fixture::new().secured().broker();
    for line in
        ["balancer set --mode manual --dry-run", "balancer set --mode repair", "balancer pause", "pin --all"]
    {
        broker.ok(("cluster", line));
    }
    broker.ok("cluster move-rate 2MiB/s");
    let rate = "move rate of all brokers to 2097152";
    for entry in ["mode to repair", "paused the balancer", "pinned all partitions", rate] {
        wait::until("the change is audited", || wait::contains(broker.log(), entry));
    }
    assert!(!broker.log().contains("mode to manual"));
}
