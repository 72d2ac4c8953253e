//! Rebuilds segments that are damaged or missing.
//!
//! A frame depends only on its entry and the frame before it, and the chain values before and after a sealed segment are known.
//! So the entries may come from the old file, the cache or another replica: if the new frames lead from the first value to the
//! last, the new file holds what the log held. It is written beside the old one, synced, and renamed to take its place
//! ([`super::Job::Install`]). Readers of the old file keep it.

mod damaged_entries;
mod lending;
mod lost_entries;
mod quarantine;
mod rebuild;
mod sources;

use std::sync::Arc;

use caudal_broker_base::ids::{Index, Offset};

pub(super) use self::damaged_entries::DamagedEntries;
pub use self::lending::Loan;
pub use self::rebuild::{Built, Progress, Rebuild};
use super::contents::Contents;
use super::segment::{Sealed, SegmentHeader};
use super::shared::Segments;
use super::{Hole, Log, OffsetRange, Reader, Tip, paths};

/// The part of a log that one file holds, or held.
#[derive(Debug, Clone, Copy)]
pub struct Stretch {
    header: SegmentHeader,
    /// The end of the entry before its first one.
    base: Tip,
    /// The same for the old file, which may begin with another entry than the new one.
    file_base: Tip,
    /// The end of its last entry.
    goal: Tip,
    /// The end of its frames in the file, if it is known.
    end: Option<u64>,
    is_quarantined: bool,
}

impl Stretch {
    /// The number of its file.
    pub fn sequence(&self) -> u64 {
        self.header.sequence
    }

    pub fn contains(&self, index: Index) -> bool {
        self.base.index < index && index <= self.goal.index
    }

    /// Its last entry.
    pub fn last_index(&self) -> Index {
        self.goal.index
    }

    /// Its entries after this one.
    fn hole_after(&self, tip: Tip) -> Hole {
        let Tip { index: last_index, next_offset, .. } = self.goal;
        Hole { first_index: tip.index.next(), last_index, first_offset: tip.next_offset, next_offset }
    }

    /// Its offsets: the first, and the one after the last.
    pub fn offsets(&self) -> (Offset, Offset) {
        (self.base.next_offset, self.goal.next_offset)
    }
}

impl Reader {
    /// Whether every replica has confirmed that it lacks an entry of this log. Only a recovery can give it up.
    pub fn awaits_recovery(&self) -> bool {
        self.shared().damaged_entries().awaits_recovery
    }
}

impl Log {
    /// Adds the damage that was found when the log was opened.
    pub fn note_holes(&self, holes: &[Hole]) {
        let mut damaged = self.shared.damaged_entries();
        holes.iter().for_each(|hole| damaged.note(hole.first_index));
    }

    /// Whether any entry is known to be damaged.
    pub fn is_damaged(&self) -> bool {
        !self.shared.damaged_entries().is_empty()
    }

    /// Whether the stretch with this entry is still damaged.
    pub fn has_damage_near(&self, index: Index) -> bool {
        let Some(stretch) = self.stretch_with(index) else { return false };
        // A quarantined log knows only the first entry of a hole, which may be in an earlier stretch.
        let after = if self.is_quarantined { Index(0) } else { stretch.base.index };
        !self.shared.damaged_entries().between(after, stretch.goal.index).is_empty()
    }

    /// See [`Reader::awaits_recovery`].
    pub fn set_awaits_recovery(&self, awaits_recovery: bool) {
        self.shared.damaged_entries().awaits_recovery = awaits_recovery;
    }

    /// The damaged records that no responding replica has. Another replica may still have them.
    pub fn unavailable(&self) -> Vec<OffsetRange> {
        self.shared.damaged_entries().unavailable().ranges().to_vec()
    }

    /// The first damaged stretch that is due for repair. Unless the log is quarantined, all its entries must be at or below
    /// `committed`, so that none of them is ever truncated, and the active segment is sealed first.
    pub fn damaged_stretch(&mut self, committed: Index, tick: u64) -> Option<Stretch> {
        if self.is_quarantined {
            return self.first_damaged_stretch(tick);
        }
        let segments = self.shared.segments();
        self.note_damaged_offsets(&segments);
        let due = self.shared.damaged_entries().due(tick);
        for index in due {
            match self.stretch_with(index) {
                Some(stretch) if stretch.sequence() == self.active.sequence => {
                    self.roll = !self.active.contents.is_empty();
                }
                Some(stretch) if stretch.goal.index <= committed => return Some(stretch),
                _ => {}
            }
        }
        None
    }

    /// Makes sure that a repair looks at each segment with damaged offsets, because readers wait for that. A range can reach
    /// beyond the segment in which it was found, if the file holds frames of a later one.
    pub(super) fn note_damaged_offsets(&self, segments: &Segments) {
        let active = (self.active.contents.base, self.active.contents.tip);
        for range in self.damage() {
            let first = segments.sealed.partition_point(|sealed| sealed.tip.next_offset <= range.first);
            let sealed = segments.sealed[first..].iter().map(|sealed| (sealed.base, sealed.tip));

            let mut damaged = self.shared.damaged_entries();
            for (base, tip) in sealed.chain([active]).take_while(|(base, _)| base.next_offset <= range.last) {
                let overlaps = base.next_offset.max(range.first) < tip.next_offset;
                if overlaps && damaged.between(base.index, tip.index).is_empty() {
                    damaged.note(base.index.next());
                }
            }
        }
    }

