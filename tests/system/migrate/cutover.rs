//! Cutovers that are delayed or blocked, and the failover of a follower.

use caudal_client::{GroupConfig, NewOffset};

use super::*;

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
async fn a_failover_moves_only_the_groups_that_have_read_everything_past_its_gap() {
    let sites = Sites::start();
    let (source, target) = (&sites.source, &sites.target);
    source.ok("topic create t");
    write(source, "t", 0, "a=0");
    let mut producer = sites.producer("p").await;
    begin(&mut producer, "t", "1").await;
    producer.commit().await.unwrap();
    wait::until("the marker is written", || wait::equal(bounds(source, "t"), [(0, 3)]));
    let groups = [("behind", 1), ("before-marker", 2), ("at-end", 3), ("own", 1)];
    for (group, offset) in groups {
        source.ok(format!("group seek {group} --topic t --to {offset} --execute"));
    }
    sites.migrate("--once").success().unwrap();
    target.ok("group seek own --to end --execute");
    let admin = sdk::connect(target).await.admin();
    let offset = NewOffset::new("t", 0, 3).metadata("state");
    assert!(admin.import_offsets("at-end", vec![offset]).await.unwrap().is_empty());
    // An interrupted failover has skipped offsets already.
    let import = admin.import_into("t", &setting(target, "t", "import.source").unwrap()).await.unwrap();
    import.advance(0, 3, 103).await.unwrap();

    sites.finish("--skip-offsets 100").assert_fails(2, "--skip-offsets");
    target.run("migrate finish --force --yes --skip-offsets 100").assert_fails(0, "skipped 100 offsets");
    assert_eq!(bounds(target, "t"), [(0, 203)]);
    assert_eq!(groups.map(|(group, _)| committed(target, group).unwrap()), [1, 203, 203, 3]);
    assert_eq!(admin.describe_group("at-end").await.unwrap().partitions[0].metadata, "state");
    write(target, "t", 0, "c=2");
    assert_eq!(target.ok(r"consume t -g at-end -e -f %o\n"), "203\n");
}
