//! Delayed records, of which a backup has several copies.

use super::*;

const CREATE: &str = "queue create timer --topic later --forward-to tasks --filter headers:deliver-at";

/// Waits until the queue has read its input, and only this many records are left.
fn wait_until_waiting(site: &Site, count: i64) {
    wait::until("the other records have left the queue", || {
        let queue = site.json("queue describe timer");
        wait::equal([queue["lag"].as_i64(), queue["forwarding"]["waiting"].as_i64()], [Some(0), Some(count)])
    });
}

fn first_timestamp(site: &Site, topic: &str) -> i64 {
    site.ok(format!("consume {topic} -n 1 -f %d")).parse().unwrap()
}

#[test]
fn a_restore_to_a_time_delivers_each_delayed_record_once() {
    let source = Site::start();
    source.ok(CREATE);
    let with_earlier_run = Directory::new();
    source.ok(format!("backup create {with_earlier_run}"));

    source.input("distant\n").ok("produce later --deliver-at +30d");
    source.input("undelayed\n").ok("produce later");
    source.input("job\n").ok("produce later -H deliver-at=+3900ms");
    let delivered_ms = first_timestamp(&source, "tasks");
    wait_until_waiting(&source, 1);
    source.input("too late\n").ok("produce later --deliver-at +30d");
    wait_until_waiting(&source, 2);
    let without_earlier_run = Directory::new();
    source.ok(format!("backup create {with_earlier_run}"));
    source.ok(format!("backup create {without_earlier_run}"));

    // A moment before its delivery, the job must still be forwarded.
    for (backup, until) in [
        (&with_earlier_run, delivered_ms),
        (&with_earlier_run, delivered_ms - 1),
        (&without_earlier_run, delivered_ms),
    ] {
        let target = Site::start();
        target.ok(format!("backup restore {backup} --until {until}"));
        wait_until_waiting(&target, 1);
        assert_eq!(target.ok("consume tasks -e"), "job\n", "{} ms earlier", delivered_ms - until);
    }
}

#[test]
fn a_waiting_record_that_moved_after_the_time_is_restored() {
    let source = Site::start();
    source.ok(CREATE);
    // The input no longer has this record, as after its retention. It moves to the last rung after a second.
    source.input("distant\n").ok("produce timer.waiting -p 0 -H __delay.due=7000000000000");
    let until = first_timestamp(&source, "timer.waiting -p 0");
    first_timestamp(&source, "timer.waiting -p 18");
    wait_until_waiting(&source, 1);
    let backup = Directory::new();
    source.ok(format!("backup create {backup}"));

    let target = Site::start();
    target.ok(format!("backup restore {backup} --until {until}"));
    wait_until_waiting(&target, 1);
    assert_eq!(target.ok("consume timer.waiting -p 18 -n 1"), "distant\n");
}

#[test]
fn only_the_trims_of_other_topics_cause_warnings() {
    let source = Site::start();
    source.ok(CREATE);
    source.ok("topic create other.waiting");
    let backup = Directory::new();
    source.ok(format!("backup create {backup}"));

    // As the queue does after six hours, this trims a record that has moved on.
    source.input("job\n").ok("produce timer.waiting -p 0 -H __delay.due=1700000000000");
    let until = first_timestamp(&source, "tasks");
    wait_until_waiting(&source, 0);
    source.input("record\n").ok("produce other.waiting");
    for topic in ["timer.waiting", "other.waiting"] {
        source.ok(format!("topic trim {topic} -p 0 --before-offset 1 --yes"));
    }

    let created = source.gaps(&format!("backup create {backup}"));
    let restored = Site::start().warnings(&format!("backup restore {backup} --until {until} --dry-run"));
    for warnings in [created, restored] {
        assert!(warnings.contains("other.waiting") && !warnings.contains("timer.waiting"), "{warnings}");
    }
}
