//! Files that another program deletes under a running broker: no acknowledged record is lost.

use std::fs;

use caudal_broker::limits::PATH_CHECK_SHARDS_MAX;
use caudal_harness::Fixture;
use caudal_tests::deleted_files::{segment, survives, wait_for};

#[test]
fn records_survive_the_deletion_of_the_active_segment() {
    survives(1, |broker| fs::remove_file(segment(broker)).unwrap());
}

#[test]
fn records_survive_when_the_partition_directory_is_moved_away() {
    survives(1, |broker| {
        let partition = segment(broker).ancestors().nth(2).unwrap().to_owned();
        fs::rename(partition, broker.data().with_extension("moved")).unwrap();
    });
}

#[test]
fn a_journaled_write_is_checked_by_the_disk_thread_or_by_one_of_many_shards() {
    for shards in [PATH_CHECK_SHARDS_MAX, PATH_CHECK_SHARDS_MAX + 1] {
        let broker = Fixture::new().setting(format!("shards={shards}")).topic("t -p 1").broker();
        broker.input("before\n").ok("produce t");
        let segment = segment(&broker);
        fs::remove_file(&segment).unwrap();
        broker.input("after\n").ok("produce t");
        assert!(segment.exists(), "with {shards} shards");
    }
}

#[test]
fn an_idle_partition_is_restored_without_a_write() {
    let mut broker = Fixture::new().topic("t -p 1").broker();
    broker.input("before\n").ok("produce t");
    let segment = segment(&broker);
    fs::remove_file(&segment).unwrap();
    wait_for(&segment);
    broker.kill().unwrap();
    broker.restart().unwrap();
    assert_eq!(broker.ok("consume t -e"), "before\n");
}

#[test]
fn a_paced_topic_restores_a_segment_before_it_is_sealed() {
    let paced = ["topic.durability=memory", "topic.memory.sync=paced", "topic.segment.bytes=8MiB"];
    let mut broker = Fixture::new().settings(&paced).topic("t -p 1").broker();
    fs::remove_file(segment(&broker)).unwrap();
    let records = format!("{}\n", "x".repeat(500_000)).repeat(20);
    broker.input(&records).ok("produce t");
    assert!(broker.stop().unwrap().success());
    broker.restart().unwrap();
    assert!(broker.ok("consume t -e") == records);
}
