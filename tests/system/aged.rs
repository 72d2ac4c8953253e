//! A broker with many segments: its descriptors, its maps, and what it reads after a crash.

use std::io::Write;
use std::time::Duration;

use caudal_harness::{Broker, Cli, Fixture, wait};
use caudal_tests::compaction::files;
use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};

const MIB: u64 = 1024 * 1024;

/// Writes a record to each partition of the topic `t`, and seals their segments, so many times.
fn roll(broker: &Broker, partitions: usize, times: usize) {
    let mut changes = 0;
    for round in 1..=times {
        let records: String = (0..partitions).map(|partition| format!("{partition} {round}\n")).collect();
        broker.input(records).ok(["produce", "t", "-f", "%p %v\\n"]);
        wait::until("every partition has rolled", || {
            // Any change of the settings makes the broker look at the age of the segments.
            changes += 1;
            broker.ok(format!("topic alter t --set segment.ms={}", 1 + changes % 2));
            wait::that(files(broker.data(), "idx").len(), |sealed| *sealed >= round * partitions)
        });
    }
}

fn is_segment(broker: &Broker, path: &str) -> bool {
    path.contains(broker.data().join("topics").to_str().unwrap()) && path.ends_with(".log")
}

fn open_segments(broker: &Broker) -> usize {
    let descriptors = std::fs::read_dir(format!("/proc/{}/fd", broker.pid())).unwrap();
    let paths = descriptors.filter_map(|entry| std::fs::read_link(entry.ok()?.path()).ok());
    paths.filter(|path| is_segment(broker, &path.to_string_lossy())).count()
}

fn mapped_segments(broker: &Broker) -> usize {
    let maps = std::fs::read_to_string(format!("/proc/{}/maps", broker.pid())).unwrap();
    maps.lines().filter(|line| is_segment(broker, line)).count()
}

/// What the process has read with system calls, from the disk or from the page cache.
fn bytes_read(broker: &Broker) -> u64 {
    let counters = std::fs::read_to_string(format!("/proc/{}/io", broker.pid())).unwrap();
    counters.lines().find_map(|line| line.strip_prefix("rchar: ")).unwrap().parse().unwrap()
}

#[test]
fn a_broker_runs_and_reopens_more_segments_than_it_has_descriptors() {
    // This limit allows 144 replicas, 17 of them internal. The file cache has 100 descriptors of its own, and 32 may be closing.
    let limit = Cli::offline().with_ulimit("-n 800");
    let partitions = 120;
    let rolls = 7;
    let logs = partitions + 17;
    let open_max = 144 + 100 + 32;
    let mut broker = Fixture::new().launcher(limit).topic(format!("t -p {partitions}")).broker();
    roll(&broker, partitions, rolls);
    assert!(open_segments(&broker) <= open_max, "{} after the rolls", open_segments(&broker));
    broker.kill().unwrap();
    broker.restart().unwrap();
    assert_eq!(broker.ok("consume t -e").lines().count(), partitions * rolls);
    assert!(open_segments(&broker) <= open_max, "{} after a replay", open_segments(&broker));
    wait::until("only the active segments are open and mapped", || {
        wait::equal((open_segments(&broker), mapped_segments(&broker)), (logs, logs))
    });
    assert!(!broker.log().contains("ran out of file descriptors"));
}

#[test]
fn a_log_with_more_segments_than_descriptors_opens() {
    let mut broker = Fixture::new().topic("t -c segment.bytes=1MiB").broker();
    // No two of these records fit into one segment.
    broker.input(format!("{}\n", "x".repeat(530_000)).repeat(130)).ok("produce t");
    assert!(files(broker.data(), "idx").len() > 128);
    broker.kill().unwrap();
    let limit = Cli::offline().with_ulimit("-n 128");
    let reopened = Broker::start_through(&limit, broker.data(), &["shards=1"]).unwrap();
    let expected: String = (0..130).map(|offset| format!("{offset}\n")).collect();
    assert_eq!(reopened.ok(["consume", "t", "-e", "-f", "%o\\n"]), expected);
}

#[test]
fn a_roll_without_a_free_descriptor_does_not_end_the_broker() {
    let broker = Fixture::new().topic("t -c segment.bytes=1MiB").broker();
    let record = |number: usize| format!("{number:0>50000}\n");
    let producer = broker.spawn(["produce", "t", "--print", "%o\\n"]);
    let mut input = producer.stdin();
    input.write_all(record(0).as_bytes()).unwrap();
    wait::until("the producer is connected", || wait::equal(producer.stdout(), "0\n"));

    let pid = Pid::from_raw(broker.pid().cast_signed());
    let maximum = getrlimit(Resource::Nofile).maximum;
    let before = prlimit(pid, Resource::Nofile, Rlimit { current: Some(3), maximum }).unwrap();
    // The producer may give up before it has read everything.
    let writer =
        std::thread::spawn(move || (1..60).try_for_each(|at| input.write_all(record(at).as_bytes())));
    wait::until("the broker reports the cause", || {
        assert!(broker.is_running(), "{}", broker.log());
        wait::contains(broker.log(), "ran out of file descriptors")
    });
    assert!(producer.stdout().lines().count() < 60, "the records do not fit into one segment");
    prlimit(pid, Resource::Nofile, before).unwrap();

    let _ = writer.join().unwrap();
    let acknowledged = producer.finish().stdout.lines().count();
    let more: String = (60..90).map(record).collect();
    wait::until("the partition accepts records", || Ok(broker.input(&more).run("produce t").success()?));
    let stored = broker.ok("consume t -e");
    assert!(
        stored.starts_with(&(0..acknowledged).map(record).collect::<String>()) && stored.ends_with(&more)
    );
}

#[test]
fn a_start_after_a_crash_reads_only_the_newest_frames() {
    // Each of 32 shards leaves at most 16 MiB without an index file.
    let mut broker =
        Fixture::new().settings(&["shards=32", "scrub.bytes_per_second=1MiB"]).topic("t").broker();
    assert!(broker.stop().unwrap().success());
    broker.restart().unwrap();
    let after_stop = bytes_read(&broker);
    // 114 MiB, all in the active segment.
    broker.input(format!("{}\n", "x".repeat(100_000)).repeat(1200)).ok("produce t");
    wait::until("there is an index file", || {
        let mut indexes = files(broker.data(), "idx").into_iter();
        Ok(indexes.find(|index| index.metadata().is_ok_and(|it| it.len() > 2000)).ok_or("none")?)
    });
    wait::until("a start reads little more than after a graceful shutdown", || {
        // The index file and the stored commit index may be a second behind, and a faster attempt would never let them catch up.
        wait::pause(Duration::from_secs(2));
        assert_eq!(broker.ok("consume t -e -f x").len(), 1200);
        broker.kill()?;
        broker.restart()?;
        wait::that(bytes_read(&broker), |after_crash| *after_crash < after_stop + 32 * MIB)
    });
    assert_eq!(broker.ok("consume t -e -f x").len(), 1200);
}
