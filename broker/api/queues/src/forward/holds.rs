//! Keeps a queue from admitting the records that a rung still holds. They stay in the log, and take no memory.

use std::collections::BTreeMap;
use std::time::Duration;

use caudal_broker_queues::ladder::held_until;
use caudal_broker_queues::{Partition, Scan};
use parking_lot::Mutex;

use crate::chunks::{Chunk, Read};
use crate::limits::FORWARD_TICK_MS;

/// By queue and rung, the offset before which no record is held any more: see `services/forward/future_stamps.rs`.
#[derive(Default)]
pub(crate) struct EndedHolds(Mutex<BTreeMap<String, BTreeMap<Partition, i64>>>);

impl EndedHolds {
    pub(crate) fn end_before(&self, queue: &str, rung: Partition, offset: i64) {
        self.0.lock().entry(queue.to_owned()).or_default().insert(rung, offset);
    }

    pub(crate) fn forget(&self, queue: &str) {
        self.0.lock().remove(queue);
    }
}

/// What a feeder knows about the rungs of its queue.
#[derive(Default)]
pub(crate) struct Holds {
    /// The offset and the timestamp of the record at which the last scan of each rung has stopped.
    stops: BTreeMap<Partition, (i64, i64)>,
    /// The queue's part of [`EndedHolds`].
    ended: BTreeMap<Partition, i64>,
}

impl Holds {
    pub(crate) fn refresh(&mut self, ended: &EndedHolds, queue: &str) {
        self.ended = ended.0.lock().get(queue).cloned().unwrap_or_default();
    }

    /// Until when a rung holds the record with this offset and timestamp; `None` if it no longer does.
    fn until_ms(&self, rung: Partition, (offset, stamp_ms): (i64, i64), now_ms: i64) -> Option<i64> {
        let has_ended = self.ended.get(&rung).is_some_and(|end| offset < *end);
        held_until(rung.number, stamp_ms, now_ms).filter(|_| !has_ended)
    }

    /// How long a scan from this offset would find nothing to admit. Holds end in ticks, so that rungs share their commits.
    pub(crate) fn remaining(&self, partition: Partition, from: i64, now_ms: i64) -> Option<Duration> {
        let stop = self.stops.get(&partition).filter(|(offset, _)| *offset == from)?;
        let until_ms = self.until_ms(partition, *stop, now_ms)?.unsigned_abs();
        Some(Duration::from_millis(
            until_ms.next_multiple_of(FORWARD_TICK_MS).abs_diff(now_ms.unsigned_abs()),
        ))
    }

    /// Scans a rung up to the first record that it still holds. The queue's filter has already selected these records.
    pub(crate) fn scan(&mut self, read: Read, chunk: &Chunk, records_max: usize, now_ms: i64) -> Scan {
        let Read { partition, from, .. } = read;
        let mut scan = Scan { partition, from, to: chunk.to, removed: chunk.removed, ..Scan::default() };
        let mut before = from;
        for (offset, record) in chunk.records(from) {
            let (bytes, stamp_ms) = record.map_or((0, i64::MIN), |record| (record.bytes, record.timestamp()));
            if scan.steps.len() == records_max
                || self.until_ms(partition, (offset, stamp_ms), now_ms).is_some()
            {
                self.stops.insert(partition, (offset, stamp_ms));
                scan.to = offset;
                break;
            }
            scan.steps.push(offset.abs_diff(before));
            scan.sizes.push(bytes);
            before = offset;
        }
        scan
    }
}
