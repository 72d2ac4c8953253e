//! Keeps a queue from admitting the records that a rung still holds. They stay in the log, and take no memory.

use std::collections::BTreeMap;
use std::time::Duration;

use caudal_broker_queues::ladder::held_until;
use caudal_broker_queues::{Partition, Scan};

use crate::queues::chunks::{Chunk, Read};
use crate::queues::limits::FORWARD_TICK_MS;

/// The offset and the timestamp of the record at which the last scan of each rung has stopped.
#[derive(Default)]
pub(in crate::queues) struct Holds(BTreeMap<Partition, (i64, i64)>);

impl Holds {
    /// How long a scan from this offset would find nothing to admit. Holds end in ticks, so that rungs share their commits.
    pub(in crate::queues) fn remaining(
        &self,
        partition: Partition,
        from: i64,
        now_ms: i64,
    ) -> Option<Duration> {
        let (_, stamp_ms) = self.0.get(&partition).filter(|(offset, _)| *offset == from)?;
        let until_ms = held_until(partition.number, *stamp_ms, now_ms)?.unsigned_abs();
        Some(Duration::from_millis(
            until_ms.next_multiple_of(FORWARD_TICK_MS).abs_diff(now_ms.unsigned_abs()),
        ))
    }

    /// Scans a rung up to the first record that it still holds. The queue's filter has already selected these records.
    pub(in crate::queues) fn scan(
        &mut self,
        read: Read,
        chunk: &Chunk,
        records_max: usize,
        now_ms: i64,
    ) -> Scan {
        let Read { partition, from, .. } = read;
        let mut scan = Scan { partition, from, to: chunk.to, removed: chunk.removed, ..Scan::default() };
        let mut before = from;
        for (offset, record) in chunk.records(from) {
            let (bytes, stamp_ms) = record.map_or((0, i64::MIN), |record| (record.bytes, record.timestamp()));
            if scan.steps.len() == records_max || held_until(partition.number, stamp_ms, now_ms).is_some() {
                self.0.insert(partition, (offset, stamp_ms));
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
