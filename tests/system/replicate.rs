//! Health mentions topics with one replica, and `caudal topic replicate` gives them more without losing a record.

use std::sync::{Arc, Mutex};

use caudal_harness::{Cli, Cluster, Fixture, Process, Signal, wait};
use caudal_tests::console::assert_page;
use caudal_tests::load::{PARTITIONS, TOPIC, judge, more_acked, scan, writers};
use caudal_tests::{login, sdk};
use serde_json::{Value, json};

use crate::rebalance::list;

const REPLICATE: &str = "topic replicate --all --yes";

fn grow(cluster: &mut Cluster, brokers: usize) {
    cluster.join(brokers);
    cluster.wait_until_usable();
    cluster.wait_until_healthy();
}

/// The topics that a healthy cluster mentions for their single replica.
fn mentioned(cli: &Cli) -> Vec<Value> {
    let health = wait::until("the cluster is healthy", || {
        wait::that(cli.run("cluster health --json"), |output| output.code == 0)
    });
    let notes = list(&health.json()["notes"]);
    assert!(notes.iter().all(|note| note["kind"] == "single-replica"), "{notes:?}");
    notes.iter().map(|note| note["subject"].clone()).collect()
}

fn partitions(cli: &Cli, topic: &str) -> Vec<Value> {
    list(&cli.json(("cluster partitions", topic))["partitions"])
}

fn nodes(partition: &Value) -> Vec<i64> {
    list(&partition["replicas"]).iter().map(|replica| replica["node_id"].as_i64().unwrap()).collect()
}

fn moving(cli: &Cli) -> Vec<Value> {
    list(&cli.json("cluster move-status")["partitions"])
}

/// Does not wait, because the command has promised this.
#[track_caller]
fn assert_replicated(cli: &Cli, topic: &str, count: usize, replicas: usize) {
    let partitions = partitions(cli, topic);
    assert_eq!(partitions.len(), count);
    for partition in partitions {
        assert_eq!((nodes(&partition).len(), &partition["moving_to"]), (replicas, &json!([])), "{partition}");
    }
}

/// Three brokers with the topic `slow`, whose partition 1 needs minutes to move until the rate is raised.
fn with_slow_topic() -> Cluster {
    let fixture = Fixture::new().with_free_disk_space().setting("cluster.move_bytes_per_second=1MiB");
    let mut cluster = fixture.topic("slow -p 2 -r 1").cluster(1);
    let records = format!("{}\n", "x".repeat(256 * 1024)).repeat(400);
    cluster.input(records).ok("produce slow -p 1");
    grow(&mut cluster, 2);
    cluster
}

fn start_slow_move(cluster: &Cluster) -> Process {
    let process = cluster.spawn(REPLICATE);
    wait::until("partition 1 is moving", || wait::that(moving(cluster), |moves| !moves.is_empty()));
    process
}

#[test]
fn a_grown_cluster_is_replicated_under_load_and_survives_its_first_broker() {
    let fixture = Fixture::new().with_free_disk_space().topic(format!("{TOPIC} -p {PARTITIONS} -r 1"));
    let mut cluster = fixture.topic("compacted -r 1 -c cleanup.policy=compact").cluster(1);
    cluster.input("key:value\n").ok(("produce compacted -f", ["%k:%v\n"]));
    assert!(mentioned(&cluster).is_empty(), "a single broker cannot have more replicas");
    assert!(cluster.fails(REPLICATE, 1).contains("the cluster has 1; add brokers"));
    grow(&mut cluster, 2);
    assert_eq!(mentioned(&cluster), ["compacted", TOPIC]);
    let health =
        wait::until("it is healthy", || wait::that(cluster.run("cluster health"), |it| it.code == 0));
    assert!(health.stderr.contains("note: single-replica: compacted, kills: "), "{health:?}");
    assert_page(&cluster.brokers[1], "/", "caudal topic replicate");

    cluster.fails("topic replicate --all", 2);
    cluster.fails("topic replicate --yes", 2);
    assert!(cluster.fails("topic replicate compacted -r 1 --yes", 1).contains("only to 3 or 5"));
    assert!(
        cluster.fails("topic replicate compacted missing --yes", 1).contains("\"missing\" does not exist")
    );
    assert_eq!(list(&cluster.json((REPLICATE, "--dry-run"))["moves"]).len(), 4);
    assert_replicated(&cluster, "compacted", 1, 1);

    let history = Arc::new(Mutex::new(Vec::new()));
    let mut writers = writers(&cluster, &history);
    more_acked(&mut writers, 50);
    cluster.ok(("topic replicate --yes", TOPIC));
    assert_replicated(&cluster, TOPIC, 3, 3);
    let mut leaders: Vec<i64> = partitions(&cluster, TOPIC).iter().map(|it| nodes(it)[0]).collect();
    leaders.sort_unstable();
    assert_eq!(leaders, [1, 2, 3]);
    assert_eq!(mentioned(&cluster), ["compacted"]);
    more_acked(&mut writers, 50);
    writers.into_iter().for_each(|writer| writer.finish());

    cluster.ok(REPLICATE);
    assert_eq!(cluster.json("cluster balancer status")["pinned_partitions"], 0);
    assert_eq!(cluster.json("topic replicate --all")["moves"], json!([]));
    cluster.ok("topic add-partitions compacted -n 1 --yes");
    assert_replicated(&cluster, "compacted", 2, 3);
    assert!(mentioned(&cluster).is_empty());

    cluster.brokers[0].kill().unwrap();
    scan(&cluster, &history);
    judge(&history);
    wait::until("it is readable", || wait::equal(cluster.run("consume compacted -e").success()?, "value\n"));
}

