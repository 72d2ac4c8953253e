//! `--queues`: definitions, positions, and activation.

use caudal_client::{QueueOffset, QueuePosition};

use super::*;

const ENDPOINT: &str = "pubsub.push.endpoint";

fn flags(sites: &Sites) -> String {
    format!("--queues --source-brokers {}", sites.source.address())
}

#[tokio::test]
async fn queues_follow_the_source_and_stay_passive_until_the_failover() {
    let mut sites = Sites::start();
    let (source, target) = (&sites.source, &sites.target);
    let (original, copy) = (connect(source).await.admin(), connect(target).await.admin());
    let once = format!("--once --wait 0s {}", flags(&sites));
    run(source, "topic create t dead out");
    write(source, "t", 0, "a=0 b=1 c=2 d=3");
    run(source, "queue create jobs --topic t --dead-letter-topic dead --max-attempts 3");
    run(source, "queue create gone --topic t");
    run(source, "queue create again --topic t");
    // Neither broker allows pushes, so nothing connects to this URL.
    let url = "http://hook.invalid/";
    original.new_queue("hook").topic("t").annotation(ENDPOINT, url).create().await.unwrap();
    original.new_queue("shared").share_group(true).create().await.unwrap();
    assert!(
        sites
            .migrate(&format!("--dry-run {}", flags(&sites)))
            .success()
            .contains("again, gone, hook, jobs, shared")
    );
    sites.migrate(&format!("{once} --exclude dead")).assert_fails(4, "queue \"jobs\" also uses topic dead");
    sites.migrate(&once).success();
    run(target, "queue create own --topic t");

    original.delete_queue("gone", false).await.unwrap();
    original.delete_queue("again", false).await.unwrap();
    run(source, "queue create again --topic t --order key");
    original
        .alter_queue("jobs")
        .reset("share.delivery.count.limit")
        .set("backoff.min.ms", "7")
        .apply()
        .await
        .unwrap();
    let position = QueuePosition::Offsets(vec![QueueOffset::new("t", 0, 1).finished([2..=2])]);
    original.seek_queue("jobs", position, false).await.unwrap();
    sites.migrate(&once).success();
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
    run(source, "consume --queue jobs -n 2");
    sites.migrate(&once).assert_fails(4, "held back by transaction \"p\"");
    sites.source.kill().unwrap();
    run(&sites.target, "migrate finish --force --yes");
    assert_eq!(run(&sites.target, "consume --queue jobs -e"), "1\n3\n");
    let annotations = copy.describe_queue("hook").await.unwrap().queue.annotations;
    assert_eq!(annotations, [(ENDPOINT.to_owned(), url.to_owned())].into());
}

#[tokio::test]
async fn queues_that_are_created_while_positions_are_held_back_begin_at_the_log_start() {
    let sites = Sites::start();
    let (source, target) = (&sites.source, &sites.target);
    run(source, "topic create t out");
    write(source, "t", 0, "a=0 b=1");
    run(source, "queue create again --topic t");
    run(source, "consume --queue again -n 2");
    sites.migrate(&format!("--once {}", flags(&sites))).success();
    let (mut first, mut second) = (sites.producer("first").await, sites.producer("second").await);
    begin(&mut first, "out", "0").await;
    let follower = sites.spawn(&flags(&sites));
    follower.wait_for("transaction \"first\"");
    begin(&mut second, "out", "1").await;
    let (original, copy) = (connect(source).await.admin(), connect(target).await.admin());
    original.delete_queue("again", false).await.unwrap();
    for name in ["again", "new"] {
        original.new_queue(name).topic("t").start(QueuePosition::End).create().await.unwrap();
    }
    wait_until("the queue exists", || attempt(target, "queue describe new", "").code == Some(0));
    let created_ms = copy.describe_queue("new").await.unwrap().queue.created_ms;

    // The checkpoint that is reached now is older than both queues, and must not delete them.
    first.commit().await.unwrap();
    follower.wait_for("transaction \"second\"");
    drop(follower);
    run(target, "migrate finish --force --yes");
    assert_eq!(copy.describe_queue("new").await.unwrap().queue.created_ms, created_ms);
    for name in ["again", "new"] {
        assert_eq!(run(target, &format!("consume --queue {name} -e")), "0\n1\n");
    }
}

