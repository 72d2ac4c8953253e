//! Clean records that are missing here, while a replica that has them does not respond.

use caudal_broker::log::Fs;
use caudal_harness::lying_fs::{Fault, Op};

use super::*;

const RECORDS: i64 = 40;

/// A stopped cluster in which each broker lacks the clean files with these indexes. Also returns the second file's first offset.
fn cluster_without(files: [&[usize]; 3]) -> (Cluster, i64) {
    let mut cluster = cluster(3, &[]);
    cluster.put_large(RECORDS as usize);
    cluster.await_cleaning();
    let second_file = cluster.reader(0).clean_pieces()[1].first.0;
    for (at, indexes) in files.into_iter().enumerate() {
        cluster.stop(at);
        let paths = cluster.clean_files(at, partition());
        for index in indexes {
            cluster.world.hosts[at].fs.remove_file(&paths[*index]).expect("a clean file");
        }
    }
    (cluster, second_file)
}

#[test]
fn records_that_a_slow_replica_has_are_not_given_up() {
    // No replica is complete, so the leader cannot hand over.
    let (mut cluster, _) = cluster_without([&[0], &[0], &[1]]);
    cluster.block_fetches(true);
    for at in 0..3 {
        cluster.world.start(at);
    }
    cluster.pulses(200);
    let error = cluster.skip_lost(false).expect_err("another replica has the records");
    assert!(error.contains("has not responded"), "{error}");
    for at in 0..3 {
        let problem = cluster.reader(at).clean_status().stuck.expect("a problem");
        assert!(
            problem.contains("has not responded") && !problem.contains("cluster accept-loss"),
            "{problem}"
        );
    }

    cluster.block_fetches(false);
    let all: Vec<i64> = (0..RECORDS).collect();
    cluster.until("the records are fetched", |cluster| (0..3).all(|at| cluster.has(at, &all)));
    cluster.finish();
}

#[test]
fn records_after_a_lost_range_are_fetched_from_a_replica_that_returns() {
    let (mut cluster, second_file) = cluster_without([&[0, 1], &[0, 1], &[0]]);
    cluster.world.start(0);
    cluster.world.start(1);
    cluster.pulses(200);
    cluster.world.start(2);
    cluster.pulses(500);

    let lost = OffsetRange { first: Offset(0), last: Offset(second_file - 1) };
    assert_eq!(cluster.skip_lost(false), Ok(vec![lost]));
    let left: Vec<i64> = (second_file..RECORDS).collect();
    cluster.until("all replicas have the rest", |cluster| (0..3).all(|at| cluster.has(at, &left)));
    cluster.models.entry(partition()).or_default().records.retain(|offset, _| *offset >= second_file);
    cluster.finish();
}

/// The only copy of the first clean file is on a stopped broker that is being removed. Also returns that broker, and the file's range.
fn cluster_that_removes_the_only_copy() -> (Cluster, usize, OffsetRange) {
    let mut cluster = cluster(4, &[]);
    cluster.put_large(RECORDS as usize);
    cluster.await_cleaning();
    let [first, second, dead] = cluster.roles();
    let second_file = cluster.reader(first).clean_pieces()[1].first.0;
    for at in [first, second] {
        cluster.stop(at);
        cluster.world.hosts[at].fs.remove_file(&cluster.clean_files(at, partition())[0]).expect("a file");
        cluster.world.start(at);
    }
    cluster.stop(dead);
    cluster.pulses(200);

    // A drained broker is expected to return.
    cluster.world.ask_control(Waiting::Other, Request::Drain { node: node(dead), on: true });
    cluster.pulses(200);
    assert!(cluster.skip_lost(false).is_err_and(|error| error.contains("is down")));
    assert!(
        cluster.reader(first).clean_status().stuck.is_some_and(|why| !why.contains("cluster accept-loss"))
    );

    cluster.world.ask_control(Waiting::Other, Request::RemoveNode { node: node(dead), validate_only: false });
    cluster.pulses(400);
    let lost = OffsetRange { first: Offset(0), last: Offset(second_file - 1) };
    assert_eq!(cluster.skip_lost(true), Ok(vec![lost]));
    assert_eq!(cluster.reader(first).lost_at(Offset(0)), None, "readers wait until the loss is accepted");
    (cluster, dead, lost)
}

#[test]
fn a_broker_that_returns_during_its_removal_is_waited_for_again() {
    let (mut cluster, returning, _) = cluster_that_removes_the_only_copy();
    let leader = cluster.leader();
    cluster.block_fetches(true);
    cluster.world.start(returning);
    cluster.world.tell(leader, &|| ShardInput::Machine(Input::PeerUp(node(returning))));
    assert!(cluster.skip_lost(false).is_err_and(|error| error.contains("has not responded")));
    cluster.pulses(30);
    assert!(
        cluster.reader(leader).clean_status().stuck.is_some_and(|why| !why.contains("cluster accept-loss"))
    );

    cluster.block_fetches(false);
    let all: Vec<i64> = (0..RECORDS).collect();
    cluster.until("the records are fetched", |cluster| cluster.has(leader, &all));
}

#[test]
fn a_loss_can_be_accepted_after_a_dead_broker_is_removed() {
    let (mut cluster, dead, lost) = cluster_that_removes_the_only_copy();
    assert_eq!(cluster.skip_lost(false), Ok(vec![lost]));
    let left: Vec<i64> = (lost.last.0 + 1..RECORDS).collect();
    cluster.until("the replica has moved", |cluster| {
        let replicas = cluster.replicas(partition());
        replicas.len() == 3 && !replicas.contains(&dead) && replicas.iter().all(|at| cluster.has(*at, &left))
    });
}

#[test]
fn a_read_error_on_the_only_copy_confirms_no_loss() {
    let (mut cluster, _) = cluster_without([&[0], &[0], &[]]);
    let only_copy = cluster.clean_files(2, partition()).remove(0);
    cluster.world.start(2);
    cluster.pulses(10);
    for _ in 0..100 {
        cluster.world.hosts[2].fs.fail(Op::Read, &only_copy.to_string_lossy(), 0, Fault::Io);
    }
    cluster.world.start(0);
    cluster.world.start(1);
    cluster.pulses(300);
    for at in 0..2 {
        assert!(cluster.is_damaged(at));
        assert_eq!(cluster.reader(at).lost_at(Offset(0)), None);
    }
    cluster.finish();
}
