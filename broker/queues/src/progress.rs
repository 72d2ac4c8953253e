//! A queue's position and lag in one partition.

use std::ops::Range;

use caudal_proto::sparse::{SparseRange, count_records};

use crate::{Partition, Position, Progress, Span, Spans};

impl Progress {
    /// `unfinished` has all such records before `next`, in ascending order. The position gets at most `spans_max` spans.
    pub(crate) fn new(
        partition: Partition,
        unfinished: impl Iterator<Item = i64> + Clone,
        next: i64,
        skipped: impl Iterator<Item = Span>,
        spans_max: usize,
    ) -> Progress {
        let is_span = |span: &Span| span.first <= span.last;
        let skipped: Vec<Span> =
            skipped.map(|span| Span { first: span.first.max(next), ..span }).filter(is_span).collect();
        let between = unfinished.clone().zip(unfinished.clone().skip(1).chain([next]));
        let between = between.map(|(before, after)| Span { first: before + 1, last: after - 1 });
        let mut finished: Vec<Span> =
            between.filter(is_span).chain(skipped.iter().copied()).take(spans_max + 1).collect();
        let is_truncated = finished.len() > spans_max;
        finished.truncate(spans_max);
        Progress {
            position: Position { partition, offset: unfinished.clone().next().unwrap_or(next), finished },
            next,
            unfinished: (unfinished.count() as i64).saturating_sub(length(&skipped)),
            skipped: Some(Spans { spans: skipped }),
            is_truncated,
            ..Progress::default()
        }
    }

    /// The unfinished records, if the queue can read these offsets of the log.
    pub fn lag(&self, log: Range<i64>, sparse: &[SparseRange]) -> i64 {
        let (from, skipped) = (self.next.max(log.start), self.skipped_spans());
        // Release 0.3.0 has subtracted spans that it does not name, and they may include the unused offsets.
        let sparse = if self.skipped.is_some() { sparse } else { &[] };
        let starts = [from].into_iter().chain(skipped.iter().map(|span| span.last.saturating_add(1)));
        let ends = skipped.iter().map(|span| span.first).chain([log.end]);
        let unread = starts.zip(ends).map(|(start, end)| start.max(from)..end.min(log.end));
        (self.unfinished.saturating_add(length(skipped)) + count_records(sparse, unread)).max(0)
    }

    /// The unfinished offsets before the log start, which the totals lack until a receiver comes: those that the queue has read,
    /// and the others. The first number is a lower bound if the log still has some of what was read.
    pub fn removed(&self, log_start: i64) -> (i64, i64) {
        if log_start <= self.position.offset {
            return (0, 0);
        }
        let open = self.unfinished.saturating_add(length(self.skipped_spans()));
        let remaining = (self.next - log_start).max(0);
        ((open - remaining).max(open.min(1)), (log_start - self.next).max(0))
    }

    /// The progress in a partition that the queue has not begun to read.
    pub fn unread(partition: Partition) -> Progress {
        Progress::new(partition, std::iter::empty(), 0, std::iter::empty(), 0)
    }

    pub(crate) fn skipped_spans(&self) -> &[Span] {
        self.skipped.as_ref().map_or(&[], |skipped| &skipped.spans)
    }
}

fn length(spans: &[Span]) -> i64 {
    spans.iter().map(|span| (span.last - span.first).saturating_add(1)).fold(0, i64::saturating_add)
}
