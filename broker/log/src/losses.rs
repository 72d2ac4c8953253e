//! The records of a log that no replica has any more, and whether an operator has accepted their loss (ADR 85).

#[cfg(test)]
pub(crate) mod tests;

use std::cmp::Reverse;
use std::sync::Arc;

use caudal_broker_base::ids::Offset;

use crate::damage::Damage;
use crate::{Decision, FrameHeader, Log, OffsetRange, Reader, Stretch, footer, paths};

/// The retained offsets that are lost, except those that an operator has accepted. Both lists are in ascending order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Losses {
    pub current: Vec<OffsetRange>,
    /// Those that release 0.7.0 or an earlier one has given up. They had no way to be accepted.
    pub earlier: Vec<OffsetRange>,
}

/// What operators have accepted in one partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Acceptance {
    /// In ascending order.
    pub ranges: Vec<OffsetRange>,
    pub decisions: Arc<[Decision]>,
}

/// What one segment records about lost offsets.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SegmentLosses {
    /// The offsets that loss entries replace.
    pub(crate) replaced: Vec<OffsetRange>,
    /// The offsets after the ranges that need acceptance. The entries of a range may begin in an earlier segment.
    pub(crate) flagged_ends: Vec<Offset>,
    /// Damage that a sole voter found after the segment was indexed. A start does not read indexed frames.
    pub(crate) damaged: Vec<OffsetRange>,
}

impl SegmentLosses {
    pub(crate) fn is_empty(&self) -> bool {
        self.replaced.is_empty() && self.flagged_ends.is_empty() && self.damaged.is_empty()
    }

    /// Adds a loss entry that replaces a damaged one. `first` is the offset after the previous entry.
    pub(crate) fn push(&mut self, first: Offset, header: &FrameHeader) {
        if first < header.base_offset {
            self.replaced.push(OffsetRange { first, last: Offset(header.base_offset.0 - 1) });
        }
        if header.needs_acceptance() {
            self.flagged_ends.push(header.base_offset);
        }
    }
}

impl Reader {
    /// It reads no file. A compacted log has no such losses: its cleaner reports what is missing, and turns that into a gap.
    pub fn losses(&self) -> Losses {
        if self.is_compacted() {
            return Losses::default();
        }
        let (mut current, mut earlier) = self.replaced();

        let damaged = self.shared().damage().clone();
        let notes = self.shared().damaged_entries();
        let given_up = Damage::of(notes.lost());
        let readable_frames = given_up.without(&damaged);
        current.add(&given_up.without(&readable_frames));
        // Reads find the loss entries that the index files of release 0.2.0 do not list.
        earlier.add(&readable_frames.without(&notes.hidden));
        let accepted = notes.accepted.clone();
        let uploaded = notes.uploaded_as_lost.clone();
        drop(notes);

        // The remote store has the records that were uploaded before they were damaged.
        let uploaded_to = self.head().unwrap_or_default().link.end;
        current.heal(Offset(0), uploaded_to);
        earlier.heal(Offset(0), uploaded_to);
        earlier.add(&uploaded);

        let unaccepted = |lost: &Damage| {
            let mut lost = lost.without(&accepted);
            lost.heal(Offset(0), self.log_start());
            lost.ranges().to_vec()
        };
        Losses { current: unaccepted(&current), earlier: unaccepted(&earlier.without(&current)) }
    }

    /// The lost records whose transactions the next acceptance decides.
    pub(crate) fn undecided_losses(&self) -> Damage {
        if !self.is_compacted() {
            let Losses { current, earlier } = self.losses();
            return Damage::of(&[current, earlier].concat());
        }

        let (mut in_segments, others) = self.replaced();
        in_segments.add(&others);
        let notes = self.shared().damaged_entries();
        let held_back = notes.hidden.clone();
        in_segments.add(&Damage::of(notes.lost()).without(&held_back));
        drop(notes);

        // Another replica's clean files may have what the segments lack. A loss also counts if it holds back a batch that no
        // replica can send, even if it has become a gap already.
        let mut undecided = Damage::default();
        for lost in self.damaged_and_lost().1 {
            let next = lost.last.plus(1);
            undecided.add(&Damage::of(&in_segments.between(lost.first, next)));
            for batches in held_back.between(lost.first, next) {
                undecided.add(&Damage::of(in_segments.from(batches.last).as_slice()));
            }
        }
        undecided
    }

