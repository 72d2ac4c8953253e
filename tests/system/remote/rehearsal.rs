//! `caudal remote recover --dry-run` only reads the store.

use std::fs;

use caudal_tests::remote::{Site, assert_stderr, create, upload};
use caudal_tests::tiered::files;
use serde_json::json;

const REHEARSE: &str = "remote recover --all --dry-run --verify";

#[test]
fn a_rehearsal_reports_offsets_retention_and_damage_while_the_owner_runs() {
    let site = Site::create();
    let (owner, other) = (site.start(1), site.start(1));
    create(&owner, "orders", 0..1);
    for number in 1..3 {
        upload(&owner, "orders", number..number + 1);
    }
    let before = files(&site.path("store/topics"));
    assert_stderr(&other, "remote recover --all --dry-run", 1, "may still be running");
    assert_stderr(&other, "remote recover --all --verify --yes", 2, "--dry-run");
    for cluster in [&other, &owner] {
        let report = cluster.json(REHEARSE);
        let found = &report["topics"][0]["partitions"][0];
        let numbers = ["log_start", "end_offset", "retained_start", "objects"].map(|key| &found[key]);
        assert_eq!((json!(numbers), &found["damage"]), (json!([0, 3, 0, 3]), &json!([])), "{report}");
        assert_eq!(report["warnings"], json!([]));
    }
    for (setting, retained_start) in [("retention.ms=1ms", 3), ("retention.bytes=1", 2)] {
        let line = format!("remote recover orders --dry-run --force -c {setting}");
        assert_eq!(other.json(&line)["topics"][0]["partitions"][0]["retained_start"], retained_start);
        assert_stderr(&other, &line, 0, "retention would delete records at once");
    }
    assert_eq!(files(&site.path("store/topics")), before);
    assert_eq!(other.json("topic list")["topics"], json!([]));
    other.input(r#""string""#).ok("schema register first - --type avro");
    assert_eq!(other.json("schema show first")["id"], 1);
    upload(&owner, "orders", 3..4);
    drop(owner);

    let [missing, newest] = [1, 3].map(|number| site.object_with(number).unwrap());
    fs::remove_file(&missing).unwrap();
    assert_stderr(
        &other,
        REHEARSE,
        1,
        &format!("orders:0, offsets 1 to 1: the object {} is missing", missing.display()),
    );
    other.ok("remote recover --all --dry-run --force");
    fs::write(newest, "damaged").unwrap();
    assert_stderr(&other, "remote recover --all --dry-run --force", 1, "it is the newest one");
}
