//! Reads a log while its writer writes: whole batches for consumers, entries for Raft, and offsets by time.
//!
//! Consumers get slices of the memory map, and only of bytes below the end that the caller gives. Raft gets copies, and so
//! do consumers of uncommitted records.

mod affected;
mod by_offset;
mod by_term;
mod by_time;
mod clean;
mod entries;
mod export;
mod revision;
mod tail;
mod transactions;
mod uncached;
mod uncommitted;
mod walk;

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::ids::{Index, Offset};
use caudal_broker_base::refusal::Refusal;

pub use self::by_offset::Dates;
pub use self::by_term::TermEnd;
pub use self::clean::Scanned;
pub use self::export::{Exported, Fate};
pub use self::revision::Revision;
use self::transactions::Verdict;
pub use self::transactions::Visibility;
pub use self::uncached::{Loader, Uncached, UncachedBlock};
pub use self::uncommitted::UncommittedTail;
use self::walk::{Step, Walk};
use super::clean::{Source, clean_bytes};
use super::damage::Damage;
use super::scan::ScanError;
use super::segment::Sealed;
use super::shared::{Segments, Shared, View};
use super::{FrameHeader, OffsetRange};
use crate::limits::{READ_OMITTED_BYTES_MAX, UNINDEXED_GAP_OFFSETS};

/// A handle for readers. It stays valid when segments are added or removed, and is cheap to clone.
#[derive(Clone)]
pub struct Reader {
    shared: Arc<Shared>,
    tail: Option<Arc<uncommitted::Tail>>,
    loader: Option<Arc<dyn Loader>>,
}

/// The result of a read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadBatches {
    /// Whole batches in order; each committed one is a slice of the map.
    pub batches: Vec<Bytes>,
    /// The offset at which to continue.
    pub next_offset: Offset,
    /// The total size of the batches.
    pub bytes: usize,
    /// Whether it passed markers, aborted batches or what compaction or an import left out, as opposed to offsets that a recovery skipped.
    pub has_omitted: bool,
    /// The size of the batches that a read of committed records has checked and left out.
    pub omitted_bytes: usize,
}

impl ReadBatches {
    /// A read that has not moved from an offset.
    pub fn empty(from: Offset) -> ReadBatches {
        ReadBatches { batches: Vec::new(), next_offset: from, bytes: 0, has_omitted: false, omitted_bytes: 0 }
    }

    fn push(&mut self, next_offset: Offset, batch: Bytes) {
        self.bytes += batch.len();
        self.batches.push(batch);
        self.next_offset = next_offset;
    }

    /// Whether a batch begins inside what has been read. Where two files meet, only a first batch may do that.
    fn overlaps(&self, base_offset: Offset) -> bool {
        base_offset < self.next_offset && !self.batches.is_empty()
    }

    /// Ends a read before damage, which is an error if nothing has been read.
    fn stop_at(&self, damaged: OffsetRange) -> Result<bool, ReadError> {
        match self.batches.is_empty() {
            true => {
                Err(ReadError::Damaged { first: damaged.first.max(self.next_offset), last: damaged.last })
            }
            false => Ok(false),
        }
    }
}

/// The bounds of a read.
#[derive(Clone, Copy)]
struct Request {
    /// No batch may have offsets from here on.
    end: Offset,
    /// No batch may begin here or later. It is at most `end`.
    until: Offset,
    limit: ReadLimit,
    cold: bool,
    /// See [`Walk::only_cached`].
    cached_at_ms: Option<i64>,
    visibility: Visibility,
}

/// How many bytes a read returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadLimit {
    /// At least one batch; the last one may exceed the limit.
    About(usize),
    /// At least one batch; only the first one may exceed the limit.
    FirstOrAtMost(usize),
    /// No batch at all if the first one exceeds the limit.
    AtMost(usize),
}

