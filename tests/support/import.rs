//! A topic in import mode, and batches for it.

use bytes::Bytes;
use caudal_client::administration::storage::{IMPORT_SOURCE, ImportedLog, TopicImport};
use caudal_client::{Client, Error, NewRecord, Start};
use caudal_harness::{Cluster, Fixture, wait};
use caudal_proto::batch::{self, Builder, Codec, Producer, Unpacked};

use crate::sdk;

pub const SOURCE: (&str, &str) = (IMPORT_SOURCE, "kafka:cluster:topic");

/// A batch with records at these offsets. The offset is each record's timestamp, and its value unless that is a multiple of 100,
/// which is a tombstone. All have one key.
pub fn at(offsets: &[i64], codec: Codec) -> Bytes {
    let mut builder = Builder::new();
    for offset in offsets[0]..=offsets[offsets.len() - 1] {
        let value = Some(offset.to_string()).filter(|_| offset % 100 != 0);
        builder.push(offset, Some(&[b'k'; 200]), value.as_deref().map(str::as_bytes), []).unwrap();
    }
    let producer = Producer { id: 1, epoch: 0, sequence: 0 };
    let mut whole = builder.finish_transactional(codec, producer).unwrap().to_vec();
    batch::stamp(&mut whole, offsets[0], 77);
    let kept =
        Unpacked::new(&whole.into(), 1 << 20).unwrap().retain(|record| offsets.contains(&record.offset));
    batch::without_producer(kept.unwrap().remove(0))
}

pub fn bounds(log: Result<ImportedLog, Error>) -> (i64, i64) {
    log.map(|log| (log.log_start, log.end)).unwrap()
}

/// Brokers with the topic `t`, whose one partition is in import mode.
pub struct Setup {
    pub cluster: Cluster,
    pub client: Client,
    pub import: TopicImport,
}

impl Setup {
    pub async fn start(brokers: usize, settings: &[(&str, &str)]) -> Setup {
        let cluster = Fixture::new().cluster(brokers);
        let client = sdk::connect(&cluster).await;
        let topic = client.admin().new_topic("t").if_not_exists();
        let settings = settings.iter().chain([&SOURCE]);
        settings.fold(topic, |topic, (key, value)| topic.config(*key, *value)).create().await.unwrap();
        cluster.wait_until_usable();
        let import = client.admin().import_into("t", SOURCE.1).await.unwrap();
        Setup { cluster, client, import }
    }

    /// The offsets and timestamps that a consumer gets up to `end`.
    pub async fn consume(&self, end: i64) -> Vec<(i64, i64)> {
        let mut consumer = self.client.consumer().build().await.unwrap();
        consumer.assign_until("t", 0, Start::Start, end).await.unwrap();
        let mut records = Vec::new();
        while let Some(record) = wait::done("a record", consumer.next()).await.unwrap() {
            records.push((record.offset, record.timestamp_ms));
        }
        records
    }

    pub async fn produce(&self) -> Result<i64, Error> {
        let producer = self.client.producer().build().await.unwrap();
        Ok(producer.send(NewRecord::to("t").key("k").value("new")).await?.await?.offset.unwrap())
    }
}
