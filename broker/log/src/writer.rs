//! The writer of a log. It accepts entries in order, and writes them unless one of three conditions makes them wait.
//!
//! Entries wait in memory until a round of the disk has fulfilled the condition:
//! * a full segment must be synced and sealed before the first frame of the next one is written;
//! * the next segment must exist, durably, before it is used;
//! * before a truncation overwrites entries, no durable mark or journal record may cover them any more.

mod cut;
mod indexing;
mod journaling;
mod plan;
mod roll;
mod room;
mod small_syncs;

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;

use caudal_broker_base::capacity::FreeExcess;
use caudal_broker_base::ids::{Index, Offset, PartitionId, Term};

use self::cut::Cut;
pub use self::cut::Truncation;
use self::indexing::Indexing;
use self::journaling::Journaled;
use self::plan::{PendingJob, Planned};
use self::small_syncs::SmallSyncs;
use super::clean::CloseOnDrop;
use super::gather::Gather;
use super::reader::Reader;
use super::retention::{self, FutureDated};
use super::segment::{Active, SegmentHeader};
use super::shared::Shared;
use super::{
    Entry, FRAME_HEADER_BYTES, Fatal, FrameHeader, Fs, Kind, LogStart, OffsetRange, SegmentFacts, Tip,
    is_no_space,
};
use crate::limits::RECENT_TAIL_BYTES;
pub use indexing::IndexingStep;
pub(super) use plan::{Mark, ProducersBefore};
pub(super) use roll::{Next, Prepared};
pub use room::{NoSpace, RoomFor};

/// The settings of a topic that its logs need.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogConfig {
    /// The largest size of a segment file.
    pub segment_bytes: u64,
    /// How long after its first entry a segment is sealed, in ms. Raft's own entries do not count.
    pub segment_ms: i64,
}

/// A log, for its only writer. [`Log::reader`] returns handles for readers.
pub struct Log {
    pub(super) fs: Arc<dyn Fs>,
    pub(super) dir: PathBuf,
    pub(super) partition: PartitionId,
    pub(super) config: LogConfig,
    pub(super) shared: Arc<Shared>,
    pub(super) _clean_writers: CloseOnDrop,
    /// Segments below this offset are not needed any more, because clean files replace them.
    pub(super) cleaned_to: Offset,
    pub(super) start: LogStart,
    pub(super) active: Active,
    pub(super) next: Next,
    /// Entries that were accepted but not yet written, because one of the conditions does not hold.
    pub(super) waiting: VecDeque<Entry>,
    pub(super) waiting_bytes: u64,
    /// How many bytes are reserved for entries that are not appended yet.
    pub(super) reserved: u64,
    /// The end of the last accepted entry. Its chain value has no meaning while entries wait.
    pub(super) appended: Tip,
    pub(super) cut: Option<Cut>,
    /// The active segment must be sealed as soon as possible.
    pub(super) roll: bool,
    pub(super) synced: Index,
    pub(super) truncations: u64,
    /// The first index of each term in the log.
    pub(super) terms: Vec<(Index, Term)>,
    pub(super) mark: Mark,
    pub(super) planned: Option<Planned>,
    /// In the order in which they run.
    pub(super) pending_jobs: VecDeque<PendingJob>,
    pub(super) start_changed: bool,
    /// This node's state machine does not need the entries up to here any more.
    pub(super) applied: Index,
    pub(super) removals: Vec<PathBuf>,
    /// The producers before the log's new beginning, until they are written to a file. Before that, no record may move the
    /// beginning.
    pub(super) producers_before: Option<ProducersBefore>,
    pub(super) indexing: Indexing,
    pub(super) recent: Recent,
    pub(super) small_syncs: SmallSyncs,
    pub(super) uses_journal: bool,
    pub(super) journaled: Journaled,
    pub(super) lost_end: bool,
    /// Whether its producers and transactions were derived without the entries in its holes.
    pub(super) had_holes: bool,
    /// Those of the holes whose terms the meta log does not have.
    pub(super) unknown_terms: Vec<crate::Hole>,
    pub(super) is_quarantined: bool,
    pub(super) future_dated: FutureDated,
}

/// Where the recent tail begins: the last [`RECENT_TAIL_BYTES`] that this process wrote.
#[derive(Default)]
pub(super) struct Recent {
    /// For each write, its offset and the number of bytes written before it.
    points: VecDeque<(Offset, u64)>,
    written: u64,
}

/// The distance between two points of the recent tail.
const RECENT_STEP_BYTES: u64 = RECENT_TAIL_BYTES / 64;

impl Recent {
    /// Adds a write that began at `offset`. Returns the new beginning of the tail if that changed.
    fn push(&mut self, offset: Offset, bytes: u64) -> Option<Offset> {
        if self.points.back().is_none_or(|&(_, before)| self.written - before >= RECENT_STEP_BYTES) {
            self.points.push_back((offset, self.written));
        }
        self.written += bytes;
        let mut moved = None;
        while self.points.len() > 1 && self.written - self.points[0].1 > RECENT_TAIL_BYTES {
            self.points.pop_front();
            moved = self.points.front().map(|&(offset, _)| offset);
        }
        moved
    }
}