#[test]
fn a_killed_run_is_resumed_and_includes_partitions_that_are_added_meanwhile() {
    let mut cluster = with_slow_topic();
    start_slow_move(&cluster).kill();
    assert_eq!(cluster.json("topic list")["topics"][0]["replicas"], 1);
    let resumed = cluster.spawn(REPLICATE);
    wait::until("it has adopted the move", || wait::contains(resumed.stdout(), "moving"));

    cluster.ok("topic add-partitions slow -n 2");
    assert_eq!(nodes(&partitions(&cluster, "slow")[3]).len(), 1);
    cluster.brokers[2].kill().unwrap();
    wait::until("it names the broker", || wait::contains(resumed.stderr(), "is down: its moves wait"));
    cluster.restart(&[2]);
    assert_eq!(nodes(&partitions(&cluster, "slow")[0]).len(), 1, "partition 0 moves last");
    wait::until("the rate is raised", || Ok(cluster.run("cluster move-rate 1GiB").success()?));

    let output = resumed.finish();
    assert_eq!(output.code, 0, "{output:?}");
    assert_replicated(&cluster, "slow", 4, 3);
    cluster.brokers[0].kill().unwrap();
    wait::until("the new replicas have every record", || {
        wait::equal(cluster.run(("consume slow -e -f", ["%o\n"])).success()?.lines().count(), 400)
    });
}

#[test]
fn an_interrupted_or_cancelled_run_does_not_report_success() {
    let cluster = with_slow_topic();
    let interrupted = start_slow_move(&cluster);
    interrupted.signal(Signal::TERM);
    assert_eq!(interrupted.finish().code, 130);

    let cancelled = cluster.spawn(REPLICATE);
    wait::until("it has adopted the move", || wait::contains(cancelled.stdout(), "moving"));
    assert_eq!(cluster.json("cluster rebalance --cancel")["cancelled"], 1);
    let output = cancelled.finish();
    assert!(output.code == 4 && output.stderr.contains("slow:1 was cancelled"), "{output:?}");
    assert_eq!(mentioned(&cluster), ["slow"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_sdk_replicates_more_partitions_than_move_at_once_and_avoids_a_drained_broker() {
    let mut cluster = Fixture::new().with_free_disk_space().topic("wide -p 80 -r 1").cluster(1);
    grow(&mut cluster, 3);
    cluster.ok("cluster drain 2");
    let admin = sdk::connect(&cluster).await.admin();
    let error = admin.replicate_topics(None, 5).await.unwrap_err();
    assert!(error.message().contains("node 2 is draining"), "{error}");

    wait::done("the replicas are added", admin.replicate_topics(Some(&["wide"]), 3)).await.unwrap();
    admin.outdated_nodes().await.unwrap();
    assert_replicated(&cluster, "wide", 80, 3);
    assert!(partitions(&cluster, "wide").iter().all(|partition| !nodes(partition).contains(&2)));
}

#[test]
fn the_permissions_on_the_cluster_are_required_and_cover_the_audit_topic() {
    let mut cluster = Fixture::new().with_free_disk_space().secured().topic("t -r 1").cluster(1);
    cluster.input("password-of-ann").ok("user create ann --password-stdin");
    wait::until("the audit topic exists", || wait::contains(cluster.ok("cluster partitions"), "__audit"));
    grow(&mut cluster, 2);
    let ann = login::as_user(&cluster, "ann", "password-of-ann");

    // She sees no topic, and must not be told that all of them are replicated.
    ann.fails(REPLICATE, 1);
    cluster.ok("access allow ann describe --cluster");
    wait::until("the audit topic has followed the cluster", || wait::equal(mentioned(&ann), ["t"]));
    ann.fails((REPLICATE, "--dry-run"), 1);
    cluster.ok("access allow ann alter --cluster");
    ann.ok(REPLICATE);
    assert_replicated(&cluster, "t", 1, 3);
    assert_replicated(&cluster, "__audit", 1, 3);
    assert!(mentioned(&ann).is_empty());
}
