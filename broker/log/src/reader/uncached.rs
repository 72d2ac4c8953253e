//! Finds the parts of a log's files that a read would have to wait for, so that the caller can load them first, at its own pace.
//!
//! The result is an estimate. A read is correct without it, and waits for whatever the estimate has missed.

#[cfg(test)]
mod tests;

use std::ops::Range;
use std::sync::Arc;

use caudal_broker_base::ids::{Index, Offset, Position};

use super::Reader;
use crate::Map;
use crate::clean::Source;
use crate::index::{INDEX_STEP_BYTES, IndexEntry};
use crate::limits::{LOAD_BLOCK_BYTES, LOAD_FILES_MAX, PREFETCH_BYTES_MAX, PREFETCH_FROM_BYTES};
use crate::pages::WINDOW_BYTES;
use crate::shared::View;

/// A range of a file that is not, or not completely, in the page cache. It crosses no multiple of [`LOAD_BLOCK_BYTES`].
#[derive(Clone)]
pub struct UncachedBlock {
    pub map: Arc<dyn Map>,
    pub position: u64,
    pub length: usize,
    /// How much of it must come from the disk.
    pub uncached_bytes: usize,
}

/// What one read lacks.
#[derive(Default)]
pub struct Uncached {
    /// The blocks that the read itself touches.
    pub needed: Vec<UncachedBlock>,
    /// The blocks after them, which a sequential reader needs next.
    pub ahead: Vec<UncachedBlock>,
    /// If set, a read that goes beyond this offset may touch the blocks in `ahead`.
    pub until: Option<Offset>,
    /// Whether the read reaches the end of the log and lacks little, as that of a consumer which keeps up does.
    pub is_tail: bool,
}

/// Loads the blocks of a read for a thread that may wait.
pub trait Loader: Send + Sync {
    /// Returns when the needed blocks are loaded.
    fn load(&self, uncached: Uncached);
}

/// The part of one file that a read touches.
struct Extent {
    map: Arc<dyn Map>,
    range: Range<u64>,
    /// The end of the file's records.
    file_end: u64,
    /// The first offset that the range may not contain; `None` if that is not known.
    next_offset: Option<Offset>,
}

impl Reader {
    /// The same reader, whose [scans](Reader::scan) and [exports](Reader::export) call `loader` before they read.
    pub fn with_loader(self, loader: Arc<dyn Loader>) -> Reader {
        Reader { loader: Some(loader), ..self }
    }

    pub(super) fn load_first(&self, from: Offset, bytes: usize) {
        if let Some(loader) = &self.loader {
            loader.load(self.uncached(from, bytes));
        }
    }

    /// What a read of about `bytes` from an offset lacks. It may open files, so a shard must not call it.
    pub fn uncached(&self, from: Offset, bytes: usize) -> Uncached {
        let mut uncached = Uncached::default();
        let mut next = from;
        let mut left = bytes as u64;
        for _ in 0..LOAD_FILES_MAX {
            let Some(extent) = self.extent(next, left) else { break };
            uncached.add_needed(&extent);
            if extent.range.end < extent.file_end {
                uncached.add_ahead(&extent, bytes as u64);
                return uncached;
            }
            // The read reaches the end of this file, and may continue in the next one.
            let Some(next_offset) = extent.next_offset else { return uncached };
            next = next_offset;
            left = left.saturating_sub(extent.range.end - extent.range.start);
        }
        let needed_bytes: usize = uncached.needed.iter().map(|block| block.uncached_bytes).sum();
        uncached.is_tail = next >= self.written_end() && needed_bytes as u64 <= LOAD_BLOCK_BYTES;
        uncached
    }

    /// The same for [`Reader::entries`], as far as their first segment goes.
    pub fn uncached_entries(&self, from: Index, bytes: usize) -> Uncached {
        let mut uncached = Uncached::default();
        let segments = self.shared.segments();
        let view = match segments.sealed_at(from) {
            Some(sealed) => self.shared.load(sealed).ok(),
            None => Some(segments.live()),
        };
        if let Some(view) = view {
            let first = view.indexes.read().0.by_index(from);
            // Entries are copied in whole windows.
            let extent = segment_extent(&view, first, bytes.saturating_add(WINDOW_BYTES) as u64);
            uncached.add_needed(&extent);
            uncached.add_ahead(&extent, bytes as u64);
        }
        uncached
    }

