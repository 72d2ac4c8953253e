//! `caudal backup` with real processes: what is restored equals what was backed up.

mod bad_input;
mod conflicts;
mod incremental;
mod model;
mod point_in_time;
mod positions;
mod queues;
mod storage;
mod users;
mod warnings;

use std::ops::{Deref, DerefMut};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use caudal_client::{NewRecord, TransactionalProducer};
use caudal_harness::wait::{self, PATIENCE};
use caudal_harness::{Cli, Cluster, Fixture};
use caudal_tests::outcome::Outcome;
use caudal_tests::sdk;
use serde_json::{Value, json};
use tempfile::TempDir;

/// A cluster, with the queries that compare an original and its restored copy.
struct Site(Cluster);

impl Deref for Site {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.0
    }
}

impl DerefMut for Site {
    fn deref_mut(&mut self) -> &mut Cluster {
        &mut self.0
    }
}

impl Site {
    /// A single broker.
    fn start() -> Site {
        Site(Fixture::new().cluster(1))
    }

    /// The warnings of a command that succeeds, one per line.
    #[track_caller]
    fn warnings(&self, line: &str) -> String {
        let warnings = self.json(line)["warnings"].take();
        Vec::from_iter(warnings.as_array().unwrap().iter().map(|it| it.as_str().unwrap())).join("\n")
    }

    /// The broker's time. Everything that happens afterwards has a later one.
    async fn now_ms(&self) -> i64 {
        let probe = sdk::connect(self).await.admin().new_queue("clock").share_group(true).validate_only(true);
        let now_ms = probe.create().await.unwrap().created_ms;
        wait::pause_async(Duration::from_millis(2)).await;
        now_ms
    }

    /// Every field of every record of a partition, except the leader epoch.
    fn records(&self, topic: &str, partition: usize) -> String {
        self.ok(format!(r"consume {topic} -p {partition} -e --null NULL -f %o,%d,%k=%v,%h{{%k=%v;}}\n"))
    }

    fn values(&self, topic: &str) -> String {
        self.ok(format!(r"consume {topic} -e --null NULL -f %o:%k=%v;"))
    }

    async fn transactional_producer(&self) -> TransactionalProducer {
        let builder = sdk::connect(self).await.transactional_producer("writer");
        builder.transaction_timeout(Duration::from_secs(3600)).build().await.unwrap()
    }

    /// The committed offsets of a group, by topic and partition.
    fn offsets(&self, group: &str) -> Vec<(String, i64, i64)> {
        let described = self.json(format!("group describe {group}"));
        let partitions = described["groups"][0]["partitions"].as_array().unwrap().iter();
        let number = |value: &Value| value.as_i64().unwrap_or_else(|| panic!("{described}"));
        let topic = |it: &Value| it["topic"].as_str().unwrap().to_owned();
        let mut offsets: Vec<_> =
            partitions.map(|it| (topic(it), number(&it["partition"]), number(&it["committed"]))).collect();
        offsets.sort();
        offsets
    }

    /// The settings, bounds and records of all topics.
    async fn everything(&self) -> Vec<String> {
        let (admin, mut lines) = (sdk::connect(self).await.admin(), Vec::new());
        for topic in admin.list_topics(false).await.unwrap() {
            let name = topic.name.as_str();
            let configs = admin.describe_topics(&[name]).await.unwrap().remove(0).1.unwrap().configs;
            lines.extend(configs.iter().map(|config| format!("{name} {}={}", config.key, config.value)));
            let partitions: Vec<i32> = (0..topic.partitions).collect();
            for spec in [caudal_client::OffsetSpec::Start, caudal_client::OffsetSpec::End] {
                let listed = admin.list_offsets(name, &partitions, spec).await.unwrap();
                lines.extend(
                    listed.into_iter().map(|(_, it)| format!("{name} {spec:?} {:?}", it.unwrap().offset)),
                );
            }
            for partition in 0..partitions.len() {
                lines.extend(
                    self.records(name, partition).lines().map(|line| format!("{name}/{partition} {line}")),
                );
            }
        }
        lines
    }
}

/// A place for a backup. It prints as its path.
struct Directory(TempDir);

impl Directory {
    fn new() -> Directory {
        Directory(tempfile::tempdir().unwrap())
    }

    fn path(&self) -> PathBuf {
        self.0.path().join("backup")
    }

    /// Removes the fields that release 0.3 did not write from all manifests.
    fn rewrite_as_release_0_3(&self) {
        fn strip(value: &mut Value) {
            let added = [
                "all_topics",
                "positions",
                "warnings",
                "high_watermarks",
                "log_starts",
                "committed_ms",
                "push_url_omitted",
            ];
            if let Some(object) = value.as_object_mut() {
                object.retain(|key, _| !added.contains(&key.as_str()));
                object.values_mut().for_each(strip);
            }
            value.as_array_mut().into_iter().flatten().for_each(strip);
        }
        for path in caudal_tests::compaction::files(&self.path().join("manifests"), "json") {
            let text = std::fs::read_to_string(&path).unwrap();
            let mut manifest = serde_json::from_str(text.lines().nth(1).unwrap()).unwrap();
            strip(&mut manifest);
            let body = format!("{manifest}\n");
            let seal = json!({"format": 1, "crc32c": caudal_proto::checksum::crc32c(body.as_bytes())});
            std::fs::write(path, format!("{seal}\n{body}")).unwrap();
        }
    }
}

