//! Backs up one partition.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use caudal_client::ErrorKind;
use caudal_client::administration::storage::{ExportedBatches, TopicExport};
use caudal_store::Location;
use tokio::sync::watch;

use super::Error;
use super::cursor::{Break, Cursor};
use super::limits::{CHUNK_BYTES, EMPTY_FETCHES_MAX, POLL, RECOPIES_MAX};
use super::manifest::Partition;
use super::writer::Writer;
use crate::tasks::blocking;

/// One partition of a run.
pub(super) struct Job {
    pub(super) export: TopicExport,
    pub(super) topic: String,
    pub(super) partition: i32,
    pub(super) directory: Location,
    /// Its entry in the previous run.
    pub(super) previous: Option<Partition>,
    /// Its log start at the beginning of the run.
    pub(super) log_start: i64,
    /// Its high watermark at the beginning of the run.
    pub(super) target: i64,
    /// In a waiting topic, the records below this offset have later copies, so the run does not need them.
    pub(super) moved_on_to: i64,
    pub(super) is_compacted: bool,
    /// Whether the copy of the previous run is not continued.
    pub(super) full: bool,
    /// Whether the run still waits for open transactions.
    pub(super) waits: watch::Receiver<bool>,
    /// The records that the run has copied.
    pub(super) records: Arc<AtomicU64>,
}

/// The result of a [`Job`].
pub(super) struct Copied {
    pub(super) entry: Partition,
    pub(super) warnings: Vec<String>,
    /// The records that were deleted before any run had copied them, one line for each range.
    pub(super) missed: Vec<String>,
    /// Set if the entry ends at records that the cluster has lost.
    pub(super) damage: Option<caudal_client::Error>,
}

/// The batches of a fetch, or the damage that the partition has at its offset.
type Fetched = Result<ExportedBatches, caudal_client::Error>;

/// The last offset of each accepted loss that a copy has skipped, by its first offset.
type Skipped = BTreeMap<i64, i64>;

impl Job {
    pub(super) async fn run(self) -> Result<Copied, Error> {
        let (directory, previous) = (self.directory.clone(), self.previous);
        let (mut writer, damage) = blocking(move || Writer::open(directory, previous)).await?;
        let mut warnings: Vec<String> = damage.iter().map(|damage| self.recopied(damage)).collect();
        if self.full && previous.is_some_and(|entry| entry.copy == writer.files().copy) {
            writer = blocking(move || writer.restart().map(|()| writer)).await?;
        }
        let files = writer.files();
        let known = previous.filter(|entry| entry.copy == files.copy).map(|entry| entry.end);
        let end = files.end().or(known);
        let copied = files.first().or(end).unwrap_or(0)..end.unwrap_or(0);
        let mut cursor = Cursor::new(copied, self.target, self.is_compacted);
        let (mut has_begun, mut recopies, mut empty_fetches) = (end.is_some(), 0, 0);
        let mut skipped = Skipped::new();
        let mut missed = Vec::new();
        let (mut fetched, mut log_start) =
            (self.read(cursor.copied.end, &mut skipped).await?, self.log_start);
        let damage = loop {
            let mut read = match fetched {
                Ok(read) => read,
                Err(damage) => break Some(damage),
            };
            log_start = read.log_start;
            let offset = cursor.copied.end;
            if let Err(reason) = cursor.advance(&read) {
                if std::mem::take(&mut has_begun) {
                    let list =
                        if matches!(reason, Break::Overtaken(_)) { &mut missed } else { &mut warnings };
                    list.extend(self.describe_break(&reason));
                    recopies += u32::from(reason == Break::Tombstones);
                    writer = blocking(move || writer.restart().map(|()| writer)).await?;
                }
                if recopies > RECOPIES_MAX {
                    return Err(Error::Outpaced { topic: self.topic, partition: self.partition });
                }
                fetched = self.read(cursor.copied.end, &mut skipped).await?;
                continue;
            }
            let (end, batches) = (cursor.copied.end, std::mem::take(&mut read.batches));
            has_begun |= end > offset;
            let is_large = batches.iter().map(Bytes::len).sum::<usize>() > 2 * CHUNK_BYTES as usize;
            let write = self.write(writer, offset, end, batches);
            let waits = *self.waits.borrow();
            if cursor.is_complete(&read, waits) {
                writer = write.await?;
                break None;
            }
            empty_fetches =
                if end == offset && end < read.last_stable_offset { empty_fetches + 1 } else { 0 };
            if empty_fetches > EMPTY_FETCHES_MAX {
                return Err(Error::Stalled { topic: self.topic.clone(), partition: self.partition, offset });
            }
            if end == offset {
                tokio::time::sleep(POLL).await;
            }
            (writer, fetched) = match is_large {
                true => (write.await?, self.read(end, &mut skipped).await?),
                false => tokio::try_join!(write, self.read(end, &mut skipped))?,
            };
        };
        let end = cursor.copied.end;
        warnings.extend(self.describe_skipped(skipped, end));
        let start = if damage.is_some() { log_start.clamp(cursor.copied.start, end) } else { log_start };
        let entry = blocking(move || writer.flush().map(|()| writer.files().entry(start, end)));
        Ok(Copied { entry: entry.await?, warnings, missed, damage })
    }