impl Log {
    /// Accepts entries. They must be consecutive, and the first may be at most one after the last entry of the log.
    ///
    /// If the first one is lower, the log is truncated there. Entries below the readers' end must not be truncated. Then
    /// everything that need not wait is written, with one `pwritev` for each segment.
    ///
    /// # Errors
    /// A write failed, the entries are not consecutive, or the log has a lost end.
    pub fn append(&mut self, entries: &[Entry]) -> Result<(), Fatal> {
        let Some(first) = entries.first() else { return Ok(()) };
        if self.lost_end {
            return Err(self.broken("the end of this log is lost, so it accepts no entries"));
        }
        if self.is_quarantined {
            return Err(self.broken("this log is quarantined, so it accepts no entries"));
        }
        if first.index <= self.appended.index {
            self.truncate(first.index, Truncation::default())?;
        }
        for entry in entries {
            self.check(entry)?;
            self.appended = Tip {
                index: entry.index,
                term: entry.term,
                next_offset: entry.next_offset(),
                append_time: entry.append_time,
                chain: self.appended.chain,
            };
        }
        let bytes: u64 = entries.iter().map(frame_bytes).sum();
        self.reserved = self.reserved.saturating_sub(bytes);
        let written = if self.waiting.is_empty() && self.cut.is_none() { self.write(entries)? } else { 0 };
        for entry in &entries[written..] {
            self.waiting_bytes += frame_bytes(entry);
            self.waiting.push_back(entry.clone());
        }
        self.advance()
    }

    /// The last written entry: everything up to it is in the file, or at least in the kernel's cache.
    pub fn written(&self) -> Index {
        let tip = self.active.contents.tip.index;
        self.cut.as_ref().map_or(tip, |cut| tip.min(cut.from.prev()))
    }

    /// [`Log::written`], and its term.
    pub fn last_written(&self) -> (Index, Term) {
        let index = self.written();
        (index, self.term_of(index))
    }

    /// The number of the active segment.
    pub fn sequence(&self) -> u64 {
        self.active.sequence
    }

    /// The last entry that a completed sync covers.
    pub fn synced(&self) -> Index {
        self.synced
    }

    /// How often the log was truncated. A sync that began before a truncation does not raise [`Log::synced`] beyond it.
    pub fn truncations(&self) -> u64 {
        self.truncations
    }

    /// Where the log begins.
    pub fn start(&self) -> LogStart {
        self.start
    }

    /// The end of the last accepted entry, which may still be waiting.
    pub fn last(&self) -> (Index, Term, Offset) {
        (self.appended.index, self.appended.term, self.appended.next_offset)
    }

    /// The offset after the records in the sealed segments.
    pub fn sealed_end(&self) -> Offset {
        self.active.contents.base.next_offset
    }

    /// The chain value of the last written entry.
    pub fn chain(&self) -> u32 {
        self.active.contents.tip.chain
    }

    /// The damaged offsets that are known.
    pub fn damage(&self) -> Vec<OffsetRange> {
        self.shared.damage().ranges().to_vec()
    }

    /// The segments, beginning with the oldest; the last one is active.
    pub fn segments(&self) -> Vec<SegmentFacts> {
        let mut facts = self.written_segments();
        facts.iter_mut().for_each(|segment| self.future_dated.date(segment));
        if self.may_have_losses() {
            retention::date_segments_without_records(&mut facts);
        }
        facts
    }

    /// The segments with the dates that are stored in them.
    fn written_segments(&self) -> Vec<SegmentFacts> {
        let segments = self.shared.segments();
        let mut facts: Vec<_> = segments.sealed.iter().map(|sealed| sealed.facts).collect();
        facts.push(self.active.facts());
        facts
    }

    /// The number of segments.
    pub fn segments_len(&self) -> usize {
        self.shared.segments().sealed.len() + 1
    }

    /// A handle for readers. It stays valid when segments are added or removed.
    pub fn reader(&self) -> Reader {
        Reader::new(self.shared.clone())
    }

    /// Forgets the producers that the state machine has expired: the index of the last batch of each, and its id.
    pub fn forget_producers(&mut self, expired: &[(Index, i64)]) {
        self.active.contents.producers.remove(expired);
        self.active.base_producers.remove(expired);
    }

    /// Changes the settings, from the next entry on.
    pub fn set_config(&mut self, config: LogConfig) {
        self.config = config;
    }

