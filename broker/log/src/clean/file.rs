//! Reads one clean file. Its summary and its block headers are stored twice, so damage costs only the blocks that it hits.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use caudal_broker_base::ids::Offset;
use caudal_proto::checksum;

use super::format::{BLOCK_HEADER_BYTES, Block, SUMMARY_BYTES, StoredBatch, Summary, SummaryError};
use crate::pages::{From, Pages, is_bad_sector};
use crate::{File, Fs, Map, OffsetRange, OpenMode, Pace};

/// What stays in memory of a clean file.
#[derive(Debug)]
pub(crate) struct CleanFile {
    pub(super) path: PathBuf,
    pub(crate) summary: Summary,
    /// One of two copies of something is damaged: the next cleaning writes the file again.
    degraded: AtomicBool,
}

/// A clean file that is open and mapped.
pub(super) struct Loaded {
    map: Arc<dyn Map>,
    length: u64,
    /// Fewer than the summary says if both copies of a header are damaged.
    blocks: Vec<Block>,
}

/// Why a part of a clean file cannot be read.
#[derive(Debug)]
pub(crate) enum Unreadable {
    Damaged(OffsetRange),
    Io(io::Error),
}

impl CleanFile {
    pub(super) fn new(path: PathBuf, summary: Summary) -> CleanFile {
        CleanFile { path, summary, degraded: AtomicBool::new(false) }
    }

    /// Reads the summary.
    pub(super) fn open(fs: &dyn Fs, path: &Path) -> io::Result<Result<CleanFile, SummaryError>> {
        let file = fs.open(path, OpenMode::Read)?;
        let summary_at = |position| read(&*file, position, SUMMARY_BYTES).map(|bytes| Summary::parse(&bytes));
        let first = summary_at(0)?;
        let degraded = first == Err(SummaryError::Damaged);
        let summary =
            if degraded { summary_at(file.len()?.saturating_sub(SUMMARY_BYTES as u64))? } else { first };
        Ok(summary.map(|summary| CleanFile { path: path.to_owned(), summary, degraded: degraded.into() }))
    }

    pub(super) fn is_degraded(&self) -> bool {
        self.degraded.load(Ordering::Relaxed)
    }

    pub(super) fn load(&self, fs: &dyn Fs) -> io::Result<Loaded> {
        let file = fs.open(&self.path, OpenMode::Read)?;
        let length = file.len()?;
        let blocks = self.blocks(length, |position, length| read(&*file, position, length))?;
        Ok(Loaded { map: file.map(length.max(1))?, length, blocks })
    }

    /// The block headers, each from the copy at the end of the file or else from its block.
    fn blocks(
        &self,
        file_length: u64,
        mut read: impl FnMut(u64, usize) -> io::Result<Vec<u8>>,
    ) -> io::Result<Vec<Block>> {
        if Summary::parse(&read(0, SUMMARY_BYTES)?).is_ok_and(|summary| summary != self.summary) {
            // Another file has taken its name since the log was opened.
            return Ok(Vec::new());
        }
        let Summary { number, blocks: count, index_position, .. } = self.summary;
        let index_bytes = (u64::from(count) * BLOCK_HEADER_BYTES as u64).min(file_length);
        let index = read(index_position.min(file_length), index_bytes as usize)?;
        let (mut blocks, mut position) = (Vec::new(), SUMMARY_BYTES as u64);
        for at in 0..count as usize {
            let copy = index.get(at * BLOCK_HEADER_BYTES..).unwrap_or_default();
            let mut block = Block::parse(copy, number, position);
            if block.is_none() {
                self.degraded.store(true, Ordering::Relaxed);
                block = Block::parse(&read(position, BLOCK_HEADER_BYTES)?, number, position);
            }
            let Some(block) = block else { break };
            blocks.push(block);
            position = block.end();
        }
        Ok(blocks)
    }

    /// The offsets that are lost with a block; after the last known block, all remaining ones.
    fn range_of(&self, blocks: &[Block], at: usize) -> OffsetRange {
        let first = at.checked_sub(1).map_or(Offset(self.summary.first), |before| blocks[before].next);
        let next = blocks.get(at).map_or(self.summary.next, |block| block.next.0);
        OffsetRange { first, last: Offset(next - 1) }
    }

