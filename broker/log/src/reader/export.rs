//! Reads a log for tiered storage: every batch, with the outcome of its transaction.

use std::io;
use std::sync::Arc;

use caudal_broker_base::ids::Offset;
use caudal_proto::batch::Header;

use super::by_time::{in_batch, newest_from};
use super::walk::{Step, Walk};
use super::{ReadError, ReadLimit, Reader, Request, Visibility};
use crate::clean::{Source, StoredBatch};
use crate::outcomes::Outcome;
use crate::{OffsetRange, Tip};

/// What a reader of committed records does with a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    /// Also a marker, and a batch outside any transaction.
    Committed,
    Aborted,
    /// Its marker may be among lost records.
    Unknown,
}

/// The result of [`Reader::export`]: either batches, or a lost range.
#[derive(Debug, Default)]
pub struct Exported {
    pub batches: Vec<(StoredBatch, Fate)>,
    pub lost: Option<OffsetRange>,
    /// The offset at which to continue.
    pub next: Offset,
    /// Whether clean files cover some of the offsets.
    pub is_compacted: bool,
}

impl Reader {
    /// Reads about `max_bytes` of batches, including markers and aborted ones. `end` must be committed and stable. With
    /// `accepts_loss`, damaged records that no replica has count as lost; otherwise only those that the log records as lost.
    /// It stops before a loss that an operator has yet to accept, so that the log keeps the evidence.
    ///
    /// # Errors
    /// As [`Reader::read`]. `Damaged` means that the first batch, or its marker, may still be repaired.
    pub fn export(
        &self,
        range: (Offset, Offset),
        max_bytes: usize,
        accepts_loss: bool,
    ) -> Result<Exported, ReadError> {
        self.load_first(range.0, max_bytes);
        loop {
            // A batch from a segment must not pass for committed because a clean file has covered it since.
            let layout = self.shared.clean.layout();
            let exported = self.export_once(range, max_bytes, accepts_loss)?;
            if Arc::ptr_eq(&layout, &self.shared.clean.layout()) {
                return Ok(Exported { is_compacted: range.0 < layout.end(), ..exported });
            }
        }
    }

    fn export_once(
        &self,
        (from, end): (Offset, Offset),
        max_bytes: usize,
        accepts_loss: bool,
    ) -> Result<Exported, ReadError> {
        let request = Request {
            end,
            until: end,
            limit: ReadLimit::About(max_bytes),
            cold: true,
            cached_at_ms: None,
            visibility: Visibility::ALL,
        };
        let mut append_times = Vec::new();
        let read = match self.read_range(from, request, &mut |time| append_times.push(time)) {
            Err(error @ ReadError::Damaged { first, last }) => {
                let is_final = first < end
                    && self.is_final_loss(OffsetRange { first, last }, accepts_loss)
                    && matches!(self.read_range(from, request, &mut |_| {}), Err(ReadError::Damaged { first: again, .. }) if again == first);
                let lost = self.lost_at(first).filter(|_| is_final);
                let last = lost.ok_or(error)?.last.min(last).min(Offset(end.0 - 1));
                return Ok(Exported {
                    lost: Some(OffsetRange { first, last }),
                    next: last.plus(1),
                    ..Exported::default()
                });
            }
            read => read?,
        };
        let mut exported = Exported { next: read.next_offset, ..Exported::default() };
        for (bytes, append_time) in read.batches.into_iter().zip(append_times) {
            let batch =
                StoredBatch { append_time, header: Header::parse(&bytes).map_err(io::Error::other)?, bytes };
            match (self.fate(&batch, from, accepts_loss), exported.batches.last()) {
                (Ok(fate), _) => exported.batches.push((batch, fate)),
                (Err(error), None) => return Err(error),
                (Err(_), Some((last, _))) => {
                    exported.next = last.next();
                    break;
                }
            }
        }
        Ok(exported)
    }

    fn fate(&self, batch: &StoredBatch, from: Offset, accepts_loss: bool) -> Result<Fate, ReadError> {
        let is_clean = |offset| matches!(self.shared.clean.layout().source(offset), Source::File(_));
        let decisions = self.decisions();
        if decisions.iter().any(|decision| decision.hides(&batch.header)) {
            return Ok(Fate::Aborted);
        }
        if !batch.header.is_transactional() || batch.header.is_control() || is_clean(batch.first().max(from))
        {
            return Ok(Fate::Committed);
        }
        let outcome = || self.decided_outcome(&decisions, &batch.header);
        match outcome()? {
            Some(Outcome::Marker { commit, .. }) => Ok(if commit { Fate::Committed } else { Fate::Aborted }),
            unknown @ Some(Outcome::Unknown(range @ OffsetRange { first, last })) => {
                match (is_clean(first) || self.is_final_loss(range, accepts_loss)) && outcome()? == unknown {
                    true => Ok(Fate::Unknown),
                    false => Err(ReadError::Damaged { first, last }),
                }
            }
            None => {
                Err(io::Error::other(format!("the transaction at offset {} has no marker", batch.first()))
                    .into())
            }
        }
    }

    /// Whether no repair will restore an unreadable offset. One that a *loss* entry covers is not marked as damaged.
    /// Neither is one that has just been repaired, so the caller must look again afterwards.
    fn is_final_loss(&self, range: OffsetRange, accepts_loss: bool) -> bool {
        if self.awaits_acceptance(range) {
            return false;
        }
        let offset = range.first;
        let is_marked = self.shared.damage().at(offset).is_some();
        let is_in_segment = matches!(self.shared.clean.layout().source(offset), Source::Segments { .. });
        (accepts_loss && self.lost_at(offset).is_some()) || (is_in_segment && !is_marked)
    }

    /// The first frame that reaches `end`, if it ends exactly there and a segment still has it.
    ///
    /// # Errors
    /// The file system fails.
    pub fn frame_ending_at(&self, end: Offset) -> Result<Option<Tip>, ReadError> {
        let last = Offset(end.0 - 1);
        let view = match self.view(&self.shared.segments(), last) {
            Ok(Some(view)) if view.base.next_offset < end => view,
            Ok(_) | Err(ReadError::Damaged { .. }) => return Ok(None),
            Err(error) => return Err(error),
        };
        let mut walk = Walk::over_headers(&view, last, true);
        loop {
            match walk.step(end)? {
                Step::Frame { header, .. } if header.next_offset() < end => {}
                Step::Frame { header, .. } => {
                    return Ok((header.next_offset() == end).then(|| Tip::of(&header)));
                }
                Step::Damaged { next, .. } if next < end => {}
                Step::Damaged { .. } | Step::End => return Ok(None),
            }
        }
    }
}

impl StoredBatch {
    /// The offset and the timestamp of its first record from `start` on whose timestamp is `timestamp_ms` or later.
    pub fn first_since(&self, timestamp_ms: i64, start: Offset) -> Option<(Offset, i64)> {
        let newest = Some(self.header.max_timestamp).filter(|newest| *newest >= timestamp_ms)?;
        in_batch((self.first(), newest), &self.bytes, timestamp_ms, start)
    }

    /// The largest timestamp of its records from `start` on.
    pub fn newest_from(&self, start: Offset) -> Option<i64> {
        if self.first() >= start { Some(self.header.max_timestamp) } else { newest_from(&self.bytes, start) }
    }
}