impl std::fmt::Display for Directory {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.path().display().fmt(f)
    }
}

async fn write(producer: &mut TransactionalProducer, topic: &str, value: &str) {
    producer.begin().unwrap();
    producer.send(NewRecord::to(topic).key("k").value(value)).await.unwrap();
    producer.flush().await.unwrap();
}

/// Takes three backups while records are produced and consumed. Returns when the load has stopped.
fn back_up_under_load(site: &Site, backup: &Directory, lines: &str) {
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for (line, stdin) in
            [("produce orders -z zstd -H h=1", lines), ("consume orders -g billing -n 50 -e", "")]
        {
            let stop = &stop;
            scope.spawn(move || {
                for _ in (0..200).take_while(|_| !stop.load(Ordering::Relaxed)) {
                    site.input(stdin).ok(line);
                }
            });
        }
        let runs = [(); 3].map(|()| site.run(format!("backup create {backup}")));
        stop.store(true, Ordering::Relaxed);
        assert!(runs.iter().all(|run| run.code == 0), "{runs:?}");
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_is_backed_up_under_load_destroyed_and_restored_into_a_smaller_one() {
    let (mut source, backup) = (Site(Fixture::new().cluster(3)), Directory::new());
    source.ok("topic create orders -p 3 -c min.insync.replicas=1 -c max.message.bytes=500000");
    source.ok("topic create payments -c message.timestamp.type=LogAppendTime -c durability=memory");
    source.ok("topic create empty -p 2");
    let lines: String = (0..100).map(|number| format!("order-{number}\n")).collect();
    for partition in 0..3 {
        source.input(&lines).ok(format!("produce orders -p {partition} -k key"));
    }
    source.input("empty=\n").ok(r"produce orders -p 0 -f %k=%v\n");
    source.input("null=\n").ok(r"produce orders -p 0 -f %k=%v\n --tombstone");
    source.ok("topic trim orders -p 1 --before-offset 42 --yes");
    source.ok("group seek billing --topic orders --to start --execute");
    let mut producer = source.transactional_producer().await;
    write(&mut producer, "payments", "committed").await;
    producer.commit().await.unwrap();
    write(&mut producer, "payments", "aborted").await;
    producer.abort().await.unwrap();

    back_up_under_load(&source, &backup, &lines);
    source.input("last\n").ok("produce payments -k k");
    source.brokers[0].kill().unwrap();
    source.ok(format!("backup create {backup}"));
    assert_eq!(source.json(format!("backup create {backup}"))["copied_records"], 0);
    let (everything, offsets) = (source.everything().await, source.offsets("billing"));
    let orders = [0, 1, 2].map(|partition| source.records("orders", partition));
    drop(source);

    let target = Site(Fixture::new().setting("topic.retention.ms=60000").cluster(1));
    assert_eq!(target.json(format!("backup verify {backup}"))["runs"], 5);
    target.ok(format!("backup restore {backup} --dry-run"));
    assert_eq!(target.everything().await, [""; 0]);
    target.ok(format!("backup restore {backup}"));
    assert_eq!(target.everything().await, everything);
    assert_eq!(target.offsets("billing"), offsets);
    assert!(!target.values("payments").contains("aborted"));
    assert_eq!(target.input("new\n").ok("produce empty -p 0 --print %o"), "0");

    target.ok(format!("backup restore {backup} --run 2 --topic orders --as early"));
    for (partition, all) in orders.iter().enumerate() {
        let early = target.records("early", partition);
        assert!(!early.is_empty() && all.starts_with(&early), "partition {partition}");
    }
}

#[test]
fn a_topic_is_restored_up_to_a_time_with_the_offsets_and_log_start_of_the_run_before() {
    let (site, backup) = (Site::start(), Directory::new());
    site.ok("topic create t -c message.timestamp.after.max.ms=9223372036854775807");
    site.input("a\nb\n").ok("produce t");
    site.ok("group seek g --topic t --to 1 --execute");
    let until = site.json(format!("backup create {backup}"))["time_ms"].as_i64().unwrap();
    // One batch, which is cut in the middle.
    site.input(format!("{until},c\n{},d\n{until},e\n", until + 1)).ok(r"produce t -f %d,%v\n");
    site.ok("group seek g --topic t --to end --execute");
    site.ok("group seek later --topic t --to end --execute");
    site.ok("topic trim t --before-offset 2 --yes");
    site.ok(format!("backup create {backup}"));
    site.ok("topic delete t --yes");
    site.ok(format!("backup create {backup}"));

    site.run(format!("backup restore {backup} --topic t")).assert_fails(1, "pass --run 2");
    let restored =
        site.json(format!("backup restore {backup} --topic t --run 2 --until {until} --skip-offsets 100"));
    assert_eq!((&restored["restored_records"], &restored["warnings"]), (&json!(3), &json!([])));
    site.input("new\n").ok("produce t");
    assert_eq!(site.values("t"), "0:NULL=a;1:NULL=b;2:NULL=c;105:NULL=new;");
    assert_eq!([site.offsets("g")[0].2, site.offsets("later")[0].2], [1, 3]);
}
