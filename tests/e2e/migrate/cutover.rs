//! The dry run, the copy, and both ways to finish.

use caudal_client::{GroupConfig, NewHeader};
use serde_json::json;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn records_settings_and_groups_keep_their_offsets_and_consumers_continue_after_finish() {
    let sites = Sites::start();
    let (source, target) = (&sites.source, &sites.target);
    source.ok("topic create orders -p 2 -c retention.ms=-1 -c max.message.bytes=4MiB");
    source.ok("topic create empty");
    write(source, "orders", 0, "a=0 b=1 c=2 d= e=4");
    source.ok("topic trim orders -p 0 --before-offset 2 --yes");
    let mut producer = sites.producer("p").await;
    begin(&mut producer, "orders", "kept").await;
    let headers = [NewHeader { key: "h", value: Some(b"v") }, NewHeader { key: "null", value: None }];
    producer.send(NewRecord::to("orders").partition(0).headers(&headers).timestamp_ms(42)).await.unwrap();
    producer.commit().await.unwrap();
    begin(&mut producer, "orders", "aborted").await;
    producer.abort().await.unwrap();
    wait::until("the markers are written", || wait::equal(bounds(source, "orders")[0], (2, 10)));
    source.ok("consume orders -g billing -n 2");

    sites.migrate("--once").success().unwrap();
    target.input("early\n").run("produce orders").assert_fails(1, "import");
    write(source, "orders", 1, "late=0");
    let finished = sites.finish("--json");
    let orders = &finished.json()["topics"][1];
    assert_eq!(json!([orders["name"], orders["end_offsets"]]), json!(["orders", [10, 1]]), "{finished:?}");

    sites.assert_same("orders");
    assert!(!target.ok("consume orders -e --isolation uncommitted").contains("aborted"));
    assert_eq!(setting(target, "orders", "retention.ms").unwrap(), "-1");
    assert_eq!(setting(target, "orders", "max.message.bytes").unwrap(), "4194304");
    assert_eq!(committed(target, "billing"), Some(4));
    assert_eq!(sites.finish("").code, 0, "an interrupted finish can be repeated");
    write(target, "orders", 0, "new=10");
    write(target, "empty", 0, "new=0");
    let mut rest: Vec<_> =
        target.ok(r"consume orders -g billing -n 5 -f %p:%o\n").lines().map(String::from).collect();
    rest.sort();
    assert_eq!(rest, ["0:10", "0:4", "0:5", "0:6", "1:0"]);
    sites.finish("").assert_fails(1, "already writable in Caudal, and differs from the source");
}

