//! Damaged backups, wrong directories, existing topics and a full disk: each ends in a clear error.

use std::fs;

use caudal_tests::compaction::files;

use super::*;

fn with_records(lines: &str) -> (Site, Directory) {
    let site = Site::start();
    site.ok("topic create t");
    site.input(lines).ok("produce t -k k");
    (site, Directory::new())
}

#[test]
fn a_damaged_backup_is_reported_and_none_of_its_damaged_records_is_restored() {
    let (site, backup) = with_records("a\n");
    site.ok(format!("backup create {backup}"));
    site.input("b\n").ok("produce t -k k");
    site.ok(format!("backup create {backup}"));
    let (verify, restore) =
        (format!("backup verify {backup}"), format!("backup restore {backup} -t t --as copy"));
    let (data, manifest) =
        (files(&backup.path(), "batches").remove(1), files(&backup.path(), "json").remove(1));
    for (path, message) in [(&data, "bytes instead of"), (&manifest, "checksum does not match")] {
        let intact = fs::read(path).unwrap();
        fs::write(path, &intact[..intact.len() - 1]).unwrap();
        site.run(&verify).assert_fails(1, message);
        site.run(&restore).assert_fails(1, &path.display().to_string());
        site.ok(format!("{verify} --run 1"));
        fs::write(path, intact).unwrap();
    }
    let intact = fs::read(&data).unwrap();
    fs::remove_file(&data).unwrap();
    site.run(&verify).assert_fails(1, "the file for offset 1 is missing");
    site.run(&restore).assert_fails(1, "the file for offset 1 is missing");
    assert!(!site.ok("topic list").contains("copy"));

    // The leader epoch, which the checksum of the batch does not cover.
    let mut flipped = intact.clone();
    flipped[15] ^= 1;
    fs::write(&data, flipped).unwrap();
    site.run(&verify).assert_fails(1, "checksum does not match");
    site.run(&restore).assert_fails(1, "checksum does not match");
    assert!(!site.values("copy").contains("=b"));
    assert_ne!(site.input("x\n").run("produce copy").code, 0, "an unfinished topic rejects producers");
    site.run(format!("{restore} --run 1")).assert_fails(1, "unfinished import");
    let unfinished = || {
        let health = site.json("cluster health");
        let warnings = health["warnings"].as_array().unwrap().iter();
        warnings
            .filter(|it| it["kind"] == "restore-unfinished")
            .map(|it| it["subject"].clone())
            .collect::<Vec<_>>()
    };
    assert_eq!(unfinished(), ["copy"]);
    fs::write(&data, intact).unwrap();
    site.ok(&restore);
    assert!(unfinished().is_empty());
    assert_eq!(site.values("copy"), "0:k=a;1:k=b;");

    fs::write(&data, b"").unwrap();
    assert_eq!(site.json(format!("backup create {backup} -t t"))["copied_records"], 2);
    site.ok(format!("{verify} --run 3"));
    site.run(&verify).assert_fails(1, "it has 0 bytes");
}

#[test]
fn nothing_is_restored_if_one_topic_already_exists() {
    let (site, backup) = with_records("old\n");
    site.ok("topic create another");
    site.ok(format!("backup create {backup}"));
    site.ok("topic delete another t --yes");
    site.ok("topic create t");
    site.input("new\n").ok("produce t -k k");
    site.run(format!("backup restore {backup}")).assert_fails(1, "topic \"t\" already exists");
    site.run(format!("backup restore {backup} -t another --replicas 3 --dry-run"))
        .assert_fails(1, "replication factor 3");
    assert!(!site.ok("topic list").contains("another"));
    site.ok(format!("backup restore {backup} --skip-existing"));
    site.input("writable\n").ok("produce another");
    assert_eq!(site.values("t"), "0:k=new;");
}

#[test]
fn a_directory_that_is_something_else_or_is_in_use_is_left_alone() {
    let (site, backup) = with_records("a\n");
    site.run(format!("backup restore {backup}")).assert_fails(1, "No such file");
    site.run(format!("backup create {backup} --topic typo")).assert_fails(1, "no topic matches");
    assert!(!backup.path().exists());
    site.ok(format!("backup create {backup}"));
    site.run(format!("backup create {backup}/..")).assert_fails(1, "neither empty nor a backup");
    site.run(format!("backup verify {backup}/..")).assert_fails(1, "is not a backup");
    site.run(format!("backup restore {backup} --run 7")).assert_fails(1, "has no run 7");
    Site::start().run(format!("backup create {backup}")).assert_fails(1, "is a backup of cluster");
    let lock = fs::File::open(backup.path().join("lock")).unwrap();
    lock.lock().unwrap();
    site.run(format!("backup create {backup}")).assert_fails(1, "another `caudal backup create`");
    assert_eq!(site.json(format!("backup list {backup}"))["runs"].as_array().unwrap().len(), 1);
}

#[test]
fn a_run_that_runs_out_of_space_leaves_the_earlier_ones_intact() {
    let (site, backup) = with_records("a\n");
    site.ok(format!("backup create {backup}"));
    site.input(format!("{}\n", "x".repeat(1000)).repeat(100)).ok("produce t -k k");
    // A limit on the size of files makes a write fail halfway, as a full disk does.
    let limited = site.wrapped(["sh", "-c", r#"trap '' XFSZ; ulimit -f 20; exec "$@""#, "sh"]);
    limited.run(format!("backup create {backup}")).assert_fails(1, "cannot write");
    let verified = site.json(format!("backup verify {backup}"));
    assert_eq!((&verified["runs"], &verified["records"]), (&json!(1), &json!(1)));
    site.ok(format!("backup create {backup}"));
    site.ok(format!("backup restore {backup} -t t --as copy"));
    assert_eq!(site.records("copy", 0), site.records("t", 0));
}
