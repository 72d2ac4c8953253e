//! Clean files and segments that change or vanish.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use caudal_broker::log::segment::SEGMENT_HEADER_BYTES;
use caudal_broker::log::{CleanPlan, Fs, Log, LogConfig, MetaLog, OpenMode, Pace};
use caudal_harness::lying_fs::ROOT;
use caudal_harness::suite::size;

use super::*;
use crate::compaction::cluster::{LARGE_MAP, home};
use crate::rot::{AtOnce, segments};

impl Cluster {
    /// Opens the log of a broker that is down.
    fn open_log(&self, at: usize) -> Log {
        let (fs, root) = (self.world.hosts[at].fs.clone(), Path::new(ROOT));
        let meta = &MetaLog::peek(&*fs, root).expect("a meta log")[&partition()];
        let config = LogConfig { segment_bytes: 1 << 20, segment_ms: i64::MAX };
        Log::open(fs, root, partition(), meta, config).expect("a log").log
    }

    /// Changes the first value in the segments of a log. Returns the file, and the position of the changed byte.
    fn damage_first_batch(&self, at: usize) -> (PathBuf, u64) {
        let fs = &self.world.hosts[at].fs;
        let found = segments(&**fs, &home(partition())).expect("a log").into_iter().find_map(|path| {
            let mut bytes = [0; 2000];
            let file = fs.open(&path, OpenMode::Read).expect("a segment");
            file.read_at(&mut bytes, SEGMENT_HEADER_BYTES).expect("a segment");
            Some((path, bytes.windows(10).position(|window| window == [b'v'; 10])? as u64))
        });
        let (path, position) = found.expect("a batch");
        fs.flip(&path, SEGMENT_HEADER_BYTES + position, 1).expect("a segment");
        (path, SEGMENT_HEADER_BYTES + position)
    }
}

fn range(first: i64, last: i64) -> OffsetRange {
    OffsetRange { first: Offset(first), last: Offset(last) }
}

#[test]
fn a_missing_clean_file_is_an_error_until_an_operator_accepts_the_loss() {
    let mut cluster = cluster(3, &[]);
    cluster.put_large(20);
    cluster.await_cleaning();
    let first_left = cluster.reader(0).clean_pieces()[1].first.0;
    for at in 0..3 {
        cluster.stop(at);
        cluster.world.hosts[at].fs.remove_file(&cluster.clean_files(at, partition())[0]).expect("a file");
    }
    (0..3).for_each(|at| cluster.world.start(at));
    let [leader, follower, _] = cluster.roles();
    // The first attempt may come before the catalog has confirmed who the replicas are.
    cluster.pulses(150);
    assert!((0..3).all(|at| cluster.is_damaged(at)));
    let found = cluster.reader(leader).offset_for_time(0, Offset(20)).expect("no repair to wait for");
    assert_eq!(found, Some((Offset(0), 0)), "a search by time does not hide the loss");
    cluster.stop(follower);
    assert!(cluster.skip_lost(false).is_err_and(|why| why.contains("is down")));
    cluster.world.start(follower);
    cluster.pulses(50);
    assert_eq!(cluster.skip_lost(true), Ok(vec![range(0, first_left - 1)]));
    cluster.pulses(10);
    assert!(cluster.is_damaged(leader), "a dry run changes nothing");
    assert_eq!(cluster.skip_lost(false), Ok(vec![range(0, first_left - 1)]));
    let left: Vec<i64> = (first_left..20).collect();
    cluster.until("all replicas have the rest", |cluster| (0..3).all(|at| cluster.has(at, &left)));
    cluster.models.entry(partition()).or_default().records.retain(|offset, _| *offset >= first_left);
    cluster.put("19");
    cluster.finish();
}