    /// The offsets of a compacted log that neither its segments nor its clean files can serve.
    pub fn missing_offsets(&self) -> Vec<OffsetRange> {
        self.shared().missing()
    }

    /// The offsets that this log does not lack, as far as it knows. They include the trimmed and the uploaded ones.
    pub fn readable(&self) -> Vec<OffsetRange> {
        let (mut lacking, others) = self.replaced();
        lacking.add(&others);
        self.shared().clean.layout().pieces.iter().for_each(|piece| lacking.heal(piece.first, piece.next));
        lacking.add(&Damage::of(&[self.damage(), self.missing_offsets()].concat()));
        lacking.mark(OffsetRange { first: self.written_end(), last: Offset(i64::MAX - 1) });
        lacking.heal(Offset(0), self.log_start().max(self.head().unwrap_or_default().link.end));

        let all = OffsetRange { first: Offset(0), last: Offset(i64::MAX - 1) };
        Damage::of(&[all]).without(&lacking).ranges().to_vec()
    }

    /// The known damage, except what an operator has accepted. A sole voter keeps its damaged file.
    pub fn unaccepted_damage(&self) -> Vec<OffsetRange> {
        let mut damaged = Damage::of(&self.damage());
        // The scrub also marks trimmed records, as long as their segment exists.
        damaged.heal(Offset(0), self.log_start());
        damaged.without(&self.shared().damaged_entries().accepted).ranges().to_vec()
    }

    /// The beginning of `lost`, as far as consumers may skip it. `lost` is the range at which a read has failed for good.
    ///
    /// Release 0.8.0 has accepted losses without [decisions](Decision). A batch whose marker may be in such a loss is skipped too.
    pub fn accepted_loss(&self, lost: OffsetRange) -> Option<OffsetRange> {
        let notes = self.shared().damaged_entries();
        let accepted = notes.accepted.from(lost.first)?;
        let hidden = notes.hidden.at(lost.first);
        drop(notes);

        if accepted.first <= lost.first {
            return Some(OffsetRange { last: lost.last.min(accepted.last), ..lost });
        }

        let hidden = hidden?;
        let Losses { current, earlier } = self.losses();
        let precedes = |range: &OffsetRange| range.last >= lost.first && range.first < accepted.first;
        if current.iter().chain(&earlier).any(precedes) {
            return None;
        }
        Some(OffsetRange { last: lost.last.min(hidden.last), ..lost })
    }

    /// Notes why a read from the remote store has failed at `unreadable`. `lost` are the ranges that its object records as lost.
    pub fn note_uploaded_loss(&self, unreadable: OffsetRange, lost: &[OffsetRange]) {
        let lost = Damage::of(lost);
        let mut notes = self.shared().damaged_entries();
        if lost.at(unreadable.first).is_none() {
            notes.hidden.mark(unreadable);
        }
        notes.uploaded_as_lost.add(&lost);
    }

    /// Whether the log is or was compacted.
    pub fn is_compacted(&self) -> bool {
        self.shared().clean.state().is_compacted
    }

    /// Whether any of these offsets belongs to a loss that must be accepted before it is uploaded.
    pub(crate) fn awaits_acceptance(&self, range: OffsetRange) -> bool {
        self.losses().current.iter().any(|lost| lost.first <= range.last && range.first <= lost.last)
    }

