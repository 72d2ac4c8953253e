//! `caudal produce --id-field` and `--expect`.

use std::collections::BTreeMap;
use std::io::Write as _;

use caudal_harness::{Fixture, wait};
use serde_json::{Value, json};

const LOAD: &str = "produce orders --input json --key-column key --id-field id";

fn orders(count: u64) -> String {
    (0..count).map(|id| json!({"id": id, "key": id % 7}).to_string() + "\n").collect()
}

#[test]
fn a_load_that_is_killed_and_run_again_stores_each_record_once_and_in_order() {
    let broker = Fixture::new().topic("orders -p 3").broker();
    let load = broker.spawn(LOAD);
    let mut stdin = load.stdin();
    stdin.write_all(orders(10_000).as_bytes()).unwrap();
    wait::until("a record is stored", || {
        wait::that(broker.ok("consume orders -e -n 1"), |it| !it.is_empty())
    });
    load.kill();

    let summary = broker.input(orders(20_000)).json(LOAD);
    assert_eq!(summary["records"], 20_000);
    assert!((1..=10_000).contains(&summary["duplicates"].as_u64().unwrap()), "{summary}");

    let mut stored: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
    for line in broker.ok("consume orders -e").lines() {
        let order: Value = serde_json::from_str(line).unwrap();
        stored.entry(order["key"].as_u64().unwrap()).or_default().push(order["id"].as_u64().unwrap());
    }
    assert!(stored == (0..7).map(|key| (key, (key..20_000).step_by(7).collect())).collect());
}

#[test]
fn a_load_counts_duplicates_and_names_the_line_of_a_missing_or_reused_id() {
    let broker = Fixture::new().topic("orders -p 3").broker();
    let load = "produce orders --input csv --id-field id";
    broker.input("id,item\na,jam\nb,tea\n").ok(load);
    let again = broker.input("id,item\na,jam\nb,tea\nc,oil\n").run(load);
    assert!(again.code == 0 && again.stderr.contains("1 new, 2 duplicates"), "{}", again.stderr);

    let missing = broker.input("id,item\nd,jam\n,tea\ne,oil\n").fails(load, 1);
    assert!(missing.contains("input line 3") && missing.contains("--id-field"), "{missing}");
    let reused = broker.input("id,item\nb,tea\na,rice\n").fails(load, 1);
    assert!(reused.contains("input line 3"), "{reused}");
    assert_eq!(broker.ok("consume orders -e").lines().count(), 3);
}

#[test]
fn a_load_with_a_schema_can_be_repeated() {
    let broker = Fixture::new().topic("orders").broker();
    let schema = r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"long"}]}"#;
    broker.input(schema).ok("schema register orders-value -");
    for duplicates in [0, 1] {
        let summary = broker.input(r#"{"id":7}"#).json("produce orders --input json --encode --id-field id");
        assert_eq!(summary["duplicates"], duplicates);
    }
    assert_eq!(broker.ok("consume orders -e --decode"), "{\"id\":7}\n");
}

#[test]
fn a_conflict_has_an_exit_code_and_prints_the_current_version() {
    let broker = Fixture::new().topic("cars -c key.index=true").topic("plain").broker();
    let booked = broker.input("a\nb\n").json("produce cars -k car --expect none");
    let version = booked["version"].as_str().unwrap();
    assert!(broker.run("get cars car -v").stderr.contains(version));

    assert!(broker.input("c\n").fails("produce cars -k car --expect none", 7).contains(version));
    let conflict = broker.input("c\n").run(format!("produce cars -k other --expect {version} --json"));
    let document: Value = serde_json::from_str(&conflict.stdout).unwrap();
    assert_eq!((conflict.code, &document["conflict"], &document["version"]), (7, &json!(true), &Value::Null));

    let two_keys = broker.input("x=1\ny=1\n").fails(r"produce cars -f %k=%v\n --expect none", 1);
    assert!(two_keys.contains("input line 2"), "{two_keys}");
    assert!(broker.input("0,x,1\n").fails(r"produce cars -f %p,%k,%v\n --expect none", 2).contains("%p"));
    assert!(broker.input("c\n").fails("produce plain -k car --expect none", 1).contains("key.index"));

    assert!(broker.input("c\n").fails("produce cars -k car --expect null", 2).contains("use a version"));
    broker.input("d\n").ok(("produce cars -k car --expect", [format!("\"{version}\"")]));
    assert_eq!(broker.ok("consume cars -e"), "a\nb\nd\n");
}

#[test]
fn flags_that_would_be_ignored_are_rejected() {
    let cli = caudal_harness::Cli::offline();
    for guard in ["--input json --id-field id", "-k a --expect none"] {
        for flag in ["-p 0", "--acks leader", "-z zstd", "--atomic", "--transactional-id t", "--print %o"] {
            assert!(cli.fails(format!("produce t {guard} {flag}"), 2).contains("cannot be used with"));
        }
    }
    for flags in ["--id-field id", "--id-field id -f json", "-k a --expect="] {
        cli.fails(format!("produce t {flags}"), 2);
    }
}
