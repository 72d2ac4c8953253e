//! Reads the committed batches of a topic as they are stored, for backups.

mod many;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use caudal_proto::batch::Header;
use caudal_proto::methods;
use caudal_proto::v1::{self as wire, Reason};

use super::Admin;
use super::import::look_up;
use crate::client::Client;
use crate::config::IMPORT_PATIENCE;
use crate::error::{Error, ErrorKind};
use crate::metadata::Metadata;
use crate::offsets::no_leader;
use crate::topic::TopicId;
use crate::topic_wire::malformed;
use crate::transaction::{Attempts, is_transient};

/// Reads the batches of one topic; see [`Admin::export_from`]. Cheap to clone.
#[derive(Debug, Clone)]
pub struct TopicExport {
    client: Client,
    topic: Arc<str>,
    id: TopicId,
    leaders: Arc<Mutex<Metadata>>,
}

/// Batches of a partition, and the partition's state after they were read.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ExportedBatches {
    /// Committed batches with records, in order. The first may begin before the requested offset.
    pub batches: Vec<Bytes>,
    /// The offset of the next read.
    pub next_offset: i64,
    /// The log start offset.
    pub log_start: i64,
    /// The first offset of the oldest open transaction, or else the high watermark.
    pub last_stable_offset: i64,
    /// The high watermark.
    pub high_watermark: i64,
    /// Compaction may have removed the tombstones below this offset.
    pub tombstones_to: i64,
}

impl Admin {
    /// A reader of the topic with this name and id. It does not decompress or decode records.
    pub fn export_from(&self, topic: &str, id: TopicId) -> TopicExport {
        TopicExport { client: self.client().clone(), topic: topic.into(), id, leaders: Arc::default() }
    }
}

impl TopicExport {
    /// Reads about `max_bytes` from an offset, without waiting for new records. An offset outside the log is not an error: the
    /// result has no batches, and shows the log's bounds. Leader changes are retried within the request timeout.
    ///
    /// # Errors
    /// `NotFound` if the topic has been deleted; `Damaged`; `Denied`; or the leader could not be reached.
    pub async fn read(&self, partition: i32, offset: i64, max_bytes: u32) -> Result<ExportedBatches, Error> {
        let mut attempts = Attempts::with_patience(&self.client, IMPORT_PATIENCE);
        let mut known = self.leaders().topic(&self.topic).cloned();
        loop {
            let read = async {
                let topic = match known.take() {
                    Some(topic) => topic,
                    None => look_up(&self.client, &self.leaders, &self.topic).await?,
                };
                if topic.id != self.id {
                    let message = format!("topic {:?} has been deleted and created again", self.topic);
                    return Err(Error::new(ErrorKind::NotFound, message));
                }
                let leader = self.leaders().leader(&topic, partition);
                let leader = leader.ok_or_else(|| no_leader(&self.topic, partition))?;
                let (topic, partition) = (Some(topic.reference()), Some(partition));
                let items = vec![wire::FetchItem { topic, partition, offset, ..Default::default() }];
                let request = wire::FetchRequest { items, max_bytes, ..Default::default() };
                let result = attempts.call(&leader.address, methods::FETCH, request).await?.results.pop();
                exported(result.ok_or_else(|| malformed("no result for a requested partition"))?, offset)
            };
            match read.await {
                // The leader may not know a new topic yet. If it has been deleted, the metadata says so.
                Err(error)
                    if matches!(error.reason(), Some(Reason::UnknownTopicId | Reason::UnknownPartition)) =>
                {
                    attempts.pause(error).await?;
                }
                Err(error) if is_transient(&error) => attempts.pause(error).await?,
                result => return result,
            }
        }
    }

    fn leaders(&self) -> MutexGuard<'_, Metadata> {
        self.leaders.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn exported(result: wire::FetchResult, offset: i64) -> Result<ExportedBatches, Error> {
    if let Some(error) = result.error.filter(|error| error.reason() != Reason::OffsetOutOfRange) {
        return Err(Error::refused(error));
    }
    if result.tombstones_to == i64::MAX {
        return Err(Error::new(ErrorKind::Busy, "the partition was closed during the fetch: try again"));
    }
    let (mut batches, mut next_offset) = (Vec::new(), result.next_offset.unwrap_or(offset));
    for batch in result.batches {
        let header = Header::parse(&batch).map_err(|_| malformed("a batch has an invalid header"))?;
        next_offset = next_offset.max(header.last_offset().saturating_add(1));
        if header.count > 0 {
            batches.push(batch);
        }
    }
    Ok(ExportedBatches {
        batches,
        next_offset,
        log_start: result.log_start,
        last_stable_offset: result.last_stable_offset,
        high_watermark: result.high_watermark,
        tombstones_to: result.tombstones_to,
    })
}