    /// Writes waiting entries as far as the conditions hold. It fulfils those that need no round.
    pub(super) fn advance(&mut self) -> Result<(), Fatal> {
        loop {
            if self.cut.is_some() {
                return Ok(());
            }
            if self.roll && self.next.is_ready() && !self.seal()? {
                return Ok(());
            }
            if self.waiting.is_empty() {
                return Ok(());
            }
            let mut waiting = std::mem::take(&mut self.waiting);
            let written = self.write(waiting.make_contiguous());
            self.waiting = waiting;
            let written = written?;
            for entry in self.waiting.drain(..written) {
                self.waiting_bytes -= frame_bytes(&entry);
            }
            self.waiting.free_excess();
            let Some(next) = self.waiting.front() else { continue };
            // An empty segment accepts an entry of any size, so a new segment would not help.
            let is_empty = self.active.contents.is_empty();
            if is_empty || (self.active.fits(frame_bytes(next), self.limit()) && !self.roll) {
                return Ok(()); // no room on the disk
            }
            self.roll = true;
            if !self.next.is_ready() {
                return Ok(());
            }
        }
    }

    /// Writes as many of the entries as fit into the active segment. Returns how many.
    fn write(&mut self, entries: &[Entry]) -> Result<usize, Fatal> {
        if self.roll && self.next.is_ready() {
            return Ok(0);
        }
        let limit = self.limit();
        let mut bytes = 0;
        let mut count = 0;
        for entry in entries {
            let frame = frame_bytes(entry);
            if !self.active.fits(bytes + frame, limit) {
                break;
            }
            bytes += frame;
            count += 1;
        }
        if count == 0 && self.active.contents.is_empty() {
            // The entry is larger than a whole segment, so it gets a segment of its own.
            let Some(first) = entries.first() else { return Ok(0) };
            bytes = frame_bytes(first);
            count = 1;
            let end = self.active.contents.end + bytes;
            self.active.remap(end).map_err(|error| Fatal::file("map", &self.active.path, error))?;
            self.publish_active();
        }
        if count == 0 {
            return Ok(0);
        }
        let (offset, terms) = (entries[0].base_offset, self.active.contents.terms.len());
        let end = self.active.contents.end + bytes;
        // Entries of elections use the room that is kept for them on a full disk. While the disk is not full, more is reserved.
        let spare = (end + self.room_for_elections()).min(limit).max(end);
        self.grow_early(end);
        let room = self.active.reserve(spare, limit).or_else(|_| self.active.reserve(end, limit));
        let written =
            room.and_then(|()| Gather::shared(|gather| self.active.write(gather, &entries[..count])));
        self.active.full = match written {
            Ok(()) => false,
            // Nothing was reserved, or the file system copies on write and has no space in spite of that. The entries wait in
            // memory until there is some.
            Err(error) if is_no_space(&error) => true,
            Err(error) => return Err(Fatal::file("write", &self.active.path, error)),
        };
        if self.active.full {
            return Ok(0);
        }
        self.terms.extend_from_slice(&self.active.contents.terms[terms..]);
        if let Some(from) = self.recent.push(offset, bytes) {
            self.shared.set_recent_from(from);
        }
        self.small_syncs.wrote(bytes);
        if self.small_syncs.are_expected() {
            self.active
                .write_zeros_ahead()
                .map_err(|error| Fatal::file("write", &self.active.path, error))?;
        }
        Ok(count)
    }

    /// The largest size of the active segment's file.
    pub(super) fn limit(&self) -> u64 {
        self.config.segment_bytes
    }

    pub(super) fn header(&self, sequence: u64) -> SegmentHeader {
        SegmentHeader { partition: self.partition, generation: self.start.generation, sequence }
    }

    /// The term of an entry in the log, or of the entry before the first one.
    pub fn term_of(&self, index: Index) -> Term {
        let at = self.terms.partition_point(|&(first, _)| first <= index);
        at.checked_sub(1).map_or(self.start.prev_term, |at| self.terms[at].1)
    }

    pub(super) fn broken(&self, what: &str) -> Fatal {
        Fatal::new("append", format!("partition {}", self.partition), std::io::Error::other(what))
    }

    fn check(&self, entry: &Entry) -> Result<(), Fatal> {
        let wrong = if entry.index != self.appended.index.next() {
            "index"
        } else if entry.term < self.appended.term {
            "term"
        } else if entry.base_offset < self.appended.next_offset {
            "base offset"
        } else if entry.append_time < self.appended.append_time {
            "append time"
        } else if (entry.count > 0) != (entry.kind == Kind::Batch) {
            "count"
        } else if entry.kind == Kind::Batch && entry.payload.len() < super::frame::BATCH_HEADER_BYTES
            || u32::try_from(entry.payload.len()).is_err()
        {
            "payload length"
        } else {
            return Ok(());
        };
        Err(self.broken(&format!(
            "the {wrong} of entry {} does not follow entry {} (term {}, next offset {})",
            entry.index, self.appended.index, self.appended.term, self.appended.next_offset
        )))
    }
}

/// The size of an entry's frame.
fn frame_bytes(entry: &Entry) -> u64 {
    (FRAME_HEADER_BYTES + entry.payload.len()) as u64
}

/// The chain value of an entry that follows `prev`, without writing it. Used to compare replicas.
pub fn chain_of(entry: &Entry, prev: u32) -> u32 {
    FrameHeader::of(entry, prev).crc
}

#[cfg(test)]
mod tests;
