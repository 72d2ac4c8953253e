//! Which dead letters of a queue have been redriven.

use std::collections::{BTreeMap, BTreeSet};

/// The annotation of a queue that stores its [`Progress`]. Its value is the id of the dead letter topic, followed by
/// ` PARTITION:OFFSET` for each partition that was read, by ` uPARTITION:OFFSET` for its first unverified letter, and by
/// ` rPARTITION:OFFSET` for each letter that was retried or discarded out of order. Release 0.5.0 ignores the last kind.
pub const PROGRESS_ANNOTATION: &str = "caudal.redrive";

/// How far a queue's dead letters have been redriven.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Progress {
    /// The id of the dead letter topic, as a UUID with hyphens.
    topic_id: String,
    /// The next offset to read in each partition.
    pub offsets: BTreeMap<i32, i64>,
    /// From these offsets on, unverified letters have been skipped.
    pub unverified: BTreeMap<i32, i64>,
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
        let unverified = words.clone().filter_map(|word| entry(word.strip_prefix('u')?)).collect();
        let retried = words.filter_map(|word| entry(word.strip_prefix('r')?)).collect();
        Progress { topic_id, offsets, unverified, retried }
    }

    /// The value of the annotation.
    pub fn text(&self) -> String {
        let entries = self.offsets.iter().map(|(partition, offset)| format!(" {partition}:{offset}"));
        let unverified = self.unverified.iter().map(|(partition, offset)| format!(" u{partition}:{offset}"));
        let retried = self.retried.iter().map(|(partition, offset)| format!(" r{partition}:{offset}"));
        std::iter::once(self.topic_id.clone()).chain(entries).chain(unverified).chain(retried).collect()
    }

    /// The offset at which a redrive continues.
    pub fn position(&self, partition: i32) -> i64 {
        self.offsets.get(&partition).copied().unwrap_or(0)
    }

    /// Whether the letter at this offset waits for a redrive.
    pub fn is_pending(&self, partition: i32, offset: i64) -> bool {
        offset >= self.position(partition) && !self.retried.contains(&(partition, offset))
    }

    /// Whether the letter is pending, or may have been skipped as unverified.
    pub fn may_be_retried(&self, partition: i32, offset: i64) -> bool {
        offset >= self.unverified_position(partition) && !self.retried.contains(&(partition, offset))
    }

    /// The offset at which a redrive that includes unverified letters continues.
    pub(super) fn unverified_position(&self, partition: i32) -> i64 {
        let position = self.position(partition);
        self.unverified.get(&partition).map_or(position, |first| position.min(*first))
    }

    /// Records that an unverified letter was skipped.
    pub(super) fn skip_unverified(&mut self, partition: i32, offset: i64) {
        let first = self.unverified.entry(partition).or_insert(offset);
        *first = offset.min(*first);
    }

    /// Records that no letter before `next` is pending.
    pub(super) fn advance(&mut self, partition: i32, next: i64) {
        let mut position = self.position(partition).max(next);
        while position < i64::MAX && self.retried.contains(&(partition, position)) {
            position += 1;
        }
        if position > 0 {
            self.offsets.insert(partition, position);
        }
        let first_read = self.unverified_position(partition);
        self.retried.retain(|&(other, offset)| other != partition || offset >= first_read);
    }

    /// Like [`Progress::advance`], and no unverified letter before `next` remains either.
    pub(super) fn advance_with_unverified(&mut self, partition: i32, next: i64) {
        if next >= self.position(partition) {
            self.unverified.remove(&partition);
        } else if let Some(first) = self.unverified.get_mut(&partition) {
            *first = next.max(*first);
        }
        self.advance(partition, next);
    }

    /// Records that one letter was retried. If it is the oldest one, the position moves instead, which older releases see too.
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
            unverified in prop::collection::btree_map(0..10_000, 0..i64::MAX, 0..3),
            retried in prop::collection::btree_set((0..10_000, 0..i64::MAX), 0..3),
            noise in "[^0-9]{0,20}",
        ) {
            let progress = Progress { topic_id: "0-1".to_owned(), offsets, unverified, retried };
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
    fn a_mark_stays_while_a_redrive_of_unverified_letters_would_read_it() {
        let mut progress = Progress::parse("id".to_owned(), "id 0:9 u0:2");
        progress.mark_retried(0, 4, 0);
        progress.advance(0, 12);
        assert_eq!(progress.text(), "id 0:12 u0:2 r0:4");
        progress.advance_with_unverified(0, 5);
        assert_eq!(progress.text(), "id 0:12 u0:5");
        progress.mark_retried(0, 20, 20);
        assert_eq!(progress.text(), "id 0:21", "the earlier letters have been deleted");
    }
}
