//! Files that another program deletes under running brokers: the tests with a cluster, a long timer or a large volume.

use std::fs;

use caudal_tests::deleted_files::{segment, survives};

#[test]
fn records_survive_when_all_three_replicas_lose_segment_and_meta_log() {
    survives(3, |broker| {
        fs::remove_file(segment(broker)).unwrap();
        ["meta.a", "meta.b"].into_iter().for_each(|name| fs::remove_file(broker.data().join(name)).unwrap());
    });
}
