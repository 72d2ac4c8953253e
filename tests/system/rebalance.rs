//! `caudal cluster rebalance` fills a new broker without losing a record, and can be cancelled, killed and run again.

use caudal_client::administration::cluster::MoveOptions;
use std::sync::{Arc, Mutex};

use caudal_harness::{Cluster, Fixture, Process, Signal, wait};
use caudal_tests::console::assert_page;
use caudal_tests::load::{PARTITIONS, TOPIC, judge, more_acked, scan, writers};
use caudal_tests::outcome::Outcome;
use caudal_tests::sdk;
use serde_json::Value;

const REBALANCE: &str = "cluster rebalance --yes";

/// Starts a rebalance, and waits until two replicas are being copied to the fourth broker, or have been.
fn start_rebalance(cluster: &Cluster, rate: &str) -> Process {
    let rebalance = cluster.spawn((REBALANCE, ["--rate", rate]));
    wait::until("two copies have started", || wait::that(replicas(cluster), |replicas| replicas[3] >= 2));
    rebalance
}

pub(crate) fn list(value: &Value) -> Vec<Value> {
    value.as_array().unwrap().clone()
}

fn plan(cluster: &Cluster) -> Value {
    cluster.json((REBALANCE, "--dry-run"))
}

fn moving(cluster: &Cluster) -> Vec<Value> {
    list(&cluster.json("cluster move-status")["partitions"])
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
pub(crate) fn grown(kib: usize) -> (Cluster, String) {
    let mut cluster = Fixture::new().with_free_disk_space().cluster(3);
    // On a slow machine, the controller would fill the fourth broker first.
    cluster.ok("cluster balancer set --mode repair");
    cluster.create_topic("large -p 4 -r 3 -c max.message.bytes=65536");
    let records: String = (0..kib).map(|number| format!("{number:01023}\n")).collect();
    for partition in ["0", "1", "2", "3"] {
        cluster.input(&records).ok(("produce large -p", partition));
    }
    cluster.join(1);
    cluster.wait_until_usable();
    cluster.wait_until_healthy();
    (cluster, records)
}

fn assert_intact(cluster: &Cluster, records: &str) {
    for partition in ["0", "1", "2", "3"] {
        assert!(cluster.ok(["consume", "large", "-p", partition, "-e"]) == records, "large:{partition}");
    }
}

#[test]
fn a_fourth_broker_is_filled_under_load_and_no_record_is_lost() {
    let (mut cluster, records) = grown(3 * 1024);
    // Without this, the new topic would be placed on the fourth broker from the start.
    cluster.ok("cluster drain 4");
    cluster.create_topic(&format!("{TOPIC} -p {PARTITIONS} -r 3"));
    cluster.ok("cluster undrain 4");
    cluster.wait_until_healthy();
    let history = Arc::new(Mutex::new(Vec::new()));
    let mut writers = writers(&cluster, &history);
    more_acked(&mut writers, 50);
    cluster.fails("cluster rebalance", 2);
    assert_eq!((replicas(&cluster), moving(&cluster)), (vec![7, 7, 7, 0], vec![]));

    let executed = cluster.json(REBALANCE);
    let is_copied = |it: &Value| it["topic"] == TOPIC && list(&it["to"]).contains(&4.into());
    assert!(list(&executed["moves"]).iter().any(is_copied), "{executed}");
    wait::until("the placement is the planned one", || {
        let now = plan(&cluster);
        ["replicas", "leaders"]
            .iter()
            .try_for_each(|what| wait::equal(shares(&now, "before", what), shares(&executed, "after", what)))
    });
    more_acked(&mut writers, 50);
    writers.into_iter().for_each(|writer| writer.finish());

    // Without the first broker, the new replicas are needed for a majority.
    cluster.wait_until_healthy();
    cluster.brokers[0].kill().unwrap();
    scan(&cluster, &history);
    judge(&history);
    assert_intact(&cluster, &records);
    let rejected = cluster.run((REBALANCE, "--timeout 10s"));
    assert!(rejected.code != 0 && rejected.stderr.contains("cannot get the sizes on node"), "{rejected:?}");
}

#[test]
fn a_rebalance_can_be_interrupted_killed_cancelled_and_run_again() {
    let (cluster, records) = grown(8 * 1024);
    let settles_at = |expected: [u64; 4]| {
        wait::until("the moves have ended", || {
            wait::that(moving(&cluster), Vec::is_empty)?;
            wait::equal(replicas(&cluster), expected)
        });
    };

    // At this rate, a move would take longer than the test waits for anything.
    let interrupted = start_rebalance(&cluster, "64KiB");
    interrupted.signal(Signal::INT);
    assert_eq!(interrupted.finish().code, 130);
    settles_at([4, 4, 4, 0]);

    // After a kill the moves continue, and the next plan builds on them.
    start_rebalance(&cluster, "64KiB").kill();
    let resumed = plan(&cluster);
    assert_eq!(list(&resumed["moves"]).iter().filter(|it| it["in_progress"] == true).count(), 2, "{resumed}");
    assert_eq!(shares(&resumed, "after", "replicas"), [3; 4]);
    assert_eq!(cluster.json("cluster rebalance --cancel")["cancelled"], 2);
    settles_at([4, 4, 4, 0]);

    start_rebalance(&cluster, "8MiB").kill();
    wait::until("a run completes", || {
        let output = cluster.run(REBALANCE);
        // The last request of the killed run may take effect after this one has planned.
        assert!(matches!(output.code, 0 | 4), "{output:?}");
        Ok(output.success()?)
    });
    settles_at([3; 4]);
    // The moves that were in progress have limited the choice of leaders.
    cluster.ok(REBALANCE);
    wait::until("each broker leads one partition", || {
        let partitions = list(&cluster.json("cluster partitions large")["partitions"]);
        wait::that(partitions, |partitions| {
            (1..=4).all(|node| partitions.iter().any(|partition| partition["leader_node"] == node))
        })
    });
    assert!(list(&plan(&cluster)["moves"]).is_empty());
    assert_eq!(cluster.json("cluster balancer status")["pinned_partitions"], 0);
    assert_intact(&cluster, &records);
}

#[test]
fn a_rebalance_overrides_pins_unless_told_to_keep_them_and_adds_none() {
    let cluster = Fixture::new().cluster(3);
    cluster.create_topic("t -p 3 -r 3");
    let pinned = || cluster.json("cluster balancer status")["pinned_partitions"].clone();
    let leaders_are = |expected: [u64; 3]| {
        wait::until("the leaders have changed", || {
            wait::equal(shares(&plan(&cluster), "before", "leaders"), expected)?;
            wait::that(moving(&cluster), Vec::is_empty)
        });
    };
    leaders_are([1, 1, 1]);
    for partition in list(&cluster.json("cluster partitions t")["partitions"]) {
        let to = if partition["replicas"][1]["node_id"] == 2 { "1,3,2" } else { "1,2,3" };
        cluster.ok(format!("cluster move t:{} --to {to} --yes", partition["partition"]));
    }
    wait::until("the moves have pinned the leaders", || wait::equal(pinned(), 3));
    leaders_are([3, 0, 0]);
    assert!(list(&cluster.json("cluster rebalance --keep-pinned")["moves"]).is_empty());
    assert_eq!(shares(&plan(&cluster), "after", "leaders"), [1, 1, 1]);

    cluster.ok("cluster unpin --all");
    cluster.ok(REBALANCE);
    leaders_are([1, 1, 1]);
    assert_eq!(pinned(), 0);
}

#[test]
fn the_rate_of_a_running_move_can_be_raised_and_its_remaining_time_is_shown() {
    const MIB: u64 = 1 << 20;
    let mut cluster = Fixture::new().setting("cluster.move_bytes_per_second=1MiB").cluster(3);
    cluster.create_topic("large -p 1 -r 1");
    // At the configured rate, the move would outlast every wait of this test.
    cluster.ok("bench produce --topic large --size 256KiB --records 800 --no-verify");
    let source = cluster.leader("large", 0);
    let [target, third] = [1, 2].map(|step| (source + step) % 3);
    let target_node = cluster.brokers[target].node();
    cluster.ok(format!("cluster move large:0 --to {target_node} --yes"));

    wait::until("the remaining time is known", || {
        wait::that(cluster.json("cluster balancer status"), |status| {
            status["remaining_ms"].as_i64() > Some(0)
        })
    });
    wait::until("the status shows it", || wait::contains(cluster.ok("cluster balancer status"), ", about "));
    assert_page(&cluster.brokers[source], "/", "That will take about ");

    let rates = |document: Value| -> Vec<Option<u64>> {
        document["nodes"].as_array().unwrap().iter().map(|node| node["bytes_per_second"].as_u64()).collect()
    };
    // The broker that gets the request is not the one that copies.
    assert_eq!(rates(cluster.brokers[third].json("cluster move-rate 1GiB")), [Some(1024 * MIB); 3]);
    wait::until("the new replica leads", || {
        wait::equal(
            cluster.json("cluster partitions large")["partitions"][0]["leader_node"].take(),
            target_node,
        )
    });
    assert_eq!(rates(cluster.json("cluster move-rate --reset")), [Some(MIB); 3]);

    cluster.brokers[third].kill().unwrap();
    let partial = cluster.brokers[target].run("cluster move-rate 2MiB --json");
    let mut changed = rates(partial.json_or_null());
    changed.sort_unstable();
    assert_eq!((partial.code, changed), (4, vec![None, Some(2 * MIB), Some(2 * MIB)]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_finishes_although_its_partition_is_written_faster_than_its_rate() {
    const RATE_KIB: u64 = 256;
    let cluster = Fixture::new().setting("cluster.move_bytes_per_second=1MiB").cluster(3);
    cluster.create_topic("busy -p 1 -r 1 -c max.message.bytes=65536");
    // Each write, of which there are several in a second, takes one second to copy at the rate of the move.
    let records: String = (0..RATE_KIB).map(|number| format!("{number:01023}\n")).collect();
    let mut written = records.repeat(4);
    cluster.input(&written).ok("produce busy");
    let leader = || cluster.json("cluster partitions busy")["partitions"][0]["leader_node"].take();
    let target = if leader() == 1 { 2 } else { 1 };

    let admin = sdk::connect(&cluster).await.admin();
    admin.move_partition("busy", 0, &[target], MoveOptions::at_rate(RATE_KIB * 1024)).await.unwrap();
    wait::until("the new replica leads", || {
        cluster.input(&records).ok("produce busy");
        written.push_str(&records);
        wait::equal(leader(), target)
    });
    assert!(cluster.ok("consume busy -e") == written, "the new replica has every record");
}