impl ReadLimit {
    pub fn bytes(self) -> usize {
        let (ReadLimit::About(bytes) | ReadLimit::FirstOrAtMost(bytes) | ReadLimit::AtMost(bytes)) = self;
        bytes
    }

    /// Whether a batch of `bytes` may follow what has been read.
    pub fn allows(self, read: &ReadBatches, bytes: usize) -> bool {
        match self {
            ReadLimit::About(max) => read.batches.is_empty() || read.bytes < max,
            ReadLimit::FirstOrAtMost(max) => read.batches.is_empty() || read.bytes + bytes <= max,
            ReadLimit::AtMost(max) => read.bytes + bytes <= max,
        }
    }
}

/// Why a read returns nothing.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// Stored bytes do not validate. Records before and after them can be read.
    #[error("offsets {first}..={last} are damaged")]
    Damaged {
        /// The first damaged offset.
        first: Offset,
        /// The last one.
        last: Offset,
    },
    /// An entry that Raft asks for is damaged.
    #[error("entry {index} is damaged")]
    DamagedEntry {
        /// Its index.
        index: Index,
    },
    /// The position lies before the first record or entry of the log.
    #[error("the log begins at offset {log_start}, entry {first_index}")]
    BelowStart {
        /// The first offset in the log.
        log_start: Offset,
        /// The first entry in the log.
        first_index: Index,
    },
    /// The records must be read from the remote store.
    #[error("offset {offset} is only in the remote store")]
    Remote { offset: Offset },
    /// The replica showed uncommitted records as a leader, and does not lead any more.
    #[error("records from offset {committed} onwards are not committed on this replica")]
    Withdrawn {
        /// The offset after the committed records.
        committed: Offset,
    },
    /// The remote store has the records, but cannot deliver them.
    #[error("{0}")]
    Bucket(Box<Refusal>),
    /// A file cannot be opened, mapped or read.
    #[error("reading a segment failed: {0}")]
    Io(#[from] io::Error),
}

impl From<ScanError> for ReadError {
    fn from(error: ScanError) -> ReadError {
        match error {
            ScanError::Io(error) => ReadError::Io(error),
            other => ReadError::Io(io::Error::other(other.to_string())),
        }
    }
}

impl Reader {
    pub(super) fn new(shared: Arc<Shared>) -> Reader {
        Reader { shared, tail: None, loader: None }
    }

    pub(super) fn shared(&self) -> &Arc<Shared> {
        &self.shared
    }

    /// Reads whole batches, from the one that contains `from` or else the next one, all below `end`: about `max_bytes`, but at
    /// least one batch.
    ///
    /// `end` is what the caller may show, at most the high watermark; bytes after it are not returned. The checksum of each
    /// payload is checked every time. If `cold`, pages are loaded into memory first, so that a bad sector is an error.
    /// It may wait for the disk; [`Reader::read_tail`] does not.
    ///
    /// # Errors
    /// The first batch is damaged (its offsets are marked), `from` lies before the log's start, or the file system fails.
    pub fn read(
        &self,
        from: Offset,
        end: Offset,
        max_bytes: usize,
        cold: bool,
    ) -> Result<ReadBatches, ReadError> {
        self.read_limited(from, end, ReadLimit::About(max_bytes), cold)
    }

    /// As [`Reader::read`], with any kind of limit. A batch that does not fit is not touched.
    ///
    /// # Errors
    /// As [`Reader::read`].
    pub fn read_limited(
        &self,
        from: Offset,
        end: Offset,
        limit: ReadLimit,
        cold: bool,
    ) -> Result<ReadBatches, ReadError> {
        self.read_visible((from, end), limit, cold, Visibility::ALL)
    }

    /// As [`Reader::read_limited`], for only some batches. It may return none, after passing [`READ_OMITTED_BYTES_MAX`].
    ///
    /// # Errors
    /// As [`Reader::read`]. A transactional batch counts as damaged if its marker may be.
    pub fn read_visible(
        &self,
        (from, end): (Offset, Offset),
        limit: ReadLimit,
        cold: bool,
        visibility: Visibility,
    ) -> Result<ReadBatches, ReadError> {
        self.read_request(from, Request { end, until: end, limit, cold, cached_at_ms: None, visibility })
    }

