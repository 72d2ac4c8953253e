//! Reads entries for Raft. They are copied from the file, so that they hold no slice of the map.

use bytes::Bytes;
use caudal_broker_base::ids::{Index, Offset, Position};

use super::{ReadError, Reader, below_start};
use crate::pages::{From, Pages};
use crate::segment::SEGMENT_HEADER_BYTES;
use crate::shared::View;
use crate::{Entry, EntryEnd, FRAME_HEADER_BYTES, FrameHeader, Head, Kind, Tip};

impl Reader {
    /// The entries from `from` to before `to`, which is at most one after the last written entry: about `max_bytes`, but at
    /// least one entry. Each is checked with its payload.
    ///
    /// # Errors
    /// The first entry is damaged, or lies before the log's first; or the file system fails.
    pub fn entries(&self, from: Index, to: Index, max_bytes: usize) -> Result<Vec<Entry>, ReadError> {
        self.chained_entries(from, to, max_bytes).map(|(_, entries)| entries)
    }

    /// Like [`Reader::entries`], with the chain value of the entry before the first.
    ///
    /// # Errors
    /// As [`Reader::entries`].
    pub fn chained_entries(
        &self,
        from: Index,
        to: Index,
        max_bytes: usize,
    ) -> Result<(Option<u32>, Vec<Entry>), ReadError> {
        let mut entries: Vec<Entry> = Vec::new();
        let (mut bytes, mut prev) = (0, None);
        let walked = self.walk(from, to, |pages, header, position| {
            let payload = pages.get(position.0 + FRAME_HEADER_BYTES as u64, header.payload_len as usize)?;
            if !header.check_payload(payload) {
                return Err(ReadError::DamagedEntry { index: header.index });
            }
            bytes += FRAME_HEADER_BYTES + payload.len();
            prev = prev.or(Some(header.prev));
            entries.push(header.entry(Bytes::copy_from_slice(payload)));
            Ok(bytes < max_bytes)
        });
        match walked {
            Err(ReadError::DamagedEntry { .. }) if !entries.is_empty() => Ok((prev, entries)),
            walked => walked.map(|()| (prev, entries)),
        }
    }

    /// The ends of the entries from `from` to before `to`, limited like [`Reader::entries`]; payloads are not read.
    ///
    /// # Errors
    /// An entry is damaged, or `from` lies before the log's first; or the file system fails.
    pub fn entry_ends(&self, from: Index, to: Index) -> Result<Vec<EntryEnd>, ReadError> {
        let mut entry_ends = Vec::new();
        self.walk(from, to, |_, header, _| {
            let (next_offset, append_time) = (header.next_offset(), header.append_time);
            entry_ends.push(EntryEnd { next_offset, append_time, chain: Some(header.crc) });
            Ok(true)
        })?;
        Ok(entry_ends)
    }

    /// The heads in the entries up to `applied`, from the segment that reaches the offset `from` to the first head with the
    /// number `last`. The result ends early at an unreadable entry.
    pub fn heads(&self, from: Offset, last: u64, applied: Index) -> Vec<Head> {
        let (segments, mut heads) = (self.shared.segments(), Vec::<Head>::new());
        let segment = segments.sealed.iter().find(|sealed| sealed.tip.next_offset >= from);
        let first = segment.map_or(segments.active.base, |sealed| sealed.base).index.next();
        let _ = self.walk(first, applied.next(), |pages, header, position| {
            if header.kind == Kind::Tiered {
                let payload =
                    pages.get(position.0 + FRAME_HEADER_BYTES as u64, header.payload_len as usize)?;
                let head = Head::decode(payload).filter(|_| header.check_payload(payload));
                heads.extend(head.filter(|head| head.follows(heads.last())));
            }
            Ok(heads.last().is_none_or(|head| head.link.object.number < last))
        });
        heads
    }

    /// Whether the log lacks a committed entry, or has another one in its place. `false` if that cannot be determined.
    pub fn contradicts(&self, committed: &Tip) -> bool {
        let ends = self.entry_ends(committed.index, committed.index.next());
        ends.is_ok_and(|ends| ends.first().is_none_or(|end| end.chain != Some(committed.chain)))
    }

    /// Visits the frames from `from` to before `to`, until there are no more or the visitor returns `false`. A damaged entry is
    /// noted for repair.
    fn walk(
        &self,
        from: Index,
        to: Index,
        visit: impl FnMut(&mut Pages, &FrameHeader, Position) -> Result<bool, ReadError>,
    ) -> Result<(), ReadError> {
        let cuts = self.shared.cuts();
        let walked = self.walk_segments(from, to, visit);
        // Entries that are truncated during the walk only look damaged.
        if let Err(ReadError::DamagedEntry { index }) = walked
            && self.shared.cuts() == cuts
        {
            self.shared.damaged_entries().note(index);
        }
        walked
    }

    fn walk_segments(
        &self,
        from: Index,
        to: Index,
        mut visit: impl FnMut(&mut Pages, &FrameHeader, Position) -> Result<bool, ReadError>,
    ) -> Result<(), ReadError> {
        let segments = self.shared.segments();
        let mut next = from;
        while next < to {
            let view = match segments.sealed_at(next) {
                Some(sealed) => match self.load(sealed) {
                    Err(ReadError::Damaged { .. }) => return Err(ReadError::DamagedEntry { index: next }),
                    view => view?,
                },
                None => segments.live(),
            };
            if next <= view.base.index {
                let first = segments.sealed.first().map_or(segments.active.base, |sealed| sealed.base);
                let lost = ReadError::DamagedEntry { index: next };
                return Err(if next <= first.index {
                    below_start(&segments, segments.log_start)
                } else {
                    lost
                });
            }
            if next > view.last_index {
                break;
            }
            match walk_segment(&view, next, to, &mut visit)? {
                Some(index) => next = index,
                None => break,
            }
        }
        Ok(())
    }
}

/// Visits the frames of one segment. Returns the index after them; `None` if the visitor returned `false`.
fn walk_segment(
    view: &View,
    from: Index,
    to: Index,
    visit: &mut impl FnMut(&mut Pages, &FrameHeader, Position) -> Result<bool, ReadError>,
) -> Result<Option<Index>, ReadError> {
    let mut pages = Pages::new(view.file.clone(), From::Cache)?.cut(view.end);
    let known = view.indexes.read().0.by_index(from);
    let (mut position, mut index) = known
        .map_or((Position(SEGMENT_HEADER_BYTES), view.base.index.next()), |entry| {
            (entry.position, entry.index)
        });
    while index < to && index <= view.last_index {
        let damaged = || ReadError::DamagedEntry { index: index.max(from) };
        let header = FrameHeader::parse(pages.get(position.0, FRAME_HEADER_BYTES)?).map_err(|_| damaged())?;
        if header.index != index {
            return Err(damaged());
        }
        if index >= from && !visit(&mut pages, &header, position)? {
            return Ok(None);
        }
        position.0 += header.frame_bytes();
        index = index.next();
    }
    Ok(Some(index))
}
