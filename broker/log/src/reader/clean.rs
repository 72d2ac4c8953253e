//! Reads from clean files, and reads whole ranges of a log for the cleaner and for other replicas.

use std::io;
use std::sync::Arc;

use caudal_broker_base::ids::Offset;
use caudal_proto::batch::Header;

use super::{ReadBatches, ReadError, ReadLimit, Reader, Request, Visibility};
use crate::clean::{Piece, StoredBatch, Unreadable};
use crate::{OffsetRange, Pace};

/// The result of [`Reader::scan`].
#[derive(Debug)]
pub struct Scanned {
    /// The first and the last one may have records outside the range.
    pub batches: Vec<StoredBatch>,
    /// The offset at which to continue.
    pub next: Offset,
    /// How much was read, including aborted batches.
    pub bytes: usize,
}

impl Reader {
    /// Reads about `max_bytes` of the batches that have offsets from `from` to before `until`. All these offsets must be below
    /// the last stable offset. Aborted batches and markers are left out, so clean files never contain any.
    ///
    /// # Errors
    /// As [`Reader::read`].
    pub fn scan(&self, from: Offset, until: Offset, max_bytes: usize) -> Result<Scanned, ReadError> {
        self.load_first(from, max_bytes);
        let request = Request {
            end: Offset(i64::MAX),
            until,
            limit: ReadLimit::About(max_bytes),
            cold: true,
            cached_at_ms: None,
            visibility: Visibility::COMMITTED_RECORDS,
        };
        let mut append_times = Vec::new();
        let read = self.read_range(from, request, &mut |time| append_times.push(time))?;
        let stored = |(bytes, append_time)| {
            let bytes: bytes::Bytes = bytes;
            Ok(StoredBatch { append_time, header: Header::parse(&bytes).map_err(io::Error::other)?, bytes })
        };
        let batches = read.batches.into_iter().zip(append_times).map(stored).collect::<io::Result<_>>()?;
        Ok(Scanned { batches, next: read.next_offset.min(until), bytes: read.bytes + read.omitted_bytes })
    }

    /// Verifies the first clean file that ends after an offset, past the page cache. Returns its end, and the number of damaged
    /// places in it; `None` if there is no such file.
    ///
    /// # Errors
    /// The file system fails, or `pace` stops the scrub.
    pub fn scrub_clean(&self, after: Offset, pace: &Arc<dyn Pace>) -> io::Result<Option<(Offset, usize)>> {
        self.shared.clean.scrub(after, pace)
    }

    /// Adds the batches of a piece. Returns whether to read on. If the file was replaced meanwhile, it adds nothing.
    pub(super) fn read_piece(
        &self,
        piece: &Piece,
        request: Request,
        out: &mut ReadBatches,
        appended: &mut impl FnMut(i64),
    ) -> Result<bool, ReadError> {
        let mut until = request.until.min(piece.next);
        match self.shared.clean.state().damaged.from(out.next_offset) {
            Some(range) if range.first <= out.next_offset => return out.stop_at(range),
            Some(range) => until = until.min(range.first),
            None => {}
        }
        let damaged = |out: &ReadBatches, range: OffsetRange| {
            let last = range.last.min(Offset(piece.next.0 - 1));
            if self.shared.clean.mark(piece, range)
                && self.is_damaged_in_file(range.first.max(out.next_offset))
            {
                return out.stop_at(OffsetRange { last, ..range });
            }
            Ok(true)
        };
        let batches = match self.shared.clean.batches(piece, out.next_offset, until) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return damaged(out, OffsetRange { first: piece.first, last: Offset(piece.next.0 - 1) });
            }
            batches => batches?,
        };
        let decisions = self.decisions();
        for batch in batches {
            let batch = match batch {
                Ok(batch) => batch,
                Err(Unreadable::Damaged(range)) => return damaged(out, range),
                Err(Unreadable::Io(_)) if !out.batches.is_empty() => return Ok(false),
                Err(Unreadable::Io(error)) => return Err(error.into()),
            };
            if batch.next() > request.end {
                out.next_offset = out.next_offset.max(batch.first().min(request.end));
                return Ok(false);
            }
            // The cleaner may have passed the start of a transaction before its end was damaged.
            if request.visibility.committed_only && decisions.iter().any(|it| it.hides(&batch.header)) {
                continue;
            }
            if !request.limit.allows(out, batch.bytes.len()) || out.overlaps(batch.first()) {
                return Ok(false);
            }
            appended(batch.append_time);
            out.push(batch.next(), batch.bytes);
            if !request.limit.allows(out, 1) {
                return Ok(false);
            }
        }
        out.has_omitted |= out.next_offset < until;
        out.next_offset = out.next_offset.max(until);
        Ok(true)
    }

    fn is_damaged_in_file(&self, offset: Offset) -> bool {
        self.shared.clean.state().damaged.at(offset).is_some()
    }

    /// Visits the batches of the clean files from `from` to before `end` that have a record at or after `min_timestamp`, until
    /// `visit` returns a result. Damaged batches are skipped, and passed to `damaged`. Also returns the first offset that is read
    /// from a segment.
    pub(super) fn find_clean<T>(
        &self,
        (mut from, end): (Offset, Offset),
        min_timestamp: impl Fn() -> i64,
        mut damaged: impl FnMut(&Piece, OffsetRange),
        mut visit: impl FnMut(&StoredBatch, Offset) -> Option<T>,
    ) -> Result<(Option<T>, Offset), ReadError> {
        loop {
            let layout = self.shared.clean.layout();
            let (pieces, segments_from) = layout.before_segments();
            from = from.max(layout.log_start);
            let min_timestamp = min_timestamp();
            let is_wanted =
                |piece: &&Piece| piece.next > from && piece.file.summary.max_timestamp >= Some(min_timestamp);
            let Some(piece) = pieces.iter().find(is_wanted).filter(|piece| piece.first < end) else {
                return Ok((None, segments_from));
            };
            from = from.max(piece.first);
            match self.shared.clean.batches(piece, from, end) {
                Ok(batches) => {
                    for batch in batches.not_older_than(min_timestamp) {
                        match batch {
                            Ok(batch)
                                if batch.header.max_timestamp >= min_timestamp && batch.next() <= end =>
                            {
                                if let Some(found) = visit(&batch, from) {
                                    return Ok((Some(found), segments_from));
                                }
                            }
                            Ok(_) => {}
                            Err(Unreadable::Damaged(range)) => damaged(piece, range),
                            Err(Unreadable::Io(error)) => return Err(error.into()),
                        }
                    }
                }
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error.into()),
                // The file was replaced.
                Err(_) if !Arc::ptr_eq(&layout, &self.shared.clean.layout()) => continue,
                Err(_) => damaged(piece, OffsetRange { first: piece.first, last: Offset(piece.next.0 - 1) }),
            }
            from = piece.next;
        }
    }
}
