//! No broker removes the last intact copy of an acknowledged record.
//!
//! The disks report every call that destroys stored bytes. If such a call of a broker has removed a record that is still needed,
//! another file must have it. Unlike [`crate::copies`], this knows nothing of repairs, or of the losses that brokers report.

pub(crate) mod acknowledged;
mod stored;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use caudal_broker::ids::{NodeId, PartitionId};
use caudal_broker::state::{Catalog, Recovery};
use caudal_harness::lying_fs::{Erasure, LyingFs};
use caudal_proto::batch::Header;

use self::stored::{StoredRecord, intact_records, may_hold_copies};
use crate::hosts::{Host, node};
use crate::world::{World, partition_id};

/// For how long a disk counts as full after it has rejected a call. A failed repair is retried after 10 s.
const FULL_TICKS: u64 = 110;

#[derive(Default)]
pub(crate) struct LastCopies {
    /// The erasures of all hosts since the last check, in order.
    erasures: Arc<Mutex<Vec<(usize, Erasure)>>>,
    /// The files that brokers have deleted, by host. A power cut may bring one back, to be deleted again.
    deleted: BTreeSet<(usize, u64)>,
    /// The newest file of each host in which a fault has destroyed a record.
    destroyed: BTreeMap<(usize, StoredRecord), u64>,
    /// Where each record was to be, or to move, when a fault last destroyed a copy of it.
    destinations: BTreeMap<StoredRecord, Vec<NodeId>>,
    /// The newest one that any broker has had.
    catalog: Option<Arc<Catalog>>,
    /// How many calls each disk has rejected for lack of space, and the tick of the last one.
    rejections: BTreeMap<usize, (u64, u64)>,
}

impl LastCopies {
    pub(crate) fn watch(&self, at: usize, fs: &LyingFs) {
        let erasures = Arc::clone(&self.erasures);
        fs.watch(may_hold_copies, move |erasure| erasures.lock().expect("one thread").push((at, erasure)));
    }

    fn note_full_disks(&mut self, hosts: &[Host], tick: u64) {
        for (at, host) in hosts.iter().enumerate() {
            let count = host.fs.rejections();
            if count > self.rejections.get(&at).map_or(0, |(known, _)| *known) {
                self.rejections.insert(at, (count, tick));
            }
        }
    }

    fn follow_catalog(&mut self, hosts: &[Host]) {
        for catalog in hosts.iter().filter_map(|host| host.broker.as_ref()?.catalog.as_ref()) {
            if self.catalog.as_ref().is_none_or(|known| known.revision() < catalog.revision()) {
                self.catalog = Some(Arc::clone(catalog));
            }
        }
    }

    fn note_fault(&mut self, (at, file): (usize, u64), record: StoredRecord, id: Option<PartitionId>) {
        if let Some(placement) = id.and_then(|id| self.catalog.as_ref()?.placement_of(id)) {
            self.destinations
                .insert(record.clone(), placement.wanted().iter().map(|(home, _)| *home).collect());
        }
        let newest = self.destroyed.entry((at, record)).or_default();
        *newest = file.max(*newest);
    }

    fn is_full(&self, at: usize, tick: u64) -> bool {
        self.rejections.get(&at).is_some_and(|(_, last)| tick <= last + FULL_TICKS)
    }

    /// Whether a fault has hit the copy that took the place of this one, here or after a move. It may have been verified just before.
    fn has_lost_successor(&self, at: usize, erasure: &Erasure, record: &StoredRecord) -> bool {
        self.destroyed.get(&(at, record.clone())).is_some_and(|file| *file > erasure.file)
            || self.destinations.get(record).is_some_and(|homes| !homes.contains(&node(at)))
    }
}

fn erased_records(erasure: &Erasure) -> BTreeSet<StoredRecord> {
    let mut records = BTreeSet::from_iter(intact_records(&erasure.before, |_| true));
    for record in erasure.after.iter().flat_map(|after| intact_records(after, |_| true)) {
        records.remove(&record);
    }
    records
}

