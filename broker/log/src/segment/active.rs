//! The active segment: the one to which frames are appended.

use std::io::{self, IoSlice};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use bytes::Bytes;
use caudal_broker_base::ids::{Index, Offset};
use parking_lot::Mutex;

use super::active_map::ActiveMap;
use super::{SEGMENT_HEADER_BYTES, SegmentFacts};
use crate::contents::{Contents, Indexes};
use crate::gather::Gather;
use crate::limits::{JOURNAL_WRITE_BYTES_MAX, SEGMENT_FIRST_BYTES, ZEROS_AHEAD_BYTES};
use crate::pages::{From, Pages};
use crate::producers::ProducerFold;
use crate::rewind::rewind;
use crate::scan::{ScanError, scan};
use crate::{Entry, FRAME_HEADER_BYTES, File, Tip, is_no_space};

/// The zeros that are written at once, ahead of frames or over old ones.
static ZEROS: [u8; ZEROS_AHEAD_BYTES] = [0; ZEROS_AHEAD_BYTES];

/// What readers see of the active segment. It only grows; a truncation replaces the whole view.
pub(crate) struct ActiveView {
    pub(crate) sequence: u64,
    pub(crate) file: Arc<dyn File>,
    pub(crate) map: Arc<ActiveMap>,
    pub(crate) base: Tip,
    pub(crate) indexes: Arc<Indexes>,
    end: AtomicU64,
    next_offset: AtomicI64,
    last_index: AtomicU64,
    max_timestamp: AtomicI64,
}

impl ActiveView {
    fn publish(&self, contents: &Contents) {
        // Some readers load one of these without `end`. Each must also publish what was written before it.
        self.max_timestamp.store(contents.max_timestamp.unwrap_or(i64::MIN), Ordering::Release);
        self.last_index.store(contents.tip.index.0, Ordering::Release);
        self.next_offset.store(contents.tip.next_offset.0, Ordering::Release);
        // A reader that sees the new end also sees the bytes and numbers that belong to it.
        self.end.store(contents.end, Ordering::Release);
    }

    /// The position of the next frame.
    pub(crate) fn end(&self) -> u64 {
        self.end.load(Ordering::Acquire)
    }

    /// The offset of the next record.
    pub(crate) fn next_offset(&self) -> Offset {
        Offset(self.next_offset.load(Ordering::Acquire))
    }

    /// The last entry.
    pub(crate) fn last_index(&self) -> Index {
        Index(self.last_index.load(Ordering::Acquire))
    }

    /// The largest timestamp of a record; `i64::MIN` if there are no records.
    pub(crate) fn max_timestamp(&self) -> i64 {
        self.max_timestamp.load(Ordering::Acquire)
    }
}

/// The active segment. Only the log's writer has it.
pub(crate) struct Active {
    pub(crate) sequence: u64,
    pub(crate) path: PathBuf,
    pub(crate) file: Arc<dyn File>,
    pub(crate) live: Arc<ActiveView>,
    pub(crate) contents: Contents,
    /// No `.idx` file of this segment describes a later entry; `None` if there is no such file.
    pub(crate) indexed_to: Option<Index>,
    /// The position from which a start would scan the frames.
    pub(crate) indexed_end: u64,
    /// The producers before the first frame, needed to count again after a truncation.
    pub(crate) base_producers: ProducerFold,
    /// The length of the file, which is the reserved disk space.
    allocated: u64,
    /// The length that [`Active::try_growing`] last asked for.
    tried_length: u64,
    /// How many bytes are mapped.
    mapped: u64,
    /// After this position the file contains only zeros.
    written_end: u64,
    /// The end of the zeros that were last written ahead of the frames.
    zeros_end: u64,
    /// How many writes there were, and how many of them a completed sync covers.
    writes: u64,
    synced_writes: u64,
    /// The frames that were written since the last sync was planned. `None` if they are too large for the journal, or if the
    /// file may have changed in any other way.
    copy: Option<Vec<u8>>,
    pub(crate) sync_failed: Arc<Mutex<bool>>,
    /// The last write found the disk full, although space may have been reserved.
    pub(crate) full: bool,
}

