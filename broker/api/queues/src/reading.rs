//! Reads the records at leased offsets.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use caudal_broker_api::limits::INFLATE_BYTES_MAX;
use caudal_broker_api::records::convert;
use caudal_broker_queues::{Leased, Outcome, Partition, Rules, Span};
use caudal_proto::batch::{self, HEADER_BYTES};
use caudal_proto::v1;
use parking_lot::Mutex;
use tokio::time::timeout;

use super::chunks::{Chunk, Read};
use super::early_records::Timing;
use super::limits::{READ_GAP_BYTES, READING_MS_MAX, UNREADABLE_MS};
use crate::QueueContext;

/// The partitions whose last read for a queue has failed, each with the time until which it is left out.
#[derive(Default)]
pub(super) struct Unreadable(Mutex<BTreeMap<(String, Partition), u64>>);

impl Unreadable {
    /// A partition that is slow to fail takes at most half of the receivers' time.
    pub(super) fn note(&self, queue: &str, readings: &[Reading], now_ms: u64, elapsed_ms: u64) {
        for failed in readings.iter().filter(|reading| reading.error.is_some()) {
            self.0
                .lock()
                .insert((queue.to_owned(), failed.partition), now_ms + elapsed_ms.max(UNREADABLE_MS.into()));
        }
    }

    /// In ascending order.
    pub(super) fn at(&self, queue: &str, now_ms: u64) -> Vec<Partition> {
        let mut partitions = self.0.lock();
        partitions.retain(|_, until_ms| now_ms < *until_ms);
        partitions.keys().filter(|key| key.0 == queue).map(|key| key.1).collect()
    }
}

/// The leased records of one partition. They are read in order, so that none is delivered before an earlier one of its key.
#[derive(Default)]
pub(crate) struct Reading {
    pub partition: Partition,
    /// Exactly the records of `found`.
    pub batches: Vec<Bytes>,
    pub found: Vec<v1::LeasedSpan>,
    /// `Gone` for deleted records, and `Reject` for malformed ones.
    pub missing: Vec<(Span, Outcome)>,
    /// The records whose delivery time has not come, each with the ms for which it is postponed.
    pub early: Vec<(i64, u32)>,
    pub unread: VecDeque<Leased>,
    pub error: Option<String>,
}

impl Reading {
    pub(crate) fn records(&self) -> impl Iterator<Item = v1::FetchedRecord> {
        let all = self.batches.iter().flat_map(|bytes| batch::records(bytes, INFLATE_BYTES_MAX)).flatten();
        all.flatten().map(convert::fetched_record)
    }

    /// Covers the next unread records, up to the first large gap between them.
    fn next_read(&self) -> Option<Read> {
        let from = self.unread.front().filter(|_| self.error.is_none())?.span.first;
        let mut next = from;
        let mut bytes = 0_u64;
        for leased in &self.unread {
            let count = leased.span.last.abs_diff(leased.span.first) + 1;
            // Other records lie between the leased ones. They are assumed to be as large, and each may be a batch of its own.
            let each = leased.bytes / count + HEADER_BYTES as u64;
            let gap = each.saturating_mul(leased.span.first.abs_diff(next));
            if gap > READ_GAP_BYTES {
                break;
            }
            bytes += gap + each * count;
            next = leased.span.last + 1;
        }
        Some(Read { partition: self.partition, from, bytes: usize::try_from(bytes).unwrap_or(usize::MAX) })
    }

    /// Takes the next unread span, as far as it lies below `end`.
    fn take_below(&mut self, end: i64) -> Option<Leased> {
        let next = self.unread.front_mut().filter(|next| next.span.first < end)?;
        if next.span.last < end {
            return self.unread.pop_front();
        }
        let first = std::mem::replace(&mut next.span.first, end);
        Some(Leased { span: Span { first, last: end - 1 }, ..*next })
    }

    fn miss_below(&mut self, end: i64, outcome: Outcome) {
        while let Some(leased) = self.take_below(end) {
            self.missing.push((leased.span, outcome));
        }
    }

    fn take(&mut self, chunk: &Chunk, timing: Option<Timing<'_>>) {
        while let Some(batch) = self.unread.front().and_then(|next| chunk.batches(next.span.first).first()) {
            self.miss_below(batch.first, Outcome::Gone);
            let Some(records) = &batch.records else {
                self.miss_below(batch.last + 1, Outcome::Reject);
                continue;
            };
            let mut ranges = Vec::new();
            while let Some(leased) = self.take_below(batch.last + 1) {
                let early =
                    timing.map(|it| it.early_records(self.partition, chunk, leased.span)).unwrap_or_default();
                let is_ordered = timing.is_some_and(|it| it.is_ordered());

                // The early records divide the span.
                let mut first = leased.span.first;
                for next_early in early.into_iter().map(Some).chain([None]) {
                    let last = next_early.map_or(leased.span.last, |(offset, _)| offset - 1);
                    let span = Span { first, last };
                    if first <= last && is_ordered && !self.early.is_empty() {
                        // One of these may have the key of an early record. The next lease has the others.
                        self.missing.push((span, Outcome::Return));
                    } else if first <= last {
                        ranges.push(first..=last);
                        self.note(Leased { span, ..leased }, records.offsets(first..=last));
                    }
                    self.early.extend(next_early);
                    first = last + 2;
                }
            }
            if !ranges.is_empty() {
                self.batches.extend(records.select(&ranges));
            }
        }
        self.miss_below(chunk.to, Outcome::Gone);
    }

