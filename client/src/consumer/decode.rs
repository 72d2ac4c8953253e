//! Decodes a fetched batch, record by record.

use std::fmt;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use caudal_proto::batch::{self, Header as BatchHeader, INFLATE_BYTES_MAX, Records};

use super::buffer::{Key, Shared};
use super::claims::BatchProgress;
use crate::cursor::Window;
use crate::error::{Error, ErrorKind};
use crate::record::{Header, Record};

/// A batch of one partition, as an iterator of its records in order. An error is its last item, and the partition then stops at
/// the record that could not be read.
pub struct RecordBatch {
    shared: Arc<Shared>,
    key: Key,
    version: u64,
    leader_epoch: i32,
    records: Records,
    window: Window,
    /// The next record has this offset or a higher one.
    next: i64,
    last_offset: i64,
    ended: bool,
    /// Set if a group has assigned the partition.
    progress: Option<Arc<BatchProgress>>,
}

impl RecordBatch {
    /// Opens a batch: checks its checksum and decompresses it. `None` if the batch is skipped.
    ///
    /// # Errors
    /// `Damaged` if it does not validate, and `Invalid` if it is too large after decompression; with `topic`, `partition` and
    /// `offset` in the metadata. The partition then stops there.
    pub(super) fn open(
        shared: &Arc<Shared>,
        key: Key,
        version: u64,
        bytes: &Bytes,
        window: Window,
        progress: Option<Arc<BatchProgress>>,
    ) -> Result<Option<RecordBatch>, Error> {
        match batch::records(bytes, shared.config.inflate_bytes_max) {
            Ok(records) => {
                let header = *records.header();
                Ok(Some(RecordBatch {
                    shared: shared.clone(),
                    key,
                    version,
                    leader_epoch: header.leader_epoch,
                    records,
                    window,
                    next: window.from.max(header.base_offset),
                    last_offset: header.last_offset(),
                    ended: false,
                    progress,
                }))
            }
            Err(error) => {
                let last = BatchHeader::parse(bytes).map_or(window.from, |header| header.last_offset());
                give_up(shared, &key, version, (window.from, last), error)?;
                if let Some(progress) = progress {
                    progress.take(last);
                    progress.mark_handled();
                }
                Ok(None)
            }
        }
    }

    /// The topic's name and the partition.
    pub fn topic_partition(&self) -> (&str, i32) {
        (&self.key.0, self.key.1)
    }

    /// The next record has this offset or a higher one. After the last record, this is the offset after the batch.
    pub fn next_offset(&self) -> i64 {
        self.next
    }

    pub(super) fn progress(&self) -> Option<&Arc<BatchProgress>> {
        self.progress.as_ref()
    }

    /// The application has handled everything that it has taken.
    pub(super) fn settle(&self) {
        if let Some(progress) = &self.progress {
            progress.mark_handled();
        }
    }

    /// If the group may have assigned the partition to another member, waits until that is known.
    pub(super) fn poll_session(&self, cx: &mut Context<'_>) -> Poll<()> {
        match &self.progress {
            Some(progress) if !progress.is_over() => self.shared.poll_session(cx),
            _ => Poll::Ready(()),
        }
    }

    fn record(&mut self, record: batch::Record) -> Record {
        self.next = record.offset + 1;
        if let Some(progress) = &self.progress {
            progress.take(record.offset);
        }
        Record {
            topic: self.key.0.clone(),
            partition: self.key.1,
            offset: record.offset,
            leader_epoch: self.leader_epoch,
            timestamp_ms: record.timestamp,
            key: record.key,
            value: record.value,
            headers: record.headers.iter().map(|(key, value)| Header { key, value }).collect(),
        }
    }

    fn end(&mut self) {
        self.ended = true;
        self.next = self.next.max(self.last_offset.saturating_add(1).min(self.window.to));
    }
}

impl Iterator for RecordBatch {
    type Item = Result<Record, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.progress.as_ref().is_some_and(|progress| progress.is_over()) {
            // The group has assigned the partition to another member, or will soon.
            self.ended = true;
        }
        while !self.ended {
            match self.records.next() {
                Some(Ok(record)) if record.offset < self.window.from => {}
                Some(Ok(record)) if record.offset >= self.window.to => self.end(),
                Some(Ok(record)) => return Some(Ok(self.record(record))),
                Some(Err(error)) => {
                    let rest = (self.next, self.last_offset);
                    if let Err(error) = give_up(&self.shared, &self.key, self.version, rest, error) {
                        self.ended = true;
                        return Some(Err(error));
                    }
                    if let Some(progress) = &self.progress {
                        progress.take(self.last_offset);
                    }
                    self.end();
                }
                None => self.end(),
            }
        }
        None
    }
}

impl fmt::Debug for RecordBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RecordBatch")
            .field("topic", &self.key.0)
            .field("partition", &self.key.1)
            .field("next_offset", &self.next)
            .finish_non_exhaustive()
    }
}

/// Skips records that cannot be read, up to the last of these offsets, with a warning, if no reader can decode them.
///
/// # Errors
/// Another reader could decode them, or the application wants to get an error. The partition then stops there.
fn give_up(
    shared: &Shared,
    key: &Key,
    version: u64,
    (first, last): (i64, i64),
    cause: batch::Error,
) -> Result<(), Error> {
    let unreadable_by_all = match cause {
        batch::Error::InflatesTooLarge { max } => max >= INFLATE_BYTES_MAX,
        batch::Error::UnknownCodec { .. }
        | batch::Error::Inflate { .. }
        | batch::Error::Count { .. }
        | batch::Error::Record { .. } => true,
        // The bytes have changed since they were written, or this program lacks the codec.
        _ => false,
    };
    let error = unreadable(key, first, cause);
    if unreadable_by_all && shared.skips_unreadable {
        tracing::warn!("{error}: skipping offsets {first} to {last}");
        return Ok(());
    }
    let error = if unreadable_by_all { error.with("last_offset", last) } else { error };
    shared.halt(key, version, first, &error);
    Err(error)
}

/// The error for a batch or a record that does not validate, at this offset.
pub(super) fn unreadable(key: &Key, offset: i64, cause: batch::Error) -> Error {
    let (topic, partition) = key;
    let kind = match cause {
        batch::Error::InflatesTooLarge { .. } => ErrorKind::Invalid,
        batch::Error::CodecNotBuilt { .. } | batch::Error::UnknownCodec { .. } => ErrorKind::Unsupported,
        _ => ErrorKind::Damaged,
    };
    Error::new(
        kind,
        format!("cannot read partition {partition} of topic {topic:?} at offset {offset}: {cause}"),
    )
    .with("topic", topic)
    .with("partition", partition)
    .with("offset", offset)
    .caused_by(cause)
}
