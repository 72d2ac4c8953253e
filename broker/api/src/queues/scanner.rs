//! Selects a queue's records from a part of a log.

use caudal_broker_queues::{Filter, Partition, Scan};
use caudal_proto::batch::IndexedRecord;
use siphasher::sip::SipHasher13;

use super::chunks::Chunk;
use super::headers;
use super::limits::SCAN_RECORDS_MAX;

pub(super) struct Scanner<'a> {
    pub queue: &'a str,
    pub filter: &'a Filter,
    pub ordered: bool,
}

impl Scanner<'_> {
    pub(super) fn scan(&self, partition: Partition, from: i64, chunk: &Chunk, records_max: usize) -> Scan {
        let records = chunk.batches(from).iter().flat_map(|batch| {
            let readable = batch.records.iter().flat_map(|records| records.records(from));
            // A malformed batch counts as one record, which is rejected when it is leased.
            let malformed = batch.records.is_none().then_some((batch.last, Some((0, 0))));
            readable.map(|record| (record.offset, self.admission(&record))).chain(malformed)
        });
        let mut scan = Scan { partition, from, to: chunk.to, removed: chunk.removed, ..Scan::default() };
        let mut before = from;
        for (seen, (offset, admission)) in records.enumerate() {
            if scan.steps.len() == records_max || seen == SCAN_RECORDS_MAX {
                scan.to = offset;
                break;
            }
            let Some((bytes, key)) = admission else { continue };
            scan.steps.push(offset.abs_diff(std::mem::replace(&mut before, offset)));
            scan.sizes.push(bytes);
            scan.keys.extend(self.ordered.then_some(key));
        }
        scan
    }

    /// The size of a record and the hash of its key; `None` if it is not for this queue.
    fn admission(&self, record: &IndexedRecord<'_>) -> Option<(u32, u64)> {
        let is_own = record.header(headers::REDRIVE).is_none_or(|queue| queue == self.queue.as_bytes());
        let key = record.key.filter(|_| self.ordered);
        // The hashes are stored, so the function must never change. A collision only serializes two keys.
        let hash = key.map_or(0, |key| SipHasher13::new().hash(key).max(1));
        (is_own && self.filter.matches(&|name| record.header(name))).then_some((record.bytes, hash))
    }
}
