//! The number of dead letters, which comes from their topic and not from the queue's totals.

use caudal_harness::{Broker, Fixture, wait};
use caudal_tests::backup::Directory;
use caudal_tests::http::wait_for_metric;
use caudal_tests::migrate::Sites;

/// Creates the queues `jobs`, `other` and `quiet` with one dead letter topic. They have three, one and no letters.
fn create_letters(broker: &Broker) {
    broker.ok("topic create t dead");
    broker.input("a\nb\nc\n").ok("produce t");
    for (queue, letters) in [("jobs", 3), ("other", 1), ("quiet", 0)] {
        broker.ok(format!("queue create {queue} --topic t --dead-letter-topic dead --lease 10m"));
        if letters > 0 {
            broker.run(["consume", "--queue", queue, "-n", &letters.to_string(), "--exec", "exit 65"]);
        }
        wait::until("the letters are written", || {
            wait::equal(
                broker.json(format!("queue describe {queue}"))["totals"]["dead_lettered"].clone(),
                letters,
            )
        });
    }
}

fn wait_for_counts(broker: &Broker, expected: [u32; 3]) {
    for (position, (queue, count)) in ["jobs", "other", "quiet"].into_iter().zip(expected).enumerate() {
        wait_for_metric(
            broker,
            &format!("caudal_queue_dead_letters{{queue=\"{queue}\"}}"),
            Some(count.into()),
        );
        assert_eq!(broker.json(format!("queue describe {queue}"))["dead_letters"], count, "{queue}");
        assert_eq!(broker.json("queue list")["queues"][position]["dead_letters"], count, "{queue}");
    }
}

#[test]
fn restored_queues_count_their_own_letters_and_report_their_deletion() {
    let original = Fixture::new().broker();
    let backup = Directory::new();
    create_letters(&original);
    original.ok(format!("backup create {backup}"));

    let restored = Fixture::new().broker();
    restored.ok(format!("backup restore {backup}"));
    wait_for_counts(&restored, [3, 1, 0]);
    assert!(restored.ok("queue explain jobs").contains("Dead letters that wait in topic dead: 3."));

    restored.ok("queue discard jobs --letter 0@1");
    assert_eq!(restored.json("queue describe jobs")["dead_letters"], 2);
    restored.ok("topic alter --yes dead --set retention.ms=1s");
    wait::until("the deletion is reported", || {
        wait::contains(restored.ok("queue explain jobs"), "deleted up to 2 dead letters")
    });
}

#[test]
fn queues_count_their_own_letters_after_a_failover() {
    let sites = Sites::start();
    create_letters(&sites.source);
    sites.migrate(&format!("--once --queues --source-brokers {}", sites.source.address())).success().unwrap();
    sites.target.ok("migrate finish --force --yes");
    wait_for_counts(&sites.target, [3, 1, 0]);
}

#[test]
fn the_letters_of_another_queue_do_not_count_after_a_redrive() {
    let broker = Fixture::new().broker();
    create_letters(&broker);
    broker.ok("queue redrive jobs");
    broker.run(["consume", "--queue", "quiet", "-n", "1", "--exec", "exit 65"]);
    wait_for_counts(&broker, [0, 1, 1]);
}