    /// The offsets that loss entries replace: those that need acceptance, and the others.
    fn replaced(&self) -> (Damage, Damage) {
        let mut all = self.segment_losses();
        let mut flagged = Damage::default();
        let mut others = Damage::default();

        // A replica may take only the first entries of another one's range, which have no flag, and continue with its own.
        // So a range also counts as flagged if a flagged one follows it directly.
        all.replaced.sort_unstable_by_key(|range| Reverse(range.first));
        for range in all.replaced {
            let end = range.last.plus(1);
            if all.flagged_ends.contains(&end) || flagged.at(end).is_some() {
                flagged.mark(range);
            } else {
                others.mark(range);
            }
        }
        (flagged, others)
    }

    /// What all segments record together.
    fn segment_losses(&self) -> SegmentLosses {
        let segments = self.shared().segments();
        let mut all = segments.active.indexes.outcomes().losses.clone();
        for losses in segments.sealed.iter().filter_map(|sealed| sealed.losses.as_deref()) {
            all.replaced.extend(&losses.replaced);
            all.flagged_ends.extend(&losses.flagged_ends);
            all.damaged.extend(&losses.damaged);
        }
        all
    }
}

impl Log {
    /// `false` if [`Reader::losses`] is certainly empty. It is cheap enough to call for every log once a second.
    pub fn may_have_losses(&self) -> bool {
        self.shared.has_sealed_losses()
            || !self.active.contents.indexes.outcomes().losses.is_empty()
            || self.shared.damaged_entries().has_losses()
    }

    /// Sets what operators have accepted. The batches that have waited for its decisions no longer count as lost.
    pub fn set_acceptance(&self, acceptance: &Acceptance) {
        let mut notes = self.shared.damaged_entries();
        notes.accepted = Damage::of(&acceptance.ranges);
        notes.decisions = Arc::clone(&acceptance.decisions);
        acceptance.decisions.iter().for_each(|decision| notes.release(decision.offsets()));
    }

    /// Makes a compacted log ask the other replicas for the records that its loss entries replace, before a read meets them.
    pub fn note_replaced_as_missing(&self) {
        let (flagged, _) = self.reader().replaced();
        self.shared.damaged_entries().lose_all(flagged.ranges().iter().copied());
    }

    /// Adds the damage that `Log::keep_damage` has recorded. Call it when the log has been opened.
    pub fn note_kept_damage(&self) {
        let mut kept = Damage::of(&self.reader().segment_losses().damaged);
        kept.forget_before(self.start.log_start);
        if kept.ranges().is_empty() {
            return;
        }
        self.shared.damage().add(&kept);
        self.note_damaged_offsets(&self.shared.segments());
    }

    /// Whether every damaged entry is known to have no copy.
    pub fn is_all_damage_given_up(&self) -> bool {
        self.shared.damaged_entries().are_all_given_up()
    }

    /// Records a stretch's damage in its index file, so that the next start knows it. Without that file, the start finds the damage
    /// by itself. But deleting the file would lose the markers that it lists.
    pub(crate) fn keep_damage(&self, stretch: &Stretch, damaged: &[OffsetRange]) {
        let header = self.header(stretch.sequence());
        let Some(contents) = footer::read(&*self.fs, &self.dir, &header) else { return };
        if contents.indexes.outcomes().losses.damaged != damaged {
            contents.indexes.set_damaged(damaged);
            footer::write(&*self.fs, &self.dir, &header, &contents);
        }
    }

    /// Removes the index file of an intact stretch if it lists damage, as it does after an operator has restored the segment.
    pub(crate) fn forget_kept_damage(&self, stretch: &Stretch) {
        let header = self.header(stretch.sequence());
        let Some(contents) = footer::read(&*self.fs, &self.dir, &header) else { return };
        if !contents.holes.is_empty() || !contents.indexes.outcomes().losses.damaged.is_empty() {
            // If it stays, the next start checks the segment again.
            let _ = self.fs.remove_file(&paths::index_path(&self.dir, stretch.sequence()));
        }
    }
}
