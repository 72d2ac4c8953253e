//! A new cluster takes over the tiered topics of another one.

use std::fs;

use caudal_harness::wait;
use caudal_tests::disk::lines;
use caudal_tests::remote::{RECOVER_ALL, Site, assert_stderr, create, upload, wait_for_stdout};
use caudal_tests::tiered::files;

#[test]
fn a_new_cluster_serves_the_records_groups_and_queues_of_a_lost_one() {
    let site = Site::create();
    let (old, backup) = (site.start(1), site.path("backup").display().to_string());
    create(&old, "orders", 0..10);
    upload(&old, "orders", 10..20);
    old.ok("topic create plain");
    old.input(lines(0..3)).ok("produce plain");
    old.ok("consume orders -g billing -n 5");
    old.ok("consume plain -g billing -n 1");
    old.ok("consume orders -g idle -e");
    old.input(r#""string""#).ok("schema register orders-value - --type avro");
    old.ok("queue create work --topic orders");
    old.ok("consume --queue work -n 7");
    assert_eq!(old.json(format!("backup create {backup} --no-records"))["bytes"], 0);
    assert_stderr(&old, &format!("backup create {backup}"), 1, "another directory");
    old.ok(format!("backup verify {backup}"));
    drop(old);

    let mut new = site.start(3);
    assert_stderr(&new, &format!("backup restore {backup}"), 1, "caudal remote recover");
    assert_stderr(&new, "remote recover --all --yes", 1, "may still be running");
    for file in files(&site.path("store/clusters")) {
        fs::write(file, r#"{"cluster_id": "old", "refreshed_ms": 1700000000000}"#).unwrap();
    }
    new.ok("remote recover --all --dry-run");
    assert_eq!(new.json("remote list")["topics"][0]["state"], "recoverable");
    assert_eq!(new.json("remote recover --all -r 3 --yes")["topics"][0]["partitions"][0]["end_offset"], 20);
    new.brokers.iter_mut().for_each(|broker| drop(broker.kill()));
    new.restart(&[0, 1, 2]);
    assert_eq!(new.json(RECOVER_ALL)["topics"][0]["existed"], true);
    assert_eq!(new.ok("consume orders -e"), lines(0..20));
    assert_stderr(&new, &format!("backup restore {backup}"), 0, "\"plain\" is restored empty");
    assert!(new.ok("schema show orders-value").contains("string"));
    assert_eq!(
        new.json("group describe idle")["groups"][0]["partitions"][0]["committed"],
        20 + (1_i64 << 32)
    );
    assert!(upload(&new, "orders", 20..25) > 1 << 32);
    new.ok("group delete idle --yes");
    assert_eq!(new.ok("consume orders -g billing -e"), lines(5..25));
    assert_eq!(new.ok("consume --queue work -e"), lines(7..25));
    assert_stderr(&new, &format!("backup restore {backup} --skip-existing"), 0, "keeps them");
    assert_eq!(new.ok("consume orders -g idle -e"), lines(20..25));
    assert_eq!(new.ok("consume orders -g billing -e") + &new.ok("consume --queue work -e"), "");
    new.wait_until_healthy();
}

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
    assert_eq!(new.ok("consume first -o -5 -e"), lines(0..5));

    let stored = files(&site.path(&format!("store/topics/{second}")));
    fs::write(stored.iter().find(|path| path.extension().is_some_and(|it| it == "json")).unwrap(), "{")
        .unwrap();
    assert_stderr(&new, &format!("remote recover {second} --yes"), 1, "is damaged");
    new.ok(format!("remote recover {second} --force --yes"));
    assert_eq!(new.ok(format!("consume recovered-{second} -e")), lines(5..9));
}
