//! How far a log is cleaned, and what it lacks: for its replica, for the cleaner and for operators.

use std::ops::Range;

use caudal_broker_base::ids::{Index, Offset, ReplicaId};

use super::format::{Held, Summary, digest_of};
use super::layout::{Layout, Piece};
use crate::damage::Damage;
use crate::segment::SEGMENT_HEADER_BYTES;
use crate::shared::Shared;
use crate::{Log, OffsetRange, Reader, SegmentFacts};

/// The state of one replica's clean files.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CleanProgress {
    /// Below this offset, only held records and the newest record of each key are left.
    pub clean_end: Offset,
    /// The highest targets that a file records.
    pub clean_to: Offset,
    pub tombstones_to: Offset,
    pub ids_to: Offset,
    /// The records that each file keeps for their ids, in ascending order.
    pub held: Vec<Held>,
    /// The clean end of `delete.retention.ms` ago, as far as no record below it is held or is still in a segment.
    pub expired_to: Offset,
    pub log_start: Offset,
    pub segments_start: Offset,
    pub clean_bytes: u64,
    /// The first tombstone that may ever be removed.
    pub first_tombstone: Option<Offset>,
    /// Whether a file is partly hidden or partly damaged, and should be written again.
    pub needs_rewrite: bool,
    /// Offsets that must be fetched from another replica, in ascending order.
    pub missing: Vec<OffsetRange>,
    /// Those of them that no responding replica has.
    pub lost: Vec<OffsetRange>,
    /// The lost offsets for which some replica has not responded, other than those in `abandoned`.
    pub unconfirmed: Vec<OffsetRange>,
    pub abandoned: Vec<ReplicaId>,
    pub has_damaged_segments: bool,
    pub is_stuck: bool,
    /// `None` unless every file is intact and cleaned up to the targets.
    pub fingerprint: Option<Fingerprint>,
    /// The sealed segments with offsets above the clean end.
    pub dirty: Vec<SegmentFacts>,
}

/// Replicas whose clean files have the same scope must have the same digest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fingerprint {
    /// A hash of the range of offsets, the target for tombstones and the first held offset.
    pub scope: u64,
    pub digest: u64,
}

/// What operators see of the cleaning of one replica.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CleanStatus {
    pub clean_end: Offset,
    pub clean_bytes: u64,
    /// The size of the segments above the clean end. It is estimated for a segment that contains the clean end.
    pub dirty_bytes: u64,
    pub last_cleaned_ms: Option<i64>,
    pub stuck: Option<String>,
}

/// What the cleaner needs to know about a part of a clean file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PieceFacts {
    pub first: Offset,
    pub next: Offset,
    pub mapped_to: Offset,
    pub first_tombstone: Option<Offset>,
    pub first_undecodable: Option<Offset>,
    pub first_held: Option<Offset>,
    pub needs_rewrite: bool,
}

impl Log {
    /// `expired_ms` is the time `delete.retention.ms` ago; `tombstones_to` and `ids_to` are the leader's targets.
    pub fn clean_progress(&self, expired_ms: i64, tombstones_to: Offset, ids_to: Offset) -> CleanProgress {
        let (layout, missing) = (self.shared.clean.layout(), self.shared.missing());
        self.forget_repaired(&missing);
        let has_damaged_segments = self.is_damaged();
        let (state, clean_end) = (self.shared.clean.state(), layout.clean_end());
        let highest = |field: fn(&Summary) -> i64| Offset(summaries(&layout).map(field).max().unwrap_or(0));
        let tombstones_to = tombstones_to.max(highest(|summary| summary.tombstones_to));
        let expired = state.checkpoints.iter().take_while(|checkpoint| checkpoint.time_ms <= expired_ms);
        let expired_to = expired.fold(tombstones_to, |to, checkpoint| to.max(Offset(checkpoint.offset)));
        let held: Vec<Held> = layout.held().collect();
        let unique_to = held.first().map_or(clean_end, |held| clean_end.min(Offset(held.first)));
        let undecodable = summaries(&layout).find_map(|summary| summary.first_undecodable);
        let first_tombstone = summaries(&layout).find_map(|summary| summary.first_tombstone);
        let sealed = self.segments().into_iter().filter(|segment| segment.sealed);
        let mut unconfirmed = state.unconfirmed.clone();
        for range in state.confirmed_by_rest.ranges() {
            unconfirmed.heal(range.first, range.last.plus(1));
        }
        let mut progress = CleanProgress {
            clean_end,
            clean_to: highest(|summary| summary.clean_to),
            tombstones_to,
            // A record that is held below a removed tombstone would bring its key back.
            ids_to: ids_to.max(highest(|summary| summary.ids_to)).max(tombstones_to),
            held,
            expired_to: expired_to.min(unique_to).min(layout.segments_start),
            log_start: layout.log_start,
            segments_start: layout.segments_start,
            clean_bytes: clean_bytes(&layout),
            first_tombstone: first_tombstone
                .filter(|first| undecodable.is_none_or(|at| *first < at))
                .map(Offset),
            needs_rewrite: layout.pieces.iter().any(needs_rewrite),
            missing,
            lost: state.lost.ranges().to_vec(),
            unconfirmed: unconfirmed.ranges().to_vec(),
            abandoned: state.abandoned.clone(),
            has_damaged_segments,
            is_stuck: state.stuck.is_some(),
            fingerprint: None,
            dirty: sealed.filter(|segment| segment.next_offset > clean_end).collect(),
        };
        if progress.missing.is_empty() && !progress.has_work(Offset(0)) && layout.end() == clean_end {
            progress.fingerprint = fingerprint(&layout, tombstones_to);
        }
        progress
    }

