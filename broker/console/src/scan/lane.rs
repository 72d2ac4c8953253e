//! The progress of a scan in one partition.
//!
//! A log can only be fetched forwards. To go backwards, a lane fetches a window of offsets that ends at its position. The window
//! grows while it is sparse, for example after compaction, and shrinks if a fetch does not reach its end.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;
use caudal_proto::batch::{self, INFLATE_BYTES_MAX, Record};
use caudal_proto::v1;

use super::merge::{Budget, Plan};
use crate::limits::{DECODED_RECORDS_MAX, FETCH_BYTES, PARTITION_FETCH_BYTES};

#[derive(Debug)]
pub(super) struct Lane {
    pub partition: i32,
    /// The offsets that the scan may read.
    pub range: Range<i64>,
    /// Records that match and are not yet part of the result, in the order of the scan.
    pub matches: VecDeque<Record>,
    /// Why the rest cannot be read.
    pub error: Option<String>,
    /// The error is that the leader returns no records, as it does while the user is above the fetch quota.
    pub is_starved: bool,
    /// The size of the next fetch.
    pub fetch_bytes: u32,
    backwards: bool,
    unread: Range<i64>,
    /// The timestamp of the last record that was tested.
    timestamp: Option<i64>,
    window: i64,
}

/// The records of one fetch.
struct Decoded {
    records: VecDeque<Record>,
    /// Every record at these offsets is in `records`.
    covered: Range<i64>,
    stored_bytes: usize,
}

impl Lane {
    pub(super) fn new(partition: i32, range: Range<i64>, plan: &Plan, lanes: usize) -> Lane {
        let lanes = u32::try_from(lanes).unwrap_or(u32::MAX);
        Lane {
            partition,
            unread: range.clone(),
            range,
            matches: VecDeque::new(),
            error: None,
            is_starved: false,
            fetch_bytes: (PARTITION_FETCH_BYTES / lanes).clamp(4 << 10, 64 << 10),
            backwards: plan.backwards,
            timestamp: None,
            window: (plan.limit as i64).min(4 + 2 * plan.limit as i64 / i64::from(lanes)),
        }
    }

    /// The offsets that the next page must read.
    pub(super) fn remaining(&self) -> Range<i64> {
        match (self.matches.front(), self.backwards) {
            (None, _) => self.unread.clone(),
            (Some(next), true) => self.range.start..next.offset + 1,
            (Some(next), false) => next.offset..self.range.end,
        }
    }

    pub(super) fn has_advanced(&self) -> bool {
        self.unread != self.range
    }

    pub(super) fn needs_fetch(&self) -> bool {
        self.matches.is_empty() && !self.unread.is_empty() && self.error.is_none()
    }

    /// The lane with the lowest rank has the next record of the result, or must be read to find it. `None` if it is finished.
    pub(super) fn rank(&self) -> Option<(i64, bool)> {
        let ordered = |timestamp: i64| if self.backwards { timestamp.saturating_neg() } else { timestamp };
        match self.matches.front() {
            Some(next) => Some((ordered(next.timestamp), false)),
            None => self.needs_fetch().then(|| (self.timestamp.map_or(i64::MIN, ordered), true)),
        }
    }

    pub(super) fn fetch_offset(&self) -> i64 {
        match self.backwards {
            true => self.unread.start.max(self.unread.end - self.window),
            false => self.unread.start,
        }
    }