/// Those of the records that no file of these hosts has.
fn without_copy<'a>(
    mut records: BTreeSet<StoredRecord>,
    hosts: impl Iterator<Item = &'a Host>,
) -> BTreeSet<StoredRecord> {
    let offsets: BTreeSet<i64> = records.iter().map(|(record, _)| record.offset).collect();
    let is_wanted = |batch: &Header| offsets.range(batch.base_offset..=batch.last_offset()).next().is_some();
    for host in hosts.filter(|host| !host.gone) {
        for path in host.fs.watched_files() {
            if records.is_empty() {
                return records;
            }
            for record in intact_records(&host.fs.snapshot(&path).expect("a listed file"), is_wanted) {
                records.remove(&record);
            }
        }
    }
    records
}

impl World {
    /// Judges the erasures since the last call.
    pub(crate) fn check_last_copies(&mut self) {
        self.last_copies.note_full_disks(&self.hosts, self.ticks);
        self.last_copies.follow_catalog(&self.hosts);
        let topic = self.last_copies.catalog.as_ref().and_then(|it| it.topic_by_id(partition_id(0).topic));
        self.agreement.acknowledged.is_compacted |= topic.is_some_and(|topic| topic.config.compacts);

        let erasures = std::mem::take(&mut *self.last_copies.erasures.lock().expect("one thread"));
        if erasures.is_empty() {
            return;
        }
        self.note_releases();

        let suspects = self.removed_by_brokers(&erasures);
        if suspects.is_empty() {
            return;
        }
        self.coverage.counts.add("removed copies", suspects.len() as u64);
        let mut violations: BTreeMap<(usize, PartitionId), Vec<i64>> = BTreeMap::new();
        for record in without_copy(suspects.keys().cloned().collect(), self.hosts.iter()) {
            let (number, id) = suspects[&record];
            let (at, erasure) = &erasures[number];
            if self.last_copies.is_full(*at, self.ticks) {
                self.coverage.counts.add("last copies on full disks", 1);
            } else if self.last_copies.has_lost_successor(*at, erasure, &record) {
                self.coverage.counts.add("last copies after a damaged successor", 1);
            } else {
                violations.entry((number, id)).or_default().push(record.0.offset);
            }
        }

        for ((number, id), offsets) in violations {
            let (at, erasure) = &erasures[number];
            let action = if erasure.after.is_some() { "overwrites" } else { "deletes" };
            let path = erasure.path.display();
            self.wrong.push(format!(
                "broker {at} {action} the last intact copy of acknowledged records: {id}, offsets {offsets:?}, in {path}"
            ));
        }
    }

    /// A broker may commit a trim or an upload, and delete that entry with its segment, before a check has seen it.
    fn note_releases(&mut self) {
        let acknowledged = &mut self.agreement.acknowledged;
        for (partition, before) in &self.trimmed {
            acknowledged.release(partition_id(*partition), before.0);
        }

        // The checks of tiering compare each head with the bucket.
        for (id, view) in self.hosts.iter().flat_map(|host| &host.broker).flat_map(|broker| &broker.views) {
            acknowledged.release(*id, view.reader.head().map_or(0, |head| head.link.end.0));
        }
    }

    /// The needed records whose latest erasure is a broker's, each with the number of that erasure and its partition.
    fn removed_by_brokers(
        &mut self,
        erasures: &[(usize, Erasure)],
    ) -> BTreeMap<StoredRecord, (usize, PartitionId)> {
        let mut removed = BTreeMap::new();
        for (number, (at, erasure)) in erasures.iter().enumerate() {
            let is_deletion = erasure.is_by_program && erasure.after.is_none();
            if is_deletion && !self.last_copies.deleted.insert((*at, erasure.file)) {
                continue;
            }

            for record in erased_records(erasure) {
                let id = self.agreement.acknowledged.needed_by(&record);
                if !erasure.is_by_program {
                    removed.remove(&record);
                    self.last_copies.note_fault((*at, erasure.file), record, id);
                } else if let Some(id) = id {
                    removed.insert(record, (number, id));
                }
            }
        }
        removed
    }

    /// The records that an operator gives up with a recovery: those after the kept log, and those that it cannot fetch.
    pub(crate) fn given_up_by(&self, id: PartitionId, plan: &Recovery) -> Vec<StoredRecord> {
        let records = self.agreement.acknowledged.of_partition(id).cloned();
        let (tail, earlier): (BTreeSet<_>, _) =
            records.partition(|(record, _)| record.offset >= plan.lost_from.0);

        let sources = self.hosts.iter().filter(|host| host.broker.is_some());
        tail.into_iter().chain(without_copy(earlier, sources)).collect()
    }
}
