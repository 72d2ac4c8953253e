//! `caudal consume --queue --exec`, and dead letters with their reasons.

use caudal_harness::{Broker, Fixture, wait};
use rustix::process::Signal;
use serde_json::{Value, json};

fn start(dead_letter_settings: &str) -> Broker {
    let broker = Fixture::new().topic("tasks").topic(format!("failed {dead_letter_settings}")).broker();
    broker.ok("queue create jobs --topic tasks --dead-letter-topic failed --max-attempts 2 --backoff 0s");
    broker
}

/// The offset and the reason of each, once there are `count`.
fn dead_letters(broker: &Broker, count: usize) -> Value {
    wait::until("the dead letters are written", || {
        wait::equal(broker.json("queue describe jobs")["dead_letters"].clone(), count)
    });
    let letters = broker.json("queue dead-letters jobs")["dead_letters"].as_array().unwrap().clone();
    let mut letters: Vec<_> =
        letters.iter().map(|it| (it["offset"].as_i64(), it["reason"].clone())).collect();
    letters.sort_by_key(|(offset, _)| *offset);
    json!(letters)
}

#[test]
fn the_exit_code_settles_a_record_and_dead_letters_are_shown_with_their_reasons() {
    let broker = start("");
    let hostile = "$(touch planted); `touch planted`";
    broker.input(format!("{hostile}:{hostile}\nk:reject\nk:fail\nk:flaky\n")).ok(r"produce tasks -f %k:%v\n");
    let script = r#"value=$(cat); case $value:$CAUDAL_RECORD_DELIVERY_COUNT in
        reject:*) printf 'first\nno such user\n\n' >&2; exit 65 ;;
        fail:*) echo "attempt $CAUDAL_RECORD_DELIVERY_COUNT" >&2; exit 1 ;;
        flaky:1) kill -KILL $$ ;;
        esac; echo "$CAUDAL_RECORD_TOPIC:$CAUDAL_RECORD_PARTITION@$CAUDAL_RECORD_OFFSET $CAUDAL_RECORD_KEY $value""#;
    let output = broker.in_directory(broker.data()).run(("consume --queue jobs -e --exec", [script]));
    assert_eq!(output.stdout, format!("tasks:0@0 {hostile} {hostile}\ntasks:0@3 k flaky\n"));
    assert!(output.code == 4 && output.stderr.contains("2 records failed"), "{output:?}");
    assert!(!broker.data().join("planted").exists());

    assert_eq!(dead_letters(&broker, 2), json!([[1, "no such user"], [2, "exit code 1: attempt 2"]]));
    assert!(broker.ok("queue explain jobs").contains("caudal queue dead-letters jobs"));
    assert!(broker.ok("queue dead-letters jobs").contains("no such user"));
    assert_eq!(broker.json("queue dead-letters jobs -n 1")["has_more"], true);
    assert_eq!(broker.json("queue list")["queues"][0]["dead_letters"], 2);
    broker.ok("queue redrive jobs");
    assert_eq!(dead_letters(&broker, 0), json!([]));
    assert!(
        !broker.ok("consume tasks -e --json").contains("no such user"),
        "a redriven record has no reason"
    );
}

#[test]
fn a_worker_stops_for_a_missing_command_and_finishes_its_command_after_a_signal() {
    let broker = start("");
    broker.input("a\nb\n").ok("produce tasks");
    assert!(
        broker.fails("consume --queue jobs -e --exec ./no-such-script", 1).contains("cannot run the command")
    );
    broker.fails(("consume --queue jobs --exec", ["if then"]), 2);
    let attempt = "echo $CAUDAL_RECORD_DELIVERY_COUNT; exit 127";
    assert_eq!(broker.run(("consume --queue jobs --exec", [attempt])).stdout, "1\n", "no attempt was used");

    let script = "echo started; until test -e go; do sleep 0.05; done";
    let worker = broker.in_directory(broker.data()).spawn(("consume --queue jobs --exec", [script]));
    wait::until("the command runs", || wait::contains(worker.stdout(), "started"));
    worker.signal(Signal::TERM);
    wait::until("the worker waits", || wait::contains(worker.stderr(), "waiting for the running command"));
    std::fs::write(broker.data().join("go"), "").unwrap();
    assert_eq!(worker.finish().code, 130);
    assert_eq!(broker.json("queue describe jobs")["totals"]["accepted"], 1);
}

