//! The records of which a copy must remain: those that are committed, and that nothing has released.

use std::collections::BTreeMap;

use caudal_broker::ids::PartitionId;
use caudal_broker::log::{Entry, Head, Kind, OffsetRange};
use caudal_proto::batch::Header;

use super::stored::{StoredRecord, records_of};
use crate::world::record_partitions;

struct Origin {
    partition: PartitionId,
    is_transactional: bool,
}

#[derive(Default)]
pub(crate) struct Acknowledged {
    records: BTreeMap<StoredRecord, Origin>,
    /// The offset below which retention, a trim or an upload has released all records.
    released_to: BTreeMap<PartitionId, i64>,
    /// The newest offset of each key.
    newest: BTreeMap<(PartitionId, Vec<u8>), i64>,
    /// Whether the topic has ever been compacted.
    pub(super) is_compacted: bool,
}

impl Acknowledged {
    /// Called for each entry when it is first seen as committed.
    pub(crate) fn learn(&mut self, partition: PartitionId, entry: &Entry) {
        if !record_partitions().contains(&partition) {
            return;
        }
        match entry.kind {
            Kind::Batch => self.learn_batch(partition, entry),
            Kind::SetLogStart => {
                self.release(partition, i64::from_le_bytes(entry.payload[..].try_into().expect("an offset")));
            }
            Kind::Tiered => {
                let head = Head::decode(&entry.payload).expect("a head");
                self.release(partition, head.link.end.max(head.log_start).0);
            }
            _ => {}
        }
    }

    fn learn_batch(&mut self, partition: PartitionId, entry: &Entry) {
        let header = Header::parse(&entry.payload).expect("a batch");
        if header.is_control() {
            return;
        }
        for stored in records_of(&entry.payload) {
            if let Some(key) = stored.0.key.clone() {
                let newest = self.newest.entry((partition, key)).or_default();
                *newest = stored.0.offset.max(*newest);
            }
            self.records.insert(stored, Origin { partition, is_transactional: header.is_transactional() });
        }
    }

    pub(super) fn release(&mut self, partition: PartitionId, before: i64) {
        let released_to = self.released_to.entry(partition).or_default();
        *released_to = before.max(*released_to);
    }

    /// The operator has given these records up.
    pub(crate) fn forget(&mut self, records: &[StoredRecord]) {
        for record in records {
            self.records.remove(record);
        }
    }

    pub(crate) fn accept_loss(&mut self, partition: PartitionId, ranges: &[OffsetRange]) {
        let is_accepted =
            |offset| ranges.iter().any(|range| (range.first.0..=range.last.0).contains(&offset));
        self.records
            .retain(|(record, _), origin| origin.partition != partition || !is_accepted(record.offset));
    }

    pub(super) fn of_partition(&self, partition: PartitionId) -> impl Iterator<Item = &StoredRecord> {
        self.records.keys().filter(move |record| self.needed_by(record) == Some(partition))
    }

    /// The partition of a record; `None` if the record was never committed, or is released.
    pub(super) fn needed_by(&self, stored: &StoredRecord) -> Option<PartitionId> {
        let Origin { partition, is_transactional } = *self.records.get(stored)?;
        let record = &stored.0;
        if self.released_to.get(&partition).is_some_and(|offset| record.offset < *offset) {
            return None;
        }

        // The cleaner also removes aborted records. The checks of transactions know the outcomes.
        let is_superseded = |key: Vec<u8>| self.newest[&(partition, key)] > record.offset;
        let may_be_cleaned =
            || is_transactional || record.is_tombstone() || record.key.clone().is_some_and(is_superseded);
        (!(self.is_compacted && may_be_cleaned())).then_some(partition)
    }
}