    /// Whether an `.idx` file with these contents would list all known damage in them. The next start will trust the file.
    pub(super) fn lists_all_damage(&self, contents: &Contents) -> bool {
        let known = self.shared.damaged_entries().between(contents.base.index, contents.tip.index);
        !self.is_quarantined
            && known.iter().all(|index| contents.holes.iter().any(|hole| hole.first_index == *index))
    }

    /// The segment that holds an entry, or the missing segment that held it.
    pub fn stretch_with(&self, index: Index) -> Option<Stretch> {
        let segments = self.shared.segments();
        let at = segments.sealed.partition_point(|sealed| sealed.tip.index < index);
        let active = &self.active.contents;
        let (header, base, goal, end) = match segments.sealed.get(at) {
            Some(sealed) => (sealed.header, sealed.base, sealed.tip, sealed.end),
            None => (self.header(self.active.sequence), active.base, active.tip, active.end),
        };
        if !(self.start.first_index..=goal.index).contains(&index) {
            return None;
        }
        let is_quarantined = self.is_quarantined;
        let found = Stretch { header, base, file_base: base, goal, end: Some(end), is_quarantined };
        if base.index < index {
            return Some(found);
        }
        // The entry is in a gap before that segment. If no number is free for a file of its own, that segment takes it.
        let before = at.checked_sub(1).map(|at| &segments.sealed[at]);
        let gap = before.map_or_else(|| Tip::before(&self.start), |before| before.tip);
        let sequence = header.sequence - 1;
        if sequence <= before.map_or(0, |before| before.header.sequence) {
            return Some(Stretch { base: gap, ..found });
        }
        let header = self.header(sequence);
        Some(Stretch { header, base: gap, file_base: gap, goal: base, end: None, is_quarantined })
    }

    /// No responding replica has the missing entries of a stretch, but readers keep waiting, unless an operator has
    /// accepted the loss while this was the only replica. Returns whether that is new.
    pub fn note_unavailable(&self, stretch: &Stretch) -> bool {
        let (first, next) = stretch.offsets();
        let ranges = self.damage();
        let mut damaged = self.shared.damaged_entries();
        let mut is_new = false;
        for range in ranges.into_iter().filter(|range| range.last >= first && range.first < next) {
            is_new |= damaged.unavailable().at(range.first).is_none();
            damaged.unavailable().mark(range);

            let accepted = damaged.accepted.between(range.first, range.last.plus(1));
            is_new |= !damaged.lose_all(accepted).is_empty();
        }
        is_new
    }

    /// No other replica can have the missing entries of a stretch. It is left alone until tick `until`, and readers get an
    /// error. Returns the records that are lost with it.
    pub fn give_up(&self, stretch: &Stretch, until: u64) -> Vec<OffsetRange> {
        let (first, next) = stretch.offsets();
        // A range may continue in the adjacent segments, which may be repaired or restored.
        let inside = self.shared.damage().between(first, next);
        self.keep_damage(stretch, &inside);
        let mut damaged = self.shared.damaged_entries();
        damaged.give_up(stretch.base.index, stretch.goal.index, until);
        damaged.lose_all(inside)
    }

    /// This log will not be repaired, so everything damaged is lost. Returns the records that did not count as lost before.
    pub fn give_up_all(&self) -> Vec<OffsetRange> {
        let damaged = self.damage();
        self.shared.damaged_entries().lose_all(damaged)
    }

    /// A stretch cannot be repaired now. It is left alone until tick `until`, and readers wait.
    pub fn put_off(&self, stretch: &Stretch, until: u64) {
        // The repair of a quarantined log may have moved on to a stretch after its first damage.
        let after = if self.is_quarantined { Index(0) } else { stretch.base.index };
        self.shared.damaged_entries().put_off(after, stretch.goal.index, until);
    }

    /// Another replica responds again, and may have what was given up.
    pub fn try_repairs_again(&self) {
        self.shared.damaged_entries().try_again();

        // No repair brings back what loss entries replace, and the cleaner would forget that every replica lacks it.
        if self.reader().is_compacted() {
            self.note_replaced_as_missing();
        }
    }

    /// Notes that a stretch is intact.
    pub fn is_whole(&self, stretch: &Stretch) {
        self.forget_kept_damage(stretch);
        // Readers may have met the damage in a file that had this name before.
        self.shared.forget(stretch.sequence());
        let (first, next) = stretch.offsets();
        self.shared.damage().heal(first, next);
        let mut damaged = self.shared.damaged_entries();
        damaged.heal(stretch.base.index, stretch.goal.index);
        damaged.find(first, next);
    }

    /// Notes that a rebuilt file was installed.
    pub fn installed(&mut self, stretch: &Stretch, built: &Built) {
        let sealed = Sealed::new(stretch.header, &built.contents);
        let sequence = stretch.sequence();
        self.shared.forget(sequence);
        if sealed.tip.index < self.start.first_index {
            // Retention has removed the segment in the meantime.
            self.removals.push(paths::segment_path(&self.dir, sequence));
            return;
        }
        let segments = self.shared.segments();
        let mut all = segments.sealed.clone();
        match all.binary_search_by_key(&sequence, |other| other.header.sequence) {
            // The repair has seen only the producers of this segment.
            Ok(at) => all[at] = Arc::new(Sealed { has_producers: all[at].has_producers, ..sealed }),
            Err(at) => all.insert(at, Arc::from(sealed)),
        }
        let (active, log_start) = (segments.active.clone(), segments.log_start);
        self.shared.publish(Segments { sealed: all, active, log_start });
        self.is_whole(stretch);
    }
}

#[cfg(test)]
mod tests;
