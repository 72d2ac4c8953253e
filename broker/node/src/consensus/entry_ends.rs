//! The offsets and append times after each uncommitted entry: a truncation returns to one of them.

use std::collections::VecDeque;

use caudal_broker_base::capacity::FreeExcess;
use caudal_broker_base::ids::Index;
use caudal_broker_log::EntryEnd;

/// The state of the log after each entry, from a committed one on, without gaps.
#[derive(Debug)]
pub(super) struct EntryEnds {
    /// The entry that `applied` belongs to.
    base: Index,
    applied: EntryEnd,
    /// For the entries after it.
    above: VecDeque<EntryEnd>,
}

impl EntryEnds {
    /// `entry_ends` begins with the entry at `commit`; if it is empty, the log has no known entries.
    pub(super) fn new(commit: Index, entry_ends: &[EntryEnd]) -> EntryEnds {
        let mut all = entry_ends.iter().copied();
        EntryEnds { base: commit, applied: all.next().unwrap_or_default(), above: all.collect() }
    }

    /// The state after the last entry.
    pub(super) fn end(&self) -> EntryEnd {
        self.above.back().copied().unwrap_or(self.applied)
    }

    pub(super) fn push(&mut self, end: EntryEnd) {
        self.above.push_back(end);
    }

    /// Removes the entries from `from` on. Committed ones remain.
    pub(super) fn truncate(&mut self, from: Index) {
        let keep = from.0.saturating_sub(self.base.0 + 1);
        self.above.truncate(usize::try_from(keep).unwrap_or(usize::MAX));
    }

    /// Entries up to `to` will not be truncated any more.
    pub(super) fn mark_applied(&mut self, to: Index) {
        while self.base < to
            && let Some(end) = self.above.pop_front()
        {
            (self.base, self.applied) = (self.base.next(), end);
        }
        self.above.free_excess();
    }

    /// The chain value of the entry at `index`, which must not be before the last applied one.
    pub(super) fn chain(&self, index: Index) -> Option<u32> {
        if index < self.base { None } else { self.after(index).chain }
    }

    /// Whether the state after an entry that is not before the last applied one may be derived from a damaged header.
    pub(super) fn may_be_guessed(&self, index: Index) -> bool {
        index >= self.base && self.after(index).chain.is_none()
    }

    /// The state after the entry at `index`; for an applied entry, the state after the last applied one.
    pub(super) fn after(&self, index: Index) -> EntryEnd {
        let nth = index.0.checked_sub(self.base.0 + 1).and_then(|nth| usize::try_from(nth).ok());
        nth.and_then(|nth| self.above.get(nth)).copied().unwrap_or(if nth.is_some() {
            self.end()
        } else {
            self.applied
        })
    }
}

#[cfg(test)]
mod tests {
    use caudal_broker_base::ids::Offset;

    use super::*;

    fn end(offset: i64) -> EntryEnd {
        EntryEnd { next_offset: Offset(offset), append_time: offset * 10, chain: Some(offset as u32) }
    }

    fn after(entry_ends: &EntryEnds, index: u64) -> i64 {
        entry_ends.after(Index(index)).next_offset.0
    }

    #[test]
    fn applied_entries_leave_no_capacity() {
        let mut entry_ends = EntryEnds::new(Index(0), &(0..10_000).map(end).collect::<Vec<_>>());
        entry_ends.mark_applied(Index(9_998));
        assert_eq!(after(&entry_ends, 9_999), 9_999);
        assert!(entry_ends.above.capacity() < 1_000);
    }

    #[test]
    fn a_truncation_goes_back_to_what_the_entry_before_left() {
        let mut entry_ends = EntryEnds::new(Index(20), &[end(5), end(7), end(9)]);
        assert_eq!((after(&entry_ends, 19), after(&entry_ends, 20), after(&entry_ends, 21)), (5, 5, 7));
        assert_eq!(entry_ends.end().next_offset, Offset(9));
        entry_ends.truncate(Index(22));
        assert_eq!(entry_ends.end().next_offset, Offset(7));
        entry_ends.push(EntryEnd { next_offset: Offset(12), append_time: 0, chain: None });
        assert_eq!(
            [19, 20, 21, 22].map(|index| entry_ends.chain(Index(index))),
            [None, Some(5), Some(7), None]
        );
        assert_eq!(after(&entry_ends, 22), 12);
        entry_ends.mark_applied(Index(21));
        assert_eq!((after(&entry_ends, 20), after(&entry_ends, 21), after(&entry_ends, 22)), (7, 7, 12));
        entry_ends.truncate(Index(10));
        assert_eq!(entry_ends.end().next_offset, Offset(7), "what is committed is never cut");
    }
}
