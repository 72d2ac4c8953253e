//! Clusters to back up and to restore into, and the directories of their backups.

use std::ops::{Deref, DerefMut};
use std::path::PathBuf;
use std::time::Duration;

use caudal_client::{NewRecord, TransactionalProducer};
use caudal_harness::wait::{self, PATIENCE};
use caudal_harness::{Cluster, Fixture, Signal};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::sdk;

/// A cluster, with the queries that compare an original and its restored copy.
pub struct Site(pub Cluster);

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
    pub fn start() -> Site {
        Site(Fixture::new().cluster(1))
    }

    /// The warnings of a command that succeeds, one per line.
    #[track_caller]
    pub fn warnings(&self, line: &str) -> String {
        warnings_of(&self.json(line))
    }

    /// The document of a command that does its work, and exits with 4 because its run is incomplete.
    #[track_caller]
    pub fn incomplete(&self, line: &str) -> Value {
        let output = self.run((line, "--json"));
        assert_eq!(output.code, 4, "{line}: {output:?}");
        output.json()
    }

    /// The warnings of a command whose run may be incomplete. Its exit code must say whether it is.
    #[track_caller]
    pub fn warnings_or_gaps(&self, line: &str) -> String {
        let output = self.run((line, "--json"));
        assert!(matches!(output.code, 0 | 4), "{line}: {output:?}");
        let document = output.json();
        assert_eq!(document["incomplete"], output.code == 4, "{line}: {output:?}");
        warnings_of(&document)
    }

    /// The warnings of a command whose run is incomplete.
    #[track_caller]
    pub fn gaps(&self, line: &str) -> String {
        warnings_of(&self.incomplete(line))
    }

    /// The broker's time. Everything that happens afterwards has a later one.
    pub async fn now_ms(&self) -> i64 {
        let probe = sdk::connect(self).await.admin().new_queue("clock").share_group(true).validate_only(true);
        let now_ms = probe.create().await.unwrap().created_ms;
        wait::pause_async(Duration::from_millis(2)).await;
        now_ms
    }

    /// Every field of every record of a partition, except the leader epoch.
    pub fn records(&self, topic: &str, partition: usize) -> String {
        self.ok(format!(r"consume {topic} -p {partition} -e --null NULL -f %o,%d,%k=%v,%h{{%k=%v;}}\n"))
    }

    pub fn values(&self, topic: &str) -> String {
        self.ok(format!(r"consume {topic} -e --null NULL -f %o:%k=%v;"))
    }

    pub async fn transactional_producer(&self) -> TransactionalProducer {
        let builder = sdk::connect(self).await.transactional_producer("writer");
        builder.transaction_timeout(Duration::from_secs(3600)).build().await.unwrap()
    }

    /// The committed offsets of a group, by topic and partition.
    pub fn offsets(&self, group: &str) -> Vec<(String, i64, i64)> {
        let described = self.json(format!("group describe {group}"));
        let partitions = described["groups"][0]["partitions"].as_array().unwrap().iter();
        let partitions = partitions.filter(|it| !it["committed"].is_null());
        let number = |value: &Value| value.as_i64().unwrap_or_else(|| panic!("{described}"));
        let topic = |it: &Value| it["topic"].as_str().unwrap().to_owned();
        let mut offsets: Vec<_> =
            partitions.map(|it| (topic(it), number(&it["partition"]), number(&it["committed"]))).collect();
        offsets.sort();
        offsets
    }

    /// The settings, bounds and records of all topics.
    pub async fn everything(&self) -> Vec<String> {
        let (admin, mut lines) = (sdk::connect(self).await.admin(), Vec::new());
        for topic in admin.list_topics(false).await.unwrap() {
            let name = topic.name.as_str();
            let configs = admin.describe_topics(&[name]).await.unwrap().remove(0).1.unwrap().configs;
            lines.extend(configs.iter().map(|config| format!("{name} {}={}", config.key, config.value)));
            let partitions: Vec<i32> = (0..topic.partitions).collect();
            for spec in [
                caudal_client::administration::topics::OffsetSpec::Start,
                caudal_client::administration::topics::OffsetSpec::End,
            ] {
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
pub struct Directory(TempDir);

impl Directory {
    #[expect(clippy::new_without_default, reason = "it creates a directory")]
    pub fn new() -> Directory {
        Directory(tempfile::tempdir().unwrap())
    }

    pub fn path(&self) -> PathBuf {
        self.0.path().join("backup")
    }

    /// Removes the fields that release 0.3 did not write from all manifests.
    pub fn rewrite_as_release_0_3(&self) {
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
        for path in crate::compaction::files(&self.path().join("manifests"), "json") {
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

pub async fn write(producer: &mut TransactionalProducer, topic: &str, value: &str) {
    producer.begin().unwrap();
    producer.send(NewRecord::to(topic).key("k").value(value)).await.unwrap();
    producer.flush().await.unwrap();
}

/// Runs a command again and again, and kills it a little later each time, until it succeeds.
pub fn kill_until_done(site: &Site, line: &str) {
    let mut was_killed = false;
    for millis in std::iter::successors(Some(0), |millis| Some(millis + 1 + millis / 3)) {
        let process = site.spawn(line);
        wait::pause(Duration::from_millis(millis));
        let output = process.kill();
        if output.code == 0 || (output.code == 4 && output.stderr.contains("is incomplete")) {
            return;
        }
        // The last request of a killed restore may make the topics writable under the next one.
        let is_killed = output.code == 128 + Signal::KILL.as_raw();
        let is_overtaken = was_killed && output.stderr.contains("import mode");
        assert!(is_killed || is_overtaken, "{output:?}");
        was_killed |= is_killed;
        assert!(Duration::from_millis(millis) < PATIENCE, "{line} does not finish");
    }
}

fn warnings_of(document: &Value) -> String {
    let warnings = document["warnings"].as_array().unwrap();
    Vec::from_iter(warnings.iter().map(|it| it.as_str().unwrap())).join("\n")
}
