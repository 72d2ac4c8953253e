//! The import into one partition.
//!
//! An append can be sent before earlier ones are complete, with the end that they will reach as its condition. If they do not
//! reach it, the request has no effect, and is repeated in its turn.

use std::time::Duration;

use bytes::Bytes;
use caudal_client::administration::storage::ImportedLog;
use caudal_client::config::BATCH_BYTES_MAX;
use caudal_proto::batch::INFLATE_BYTES_MAX;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::Error;
use super::prepare::{Limits, Prepared, Rejection, prepare};
use super::writer::TopicWriter;
use crate::tasks::joined;

const LIMITS: Limits = Limits { stored: BATCH_BYTES_MAX, decompressed: INFLATE_BYTES_MAX };

/// A request has at most these bytes, or one batch.
const REQUEST_BYTES_MAX: usize = 8 * 1024 * 1024;
const REQUEST_BATCHES_MAX: usize = 10_000;

/// Appends overlap only while they take less than this. Otherwise they would share a slow link until all of them time out.
const QUICK_APPEND: Duration = Duration::from_secs(2);

/// The outcome of the first request of an append.
#[derive(Debug)]
struct Response {
    log: Result<ImportedLog, caudal_client::Error>,
    was_quick: bool,
}

/// An append whose first request has been sent. Dropping it cancels the request.
#[derive(Debug)]
pub struct Append {
    batches: Vec<Prepared>,
    /// Empty if there are no batches, or the response has arrived.
    request: JoinSet<Response>,
    response: Option<Response>,
}

impl Append {
    /// Waits for the response to the first request. This is safe to cancel.
    pub async fn wait_for_response(&mut self) {
        if let Some(response) = self.request.join_next().await {
            self.response = Some(joined(response));
        }
    }
}

/// Imports into one partition. Each call returns when its effect is committed.
#[derive(Debug)]
pub struct Importer {
    writer: TopicWriter,
    partition: i32,
    log: ImportedLog,
    /// The end after the appends that have begun.
    sent_end: i64,
    was_quick: bool,
}

impl Importer {
    pub(super) async fn open(writer: TopicWriter, partition: i32) -> Result<Importer, Error> {
        let log = writer.import.bounds(partition).await?;
        Ok(Importer { writer, partition, log, sent_end: 0, was_quick: false })
    }

    /// The partition.
    pub fn partition(&self) -> i32 {
        self.partition
    }

    /// The log start offset.
    pub fn start(&self) -> i64 {
        self.log.log_start
    }

    /// The next offset. Everything before it has been imported.
    pub fn end(&self) -> i64 {
        self.log.end
    }

    /// Appends the records of `batches` from [`Importer::end`] on, and returns how many of them are now in the log.
    ///
    /// The batches are committed ones, in offset order, and the source has no other records between the end and them.
    ///
    /// # Errors
    /// [`Error::Batch`] or [`Error::RecordTooLarge`], before anything is appended; [`Error::Client`]; [`Error::Rewound`].
    pub async fn append(&mut self, batches: Vec<Bytes>) -> Result<u64, Error> {
        // An earlier call may have failed or been cancelled.
        self.sent_end = self.end();
        let append = self.begin_append(batches)?;
        self.finish_append(append).await
    }

    /// The end after all appends that have begun.
    pub fn expected_end(&self) -> i64 {
        self.sent_end.max(self.end())
    }

    /// Whether it is worth beginning an append before earlier ones are finished.
    pub fn may_overlap(&self) -> bool {
        self.was_quick
    }

    /// Sends the records of `batches` from [`Importer::expected_end`] on. Appends must be finished in the order in which they
    /// began, and before any other call except a trim within the finished ones. After an error the importer must be dropped.
    ///
    /// # Errors
    /// [`Error::Batch`] or [`Error::RecordTooLarge`], before anything is sent.
    pub fn begin_append(&mut self, batches: Vec<Bytes>) -> Result<Append, Error> {
        let expected_end = self.expected_end();
        let batches = self.prepare(batches, expected_end)?;
        let mut task = JoinSet::new();
        if let Some(last) = batches.last() {
            self.sent_end = last.header.last_offset().saturating_add(1);
            task.spawn(send(self.writer.clone(), self.partition, expected_end, request(&batches)));
        }
        Ok(Append { batches, request: task, response: None })
    }

