//! A broker with a remote store, and topics whose records leave its disk at once.

use std::ops::{Deref, Range};
use std::path::{Path, PathBuf};

use caudal_harness::{Broker, wait};
use caudal_kafka::messages::list_offsets;
use caudal_proto::batch::{Builder, Codec};

use crate::api::Stage;
use crate::batches::WHEN;
use crate::kafka::client::Client;

/// The settings of a topic that keeps no uploaded record on disk.
pub const COLD: &[(&str, &str)] = &[("remote.storage.enable", "true"), ("local.retention.ms", "1")];

pub struct Tiered {
    pub stage: Stage,
    pub store: PathBuf,
    pub scratch: tempfile::TempDir,
}

impl Deref for Tiered {
    type Target = Broker;

    fn deref(&self) -> &Broker {
        &self.stage.broker
    }
}

impl Tiered {
    pub async fn start(settings: &[&str]) -> Tiered {
        let scratch = tempfile::tempdir().unwrap();
        let store = scratch.path().join("store");
        std::fs::create_dir(&store).unwrap();
        let url = format!("remote.url={}", store.display());
        let stage = Stage::with(
            &[&[url.as_str(), "remote.upload_interval=100ms", crate::kafka::LISTEN], settings].concat(),
        )
        .await;
        Tiered { stage, store, scratch }
    }

    /// Writes one batch to partition 0. Record `n` has the value `value-n` and the timestamp `WHEN + n`.
    pub async fn write(&self, topic: &str, numbers: Range<i64>) {
        let mut builder = Builder::new();
        for number in numbers {
            builder.push(WHEN + number, None, Some(format!("value-{number}").as_bytes()), []).unwrap();
        }
        self.stage.api.send_batch(topic, 0, builder.finish(Codec::None, None).unwrap()).await.unwrap();
    }

    /// Writes a batch, and waits until it is only in the store.
    pub async fn write_cold(&self, topic: &str, numbers: Range<i64>) {
        self.write(topic, numbers).await;
        until_cold(&self.stage.broker, topic, 0).await;
    }

    /// The object that contains a text.
    pub fn object_with(&self, text: &str) -> PathBuf {
        let contains =
            |path: &PathBuf| String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).contains(text);
        files(&self.store.join("topics")).into_iter().find(contains).unwrap()
    }
}

/// The files at any depth below a directory.
pub fn files(directory: &Path) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

/// Kafka's `ListOffsets` for one partition.
pub async fn offset_at(
    broker: &Broker,
    topic: &str,
    partition_index: i32,
    timestamp: i64,
) -> list_offsets::PartitionResult {
    let partitions = vec![list_offsets::Partition { partition_index, timestamp, ..Default::default() }];
    let topics = vec![list_offsets::Topic { name: topic.into(), partitions }];
    let request = list_offsets::Request { replica_id: -1, topics, ..Default::default() };
    Client::connect(broker).await.ask(11, &request).await.topics.remove(0).partitions.remove(0)
}

/// Waits until a partition's leader has no record on disk.
pub async fn until_cold(leader: &Broker, topic: &str, partition: i32) {
    wait::until_async("the local segments are deleted", async || {
        let local_start = offset_at(leader, topic, partition, -4).await.offset;
        let end = offset_at(leader, topic, partition, -1).await.offset;
        wait::that((local_start, end), |_| local_start > 0 && local_start == end)
    })
    .await;
}

/// What `caudal consume` prints for these records.
pub fn lines(numbers: Range<i64>) -> String {
    numbers.map(|number| format!("value-{number}\n")).collect()
}