#[test]
fn readers_wait_for_clean_records_that_only_a_stopped_broker_has() {
    let mut cluster = cluster(3, &[]);
    cluster.put_large(20);
    cluster.await_cleaning();
    (0..3).for_each(|at| cluster.stop(at));
    for at in 0..2 {
        cluster.world.hosts[at].fs.remove_file(&cluster.clean_files(at, partition())[0]).expect("a file");
        cluster.world.start(at);
    }
    cluster.pulses(200);
    assert!((0..2).all(|at| cluster.is_damaged(at) && cluster.reader(at).lost_at(Offset(0)).is_none()));
    cluster.world.start(2);
    let all: Vec<i64> = (0..20).collect();
    cluster.until("the records are fetched", |cluster| (0..3).all(|at| cluster.has(at, &all)));
    cluster.finish();
}

#[test]
fn a_reopened_log_inherits_the_damage_of_its_clean_files() {
    let mut cluster = cluster(1, &[]);
    cluster.put_large(20);
    cluster.await_cleaning();
    cluster.stop(0);
    let path = cluster.clean_files(0, partition()).remove(0);
    cluster.world.hosts[0].fs.flip(&path, 8192, 1).expect("a clean file");
    let previous = cluster.open_log(0).reader();
    previous.scrub_clean(Offset(0), &(Arc::new(AtOnce) as Arc<dyn Pace>)).expect("a disk that works");

    let reopened = cluster.open_log(0);
    assert!(!reopened.has_damaged_clean_files(), "an opening reads only the summaries");
    reopened.inherit_damage(&previous, None);
    assert!(reopened.has_damaged_clean_files());
}

#[test]
fn cleaning_does_not_hide_a_damaged_segment() {
    let mut cluster = cluster(1, &[]);
    cluster.held.insert(0);
    let [lost, _, kept] = ["lost", "key", "key"].map(|key| cluster.put(key));
    cluster.until("a run is due", |cluster| cluster.has_task(0));
    cluster.damage_first_batch(0);
    cluster.held.clear();
    cluster.pulses(100);
    assert!(cluster.is_damaged(0));
    assert!(cluster.reader(0).clean_status().stuck.is_some_and(|why| why.contains("cluster accept-loss")));
    assert_eq!(cluster.skip_lost(false), Ok(vec![range(lost, lost)]));
    cluster.until("cleaning goes on", |cluster| cluster.has(0, &[kept]));
    cluster.models.entry(partition()).or_default().records.remove(&lost);
    cluster.finish();
}

#[test]
fn records_of_a_restored_segment_are_not_given_up() {
    let mut cluster = cluster(1, &[]);
    cluster.held.insert(0);
    let [restored, _, kept] = ["restored", "key", "key"].map(|key| cluster.put(key));
    cluster.until("a run is due", |cluster| cluster.has_task(0));
    let (path, position) = cluster.damage_first_batch(0);
    cluster.held.clear();
    cluster.pulses(100);
    assert_eq!(cluster.skip_lost(true), Ok(vec![range(restored, restored)]));

    cluster.held.insert(0);
    cluster.world.hosts[0].fs.flip(&path, position, 1).expect("a segment");
    // The repair is retried after ten minutes.
    cluster.pulses(6100);
    assert_eq!(cluster.skip_lost(false), Ok(Vec::new()));
    cluster.held.clear();
    cluster.until("cleaning continues", |cluster| cluster.has(0, &[restored, kept]));
    cluster.finish();
}

#[test]
fn a_damaged_segment_that_the_others_have_removed_is_fetched_as_clean_records() {
    let mut cluster = cluster(3, &[]);
    let [leader, damaged, _] = cluster.roles();
    let first = cluster.probe(damaged).first;
    cluster.held.insert(damaged);
    let kept = cluster.put("kept");
    cluster.clean_twice();
    assert!(cluster.probe(leader).first > first);
    cluster.damage_first_batch(damaged);
    cluster.reader(damaged).scrub(0, &(Arc::new(AtOnce) as Arc<dyn Pace>)).expect("a disk that works");
    assert!(cluster.is_damaged(damaged));
    cluster.held.clear();
    cluster.until("the segment is removed", |cluster| {
        cluster.world.probe(damaged, partition()).is_some_and(|probe| probe.first > first)
    });
    cluster.pulses(30);
    assert!(cluster.counts.fetched > 0 && cluster.offsets(damaged).expect("records").contains(&kept));
    cluster.finish();
}