    /// Continues after losses that an operator has accepted, and adds them to `skipped`.
    async fn read(&self, mut offset: i64, skipped: &mut Skipped) -> Result<Fetched, Error> {
        loop {
            let cause = match self.export.read(self.partition, offset, CHUNK_BYTES).await {
                Ok(batches) => return Ok(Ok(batches)),
                Err(cause) => cause,
            };
            if cause.kind() != ErrorKind::Damaged {
                return Err(Error::Fetch { topic: self.topic.clone(), partition: self.partition, cause });
            }

            let Some((first, last)) = accepted_loss(&cause).filter(|(_, last)| *last >= offset) else {
                return Ok(Err(cause));
            };
            skipped.insert(first, last);
            offset = last.saturating_add(1);
        }
    }

    /// The warning about the accepted losses in a copy that ends at `end`.
    fn describe_skipped(&self, mut skipped: Skipped, end: i64) -> Option<String> {
        skipped.retain(|first, _| *first < end);
        let (first, _) = skipped.first_key_value()?;
        let (_, last) = skipped.last_key_value()?;
        let count: i64 = skipped.iter().map(|(first, last)| last - first + 1).sum();
        Some(self.warning(format!(
            "the copy lacks {count} of the offsets from {first} to {last}, because an operator has accepted their loss"
        )))
    }

    async fn write(
        &self,
        mut writer: Writer,
        first: i64,
        end: i64,
        batches: Vec<Bytes>,
    ) -> Result<Writer, Error> {
        if first == end {
            return Ok(writer);
        }
        let append = move || writer.append(first, end, &batches).map(|records| (writer, records));
        let (writer, records) = blocking(append).await?;
        self.records.fetch_add(records, Ordering::Relaxed);
        Ok(writer)
    }

    /// `None` if a forwarding queue has only trimmed its waiting topic.
    fn describe_break(&self, reason: &Break) -> Option<String> {
        match reason {
            Break::Overtaken(deleted) if deleted.end <= self.moved_on_to => None,
            _ => Some(self.recopied(reason)),
        }
    }

    fn recopied(&self, reason: &impl std::error::Error) -> String {
        self.warning(format!("copied again from its log start, because {reason}"))
    }

    fn warning(&self, text: String) -> String {
        format!("partition {} of topic {:?}: {text}", self.partition, self.topic)
    }
}

/// The first and the last offset of a damaged range, if an operator has accepted its loss.
fn accepted_loss(error: &caudal_client::Error) -> Option<(i64, i64)> {
    let metadata = error.metadata();
    metadata.get("accepted")?;
    Some((metadata.get("first_offset")?.parse().ok()?, metadata.get("last_offset")?.parse().ok()?))
}
