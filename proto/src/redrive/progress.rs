//! Which dead letters of a queue have been redriven.

use std::collections::{BTreeMap, BTreeSet};

use super::limits::SKIPPED_RANGES_MAX;

/// The annotation of a queue that stores its [`Progress`]. Its value is the id of the dead letter topic, followed by
/// ` PARTITION:OFFSET` for each partition that was read, by ` uPARTITION:OFFSET` for its first unverified letter, by
/// ` sPARTITION:START:END` for each range of such letters, and by ` rPARTITION:OFFSET` for each letter that was retried or
/// discarded out of order. Without a range, every letter from the first unverified one on may be unverified.
pub const PROGRESS_ANNOTATION: &str = "caudal.redrive";

/// How far a queue's dead letters have been redriven.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Progress {
    /// The id of the dead letter topic, as a UUID with hyphens.
    topic_id: String,
    /// The next offset to read in each partition.
    pub offsets: BTreeMap<i32, i64>,
    /// The ranges of unverified letters that a redrive has skipped: for a partition and a start, the end.
    skipped: BTreeMap<(i32, i64), i64>,
    /// The partitions and offsets of letters that were retried or discarded singly, and that a redrive has yet to read.
    pub retried: BTreeSet<(i32, i64)>,
}

impl Progress {
    /// Ignores the offsets of another topic, and anything invalid: that repeats records, but skips none.
    pub fn parse(topic_id: String, text: &str) -> Progress {
        let entry = |word: &str| {
            let (partition, offset) = word.split_once(':')?;
            Some((partition.parse().ok()?, offset.parse().ok().filter(|offset| *offset >= 0)?))
        };
        let words = text.strip_prefix(&topic_id).unwrap_or_default().split(' ');
        let offsets = words.clone().filter_map(entry).collect();
        let retried = words.clone().filter_map(|word| entry(word.strip_prefix('r')?)).collect();
        let range = |word: &str| {
            let (start, end) = word.strip_prefix('s')?.rsplit_once(':')?;
            Some((entry(start)?, end.parse().ok()?))
        };
        let skipped = words.clone().filter_map(range).collect();
        let mut progress = Progress { topic_id, offsets, skipped, retried };

        for (partition, first) in words.filter_map(|word| entry(word.strip_prefix('u')?)) {
            if first < progress.first_pending(partition) {
                progress.skipped.insert((partition, first), progress.position(partition));
            }
        }
        progress
    }

    /// The progress of a queue that has no letters before these offsets.
    pub fn starting_at(topic_id: String, offsets: BTreeMap<i32, i64>) -> Progress {
        Progress { offsets, ..Progress::parse(topic_id, "") }
    }

    /// The value of the annotation.
    pub fn text(&self) -> String {
        let mut text = self.topic_id.clone();
        text.extend(self.offsets.iter().map(|(partition, offset)| format!(" {partition}:{offset}")));
        for (&(partition, start), end) in &self.skipped {
            if start == self.first_pending(partition) {
                text += &format!(" u{partition}:{start}");
            }
            text += &format!(" s{partition}:{start}:{end}");
        }
        text.extend(self.retried.iter().map(|(partition, offset)| format!(" r{partition}:{offset}")));
        text
    }

    /// The offset at which a redrive continues.
    pub fn position(&self, partition: i32) -> i64 {
        self.offsets.get(&partition).copied().unwrap_or(0)
    }

    /// No letter before this offset is pending. A redrive that includes unverified letters continues here.
    pub fn first_pending(&self, partition: i32) -> i64 {
        let position = self.position(partition);
        self.skipped_in(partition).next().map_or(position, |(start, _)| start.min(position))
    }

    /// Whether the letter at this offset has been neither redriven nor discarded.
    pub fn is_pending(&self, partition: i32, offset: i64) -> bool {
        let is_skipped = || self.skipped_in(partition).any(|(start, end)| (start..end).contains(&offset));
        (offset >= self.position(partition) || is_skipped()) && !self.retried.contains(&(partition, offset))
    }

    /// Whether there are letters that only a redrive with unverified ones would retry.
    pub fn has_skipped(&self) -> bool {
        !self.skipped.is_empty()
    }

    fn skipped_in(&self, partition: i32) -> impl DoubleEndedIterator<Item = (i64, i64)> {
        self.skipped.range((partition, 0)..=(partition, i64::MAX)).map(|(&(_, start), &end)| (start, end))
    }

