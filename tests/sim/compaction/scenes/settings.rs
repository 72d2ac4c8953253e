//! Compaction together with retention, with an outdated configuration, and on a full disk.

use caudal_broker::limits::RETENTION_TICKS;
use caudal_broker::log::{Fs, OpenMode};
use caudal_broker::refusal::Refusal;

use super::*;
use crate::compaction::cluster::home;
use crate::rot::segments;

#[test]
fn retention_and_trims_need_delete_in_the_policy() {
    let mut cluster = cluster(1, &[("retention.ms", "1000")]);
    let kept = cluster.put("key");
    cluster.pulses(2 * RETENTION_TICKS as usize);
    let trim = Call::Trim { partition: partition(), before: Offset(kept + 1), validate_only: false };
    assert!(matches!(
        cluster.call(0, partition(), trim),
        Reply::Trimmed(Err(Refusal::DeleteNotInPolicy { .. }))
    ));
    assert!(cluster.has(0, &[kept]));
    cluster.alter(&[("cleanup.policy", "compact,delete")]);
    cluster.until("the clean file is deleted", |cluster| cluster.clean_files(0, partition()).is_empty());
    assert!(cluster.has(0, &[]));
}

#[test]
fn retention_by_size_does_not_count_cleaned_segments_twice() {
    let limit = (30 * LARGE).to_string();
    let mut cluster = cluster(3, &[("cleanup.policy", "compact,delete"), ("retention.bytes", &limit)]);
    let [leader, followers @ ..] = cluster.roles();
    cluster.held.extend(followers);
    cluster.put_large(25);
    cluster.await_cleaning();
    assert!(cluster.reader(leader).bytes() > 50 * LARGE as u64, "every record is on the disk twice");
    cluster.pulses(RETENTION_TICKS as usize + 10);
    assert_eq!(cluster.offsets(leader).expect("records").len(), 25);
}

#[test]
fn a_broker_with_an_outdated_catalog_does_not_clean() {
    let mut cluster = cluster(3, &[("min.compaction.lag.ms", "10000")]);
    let [alone, others @ ..] = cluster.roles();
    cluster.move_to(&[alone]);
    cluster.until("the move ends", |cluster| cluster.replicas(partition()) == [alone]);
    cluster.pulses(30);
    let both = [cluster.put("key"), cluster.put("key")];
    cluster.stop(alone);
    cluster.pulses(40);
    cluster.alter(&[("cleanup.policy", "delete")]);
    cluster.pulses(10);
    others.iter().for_each(|at| cluster.stop(*at));
    cluster.world.start(alone);
    cluster.pulses(200);
    assert!(cluster.probe(alone).ready && cluster.has(alone, &both));
    others.iter().for_each(|at| cluster.world.start(*at));
    cluster.pulses(60);
    assert!(cluster.has(alone, &both));
    cluster.finish();
}

#[test]
fn the_maximum_lag_removes_a_deleted_value_from_a_segment_that_never_fills() {
    let mut cluster = cluster(3, &[("segment.ms", "604800000"), ("max.compaction.lag.ms", "3000")]);
    let is_on_disk = |cluster: &Cluster, at: usize| {
        let fs = &*cluster.world.hosts[at].fs;
        let files = [segments(fs, &home(partition())).expect("a log"), cluster.clean_files(at, partition())];
        files.concat().iter().any(|path| {
            let mut bytes = [0; 8192];
            fs.open(path, OpenMode::Read).and_then(|file| file.read_at(&mut bytes, 0)).expect("a file");
            bytes.windows(10).any(|window| window == [b'v'; 10])
        })
    };
    cluster.put("key");
    cluster.delete("key");
    assert!((0..3).all(|at| is_on_disk(&cluster, at)));
    cluster.until("no disk has the value", |cluster| !(0..3).any(|at| is_on_disk(cluster, at)));
}

#[test]
fn the_cleaner_frees_space_on_a_full_disk() {
    let mut cluster = cluster(1, &[]);
    cluster.put("first");
    cluster.await_cleaning();
    cluster.held.insert(0);
    for _ in 0..4 {
        cluster.put_large(4);
    }
    cluster.pulses(50);
    let fs = cluster.world.hosts[0].fs.clone();
    fs.set_quota(Some(fs.used()));
    fs.trace(true);
    cluster.held.clear();
    cluster.await_cleaning();
    // Otherwise a power cut could leave the clean file with both names, and it would be reused as the reserve.
    let calls = fs.trace(false);
    let takes_reserve = |call: &String| call.starts_with("rename to") && call.ends_with(".clean.tmp");
    let renamed = calls.iter().position(takes_reserve).expect("the reserve is used");
    let directories = [home(partition()), "/data".into()];
    assert_eq!(calls[renamed + 1..][..2], directories.map(|path| format!("sync folder {}", path.display())));
    assert!(cluster.has(0, &[0, 13, 14, 15, 16]));
    assert!(cluster.reader(0).bytes() < 5 * LARGE as u64, "the segments are removed");
    cluster.put("after");
    cluster.finish();
}
