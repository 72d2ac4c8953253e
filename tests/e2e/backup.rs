//! `caudal backup` with real processes: what is restored equals what was backed up.

mod bad_input;
mod conflicts;
mod damaged;
mod delayed;
mod incremental;
mod storage;
mod unsupported_store;
mod warnings;

use caudal_harness::wait::{self};
use caudal_harness::{Cli, Fixture};
use caudal_tests::backup::{Directory, Site, write};
use caudal_tests::outcome::Outcome;
use caudal_tests::sdk;
use serde_json::json;

#[test]
fn a_topic_is_restored_up_to_a_time_with_the_offsets_and_log_start_of_the_run_before() {
    let (site, backup) = (Site::start(), Directory::new());
    site.ok("topic create t -c message.timestamp.after.max.ms=9223372036854775807");
    site.input("a\nb\n").ok("produce t");
    site.ok("group seek g --topic t --to 1 --execute");
    let until = site.json(format!("backup create {backup}"))["time_ms"].as_i64().unwrap();
    // One batch, which is cut in the middle.
    site.input(format!("{until},c\n{},d\n{until},e\n", until + 1)).ok(r"produce t -f %d,%v\n");
    site.ok("group seek g --topic t --to end --execute");
    site.ok("group seek later --topic t --to end --execute");
    site.ok("topic trim t --before-offset 2 --yes");
    site.ok(format!("backup create {backup}"));
    site.ok("topic delete t --yes");
    site.ok(format!("backup create {backup}"));

    site.run(format!("backup restore {backup} --topic t")).assert_fails(1, "pass --run 2");
    let restored =
        site.json(format!("backup restore {backup} --topic t --run 2 --until {until} --skip-offsets 100"));
    assert_eq!((&restored["restored_records"], &restored["warnings"]), (&json!(3), &json!([])));
    site.input("new\n").ok("produce t");
    assert_eq!(site.values("t"), "0:NULL=a;1:NULL=b;2:NULL=c;105:NULL=new;");
    assert_eq!([site.offsets("g")[0].2, site.offsets("later")[0].2], [1, 3]);
}

#[test]
fn a_restored_topic_reuses_no_offset_and_its_last_records_are_found() {
    let site = Site::start();
    let backup = Directory::new();
    site.ok("topic create t");
    site.input("a\nb\nc\n").ok("produce t");
    site.ok(format!("backup create {backup}"));
    site.ok("topic delete t --yes");
    site.ok(format!("backup restore {backup}"));
    assert_eq!(site.ok("consume t -e -o -2"), "b\nc\n");

    assert_eq!(site.input("new\n").ok("produce t --print %o"), "1000003");
    for (count, expected) in [(1, "new\n"), (2, "c\nnew\n"), (9, "a\nb\nc\nnew\n")] {
        assert_eq!(site.ok(format!("consume t -e -o -{count}")), expected);
    }
}