    /// Only missing offsets can be lost. The repair of a segment brings offsets back without a new clean file.
    fn forget_repaired(&self, missing: &[OffsetRange]) {
        let state = &mut *self.shared.clean.state();
        for ranges in [&mut state.lost, &mut state.unconfirmed, &mut state.confirmed_by_rest] {
            let mut present = Offset(0);
            for range in missing {
                ranges.heal(present, range.first);
                present = range.last.plus(1);
            }
            ranges.forget_from(present);
        }
    }

    /// The clean files and then the segments, for retention. No record counts twice.
    pub fn retained(&self) -> Vec<SegmentFacts> {
        let (layout, segments) = (self.shared.clean.layout(), self.segments());
        let (pieces, end) = layout.before_segments();
        if pieces.is_empty() {
            return segments;
        }
        let files = pieces.iter().map(|piece| SegmentFacts {
            sequence: 0,
            first_index: Index(0),
            last_index: Index(0),
            base_offset: piece.first,
            next_offset: piece.next,
            bytes: if piece.is_whole() { piece.file.summary.file_bytes() } else { 0 },
            first_append_time: None,
            last_append_time: piece.file.summary.last_append_time,
            max_timestamp: piece.file.summary.max_timestamp,
            sealed: true,
        });
        let later = segments.into_iter().filter(|segment| segment.next_offset > end);
        let later =
            later.map(|it| SegmentFacts { bytes: if it.base_offset < end { 0 } else { it.bytes }, ..it });
        files.chain(later).collect()
    }

    /// Whether the log has clean files, or lacks some.
    pub fn has_clean_range(&self) -> bool {
        let layout = self.shared.clean.layout();
        !layout.pieces.is_empty() || layout.local_start < layout.segments_start
    }

    /// From now on, damaged segments that no replica can repair are replaced by clean files.
    pub fn set_compacted(&self) {
        self.shared.clean.state().is_compacted = true;
    }

    /// Sets or clears the reason why cleaning does not progress. Returns whether it has changed.
    pub fn set_stuck(&self, why: Option<&str>) -> bool {
        let mut state = self.shared.clean.state();
        let changes = state.stuck.as_deref() != why;
        state.stuck = why.map(str::to_owned);
        changes
    }

    /// No responding replica has these missing offsets. Readers get an error only if every replica has confirmed that. Returns
    /// whether anything is new.
    pub fn give_up_missing(&self, range: OffsetRange, is_confirmed: bool) -> bool {
        let mut state = self.shared.clean.state();
        let is_known = state.lost.at(range.first).is_some_and(|known| known.last >= range.last);
        let was_unconfirmed = state.unconfirmed.at(range.first).is_some();
        state.lost.mark(range);
        if is_confirmed {
            state.unconfirmed.heal(range.first, range.last.plus(1));
        } else if !is_known {
            state.unconfirmed.mark(range);
        }
        !is_known || (is_confirmed && was_unconfirmed)
    }

    /// Sets the replicas whose response an operator need not wait for. A change voids what was confirmed without the previous ones.
    pub fn set_abandoned(&self, replicas: Vec<ReplicaId>) {
        let mut state = self.shared.clean.state();
        if state.abandoned != replicas {
            state.abandoned = replicas;
            state.confirmed_by_rest = Damage::default();
        }
    }

