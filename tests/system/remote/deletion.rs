//! Deleted topics leave the store.

use std::fs;

use caudal_harness::wait;
use caudal_tests::disk::lines;
use caudal_tests::remote::{RECOVER_ALL, Site, TIERED, assert_stderr, create, upload, wait_for_stdout};
use caudal_tests::tiered::files;

#[test]
fn a_deletion_outlasts_an_outage_and_a_restart_and_spares_the_recreated_topic() {
    let site = Site::create();
    let mut cluster = site.start(1);
    cluster.ok("topic create plain");
    cluster.ok("remote list");
    assert_eq!(fs::read_dir(site.path("store")).unwrap().count(), 0);
    let deleted = site.path(&format!("store/topics/{}", create(&cluster, "orders", 0..5)));

    // An empty mount point takes the place of the store.
    cluster.brokers[0].kill().unwrap();
    fs::rename(site.path("store"), site.path("unmounted")).unwrap();
    fs::create_dir(site.path("store")).unwrap();
    cluster.brokers[0].restart().unwrap();
    cluster.ok("topic delete orders --yes");
    cluster.ok(format!("topic create orders {TIERED}"));
    cluster.input(lines(5..8)).ok("produce orders");
    wait_for_stdout(&cluster, "cluster health", "is not the cluster's remote store");
    cluster.brokers[0].kill().unwrap();
    fs::remove_dir(site.path("store")).expect("nothing is written to the wrong store");
    fs::rename(site.path("unmounted"), site.path("store")).unwrap();
    cluster.brokers[0].restart().unwrap();

    wait::until("only tombstones are left", || {
        wait::that(files(&deleted), |files| files.iter().all(|file| file.ends_with("tombstone")))
    });
    upload(&cluster, "orders", 8..9);
    drop(cluster);
    let new = site.start(1);
    assert_eq!(new.json(RECOVER_ALL)["topics"].as_array().unwrap().len(), 1);
    assert_eq!(new.ok("consume orders -e"), lines(5..9));
}

#[test]
fn the_sweep_deletes_late_uploads_and_spares_those_of_a_later_epoch() {
    let site = Site::create();
    let mut cluster = site.start(1);
    create(&cluster, "orders", 0..1);
    // The catalog records it like a tiered topic whose deletion has finished, which would take a minute.
    let created = cluster.json("topic create gone");
    cluster.ok("topic delete gone --yes");
    cluster.brokers[0].kill().unwrap();
    let id = created["topics"][0]["topic_id"].as_str().unwrap();
    let write = |partition: u32, epoch: u32, name: &str| {
        let path = site.path(&format!("store/topics/{id}/{partition}/{epoch:032x}/{name}"));
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, "").unwrap();
        path
    };
    let [adopted, late] = [0, 1].map(|partition| write(partition, 0, "0000000000000/001-0000000000000007"));
    let kept = [adopted, write(0, 1, "tombstone"), write(0, 2, "0-claim"), write(1, 1, "tombstone")];
    cluster.brokers[0].restart().unwrap();

    wait::until("the late upload is deleted", || wait::that(&late, |late| !late.exists()));
    upload(&cluster, "orders", 1..2);
    assert!(kept.iter().all(|path| path.exists()));
}

#[test]
fn a_restore_says_that_a_topic_was_recreated_after_the_backup() {
    let site = Site::create();
    let (old, backup) = (site.start(1), site.path("backup").display().to_string());
    let deleted = create(&old, "orders", 0..5);
    old.ok("topic create plain");
    old.ok(format!("backup create {backup} --no-records"));
    old.ok("topic delete orders --yes");
    create(&old, "orders", 5..8);
    wait::until("the deleted topic has left the store", || {
        wait::that(old.ok("remote list --json"), |list| !list.contains(&deleted))
    });
    drop(old);

    let new = site.start(1);
    new.ok(RECOVER_ALL);
    assert_stderr(&new, &format!("backup restore {backup}"), 1, "recreated after this backup");
    new.ok(format!("backup restore {backup} --exclude orders"));
}
