//! What a segment holds, collected frame by frame: by the writer while it writes, and by a scan while it reads.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use caudal_broker_base::ids::{Index, Position, Term};
use caudal_proto::batch::{Header, Marker};
use parking_lot::{MappedRwLockReadGuard, RwLock, RwLockReadGuard, RwLockWriteGuard};

use super::bookmarks::Bookmarks;
use super::damage::{Hole, OffsetRange};
use super::index::{IndexEntry, SparseIndex};
use super::outcomes::Outcomes;
use super::packed_indexes::PackedIndexes;
use super::producers::{ProducerFold, ProducerFrame};
use super::segment::SEGMENT_HEADER_BYTES;
use super::sparse_ranges::SparseRanges;
use super::time_index::{TimeEntry, TimeIndex};
use super::{FrameHeader, Kind, Tip};

/// The two indexes of a segment, its transaction markers and its sparse ranges. The writer adds to them while readers search them.
#[derive(Debug, Default)]
pub(super) struct Indexes(RwLock<Positions>, RwLock<Outcomes>, RwLock<SparseRanges>, Bookmarks);

/// The sparse index and the time index.
#[derive(Debug, Default)]
struct Positions {
    /// Empty while `packed` has the entries.
    unpacked: (SparseIndex, TimeIndex),
    packed: Option<PackedIndexes>,
    /// Whether they have been searched or extended since the last sweep.
    was_used: AtomicBool,
}

impl Positions {
    fn unpack(&mut self) -> &mut (SparseIndex, TimeIndex) {
        if let Some(packed) = self.packed.take() {
            self.unpacked = packed.unpack();
        }
        *self.was_used.get_mut() = true;
        &mut self.unpacked
    }
}

impl Indexes {
    pub(super) fn new(
        sparse: SparseIndex,
        time: TimeIndex,
        outcomes: Outcomes,
        ranges: SparseRanges,
    ) -> Indexes {
        let positions = Positions { unpacked: (sparse, time), ..Positions::default() };
        Indexes(RwLock::new(positions), RwLock::new(outcomes), RwLock::new(ranges), Bookmarks::default())
    }

    pub(super) fn bookmarks(&self) -> &Bookmarks {
        &self.3
    }

    pub(super) fn sparse_ranges(&self) -> SparseRanges {
        self.2.read().clone()
    }

    pub(super) fn outcomes(&self) -> RwLockReadGuard<'_, Outcomes> {
        self.1.read()
    }

    pub(super) fn set_damaged(&self, damaged: &[OffsetRange]) {
        self.1.write().losses.damaged = damaged.to_vec();
    }

    /// Both indexes, for a search. The lock is held for one binary search.
    pub(super) fn read(&self) -> MappedRwLockReadGuard<'_, (SparseIndex, TimeIndex)> {
        let mut positions = self.0.read();
        if positions.packed.is_some() {
            drop(positions);
            let mut exclusive = self.0.write();
            exclusive.unpack();
            positions = RwLockWriteGuard::downgrade(exclusive);
        }
        positions.was_used.store(true, Ordering::Relaxed);
        RwLockReadGuard::map(positions, |positions| &positions.unpacked)
    }

    /// Packs both indexes if they have not been used since the previous call. The next use unpacks them.
    pub(super) fn pack_if_idle(&self) {
        let mut positions = self.0.write();
        if !std::mem::take(positions.was_used.get_mut()) && positions.packed.is_none() {
            let unpacked = std::mem::take(&mut positions.unpacked);
            positions.packed = Some(PackedIndexes::new(&unpacked));
        }
    }

    #[cfg(test)]
    pub(super) fn is_packed(&self) -> bool {
        self.0.read().packed.is_some()
    }

    fn push(&self, entry: IndexEntry, timestamp: Option<i64>) {
        let mut positions = self.0.write();
        let indexes = positions.unpack();
        indexes.0.push(entry);
        if let Some(timestamp) = timestamp {
            indexes.1.push(TimeEntry { timestamp, position: entry.position });
        }
    }
}

/// An entry that is not a batch, and the position of its frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct OtherEntry {
    pub(super) index: Index,
    pub(super) kind: Kind,
    pub(super) position: Position,
}

/// What is known of a segment's frames, from the first on.
#[derive(Debug, Clone)]
pub(super) struct Contents {
    /// The end of the entry before the first frame.
    pub(super) base: Tip,
    /// The end of the last entry.
    pub(super) tip: Tip,
    /// The position of the last frame, if there is one.
    pub(super) last_position: Option<u64>,
    /// The position of the next frame.
    pub(super) end: u64,
    /// The append time of the first entry that is not Raft's own, nor one that skips offsets. Those may only repeat the
    /// append time of the entry before.
    pub(super) first_append_time: Option<i64>,
    /// The largest timestamp of a record, if there is one.
    pub(super) max_timestamp: Option<i64>,
    /// The first index of each term that begins in this segment.
    pub(super) terms: Vec<(Index, Term)>,
    /// The entries that are not batches.
    pub(super) others: Vec<OtherEntry>,
    /// The last batches of each producer, from the beginning of the log on.
    pub(super) producers: ProducerFold,
    /// Damaged entries.
    pub(super) holes: Vec<Hole>,
    /// The positions of some frames.
    pub(super) indexes: Arc<Indexes>,
    /// The first frame at or after this position gets an index entry.
    pub(super) due: u64,
    /// The next frame gets an index entry wherever it is, because it follows a hole.
    pub(super) forced: bool,
}

