//! Finds offsets by time.

use std::cell::Cell;

use bytes::Bytes;
use caudal_broker_base::ids::Offset;

use super::walk::{Step, Walk};
use super::{ReadError, Reader};

use crate::clean::Piece;
use crate::damage::Damage;
use crate::limits::INFLATE_BYTES_MAX;
use crate::segment::Sealed;
use crate::shared::View;
use crate::{FrameHeader, OffsetRange};

/// The offset and the timestamp of a record.
type Found = Option<(Offset, i64)>;

impl Reader {
    /// The first record below `end` whose timestamp is `timestamp_ms` or later: its offset and its timestamp. `None` if there
    /// is none.
    ///
    /// If the time falls among damaged records that no reachable replica has, the result is the first of them, with
    /// `timestamp_ms`. A consumer that starts there gets an error, or the records if a replica has returned.
    ///
    /// # Errors
    /// The file system fails, or records before the result are damaged and may still be repaired.
    pub fn offset_for_time(&self, timestamp_ms: i64, end: Offset) -> Result<Found, ReadError> {
        let mut search = Search::new(self, end);
        let found = search.first_since(timestamp_ms)?;
        let before = found.map_or(end, |(offset, _)| offset);
        for lost in search.lost_before(before)? {
            // The header of a damaged batch may be intact. Otherwise, the record after it is the only evidence.
            let is_at_time = self.record_at(lost.last, end)?.is_none_or(|(offset, dates)| {
                dates.made >= timestamp_ms && (offset <= lost.last || offset == before)
            });
            if is_at_time {
                return Ok(Some((lost.first, timestamp_ms)));
            }
        }
        Ok(found)
    }

    /// The first of the records below `end` with the largest timestamp: its offset and its timestamp. `None` if there is no
    /// record.
    ///
    /// # Errors
    /// The file system fails, or records are damaged and may still be repaired.
    pub fn newest_record(&self, end: Offset) -> Result<Found, ReadError> {
        let mut search = Search::new(self, end);
        let found = search.newest_timestamp()?.map_or(Ok(None), |newest| search.first_since(newest))?;
        search.lost_before(end).map(|_| found)
    }
}

/// A search of the intact records below `end`.
struct Search<'a> {
    reader: &'a Reader,
    end: Offset,
    /// What was known to be damaged at the start, since the time indexes may lack it, and what the search has met.
    damage: Damage,
}

impl<'a> Search<'a> {
    fn new(reader: &'a Reader, end: Offset) -> Self {
        let mut damage = Damage::default();
        reader.damage().into_iter().chain(reader.shared.missing()).for_each(|range| damage.mark(range));
        Search { reader, end, damage }
    }

    /// The damaged ranges that begin before an offset. Fails if one of them may still be repaired.
    fn lost_before(mut self, offset: Offset) -> Result<Vec<OffsetRange>, ReadError> {
        let layout = self.reader.shared.clean.layout();
        self.damage.heal(Offset(0), layout.log_start);
        let lost = |&OffsetRange { first, last }: &OffsetRange| match self.reader.lost_at(first) {
            Some(_) => Ok(OffsetRange { first, last }),
            None => Err(ReadError::Damaged { first, last }),
        };
        self.damage.ranges().iter().filter(|range| range.first < offset).map(lost).collect()
    }

    fn first_since(&mut self, timestamp_ms: i64) -> Result<Found, ReadError> {
        let Search { reader, end, .. } = *self;
        let _hold = reader.hold(end)?;
        let segments = reader.shared.segments();
        let (found, start) = reader.find_clean(
            (Offset(0), end),
            || timestamp_ms,
            |piece, range| self.note_in_file(piece, range),
            |batch, from| {
                in_batch((batch.first(), batch.header.max_timestamp), &batch.bytes, timestamp_ms, from)
            },
        )?;
        if found.is_some() {
            return Ok(found);
        }
        for sealed in &segments.sealed {
            if sealed.facts.max_timestamp.is_none_or(|newest| newest < timestamp_ms)
                || sealed.tip.next_offset <= start
            {
                continue;
            }
            if sealed.base.next_offset >= end {
                return Ok(None);
            }
            let Some(view) = self.load(sealed, start)? else { continue };
            if let Some(found) = self.in_segment(&view, timestamp_ms, start)? {
                return Ok(Some(found));
            }
        }
        if segments.active.max_timestamp() < timestamp_ms {
            return Ok(None);
        }
        self.in_segment(&segments.live(), timestamp_ms, start)
    }

    fn in_segment(&mut self, view: &View, timestamp_ms: i64, start: Offset) -> Result<Found, ReadError> {
        let (position, end) = (view.indexes.read().1.before(timestamp_ms), self.end);
        let mut walk = Walk::from_position(view, position, true);
        let mut reached = view.base.next_offset;
        while reached < end.min(view.next_offset) {
            match walk.step(end)? {
                Step::End => return Ok(None),
                Step::Damaged { index, first, next } => {
                    self.note(self.reader.mark(index, first, next), start);
                    reached = next;
                }
                Step::Frame { header, position } => {
                    reached = header.next_offset();
                    let newer = header.count > 0 && header.max_timestamp >= timestamp_ms;
                    if !newer || reached <= start || reached > end {
                        continue;
                    }
                    let Some(batch) = self.payload(&mut walk, (&header, position), start) else { continue };
                    if let Some(found) =
                        in_batch((header.base_offset, header.max_timestamp), &batch, timestamp_ms, start)
                    {
                        return Ok(Some(found));
                    }
                }
            }
        }
        Ok(None)
    }

