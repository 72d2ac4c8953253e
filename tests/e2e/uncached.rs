//! No shard waits for the disk when the newest records of a partition have left the page cache.

use std::fs::{self, File};
use std::time::Duration;

use caudal_broker::log::limits::FRESH_TAIL_MS;
use caudal_harness::{Fixture, wait};
use caudal_proto::v1::list_offsets_item::At;
use caudal_test_features::directory_on_disk;
use caudal_tests::api::Stage;
use caudal_tests::disk::holding;
use caudal_tests::http::{get, scrape};
use caudal_tests::kafka::client::Client;
use caudal_tests::{console, kinesis, pubsub};
use rustix::fs::{Advice, fadvise};

const PARTITIONS: i32 = 4;
const VALUE_BYTES: usize = 300_000;

/// Each has a topic of this name.
const READERS: [&str; 6] = ["kafka", "fetch", "stream", "http", "offset", "time"];

async fn fill(stage: &Stage, topic: &str) {
    stage.api.create(topic, PARTITIONS, &[]).await;
    let value = format!("of-{topic}-{}", "x".repeat(VALUE_BYTES));
    for partition in 0..PARTITIONS {
        stage.api.send_values(topic, partition, &[&value]).await;
    }
}

async fn read(stage: &Stage, reader: &str, topic: &str) {
    if reader == "stream" {
        assert_eq!(stage.ok(format!("consume {topic} -e")).lines().count(), PARTITIONS as usize);
        return;
    }
    for partition in 0..PARTITIONS {
        match reader {
            "kafka" => {
                let result = Client::connect(stage).await.fetch(topic, partition, 0, 0).await;
                assert!(result.records.0[0].len() > VALUE_BYTES);
            }
            "fetch" => assert_eq!(stage.api.read_all(topic, partition).await.len(), 1),
            "http" => {
                let path = format!("/v1/topics/{topic}/records?partition={partition}&offset=0");
                assert!(get(stage.address(), &path).1.len() > VALUE_BYTES);
            }
            "offset" => assert_eq!(stage.api.list_offset(topic, partition, At::Offset(0)).await.0, 0),
            _ => assert_eq!(stage.api.list_offset(topic, partition, At::TimestampMs(1)).await.0, 0),
        }
    }
}

/// The bytes that the shards and all threads have read from the disk.
fn disk_reads(stage: &Stage) -> (usize, usize) {
    let read_bytes = |directory: &std::path::Path| {
        let io = fs::read_to_string(directory.join("io")).unwrap();
        io.lines().find_map(|line| line.strip_prefix("read_bytes: ")?.parse::<usize>().ok()).unwrap()
    };
    let process = std::path::PathBuf::from(format!("/proc/{}", stage.pid()));
    let threads = fs::read_dir(process.join("task")).unwrap().flatten().map(|thread| thread.path());
    let shards = threads.filter(|thread| {
        fs::read_to_string(thread.join("comm")).is_ok_and(|name| name.starts_with("shard-"))
    });
    (shards.map(|shard| read_bytes(&shard)).sum(), read_bytes(&process))
}

/// Evicts the files with this text from the page cache.
fn evict(stage: &Stage, text: &str) {
    for (path, _) in holding(stage.data(), text) {
        let file = File::open(path).unwrap();
        file.sync_all().unwrap();
        fadvise(&file, 0, None, Advice::DontNeed).unwrap();
    }
}

async fn assert_other_threads_load(stage: &Stage, reader: &str, read: impl Future<Output = ()>) {
    let before = disk_reads(stage);
    read.await;
    let after = disk_reads(stage);
    let by_shards = after.0 - before.0;
    let by_all = after.1 - before.1;
    assert!(
        by_all > 0 && by_shards <= by_all / 8,
        "{reader}: shards have read {by_shards} of {by_all} bytes"
    );
}

fn charged_bytes(stage: &Stage) -> f64 {
    let mut metrics = scrape(stage);
    metrics.retain(|series, _| series.starts_with("caudal_disk_background_bytes_total"));
    metrics.values().sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn other_threads_load_evicted_tails_and_only_those_are_charged() {
    let stage =
        Stage::of(Fixture::new().in_directory(directory_on_disk()).listener("kafka").setting("shards=2"))
            .await;
    for topic in READERS.into_iter().chain(["cached"]) {
        fill(&stage, topic).await;
    }
    wait::pause_async(Duration::from_millis(FRESH_TAIL_MS + 100)).await;

    // This also loads the broker's own code.
    for reader in READERS {
        read(&stage, reader, "cached").await;
    }
    assert_eq!(charged_bytes(&stage), 0.0);

    for reader in READERS {
        evict(&stage, &format!("of-{reader}-"));
        assert_other_threads_load(&stage, reader, read(&stage, reader, reader)).await;
    }
    // The four readers of records; lookups are not charged.
    let loaded = (4 * PARTITIONS as usize * VALUE_BYTES) as f64;
    assert!((0.9 * loaded..1.1 * loaded).contains(&charged_bytes(&stage)), "{}", charged_bytes(&stage));
}

#[tokio::test(flavor = "multi_thread")]
async fn other_threads_load_evicted_tails_for_kinesis_pubsub_queues_and_the_console() {
    let (stage, stream) = kinesis::start_with(Fixture::new().in_directory(directory_on_disk()), 1).await;
    let subscriber = pubsub::Client::to(&stage.broker);
    subscriber.create_topic(pubsub::TOPIC).await.unwrap();
    subscriber.subscribe(pubsub::subscription()).await.unwrap();
    stage.ok("topic create jobs -p 1");
    stage.ok("queue create workers --topic jobs");

    let value = |reader: &str| format!("of-{reader}-{}", "x".repeat(VALUE_BYTES));
    stream.put_texts(&[&value("kinesis")]).await;
    subscriber.send(&[&value("pubsub")]).await;
    stage.api.send_values("jobs", 0, &[&value("queue")]).await;
    fill(&stage, "console").await;
    wait::pause_async(Duration::from_millis(FRESH_TAIL_MS + 100)).await;

    for reader in ["kinesis", "pubsub", "queue", "console"] {
        evict(&stage, &format!("of-{reader}-"));
        let read = async {
            match reader {
                "kinesis" => assert_eq!(stream.read(0).await.len(), 1),
                "pubsub" => assert_eq!(subscriber.take(1).await.len(), 1),
                "queue" => assert!(stage.ok("consume --queue workers -n 1").len() > VALUE_BYTES),
                _ => console::assert_page(&stage.broker, "/topics/console", "of-console-"),
            }
        };
        assert_other_threads_load(&stage, reader, read).await;
    }
}