#[test]
fn the_format_chooses_what_the_command_reads() {
    let broker = start("");
    let worker = |flags: &str, script: &str| {
        broker.input("one\ntwo\n").ok("produce tasks -k k -H type=paid");
        broker.ok((format!("consume --queue jobs -e {flags} --exec"), [script]))
    };
    assert_eq!(worker("", "cat"), "onetwo");
    assert_eq!(worker("--json", "cat"), "onetwo", "only -f changes the input");
    assert_eq!(worker(r"-f %v\n", r#"while read -r job; do echo "[$job]"; done"#), "[one]\n[two]\n");
    assert_eq!(worker("-f %h{%k=%v},%k,%v;", "cat"), "type=paid,k,one;type=paid,k,two;");
    let lines = worker("-f json", "cat");
    let first: Value = serde_json::from_str(lines.lines().next().unwrap()).unwrap();
    assert_eq!(first["value"], "one");
    assert_eq!(first["headers"], json!([{"key": "type", "value": "paid"}]));
}

#[test]
fn the_reason_has_the_exit_code_and_the_error_and_a_missing_command_can_be_an_ordinary_failure() {
    let broker = start("");
    broker.input("trace\nsilent\nkilled\nmissing\nforbidden\ngood\n").ok("produce tasks");
    let script = r#"case $(cat) in
        trace) { echo 'Error: no such user'; yes '    at f (/app/job.js:1:23)' | head -n 1000; } >&2; exit 1 ;;
        silent) exit 3 ;;
        killed) kill -KILL $$ ;;
        missing) echo 'convert: not found' >&2; exit 127 ;;
        forbidden) exit 126 ;;
        esac"#;
    broker.fails(("consume --queue jobs -e --continue-on-exec-error --exec", [script]), 4);
    let expected = json!([
        [0, "exit code 1: Error: no such user"],
        [1, "exit code 3"],
        [2, "killed by signal 9"],
        [3, "exit code 127: convert: not found"],
        [4, "exit code 126"],
    ]);
    assert_eq!(dead_letters(&broker, 5), expected);
    assert_eq!(broker.json("queue describe jobs")["totals"]["accepted"], 1);
}

#[test]
fn a_worker_whose_stdout_is_closed_stops_and_fails_no_record() {
    let broker = start("");
    broker.input("a\nb\nc\n").ok("produce tasks");
    let worker = broker.wrapped(["sh", "-c", r#""$@" | head -n 1"#, "sh"]);
    assert_eq!(worker.ok("consume --queue jobs -e --exec yes"), "y\n");
    assert_eq!(broker.json("queue describe jobs")["totals"]["released"], 0);
}

#[test]
fn a_reason_that_does_not_fit_is_omitted_and_does_not_block_the_letter() {
    let broker = start("-c max.message.bytes=1024");
    // Random bytes, because a letter that is too large is compressed.
    let noise = || (0..12).map(|_| hex::encode(uuid::Uuid::new_v4())).collect::<String>();
    broker.input(format!("{}{}\n", noise(), noise())).ok("produce tasks -f %v{hex}\\n");
    broker.fails(
        ("consume --queue jobs -n 1 --exec", [format!("echo {}{} >&2; exit 65", noise(), noise())]),
        4,
    );
    assert_eq!(dead_letters(&broker, 1), json!([[0, null]]));
}

#[test]
fn a_record_that_cannot_be_decoded_stays_in_the_queue_and_never_reaches_a_command() {
    let broker = start("");
    broker.input("31\n000000007b00\n32\n").ok(r"produce tasks -f %v{hex}\n");
    let output = broker.run("consume --queue jobs --decode");
    assert!(output.code == 1 && output.stdout == "1\n" && output.stderr.contains("tasks:0@1"), "{output:?}");
    let output = broker.run("consume --queue jobs --decode -e --exec cat");
    assert!(output.code == 4 && output.stdout == "2", "{output:?}");
    assert!(dead_letters(&broker, 1)[0][1].as_str().unwrap().contains("cannot decode the value"));
}
