//! `produce --input csv|json`.

use std::io::Write;

use caudal_harness::{Cli, Fixture, Signal};
use serde_json::{Value, json};

#[test]
fn rows_are_produced_only_if_all_are_valid_and_not_in_a_dry_run() {
    let broker = Fixture::new().topic("t -p 1").broker();
    let export = b"Orders\nid;code;total\n1;90210;5\n2;02134;1.234\n";
    let ran = broker.input(export).run("produce t --input csv");
    assert!(
        ran.code == 1 && ran.stderr.contains("line 4") && ran.stderr.contains("nothing was produced"),
        "{ran:?}"
    );

    let produce = "produce t --input csv --key-column id --decimal comma";
    let records =
        "1\t{\"id\":1,\"code\":\"90210\",\"total\":5}\n2\t{\"id\":2,\"code\":\"02134\",\"total\":1234}\n";
    let preview = broker.input(export).ok((produce, "--dry-run"));
    assert!(preview.contains("code    text") && preview.ends_with(records), "{preview}");
    let ran = broker.input(export).run(produce);
    assert!(ran.code == 0 && ran.stderr.contains("warning: skipped line 1"), "{ran:?}");
    assert_eq!(broker.ok(r"consume t -e -f %k\t%v\n"), records);
}

#[test]
fn skipped_rows_are_counted_and_named_even_when_quiet() {
    let broker = Fixture::new().topic("t -p 1").broker();
    let report = "Orders\nitem,amount\nTea,10\nInk,25\nTotal,35\n";
    for mode in ["", "--atomic", "--dry-run"] {
        let produce = format!("produce t --input csv -q {mode}");
        let ran = broker.input(report).run(produce.as_str());
        assert!(ran.stderr.contains("skipped line 5") && ran.stderr.contains("; 2 rows skipped"), "{ran:?}");
        let result = broker.input(report).run((produce.as_str(), "--json")).json();
        assert_eq!([&result["records"], &result["skipped_rows"]], [2, 2]);
        let ran = broker.input("a,b\nx,10\ny,20\nz,30\n").run(produce.as_str());
        assert!(ran.code == 0 && ran.stderr.contains("kept line 4"), "{ran:?}");
        let ran = broker.input("item,item\nTea,10\n").run(produce);
        assert!(ran.code == 0 && ran.stderr.is_empty(), "{ran:?}");
    }
}

#[test]
fn a_failed_export_continues_without_duplicates() {
    let broker = Fixture::new().topic("t -p 1 -c max.message.bytes=2048").broker();
    let produce = |skipped: u64, input: &str| {
        let line = format!("produce t --input json --json --skip-records {skipped}");
        let ran = broker.input(input).run(line);
        (ran.code, ran.json()["resume"].take())
    };
    let resume = |records: u64| (4, json!({"skip_records": records, "duplicates_max": 0}));
    assert_eq!(produce(0, "[1, 2, x, 4, 5]"), resume(2));
    assert_eq!(produce(2, &format!("[1, 2, 3, \"{}\", 5]", "x".repeat(4096))), resume(3));
    assert_eq!(produce(3, "[1, 2, 3, 4, 5]"), (0, Value::Null));
    assert_eq!(produce(6, "[1, 2, 3, 4, 5]"), (1, Value::Null));
    assert_eq!(broker.ok("consume t -e"), "1\n2\n3\n4\n5\n");
}

#[test]
fn an_interrupted_export_says_where_to_continue() {
    let broker = Fixture::new().topic("t -p 1").broker();
    for signal in [Signal::INT, Signal::TERM, Signal::HUP] {
        // These tests themselves may run under `nohup`.
        let producer =
            broker.wrapped(["env", "--default-signal=HUP"]).spawn(r"produce t --input json --print %v\n");
        let mut stdin = producer.stdin();
        stdin.write_all(b"{\n  \"a\": 1\n}\n").unwrap();
        assert_eq!(producer.lines().next().unwrap(), r#"{"a":1}"#);
        producer.signal(signal);
        let output = producer.finish();
        assert!(output.code == 130 && output.stderr.contains("again with --skip-records 1"), "{output:?}");
    }
}

#[test]
fn a_dry_run_needs_no_broker_and_no_flag_is_ignored() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = silent.local_addr().unwrap();
    let cli = Cli::offline().input("a\n1\n2\n");
    let produce = |flags| cli.run(format!("produce t -b {address} {flags}"));
    let preview = produce("--input csv --dry-run --json").json();
    assert_eq!(preview["records"], 2);
    assert_eq!(preview["columns"], json!([{"name": "a", "type": "integer"}]));
    for flags in [
        "--dry-run",
        "--dry-run --tombstone",
        r"--skip-records 1 -f %v\n",
        "--ragged",
        "--input json --decimal comma",
        r"--input csv -f %v\n",
        "--input csv --key-column a -k b",
    ] {
        assert_eq!(produce(flags).code, 2, "{flags}");
    }
}