    /// Compaction may have removed some records of a span.
    fn note(
        &mut self,
        Leased { span, deliveries: delivery_count, .. }: Leased,
        offsets: impl Iterator<Item = i64>,
    ) {
        let mut first = span.first;
        for offset in offsets.chain([span.last + 1]) {
            self.missing
                .extend((first < offset).then_some((Span { first, last: offset - 1 }, Outcome::Gone)));
            first = offset + 1;
            match self.found.last_mut() {
                _ if offset > span.last => {}
                Some(last) if (last.last_offset + 1, last.delivery_count) == (offset, delivery_count) => {
                    last.last_offset = offset;
                }
                _ => self.found.push(v1::LeasedSpan {
                    first_offset: offset,
                    last_offset: offset,
                    delivery_count,
                }),
            }
        }
    }
}

impl QueueContext {
    /// Reads as the broker. `leased` is in ascending order. After `patience_ms`, the remaining reads fail. With `timing`,
    /// early records are left out.
    pub(crate) async fn read_leased(
        &self,
        rules: &Rules,
        leased: &[Leased],
        patience_ms: Option<u64>,
        timing: Option<Timing<'_>>,
    ) -> Vec<Reading> {
        let reading = |spans: &[Leased]| Reading {
            partition: spans[0].partition,
            unread: spans.to_vec().into(),
            ..Reading::default()
        };
        let mut all: Vec<Reading> =
            leased.chunk_by(|one, next| one.partition == next.partition).map(reading).collect();
        let (context, since_ms) = (self.for_queues(), self.now().mono_ms);
        loop {
            let (reads, readings): (Vec<Read>, Vec<&mut Reading>) =
                all.iter_mut().filter_map(|reading| Some((reading.next_read()?, reading))).unzip();
            if reads.is_empty() {
                return all;
            }
            let chunks = context.chunks(rules, &reads);
            let found = match patience_ms.map(|ms| (since_ms + ms).saturating_sub(self.now().mono_ms)) {
                Some(left_ms) => timeout(Duration::from_millis(left_ms), chunks).await.ok(),
                None => Some(chunks.await),
            };
            let found = found.unwrap_or_else(|| vec![Err("the read has timed out".to_owned()); reads.len()]);
            let (has_progress, now_ms) =
                (found.iter().any(|it| matches!(it, Ok(Some(_)))), self.now().mono_ms);
            for (reading, found) in readings.into_iter().zip(found) {
                match found {
                    Ok(Some(chunk)) => reading.take(&chunk, timing),
                    Ok(None) if has_progress => {}
                    failed => {
                        let behind = || "the partition's leader does not show the record yet".to_owned();
                        reading.error = Some(failed.err().unwrap_or_else(behind));
                    }
                }
            }
            if now_ms > since_ms + READING_MS_MAX {
                return all;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use caudal_proto::batch::{Builder, Codec, Unpacked};

    use super::*;

    #[test]
    fn only_the_offsets_that_compaction_has_removed_are_gone() {
        let mut builder = Builder::new();
        (0..8).for_each(|_| builder.push(0, None, None, []).unwrap());
        let whole = Unpacked::new(&builder.finish(Codec::None, None).unwrap(), 1000).unwrap();
        let compacted = whole.retain(|record| [1, 2, 4, 5, 7].contains(&record.offset)).unwrap();
        let leased = |(first, last)| Leased { span: Span { first, last }, ..Leased::default() };
        let mut reading = Reading { unread: [(0, 4), (6, 9)].map(leased).into(), ..Reading::default() };
        reading.take(&Chunk::index(&compacted, 1000), None);
        assert_eq!(reading.records().map(|record| record.offset).collect::<Vec<_>>(), [1, 2, 4, 7]);
        let found: Vec<_> = reading.found.iter().map(|span| (span.first_offset, span.last_offset)).collect();
        assert_eq!(found, [(1, 2), (4, 4), (7, 7)]);
        assert_eq!(reading.missing, [0, 3, 6].map(|offset| (Span::of(offset), Outcome::Gone)));
        assert_eq!(reading.unread, [leased((8, 9))]);
    }
}
