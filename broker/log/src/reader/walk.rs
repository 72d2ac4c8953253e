//! Steps through the frames of one segment in its map.

use std::io;

use bytes::Bytes;
use caudal_broker_base::ids::{Index, Offset, Position};

use crate::bookmarks::Bookmark;
use crate::index::{INDEX_STEP_BYTES, IndexEntry};
use crate::limits::FRESH_TAIL_MS;
use crate::pages::{From, Pages, is_bad_sector};
use crate::scan::{Resume, resync};
use crate::segment::SEGMENT_HEADER_BYTES;
use crate::shared::View;
use crate::{FRAME_HEADER_BYTES, FrameHeader, Map, Tip};

/// How many bytes are loaded into memory at a time.
const POPULATE_BYTES: u64 = 1024 * 1024;

/// The same after the expected end of a walk: about the distance from one indexed frame to the next.
const POPULATE_SMALL_BYTES: u64 = INDEX_STEP_BYTES;

/// What the next step finds.
pub(super) enum Step {
    /// An intact header. [`Walk::payload`] reads its payload.
    Frame { header: FrameHeader, position: u64 },
    /// Frames that cannot be read any more: the first has `index`, and their records go from `first` to before `next`. The walk
    /// continues after them.
    Damaged { index: Index, first: Offset, next: Offset },
    /// The end of the segment.
    End,
}

/// A position between two frames.
pub(super) struct Walk<'a> {
    view: &'a View,
    /// Replaces the view's map in a walk that may take many slices.
    own_map: Option<Box<dyn Map>>,
    position: u64,
    /// The end of the frame before. After an index entry, only the next frame's index and offset are known.
    tip: Tip,
    /// Whether the chain value in `tip` is known.
    chained: bool,
    /// Whether pages are loaded into memory first.
    cold: bool,
    /// The current time, if the walk must not wait for the disk.
    cached_at_ms: Option<i64>,
    /// Where the walk will probably end. After that, pages are loaded in small steps.
    expected_end: u64,
    /// The bytes before this position were loaded, or were found in the cache.
    populated: u64,
}

/// A payload that does not validate, or that the disk cannot read.
pub(super) struct BadPayload;

