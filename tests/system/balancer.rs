//! What operators see of automatic repair and balancing, and how they control it. The simulator tests the decisions.

use caudal_harness::suite::size;
use caudal_harness::{Broker, Cluster, Fixture, wait};
use caudal_tests::console::assert_page;
use caudal_tests::http::scrape;
use serde_json::{Value, json};

use crate::rebalance::{grown, list};

fn find<'a>(items: &'a Value, kind: &str) -> Option<&'a Value> {
    items.as_array()?.iter().find(|it| it["kind"] == kind)
}

/// Waits until health reports a problem, and returns its text.
fn problem(cluster: &Cluster, kind: &str) -> String {
    wait::until(&format!("health reports {kind}"), || {
        let output = cluster.run("cluster health --json");
        let health: Value = serde_json::from_str(&output.stdout).unwrap_or_default();
        Ok(find(&health["problems"], kind).ok_or(output)?["text"].as_str().unwrap().to_owned())
    })
}

#[track_caller]
fn wait_until_idle(cluster: &Cluster) {
    wait::until("the balancer is idle", || {
        wait::that(cluster.json("cluster balancer status"), |status| status["state"] == "idle")
    });
}

fn metric(brokers: &[Broker], name: &str) -> f64 {
    brokers.iter().map(|broker| scrape(broker)[name]).sum()
}

#[test]
fn a_broker_without_a_replica_describes_the_leader_and_the_offsets() {
    let cluster = Fixture::new().topic("t -r 1").cluster(3);
    cluster.input("a\nb\nc\n").ok("produce t");
    cluster.ok("topic trim t -p 0 --before-offset 1 --yes");
    for broker in &cluster.brokers {
        wait::until("the broker describes the partition", || {
            let text = broker.run("topic describe t --json").success()?.replace(' ', "");
            wait::that(text, |text| text.contains("\"log_start\":1") && text.contains("\"high_watermark\":3"))
        });
    }
}

#[test]
fn a_blocked_removal_and_a_blocked_move_are_explained_until_the_broker_is_replaced() {
    let (mut cluster, _) = grown(1);
    cluster.brokers[3].kill().unwrap();
    problem(&cluster, "node-down");
    wait_until_idle(&cluster);
    for line in ["remove 3 --dry-run", "move __groups:0 --to 1,2,4 --dry-run"] {
        wait::until("the dry run warns", || {
            wait::contains(cluster.run(("cluster --json", line)).stderr, "warning: node 4 is down")
        });
    }
    let removal = cluster.run("cluster remove 3 --yes");
    assert!(removal.code == 0 && removal.stderr.contains("keep node 3 running"), "{removal:?}");
    assert!(problem(&cluster, "control-voters").contains("it waits until node 4 returns"));
    let error = cluster.fails("cluster remove 4 --yes --json", 1);
    assert!(error.contains("remove 3 --cancel"), "{error}");
    assert_ne!(cluster.json("cluster balancer status")["state"], "idle");
    let text = problem(&cluster, "no-target");
    assert!(text.contains("node 3") && text.contains("add, start or undrain"), "{text}");
    wait::until("the status agrees", || {
        wait::that(cluster.json("cluster balancer status"), |status| {
            find(&status["waits"], "no-target").is_some_and(|it| it["needs_operator"] == true)
        })
    });
    wait::until("the alert fires", || {
        wait::equal(metric(&cluster.brokers[..3], "caudal_balancer_blocked"), 1.0)
    });
    cluster.json("cluster remove 3 --cancel");
    wait_until_idle(&cluster);

    cluster.json("cluster move __groups:0 --to 1,2,4 --yes");
    wait::until("the move is blocked", || {
        wait::that(cluster.json("cluster move-status")["partitions"][0].take(), |first| {
            first["topic"] == "__groups"
                && first["move_reason"] == "manual"
                && first["blocked"] == "node 4 is down"
        })
    });
    assert_page(&cluster.brokers[0], "/", "aria-label=\"Moves\"");

    cluster.json("cluster balancer pause");
    std::fs::remove_dir_all(cluster.brokers[3].data()).unwrap();
    cluster.brokers[3].restart().unwrap();
    assert!(problem(&cluster, "repair-paused").contains("caudal cluster balancer resume"));
    assert_eq!(cluster.json("cluster nodes")["nodes"][3]["replaced_by"], 5);
    assert_page(&cluster.brokers[0], "/", "Replaced by 5");
    cluster.json("cluster balancer resume");
    cluster.wait_until_healthy();
    assert!(cluster.json("cluster remove 4")["done"].as_str().unwrap().contains("already left"));
}

#[test]
fn three_brokers_with_unreplicated_offsets_are_not_healthy() {
    let mut cluster = Fixture::new().cluster(1);
    wait::until("__groups exists", || {
        wait::contains(cluster.ok("cluster partitions --internal"), "__groups")
    });
    cluster.json("cluster balancer pause");
    cluster.join(2);
    cluster.wait_until_usable();
    cluster.json("cluster drain 3");
    cluster.json("cluster balancer resume");
    assert!(problem(&cluster, "groups-under-replicated").contains("16 partitions"));
    cluster.json("cluster undrain 3");
    cluster.wait_until_healthy();
}

/// The moves begin after a minute.
#[test]
fn full_mode_shows_its_plan_and_its_moves_leave_the_cluster_healthy() {
    let (cluster, _) = grown(size(5 * 1024, 12 * 1024));
    let plan = cluster.json("cluster balancer set --mode full --dry-run");
    let fills = list(&plan["moves"]).iter().any(|it| list(&it["to"]).contains(&json!(4)));
    assert!(fills, "{plan}");
    cluster.fails("cluster balancer set --mode full --json", 2);
    assert_eq!(cluster.json("cluster balancer status")["mode"], "repair");
    assert_eq!(
        cluster.json("cluster balancer set --mode full --rate 64KiB --pin-existing --yes")["moves"],
        json!([])
    );
    assert_eq!(cluster.json("cluster balancer status")["pinned_partitions"], 4 + 16);

    cluster.json("cluster unpin large");
    wait::until("a copy is in progress", || {
        let moves = list(&cluster.json("cluster move-status")["partitions"]);
        wait::that(moves, |moves| moves.iter().any(|it| it["copied_bytes"].as_u64() > Some(0)))
    });
    assert!(find(&cluster.json("cluster health")["warnings"], "balancer-moving").is_some());
    assert_eq!(metric(&cluster.brokers, "caudal_under_replicated_partitions"), 0.0);
    assert!(metric(&cluster.brokers, "caudal_balancer_moves{reason=\"balance\"}") > 0.0);
    assert!(metric(&cluster.brokers, "caudal_balancer_remaining_bytes") > 0.0);
    assert_page(&cluster.brokers[0], "/", "The cluster is healthy.");
    assert_eq!(cluster.json("cluster rebalance --cancel")["cancelled"], 0);

    cluster.json("cluster balancer set --rate 1MiB");
    cluster.json("cluster rebalance --yes");
    assert_eq!(cluster.json("cluster balancer status")["moves"], json!([]));
}
