//! Deletes files under running brokers.

use std::fs;
use std::path::{Path, PathBuf};

use caudal_harness::{Broker, Fixture, wait};

#[track_caller]
pub fn wait_for(file: &Path) {
    wait::until(&format!("{} exists", file.display()), || Ok(fs::metadata(file)?));
}

/// The first segment of the only topic that is not internal.
pub fn segment(broker: &Broker) -> PathBuf {
    let topic = wait::until("the broker has a replica", || {
        let mut topics = fs::read_dir(broker.data().join("topics"))?.map(|entry| entry.unwrap().path());
        let is_own = |topic: &PathBuf| !topic.to_str().unwrap().contains("00000000-0000-0000-0000");
        Ok(topics.find(is_own).ok_or("only internal topics")?)
    });
    let segment = topic.join("0/1/0000000001.log");
    wait_for(&segment);
    segment
}

/// Writes before and after an accident on every broker, kills all brokers, and reads.
pub fn survives(replicas: usize, accident: impl Fn(&Broker)) {
    let mut cluster = Fixture::new().topic(format!("t -p 1 -r {replicas}")).cluster(replicas);
    cluster.input("before\n").ok("produce t");
    let segments: Vec<PathBuf> = cluster.brokers.iter().map(segment).collect();
    cluster.brokers.iter().for_each(accident);
    cluster.input("after\n").ok("produce t");
    // The acknowledgement does not wait for the third replica.
    let restored =
        |(broker, segment): &(&Broker, &PathBuf)| segment.exists() && broker.data().join("meta.a").exists();
    assert!(cluster.brokers.iter().zip(&segments).filter(restored).count() > replicas / 2);
    for broker in &mut cluster.brokers {
        broker.kill().unwrap();
    }
    cluster.restart(&Vec::from_iter(0..replicas));
    assert_eq!(cluster.ok("consume t -o start -n 2"), "before\nafter\n");
}
