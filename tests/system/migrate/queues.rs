//! `--queues`: definitions, positions, and activation.

use caudal_client::administration::queues::{QueueOffset, QueuePosition};

use super::*;

const ENDPOINT: &str = "pubsub.push.endpoint";

/// A push endpoint that refuses connections. Neither broker allows pushes.
fn hook_url() -> String {
    format!("http://{}/", Cli::offline().addresses())
}

fn flags(sites: &Sites) -> String {
    format!("--queues --source-brokers {}", sites.source.address())
}

#[tokio::test(flavor = "multi_thread")]
async fn queues_follow_the_source_and_stay_passive_until_the_failover() {
    let mut sites = Sites::start();
    let (source, target) = (&sites.source, &sites.target);
    let (original, copy) = (sdk::connect(source).await.admin(), sdk::connect(target).await.admin());
    let once = format!("--once --wait 0s {}", flags(&sites));
    source.ok("topic create t dead out");
    write(source, "t", 0, "a=0 b=1 c=2 d=3");
    source.ok("queue create jobs --topic t --dead-letter-topic dead --max-attempts 3");
    source.ok("queue create gone --topic t");
    source.ok("queue create again --topic t");
    let url: &str = &hook_url();
    original.new_queue("hook").topic("t").annotation(ENDPOINT, url).create().await.unwrap();
    original.new_queue("shared").share_group(true).create().await.unwrap();
    assert!(
        sites
            .migrate(&format!("--dry-run {}", flags(&sites)))
            .success()
            .unwrap()
            .contains("again, gone, hook, jobs, shared")
    );
    sites.migrate(&format!("{once} --exclude dead")).assert_fails(4, "queue \"jobs\" also uses topic dead");
    sites.migrate(&once).success().unwrap();
    target.ok("queue create own --topic t");

    original.delete_queue("gone", false).await.unwrap();
    original.delete_queue("again", false).await.unwrap();
    source.ok("queue create again --topic t --order key");
    original
        .alter_queue("jobs")
        .reset("share.delivery.count.limit")
        .set("backoff.min.ms", "7")
        .apply()
        .await
        .unwrap();
    let position = QueuePosition::Offsets(vec![QueueOffset::new("t", 0, 1).finished([2..=2])]);
    original.seek_queue("jobs", position, false).await.unwrap();
    sites.migrate(&once).success().unwrap();
    let queues = copy.list_queues(false).await.unwrap().queues;
    assert_eq!(
        queues.iter().map(|it| &it.queue.name).collect::<Vec<_>>(),
        ["again", "hook", "jobs", "own", "shared"]
    );
    for queue in queues.into_iter().map(|it| it.queue).filter(|queue| queue.name != "own") {
        assert_eq!(queue.settings, original.describe_queue(&queue.name).await.unwrap().queue.settings);
        assert!(!queue.annotations.contains_key(ENDPOINT), "{queue:?}");
    }

    let mut producer = sites.producer("p").await;
    begin(&mut producer, "out", "open").await;
    source.ok("consume --queue jobs -n 2");
    sites.migrate(&once).assert_fails(4, "held back by transaction \"p\"");
    sites.source.kill().unwrap();
    sites.target.ok("migrate finish --force --yes");
    assert_eq!(sites.target.ok("consume --queue jobs -e"), "1\n3\n");
    let annotations = copy.describe_queue("hook").await.unwrap().queue.annotations;
    assert_eq!(annotations, [(ENDPOINT.to_owned(), url.to_owned())].into());
}

