//! Pruning, and URLs in place of directories. `tests/buckets` tests real object stores.

use std::fs;

use caudal_tests::compaction::files;

use super::*;

#[test]
fn a_pruned_backup_shrinks_and_is_restored_and_continued() {
    let (site, backup) = (Site::start(), Directory::new());
    site.ok("topic create t");
    site.ok("topic create deleted");
    site.input("x\n").ok("produce deleted");
    for (offset, value) in ["a\n", "b\n", "c\n"].into_iter().enumerate() {
        site.input(value).ok("produce t -k k");
        site.ok(format!("topic trim t --before-offset {offset} --yes"));
        site.ok(format!("backup create {backup}"));
        if offset == 0 {
            site.ok("topic delete deleted --yes");
        }
    }
    let (prune, data_files) = (format!("backup prune {backup}"), || files(&backup.path(), "batches").len());
    assert_eq!([site.run(&prune).code, site.run(format!("{prune} --keep-runs 0")).code], [2, 2]);
    assert_eq!(site.json(format!("{prune} --older-than 1d"))["kept_runs"], json!([1, 2, 3]));
    let lock = fs::File::open(backup.path().join("lock")).unwrap();
    lock.lock().unwrap();
    site.run(format!("{prune} --keep-runs 1")).assert_fails(1, "is writing to");
    assert!(site.ok(format!("{prune} --older-than 0 --dry-run")).starts_with("would remove runs 1 to 2"));
    lock.unlock().unwrap();
    assert_eq!(data_files(), 4);

    site.run(format!("{prune} --keep-runs 2")).assert_fails(2, "no kept run has (deleted)");
    assert_eq!(data_files(), 4);
    assert_eq!(site.json(format!("{prune} --keep-runs 2 --yes"))["removed_runs"], json!([1]));
    assert_eq!((data_files(), fs::read_dir(backup.path().join("data")).unwrap().count()), (2, 1));
    site.input("d\n").ok("produce t -k k");
    assert_eq!(site.json(format!("backup create {backup}"))["copied_records"], 1);
    assert_eq!(site.json(format!("backup verify {backup}"))["records"], 3);
    site.run(format!("backup restore {backup} --run 1")).assert_fails(1, "has no run 1");
    for (run, expected) in [(2, "1:k=b;"), (4, "2:k=c;3:k=d;")] {
        site.ok(format!("backup restore {backup} --run {run} -t t --as copy{run}"));
        assert_eq!(site.values(&format!("copy{run}")), expected);
    }
}

#[test]
fn a_url_is_never_taken_for_a_directory() {
    let (site, directory) = (Site::start(), tempfile::tempdir().unwrap());
    let url = format!("sftp://user:dummy@{}/prod", Cli::offline().addresses());
    for (line, expected) in [
        ("backup create URL", "not supported"),
        ("backup list URL", "not supported"),
        ("backup verify URL", "not supported"),
        ("backup restore URL", "not supported"),
        ("backup prune URL --keep-runs 1", "not supported"),
        ("serve --check --data-dir URL", "not a URL"),
        ("serve --check --set data.dir=URL", "not a URL"),
        ("log dump URL", "not a URL"),
        ("log verify URL", "not a URL"),
        ("cluster rebuild inspect URL --out report", "not a URL"),
        ("cluster rebuild apply URL --plan plan", "not a URL"),
    ] {
        let stderr = site.in_directory(directory.path()).fails(line.replace("URL", &url), 1);
        assert!(stderr.contains(expected) && !stderr.contains("dummy"), "{line}: {stderr}");
    }
    assert_eq!(fs::read_dir(&directory).unwrap().count(), 0);
}

#[test]
fn a_topic_that_was_created_again_is_no_copy_of_its_predecessor() {
    let site = Site::start();
    let backup = Directory::new();
    for _ in 0..2 {
        site.ok("topic create t");
        site.input("a\n").ok("produce t");
        site.ok(format!("backup create {backup}"));
        site.ok(format!("backup create {backup}"));
        site.ok("topic delete t --yes");
    }

    let prune = format!("backup prune {backup}");
    assert_eq!(site.json(format!("{prune} --keep-runs 3"))["removed_runs"], json!([1]));
    site.run(format!("{prune} --keep-runs 1")).assert_fails(2, "no kept run has (t)");
    assert_eq!(site.json(format!("{prune} --older-than 0"))["removed_topics"], json!(["t"]));
}
