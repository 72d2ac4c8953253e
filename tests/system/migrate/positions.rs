//! Group offsets wait for the records that they stand for, and conflicts are named.

use caudal_client::{GroupConfig, NewOffset};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn offsets_wait_for_the_output_behind_an_open_transaction() {
    let mut sites = Sites::start();
    sites.source.ok("topic create in out");
    write(&sites.source, "in", 0, "a=0 b=1 c=2");
    sites.source.ok("consume in -g relay -n 1");
    sites.migrate("--once").success().unwrap();
    let (mut stuck, mut relay) = (sites.producer("stuck").await, sites.producer("relay").await);
    begin(&mut stuck, "out", "open").await;
    let consumer = sdk::connect(&sites.source).await.consumer().group(lasting("relay"));
    let mut consumer = consumer.subscribe(["in"]).build().await.unwrap();
    wait::done("a record", consumer.next()).await.unwrap();
    begin(&mut relay, "out", "result").await;
    let offset = NewOffset::new("in", 0, 3);
    relay.send_offsets(&consumer, vec![offset]).unwrap();
    relay.commit().await.unwrap();
    wait_until_committed(&sites.source, "relay", 3);
    wait::until("the marker is written", || wait::equal(bounds(&sites.source, "out"), [(0, 3)]));

    let cause = "held back by transaction \"stuck\", which is open at offset 0 of out/0";
    sites.migrate("--once --wait 0s").assert_fails(4, cause);
    let follower = sites.spawn("--metrics 127.0.0.1:0");
    follower.wait_for(cause);
    follower.wait_for_metric("held_by_transaction 1");
    follower.wait_for_metric("lag_records{topic=\"out\"} 3");
    assert!(!follower.output().contains("caught up"), "{}", follower.output());
    drop(follower);
    sites.source.kill().unwrap();
    let failover = sites.target.run("migrate finish --force --yes");
    failover.assert_fails(0, cause);
    failover.assert_fails(0, "topic out was last seen 3 offsets behind");
    assert_eq!(committed(&sites.target, "relay"), Some(1));
}

#[tokio::test(flavor = "multi_thread")]
async fn offsets_advance_although_some_transaction_is_always_open() {
    let sites = Sites::start();
    let (source, target) = (&sites.source, &sites.target);
    source.ok("topic create in out");
    write(source, "in", 0, "a=0 b=1");
    let (mut first, mut second) = (sites.producer("first").await, sites.producer("second").await);
    begin(&mut first, "out", "0").await;
    source.ok("consume in -g g -n 1");
    let follower = sites.spawn("");
    follower.wait_for("transaction \"first\"");
    begin(&mut second, "out", "1").await;
    source.ok("consume in -g g -n 1");
    // The warning about this queue shows that the follower has read the groups again.
    source.ok("queue create later --topic in");
    follower.wait_for("\"later\" is not migrated");
    wait_until_committed(target, "g", 0);

    first.commit().await.unwrap();
    follower.wait_for("transaction \"second\"");
    assert_eq!(committed(target, "g"), Some(1));
    second.abort().await.unwrap();
    wait_until_committed(target, "g", 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_that_reads_the_standby_is_named_by_every_command() {
    let sites = Sites::start();
    sites.source.ok("topic create t");
    write(&sites.source, "t", 0, "a=0 b=1 c=2");
    sites.source.ok("consume t -g early -n 1");
    sites.source.ok("consume t -g patient -n 1");
    sites.migrate("--once").success().unwrap();
    let consumer = sdk::connect(&sites.target).await.consumer().group(lasting("early"));
    let mut consumer = consumer.subscribe(["t"]).build().await.unwrap();
    wait::done("a record", consumer.next()).await.unwrap();
    sites.migrate("--once").assert_fails(4, "group early already has members in Caudal");
    sites.finish("").assert_fails(1, "group early already has members in Caudal");
    consumer.close().await.unwrap();

    sites.target.ok("group seek early --to end --execute");
    sites.migrate("--once").assert_fails(4, "group early is not at the source's offset 1 of t/0");
    let failover = sites.target.run("migrate finish --force --yes");
    failover.assert_fails(0, "group early has read topic t on the standby");
    assert!(!failover.stderr.contains("patient"), "{failover:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn held_back_groups_get_the_log_start_where_they_have_no_offset() {
    let sites = Sites::start();
    let (source, target) = (&sites.source, &sites.target);
    source.ok("topic create in more out");
    write(source, "in", 0, "a=0 b=1 c=2");
    write(source, "more", 0, "a=0 b=1 c=2");
    source.ok("consume in -g known -n 1");
    sites.migrate("--once").success().unwrap();
    let mut stuck = sites.producer("stuck").await;
    begin(&mut stuck, "out", "open").await;
    for group in ["known", "pipe"] {
        source.ok(format!("group seek {group} --topic in --topic more --to end --execute"));
    }
    sites.migrate("--once --wait 0s").assert_fails(4, "held back");
    assert_eq!(offsets(target, "pipe").await, [0, 0]);
    source.ok("topic trim more --before-offset 2 --yes");
    sites.migrate("--once --wait 0s").assert_fails(4, "held back");
    let failover = target.ok("migrate finish --force --yes --json");
    assert!(!failover.contains("may be ahead"), "{failover}");
    assert_eq!(offsets(target, "known").await, [1, 2]);
    assert_eq!(offsets(target, "pipe").await, [0, 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn offsets_of_an_older_release_are_named_until_a_checkpoint_is_copied() {
    let sites = Sites::start();
    let (source, target) = (&sites.source, &sites.target);
    source.ok("topic create in out");
    write(source, "in", 0, "a=0 b=1");
    source.ok("consume in -g old -n 1");
    sites.migrate("--once").success().unwrap();
    // Release 0.3.0 saved no status.
    let admin = sdk::connect(target).await.admin();
    for topic in ["in", "out"] {
        admin
            .annotate_topic(topic, &[("caudal.migrate.status".to_owned(), String::new())].into())
            .await
            .unwrap();
    }
    let (warning, question) = ("group old may be ahead", || target.run("migrate finish --force"));
    question().assert_fails(2, warning);
    let mut stuck = sites.producer("stuck").await;
    begin(&mut stuck, "out", "open").await;
    source.ok("consume in -g new -n 1");
    sites.migrate("--once --wait 0s").assert_fails(4, warning);
    let follower = sites.spawn("");
    follower.wait_for(warning);
    assert_eq!(question().stderr.matches("may be ahead").count(), 1);
    stuck.abort().await.unwrap();
    follower.wait_for("caught up");
    assert_eq!(question().stderr.matches("may be ahead").count(), 0);
}

/// A group's committed offsets, in the order of their topics.
async fn offsets(broker: &Broker, group: &str) -> Vec<i64> {
    let mut partitions = sdk::connect(broker).await.admin().describe_group(group).await.unwrap().partitions;
    partitions.sort_by_key(|it| it.topic.clone());
    partitions.iter().filter_map(|it| it.committed).collect()
}

fn lasting(group: &str) -> GroupConfig {
    GroupConfig::new(group).session_timeout(Duration::from_secs(600))
}
