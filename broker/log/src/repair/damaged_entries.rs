//! The damaged entries of a log, for its repair. They are noted by entry, because not all entries have records.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use caudal_broker_base::ids::{Index, Offset};

use crate::damage::Damage;
use crate::{Decision, OffsetRange};

/// The damaged entries of one log.
#[derive(Debug, Default)]
pub(crate) struct DamagedEntries {
    /// The first entry of each damaged run, and the tick until which it is left alone.
    waiting: BTreeMap<Index, u64>,
    /// Records that no replica has.
    lost: Damage,
    /// Records that no responding replica has.
    unavailable: Damage,
    /// Whether every replica lacks an entry that the repair needs.
    pub(crate) awaits_recovery: bool,
    /// Entries of `waiting` for which a repair has found no copy.
    given_up: BTreeSet<Index>,
    /// The intact batches that reads have failed at, because their transaction's marker may be lost.
    pub(crate) hidden: Damage,
    /// The lost records that reads have met in the remote store.
    pub(crate) uploaded_as_lost: Damage,
    /// The records whose loss an operator has accepted.
    pub(crate) accepted: Damage,
    /// What the acceptances have decided about transactions.
    pub(crate) decisions: Arc<[Decision]>,
}

impl DamagedEntries {
    /// Notes that an entry is damaged.
    pub(crate) fn note(&mut self, index: Index) {
        self.waiting.entry(index).or_default();
    }

    /// Ends the pause in the repair of an entry.
    pub(crate) fn retry(&mut self, index: Index) {
        self.waiting.entry(index).and_modify(|from| *from = 0);
    }

    pub(crate) fn unavailable(&mut self) -> &mut Damage {
        &mut self.unavailable
    }

    /// Whether no entry is damaged.
    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Whether an entry has not been postponed by a repair. A quarantined log is repaired in order, so only its first one counts.
    pub(crate) fn has_pending(&self, is_quarantined: bool) -> bool {
        if is_quarantined {
            return self.unavailable.ranges().is_empty() && self.waiting.values().next() == Some(&0);
        }
        self.waiting.values().any(|from| *from == 0)
    }

    /// The entries that may be repaired now.
    pub(super) fn due(&self, tick: u64) -> Vec<Index> {
        self.waiting.iter().filter(|(_, from)| **from <= tick).map(|(index, _)| *index).collect()
    }

    /// The damaged entries above `after` and up to `last`.
    pub(super) fn between(&self, after: Index, last: Index) -> Vec<Index> {
        let later = self.waiting.range(after.next()..).map(|(index, _)| *index);
        later.take_while(|index| *index <= last).collect()
    }

    /// Leaves the entries above `after` and up to `last` alone until a tick.
    pub(super) fn put_off(&mut self, after: Index, last: Index, until: u64) {
        self.waiting.range_mut(after.next()..=last).for_each(|(_, from)| *from = until);
    }

    /// Notes that the entries above `after` and up to `last` have no copy. Their repair is tried again at a tick.
    pub(super) fn give_up(&mut self, after: Index, last: Index, until: u64) {
        self.put_off(after, last, until);
        self.given_up.extend(self.between(after, last));
    }

    pub(crate) fn are_all_given_up(&self) -> bool {
        self.waiting.keys().all(|index| self.given_up.contains(index))
    }

    pub(crate) fn has_losses(&self) -> bool {
        !(self.lost.ranges().is_empty() && self.uploaded_as_lost.ranges().is_empty())
    }

    /// Something has changed: all entries may be repaired now, and none counts as lost until then.
    pub(super) fn try_again(&mut self) {
        self.waiting.values_mut().for_each(|from| *from = 0);
        self.lost = Damage::default();
    }

    /// Notes that no entry above `after` and up to `last` is damaged.
    pub(super) fn heal(&mut self, after: Index, last: Index) {
        self.waiting.retain(|index, _| *index <= after || *index > last);
        self.given_up.retain(|index| self.waiting.contains_key(index));
    }

    /// Notes that no replica has these records. Returns those that did not count as lost before.
    pub(crate) fn lose_all(&mut self, ranges: impl IntoIterator<Item = OffsetRange>) -> Vec<OffsetRange> {
        let lost =
            |range: &OffsetRange| self.lost.at(range.first).is_some_and(|lost| lost.last >= range.last);
        let new: Vec<OffsetRange> = ranges.into_iter().filter(|range| !lost(range)).collect();
        new.iter().for_each(|range| self.lost.mark(*range));
        new
    }

    /// Notes that these records exist again.
    pub(super) fn find(&mut self, first: Offset, next: Offset) {
        self.lost.heal(first, next);
        self.unavailable.heal(first, next);
    }

    /// Notes that the intact batches among these offsets no longer wait for a marker.
    pub(crate) fn release(&mut self, offsets: OffsetRange) {
        for range in self.hidden.between(offsets.first, offsets.last.plus(1)) {
            self.hidden.heal(range.first, range.last.plus(1));
            self.lost.heal(range.first, range.last.plus(1));
        }
    }

    /// The records that no replica has.
    pub(crate) fn lost(&self) -> &[OffsetRange] {
        self.lost.ranges()
    }

    /// The range of lost records that contains an offset.
    pub(crate) fn lost_at(&self, offset: Offset) -> Option<OffsetRange> {
        self.lost.at(offset)
    }

    /// Forgets what lies before the log's new first entry and first offset.
    pub(crate) fn begin(&mut self, first: Index, log_start: Offset) {
        self.waiting.retain(|index, _| *index >= first);
        self.lost.forget_before(log_start);
        self.unavailable.forget_before(log_start);
        self.hidden.forget_before(log_start);
        self.uploaded_as_lost.forget_before(log_start);
    }

    /// Forgets the entries from an index on, and the records from an offset on: they were truncated.
    pub(crate) fn cut(&mut self, from: Index, offset: Offset) {
        self.waiting.retain(|index, _| *index < from);
        self.lost.forget_from(offset);
        self.unavailable.forget_from(offset);
        self.hidden.forget_from(offset);
        self.given_up.retain(|index| *index < from);
    }
}
