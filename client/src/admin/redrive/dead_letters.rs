//! Lists the dead letters of a queue that have not been redriven.

use caudal_proto::batch::{self, INFLATE_BYTES_MAX};
use caudal_proto::redrive::{LETTER_PREFIX, PROGRESS_ANNOTATION, Progress};

use crate::admin::Admin;
use crate::concurrency::concurrently;
use crate::config::DEAD_LETTERS_FETCH_BYTES;
use crate::error::{Error, ErrorKind};
use crate::offsets::topic_metadata;
use crate::record::{Header, Record};

/// The first reads of this many partitions are concurrent. They are small, because the limit may make them unnecessary.
const PARTITIONS_AHEAD: i32 = 32;
const FIRST_READ_BYTES: u32 = 64 * 1024;

/// A record that a queue has moved to its dead letter topic. The other fields come from its `__dlq.errors.*` headers.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct DeadLetter {
    /// The record in the dead letter topic, with the original key, value and headers.
    pub record: Record,
    /// The topic of the original.
    pub topic: String,
    /// The partition of the original.
    pub partition: i32,
    /// The offset of the original.
    pub offset: i64,
    /// How often it was delivered.
    pub delivery_count: u32,
    /// Why the queue has given up.
    pub message: String,
    /// What the last worker has passed to [`QueueMessage::reject_with`](crate::QueueMessage::reject_with) or
    /// [`release_with`](crate::QueueMessage::release_with).
    pub reason: Option<String>,
}

impl DeadLetter {
    /// `None` if the record is not a dead letter of this queue.
    fn parse(record: Record, queue: &str) -> Option<DeadLetter> {
        let text = |name| str::from_utf8(record.header(&format!("{LETTER_PREFIX}{name}"))?).ok();
        text("group").filter(|group| *group == queue)?;
        Some(DeadLetter {
            topic: text("topic")?.to_owned(),
            partition: text("partition")?.parse().ok()?,
            offset: text("offset")?.parse().ok()?,
            delivery_count: text("delivery.count").and_then(|count| count.parse().ok()).unwrap_or(0),
            message: text("message").unwrap_or_default().to_owned(),
            reason: text("reason").map(str::to_owned),
            record,
        })
    }
}

impl Admin {
    /// Up to `limit` dead letters of a queue that have not been redriven, by partition and offset.
    ///
    /// # Errors
    /// `NotFound`; `Invalid` if the queue has no dead letter topic; `Denied`; errors of reading.
    pub async fn dead_letters(&self, name: &str, limit: usize) -> Result<Vec<DeadLetter>, Error> {
        let queue = self.describe_queue(name).await?.queue;
        let without = || Error::new(ErrorKind::Invalid, format!("queue {name:?} has no dead letter topic"));
        let topic = topic_metadata(self.client(), queue.dead_letter_topic().ok_or_else(without)?).await?;
        let annotation = queue.annotations.get(PROGRESS_ANNOTATION).map_or("", String::as_str);
        let progress = Progress::parse(topic.id.to_string(), annotation);
        let (export, mut letters) = (self.export_from(&topic.name, topic.id), Vec::new());
        let damaged = |error: batch::Error| Error::new(ErrorKind::Damaged, error.to_string());
        let mut first_reads = Vec::new().into_iter();
        for partition in 0..topic.count() {
            if letters.len() >= limit {
                break;
            }
            if partition % PARTITIONS_AHEAD == 0 {
                let ahead = partition..topic.count().min(partition + PARTITIONS_AHEAD);
                let read =
                    |partition| export.read(partition, progress.first_pending(partition), FIRST_READ_BYTES);
                first_reads = concurrently(ahead.map(read)).await.into_iter();
            }

            let mut first_read = first_reads.next();
            let (mut next, mut end) = (progress.first_pending(partition), i64::MAX);
            while next < end && letters.len() < limit {
                let read = match first_read.take() {
                    Some(read) => read?,
                    None => export.read(partition, next, DEAD_LETTERS_FETCH_BYTES).await?,
                };
                // The end is that of the first read, so that new records cannot keep the call running.
                end = end.min(read.last_stable_offset);
                for bytes in &read.batches {
                    let records = batch::records(bytes, INFLATE_BYTES_MAX).map_err(damaged)?;
                    let leader_epoch = records.header().leader_epoch;
                    for record in records {
                        let batch::Record { offset, timestamp, key, value, headers } =
                            record.map_err(damaged)?;
                        if offset >= next && progress.is_pending(partition, offset) && letters.len() < limit {
                            let headers = headers.iter().map(|(key, value)| Header { key, value }).collect();
                            let (topic, timestamp_ms) = (topic.name.clone(), timestamp);
                            let record = Record {
                                topic,
                                partition,
                                offset,
                                leader_epoch,
                                timestamp_ms,
                                key,
                                value,
                                headers,
                            };
                            letters.extend(DeadLetter::parse(record, name));
                        }
                    }
                }
                let until = read.next_offset.max(read.log_start);
                if until <= next && next < end {
                    return Err(Error::new(ErrorKind::Busy, "the leader returned no records: try again"));
                }
                next = until.max(next);
            }
        }
        Ok(letters)
    }
}
