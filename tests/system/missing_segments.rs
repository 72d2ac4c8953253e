//! An operator deletes segment files, and then follows the runbooks.

use std::collections::BTreeSet;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use caudal_harness::{Cluster, Fixture, wait};
use caudal_tests::disk::{TOPIC, frames, home, lines, wait_until_stored};
use caudal_tests::tiered::files;

/// Five of them fill a segment.
const RECORD_BYTES: usize = 200_000;

/// Three brokers with this many records, each in a batch of its own.
fn stage(records: u32) -> Cluster {
    let topic = format!("{TOPIC} -r 3 -c segment.bytes=1MiB -c max.message.bytes=256KiB");
    let cluster = Fixture::new().topic(topic).cluster(3);
    for offset in 0..records {
        let record = format!("{}{}\n", value(offset), "x".repeat(RECORD_BYTES));
        cluster.input(record).ok(["produce", TOPIC, "--compression", "none"]);
    }
    wait_until_stored(&cluster.brokers, None, &value(records - 1));
    cluster.wait_until_healthy();
    cluster
}

fn value(offset: u32) -> String {
    lines(offset..offset + 1).trim_end().to_owned()
}

/// The segment files of a stopped broker, the oldest first.
fn segments(cluster: &Cluster, at: usize) -> Vec<PathBuf> {
    let mut segments = files(&home(cluster.brokers[at].data(), &value(0)));
    segments.retain(|path| path.extension().is_some_and(|extension| extension == "log"));
    segments.sort();
    segments
}

/// Deletes segments of a stopped broker, counted from 0. Returns the offsets that they held.
fn delete_segments(cluster: &Cluster, at: usize, numbers: &[usize]) -> BTreeSet<i64> {
    let segments = segments(cluster, at);
    let mut offsets = BTreeSet::new();
    for number in numbers {
        for (_, header) in frames(&segments[*number]) {
            offsets.extend(header.base_offset.0..header.next_offset().0);
        }
        std::fs::remove_file(&segments[*number]).unwrap();
    }
    assert!(!offsets.is_empty());
    offsets
}

/// The offsets must be consecutive.
fn as_json(offsets: &BTreeSet<i64>) -> serde_json::Value {
    serde_json::json!([{"first_offset": offsets.first(), "last_offset": offsets.last()}])
}

/// Waits until health reports a loss, and accepts it.
fn accept_loss(cluster: &Cluster, lost: &BTreeSet<i64>) {
    let command = format!("cluster accept-loss {TOPIC}:0");
    wait::until("health names the command", || {
        wait::contains(cluster.run("cluster health").stdout, &command)
    });
    wait::until("the loss is accepted", || {
        let accepted = wait::that(cluster.run(format!("{command} --yes --json")), |output| output.code == 0)?;
        wait::equal(accepted.json()["lost"].take(), as_json(lost))
    });
}

/// Checks that a consumer gets every record but the lost ones. Exit code 4 says that it has skipped some.
fn assert_readable(cluster: &Cluster, records: u32, lost: &BTreeSet<i64>) {
    let output = cluster.run(["consume", TOPIC, "-e"]);
    let read: Vec<&str> = output.stdout.lines().map(|line| line.trim_end_matches('x')).collect();
    let kept: Vec<String> =
        (0..records).filter(|offset| !lost.contains(&i64::from(*offset))).map(value).collect();
    assert_eq!(read, kept, "{}", output.stderr);
    assert_eq!(output.code, if lost.is_empty() { 0 } else { 4 }, "{}", output.stderr);
}

#[test]
fn the_rest_is_served_after_the_oldest_segment_is_deleted_on_every_broker() {
    let mut cluster = stage(12);
    cluster.stop();
    let deleted = [0, 1, 2].map(|at| delete_segments(&cluster, at, &[0]));
    let lost = &(&deleted[0] & &deleted[1]) & &deleted[2];

    cluster.restart(&[0, 1, 2]);
    accept_loss(&cluster, &lost);
    cluster.wait_until_healthy();
    assert_readable(&cluster, 12, &lost);
    cluster.input("new\n").ok(["produce", TOPIC]);
}

#[test]
fn the_oldest_segment_is_fetched_from_the_only_broker_that_has_it() {
    let mut cluster = stage(12);
    cluster.stop();
    for at in [0, 1] {
        delete_segments(&cluster, at, &[0]);
    }

    cluster.restart(&[0, 1, 2]);
    cluster.wait_until_healthy();
    assert_readable(&cluster, 12, &BTreeSet::new());
}

#[test]
fn a_recovery_keeps_what_either_running_broker_has() {
    let mut cluster = stage(22);
    cluster.stop();
    let lost = &delete_segments(&cluster, 0, &[0, 1]) & &delete_segments(&cluster, 1, &[0, 3]);
    cluster.restart(&[0, 1]);
    wait::until("health names the recovery", || {
        wait::contains(
            cluster.run("cluster health").stdout,
            &format!("`caudal cluster recover {TOPIC}:0 --accept-loss`"),
        )
    });

    assert_eq!(cluster.run("cluster scrub").code, 1);
    let recover = format!("cluster recover {TOPIC}:0 --accept-loss");
    let plan = cluster.json(format!("{recover} --dry-run"));
    let range = as_json(&lost);
    assert_eq!(plan["damaged"], range);

    assert_eq!(cluster.json(format!("{recover} --yes"))["damaged"], range);
    accept_loss(&cluster, &lost);
    assert_readable(&cluster, 22, &lost);
    cluster.input("new\n").ok(["produce", TOPIC]);
}

#[test]
fn a_broker_that_stopped_gracefully_votes_after_its_repair_while_another_is_down() {
    // The newest segment is more than half full, so the next one is prepared. After a crash, that makes the tail doubtful.
    let mut cluster = stage(9);
    cluster.stop();
    assert_eq!(segments(&cluster, 0).len(), 3);
    delete_segments(&cluster, 0, &[0]);

    cluster.restart(&[0, 1]);
    cluster.input("new\n").ok(["produce", TOPIC]);
    assert!(cluster.brokers[0].log().contains("repaired a damaged segment"));
}

#[test]
fn one_scrub_finds_all_damage_of_a_replica_that_is_being_repaired() {
    let mut cluster = stage(32);
    cluster.brokers[0].stop().unwrap();
    for path in &segments(&cluster, 0)[1..6] {
        let file = std::fs::File::options().write(true).open(path).unwrap();
        file.write_all_at(b"y", 100_000).unwrap();
    }
    // The start notices only this. It quarantines the log, which is opened again after each repair, during the slow scrub.
    delete_segments(&cluster, 0, &[0]);

    cluster.brokers[0].restart_with(&["scrub.bytes_per_second=4000000"]).unwrap();
    cluster.ok("cluster scrub");
    let again = cluster.json("cluster scrub");
    assert!(again["nodes"].as_array().unwrap().iter().all(|node| node["damaged"] == 0), "{again}");
    assert_readable(&cluster, 32, &BTreeSet::new());
}
