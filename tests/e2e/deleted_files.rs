//! Files that another program deletes under a running broker: no acknowledged record is lost.

use std::fs;
use std::path::{Path, PathBuf};

use caudal_harness::broker_bin::{Broker, caudal};
use caudal_harness::cluster_bin::Cluster;
use caudal_harness::wait::polls;
use caudal_tests::api::start;

pub(crate) fn run(address: &str, arguments: &[&str], stdin: &str) -> String {
    let output = caudal(address, &[arguments, &["--timeout", "60s"]].concat(), stdin.as_bytes()).unwrap();
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn wait_for(file: &Path) {
    let exists = polls().any(|()| file.exists());
    assert!(exists, "{} does not appear", file.display());
}

/// The first segment of the only topic that is not internal.
fn segment(broker: &Broker) -> PathBuf {
    let topics = || fs::read_dir(broker.data().join("topics")).unwrap().map(|entry| entry.unwrap().path());
    let own = polls()
        .find_map(|()| topics().find(|topic| !topic.to_str().unwrap().contains("00000000-0000-0000-0000")));
    let segment = own.expect("the broker has a replica").join("0/1/0000000001.log");
    wait_for(&segment);
    segment
}

/// Writes before and after an accident on every broker, kills all brokers, and reads.
fn survives(replicas: usize, accident: impl Fn(&Broker)) {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(folder.path(), replicas).unwrap();
    let address = &cluster.addresses();
    run(address, &["topic", "create", "t", "-p", "1", "-r", &replicas.to_string()], "");
    run(address, &["produce", "t"], "before\n");
    let segments: Vec<PathBuf> = cluster.brokers.iter().map(segment).collect();
    cluster.brokers.iter().for_each(accident);
    run(address, &["produce", "t"], "after\n");
    // The acknowledgement does not wait for the third replica.
    let restored =
        |(broker, segment): &(&Broker, &PathBuf)| segment.exists() && broker.data().join("meta.a").exists();
    assert!(cluster.brokers.iter().zip(&segments).filter(restored).count() > replicas / 2);
    for broker in &mut cluster.brokers {
        broker.kill().unwrap();
    }
    std::thread::scope(|scope| {
        for broker in &mut cluster.brokers {
            scope.spawn(|| broker.restart().unwrap());
        }
    });
    assert_eq!(run(address, &["consume", "t", "-o", "start", "-n", "2"], ""), "before\nafter\n");
}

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
fn records_survive_when_all_three_replicas_lose_segment_and_meta_log() {
    survives(3, |broker| {
        fs::remove_file(segment(broker)).unwrap();
        ["meta.a", "meta.b"].into_iter().for_each(|name| fs::remove_file(broker.data().join(name)).unwrap());
    });
}

#[test]
fn an_idle_partition_is_restored_without_a_write() {
    let folder = tempfile::tempdir().unwrap();
    let mut broker = start(&folder.path().join("data"), &[]);
    run(broker.address(), &["topic", "create", "t", "-p", "1"], "");
    run(broker.address(), &["produce", "t"], "before\n");
    let segment = segment(&broker);
    fs::remove_file(&segment).unwrap();
    wait_for(&segment);
    broker.kill().unwrap();
    broker.restart().unwrap();
    assert_eq!(run(broker.address(), &["consume", "t", "-e"], ""), "before\n");
}

#[test]
fn a_paced_topic_restores_a_segment_before_it_is_sealed() {
    let folder = tempfile::tempdir().unwrap();
    let paced = ["topic.durability=memory", "topic.memory.sync=paced", "topic.segment.bytes=8MiB"];
    let mut broker = start(&folder.path().join("data"), &paced);
    run(broker.address(), &["topic", "create", "t", "-p", "1"], "");
    fs::remove_file(segment(&broker)).unwrap();
    let records = format!("{}\n", "x".repeat(500_000)).repeat(20);
    run(broker.address(), &["produce", "t"], &records);
    broker.terminate().unwrap();
    assert!(broker.wait().unwrap().success());
    broker.restart().unwrap();
    assert!(run(broker.address(), &["consume", "t", "-e"], "") == records);
}