#[tokio::test]
async fn a_cutover_waits_for_leases_and_discards_what_the_standby_has_acknowledged() {
    let sites = Sites::start();
    let (source, target, flags) = (&sites.source, &sites.target, flags(&sites));
    run(source, "topic create t");
    write(source, "t", 0, "a=0");
    run(source, "queue create jobs --topic t --lease 10m");
    let mut follower = sites.spawn(&flags);
    follower.wait_for("caught up");
    let receiver = connect(source).await.queue_receiver("jobs").prefetch(0).build().await.unwrap();
    let message = receiver.next().await.unwrap();
    sites.finish("").assert_fails(1, "position may be out of date: pass --queues");
    sites.finish(&format!("--wait 0s {flags}")).assert_fails(1, "queue \"jobs\" still has receivers");
    message.accept().await.unwrap();
    receiver.close().await.unwrap();
    write(source, "t", 0, "b=1");
    // The follower's next seek may end the lease first.
    attempt(target, "consume --queue jobs -n 1", "");
    follower.wait_for("has had receivers on the standby");
    assert_eq!(sites.finish(&format!("--json {flags}")).json()["queues"][0], "jobs");
    follower.assert_exits_with(0);
    assert_eq!(run(target, "consume --queue jobs -e"), "1\n");
}

#[test]
fn a_queue_of_the_standby_is_not_replaced_and_a_wrong_source_is_rejected() {
    let sites = Sites::start();
    for (broker, topic) in [(&sites.source, "t"), (&sites.target, "local")] {
        run(broker, &format!("topic create {topic}"));
        run(broker, &format!("queue create jobs --topic {topic}"));
    }
    sites.migrate("--once --queues").assert_fails(2, "pass --source-profile or --source-brokers");
    sites
        .migrate(&format!("--once --queues --source-brokers {}", sites.target.address()))
        .assert_fails(1, "but --from names cluster");
    sites
        .migrate(&format!("--once --users {}", flags(&sites)))
        .assert_fails(1, "cannot copy users from the source");
    sites.migrate(&format!("--once {}", flags(&sites))).assert_fails(4, "queue \"jobs\" already exists");
    assert!(run(&sites.target, "queue describe jobs").contains("local"));
}

#[tokio::test]
async fn dead_letters_are_neither_written_on_the_standby_nor_redriven_twice() {
    let sites = Sites::start();
    let once = format!("--once {}", flags(&sites));
    run(&sites.source, "topic create t dead");
    write(&sites.source, "t", 0, "a=bad");
    run(&sites.source, "queue create jobs --topic t --dead-letter-topic dead --lease 10m");
    sites.migrate(&once).success();
    for broker in [&sites.target, &sites.source] {
        let receiver = connect(broker).await.queue_receiver("jobs").build().await.unwrap();
        receiver.next().await.unwrap().reject().await.unwrap();
        receiver.close().await.unwrap();
    }
    let admin = connect(&sites.source).await.admin();
    for () in polls() {
        if admin.describe_queue("jobs").await.unwrap().totals.dead_lettered == 1 {
            break;
        }
    }
    assert_eq!(values(&sites.target, "dead"), "");
    run(&sites.source, "queue redrive jobs");
    sites.migrate(&once).success();
    // As if a failover had been killed before it activated the queues.
    connect(&sites.target).await.admin().finish_import(&["dead", "t"]).await.unwrap();
    attempt(&sites.target, "migrate finish --force --yes", "").assert_fails(0, "activated 1 queue");
    run(&sites.target, "queue redrive jobs");
    sites.assert_same("t");
    sites.assert_same("dead");
}

#[tokio::test]
async fn a_failover_keeps_the_owner_of_a_subscription() {
    let sites = Sites::start();
    run(&sites.source, "topic create t");
    let queue = connect(&sites.source).await.admin().new_queue("hook").topic("t");
    // Neither broker allows pushes, so nothing connects to this URL.
    queue.annotation(ENDPOINT, "http://hook.invalid/").owner("(nobody)").create().await.unwrap();
    sites.migrate(&format!("--once {}", flags(&sites))).success();
    attempt(&sites.target, "migrate finish --force --yes", "").assert_fails(0, "cannot push records");
}
