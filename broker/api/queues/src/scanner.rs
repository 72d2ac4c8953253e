//! Selects a queue's records from a part of a log.

use std::collections::BTreeMap;

use caudal_broker_api::topics::topic_id_bytes;
use caudal_broker_queues::{Definition, Filter, Partition, Scan};
use caudal_proto::batch::IndexedRecord;
use caudal_proto::redrive::{DIGEST_HEADER, QUEUE_HEADER};
use siphasher::sip::SipHasher13;
use tokio::time::timeout;

use super::chunks::Chunk;
use super::limits::{DESCRIBE_WAIT, REDRIVE_LOOKUPS_MAX, SCAN_RECORDS_MAX};
use crate::QueueContext;

/// The queues that redrive marks without a digest name, each with whether its marks count in the scanned topic.
type OldMarks = BTreeMap<Vec<u8>, bool>;

pub(super) struct Scanner<'a> {
    pub context: &'a QueueContext,
    pub queue: &'a str,
    pub filter: &'a Filter,
    pub definition: &'a Definition,
}

impl Scanner<'_> {
    pub(super) async fn scan(
        &self,
        partition: Partition,
        from: i64,
        chunk: &Chunk,
        records_max: usize,
    ) -> Scan {
        let mut marks = OldMarks::new();
        let scan = self.select(partition, (from, chunk.to), chunk, records_max, &mut marks);
        if marks.is_empty() {
            return scan;
        }
        // A mark of release 0.3.0 counts if its queue reads only this topic, because it cannot come from another topic then.
        // In doubt, the record is delivered.
        let lookups = async {
            for (name, counts) in &mut marks {
                let queue = self.context.queue(&String::from_utf8_lossy(name)).await.unwrap_or_default();
                *counts = matches!(&queue.topics[..], [only] if only.topic_id == topic_id_bytes(partition.topic.into()));
            }
        };
        let _ = timeout(DESCRIBE_WAIT, lookups).await;
        self.select(partition, (from, scan.to), chunk, records_max, &mut marks)
    }

    fn select(
        &self,
        partition: Partition,
        (from, to): (i64, i64),
        chunk: &Chunk,
        records_max: usize,
        marks: &mut OldMarks,
    ) -> Scan {
        let mut scan = Scan { partition, from, to, removed: chunk.removed, ..Scan::default() };
        let mut before = from;
        let has_delays = self.definition.forward_to().is_some();
        for (seen, (offset, record)) in chunk.records(from).enumerate() {
            if scan.steps.len() == records_max || seen == SCAN_RECORDS_MAX || offset >= to {
                scan.to = offset;
                break;
            }
            let admission = match record {
                None => Some((0, 0)),
                Some(record) if self.is_for_another_queue(&record, partition, marks) => None,
                Some(record) => self.admission(&record),
            };
            let Some((bytes, key)) = admission else { continue };
            if !has_delays && let Some(record) = &record {
                self.context.count_if_early(self.queue, self.definition, partition, record);
            }
            scan.steps.push(offset.abs_diff(std::mem::replace(&mut before, offset)));
            scan.sizes.push(bytes);
            scan.keys.extend(self.definition.rules.ordered.then_some(key));
        }
        scan
    }

    /// Whether another queue's redrive wrote this very record, and not a client that copied its headers.
    fn is_for_another_queue(
        &self,
        record: &IndexedRecord<'_>,
        partition: Partition,
        marks: &mut OldMarks,
    ) -> bool {
        // A timer's dead letters are redriven as those of its queue.
        let is_other = |queue: &&[u8]| {
            *queue != self.queue.as_bytes()
                && Some(*queue) != self.definition.timer_of(self.queue).map(str::as_bytes)
        };
        let Some(queue) = record.header(QUEUE_HEADER).filter(is_other) else {
            return false;
        };
        if let Some(digest) = record.header(DIGEST_HEADER) {
            let topic = self.definition.topic(partition.topic);
            return topic
                .is_some_and(|it| record.redrive_digest(&it.name, partition.number).as_bytes() == digest);
        }
        if marks.len() < REDRIVE_LOOKUPS_MAX {
            marks.entry(queue.to_vec()).or_default();
        }
        marks.get(queue) == Some(&true)
    }

    /// The size of a record and the hash of its key; `None` if the filter skips it.
    fn admission(&self, record: &IndexedRecord<'_>) -> Option<(u32, u64)> {
        let key = record.key.filter(|_| self.definition.rules.ordered);
        // The hashes are stored, so the function must never change. A collision only serializes two keys.
        let hash = key.map_or(0, |key| SipHasher13::new().hash(key).max(1));
        self.filter.matches(&|name| record.header(name)).then_some((record.bytes, hash))
    }
}
