//! Pruning, and URLs in place of directories. `tests/buckets` tests real object stores.

use std::fs;
use std::process::Command;

use caudal_harness::broker_bin::binary;
use caudal_tests::compaction::files;

use super::*;

#[test]
fn a_pruned_backup_shrinks_and_is_restored_and_continued() {
    let (site, backup) = (Site::start(1, &[]), Directory::new());
    site.ok("topic create t");
    site.ok("topic create deleted");
    site.feed("produce deleted", "x\n");
    for (offset, value) in ["a\n", "b\n", "c\n"].into_iter().enumerate() {
        site.feed("produce t -k k", value);
        site.ok(&format!("topic trim t --before-offset {offset} --yes"));
        site.ok(&format!("backup create {backup}"));
        if offset == 0 {
            site.ok("topic delete deleted --yes");
        }
    }
    let (prune, data_files) = (format!("backup prune {backup}"), || files(&backup.path(), "batches").len());
    assert_eq!([site.run(&prune, "").0, site.run(&format!("{prune} --keep-runs 0"), "").0], [2, 2]);
    assert_eq!(site.json(&format!("{prune} --older-than 1d"))["kept_runs"], json!([1, 2, 3]));
    let lock = fs::File::open(backup.path().join("lock")).unwrap();
    lock.lock().unwrap();
    site.fails(&format!("{prune} --keep-runs 1"), "is writing to");
    assert!(site.ok(&format!("{prune} --older-than 0 --dry-run")).starts_with("would remove runs 1 to 2"));
    lock.unlock().unwrap();
    assert_eq!(data_files(), 4);

    assert_eq!(site.json(&format!("{prune} --keep-runs 2"))["removed_runs"], json!([1]));
    assert_eq!((data_files(), fs::read_dir(backup.path().join("data")).unwrap().count()), (2, 1));
    site.feed("produce t -k k", "d\n");
    assert_eq!(site.json(&format!("backup create {backup}"))["copied_records"], 1);
    assert_eq!(site.json(&format!("backup verify {backup}"))["records"], 3);
    site.fails(&format!("backup restore {backup} --run 1"), "has no run 1");
    for (run, expected) in [(2, "1:k=b;"), (4, "2:k=c;3:k=d;")] {
        site.ok(&format!("backup restore {backup} --run {run} -t t --as copy{run}"));
        assert_eq!(site.values(&format!("copy{run}")), expected);
    }
}

#[test]
fn a_url_is_never_taken_for_a_directory() {
    let (site, directory) = (Site::start(1, &[]), tempfile::tempdir().unwrap());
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
        let output = Command::new(binary())
            .args(line.replace("URL", "sftp://user:dummy@127.0.0.1/prod").split(' '))
            .env("CAUDAL_BROKERS", site.cluster.addresses())
            .current_dir(&directory)
            .output()
            .unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.code() == Some(1) && stderr.contains(expected) && !stderr.contains("dummy"),
            "{line}: {stderr}"
        );
    }
    assert_eq!(fs::read_dir(&directory).unwrap().count(), 0);
}
