//! Later runs, after the cluster has removed records or while it withholds them.

use super::*;

#[test]
fn a_key_that_is_deleted_between_two_runs_stays_deleted_even_if_its_tombstone_is_gone() {
    let (site, backup) = (Site::start(), Directory::new());
    let eager = caudal_tests::compaction::EAGER.map(|(key, value)| format!("-c {key}={value}")).join(" ");
    site.ok(format!("topic create users {eager} -c delete.retention.ms=1d"));
    let change = |lines| site.input(lines).ok(r"produce users -f %k=%v\n --tombstone");
    change("ann=1\nbob=1\neve=1\n");
    site.ok(format!("backup create {backup}"));
    change("bob=\n");
    assert_eq!(site.json(format!("backup create {backup}"))["copied_records"], 1);
    site.ok(format!("backup restore {backup} --topic users --as second"));
    assert!(site.values("second").ends_with("3:bob=NULL;"));

    change("eve=\nann=2\n");
    site.ok("topic alter --yes users --set delete.retention.ms=0");
    wait::until("the tombstones are removed", || wait::equal(site.values("users"), "5:ann=2;"));
    let third = site.json(format!("backup create {backup}"));
    site.ok(format!("backup restore {backup} --topic users --as third"));
    assert_eq!(site.values("third"), "5:ann=2;");
    assert!(third["warnings"][0].as_str().unwrap().contains("removed tombstones"), "{third}");
    // The earlier copy is still there, and the new one is continued.
    site.ok(format!("backup restore {backup} --topic users --as first --run 1"));
    assert_eq!(site.values("first"), "0:ann=1;1:bob=1;2:eve=1;");
    assert_eq!(site.json(format!("backup create {backup} --topic users"))["copied_records"], 0);
    site.ok(format!("backup verify {backup}"));
}

#[test]
fn records_that_expire_between_two_runs_are_reported_and_new_partitions_are_copied() {
    let (site, backup) = (Site::start(), Directory::new());
    site.ok("topic create t");
    site.input("a\n").ok("produce t");
    site.ok(format!("backup create {backup}"));
    site.input("b\nc\nd\n").ok("produce t");
    site.ok("topic trim t --before-offset 3 --yes");
    site.ok("topic add-partitions t -n 1");
    site.input("e\n").ok("produce t -p 1");
    let second = site.incomplete(&format!("backup create {backup}"));
    assert!(second["warnings"][0].as_str().unwrap().contains("offsets 1 to 2 were deleted"), "{second}");
    site.incomplete(&format!("backup restore {backup} --topic t --as copy"));
    assert_eq!([0, 1].map(|it| site.records("copy", it)), [0, 1].map(|it| site.records("t", it)));

    // Records that were copied before their deletion leave no gap.
    site.ok("topic trim t --all --yes");
    assert_eq!(site.warnings(&format!("backup create {backup}")), "");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_ends_before_a_transaction_that_stays_open_and_the_next_one_copies_it() {
    let (site, backup) = (Site::start(), Directory::new());
    site.ok("topic create t");
    let mut producer = site.transactional_producer().await;
    site.input("before\n").ok("produce t -k k");
    write(&mut producer, "t", "open").await;
    site.input("after\n").ok("produce t -k k");
    site.ok("group seek g --topic t --to 3 --execute");
    let first = site.incomplete(&format!("backup create {backup} --wait 0s"));
    assert!(first["warnings"][0].as_str().unwrap().contains("ends at offset 1"), "{first}");
    let verified = site.run(format!("backup verify {backup}"));
    assert!(verified.code == 4 && verified.stdout.starts_with("incomplete: "), "{verified:?}");
    producer.commit().await.unwrap();
    assert_eq!(site.json(format!("backup create {backup} --wait 100s"))["copied_records"], 2);
    assert!(site.ok(format!("backup verify {backup}")).starts_with("intact: "), "the latest run is complete");
    site.incomplete(&format!("backup verify {backup} --run 1"));
    site.incomplete(&format!("backup restore {backup} --topic t --as first --run 1"));
    site.ok(format!("backup restore {backup} --topic t --as second"));
    assert_eq!(site.values("first"), "0:k=before;");
    assert_eq!(site.values("second"), "0:k=before;1:k=open;2:k=after;");
    assert_eq!(site.offsets("g")[0], ("first".to_owned(), 0, 0), "it may have written `after` itself");
}
