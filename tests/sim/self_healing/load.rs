//! A producer, and the check that every replica has its acknowledged records.

use std::collections::BTreeMap;

use caudal_broker::ids::{Offset, PartitionId};
use caudal_broker::log::Reader;
use caudal_broker::node::{Acks, Call, Ticket};
use caudal_harness::history::RecordId;

use super::cluster::{Cluster, TOPIC, partition};
use crate::writer::{Writer, records_of};

#[derive(Default)]
pub(super) struct Load {
    /// The mean number of ticks between two records; 0 for no records.
    pub(super) interval: u64,
    sent: BTreeMap<Ticket, (PartitionId, RecordId)>,
    acknowledged: BTreeMap<PartitionId, Vec<(i64, RecordId)>>,
}

impl Load {
    pub(super) fn acknowledge(&mut self, ticket: Ticket, offset: Offset) {
        let (id, record) = self.sent[&ticket];
        self.acknowledged.entry(id).or_default().push((offset.0, record));
    }

    pub(super) fn acknowledged(&self) -> usize {
        self.acknowledged.values().map(Vec::len).sum()
    }
}

impl Cluster {
    pub(super) fn produce(&mut self, id: PartitionId, bytes: usize) {
        let (record, acks) = (self.load.sent.len() as RecordId, Acks::All);
        let batch = Writer::new(0, 0, false, acks).make(vec![record], self.now().wall_ms, bytes).batch;
        let ticket = self.call(id, Call::Produce { partition: id, batch, acks });
        self.load.sent.extend(ticket.map(|ticket| (ticket, (id, record))));
    }

    pub(super) fn produce_in_background(&mut self) {
        if self.load.interval > 0 && self.rng.once_in(self.load.interval) {
            let partitions = self.catalog.topic_by_id(TOPIC).expect("the topic exists").partitions.len();
            let number = self.rng.below(partitions as u64) as i32;
            self.produce(partition(number), 20);
        }
    }

    /// Every running voter must have each acknowledged record at its offset.
    pub(super) fn check_records(&self) {
        for (id, acknowledged) in &self.load.acknowledged {
            let end = acknowledged.iter().map(|(offset, _)| offset + 1).max().unwrap_or(0);
            for node in self.voting_nodes(*id) {
                let Some(broker) = self.broker(node) else { continue };
                let found = read(&broker.views[id].reader, Offset(end));
                if let Some(lost) =
                    acknowledged.iter().find(|(offset, record)| found.get(offset) != Some(record))
                {
                    self.fail(&format!(
                        "node {node} lacks the acknowledged record at offset {} of {id}",
                        lost.0
                    ));
                }
            }
        }
    }
}

fn read(reader: &Reader, end: Offset) -> BTreeMap<i64, RecordId> {
    let (mut found, mut next) = (BTreeMap::new(), Offset(0));
    while next < end
        && let Ok(read) = reader.read(next, end, 1 << 20, true)
        && read.next_offset > next
    {
        found.extend(read.batches.iter().flat_map(|batch| records_of(batch).expect("an intact batch")));
        next = read.next_offset;
    }
    found
}
