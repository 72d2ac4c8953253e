//! The import into one partition.

use bytes::Bytes;
use caudal_client::config::BATCH_BYTES_MAX;
use caudal_client::{ImportedLog, TopicImport};
use caudal_proto::batch::INFLATE_BYTES_MAX;

use super::Error;
use super::prepare::{Limits, Prepared, Rejection, prepare};

const LIMITS: Limits = Limits { stored: BATCH_BYTES_MAX, decompressed: INFLATE_BYTES_MAX };

/// A request has at most these bytes, or one batch.
const REQUEST_BYTES_MAX: usize = 8 * 1024 * 1024;
const REQUEST_BATCHES_MAX: usize = 10_000;

/// Imports into one partition. Each call returns when its effect is committed.
#[derive(Debug)]
pub struct Importer {
    import: TopicImport,
    topic: String,
    partition: i32,
    log: ImportedLog,
}

impl Importer {
    pub(super) async fn open(import: TopicImport, topic: String, partition: i32) -> Result<Importer, Error> {
        let log = import.bounds(partition).await?;
        Ok(Importer { import, topic, partition, log })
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
        let mut pending = self.prepare(batches)?;
        let records = pending.iter().map(|batch| u64::from(batch.header.count.unsigned_abs())).sum();
        while !pending.is_empty() {
            let log = self.import.append(self.partition, self.end(), &request(&pending)).await?;
            self.update(log)?;
            pending.drain(..pending.partition_point(|batch| batch.header.last_offset() < self.end()));
            // Another importer has cut the same records into other batches.
            if pending.first().is_some_and(|batch| batch.header.base_offset < self.end()) {
                pending = self.prepare(pending.into_iter().map(|batch| batch.bytes))?;
            }
        }
        Ok(records)
    }

    /// Moves the end to `offset`, because the source has no records before it that are not imported.
    ///
    /// # Errors
    /// [`Error::Client`], [`Error::Rewound`].
    pub async fn advance_to(&mut self, offset: i64) -> Result<(), Error> {
        while self.end() < offset {
            let log = self.import.advance(self.partition, self.end(), offset).await?;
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
            let log = self.import.trim(self.partition, self.end(), offset).await?;
            self.update(log)?;
        }
        Ok(())
    }

    /// If the log has become shorter, continuing would store the lost records as a gap.
    fn update(&mut self, log: ImportedLog) -> Result<(), Error> {
        let before = std::mem::replace(&mut self.log, log);
        if log.end < before.end {
            return Err(Error::Rewound {
                topic: self.topic.clone(),
                partition: self.partition,
                end: log.end,
            });
        }
        Ok(())
    }

    fn prepare(&self, batches: impl IntoIterator<Item = Bytes>) -> Result<Vec<Prepared>, Error> {
        prepare(batches, self.end(), LIMITS).map_err(|rejection| {
            let (topic, partition) = (self.topic.clone(), self.partition);
            match rejection {
                Rejection::Invalid { offset, cause } => Error::Batch { topic, partition, offset, cause },
                Rejection::RecordTooLarge { offset, bytes } => {
                    Error::RecordTooLarge { topic, partition, offset, bytes }
                }
            }
        })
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
