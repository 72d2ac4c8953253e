//! `caudal queue`, `caudal consume --queue` and `caudal bench queue`.

use std::fs::File;

use caudal_harness::Process;
use serde_json::json;

use super::{DEAD_LETTERS, Jobs, LEASE_MS};

#[tokio::test(flavor = "multi_thread")]
async fn flags_become_settings_and_dry_runs_change_nothing() {
    let fixture = Jobs::start(&[]).await;
    fixture.produce("abc").await;
    let create = "queue create q --topic tasks --from end --order key --filter headers:a --dead-letter-topic failed \
                  --max-attempts 7 --lease 1m --backoff 2s:3s";
    fixture.ok(format!("{create} --dry-run"));
    assert_eq!(fixture.json(create)["existed"], false);
    assert_eq!(fixture.json("queue create q --topic tasks --if-not-exists")["existed"], true);
    let queue = fixture.json("queue describe q");
    for (key, value) in [
        ("order", "key"),
        ("filter", "headers:a"),
        DEAD_LETTERS,
        ("share.delivery.count.limit", "7"),
        ("backoff.min.ms", "2000"),
        ("backoff.max.ms", "3000"),
    ] {
        assert_eq!(queue["settings"][key], value, "{key}");
    }
    assert_eq!(
        queue["partitions"],
        json!([{"topic": "tasks", "partition": 0, "start_offset": 3, "end_offset": 3, "lag": 0}])
    );
    for line in ["queue alter q --lease 5s --dry-run", "queue alter q --lease 5s"] {
        assert_eq!(
            fixture.json(line)["changes"],
            json!([{"key": LEASE_MS, "before": "60000", "after": "5000"}])
        );
    }
    assert_eq!(fixture.json(format!("queue alter q --unset {LEASE_MS}"))["changes"][0]["after"], "30000");
    assert_eq!(fixture.json("queue list j*")["queues"][0]["lag"], 3);
    assert_eq!(fixture.json("queue explain jobs")["findings"][0]["kind"], "no_receivers");
    assert_eq!(
        fixture.json("queue alter jobs --add-topic failed --remove-topic tasks --yes")["changes"][0]["after"],
        "failed"
    );
    fixture.ok("queue delete q jobs --dry-run");
    fixture.fails("queue delete q missing jobs --yes", 4);
    assert_eq!(fixture.json("queue list"), json!({"queues": [], "errors": []}));
}

#[tokio::test(flavor = "multi_thread")]
async fn consume_accepts_exactly_what_it_has_written_and_a_seek_replays_it() {
    let fixture = Jobs::start(&[]).await;
    fixture.produce("abcdefghijklmnop").await;
    let unwritable = File::options().write(true).open("/dev/full").unwrap();
    let output = Process::spawn(fixture.command("consume --queue jobs").stdout(unwritable)).finish();
    assert_eq!(output.code, 1, "{output:?}");
    assert_eq!(fixture.describe().await.lag, Some(16));

    assert_eq!(fixture.ok("consume --queue jobs -n 5 -f %v"), "abcde");
    assert_eq!(fixture.json("queue seek jobs --to start")["partitions"][0]["before"], 5);
    assert_eq!(fixture.ok("consume --queue jobs -e -f %v"), "fghijklmnop");
    fixture.ok("queue seek jobs --to-offset tasks:0=14 --execute");
    assert_eq!(fixture.ok("consume --queue jobs -n 2 -f %v"), "op");
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_input_is_named_in_one_line() {
    let fixture = Jobs::start(&[(DEAD_LETTERS.0, "")]).await;
    for (line, code, expected) in [
        ("queue create q", 2, "--topic"),
        ("queue create jobs --topic tasks", 1, "exists"),
        ("queue create q --topic missing", 1, "missing"),
        ("queue create q --topic tasks --dead-letter-topic missing", 1, "missing"),
        ("queue create q --topic tasks --dead-letter-topic tasks", 1, "tasks"),
        ("queue create q --topic tasks --filter region=", 1, "filter"),
        ("queue create q --topic tasks --max-attempts 101", 1, "100"),
        ("queue create q --topic tasks --lease 1ms", 1, LEASE_MS),
        ("queue create q --topic tasks --backoff 1m:1s", 2, "minimum"),
        ("queue create q --topic tasks --order key -c order=none", 2, "twice"),
        ("queue create q --topic tasks -c colour=red", 1, "colour"),
        ("queue alter jobs", 2, "nothing to change"),
        ("queue alter jobs --set order=key", 1, "order"),
        ("queue alter jobs --remove-topic tasks", 2, "--yes"),
        ("queue delete jobs", 2, "--yes"),
        ("queue seek jobs --to 5", 2, "@TIME"),
        ("queue seek jobs --to-offset tasks:0=-1", 2, "PARTITION=OFFSET"),
        ("queue redrive jobs", 1, "no dead letter topic"),
        ("consume --queue missing", 1, "missing"),
        ("consume tasks --queue jobs", 2, "--queue"),
        ("consume --queue jobs -o end", 2, "--offset"),
        ("bench queue --topic tasks", 1, "--records"),
    ] {
        let error = fixture.fails(line, code);
        assert!(error.contains(expected) && error.lines().count() == 1, "{line}: {error}");
    }
    assert_eq!(fixture.json("queue list")["queues"].as_array().unwrap().len(), 1);
}
