//! The checker for the records that writers send outside transactions.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use caudal_broker::ids::PartitionId;
use caudal_harness::history::{Event, RecordId};

use crate::world::{World, partition_id};

#[derive(Default)]
pub(super) struct PlainRecords {
    /// How much of the world's history is known here.
    events: usize,
    partitions: BTreeMap<RecordId, PartitionId>,
    rejected: BTreeSet<RecordId>,
    /// The records that were acknowledged or read.
    places: BTreeMap<(PartitionId, i64), RecordId>,
    /// Where each record was read.
    offsets: BTreeMap<RecordId, i64>,
}

impl PlainRecords {
    /// A reader has received these records, and no others, from a range of offsets.
    pub(super) fn check_read(
        &mut self,
        world: &World,
        id: PartitionId,
        range: Range<i64>,
        records: &[(i64, RecordId)],
    ) -> Result<(), String> {
        self.follow(&world.history);
        for (&(_, offset), &record) in self.places.range((id, range.start)..(id, range.end)) {
            if records.binary_search(&(offset, record)).is_err() && !world.may_lose(id, offset) {
                return Err(format!("plain record {record} is missing at offset {offset} of {id}"));
            }
        }
        for &(offset, record) in records.iter().filter(|(_, record)| self.partitions.contains_key(record)) {
            if self.rejected.contains(&record) {
                return Err(format!("plain record {record} was rejected, and is at offset {offset} of {id}"));
            }
            if world.may_lose(id, offset) {
                continue;
            }
            self.places.insert((id, offset), record);
            let first = *self.offsets.entry(record).or_insert(offset);
            if first != offset {
                return Err(format!(
                    "plain record {record} is written twice to {id}: at {first} and {offset}"
                ));
            }
        }
        Ok(())
    }

    fn follow(&mut self, history: &[Event]) {
        for event in &history[self.events..] {
            match *event {
                Event::Sent { partition, record, .. } => {
                    self.partitions.insert(record, partition_id(partition));
                }
                Event::Acked { record, offset } => {
                    self.places.insert((self.partitions[&record], offset), record);
                }
                Event::Refused { record } => {
                    self.rejected.insert(record);
                }
                _ => {}
            }
        }
        self.events = history.len();
    }
}

#[test]
fn a_lost_a_repeated_and_a_rejected_record_are_found() {
    let mut world = World::new(7, 1);
    world.history.extend([1, 2].map(|record| Event::Sent { writer: 0, partition: 0, record }));
    world.history.extend([Event::Acked { record: 1, offset: 0 }, Event::Refused { record: 2 }]);
    let passes =
        |records: &[_]| PlainRecords::default().check_read(&world, partition_id(0), 0..2, records).is_ok();
    assert!(passes(&[(0, 1)]));
    assert!(!passes(&[]));
    assert!(!passes(&[(0, 1), (1, 1)]));
    assert!(!passes(&[(0, 1), (1, 2)]));
}