#[tokio::test(flavor = "multi_thread")]
async fn queues_that_are_created_while_positions_are_held_back_begin_at_the_log_start() {
    let sites = Sites::start();
    let (source, target) = (&sites.source, &sites.target);
    source.ok("topic create t out");
    write(source, "t", 0, "a=0 b=1");
    source.ok("queue create again --topic t");
    source.ok("consume --queue again -n 2");
    sites.migrate(&format!("--once {}", flags(&sites))).success().unwrap();
    let (mut first, mut second) = (sites.producer("first").await, sites.producer("second").await);
    begin(&mut first, "out", "0").await;
    let follower = sites.spawn(&flags(&sites));
    follower.wait_for("transaction \"first\"");
    begin(&mut second, "out", "1").await;
    let (original, copy) = (sdk::connect(source).await.admin(), sdk::connect(target).await.admin());
    original.delete_queue("again", false).await.unwrap();
    for name in ["again", "new"] {
        original.new_queue(name).topic("t").start(QueuePosition::End).create().await.unwrap();
    }
    wait::until("the queue exists", || Ok(target.run("queue describe new").success()?));
    let created_ms = copy.describe_queue("new").await.unwrap().queue.created_ms;

    // The checkpoint that is reached now is older than both queues, and must not delete them.
    first.commit().await.unwrap();
    follower.wait_for("transaction \"second\"");
    drop(follower);
    target.ok("migrate finish --force --yes");
    assert_eq!(copy.describe_queue("new").await.unwrap().queue.created_ms, created_ms);
    for name in ["again", "new"] {
        assert_eq!(target.ok(format!("consume --queue {name} -e")), "0\n1\n");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cutover_waits_for_leases_and_discards_what_the_standby_has_acknowledged() {
    let sites = Sites::start();
    let (source, target, flags) = (&sites.source, &sites.target, flags(&sites));
    source.ok("topic create t");
    write(source, "t", 0, "a=0");
    source.ok("queue create jobs --topic t --lease 10m");
    let follower = sites.spawn(&flags);
    follower.wait_for("caught up");
    let receiver = sdk::connect(source).await.queue_receiver("jobs").prefetch(0).build().await.unwrap();
    let message = wait::done("a record", receiver.next()).await.unwrap();
    sites.finish("").assert_fails(1, "position may be out of date: pass --queues");
    sites.finish(&format!("--wait 0s {flags}")).assert_fails(1, "queue \"jobs\" still has receivers");
    message.accept().await.unwrap();
    receiver.close().await.unwrap();
    write(source, "t", 0, "b=1");
    // The follower's next seek may end the lease first.
    target.run("consume --queue jobs -n 1");
    follower.wait_for("has had receivers on the standby");
    assert_eq!(sites.finish(&format!("--json {flags}")).json()["queues"][0], "jobs");
    follower.finish().success().unwrap();
    assert_eq!(target.ok("consume --queue jobs -e"), "1\n");
}

#[test]
fn a_queue_of_the_standby_is_not_replaced_and_a_wrong_source_is_rejected() {
    let sites = Sites::start();
    for (broker, topic) in [(&sites.source, "t"), (&sites.target, "local")] {
        broker.ok(format!("topic create {topic}"));
        broker.ok(format!("queue create jobs --topic {topic}"));
    }
    sites.migrate("--once --queues").assert_fails(2, "pass --source-profile or --source-brokers");
    sites
        .migrate(&format!("--once --queues --source-brokers {}", sites.target.address()))
        .assert_fails(1, "but --from names cluster");
    sites
        .migrate(&format!("--once --users {}", flags(&sites)))
        .assert_fails(1, "cannot copy users from the source");
    sites.migrate(&format!("--once {}", flags(&sites))).assert_fails(4, "queue \"jobs\" already exists");
    assert!(sites.target.ok("queue describe jobs").contains("local"));
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_letters_are_neither_written_on_the_standby_nor_redriven_twice() {
    let sites = Sites::start();
    let once = format!("--once {}", flags(&sites));
    sites.source.ok("topic create t dead");
    write(&sites.source, "t", 0, "a=bad");
    sites.source.ok("queue create jobs --topic t --dead-letter-topic dead --lease 10m");
    sites.migrate(&once).success().unwrap();
    for broker in [&sites.target, &sites.source] {
        let receiver = sdk::connect(broker).await.queue_receiver("jobs").build().await.unwrap();
        wait::done("a record", receiver.next()).await.unwrap().reject().await.unwrap();
        receiver.close().await.unwrap();
    }
    let admin = sdk::connect(&sites.source).await.admin();
    wait::until_async("the record is a dead letter", async || {
        wait::equal(admin.describe_queue("jobs").await?.totals.dead_lettered, 1)
    })
    .await;
    assert_eq!(values(&sites.target, "dead"), "");
    sites.source.ok("queue redrive jobs");
    sites.migrate(&once).success().unwrap();
    // As if a failover had been killed before it activated the queues.
    sdk::connect(&sites.target).await.admin().finish_import(&["dead", "t"]).await.unwrap();
    sites.target.run("migrate finish --force --yes").assert_fails(0, "activated 1 queue");
    sites.target.ok("queue redrive jobs");
    sites.assert_same("t");
    sites.assert_same("dead");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failover_keeps_the_owner_of_a_subscription() {
    let sites = Sites::start();
    sites.source.ok("topic create t");
    let queue = sdk::connect(&sites.source).await.admin().new_queue("hook").topic("t");
    queue.annotation(ENDPOINT, hook_url()).owner("(nobody)").create().await.unwrap();
    sites.migrate(&format!("--once {}", flags(&sites))).success().unwrap();
    sites.target.run("migrate finish --force --yes").assert_fails(0, "cannot push records");
}