    /// Every replica except `abandoned` has confirmed that it lacks these offsets.
    pub fn confirm_missing_without(&self, range: OffsetRange, abandoned: Vec<ReplicaId>) {
        self.set_abandoned(abandoned);
        self.shared.clean.state().confirmed_by_rest.mark(range);
    }

    /// Whether a clean file is damaged, or one is missing that no responding replica has.
    pub fn has_damaged_clean_files(&self) -> bool {
        let state = self.shared.clean.state();
        !(state.damaged.ranges().is_empty() && state.lost.ranges().is_empty())
    }

    /// Treats all clean files as damaged, so that they are fetched again.
    pub fn distrust_clean_files(&self) {
        for piece in &self.shared.clean.layout().pieces {
            self.shared.clean.mark(piece, OffsetRange { first: piece.first, last: Offset(piece.next.0 - 1) });
        }
    }
}

impl CleanProgress {
    /// Whether the cleaner has something to do, given the leader's target.
    pub fn has_work(&self, clean_to: Offset) -> bool {
        self.clean_end < clean_to.max(self.clean_to)
            || self.first_tombstone.is_some_and(|first| first < self.tombstones_to)
            || self.first_released().is_some()
            || self.needs_rewrite
    }

    /// The offset from which the next run must map keys. Nothing records which of the held records are superseded.
    pub fn map_from(&self) -> Offset {
        self.first_released().map_or(self.clean_end, |first| first.min(self.clean_end))
    }

    /// The first held record, if the target no longer protects it.
    fn first_released(&self) -> Option<Offset> {
        self.held.first().map(|held| Offset(held.first)).filter(|first| *first < self.ids_to)
    }
}

impl Reader {
    /// Tombstones below this offset may have been removed from the clean files.
    pub fn tombstones_to(&self) -> Offset {
        Offset(
            summaries(&self.shared().clean.layout()).map(|summary| summary.tombstones_to).max().unwrap_or(0),
        )
    }

    /// Compaction has removed no record in favour of one at this offset or a later one.
    pub fn superseded_to(&self) -> Offset {
        let layout = self.shared().clean.layout();
        let ends = summaries(&layout).map(|summary| summary.mapped_to.max(summary.clean_to));
        Offset(ends.max().unwrap_or(0))
    }

    /// The offsets that cannot be read because of damage, and those of them that no responding replica has.
    pub fn damaged_and_lost(&self) -> (Vec<OffsetRange>, Vec<OffsetRange>) {
        let shared = self.shared();
        let mut damaged = shared.damage().clone();
        let lost_in_segments = shared.damaged_entries().lost().to_vec();
        let state = shared.clean.state();
        shared.clean.layout().pieces.iter().for_each(|piece| damaged.heal(piece.first, piece.next));
        state.damaged.ranges().iter().chain(state.lost.ranges()).for_each(|range| damaged.mark(*range));
        (
            damaged.ranges().to_vec(),
            if state.is_compacted { state.lost.ranges().to_vec() } else { lost_in_segments },
        )
    }

    /// Whether some known damage has been neither repaired, nor given up, nor postponed after a failed attempt.
    pub fn has_pending_repair(&self, is_quarantined: bool) -> bool {
        let shared = self.shared();
        if shared.damaged_entries().has_pending(is_quarantined) {
            return true;
        }
        // A quarantined log fetches no clean files.
        let state = shared.clean.state();
        !is_quarantined && state.damaged.ranges().iter().any(|range| state.lost.at(range.first).is_none())
    }

    pub(crate) fn is_missing_on_responders(&self, offset: Offset) -> bool {
        self.shared().clean.state().lost.at(offset).is_some()
    }

    /// The offset from which reads use segments instead of clean files, and whether there are any clean files before it.
    pub fn uncleaned_from(&self) -> (Offset, bool) {
        let layout = self.shared().clean.layout();
        let (pieces, offset) = layout.before_segments();
        (offset, !pieces.is_empty())
    }

    /// Below this offset, the log has only held records and the newest record of each key.
    pub fn clean_end(&self) -> Offset {
        self.shared().clean.layout().clean_end()
    }

    /// The offsets below an earlier clean end that may have superseded records again, because they were fetched since.
    pub fn less_clean_than(&self, earlier_end: Offset) -> Vec<Range<Offset>> {
        self.shared().clean.layout().less_clean_than(earlier_end)
    }

