//! A new cluster takes over the topics of another one.

use std::fs;
use std::path::PathBuf;

use caudal_harness::wait;
use caudal_tests::disk::lines;
use caudal_tests::remote::{RECOVER_ALL, Site, assert_stderr, create, upload, wait_for_stdout};
use caudal_tests::tiered::files;
use serde_json::Value;

#[test]
fn a_cluster_whose_topic_was_taken_can_neither_extend_nor_delete_it() {
    let site = Site::create();
    let (old, new) = (site.start(1), site.start(1));
    create(&old, "orders", 0..5);
    new.ok(RECOVER_ALL);
    wait_for_stdout(&old, "remote list", "taken-over");
    old.input(lines(100..105)).ok("produce orders");
    wait::until("the old cluster notices the takeover", || {
        wait::contains(old.brokers[0].log(), "has taken the topic over")
    });
    old.ok("topic delete orders --yes");
    wait::until("the old cluster notices the takeover", || {
        wait::contains(old.brokers[0].log(), "stays in the remote store")
    });
    let last = upload(&new, "orders", 5..10);
    drop(new);

    let third = site.start(1);
    third.ok(RECOVER_ALL);
    assert!(upload(&third, "orders", 10..11) > last + (1 << 32));
    assert_eq!(third.ok("consume orders -e"), lines(0..11));
}

#[test]
fn topics_of_one_name_and_topics_without_a_file_are_recovered_by_id() {
    let site = Site::create();
    let new = site.start(1);
    assert_stderr(&new, RECOVER_ALL, 1, "no topics");
    let (first, second) = (create(&site.start(1), "orders", 0..5), create(&site.start(1), "orders", 5..9));
    assert_stderr(&new, RECOVER_ALL, 1, &second);
    new.ok("topic create orders");
    assert_stderr(&new, &format!("remote recover {first} --force --yes"), 1, "--as");
    new.ok(format!("remote recover {first} --as first -c retention.ms=-1 --force --yes"));
    assert_eq!(new.ok("consume first -e"), lines(0..5));
    assert_eq!(new.ok("consume first -o -5 -e"), "");

    let stored = files(&site.path(&format!("store/topics/{second}")));
    fs::write(stored.iter().find(|path| path.extension().is_some_and(|it| it == "json")).unwrap(), "{")
        .unwrap();
    assert_stderr(&new, &format!("remote recover {second} --yes"), 1, "is damaged");
    new.ok(format!("remote recover {second} --force --yes"));
    assert_eq!(new.ok(format!("consume recovered-{second} -e")), lines(5..9));
}

#[test]
fn a_topic_whose_tiering_was_disabled_does_not_block_the_others() {
    let site = Site::create();
    let old = site.start(1);
    create(&old, "orders", 0..5);
    let directory = site.path(&format!("store/topics/{}", create(&old, "disabled", 5..8)));
    old.ok("topic alter disabled --set remote.storage.enable=false --set remote.log.delete.on.disable=true");
    assert_stderr(&old, "topic alter disabled --set cleanup.policy=compact", 1, "cannot be compacted");
    let is_disabled = |path: &PathBuf| {
        serde_json::from_slice::<Value>(&fs::read(path).unwrap_or_default())
            .is_ok_and(|file| file["settings"]["remote.storage.enable"] == "false")
    };
    wait::until("the store has the new settings", || {
        wait::that(files(&directory), |files| files.iter().any(is_disabled))
    });
    drop(old);

    let new = site.start(1);
    assert_stderr(&new, RECOVER_ALL, 4, "tiered storage is disabled");
    assert_eq!(new.ok("consume orders -e"), lines(0..5));
}
