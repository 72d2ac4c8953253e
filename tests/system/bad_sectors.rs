//! Damage in two places of one replica of three costs no record.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use caudal_harness::{Broker, Cluster, Fixture, wait};
use caudal_tests::disk::{TOPIC, flip, frames, holding, lines, tear, wait_until_stored};

use crate::recover::lead;

/// The index of the broker with the bad disk.
const DAMAGED: usize = 0;

/// The value of the record at an offset.
fn value(offset: u32) -> String {
    lines(offset..offset + 1).trim_end().to_owned()
}

/// Writes the record at an offset, as a batch of its own.
fn produce(cluster: &Cluster, offset: u32) {
    cluster.input(lines(offset..offset + 1)).ok(["produce", TOPIC]);
}

/// The segment that has an intact copy of a record.
fn segment_of(broker: &Broker, offset: u32) -> Option<PathBuf> {
    holding(broker.data(), &value(offset)).pop().map(|(segment, _)| segment)
}

fn wait_until_deleted(brokers: &[Broker], offset: u32) {
    for broker in brokers {
        wait::until("the segment is deleted", || wait::that(segment_of(broker, offset), Option::is_none));
    }
}

/// Writes two records that share a segment only on the broker with the bad disk. Returns the offset of the second.
fn write_across_a_missed_roll(cluster: &mut Cluster) -> u32 {
    for second in [1, 3, 5, 7, 9] {
        assert!(cluster.brokers[DAMAGED].stop().unwrap().success());
        produce(cluster, second - 1);
        cluster.ok(["topic", "alter", TOPIC, "-c", "segment.ms=1000"]);
        for broker in &cluster.brokers[1..] {
            let index_file = segment_of(broker, second - 1).unwrap().with_extension("idx");
            wait::until("the segment is sealed", || wait::that(&index_file, |file| file.exists()));
        }
        cluster.ok(["topic", "alter", TOPIC, "-c", "segment.ms=7d"]);
        produce(cluster, second);
        cluster.restart(&[DAMAGED]);
        wait_until_stored(&cluster.brokers, None, &value(second));

        // The broker normally receives both in one message. Otherwise it may roll between them, as it replays the settings.
        let broker = &cluster.brokers[DAMAGED];
        if segment_of(broker, second - 1) == segment_of(broker, second) {
            return second;
        }
    }
    panic!("the stopped broker has never missed a roll");
}

/// Flips a bit in two records of the leader's oldest segment: a trimmed one that no other replica has, and a retained one.
/// Returns the offset of the retained record, which one more record follows.
fn damage_a_trimmed_and_a_retained_record(cluster: &mut Cluster) -> u32 {
    let retained = write_across_a_missed_roll(cluster);
    produce(cluster, retained + 1);
    cluster.ok(format!("topic trim {TOPIC} --before-offset {retained} --yes"));
    wait_until_deleted(&cluster.brokers[1..], retained - 1);
    cluster.wait_until_healthy();
    lead(cluster, DAMAGED);
    for offset in [retained - 1, retained] {
        flip(cluster.brokers[DAMAGED].data(), &value(offset));
    }
    retained
}

#[test]
fn a_retained_record_is_repaired_although_a_trimmed_one_is_damaged_too() {
    let mut cluster = Fixture::new().topic(format!("{TOPIC} -r 3")).cluster(3);
    let retained = damage_a_trimmed_and_a_retained_record(&mut cluster);
    assert_eq!(cluster.ok(["consume", TOPIC, "-e", "-g", "readers"]), lines(retained..retained + 2));
    wait_until_stored(&cluster.brokers, None, &value(retained));
    cluster.wait_until_healthy();
}

#[test]
fn a_retained_record_is_uploaded_although_a_trimmed_one_is_damaged_too() {
    let store = tempfile::tempdir().unwrap();
    let mut cluster = Fixture::new()
        .setting(format!("remote.url={}", store.path().display()))
        .setting("remote.upload_interval=100ms")
        .topic(format!("{TOPIC} -r 3"))
        .cluster(3);
    let retained = damage_a_trimmed_and_a_retained_record(&mut cluster);
    cluster.ok(format!("topic alter {TOPIC} -c remote.storage.enable=true -c local.retention.ms=1"));
    wait_until_deleted(&cluster.brokers, retained + 1);
    assert_eq!(cluster.ok(["consume", TOPIC, "-e"]), lines(retained..retained + 2));
    cluster.wait_until_healthy();
}

#[test]
fn a_replica_with_an_old_and_a_recent_bad_sector_does_not_outvote_the_intact_copy() {
    const INTACT: usize = 1;
    const STALE: usize = 2;
    let mut cluster = Fixture::new().topic(format!("{TOPIC} -r 3")).cluster(3);
    produce(&cluster, 0);
    wait_until_stored(&cluster.brokers, None, &value(0));
    assert!(cluster.brokers[STALE].stop().unwrap().success());
    for offset in 1..5 {
        produce(&cluster, offset);
    }
    cluster.brokers[DAMAGED].kill().unwrap();
    cluster.brokers[INTACT].kill().unwrap();

    // The damage of record 0 is below the durable mark. That of record 3 is above it, and hides record 4 too.
    let data = cluster.brokers[DAMAGED].data();
    let (segment, position) = holding(data, &value(0)).remove(0);
    let (_, recent) = frames(&segment).into_iter().rfind(|(_, header)| header.base_offset.0 == 3).unwrap();
    tear(data, &segment, recent.index);
    File::options().write(true).open(&segment).unwrap().write_all_at(&[0; 8], position as u64).unwrap();

    // A leader among these two would truncate the intact copy.
    cluster.restart(&[DAMAGED, STALE]);
    wait::until("the partition has a leader, or health reports why it has none", || {
        let health = cluster.run("cluster health");
        let partitions =
            wait::that(cluster.run(["cluster", "partitions", TOPIC, "--json"]), |it| it.code == 0);
        let leader =
            partitions.map(|it| it.json()["partitions"][0]["leader_node"].take()).unwrap_or_default();
        let has_leader = [DAMAGED, STALE].iter().any(|at| leader == cluster.brokers[*at].node());
        wait::that(health, |health| has_leader || health.stdout.contains("cannot vote"))
    });
    cluster.restart(&[INTACT]);
    cluster.wait_until_healthy();
    assert_eq!(cluster.ok(["consume", TOPIC, "-e"]), lines(0..5));
}
