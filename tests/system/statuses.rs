//! What is not known yet counts neither as healthy nor as zero: in health, in the scrub, and in lists of offsets.

use std::fs::{self, File};
use std::os::unix::fs::symlink;

use caudal_harness::{Fixture, wait};
use caudal_tests::console::assert_page;
use caudal_tests::disk::{TOPIC, flip, frames, holding, lines};
use caudal_tests::replicas::replica_on;
use caudal_tests::sdk;

use crate::recover::{lose_while_all_are_stopped, stage};

#[test]
fn a_scrub_fails_for_damage_that_no_replica_can_repair() {
    let cluster = stage();
    // The records are in the active segment, whose repair begins only after it has been sealed.
    for broker in &cluster.brokers {
        flip(broker.data(), "value-0007");
    }
    let output = cluster.run("cluster scrub --json");
    assert_eq!(output.code, 1, "{output:?}");
    assert!(output.json()["not_repaired"].as_u64() > Some(0), "{output:?}");
}

#[test]
fn a_scrub_of_a_lone_broker_fails_for_a_file_that_is_unreadable_or_damaged() {
    let broker = Fixture::new()
        .topic(format!("{TOPIC} -p 1 -c segment.bytes=1048576 -c max.message.bytes=131072"))
        .broker();
    let padding = format!("{}\n", "x".repeat(100_000)).repeat(15);
    for records in [lines(0..1), padding, lines(1..2)] {
        broker.input(records).ok(["produce", TOPIC]);
    }

    // Even root cannot open a link to itself.
    let (sealed, _) = holding(broker.data(), "value-0000").remove(0);
    fs::rename(&sealed, broker.path("aside")).unwrap();
    symlink(&sealed, &sealed).unwrap();
    let output = broker.run("cluster scrub");
    assert!(output.code == 4 && output.stdout.contains("cannot read 1 of its files"), "{output:?}");
    fs::rename(broker.path("aside"), &sealed).unwrap();
    broker.ok("cluster scrub");

    flip(broker.data(), "value-0001");
    let error = broker.fails("cluster scrub", 1);
    assert!(error.contains("1 damaged log not repaired"), "{error}");
}

#[test]
fn health_fails_until_a_truncated_replica_has_been_replaced() {
    let mut cluster = stage();
    let follower = (cluster.leader(TOPIC, 0) + 1) % 3;
    let node = cluster.brokers[follower].node().to_string();
    let partitions = ["cluster", "partitions", TOPIC, "--json"];
    let before = replica_on(&cluster.ok(partitions), &node);

    assert!(cluster.brokers[follower].stop().unwrap().success());
    // A start trusts the index file as long as the header of the last frame is there.
    let (segment, _) = holding(cluster.brokers[follower].data(), "value-0007").remove(0);
    let (position, _) = frames(&segment).pop().unwrap();
    File::options().write(true).open(segment).unwrap().set_len(position).unwrap();
    cluster.brokers[follower].restart().unwrap();

    // The first success must be right.
    let other = &cluster.brokers[(follower + 1) % 3];
    wait::until("the cluster is healthy", || Ok(other.run("cluster health").success()?));
    let state = other.ok(partitions);
    assert_ne!(replica_on(&state, &node), before, "{state}");
    assert!(!state.replace(char::is_whitespace, "").contains(r#""voter":false"#), "{state}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_is_pending_until_it_has_heard_from_a_leader() {
    // Alone, the intact replica has no leader to catch up with. Another broker passes its report on.
    let mut cluster = stage();
    lose_while_all_are_stopped(&mut cluster, &[1, 2]);
    let (node, place) = (cluster.brokers[0].node(), format!("{TOPIC}:0"));
    let admin = sdk::connect(&cluster.brokers[1]).await.admin();
    wait::until_async("the replica is pending", async || {
        let pending = admin.problem_report().await.unwrap().pending;
        wait::that(pending, |pending| {
            pending.iter().any(|it| it.node_id == node && it.kind == "behind" && it.subject == place)
        })
    })
    .await;

    let recover = ["cluster", "recover", &place, "--accept-loss", "--yes"];
    wait::until("the partition is recovered", || Ok(cluster.run(recover).success()?));
    wait::until_async("nothing is pending", async || {
        wait::that(admin.problem_report().await.unwrap().pending, Vec::is_empty)
    })
    .await;
}

/// The cells of the row that begins with these ones.
#[track_caller]
fn row<'a>(table: &'a str, start: &[&str]) -> Vec<&'a str> {
    let mut rows = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    rows.find(|cells| cells.starts_with(start)).unwrap_or_else(|| panic!("no row {start:?}: {table}"))
}

#[test]
fn the_offsets_of_a_partition_without_a_leader_are_unknown() {
    let mut cluster = Fixture::new().topic("sole -p 3 -r 1").cluster(3);
    for partition in 0..3 {
        cluster.input("a\nb\n").ok(format!("produce sole --partition {partition}"));
    }
    let lost = cluster.leader("sole", 0);
    let survivor = cluster.leader("sole", 1);
    cluster.brokers[lost].kill().unwrap();
    let survivor = &cluster.brokers[survivor];

    let described = wait::until("the partition has no leader", || {
        wait::that(survivor.ok("topic describe sole"), |table| row(table, &["0"])[1] == "none")
    });
    assert_eq!(row(&described, &["0"])[5..8], ["?"; 3], "{described}");
    assert_eq!(row(&described, &["1"])[5..7], ["0", "2"], "{described}");
    assert_eq!(row(&described, &["offsets"])[1], "?", "{described}");
    assert_eq!(row(&survivor.ok("cluster partitions sole"), &["sole", "0"])[6], "?");

    let document = survivor.json("topic describe sole");
    let partition = &document["topics"][0]["partitions"][0];
    assert!(partition["leader"].is_null() && partition["high_watermark"].is_i64(), "{document}");

    for path in ["/topics", "/topics/sole/partitions"] {
        assert_page(survivor, path, "at least 4");
    }
    assert_page(survivor, "/", "at least ");
}