#[test]
fn the_dry_run_lists_what_can_and_cannot_be_copied_and_changes_nothing() {
    let sites = Sites::start();
    sites.source.ok("topic create orders taken other -c flush.ms=5");
    write(&sites.source, "orders", 0, "a=0 b=1");
    sites.source.ok("consume orders -g billing -n 1");
    sites.source.ok("queue create jobs --topic orders");
    sites.target.ok("topic create taken");

    let outcome = sites.migrate("--dry-run --exclude oth* --json");
    outcome.assert_fails(4, "topic taken already exists");
    outcome.assert_fails(4, "queue \"jobs\" is not migrated");
    let plan = outcome.json();
    let topics = plan["topics"].as_array().unwrap().iter();
    let topics: Vec<_> =
        topics.map(|topic| json!([topic["name"], topic["offsets"], topic["action"]])).collect();
    assert_eq!(topics, [json!(["orders", 2, "create"]), json!(["taken", 0, "skip"])]);
    assert_eq!(plan["groups"], json!([{"name": "billing", "offsets": 1, "active": false, "error": null}]));
    assert!(sites.migrate("--dry-run --topic orders").success().unwrap().contains("flush.ms=5 is omitted"));
    sites.migrate("--dry-run --topic orders --replicas 3").assert_fails(1, "cannot be created");
    assert!(bounds(&sites.target, "orders").is_empty() && committed(&sites.target, "billing").is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn finish_waits_for_open_transactions_and_active_groups() {
    let sites = Sites::start();
    sites.source.ok("topic create t");
    sites.finish("").assert_fails(1, "topic t has not been copied");
    let mut producer = sites.producer("p").await;
    begin(&mut producer, "t", "open").await;
    sites.migrate("--once").success().unwrap();
    assert_eq!(bounds(&sites.target, "t"), [(0, 0)]);
    sites.finish("--wait 0s").assert_fails(1, "t/0 has an open transaction at offset 0");
    producer.commit().await.unwrap();

    let client = sdk::connect(&sites.source).await;
    let group = GroupConfig::new("g").session_timeout(Duration::from_secs(600));
    let mut consumer = client.consumer().group(group).subscribe(["t"]).build().await.unwrap();
    wait::done("a record", consumer.next()).await.unwrap();
    let finish = sites.spawn("finish --wait 1h --quiet-period 0s");
    finish.wait_for("waiting, because group g still has members");
    assert!(is_importing(&sites.target, "t"));
    consumer.commit().await.unwrap();
    consumer.close().await.unwrap();
    finish.finish().success().unwrap();
    assert_eq!(values(&sites.target, "t"), "0:open");
    assert_eq!(committed(&sites.target, "g"), committed(&sites.source, "g"));
}

#[test]
fn a_commit_in_the_target_is_not_overwritten_and_blocks_finish() {
    let sites = Sites::start();
    sites.source.ok("topic create t");
    write(&sites.source, "t", 0, "a=0 b=1 c=2");
    sites.source.ok("consume t -g g -n 1");
    sites.migrate("--once").success().unwrap();
    assert_eq!(sites.target.ok("consume t -g g -n 1"), "1\n");
    sites.finish("").assert_fails(1, "group g is not at the source's offset 1 of t/0");
    assert!(is_importing(&sites.target, "t") && committed(&sites.target, "g") == Some(2));
    sites.target.ok("group delete-offsets g --topic t --yes");
    sites.finish("").success().unwrap();
    assert_eq!(committed(&sites.target, "g"), Some(1));
}

#[test]
fn a_failover_needs_no_source_and_reuses_none_of_its_offsets() {
    let mut sites = Sites::start();
    sites.source.ok("topic create t");
    write(&sites.source, "t", 0, "a=0 b=1");
    sites.source.ok("consume t -g g -n 1");
    let follower = sites.spawn("");
    wait_until_committed(&sites.target, "g", 1);
    sites.wait_until_same("t");
    sites.source.kill().unwrap();

    sites.target.run("migrate finish --force").assert_fails(2, "pass --yes");
    sites.target.run("migrate --dry-run finish --force --yes").assert_fails(2, "must follow the word finish");
    sites.target.ok("migrate finish --force --yes");
    follower.finish().success().unwrap();
    write(&sites.target, "t", 0, "c=2");
    assert_eq!(sites.target.ok(r"consume t -g g -n 2 -f %o\n"), "1\n1000002\n");
    sites.target.run("migrate finish --force --yes").assert_fails(1, "no selected topic is being migrated");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_quiet_period_outlasts_the_pauses_of_a_producer_or_a_warning_names_its_topic() {
    let sites = Sites::start();
    sites.source.ok("topic create sparse idle");
    write(&sites.source, "idle", 0, "a=0");
    let now_ms: i64 = sites.source.ok(r"consume idle -e -f %d\n").trim().parse().unwrap();
    let mut producer = sites.producer("p").await;
    producer.begin().unwrap();
    // A burst every twenty minutes.
    for minutes in [60, 40, 20].into_iter().flat_map(|minutes| [minutes; 50]) {
        producer
            .send(NewRecord::to("sparse").value("v").timestamp_ms(now_ms - minutes * 60_000))
            .await
            .unwrap();
    }
    producer.commit().await.unwrap();
    wait::until("the marker is written", || wait::equal(bounds(&sites.source, "sparse"), [(0, 151)]));
    sites.migrate("--once").success().unwrap();

    let finish = sites.spawn("finish --wait 20m");
    let output = finish.wait_for("must stay unchanged for");
    assert!(output.contains("topic sparse has recently paused") && !output.contains("idle"), "{output}");
    assert!(output.contains("must stay unchanged for 10m0s"), "{output}");
    wait::until("a record interrupts the quiet period", || {
        write(&sites.source, "sparse", 0, "a=late");
        wait::contains(finish.output(), "sparse/0 is still receiving records")
    });
    drop(finish);
    sites.finish("").assert_fails(0, "raise --quiet-period");
    sites.assert_same("sparse");
}