    fn newest_timestamp(&mut self) -> Result<Option<i64>, ReadError> {
        let Search { reader, end, .. } = *self;
        let _hold = reader.hold(end)?;
        let segments = reader.shared.segments();
        let newest = Cell::new(None);
        let at_least = || newest.get().unwrap_or(i64::MIN);
        let damaged = |piece: &Piece, range| self.note_in_file(piece, range);
        let (_, start) = reader.find_clean((Offset(0), end), at_least, damaged, |batch, from| {
            let timestamp = match batch.first() >= from {
                true => Some(batch.header.max_timestamp),
                false => newest_from(&batch.bytes, from),
            };
            newest.set(newest.get().max(timestamp));
            None::<()>
        })?;
        let mut newest = newest.get();
        for sealed in &segments.sealed {
            let (first, next) = (sealed.base.next_offset, sealed.tip.next_offset);
            if sealed.facts.max_timestamp <= newest || next <= start || first >= end {
                continue;
            }
            newest = newest.max(match first >= start && next <= end {
                true => sealed.facts.max_timestamp,
                false => self.load(sealed, start)?.map_or(Ok(None), |view| self.newest_in(&view, start))?,
            });
        }
        if Some(segments.active.max_timestamp()) > newest {
            newest = newest.max(self.newest_in(&segments.live(), start)?);
        }
        Ok(newest)
    }

    /// The largest timestamp of a segment's records from `start` on.
    fn newest_in(&mut self, view: &View, start: Offset) -> Result<Option<i64>, ReadError> {
        let mut walk = Walk::over_headers(view, start.max(view.base.next_offset), true);
        let mut newest = None;
        loop {
            match walk.step(self.end)? {
                Step::Frame { header, .. } if header.next_offset() > self.end => return Ok(newest),
                Step::Frame { header, .. } if header.count == 0 || header.next_offset() <= start => {}
                Step::Frame { header, position } if header.base_offset < start => {
                    // The segment's newest record may already be deleted.
                    let Some(batch) = self.payload(&mut walk, (&header, position), start) else { continue };
                    newest = newest.max(newest_from(&batch, start));
                }
                Step::Frame { header, .. } => newest = newest.max(Some(header.max_timestamp)),
                // Frames after the end may be truncated while they are read.
                Step::Damaged { index, first, next } if first < self.end => {
                    self.note(self.reader.mark(index, first, next), start);
                }
                Step::Damaged { .. } | Step::End => return Ok(newest),
            }
        }
    }

    /// `None` if the whole segment is damaged.
    fn load(&mut self, sealed: &Sealed, start: Offset) -> Result<Option<View>, ReadError> {
        match self.reader.load(sealed) {
            Err(ReadError::Damaged { first, last }) => {
                self.note(OffsetRange { first, last }, start);
                Ok(None)
            }
            view => view.map(Some),
        }
    }

    fn payload(
        &mut self,
        walk: &mut Walk<'_>,
        (header, position): (&FrameHeader, u64),
        start: Offset,
    ) -> Option<Bytes> {
        let payload = walk.payload(header, position).ok();
        if payload.is_none() {
            self.note(self.reader.mark(header.index, header.base_offset, header.next_offset()), start);
        }
        payload
    }

    fn note_in_file(&mut self, piece: &Piece, range: OffsetRange) {
        self.reader.shared.clean.mark(piece, range);
        self.note(OffsetRange { last: range.last.min(Offset(piece.next.0 - 1)), ..range }, piece.first);
    }

    /// Offsets before `start` are deleted, or are read from another file.
    fn note(&mut self, range: OffsetRange, start: Offset) {
        let first = range.first.max(start);
        if first <= range.last {
            self.damage.mark(OffsetRange { first, ..range });
        }
    }
}

/// The largest timestamp of a batch's records from an offset on.
pub(super) fn newest_from(batch: &Bytes, from: Offset) -> Option<i64> {
    let records = caudal_proto::batch::records(batch, INFLATE_BYTES_MAX).ok()?.filter_map(Result::ok);
    records.filter(|record| record.offset >= from.0).map(|record| record.timestamp).max()
}

/// The first such record of a batch; if the batch cannot be decoded, its first record.
pub(super) fn in_batch(
    (base_offset, max_timestamp): (Offset, i64),
    batch: &Bytes,
    timestamp_ms: i64,
    log_start: Offset,
) -> Option<(Offset, i64)> {
    let whole = Some((base_offset.max(log_start), max_timestamp));
    let Ok(records) = caudal_proto::batch::records(batch, INFLATE_BYTES_MAX) else { return whole };
    for record in records {
        let Ok(record) = record else { return whole };
        if record.timestamp >= timestamp_ms && record.offset >= log_start.0 {
            return Some((Offset(record.offset), record.timestamp));
        }
    }
    None
}
