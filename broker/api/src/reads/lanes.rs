//! The progress of a read in each partition, and the order in which their records are returned.

use std::collections::VecDeque;

use bytes::Bytes;
use caudal_proto::v1::{ScanResult, StoredRecord};

use super::cursor::{Cursor, LOG_START};
use super::recency;
use crate::limits::{READ_BUFFER_BYTES_MAX, READ_RESPONSE_BYTES};
use crate::records::scan::record_memory;

/// One partition.
#[derive(Default)]
struct Lane {
    /// Where the next scan begins.
    offset: i64,
    /// The offset at which the read has caught up. For a backward read it is the start of the log.
    target: i64,
    /// The last scan has reached the end of the partition, or an open transaction.
    is_at_end: bool,
    tombstones_to: i64,
    /// Scanned, but not returned yet.
    records: VecDeque<StoredRecord>,
}

#[derive(Default)]
pub(super) struct Lanes {
    lanes: Vec<Lane>,
    newest_first: bool,
    /// Whether a record waits until no other partition can have one that belongs before it.
    is_merged: bool,
    bytes: usize,
    /// The lane that is scanned first. It changes, so that a busy partition does not starve the others.
    first: usize,
    pub caught_up: bool,
    pub missed_tombstones: bool,
}

impl Lanes {
    pub(super) fn new(newest_first: bool, is_merged: bool) -> Lanes {
        Lanes { newest_first, is_merged, ..Lanes::default() }
    }

    pub(super) fn count(&self) -> usize {
        self.lanes.len()
    }

    /// Adds the next partition, which is read from `offset`, and ends at `end`.
    pub(super) fn add(&mut self, offset: i64, end: i64, tombstones_to: i64) {
        let target = if self.newest_first { 0 } else { end };
        self.lanes.push(Lane { offset, target, tombstones_to, ..Lane::default() });
    }

    fn has_reached_target(&self, lane: &Lane) -> bool {
        if self.newest_first { lane.offset <= lane.target } else { lane.offset >= lane.target }
    }

    fn needs_scan(&self, lane: &Lane) -> bool {
        lane.records.is_empty() && (self.caught_up || !self.has_reached_target(lane))
    }

    /// Whether another scan would find nothing until a partition changes.
    pub(super) fn is_idle(&self) -> bool {
        self.bytes == 0 && self.lanes.iter().all(|lane| !self.needs_scan(lane) || lane.is_at_end)
    }

    /// Whether only open transactions keep the read from catching up.
    pub(super) fn is_held_back(&self) -> bool {
        !self.caught_up && self.is_idle() && self.lanes.iter().any(|lane| self.needs_scan(lane))
    }

    pub(super) fn buffered_bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn update_caught_up(&mut self) {
        self.caught_up |= self.bytes == 0 && self.lanes.iter().all(|lane| self.has_reached_target(lane));
    }

    /// The partitions to scan next, each with its offset and its end.
    pub(super) fn next_scans(&mut self) -> Vec<(i32, Option<i64>, Option<i64>)> {
        let due = (0..).zip(&self.lanes).filter(|(_, lane)| self.needs_scan(lane));
        let scan = |(partition, lane): (i32, &Lane)| {
            let offset = Some(lane.offset).filter(|offset| *offset != LOG_START);
            (partition, offset, Some(lane.target).filter(|_| !self.caught_up && !self.newest_first))
        };
        let mut scans: Vec<_> = due.map(scan).collect();

        self.first = (self.first + 1) % scans.len().max(1);
        scans.rotate_left(self.first);
        scans
    }

    /// Takes the result of a scan. Returns whether the partition has advanced.
    pub(super) fn accept(&mut self, partition: i32, result: ScanResult) -> bool {
        let lane = &mut self.lanes[partition as usize];
        let Some(next_offset) = result.next_offset else {
            // The leader has used its limits for other partitions.
            lane.is_at_end = false;
            return false;
        };

        if self.newest_first {
            lane.target = result.log_start;
        } else {
            lane.is_at_end = next_offset >= result.last_stable_offset;
            if lane.offset == LOG_START {
                lane.tombstones_to = result.tombstones_to;
            }
            self.missed_tombstones |= result.tombstones_to > lane.offset.max(lane.tombstones_to);
        }

        self.bytes += result.records.iter().map(record_memory).sum::<usize>();
        lane.records.extend(result.records);
        std::mem::replace(&mut lane.offset, next_offset) != next_offset
    }

