//! The default retention keeps unfinished jobs, and an explicit limit that deletes them fails health.

use caudal_harness::{Cli, Fixture};
use caudal_tests::pubsub;
use caudal_tests::remote::{self, Site};
use caudal_tests::wrong_clock::{DAY_MS, WrongClock};

use super::*;

fn log_start(cli: &Cli, topic: &str) -> i64 {
    cli.json(["topic", "describe", topic])["topics"][0]["partitions"][0]["log_start"].as_i64().unwrap()
}

fn wait_for_log_start(cli: &Cli, topic: &str, offset: i64) {
    wait::until(&format!("{topic} starts at {offset}"), || wait::equal(log_start(cli, topic), offset));
}

/// Returns everything that the command has printed.
fn wait_for_health(cli: &Cli, code: i32, part: &str) -> String {
    wait::until(&format!("health says {part:?}"), || {
        let output = wait::that(cli.run("cluster health"), |output| output.code == code)?;
        wait::contains(format!("{}{}", output.stdout, output.stderr), part)
    })
}

#[test]
fn the_default_retention_stops_at_the_oldest_unfinished_job_or_dead_letter() {
    let clock = WrongClock::compile();
    let mut cluster =
        clock.fixture().topic("tasks").topic("failed").topic("unread").topic("other").cluster(3);
    cluster.ok("queue create jobs --topic tasks --dead-letter-topic failed");
    cluster.ok("queue create slow --topic other");
    for topic in ["tasks", "unread", "other"] {
        cluster.input("bad\nb\nc\nd\n").ok(["produce", topic]);
    }
    cluster.run(["consume", "--queue", "jobs", "-n", "1", "--exec", "exit 65"]);
    wait::until("the job is a dead letter", || {
        wait::contains(cluster.ok("queue dead-letters jobs"), "tasks:0@0")
    });
    assert_eq!(cluster.ok("consume --queue jobs -n 1"), "b\n");

    clock.restart_all_ahead(&mut cluster, 9 * DAY_MS);
    wait_for_log_start(&cluster, "unread", 4);
    wait_for_log_start(&cluster, "tasks", 2);
    wait_for_health(&cluster, 0, "`caudal queue seek slow --to end --execute`");
    wait_for_health(&cluster, 0, "warning: queue-holds: jobs");
    assert_eq!([log_start(&cluster, "failed"), log_start(&cluster, "other")], [0, 0]);
    assert_eq!(cluster.ok("consume --queue jobs -e"), "c\nd\n");
    wait_for_health(&cluster, 0, "`caudal queue discard jobs --all`");

    cluster.ok("queue redrive jobs");
    cluster.ok("queue seek slow --to end --execute");
    assert_eq!(cluster.ok("consume --queue jobs -e"), "bad\n");
    for (topic, end) in [("tasks", 4), ("failed", 1), ("other", 4)] {
        wait_for_log_start(&cluster, topic, end);
    }
    wait::until("the warnings end", || {
        wait::that(cluster.run("cluster health"), |it| it.code == 0 && !it.stderr.contains("queue-"))
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn share_groups_and_pubsub_subscriptions_hold_no_records() {
    let clock = WrongClock::compile();
    let mut cluster = clock.fixture().topic("events").cluster(3);
    let topics = vec!["events".into()];
    let share_group =
        v1::CreateQueueRequest { queue: "shared".into(), topics, share_group: true, ..Default::default() };
    QueueServiceClient::new(cluster.brokers[0].channel()).create_queue(share_group).await.unwrap();
    let subscription =
        pubsub::pb::Subscription { topic: "projects/default/topics/events".into(), ..pubsub::subscription() };
    pubsub::Client::to(&cluster.brokers[0]).subscribe(subscription).await.unwrap();
    assert!(!cluster.ok("topic list").contains("dead"));
    cluster.input("a\n").ok("produce events");

    clock.restart_all_ahead(&mut cluster, 9 * DAY_MS);
    wait_for_log_start(&cluster, "events", 1);
    assert!(!wait_for_health(&cluster, 0, "healthy").contains("queue-"));
}

#[test]
fn a_tiered_topic_keeps_its_unfinished_jobs() {
    let clock = WrongClock::compile();
    let site = Site::create();
    let url = format!("remote.url={}", site.path("store").display());
    let mut cluster = clock.fixture().settings(&[&url, "remote.upload_interval=100ms"]).cluster(3);
    remote::create(&cluster, "tasks", 0..4);
    remote::create(&cluster, "unread", 0..4);
    cluster.ok("queue create jobs --topic tasks");

    clock.restart_all_ahead(&mut cluster, 9 * DAY_MS);
    wait_for_log_start(&cluster, "unread", 4);
    wait_for_health(&cluster, 0, "warning: queue-holds: jobs");
    assert_eq!(cluster.ok("consume --queue jobs -e").lines().count(), 4);
    wait_for_log_start(&cluster, "tasks", 4);
}

#[test]
fn nothing_expires_while_the_position_of_a_queue_is_unknown() {
    // A queue holds the records of a due topic against any time limit, so this one needs no other clock.
    let mut cluster = Fixture::new().cluster(3);
    cluster.create_topic("t.due -r 1 -c retention.ms=-1");
    cluster.ok("queue create jobs --topic t.due");
    cluster.input("a\n").ok("produce t.due");
    cluster.ok("topic alter t.due --set retention.ms=1s --yes");
    wait_for_health(&cluster, 0, "warning: queue-holds: jobs");

    let leader = cluster.leader("t.due", 0);
    let others: Vec<usize> = (0..3).filter(|index| *index != leader).collect();
    for index in &others {
        cluster.brokers[*index].kill().unwrap();
    }
    wait::until("the leader misses the queues", || {
        wait::contains(
            cluster.brokers[leader].log() + &cluster.brokers[leader].run("cluster health").stderr,
            "are unknown",
        )
    });
    cluster.restart(&others);
    cluster.wait_until_usable();
    assert_eq!(cluster.ok("consume --queue jobs -n 1"), "a\n");
    wait_for_log_start(&cluster, "t.due", 1);
}

#[test]
fn a_due_job_outlives_the_retention_that_was_copied_from_its_input() {
    let broker = Fixture::new().topic("tasks -c retention.ms=1s").broker();
    broker.ok("queue create jobs --topic tasks --delays");
    broker.ok("topic alter tasks --set retention.ms=30d");
    broker.input("due\n").ok("produce tasks --deliver-at +1s");

    wait_for_health(&broker, 0, "unfinished jobs in topic jobs.due");
    assert_eq!(broker.ok("consume --queue jobs -n 1"), "due\n");
    wait_for_log_start(&broker, "jobs.due", 1);
}

#[test]
fn jobs_that_an_explicit_limit_deletes_are_counted_at_once_and_fail_health() {
    let broker = Fixture::new().setting("topic.retention.ms=3s").topic("tasks").broker();
    broker.ok("queue create jobs --topic tasks");
    broker.input("a\nb\nc\n").ok("produce tasks");
    assert_eq!(broker.ok("consume --queue jobs -n 1"), "a\n");
    broker.input("d\n").ok("produce tasks");

    wait_for_log_start(&broker, "tasks", 4);
    let counts = || {
        let queue = broker.json("queue describe jobs");
        [queue["lag"].as_i64(), queue["totals"]["removed"].as_i64()]
    };
    assert_eq!(counts(), [Some(0), Some(3)]);
    wait_for_health(&broker, 1, "has removed 3 jobs before the queue finished them");

    // A worker makes the count part of the queue's state, and does not change it.
    broker.ok("queue alter jobs --accept-removed");
    broker.input("e\n").ok("produce tasks");
    assert_eq!(broker.ok("consume --queue jobs -n 1"), "e\n");
    assert_eq!(counts(), [Some(0), Some(3)]);
    wait_for_health(&broker, 0, "healthy");
}
