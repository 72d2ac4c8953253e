//! `produce --atomic`.

use std::io::Write;
use std::process::ChildStdin;

use caudal_harness::{Cli, Fixture, Process, Signal, wait};

/// Its batches are so small that the broker has some of the lines while the input is open.
const TOPIC: &str = "t -p 1 -c max.message.bytes=4096";

fn lines() -> String {
    (0..10).map(|number| format!("{number:01000}\n")).collect()
}

/// Starts a load into the empty topic, and waits until part of it is in the log.
fn half_loaded(cli: &Cli, topic: &str, flags: &str) -> (Process, ChildStdin) {
    let process = cli.spawn(format!("produce {topic} --atomic {flags}"));
    let mut stdin = process.stdin();
    stdin.write_all(lines().as_bytes()).unwrap();
    let uncommitted = format!("consume {topic} -e --isolation uncommitted -f %o");
    wait::until("records are written", || wait::that(cli.ok(&uncommitted), |offsets| !offsets.is_empty()));
    (process, stdin)
}

/// Waits until the topic has committed records, and returns them.
fn committed(cli: &Cli, topic: &str) -> String {
    wait::until("records are committed", || {
        wait::that(cli.ok(format!("consume {topic} -e")), |text| !text.is_empty())
    })
}

#[test]
fn a_killed_load_is_invisible_and_can_run_again_at_once() {
    let broker = Fixture::new().topic(TOPIC).broker();
    let (process, _stdin) = half_loaded(&broker, "t", "");
    process.kill();
    let blocked = broker.run("consume t -e --wait 0s");
    assert_eq!((blocked.code, blocked.stdout.as_str()), (4, ""));
    let document = broker.input(lines()).json("produce t --atomic");
    assert_eq!((&document["records"], &document["bytes"]), (&10.into(), &10_000.into()));
    assert_eq!(committed(&broker, "t"), lines());
}

#[test]
fn a_signal_or_a_bad_record_aborts_the_load_and_blocks_no_consumer() {
    let broker = Fixture::new().topic(TOPIC).broker();
    let (process, _stdin) = half_loaded(&broker, "t", "");
    process.signal(Signal::TERM);
    let output = process.finish();
    assert!(output.code == 130 && output.stderr.contains("nothing was produced"), "{output:?}");

    let input = format!("{}{}\n", lines(), "x".repeat(5000));
    let error = broker.input(input).fails("produce t --atomic --transactional-id other", 1);
    assert!(error.contains("nothing was produced: input line 11: "), "{error}");

    broker.input("id,sum\n1,2.5\n").ok("produce t --input csv --atomic --transactional-id third");
    assert_eq!(committed(&broker, "t"), "{\"id\":1,\"sum\":2.5}\n");
}

#[test]
fn a_load_that_is_too_slow_or_is_replaced_names_the_flags() {
    let broker = Fixture::new().topic("slow -p 1 -c max.message.bytes=4096").topic(TOPIC).broker();
    let slow = half_loaded(&broker, "slow", "--transaction-timeout 1s");
    let replaced = half_loaded(&broker, "t", "");
    broker.input("new\n").ok("produce t --atomic");
    wait::until("it times out", || {
        wait::contains(broker.ok("transaction describe caudal-produce-slow"), "complete_abort")
    });
    for ((process, stdin), advice) in [(slow, "takes more than 1.0s"), (replaced, "--transactional-id")] {
        drop(stdin);
        let output = process.finish();
        assert!(output.code == 1 && output.stderr.contains(advice), "{output:?}");
    }
    assert_eq!((committed(&broker, "t"), broker.ok("consume slow -e")), ("new\n".into(), String::new()));
}

#[test]
fn no_flag_is_ignored() {
    for flags in
        ["--atomic --acks leader", "--atomic --print %o", "--transaction-timeout 1h", "--transactional-id a"]
    {
        Cli::offline().input("").fails(("produce t", flags), 2);
    }
}

#[test]
fn a_trim_warns_of_a_load_that_is_not_committed_yet() {
    let broker = Fixture::new().topic(TOPIC).broker();
    let (_process, _stdin) = half_loaded(&broker, "t", "");
    let preview = broker.run("topic trim t --all --dry-run");
    assert!(preview.stderr.contains("open transaction from offset 0"), "{preview:?}");
}