    /// The last offset, up to this one, at which a clean file begins or ends. That may be inside a batch: the batch that is
    /// read for this offset may then have earlier records that the cleaner has removed.
    pub fn clean_boundary_before(&self, offset: Offset) -> Offset {
        self.shared().clean.layout().boundary_before(offset)
    }

    pub fn clean_status(&self) -> CleanStatus {
        let (segments, layout) = (self.shared().segments(), self.shared().clean.layout());
        let clean_end = layout.clean_end();
        let sealed =
            segments.sealed.iter().map(|it| (it.base.next_offset, it.tip.next_offset, it.facts.bytes));
        let active = &segments.active;
        let active = (active.base.next_offset, active.next_offset(), active.end() - SEGMENT_HEADER_BYTES);
        let dirty = sealed.chain([active]).filter(|(first, next, _)| *next > clean_end.max(*first));
        let above = |(first, next, bytes): (Offset, Offset, u64)| {
            let share = (next.0 - first.max(clean_end).0) as f64 / (next.0 - first.0) as f64;
            (bytes as f64 * share) as u64
        };
        let cleaned = summaries(&layout).filter(|summary| summary.mapped_to > 0);
        CleanStatus {
            clean_end,
            clean_bytes: clean_bytes(&layout),
            dirty_bytes: dirty.map(above).sum(),
            last_cleaned_ms: cleaned.map(|summary| summary.written_ms).max(),
            stuck: self.shared().clean.state().stuck.clone(),
        }
    }

    /// The parts of the clean files that count, in ascending order.
    pub fn clean_pieces(&self) -> Vec<PieceFacts> {
        let layout = self.shared().clean.layout();
        let facts = layout.pieces.iter().map(|piece| PieceFacts {
            first: piece.first,
            next: piece.next,
            mapped_to: Offset(piece.file.summary.mapped_to),
            first_tombstone: piece.file.summary.first_tombstone.map(Offset),
            first_undecodable: piece.file.summary.first_undecodable.map(Offset),
            first_held: piece.held(layout.log_start).map(|held| Offset(held.first)),
            needs_rewrite: needs_rewrite(piece),
        });
        facts.collect()
    }
}

impl Shared {
    /// The offsets that only another replica's clean files or segments can provide.
    pub(crate) fn missing(&self) -> Vec<OffsetRange> {
        let mut missing = Damage::default();
        let beyond_repair = self.damaged_entries().lost().to_vec();
        let (state, layout) = (self.clean.state(), self.clean.layout());
        if state.is_compacted && !beyond_repair.is_empty() {
            beyond_repair.into_iter().for_each(|range| missing.mark(range));
            missing.heal(Offset(0), layout.log_start);
            layout.pieces.iter().for_each(|piece| missing.heal(piece.first, piece.next));
        }
        layout.gaps().iter().chain(state.damaged.ranges()).for_each(|range| missing.mark(*range));
        missing.heal(Offset(0), layout.local_start);
        missing.ranges().to_vec()
    }
}

fn summaries(layout: &Layout) -> impl Iterator<Item = &Summary> {
    layout.pieces.iter().map(|piece| &piece.file.summary)
}

fn needs_rewrite(piece: &Piece) -> bool {
    !piece.is_whole() || piece.file.is_degraded()
}

pub(crate) fn clean_bytes(layout: &Layout) -> u64 {
    let mut files: Vec<(u64, u64)> =
        summaries(layout).map(|summary| (summary.number, summary.file_bytes())).collect();
    files.sort_unstable();
    files.dedup();
    files.iter().map(|(_, bytes)| bytes).sum()
}

fn fingerprint(layout: &Layout, tombstones_to: Offset) -> Option<Fingerprint> {
    // What a file has below the log start depends on whether it was written before the log start moved.
    let first = layout.pieces.first().filter(|piece| piece.first >= layout.log_start)?.first;
    let first_held = layout.held().next().map(|held| Offset(held.first));
    let bounds = [first, layout.end(), tombstones_to].into_iter().chain(first_held);
    let scope = bounds.fold(0_u64, |hash, offset| digest_of(hash.cast_signed() ^ offset.0));
    Some(Fingerprint {
        scope,
        digest: summaries(layout).fold(0, |sum, summary| sum.wrapping_add(summary.digest)),
    })
}