    /// Records that an unverified letter was skipped. At the limit, the redriven letters before it become pending again.
    pub(super) fn skip_unverified(&mut self, partition: i32, offset: i64) {
        let is_full = self.skipped.len() >= SKIPPED_RANGES_MAX;
        let before = self.skipped_in(partition).rfind(|(start, _)| *start <= offset);
        let (start, end) = before.filter(|(_, end)| *end >= offset || is_full).unwrap_or((offset, offset));
        self.skipped.insert((partition, start), end.max(offset.saturating_add(1)));
    }

    /// Records that a redrive has read all letters before `next`.
    pub(super) fn advance(&mut self, partition: i32, next: i64) {
        let mut position = self.position(partition).max(next);
        while position < i64::MAX && self.retried.contains(&(partition, position)) {
            position += 1;
        }
        if position > 0 {
            self.offsets.insert(partition, position);
        }
        let first_read = self.first_pending(partition);
        self.retried.retain(|&(other, offset)| other != partition || offset >= first_read);
    }

    /// Like [`Progress::advance`], and no unverified letter before `next` remains either.
    pub(super) fn advance_with_unverified(&mut self, partition: i32, next: i64) {
        for (start, end) in self.skipped_in(partition).collect::<Vec<_>>() {
            self.skipped.remove(&(partition, start));
            let first = (start.max(next)..end).find(|offset| !self.retried.contains(&(partition, *offset)));
            self.skipped.extend(first.map(|first| ((partition, first), end)));
        }
        self.advance(partition, next);
    }

    /// Records that one letter was retried. If it is the oldest one, the position moves instead.
    pub(super) fn mark_retried(&mut self, partition: i32, offset: i64, log_start: i64) {
        self.retried.insert((partition, offset));
        self.advance_with_unverified(partition, log_start);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn progress_is_read_back_only_for_the_same_topic(
            offsets in prop::collection::btree_map(0..10_000, 0..i64::MAX, 0..8),
            skipped in prop::collection::btree_map((0..10_000, 0..i64::MAX), 0..i64::MAX, 0..3),
            retried in prop::collection::btree_set((0..10_000, 0..i64::MAX), 0..3),
            noise in "[^0-9]{0,20}",
        ) {
            let progress = Progress { topic_id: "0-1".to_owned(), offsets, skipped, retried };
            let text = format!("{} {noise} 0:-1", progress.text());
            prop_assert_eq!(Progress::parse("0-2".to_owned(), &text).text(), "0-2");
            prop_assert_eq!(Progress::parse("0-1".to_owned(), &text), progress);
        }

        #[test]
        fn a_letter_is_pending_until_it_is_retried_or_passed(
            steps in prop::collection::vec((0..2, 0..12_i64, prop::bool::weighted(0.8)), 0..24),
        ) {
            let mut progress = Progress::parse("id".to_owned(), "");
            let mut done = BTreeSet::new();
            for (partition, offset, is_single) in steps {
                if is_single {
                    progress.mark_retried(partition, offset, 0);
                    done.insert((partition, offset));
                } else {
                    progress.advance(partition, offset);
                    done.extend((0..offset).map(|passed| (partition, passed)));
                }
            }
            for partition in 0..2 {
                for offset in 0..13 {
                    prop_assert_eq!(progress.is_pending(partition, offset), !done.contains(&(partition, offset)));
                }
            }
            prop_assert!(progress.retried.iter().all(|&(partition, offset)| offset > progress.position(partition)));
        }
    }

    #[test]
    fn skipped_letters_stay_pending_even_beyond_the_limit_of_ranges() {
        let mut progress = Progress::parse("id".to_owned(), "");
        let end = 4 * SKIPPED_RANGES_MAX as i64;
        (0..end).step_by(2).for_each(|offset| progress.skip_unverified(0, offset));
        progress.advance(0, end);

        assert_eq!(progress.skipped.len(), SKIPPED_RANGES_MAX);
        assert!((0..end).step_by(2).all(|offset| progress.is_pending(0, offset)));
        assert!(!progress.is_pending(0, 1) && !progress.is_pending(0, end - 1));
        progress.mark_retried(0, 0, 0);
        assert_eq!(progress.first_pending(0), 2);
    }

    #[test]
    fn a_mark_stays_while_a_redrive_of_unverified_letters_would_read_it() {
        let mut progress = Progress::parse("id".to_owned(), "id 0:9 u0:2");
        progress.mark_retried(0, 4, 0);
        progress.advance(0, 12);
        assert_eq!(progress.text(), "id 0:12 u0:2 s0:2:9 r0:4");
        progress.advance_with_unverified(0, 5);
        assert_eq!(progress.text(), "id 0:12 u0:5 s0:5:9");
        progress.mark_retried(0, 20, 20);
        assert_eq!(progress.text(), "id 0:21", "the earlier letters have been deleted");
    }
}