impl Active {
    /// Takes over an open file that contains the frames of `contents`. The map has `map_bytes` bytes, or more if the file is
    /// longer.
    ///
    /// After `written_end` the file contains only zeros.
    pub(crate) fn new(
        (sequence, path, file): (u64, PathBuf, Arc<dyn File>),
        contents: Contents,
        base_producers: ProducerFold,
        map_bytes: u64,
        written_end: u64,
    ) -> io::Result<Active> {
        let allocated = file.len()?;
        file.keep_room();
        let mapped = map_bytes.max(allocated);
        let map = Arc::new(ActiveMap::new(&*file, mapped)?);
        let live = live((sequence, &file), map, &contents);
        Ok(Active {
            sequence,
            path,
            file,
            live,
            contents,
            indexed_to: None,
            indexed_end: SEGMENT_HEADER_BYTES,
            base_producers,
            allocated,
            tried_length: 0,
            mapped,
            written_end,
            zeros_end: 0,
            writes: 0,
            synced_writes: 0,
            copy: None,
            sync_failed: Arc::default(),
            full: false,
        })
    }

    /// Whether frames of this size fit into a file of `limit` bytes and into the map.
    pub(crate) fn fits(&self, frame_bytes: u64, limit: u64) -> bool {
        self.contents.end + frame_bytes <= limit.min(self.mapped)
    }

    /// The reserved disk space, which is the length of the file.
    pub(crate) fn allocated(&self) -> u64 {
        self.allocated
    }

    /// Reserves disk space up to `end`: [`SEGMENT_FIRST_BYTES`] or twice the present length, but at most `limit`; or only up to
    /// `end` if the disk has no more.
    pub(crate) fn reserve(&mut self, end: u64, limit: u64) -> io::Result<()> {
        if end <= self.allocated {
            return Ok(());
        }
        let mut doubled = self.allocated.max(SEGMENT_FIRST_BYTES);
        while doubled < end {
            doubled = doubled.saturating_mul(2);
        }
        let doubled = doubled.min(limit).max(end);
        let taken = match self.file.allocate(doubled) {
            Ok(()) => doubled,
            Err(_) if doubled > end => {
                self.file.allocate(end)?;
                end
            }
            Err(error) => return Err(error),
        };
        self.allocated = taken;
        // A replay must not need disk space.
        self.copy = None;
        Ok(())
    }

    /// Reserves disk space that is not needed yet. After a failure it does not try again at this size.
    pub(crate) fn try_growing(&mut self, length: u64) {
        if std::mem::replace(&mut self.tried_length, length) != length && self.file.allocate(length).is_ok() {
            self.allocated = length;
            self.copy = None;
        }
    }

    /// Maps more bytes, for a frame that is larger than a whole segment.
    pub(crate) fn remap(&mut self, bytes: u64) -> io::Result<()> {
        let bytes = bytes.max(self.mapped);
        let map = Arc::new(ActiveMap::new(&*self.file, bytes)?);
        self.mapped = bytes;
        self.live = live((self.sequence, &self.file), map, &self.contents);
        Ok(())
    }

    /// Appends the frames of these entries with one write. They must fit, and their disk space must be reserved.
    ///
    /// # Errors
    /// An error of the disk. If the disk is full after all, only bytes after the end have changed: the same entries, or others
    /// in their place, can be written later.
    pub(crate) fn write(&mut self, gather: &mut Gather, entries: &[Entry]) -> io::Result<()> {
        gather.clear();
        let start = self.contents.end;
        let mut chain = self.contents.tip.chain;
        for entry in entries {
            chain = gather.push(entry, chain).crc;
        }
        let end = start + gather.bytes();
        if end < self.written_end {
            // Old bytes follow. There must be no old frame header where the next header will be.
            gather.push_zeros((self.written_end - end).min(FRAME_HEADER_BYTES as u64) as usize);
        }
        let slices = gather.slices();
        let written = self.file.write_at(&slices, start);
        let (bytes, only_appends) = (gather.bytes() as usize, written.is_ok() && self.written_end <= start);
        match &mut self.copy {
            Some(copy) if only_appends && copy.len() + bytes <= JOURNAL_WRITE_BYTES_MAX => {
                copy.reserve(bytes);
                slices.iter().for_each(|slice| copy.extend_from_slice(slice));
            }
            _ => self.copy = None,
        }
        self.written_end = self.written_end.max(end);
        written?;
        self.writes += 1;
        for (header, entry) in gather.headers().iter().zip(entries) {
            self.contents.push(header, &entry.payload);
        }
        self.live.publish(&self.contents);
        // An earlier write may have stopped halfway on a full disk and left more bytes. Its entries were truncated before it
        // was tried again.
        self.clear_rest()
    }