#[test]
fn a_repair_that_adopts_a_later_start_keeps_the_records_before_it() {
    // With a later entry, the log keeps its generation.
    for has_later_entry in [false, true] {
        let mut cluster = cluster(3, &[]);
        let [leader, damaged, third] = cluster.roles();
        cluster.held.insert(damaged);
        cluster.put_large(4);
        cluster.clean_twice();
        cluster.held.extend([leader, third]);
        if has_later_entry {
            cluster.put("later");
        }
        cluster.pulses(30);

        // Only the damaged segment still has the third record.
        for at in [leader, third] {
            let path = cluster.clean_files(at, partition()).remove(0);
            cluster.world.hosts[at].fs.flip(&path, 5 * LARGE as u64 / 2, 1).expect("a clean file");
        }
        cluster.damage_first_batch(damaged);
        cluster.reader(damaged).scrub(0, &(Arc::new(AtOnce) as Arc<dyn Pace>)).expect("a disk that works");
        cluster.pulses(100);

        cluster.held.clear();
        cluster.until("every replica has the records", |cluster| {
            (0..3).all(|at| cluster.offsets(at).is_ok_and(|offsets| offsets.starts_with(&[0, 1, 2, 3])))
        });
        cluster.finish();
    }
}

#[test]
fn a_replica_whose_records_differ_from_the_majority_fetches_them_again() {
    let mut cluster = cluster(3, &[]);
    let [_, odd, _] = cluster.roles();
    let all = ["a", "b", "c"].map(|key| cluster.put(key));
    cluster.await_cleaning();
    cluster.stop(odd);
    let (log, end) = (cluster.open_log(odd), Offset(3));
    let plan = CleanPlan {
        file_bytes: 1 << 20,
        file_ms: i64::MAX,
        mapped_to: end,
        clean_to: end,
        ..CleanPlan::default()
    };
    let mut writer = log.clean_writer(Offset(0), plan);
    for batch in log.reader().scan(Offset(0), end, 1 << 20).expect("records").batches {
        writer.push(&batch, end, 0, |record| record.offset != 1).expect("a disk that works");
    }
    writer.finish(0).expect("a disk that works");
    drop((writer, log));
    cluster.world.start(odd);
    cluster.until("it starts with its own records", |cluster| cluster.has(odd, &[0, 2]));
    cluster.until("it has those of the others", |cluster| cluster.has(odd, &all));
    cluster.finish();
}

#[test]
fn replicas_that_cleaned_before_and_after_a_trim_do_not_differ() {
    let mut cluster = cluster(3, &[("cleanup.policy", "compact,delete")]);
    let [leader, late, _] = cluster.roles();
    cluster.held.insert(late);
    let [_, kept] = ["trimmed", "kept"].map(|key| cluster.put(key));
    cluster.await_cleaning();
    // Its run began at the old log start, and finds the first record deleted.
    assert!(cluster.has_task(late));
    let trim = Call::Trim { partition: partition(), before: Offset(kept), validate_only: false };
    assert!(matches!(cluster.call(leader, partition(), trim), Reply::Trimmed(Ok(_))));
    cluster.pulses(10);
    cluster.held.clear();
    cluster.pulses(80);
    assert_eq!((cluster.counts.fetched, cluster.offsets(late).expect("records")), (0, vec![kept]));
    cluster.finish();
}

/// The batches that a reader gets, and the offsets that it is told to be damaged.
fn read_around_damage(reader: &Reader, end: i64) -> (Vec<Vec<u8>>, Vec<i64>) {
    let (mut batches, mut damaged, mut position) = (Vec::new(), Vec::new(), Offset(0));
    while position.0 < end {
        let next = match reader.read(position, Offset(end), 1 << 20, true) {
            Ok(read) => {
                batches.extend(read.batches.iter().map(|batch| batch.to_vec()));
                read.next_offset
            }
            Err(ReadError::Damaged { first, last }) => {
                damaged.extend(first.0..=last.0);
                last.plus(1)
            }
            Err(error) => panic!("{error}"),
        };
        assert!(next > position);
        position = next;
    }
    (batches, damaged)
}

