//! Reads by key: the latest record of a key, its history, and a table of the latest values.

mod reader;
#[cfg(feature = "schemas")]
mod table;

use std::sync::Arc;

use bytes::Bytes;
use caudal_proto::{methods, v1};

pub use self::reader::{ReadBatch, TopicReader, TopicReaderBuilder};
#[cfg(feature = "schemas")]
pub use self::table::Table;
use crate::client::Client;
use crate::error::{Error, ErrorKind};
use crate::record::{Header, Record};
use crate::topic_wire::malformed;

/// A record with its version.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct VersionedRecord {
    /// The record.
    pub record: Record,
    /// No other record has it, even in a deleted topic of the same name. It is opaque: compare it only for equality.
    pub version: String,
}

impl VersionedRecord {
    fn new(topic: &Arc<str>, stored: v1::StoredRecord) -> VersionedRecord {
        let contents = stored.record.unwrap_or_default();
        let header = |header: v1::RecordHeader| Header { key: header.key.into(), value: header.value };
        let record = Record {
            topic: Arc::clone(topic),
            partition: stored.partition,
            offset: stored.offset,
            leader_epoch: stored.leader_epoch,
            timestamp_ms: contents.timestamp_ms.unwrap_or(-1),
            key: contents.key,
            value: contents.value,
            headers: contents.headers.into_iter().map(header).collect(),
        };
        VersionedRecord { record, version: stored.version }
    }
}

impl Client {
    /// The latest committed record of a key; `None` if the key has no record, or if its latest one is a tombstone. It sees
    /// every write that was committed before the call.
    ///
    /// Unless the topic has `key.index=true`, the brokers scan it, so the time grows with its size.
    ///
    /// ```no_run
    /// # async fn run(client: caudal_client::Client) -> Result<(), caudal_client::Error> {
    /// if let Some(latest) = client.get("positions", "car-42").await? {
    ///     println!("{:?} in version {}", latest.record.value, latest.version);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`ErrorKind::NotFound`] if the topic does not exist; `Invalid` with [`Reason::ScanLimit`](crate::Reason::ScanLimit) if it
    /// is too large to scan; `Damaged` if the result depends on damaged offsets; `Denied`; or a partition is unavailable.
    pub async fn get(&self, topic: &str, key: impl AsRef<[u8]>) -> Result<Option<VersionedRecord>, Error> {
        Ok(self.get_many(topic, &[key]).await?.pop().flatten())
    }

    /// Like [`Client::get`], for 1 to 1,000 keys, which share one scan. The results are in the order of the keys.
    ///
    /// # Errors
    /// See [`Client::get`].
    pub async fn get_many(
        &self,
        topic: &str,
        keys: &[impl AsRef<[u8]>],
    ) -> Result<Vec<Option<VersionedRecord>>, Error> {
        let request = v1::GetRequest {
            topic: topic.to_owned(),
            keys: keys.iter().map(|key| Bytes::copy_from_slice(key.as_ref())).collect(),
            max_scan_bytes: 0,
        };
        let response = self.call(methods::GET, request).await.map_err(|error| match error.kind() {
            ErrorKind::TimedOut => {
                error.followed_by("a large topic needs key.index=true, or a longer timeout")
            }
            _ => error,
        })?;
        if response.results.len() != keys.len() {
            return Err(malformed("the number of results differs from the number of keys"));
        }

        let topic = Arc::from(topic);
        let latest = |result: v1::GetResult| result.latest.map(|stored| VersionedRecord::new(&topic, stored));
        Ok(response.results.into_iter().map(latest).collect())
    }

    /// Builds a reader of one key's records, including its tombstones: set what differs from the defaults, then call `build`.
    ///
    /// ```no_run
    /// # async fn run(client: caudal_client::Client) -> Result<(), caudal_client::Error> {
    /// let mut history = client.history("bookings", "b-17").newest_first().max_records(10).build();
    /// while let Some(change) = history.next().await? {
    ///     println!("{:?}", change.record.value);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn history(&self, topic: &str, key: impl AsRef<[u8]>) -> TopicReaderBuilder {
        TopicReaderBuilder::new(self.clone(), topic, Some(Bytes::copy_from_slice(key.as_ref())))
    }

    /// Like [`Client::history`], for all records of a topic. Unlike a consumer, it reports when it has caught up.
    pub fn topic_reader(&self, topic: &str) -> TopicReaderBuilder {
        TopicReaderBuilder::new(self.clone(), topic, None)
    }
}
