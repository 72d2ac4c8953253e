//! Group offsets wait for the records that they stand for, and conflicts are named.

use caudal_client::{GroupConfig, NewOffset};

use super::*;

#[tokio::test]
async fn offsets_wait_for_the_output_behind_an_open_transaction() {
    let mut sites = Sites::start();
    run(&sites.source, "topic create in out");
    write(&sites.source, "in", 0, "a=0 b=1 c=2");
    run(&sites.source, "consume in -g relay -n 1");
    sites.migrate("--once").success();
    let (mut stuck, mut relay) = (sites.producer("stuck").await, sites.producer("relay").await);
    begin(&mut stuck, "out", "open").await;
    let consumer = connect(&sites.source).await.consumer().group(lasting("relay"));
    let mut consumer = consumer.subscribe(["in"]).build().await.unwrap();
    consumer.next().await.unwrap();
    begin(&mut relay, "out", "result").await;
    let offset = NewOffset {
        topic: "in".into(),
        partition: 0,
        offset: 3,
        leader_epoch: None,
        metadata: String::new(),
    };
    relay.send_offsets(&consumer, vec![offset]).unwrap();
    relay.commit().await.unwrap();
    wait_until("the markers are written", || {
        committed(&sites.source, "relay") == Some(3) && bounds(&sites.source, "out") == [(0, 3)]
    });

    let cause = "held back by transaction \"stuck\", which is open at offset 0 of out/0";
    sites.migrate("--once --wait 0s").assert_fails(4, cause);
    let follower = sites.spawn("--metrics 127.0.0.1:0");
    follower.wait_for(cause);
    follower.wait_for_metric("held_by_transaction 1");
    follower.wait_for_metric("lag_records{topic=\"out\"} 3");
    assert!(!follower.output().contains("caught up"), "{}", follower.output());
    drop(follower);
    sites.source.kill().unwrap();
    let failover = attempt(&sites.target, "migrate finish --force --yes", "");
    failover.assert_fails(0, cause);
    failover.assert_fails(0, "topic out was last seen 3 offsets behind");
    assert_eq!(committed(&sites.target, "relay"), Some(1));
}

#[tokio::test]
async fn offsets_advance_although_some_transaction_is_always_open() {
    let sites = Sites::start();
    let (source, target) = (&sites.source, &sites.target);
    run(source, "topic create in out");
    write(source, "in", 0, "a=0 b=1");
    let (mut first, mut second) = (sites.producer("first").await, sites.producer("second").await);
    begin(&mut first, "out", "0").await;
    run(source, "consume in -g g -n 1");
    let follower = sites.spawn("");
    follower.wait_for("transaction \"first\"");
    begin(&mut second, "out", "1").await;
    run(source, "consume in -g g -n 1");
    // The warning about this queue shows that the follower has read the groups again.
    run(source, "queue create later --topic in");
    follower.wait_for("\"later\" is not migrated");
    assert_eq!(committed(target, "g"), None);

    first.commit().await.unwrap();
    follower.wait_for("transaction \"second\"");
    assert_eq!(committed(target, "g"), Some(1));
    second.abort().await.unwrap();
    wait_until("the group is copied", || committed(target, "g") == Some(2));
}

#[tokio::test]
async fn a_group_that_reads_the_standby_is_named_by_every_command() {
    let sites = Sites::start();
    run(&sites.source, "topic create t");
    write(&sites.source, "t", 0, "a=0 b=1 c=2");
    run(&sites.source, "consume t -g early -n 1");
    run(&sites.source, "consume t -g patient -n 1");
    sites.migrate("--once").success();
    let consumer = connect(&sites.target).await.consumer().group(lasting("early"));
    let mut consumer = consumer.subscribe(["t"]).build().await.unwrap();
    consumer.next().await.unwrap();
    sites.migrate("--once").assert_fails(4, "group early already has members in Caudal");
    sites.finish("").assert_fails(1, "group early already has members in Caudal");
    consumer.close().await.unwrap();

    run(&sites.target, "group seek early --to end --execute");
    sites.migrate("--once").assert_fails(4, "group early is not at the source's offset 1 of t/0");
    let failover = attempt(&sites.target, "migrate finish --force --yes", "");
    failover.assert_fails(0, "group early has read topic t on the standby");
    assert!(!failover.stderr.contains("patient"), "{failover:?}");
}

fn lasting(group: &str) -> GroupConfig {
    GroupConfig::new(group).session_timeout(Duration::from_secs(600))
}