    /// `None` if no local file has the offset, or the file cannot be opened. The read itself reports that.
    fn extent(&self, from: Offset, bytes: u64) -> Option<Extent> {
        let segments = self.shared.segments();
        let layout = self.shared.clean.layout();
        if from < layout.log_start {
            return None;
        }
        match layout.source(from) {
            Source::File(piece) => {
                let batches = self.shared.clean.batches(piece, from, piece.next).ok()?;
                let (map, range, file_end) = batches.extent(bytes)?;
                let next_offset = (range.end == file_end).then_some(piece.next);
                Some(Extent { map, range, file_end, next_offset })
            }
            Source::Segments { .. } => {
                let view = match segments.sealed_with(from) {
                    Some(sealed) => self.shared.load(sealed).ok()?,
                    None => Some(segments.live()).filter(|view| from < view.next_offset)?,
                };
                let first = view.indexes.read().0.by_offset(from);
                Some(segment_extent(&view, first, bytes))
            }
            Source::Missing(_) | Source::Remote => None,
        }
    }
}

/// The extent of a read that finds its first frame after the indexed frame `first`.
fn segment_extent(view: &View, first: Option<IndexEntry>, bytes: u64) -> Extent {
    let start = first.map_or(0, |entry| entry.position.0).min(view.end);
    // The frames before the first batch and the headers of frames do not count towards the limit of a read.
    let estimate = (start + INDEX_STEP_BYTES).saturating_add(bytes).saturating_add(bytes / 8);
    // The last batch may be of any size, so the extent continues to a frame whose position is known.
    let boundary = view.indexes.read().0.after(Position(estimate));
    // A walk loads a little more than it reads.
    let end = boundary.map_or(view.end, |entry| (entry.position.0 + 2 * INDEX_STEP_BYTES).min(view.end));
    let next_offset = boundary.filter(|_| end < view.end).map_or(view.next_offset, |entry| entry.offset);
    Extent {
        map: Arc::clone(&view.map),
        range: start..end,
        file_end: view.end,
        next_offset: Some(next_offset),
    }
}

impl Extent {
    fn uncached_bytes(&self, range: &Range<u64>) -> usize {
        self.map.uncached_bytes(range.start, (range.end - range.start) as usize)
    }

    /// The uncached blocks from `start` to the first block boundary at or after `end`.
    fn add_blocks(&self, Range { mut start, end }: Range<u64>, blocks: &mut Vec<UncachedBlock>) {
        assert!(end <= self.file_end, "a block lies within the records of its file");
        while start < end {
            let block = start..(start + 1).next_multiple_of(LOAD_BLOCK_BYTES).min(self.file_end);
            let uncached_bytes = self.uncached_bytes(&block);
            if uncached_bytes > 0 {
                let length = (block.end - start) as usize;
                blocks.push(UncachedBlock {
                    map: Arc::clone(&self.map),
                    position: start,
                    length,
                    uncached_bytes,
                });
            }
            start = block.end;
        }
    }
}

impl Uncached {
    fn add_needed(&mut self, extent: &Extent) {
        if extent.uncached_bytes(&extent.range) > 0 {
            extent.add_blocks(extent.range.clone(), &mut self.needed);
        }
    }

    fn add_ahead(&mut self, extent: &Extent, read_bytes: u64) {
        let start = extent.range.end;
        let end = (start + read_bytes.saturating_mul(2).min(PREFETCH_BYTES_MAX)).min(extent.file_end);
        // Blocks are loaded in order, so the last page tells whether a cached replay has to look at the others.
        if read_bytes >= PREFETCH_FROM_BYTES && start < end && extent.uncached_bytes(&(end - 1..end)) > 0 {
            extent.add_blocks(start..end, &mut self.ahead);
            self.until = extent.next_offset;
        }
    }
}
