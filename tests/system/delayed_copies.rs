//! Delayed records in a backup and in a standby.

use caudal_harness::{Cli, wait};
use caudal_tests::backup::{Directory, Site};
use caudal_tests::migrate::Sites;
use caudal_tests::outcome::Outcome;

const SOON_MS: i64 = 6000;

/// Schedules two records, and waits until only the waiting topic has them. Returns when they were not yet scheduled.
fn schedule(source: &Cli) -> i64 {
    source.ok("queue create timer --topic later --forward-to tasks");
    source.input("distant\n").ok("produce later --deliver-at +30d");
    let began_ms = source.ok("consume later -n 1 -f %d").parse().unwrap();
    source.input("soon\n").ok(format!("produce later --deliver-at +{SOON_MS}ms"));
    wait::until("the input is read", || {
        wait::equal(source.json("queue describe timer")["lag"].as_i64(), Some(0))
    });
    began_ms
}

fn assert_continues(copy: &Cli, began_ms: i64) {
    let first = copy.ok("consume tasks -n 1 -f %v@%d");
    let delivered_ms: i64 = first.strip_prefix("soon@").unwrap().parse().unwrap();
    assert!(delivered_ms >= began_ms + SOON_MS, "{first} is early");
    copy.input("new\n").ok("produce later --deliver-at +1s");
    let delivered =
        wait::until("a new record arrives", || wait::contains(copy.ok("consume tasks -e"), "new"));
    assert!(!delivered.contains("distant"), "{delivered}");
    wait::until("the distant record still waits", || {
        wait::equal(copy.json("queue describe timer")["forwarding"]["waiting"].as_i64(), Some(1))
    });
}

#[test]
fn a_restored_queue_delivers_the_waiting_records_when_they_are_due() {
    let source = Site::start();
    let target = Site::start();
    let backup = Directory::new();
    let began_ms = schedule(&source);
    assert_eq!(source.json(format!("backup create {backup}"))["warnings"].to_string(), "[]");
    target.ok(format!("backup restore {backup} --skip-offsets 1000"));
    assert_continues(&target, began_ms);
}

#[test]
fn a_backup_or_restore_of_some_of_the_topics_names_the_others() {
    let source = Site::start();
    let target = Site::start();
    schedule(&source);
    let partial = Directory::new();
    let created = source.incomplete(&format!("backup create {partial} --topic later --topic tasks"));
    assert!(created["warnings"].to_string().contains("also select timer.waiting"), "{created}");
    let backup = Directory::new();
    source.ok(format!("backup create {backup}"));

    target.ok("topic create timer.dead");
    for (arguments, problem) in [
        (format!("{partial}"), "needs topic \"timer.waiting\""),
        (format!("{backup} --topic later --topic timer.waiting"), "needs topic \"tasks\""),
        (format!("{backup} --topic tasks --topic timer.waiting"), "needs topic \"later\""),
        (format!("{backup} --topic later --as copy"), "under its own name"),
    ] {
        target.run(format!("backup restore {arguments}")).assert_fails(1, problem);
    }
    target.ok(format!("backup restore {backup} --topic later --no-queues"));
    target.input("x\n").run("produce later --deliver-at +1s").assert_fails(1, "no queue forwards");
}

#[test]
fn a_standby_delivers_the_waiting_records_after_a_failover() {
    let mut sites = Sites::start();
    let began_ms = schedule(&sites.source);
    let once = format!("--once --wait 0s --queues --source-brokers {}", sites.source.address());
    sites.migrate(&format!("{once} --exclude tasks")).assert_fails(4, "also uses topic tasks");
    sites.migrate(&once).success().unwrap();
    sites.source.kill().unwrap();
    sites.target.ok("migrate finish --force --yes");
    assert_continues(&sites.target, began_ms);
}
