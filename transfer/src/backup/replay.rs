//! Restores one partition from its data files.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use caudal_proto::batch::{self, Header, INFLATE_BYTES_MAX, Unpacked};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::error::{Damage, Error};
use super::files::{DataFile, Files};
use super::manifest::Partition;
use super::reader::Reader;
use crate::import::Importer;
use crate::tasks::blocking;

/// One partition of a restore.
pub(super) struct Replay {
    pub(super) directory: PathBuf,
    pub(super) entry: Partition,
    /// The log start offset to restore; `None` for the first offset of the copy.
    pub(super) start: Option<i64>,
    pub(super) until_ms: Option<i64>,
    /// Offsets to skip after the end of the run.
    pub(super) skip: i64,
    /// Bytes of chunks, shared by all partitions.
    pub(super) memory: Arc<Semaphore>,
    pub(super) records: Arc<AtomicU64>,
}

type Chunk = (Vec<Bytes>, OwnedSemaphorePermit);

impl Replay {
    /// Imports what the partition lacks. Returns the first offset that was not restored.
    pub(super) async fn run(self, mut importer: Importer) -> Result<i64, Error> {
        let (directory, entry) = (self.directory.clone(), self.entry);
        let files = blocking(move || Files::of(&directory, &entry)).await?;
        let start = self.start.or(files.first()).unwrap_or(entry.start);
        importer.trim_to(start).await?;
        // The importer's end does not show whether an earlier attempt has reached the time, so that is searched again.
        let from = if self.until_ms.is_some() { start } else { importer.end() };
        let left = files.list.iter().filter(|file| file.end > from).copied().collect();
        let mut input = Input { replay: &self, files, left, reader: None, start, cut: None };
        let mut next = input.next().await?;
        while let Some((batches, permit)) = next {
            let append = async {
                self.records.fetch_add(importer.append(batches).await?, Ordering::Relaxed);
                drop(permit);
                Ok::<(), Error>(())
            };
            ((), next) = tokio::try_join!(append, input.next())?;
        }
        let end = input.cut.unwrap_or(entry.end);
        importer.advance_to(if self.skip > 0 { entry.end.saturating_add(self.skip) } else { end }).await?;
        Ok(end)
    }
}

/// The chunks of a partition's files.
struct Input<'a> {
    replay: &'a Replay,
    files: Files,
    left: VecDeque<DataFile>,
    reader: Option<Reader>,
    start: i64,
    /// The offset of the first record that is too late, once it has been found.
    cut: Option<i64>,
}

impl Input<'_> {
    async fn next(&mut self) -> Result<Option<Chunk>, Error> {
        while self.cut.is_none() {
            let Some(mut reader) = self.reader.take().filter(|reader| reader.chunk_bytes() > 0) else {
                let Some(file) = self.left.pop_front() else { break };
                let path = self.files.path(&file);
                self.reader = Some(blocking(move || Reader::open(path, file)).await?);
                continue;
            };
            let bytes =
                u32::try_from(reader.chunk_bytes()).expect("invariant: the size of a chunk is limited");
            let permit = Arc::clone(&self.replay.memory).acquire_many_owned(bytes).await;
            let permit = permit.expect("invariant: the semaphore is never closed");
            // Allocated here, because the allocator keeps freed memory for each thread.
            let buffer = reader.buffer();
            let (chunk, reader) = blocking(move || reader.chunk(buffer).map(|chunk| (chunk, reader))).await?;
            // On the runtime's thread, so that only one batch at a time is decompressed.
            let kept = cut(chunk, self.start, self.replay.until_ms.unwrap_or(i64::MAX));
            let (batches, cut) = kept.map_err(|cause| Damage::Records(cause).of(reader.path()))?;
            (self.reader, self.cut) = (Some(reader), cut);
            return Ok(Some((batches, permit)));
        }
        Ok(None)
    }
}

/// Cuts batches before the first record from `start` on whose timestamp is after `until_ms`, and returns that record's offset.
pub(super) fn cut(
    chunk: Vec<(Header, Bytes)>,
    start: i64,
    until_ms: i64,
) -> Result<(Vec<Bytes>, Option<i64>), batch::Error> {
    let mut kept = Vec::with_capacity(chunk.len());
    for (header, bytes) in chunk {
        if header.max_timestamp > until_ms
            && header.last_offset() >= start
            && let Some(offset) = first_later(&bytes, start, until_ms)?
        {
            kept.extend(Unpacked::new(&bytes, INFLATE_BYTES_MAX)?.retain(|record| record.offset < offset)?);
            return Ok((kept, Some(offset)));
        }
        kept.push(bytes);
    }
    Ok((kept, None))
}

fn first_later(bytes: &Bytes, start: i64, until_ms: i64) -> Result<Option<i64>, batch::Error> {
    for record in batch::records(bytes, INFLATE_BYTES_MAX)? {
        let record = record?;
        if record.offset >= start && record.timestamp > until_ms {
            return Ok(Some(record.offset));
        }
    }
    Ok(None)
}