impl Contents {
    /// A segment without frames. `base` is the end of the entry before it, and `producers` wrote before it.
    pub(super) fn empty(base: Tip, producers: ProducerFold) -> Contents {
        Contents {
            base,
            tip: base,
            last_position: None,
            end: SEGMENT_HEADER_BYTES,
            first_append_time: None,
            max_timestamp: None,
            terms: Vec::new(),
            others: Vec::new(),
            producers,
            holes: Vec::new(),
            indexes: Arc::default(),
            due: SEGMENT_HEADER_BYTES,
            forced: false,
        }
    }

    /// What a footer remembers, to go on from there.
    pub(super) fn resume(self, indexes: Arc<Indexes>) -> Contents {
        let due = indexes
            .read()
            .0
            .entries()
            .last()
            .map_or(0, |last| last.position.0.saturating_add(super::INDEX_STEP_BYTES));
        Contents { indexes, due, ..self }
    }

    /// Whether there is no frame.
    pub(super) fn is_empty(&self) -> bool {
        self.end == SEGMENT_HEADER_BYTES
    }

    /// The first index that the segment holds or will hold.
    pub(super) fn first_index(&self) -> Index {
        self.base.index.next()
    }

    /// Adds the frame at `end`, with its payload.
    pub(super) fn push(&mut self, header: &FrameHeader, payload: &[u8]) {
        let position = Position(self.end);
        if header.replaces_damage() {
            let mut outcomes = self.indexes.1.write();
            outcomes.note_unknown(self.tip.next_offset, header.base_offset);
            outcomes.losses.push(self.tip.next_offset, header);
        }
        self.push_header(header);
        if header.count > 0 {
            self.max_timestamp = Some(self.max_timestamp.unwrap_or(i64::MIN).max(header.max_timestamp));
            // An imported batch may have been compacted.
            let records = Header::parse(payload).ok().map(|batch| i64::from(batch.count));
            if let Some(records) = records.filter(|records| (0..i64::from(header.count)).contains(records)) {
                self.indexes.2.write().push(header.base_offset, header.next_offset(), records);
            }
        }
        match ProducerFrame::of(header, payload) {
            Some(batch) => {
                if let Some(marker) = batch.is_marker().then(|| Marker::parse(payload)).flatten() {
                    self.indexes
                        .1
                        .write()
                        .markers
                        .insert((marker.producer_id, header.base_offset), marker.commit);
                }
                self.producers.push(batch);
            }
            None if header.kind != Kind::Batch => {
                self.others.push(OtherEntry { index: header.index, kind: header.kind, position });
            }
            None => {}
        }
    }

    /// Adds the frame at `end`, whose payload is damaged.
    pub(super) fn push_damaged(&mut self, header: &FrameHeader) {
        self.push_hole(Hole {
            first_index: header.index,
            last_index: header.index,
            first_offset: header.base_offset,
            next_offset: header.next_offset(),
        });
        self.push_header(header);
    }

    /// Skips bytes that cannot be read: the next intact frame is `next`, at `position`.
    pub(super) fn skip_to(&mut self, next: &FrameHeader, position: u64) {
        self.push_hole(Hole {
            first_index: self.tip.index.next(),
            last_index: next.index.prev(),
            first_offset: self.tip.next_offset,
            next_offset: next.base_offset,
        });
        self.tip = Tip {
            index: next.index.prev(),
            term: self.tip.term,
            next_offset: next.base_offset,
            append_time: self.tip.append_time,
            chain: next.prev,
        };
        self.end = position;
        self.forced = true;
    }

    /// Marks everything up to `next` as missing or damaged; `next` is the end of the entry before the following segment.
    pub(super) fn skip_rest(&mut self, next: &Tip) {
        self.push_hole(Hole {
            first_index: self.tip.index.next(),
            last_index: next.index,
            first_offset: self.tip.next_offset,
            next_offset: next.next_offset,
        });
        self.tip = *next;
    }

    fn push_hole(&mut self, hole: Hole) {
        self.indexes.1.write().note_unknown(hole.first_offset, hole.next_offset);
        self.holes.push(hole);
    }

    fn push_header(&mut self, header: &FrameHeader) {
        if self.end >= self.due || self.forced {
            let entry =
                IndexEntry { index: header.index, offset: header.base_offset, position: Position(self.end) };
            self.indexes.push(entry, self.max_timestamp);
            self.due = self.end + super::INDEX_STEP_BYTES;
            self.forced = false;
        }
        if header.base_offset > self.tip.next_offset {
            self.indexes.2.write().push(self.tip.next_offset, header.base_offset, 0);
        }
        if header.term > self.tip.term {
            self.terms.push((header.index, header.term));
        }
        if !matches!(
            header.kind,
            Kind::Noop | Kind::ConfChange | Kind::ConfChangeV2 | Kind::Loss | Kind::Tiered
        ) || header.replaces_damage()
        {
            self.first_append_time.get_or_insert(header.append_time);
        }
        self.last_position = Some(self.end);
        self.end += header.frame_bytes();
        self.tip = Tip::of(header);
    }
}