    fn read_request(&self, from: Offset, request: Request) -> Result<ReadBatches, ReadError> {
        let Request { end, visibility, .. } = request;
        let (end, hold) = match self.hold(end) {
            Err(ReadError::Withdrawn { committed }) if from < committed => (committed, None),
            hold => (end, hold?),
        };
        let skips = visibility == Visibility::COMMITTED_RECORDS && from < end;
        let start = if skips { self.shared.omitted().skip(from).min(end) } else { from };
        let mut out = self
            .read_range(start, Request { end, until: end, ..request }, &mut |_| {})
            .map_err(|error| self.or_remote(from, error))?;
        out.has_omitted |= start > from;
        if skips && out.batches.is_empty() && out.omitted_bytes >= READ_OMITTED_BYTES_MAX {
            self.shared.omitted().insert(from..out.next_offset.min(self.committed()));
        }
        if let Some(hold) = hold {
            hold.copy(&mut out.batches);
        }
        Ok(out)
    }

    /// Reads from clean files and segments, and calls `appended` with the append time of each batch.
    fn read_range(
        &self,
        from: Offset,
        request: Request,
        appended: &mut impl FnMut(i64),
    ) -> Result<ReadBatches, ReadError> {
        // Before the segments: a repair replaces a segment first, and forgets its damage then. With the old segment and without
        // its damage, missing records would look like a gap in the offsets.
        let known = self.shared.damage().clone();
        let mut segments = self.shared.segments();
        let mut out = ReadBatches::empty(from);
        let mut reloaded = false;
        while out.next_offset < request.until && request.limit.allows(&out, 1) {
            // After the segments: it is updated before any of them is removed.
            let layout = self.shared.clean.layout();
            if from < layout.log_start {
                return Err(below_start(&segments, layout.log_start));
            }
            let goes_on = match layout.source(out.next_offset) {
                Source::File(piece) => self.read_piece(piece, request, &mut out, appended)?,
                Source::Missing(range) => out.stop_at(range)?,
                Source::Remote if out.batches.is_empty() => return Err(ReadError::Remote { offset: from }),
                Source::Remote => false,
                Source::Segments { until } => match self.view(&segments, out.next_offset) {
                    Ok(Some(view)) => {
                        let request = Request { until: until.min(request.until), ..request };
                        self.read_segment(&view, &known, request, &mut out, appended)?
                    }
                    // The segments have changed since: one was sealed, or removed.
                    _ if !reloaded => {
                        reloaded = true;
                        segments = self.shared.segments();
                        true
                    }
                    Ok(None) => false,
                    Err(_) if !out.batches.is_empty() => false,
                    Err(ReadError::Damaged { last, .. }) => {
                        return Err(ReadError::Damaged { first: out.next_offset, last });
                    }
                    Err(error) => return Err(error),
                },
            };
            if !goes_on {
                break;
            }
        }
        Ok(out)
    }

    /// Whether the bytes from this offset on are among the last that this process has written to the log. On a quiet log, that
    /// may be long ago, so they need not be cached.
    pub fn is_recent(&self, from: Offset) -> bool {
        let layout = self.shared.clean.layout();
        from >= self.shared.recent_from()
            && from >= layout.end()
            && !(layout.log_start..layout.local_start).contains(&from)
    }

    /// The offset after the last record that is written, committed or not.
    pub fn written_end(&self) -> Offset {
        self.shared.segments().active.next_offset()
    }

    /// The damaged offsets that are known.
    pub fn damage(&self) -> Vec<OffsetRange> {
        self.damaged_and_lost().0
    }