    /// Reads the whole file past the page cache. Returns the damaged offsets.
    pub(super) fn scrub(&self, fs: &dyn Fs, pace: &Arc<dyn Pace>) -> io::Result<Vec<OffsetRange>> {
        let file = match fs.open(&self.path, OpenMode::Direct) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(vec![self.range_of(&[], 0)]),
            file => file?,
        };
        let mut pages = Pages::new(file, From::Cache)?.paced(pace);
        let blocks =
            self.blocks(pages.length(), |position, length| Ok(pages.get(position, length)?.to_vec()))?;
        let summary = self.summary.to_bytes();
        let mut has_both_copies = pages.get(0, SUMMARY_BYTES)? == summary;
        let mut damaged = Vec::new();
        for (at, block) in blocks.iter().enumerate() {
            has_both_copies &=
                pages.get(block.position, BLOCK_HEADER_BYTES)? == block.to_bytes(self.summary.number);
            if checksum::crc32c(pages.get(block.payload_position(), block.length as usize)?) != block.crc {
                damaged.push(self.range_of(&blocks, at));
            }
        }
        if blocks.len() < self.summary.blocks as usize {
            damaged.push(self.range_of(&blocks, blocks.len()));
        }
        has_both_copies &=
            pages.get(self.summary.file_bytes() - SUMMARY_BYTES as u64, SUMMARY_BYTES)? == summary;
        self.degraded.fetch_or(!has_both_copies, Ordering::Relaxed);
        Ok(damaged)
    }
}

/// Up to `length` bytes; none from a bad sector.
fn read(file: &dyn File, position: u64, length: usize) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; length];
    match file.read_at(&mut bytes, position) {
        Ok(count) => bytes.truncate(count),
        Err(error) if is_bad_sector(&error) => bytes.clear(),
        Err(error) => return Err(error),
    }
    Ok(bytes)
}

/// The verified batches of a file that have offsets in a range. It continues after damage.
pub(crate) struct Batches {
    file: Arc<CleanFile>,
    loaded: Arc<Loaded>,
    from: Offset,
    until: Offset,
    /// Blocks without a record this new are skipped.
    min_timestamp: i64,
    next_block: usize,
    payload: Bytes,
}

impl Batches {
    pub(super) fn new(file: Arc<CleanFile>, loaded: Arc<Loaded>, from: Offset, until: Offset) -> Batches {
        let next_block = loaded.blocks.partition_point(|block| block.next <= from);
        Batches { file, loaded, from, until, min_timestamp: i64::MIN, next_block, payload: Bytes::new() }
    }

    pub(crate) fn not_older_than(self, min_timestamp: i64) -> Batches {
        Batches { min_timestamp, ..self }
    }

    /// The file's map, the positions of the blocks that the next `bytes` of batches may lie in, and the end of the last block.
    pub(crate) fn extent(&self, bytes: u64) -> Option<(Arc<dyn Map>, Range<u64>, u64)> {
        let Loaded { map, length, blocks } = &*self.loaded;
        let first = blocks.get(self.next_block)?;
        let file_end = blocks.last()?.end().min(*length);
        // The read may begin with the last batch of the first block.
        let estimate = first.end().saturating_add(bytes);
        let last = blocks.get(blocks.partition_point(|block| block.end() < estimate));
        let end = last.map_or(file_end, |block| block.end().min(file_end));
        Some((Arc::clone(map), first.position.min(end)..end, file_end))
    }

    /// Adds the damaged blocks that follow directly, so that one repair replaces them all.
    fn widen(&mut self, mut range: OffsetRange) -> OffsetRange {
        loop {
            let at = self.next_block;
            match self.next_payload() {
                Some(Err(Unreadable::Damaged(next))) if next.first == range.last.plus(1) => {
                    range.last = next.last
                }
                _ => {
                    self.next_block = at;
                    return range;
                }
            }
        }
    }

    /// The payload of the next block in the range; `None` if there is none.
    fn next_payload(&mut self) -> Option<Result<Bytes, Unreadable>> {
        let Loaded { map, length, blocks } = &*self.loaded;
        while blocks.get(self.next_block).is_some_and(|block| block.max_timestamp < self.min_timestamp) {
            self.next_block += 1;
        }
        let at = self.next_block;
        if at > blocks.len() || at == self.file.summary.blocks as usize {
            return None;
        }
        self.next_block += 1;
        let range = Some(self.file.range_of(blocks, at)).filter(|range| range.first < self.until)?;
        let damaged = Some(Err(Unreadable::Damaged(range)));
        let Some(block) = blocks.get(at).filter(|block| block.end() <= *length) else { return damaged };
        let (position, bytes) = (block.payload_position(), block.length as usize);
        match map.populate(position, bytes) {
            Ok(()) => {}
            Err(error) if is_bad_sector(&error) => return damaged,
            Err(error) => return Some(Err(Unreadable::Io(error))),
        }
        let payload = map.slice(position, bytes);
        if checksum::crc32c(&payload) == block.crc { Some(Ok(payload)) } else { damaged }
    }
}

impl Iterator for Batches {
    type Item = Result<StoredBatch, Unreadable>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            match StoredBatch::take(&mut self.payload) {
                Some(batch) if batch.next() <= self.from => {}
                Some(batch) => return (batch.first() < self.until).then_some(Ok(batch)),
                None => match self.next_payload()? {
                    Ok(payload) => self.payload = payload,
                    Err(Unreadable::Damaged(range)) => {
                        return Some(Err(Unreadable::Damaged(self.widen(range))));
                    }
                    Err(error) => return Some(Err(error)),
                },
            }
        }
    }
}