    /// Takes the result of a fetch at [`Lane::fetch_offset`].
    pub(super) fn accept(&mut self, result: &v1::FetchResult, plan: &Plan, budget: &mut Budget) {
        // Retention or a trim has deleted the offset since the scan began.
        let is_outside =
            result.error.as_ref().is_some_and(|error| error.reason() == v1::Reason::OffsetOutOfRange);
        if is_outside && result.log_start > self.fetch_offset() {
            self.unread.start = result.log_start.min(self.unread.end);
            return;
        }

        let decoded = match &result.error {
            Some(error) => Err(error.message.clone()),
            None => self.decode(result, budget).map_err(|error| format!("cannot decode a batch: {error}")),
        };
        match decoded {
            Err(why) => self.error = Some(why),
            // The next batch is larger than the fetch. The largest fetch has no other item, and always gets a batch.
            Ok(decoded) if decoded.covered.is_empty() => match self.fetch_bytes < FETCH_BYTES {
                true => self.fetch_bytes = FETCH_BYTES.min(self.fetch_bytes * 4),
                false => {
                    self.is_starved = true;
                    self.error =
                        Some(format!("the leader returned nothing at offset {}", self.fetch_offset()))
                }
            },
            Ok(decoded) => {
                self.fetch_bytes = PARTITION_FETCH_BYTES.min(self.fetch_bytes * 4).max(self.fetch_bytes);
                let is_adjacent = !self.backwards || decoded.covered.end == self.unread.end;
                let offsets = decoded.covered.end - decoded.covered.start;
                let fitting = offsets.saturating_mul((self.fetch_bytes / 4 * 3).into())
                    / decoded.stored_bytes.max(1) as i64;
                let most =
                    if is_adjacent { self.window.max(offsets).saturating_mul(4) } else { self.window / 2 };
                self.window = fitting.min(most).max(1);
                if is_adjacent {
                    self.test(decoded, plan, budget);
                }
            }
        }
    }

    fn decode(&self, result: &v1::FetchResult, budget: &mut Budget) -> Result<Decoded, batch::Error> {
        let offset = self.fetch_offset();
        let mut decoded = Decoded { records: VecDeque::new(), covered: offset..offset, stored_bytes: 0 };
        for batch in result.batches.iter().flat_map(batch::batches) {
            let is_full = !self.backwards && decoded.records.len() == DECODED_RECORDS_MAX;
            let is_enough = is_full || decoded.covered.end == self.unread.end || budget.is_spent();
            if is_enough && !decoded.covered.is_empty() {
                return Ok(decoded);
            }
            self.decode_batch(&batch?, &mut decoded, budget)?;
        }
        if let Some(next) = result.next_offset.filter(|_| decoded.records.len() < DECODED_RECORDS_MAX) {
            decoded.covered.end = next.clamp(decoded.covered.end, self.unread.end);
        }
        Ok(decoded)
    }

    fn decode_batch(
        &self,
        batch: &Bytes,
        decoded: &mut Decoded,
        budget: &mut Budget,
    ) -> Result<(), batch::Error> {
        let records = batch::records(batch, INFLATE_BYTES_MAX)?;
        let header = *records.header();
        budget.bytes += records.bytes().max(batch.len());
        if decoded.stored_bytes == 0 {
            // A window that begins within a batch includes all of it, or the next window would fetch it again.
            decoded.covered.start = header.base_offset.clamp(self.unread.start, decoded.covered.start);
        }
        decoded.stored_bytes += batch.len();
        for record in records.filter(|_| !header.is_control()) {
            let record = record?;
            if !(decoded.covered.start..self.unread.end).contains(&record.offset) {
                continue;
            }
            if decoded.records.len() == DECODED_RECORDS_MAX {
                if !self.backwards {
                    decoded.covered.end = record.offset;
                    return Ok(());
                }
                decoded.covered.start =
                    decoded.records.pop_front().map_or(record.offset, |old| old.offset + 1);
            }
            decoded.records.push_back(record);
        }
        decoded.covered.end = (header.last_offset() + 1).clamp(decoded.covered.end, self.unread.end);
        Ok(())
    }

    /// Tests at least one record, and then further ones until a page of them matches or the time is up.
    fn test(&mut self, mut decoded: Decoded, plan: &Plan, budget: &Budget) {
        let take = if self.backwards { VecDeque::pop_back } else { VecDeque::pop_front };
        while let Some(record) = take(&mut decoded.records) {
            self.pass(record.offset..record.offset + 1);
            self.timestamp = Some(record.timestamp);
            if plan.filter.as_ref().is_none_or(|filter| filter.matches(self.partition, &record)) {
                self.matches.push_back(record);
            }
            if self.matches.len() == plan.limit || (plan.filter.is_some() && budget.is_late()) {
                return;
            }
        }
        self.pass(decoded.covered);
    }

    fn pass(&mut self, offsets: Range<i64>) {
        match self.backwards {
            true => self.unread.end = offsets.start,
            false => self.unread.start = offsets.end,
        }
    }
}