    /// The next records, as far as their order is known.
    pub(super) fn take_records(&mut self, records_max: usize) -> Vec<StoredRecord> {
        let mut records = Vec::new();
        let mut filled: Vec<_> =
            (0..self.lanes.len()).filter(|at| !self.lanes[*at].records.is_empty()).collect();
        let mut is_order_unknown = self.lanes.iter().any(|lane| self.may_have_earlier(lane));
        let bytes_before = self.bytes;
        while records.len() < records_max && bytes_before - self.bytes < READ_RESPONSE_BYTES {
            if is_order_unknown && self.bytes <= READ_BUFFER_BYTES_MAX {
                break;
            }
            let Some(at) = self.next_lane(&filled) else { break };
            let Some(record) = self.lanes[at].records.pop_front() else { break };

            self.bytes -= record_memory(&record);
            records.push(record);
            if self.lanes[at].records.is_empty() {
                filled.retain(|other| *other != at);
                is_order_unknown |= self.may_have_earlier(&self.lanes[at]);
            }
        }
        records
    }

    /// Whether the next scan of a lane may find a record that belongs before those of the others.
    fn may_have_earlier(&self, lane: &Lane) -> bool {
        self.is_merged && !self.caught_up && self.needs_scan(lane) && !lane.is_at_end
    }

    fn next_lane(&self, filled: &[usize]) -> Option<usize> {
        let head = |at: &usize| self.lanes[*at].records.front().map(recency);
        match (self.is_merged, self.newest_first) {
            (false, _) => filled.first().copied(),
            (true, false) => filled.iter().copied().min_by_key(head),
            (true, true) => filled.iter().copied().max_by_key(head),
        }
    }

    /// The position after the records that were returned.
    pub(super) fn cursor(&self, topic_id: Bytes) -> Cursor {
        let mut cursor = Cursor { topic_id, newest_first: self.newest_first, ..Cursor::default() };
        for lane in &self.lanes {
            let offset =
                lane.records.front().map_or(lane.offset, |next| next.offset + i64::from(self.newest_first));
            cursor.offsets.push(offset);
            cursor.tombstones_to.push(if lane.tombstones_to > offset { lane.tombstones_to } else { 0 });
        }
        while cursor.tombstones_to.pop_if(|offset| *offset == 0).is_some() {}
        cursor
    }
}

#[cfg(test)]
mod tests {
    use caudal_proto::v1::Record;

    use super::*;

    /// A scan that ends at `next_offset` of 100, with records at these offsets and timestamps.
    fn scanned(partition: i32, records: &[(i64, i64)], next_offset: i64) -> ScanResult {
        let record = |&(offset, timestamp): &(i64, i64)| {
            let record = Some(Record { timestamp_ms: Some(timestamp), ..Default::default() });
            StoredRecord { partition, offset, record, ..Default::default() }
        };
        let records = records.iter().map(record).collect();
        ScanResult { records, next_offset: Some(next_offset), last_stable_offset: 100, ..Default::default() }
    }

    fn taken(lanes: &mut Lanes) -> Vec<(i32, i64)> {
        lanes.take_records(10).iter().map(|record| (record.partition, record.offset)).collect()
    }

    #[test]
    fn a_record_waits_for_partitions_that_may_have_an_earlier_one() {
        let mut lanes = Lanes::new(false, true);
        lanes.add(LOG_START, 100, 0);
        lanes.add(LOG_START, 100, 0);
        lanes.accept(0, scanned(0, &[(3, 20), (7, 40)], 100));
        lanes.accept(1, scanned(1, &[], 50));
        assert_eq!(taken(&mut lanes), []);
        assert_eq!(lanes.cursor(Bytes::new()).offsets, [3, 50], "before the records that wait");

        lanes.accept(1, scanned(1, &[(60, 10), (61, 30)], 80));
        assert_eq!(taken(&mut lanes), [(1, 60), (0, 3), (1, 61)]);
        lanes.update_caught_up();
        assert!(!lanes.caught_up);

        lanes.accept(1, scanned(1, &[], 100));
        assert_eq!(taken(&mut lanes), [(0, 7)]);
        lanes.update_caught_up();
        assert!(lanes.caught_up);
    }

    #[test]
    fn only_tombstones_that_are_removed_ahead_of_a_begun_read_are_missed() {
        let mut lanes = Lanes::new(false, false);
        lanes.add(LOG_START, 100, 0);
        for (next_offset, tombstones_to, is_missed) in
            [(10, 30, false), (40, 30, false), (50, 40, false), (60, 51, true)]
        {
            lanes.accept(0, ScanResult { tombstones_to, ..scanned(0, &[], next_offset) });
            assert_eq!(lanes.missed_tombstones, is_missed, "at {next_offset}");
        }
    }
}