    /// Waits until the records of an append are in the log, sends again what is missing, and returns their number.
    ///
    /// # Errors
    /// [`Error::Client`], [`Error::Rewound`].
    pub async fn finish_append(&mut self, mut append: Append) -> Result<u64, Error> {
        append.wait_for_response().await;
        if let Some(Response { log, was_quick }) = append.response {
            self.was_quick = was_quick;
            let log = log?;
            // A request that overtook an earlier one reports an earlier end. If records were lost, its repetition shows that.
            if log.end > self.end() {
                self.log = log;
            }
        }
        let mut pending = append.batches;
        let records = pending.iter().map(|batch| u64::from(batch.header.count.unsigned_abs())).sum();
        loop {
            pending.drain(..pending.partition_point(|batch| batch.header.last_offset() < self.end()));
            // Another importer has cut the same records into other batches.
            if pending.first().is_some_and(|batch| batch.header.base_offset < self.end()) {
                pending = self.prepare(pending.into_iter().map(|batch| batch.bytes), self.end())?;
            }
            if pending.is_empty() {
                return Ok(records);
            }
            let log = self.writer.append(self.partition, self.end(), &request(&pending)).await?;
            self.update(log)?;
        }
    }

    /// Moves the end to `offset`, because the source has no records before it that are not imported.
    ///
    /// # Errors
    /// [`Error::Client`], [`Error::Rewound`].
    pub async fn advance_to(&mut self, offset: i64) -> Result<(), Error> {
        while self.end() < offset {
            let log = self.writer.import.advance(self.partition, self.end(), offset).await?;
            self.update(log)?;
        }
        Ok(())
    }

    /// Moves the log start to `offset`, and the end too if it is lower.
    ///
    /// # Errors
    /// [`Error::Client`], [`Error::Rewound`].
    pub async fn trim_to(&mut self, offset: i64) -> Result<(), Error> {
        while self.start() < offset {
            let log = self.writer.import.trim(self.partition, self.end(), offset).await?;
            self.update(log)?;
        }
        Ok(())
    }

    /// If the log has become shorter, continuing would store the lost records as a gap.
    fn update(&mut self, log: ImportedLog) -> Result<(), Error> {
        let before = std::mem::replace(&mut self.log, log);
        if log.end < before.end {
            return Err(Error::Rewound {
                topic: self.writer.topic.to_string(),
                partition: self.partition,
                end: log.end,
            });
        }
        Ok(())
    }

    fn prepare(&self, batches: impl IntoIterator<Item = Bytes>, from: i64) -> Result<Vec<Prepared>, Error> {
        prepare(batches, from, LIMITS).map_err(|rejection| {
            let (topic, partition) = (self.writer.topic.to_string(), self.partition);
            match rejection {
                Rejection::Invalid { offset, cause } => Error::Batch { topic, partition, offset, cause },
                Rejection::RecordTooLarge { offset, bytes } => {
                    Error::RecordTooLarge { topic, partition, offset, bytes }
                }
            }
        })
    }
}

async fn send(writer: TopicWriter, partition: i32, expected_end: i64, batches: Vec<Bytes>) -> Response {
    let mut request = std::pin::pin!(writer.append(partition, expected_end, &batches));
    match timeout(QUICK_APPEND, &mut request).await {
        Ok(log) => Response { log, was_quick: true },
        Err(_) => Response { log: request.await, was_quick: false },
    }
}

/// The first batches that fit into a request.
fn request(pending: &[Prepared]) -> Vec<Bytes> {
    let mut total = 0;
    let fitting = pending.iter().take(REQUEST_BATCHES_MAX).take_while(|batch| {
        let is_first = total == 0;
        total += batch.bytes.len();
        is_first || total <= REQUEST_BYTES_MAX
    });
    fitting.map(|batch| batch.bytes.clone()).collect()
}