impl<'a> Walk<'a> {
    /// From the last indexed frame at or before an offset.
    pub(super) fn from_offset(view: &'a View, offset: Offset, cold: bool) -> Walk<'a> {
        let entry = view.indexes.read().0.by_offset(offset);
        Walk::from_entry(view, entry, cold)
    }

    /// For a read of about `bytes`. It begins at the end of an earlier read that stopped before this offset, or else like
    /// [`Walk::from_offset`].
    pub(super) fn resume(view: &'a View, offset: Offset, bytes: usize, cold: bool) -> Walk<'a> {
        let walk = match view.indexes.bookmarks().at(offset) {
            Some(Bookmark { position, tip }) => {
                Walk { position, tip, populated: position, ..Walk::from_entry(view, None, cold) }
            }
            None => Walk::from_offset(view, offset, cold),
        };
        let own_map = if cold { view.map.with_own_count() } else { None };
        Walk { own_map, expected_end: walk.position.saturating_add(bytes as u64), ..walk }
    }

    /// Given the current time, a step fails with `WouldBlock` instead of waiting for the disk.
    pub(super) fn only_cached(self, now_ms: Option<i64>) -> Walk<'a> {
        Walk { cached_at_ms: now_ms, ..self }
    }

    /// The end of the frame that the last step has returned.
    pub(super) fn bookmark(&self) -> Bookmark {
        Bookmark { position: self.position, tip: self.tip }
    }

    /// Like [`Walk::from_offset`], but for headers without payloads.
    pub(super) fn over_headers(view: &'a View, offset: Offset, cold: bool) -> Walk<'a> {
        Walk { expected_end: 0, ..Walk::from_offset(view, offset, cold) }
    }

    /// From the last indexed frame at or before a position; `None` starts at the first frame.
    pub(super) fn from_position(view: &'a View, position: Option<Position>, cold: bool) -> Walk<'a> {
        let entry = position.and_then(|position| view.indexes.read().0.by_position(position));
        Walk::from_entry(view, entry, cold)
    }

    fn from_entry(view: &'a View, entry: Option<IndexEntry>, cold: bool) -> Walk<'a> {
        let (position, tip, chained) = match entry {
            Some(entry) if entry.position.0 > SEGMENT_HEADER_BYTES => {
                (entry.position.0, before(&entry), false)
            }
            _ => (SEGMENT_HEADER_BYTES, view.base, true),
        };
        Walk {
            view,
            own_map: None,
            position,
            tip,
            chained,
            cold,
            cached_at_ms: None,
            expected_end: view.end,
            populated: position,
        }
    }

    /// The next frame. The caller knows that more records below `end` exist, so there must be one.
    pub(super) fn step(&mut self, end: Offset) -> io::Result<Step> {
        #[cfg(test)]
        tests::STEPS.set(tests::STEPS.get() + 1);
        if self.position >= self.view.end {
            return Ok(Step::End);
        }
        let position = self.position;
        self.require_cached(position + FRAME_HEADER_BYTES as u64)?;
        if let Some(header) = self.header()? {
            self.position += header.frame_bytes();
            (self.tip, self.chained) = (Tip::of(&header), true);
            self.require_cached(self.position)?;
            return Ok(Step::Frame { header, position });
        }
        if self.cached_at_ms.is_some() {
            // The search for the next intact frame reads the file.
            return Err(io::ErrorKind::WouldBlock.into());
        }
        self.skip(end)
    }

    /// In a walk that must not wait, fails unless the bytes before a position are cached.
    fn require_cached(&mut self, until: u64) -> io::Result<()> {
        let Some(now_ms) = self.cached_at_ms.filter(|_| until > self.populated) else { return Ok(()) };
        // Append times never decrease, so everything from a fresh frame on was written since.
        if self.tip.append_time.abs_diff(now_ms) < FRESH_TAIL_MS {
            self.populated = u64::MAX;
            return Ok(());
        }
        let start = self.populated;
        let length = self.step_from(start, until);
        if self.view.map.uncached_bytes(start, length as usize) > 0 {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        self.populated = start + length;
        Ok(())
    }

    /// How many bytes from `start` on are loaded or checked at once, if those before `until` are needed.
    fn step_from(&self, start: u64, until: u64) -> u64 {
        let step = self.expected_end.saturating_sub(start).min(POPULATE_BYTES) + POPULATE_SMALL_BYTES;
        step.max(until - start).min(self.view.end - start)
    }

    /// The payload of a frame of this walk.
    pub(super) fn payload(&mut self, header: &FrameHeader, position: u64) -> Result<Bytes, BadPayload> {
        let start = position + FRAME_HEADER_BYTES as u64;
        self.populate(start, u64::from(header.payload_len)).map_err(|_| BadPayload)?;
        let map = self.own_map.as_deref().unwrap_or(&*self.view.map);
        let payload = map.slice(start, header.payload_len as usize);
        if !header.check_payload(&payload) {
            return Err(BadPayload);
        }
        Ok(payload)
    }

    /// As [`Walk::payload`], whether it is intact or not; empty if the disk cannot read it.
    pub(super) fn unverified_payload(&mut self, header: &FrameHeader, position: u64) -> Bytes {
        let start = position + FRAME_HEADER_BYTES as u64;
        match self.populate(start, u64::from(header.payload_len)) {
            Ok(()) => self.view.map.slice(start, header.payload_len as usize),
            Err(_) => Bytes::new(),
        }
    }

    /// The header at this position; `None` if there is no intact one that follows the frame before.
    fn header(&mut self) -> io::Result<Option<FrameHeader>> {
        let length = FRAME_HEADER_BYTES as u64;
        if self.position + length > self.view.end {
            return Ok(None);
        }
        match self.populate(self.position, length) {
            Ok(()) => {}
            Err(error) if is_bad_sector(&error) => return Ok(None),
            Err(error) => return Err(error),
        }
        let mut bytes = [0; FRAME_HEADER_BYTES];
        self.view.map.copy_to(self.position, &mut bytes);
        let Ok(header) = FrameHeader::parse(&bytes) else { return Ok(None) };
        let follows = if self.chained {
            self.tip.is_followed_by(&header)
        } else {
            header.index == self.tip.index.next() && header.base_offset == self.tip.next_offset
        };
        Ok((follows && self.position + header.frame_bytes() <= self.view.end).then_some(header))
    }

    /// Skips frames that cannot be read, up to the next one that can.
    fn skip(&mut self, end: Offset) -> io::Result<Step> {
        let (index, first) = (self.tip.index.next(), self.tip.next_offset);
        let known = self.view.indexes.read().0.after(Position(self.position));
        let limit = known.map_or(self.view.end, |entry| entry.position.0);
        let mut pages = Pages::new(self.view.file.clone(), From::Cache)?.cut(limit);
        if let Some((header, position)) =
            resync(Resume::LastRun, &mut pages, &self.tip, self.position, self.tip.index)?
        {
            self.position = position;
            self.tip = Tip { chain: header.prev, index: header.index.prev(), ..self.tip };
            self.tip.next_offset = header.base_offset;
            return Ok(Step::Damaged { index, first, next: header.base_offset });
        }
        self.position = limit;
        self.populated = self.populated.max(limit);
        let next = match known {
            Some(entry) => {
                (self.tip, self.chained) = (before(&entry), false);
                entry.offset
            }
            None => self.view.next_offset.min(end),
        };
        Ok(Step::Damaged { index, first, next: next.max(first) })
    }

    /// Loads a range into memory, with some bytes after it. A bad sector is an error here; it would be a signal later.
    fn populate(&mut self, position: u64, length: u64) -> io::Result<()> {
        if !self.cold || position + length <= self.populated {
            return Ok(());
        }
        let start = position.max(self.populated);
        let ahead = self.step_from(start, position + length);
        match self.view.map.populate(start, ahead as usize) {
            Ok(()) => self.populated = start + ahead,
            // The error may be in the bytes after the range, and not in the range itself.
            Err(_) => self.view.map.populate(position, length as usize)?,
        }
        Ok(())
    }
}

/// The end of the entry before an indexed frame, as far as the index tells.
fn before(entry: &IndexEntry) -> Tip {
    Tip {
        index: entry.index.prev(),
        term: caudal_broker_base::ids::Term(0),
        next_offset: entry.offset,
        append_time: i64::MIN,
        chain: 0,
    }
}

#[cfg(test)]
mod tests;
