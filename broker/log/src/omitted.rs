//! Long ranges of a log that contain only aborted batches and markers, as far as reads have passed them.
//!
//! A read passes only part of such a range. Programs that fetch plain records may advance only by the offsets of those, and so
//! repeat the same request: each repetition must continue where the previous one ended.

use std::collections::VecDeque;
use std::ops::Range;

use caudal_broker_base::ids::Offset;

use crate::limits::OMITTED_RANGES_REMEMBERED;

/// The ranges do not touch. The one that grew last is at the back.
#[derive(Default)]
pub(super) struct OmittedRanges(VecDeque<Range<Offset>>);

impl OmittedRanges {
    /// The first offset from `from` on that may have a committed record.
    pub(super) fn skip(&self, from: Offset) -> Offset {
        self.0.iter().find(|range| range.contains(&from)).map_or(from, |range| range.end)
    }

    pub(super) fn insert(&mut self, mut new: Range<Offset>) {
        if new.is_empty() {
            return;
        }
        self.0.retain(|range| {
            let touches = range.start <= new.end && new.start <= range.end;
            if touches {
                new = range.start.min(new.start)..range.end.max(new.end);
            }
            !touches
        });
        if self.0.len() == OMITTED_RANGES_REMEMBERED {
            self.0.pop_front();
        }
        self.0.push_back(new);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_ranges_that_touch_are_merged() {
        let mut ranges = OmittedRanges::default();
        for (start, end) in [(1, 3), (5, 7), (8, 9), (3, 5), (7, 7)] {
            ranges.insert(Offset(start)..Offset(end));
        }
        assert_eq!([0, 1, 6, 7, 8].map(|from| ranges.skip(Offset(from)).0), [0, 7, 7, 7, 9]);
    }
}
