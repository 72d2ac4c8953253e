//! The records of parked keys. The replicated state only knows where they begin, so the log must be read to tell them from the
//! finished records around them.

use crate::{Parked, Progress, Scan};

/// The records of one partition that are not admitted because their key is parked.
///
/// Below an offset that a queue has scanned, this set only shrinks until the next seek, eviction or change of the definition. So a backlog
/// can be continued with any later progress up to then, but never with an earlier one.
#[derive(Debug, Clone, Default)]
pub struct Backlog {
    /// The offset and the key of each record, in ascending order.
    records: Vec<(i64, u64)>,
    /// It is complete below this offset.
    to: i64,
}

impl Parked {
    fn holds_back(&self, offset: i64, key: u64) -> bool {
        self.keys.get(&key).is_some_and(|from| *from <= offset)
    }
}

impl Backlog {
    /// The part that is still not admitted.
    #[must_use]
    pub fn remaining(&self, progress: &Progress) -> Backlog {
        let waits = |(offset, key): &(i64, u64)| {
            progress.parked.as_ref().is_some_and(|it| it.holds_back(*offset, *key))
        };
        Backlog {
            records: self.records.iter().copied().filter(waits).collect(),
            to: self.to.max(progress.next),
        }
    }

    pub fn records(&self) -> usize {
        self.records.len()
    }

    /// Where the next scan must begin; `None` if the backlog is complete.
    pub fn wanted(&self, progress: &Progress) -> Option<i64> {
        (self.to < progress.parked.as_ref()?.scanned_to).then_some(self.to)
    }

    /// Adds the records of the wanted scan.
    pub fn extend(&mut self, progress: &Progress, scan: &Scan) {
        let Some(parked) = progress.parked.as_ref().filter(|_| scan.from == self.to) else { return };
        // Later records may belong to keys that are not parked yet.
        self.to = scan.to.min(parked.scanned_to);
        let (mut offset, skipped) = (scan.from, progress.skipped_spans());
        for (step, key) in scan.steps.iter().zip(&scan.keys) {
            offset = offset.saturating_add_unsigned(*step);
            let span = skipped.get(skipped.partition_point(|span| span.last < offset));
            if offset < self.to
                && parked.holds_back(offset, *key)
                && span.is_none_or(|span| offset < span.first)
            {
                self.records.push((offset, *key));
            }
        }
    }

    /// Moves `progress.next` to the end of the backlog, and finishes what is neither open nor in the backlog.
    pub fn resolve(&self, progress: &mut Progress, spans_max: usize) {
        let Some(Parked { open: mut unfinished, .. }) = progress.parked.take() else { return };
        unfinished.retain(|offset| *offset < self.to);
        unfinished.extend(self.records.iter().map(|(offset, _)| offset));
        unfinished.sort();
        let skipped = progress.skipped_spans().iter().copied();
        let resolved = Progress::new(
            progress.position.partition,
            unfinished.iter().copied(),
            self.to,
            skipped,
            spans_max,
        );
        *progress = Progress {
            deliveries: progress.deliveries,
            receiver: std::mem::take(&mut progress.receiver),
            ..resolved
        };
    }
}