    /// Whether the next record from an offset on is damaged or missing, and may be repaired.
    pub fn is_damaged_at(&self, offset: Offset) -> bool {
        let in_segment = matches!(self.shared.clean.layout().source(offset), Source::Segments { .. })
            && self.shared.damage().at(offset).is_some();
        let is_missing =
            || self.shared.missing().iter().any(|range| (range.first..=range.last).contains(&offset));
        (in_segment || is_missing()) && self.lost_at(offset).is_none()
    }

    /// The damaged range, from an offset on, that no replica has. Any other damage is being repaired.
    pub fn lost_at(&self, offset: Offset) -> Option<OffsetRange> {
        let in_segment = self.shared.damaged_entries().lost_at(offset);
        let clean = self.shared.clean.state();
        // Another replica's clean files may still have what no segment has.
        let lost = clean.lost.at(offset).or(in_segment.filter(|_| !clean.is_compacted))?;
        let last = match clean.unconfirmed.from(offset) {
            Some(unconfirmed) => lost.last.min(Offset(unconfirmed.first.0 - 1)),
            None => lost.last,
        };
        (offset <= last).then_some(OffsetRange { first: offset, last })
    }

    /// The total size of the log's frames and clean files.
    pub fn bytes(&self) -> u64 {
        let segments = self.shared.segments();
        let sealed: u64 = segments.sealed.iter().map(|sealed| sealed.facts.bytes).sum();
        clean_bytes(&self.shared.clean.layout()) + sealed + segments.active.end()
            - super::segment::SEGMENT_HEADER_BYTES
    }

    /// The segment with a record at or after an offset; `None` if no segment has one.
    fn view(&self, segments: &Segments, offset: Offset) -> Result<Option<View>, ReadError> {
        if let Some(sealed) = segments.sealed_with(offset) {
            return self.load(sealed).map(Some);
        }
        let view = segments.live();
        Ok((offset < view.next_offset).then_some(view))
    }

    /// Opens a sealed segment. If its file is missing or cannot be read at all, the whole segment is damaged.
    fn load(&self, sealed: &Sealed) -> Result<View, ReadError> {
        let error = match self.shared.load(sealed) {
            Ok(view) => return Ok(view),
            Err(ScanError::Io(error)) if error.kind() != io::ErrorKind::NotFound => return Err(error.into()),
            Err(error) => error,
        };
        let sequence = sealed.header.sequence;
        if self.shared.segments().sealed.iter().all(|other| other.header.sequence != sequence) {
            // The segment does not belong to the log any more.
            return Err(error.into());
        }
        let (first, next) = (sealed.base.next_offset, sealed.tip.next_offset);
        let OffsetRange { first, last } = self.mark(sealed.base.index.next(), first, next);
        Err(ReadError::Damaged { first, last })
    }

