//! Restores one partition from its data files.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use caudal_proto::batch::{self, Header, INFLATE_BYTES_MAX, Unpacked};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::error::{Damage, Error};
use super::extent::Extent;
use super::files::{DataFile, Files};
use super::reader::Reader;
use crate::import::Importer;
use crate::tasks::blocking;

/// One partition of a restore.
pub(super) struct Replay {
    pub(super) extent: Extent,
    /// Offsets to skip after the end of the last run.
    pub(super) skip: i64,
    /// Bytes of chunks, shared by all partitions.
    pub(super) memory: Arc<Semaphore>,
    pub(super) records: Arc<AtomicU64>,
}

type Chunk = (Vec<Bytes>, OwnedSemaphorePermit);

impl Replay {
    /// Imports what the partition lacks.
    pub(super) async fn run(self, mut importer: Importer) -> Result<(), Error> {
        let Extent { start, end, last_end, .. } = self.extent;
        importer.trim_to(start).await?;
        let mut input = Input { replay: &self, left: VecDeque::new(), reader: None };
        for files in &self.extent.files {
            input.left.extend(files.list.iter().filter(|it| it.end > importer.end()).map(|it| (files, *it)));
        }
        let mut next = input.next().await?;
        while let Some((batches, permit)) = next {
            let append = async {
                self.records.fetch_add(importer.append(batches).await?, Ordering::Relaxed);
                drop(permit);
                Ok::<(), Error>(())
            };
            ((), next) = tokio::try_join!(append, input.next())?;
        }
        Ok(importer.advance_to(if self.skip > 0 { last_end.saturating_add(self.skip) } else { end }).await?)
    }
}

/// The chunks of a partition's files.
struct Input<'a> {
    replay: &'a Replay,
    left: VecDeque<(&'a Files, DataFile)>,
    reader: Option<Reader>,
}

impl Input<'_> {
    async fn next(&mut self) -> Result<Option<Chunk>, Error> {
        loop {
            let Some(mut reader) = self.reader.take().filter(|reader| reader.chunk_bytes() > 0) else {
                let Some((files, file)) = self.left.pop_front() else { return Ok(None) };
                let path = files.path(&file);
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
            let kept = cut(chunk, self.replay.extent.end);
            let batches = kept.map_err(|cause| Damage::Records(cause).of(reader.path()))?;
            self.reader = Some(reader);
            return Ok(Some((batches, permit)));
        }
    }
}

/// The records before an offset.
pub(super) fn cut(chunk: Vec<(Header, Bytes)>, end: i64) -> Result<Vec<Bytes>, batch::Error> {
    let mut kept = Vec::with_capacity(chunk.len());
    for (header, bytes) in chunk {
        if header.last_offset() < end {
            kept.push(bytes);
        } else if header.base_offset < end {
            kept.extend(Unpacked::new(&bytes, INFLATE_BYTES_MAX)?.retain(|record| record.offset < end)?);
        }
    }
    Ok(kept)
}