#[test]
fn a_changed_byte_of_a_clean_file_costs_at_most_its_block_and_is_never_served() {
    let mut cluster = cluster(1, &[]);
    cluster.put_large(3);
    cluster.await_cleaning();
    cluster.stop(0);
    let (fs, files) = (cluster.world.hosts[0].fs.clone(), cluster.clean_files(0, partition()));
    let [path] = &files[..] else { panic!("{files:?}") };
    let mut bytes = vec![0; 4 * LARGE];
    let length = fs.open(path, OpenMode::Read).and_then(|file| file.read_at(&mut bytes, 0)).expect("a file");
    let (intact, _) = read_around_damage(&cluster.open_log(0).reader(), 3);
    // Every byte of the structure, and samples of the values and of the padding.
    let is_filling = |at: usize| at >= 16 && bytes[at - 16..at + 16].iter().all(|byte| *byte == bytes[at]);
    let stride = size(5, 1) as usize;
    let mut losses = 0;
    for at in (0..length).filter(|at| at % if is_filling(*at) { 997 * stride } else { stride } == 0) {
        fs.flip(path, at as u64, 1 << (at % 8)).expect("a file");
        let (batches, damaged) = read_around_damage(&cluster.open_log(0).reader(), 3);
        let expected = (0..).zip(&intact).filter(|(offset, _)| !damaged.contains(offset));
        assert!(
            damaged.len() <= 1 && batches.iter().eq(expected.map(|(_, batch)| batch)),
            "byte {at}: {damaged:?}"
        );
        losses += damaged.len();
        fs.flip(path, at as u64, 1 << (at % 8)).expect("a file");
    }
    assert!(intact.len() == 3 && losses > 30, "{losses} bytes of blocks were changed");
}

#[test]
fn a_fetched_file_that_ends_inside_a_batch_loses_no_record() {
    let mut cluster = cluster(3, &[]);
    let [_, follower, _] = cluster.roles();
    // The map is full after three keys.
    cluster.key_map.bytes = 4 * 16;
    cluster.held.insert(follower);
    cluster.produce(cluster.batch(&["a", "b", "c", "d", "e"], Some(10)));
    cluster.until("a run is due", |cluster| cluster.has_task(follower));
    while cluster.reader(follower).clean_pieces().is_empty() {
        assert!(cluster.clean(follower));
    }
    assert_eq!(cluster.reader(follower).clean_pieces()[0].next, Offset(3));

    let fs = Arc::clone(&cluster.world.hosts[follower].fs);
    let path = cluster.clean_files(follower, partition()).remove(0);
    let file = fs.open(&path, OpenMode::Read).expect("a clean file");
    let mut bytes = vec![0; file.len().expect("a clean file") as usize];
    file.read_at(&mut bytes, 0).expect("a clean file");
    let value = bytes.windows(10).position(|window| window == [b'v'; 10]).expect("a value");
    fs.flip(&path, value as u64, 1).expect("a clean file");
    cluster.scrub(follower, partition());
    cluster.until("the follower has fetched the damaged records", |cluster| {
        cluster.reader(follower).clean_pieces()[0].mapped_to == Offset(0)
    });

    // The next run reads the first three records from the fetched file, and again with their batch in the segment.
    cluster.key_map = LARGE_MAP;
    cluster.held.clear();
    cluster.until("the follower has cleaned the batch", |cluster| {
        cluster.reader(follower).clean_status().clean_end >= Offset(5)
    });
    assert_eq!(cluster.offsets(follower).expect("an intact log"), [0, 1, 2, 3, 4]);
    cluster.finish();
}