    /// Adds a segment's batches. Returns whether to read on.
    fn read_segment(
        &self,
        view: &View,
        known: &Damage,
        Request { end, until, limit, cold, cached_at_ms, visibility }: Request,
        out: &mut ReadBatches,
        appended: &mut impl FnMut(i64),
    ) -> Result<bool, ReadError> {
        let damaged = |from: Offset, to: Offset| known.from(from).filter(|range| range.first < to);
        let mut walk = Walk::resume(view, out.next_offset, limit.bytes().saturating_sub(out.bytes), cold)
            .only_cached(cached_at_ms);
        while out.next_offset < until && limit.allows(out, 1) {
            let bad = match walk.step(end)? {
                Step::Frame { header, position }
                    if header.replaces_damage() && out.next_offset < header.base_offset =>
                {
                    let first = walk.payload(&header, position).ok().and_then(|first| lost_from(&first));
                    let first = first.unwrap_or(out.next_offset).max(out.next_offset);
                    if first >= header.base_offset.min(until) {
                        continue;
                    }
                    self.lose(first, header.base_offset)
                }
                Step::Frame { header, .. }
                    if header.count == 0 || header.next_offset() <= out.next_offset =>
                {
                    continue;
                }
                Step::Frame { header, .. } if header.next_offset() > end => {
                    out.next_offset = out.next_offset.max(header.base_offset.min(until));
                    return Ok(out.next_offset == until);
                }
                Step::Frame { header, position } if header.base_offset < until => {
                    if !limit.allows(out, header.payload_len as usize) || out.overlaps(header.base_offset) {
                        return Ok(false);
                    }
                    let batch = match damaged(out.next_offset, header.next_offset()) {
                        Some(range) => return out.stop_at(range),
                        None => walk.payload(&header, position).ok(),
                    };
                    if header.next_offset() >= until {
                        view.indexes.bookmarks().add(walk.bookmark());
                    }
                    match self.add_batch(&header, batch, visibility, out, appended)? {
                        true => continue,
                        false => return Ok(false),
                    }
                }
                Step::Frame { .. } | Step::End => {
                    // The segment has nothing more below `until`.
                    let next = view.next_offset.min(until);
                    let Some(range) = damaged(out.next_offset, next) else {
                        // An import skips what its source had aborted or cleaned. A recovery skips far more.
                        out.has_omitted |= (1..UNINDEXED_GAP_OFFSETS).contains(&(next.0 - out.next_offset.0));
                        out.next_offset = out.next_offset.max(next);
                        return Ok(true);
                    };
                    range
                }
                Step::Damaged { index, first, next } => {
                    let range = self.mark(index, first, next);
                    if next <= out.next_offset || next == first || first >= until {
                        continue;
                    }
                    range
                }
            };
            return out.stop_at(bad);
        }
        Ok(true)
    }

    /// Adds a batch if it is visible; `None` stands for a damaged payload. Returns whether to read on.
    fn add_batch(
        &self,
        header: &FrameHeader,
        batch: Option<Bytes>,
        visibility: Visibility,
        out: &mut ReadBatches,
        appended: &mut impl FnMut(i64),
    ) -> Result<bool, ReadError> {
        let Some(batch) = batch else {
            return out.stop_at(self.mark(header.index, header.base_offset, header.next_offset()));
        };
        match self.verdict(header, &batch, visibility)? {
            Verdict::Return => {
                appended(header.append_time);
                out.push(header.next_offset(), batch);
            }
            Verdict::Skip => {
                (out.next_offset, out.has_omitted) = (header.next_offset(), true);
                out.omitted_bytes += if visibility.committed_only { batch.len() } else { 0 };
                return Ok(out.omitted_bytes < READ_OMITTED_BYTES_MAX);
            }
            Verdict::Stop => return Ok(false),
            Verdict::Damaged(range) => return out.stop_at(range),
        }
        Ok(true)
    }

    /// Marks records up to before `next` as lost on every replica, so that readers do not wait for their repair.
    fn lose(&self, first: Offset, next: Offset) -> OffsetRange {
        let lost = OffsetRange { first, last: Offset(next.0 - 1) };
        self.shared.damaged_entries().lose_all([lost]);
        lost
    }

    /// Marks damaged entries from an index on, and their records. Returns the whole range that contains these records.
    pub(super) fn mark(&self, index: Index, first: Offset, next: Offset) -> OffsetRange {
        let range = OffsetRange { first, last: Offset(next.0 - 1) };
        let records = Some(range).filter(|_| first < next);
        self.shared.note_damage(index, records);
        records.and_then(|_| self.shared.damage().at(first)).unwrap_or(range)
    }
}

/// The first lost record, according to an entry of kind *loss*.
fn lost_from(payload: &[u8]) -> Option<Offset> {
    payload.try_into().ok().map(i64::from_le_bytes).map(Offset)
}

fn below_start(segments: &Segments, log_start: Offset) -> ReadError {
    let first = segments.sealed.first().map_or(segments.active.base, |sealed| sealed.base);
    ReadError::BelowStart { log_start, first_index: first.index.next() }
}

#[cfg(test)]
mod tests;