    /// Writes zeros after the last frame, once the frames have reached the end of the earlier ones. The file reads as before.
    /// But the file system records these blocks as written in one sync, and not in each sync of a frame.
    pub(crate) fn write_zeros_ahead(&mut self) -> io::Result<()> {
        let from = self.contents.end;
        if from < self.zeros_end {
            return Ok(());
        }
        let length = self.allocated.saturating_sub(from).min(ZEROS.len() as u64);
        self.zeros_end = from + length;
        match self.file.write_at(&[IoSlice::new(&ZEROS[..length as usize])], from) {
            Err(error) if is_no_space(&error) => Ok(()),
            written => written,
        }
    }

    /// The frames before index `from`. If necessary, it reads all of them again.
    pub(crate) fn contents_before(&self, from: Index) -> Result<Contents, ScanError> {
        if let Some(contents) = rewind(&self.file, &self.contents, from) {
            return Ok(contents);
        }
        let mut contents = Contents::empty(self.contents.base, self.base_producers.clone());
        let mut pages = Pages::new(self.file.clone(), From::Cache)?;
        scan(&mut pages, &mut contents, from.prev(), Some(from))?;
        Ok(contents)
    }

    /// Whether a truncation from this index on must remove the `.idx` file first.
    pub(crate) fn may_have_indexed(&self, from: Index) -> bool {
        self.indexed_to.is_some_and(|last| last >= from)
    }

    /// Truncates the segment after `contents`, which are frames of this file. [`Active::clear_rest`] must then clear the
    /// others.
    pub(crate) fn cut(&mut self, contents: Contents) {
        if self.may_have_indexed(contents.tip.index.next()) {
            self.indexed_to = None;
            self.indexed_end = SEGMENT_HEADER_BYTES;
        }
        self.contents = contents;
        self.copy = None;
        self.live = live((self.sequence, &self.file), self.live.map.clone(), &self.contents);
    }

    /// Whether any byte after the last frame may not be zero.
    pub(crate) fn has_rest(&self) -> bool {
        self.written_end > self.contents.end
    }

    /// Writes zeros over everything after the last frame. Otherwise, if a frame is damaged later, truncated frames after it
    /// could look like its successors. If the disk is full, they stay until the next write finds room.
    ///
    /// The last bytes are cleared first, because a start after a power cut looks for remains right after the last frame.
    pub(crate) fn clear_rest(&mut self) -> io::Result<()> {
        let end = self.contents.end;
        self.written_end = self.written_end.min(self.allocated).max(end);
        while self.written_end > end {
            let length = (self.written_end - end).min(ZEROS.len() as u64);
            let from = self.written_end - length;
            self.copy = None;
            match self.file.write_at(&[IoSlice::new(&ZEROS[..length as usize])], from) {
                Ok(()) => self.writes += 1,
                Err(error) if is_no_space(&error) => return Ok(()),
                Err(error) => return Err(error),
            }
            self.written_end = from;
        }
        Ok(())
    }

    /// Makes the segment need a sync, as a write does.
    pub(crate) fn mark_dirty(&mut self) {
        self.writes += 1;
        self.copy = None;
    }

    pub(crate) fn has_copy(&self) -> bool {
        self.copy.is_some()
    }

    /// For a sync that is being planned: the copy of the new frames, and their position. `copies_next` begins another.
    pub(crate) fn take_copy(&mut self, copies_next: bool) -> Option<(u64, Bytes)> {
        let copy = std::mem::replace(&mut self.copy, copies_next.then(Vec::new))?;
        Some((self.contents.end - copy.len() as u64, copy.into()))
    }

    /// The number of writes so far, for [`Active::synced`].
    pub(crate) fn writes(&self) -> u64 {
        self.writes
    }

    /// Notes that a sync is complete which began after this many writes.
    pub(crate) fn synced(&mut self, writes: u64) {
        self.synced_writes = self.synced_writes.max(writes);
    }

    /// Whether a completed sync covers every write.
    pub(crate) fn is_clean(&self) -> bool {
        self.synced_writes == self.writes
    }

    /// What retention needs to know.
    pub(crate) fn facts(&self) -> SegmentFacts {
        SegmentFacts::of(self.sequence, &self.contents, false)
    }
}

fn live(
    (sequence, file): (u64, &Arc<dyn File>),
    map: Arc<ActiveMap>,
    contents: &Contents,
) -> Arc<ActiveView> {
    let live = ActiveView {
        sequence,
        file: file.clone(),
        map,
        base: contents.base,
        indexes: contents.indexes.clone(),
        end: AtomicU64::new(0),
        next_offset: AtomicI64::new(0),
        last_index: AtomicU64::new(0),
        max_timestamp: AtomicI64::new(0),
    };
    live.publish(contents);
    Arc::new(live)
}
