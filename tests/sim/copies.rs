//! Tracks which replicas have an intact copy of each batch, in runs whose faults may destroy the last one.
//!
//! The copies are found on the disks, without asking a broker. A record may be missing or reported as lost only if no replica
//! has a copy for which the cluster is accountable.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use caudal_broker::ids::{PartitionId, ReplicaId, Term};
use caudal_broker::log::OffsetRange;
use caudal_broker::state::Catalog;
use caudal_harness::history::Event;

use crate::faults::stored_log::{IntactFrame, intact_batches};
use crate::world::{World, partition_id, record_partitions};

/// A partition, the first offset of a batch, and its term.
type BatchId = (PartitionId, i64, Term);

#[derive(Default)]
struct Batch {
    /// The offset after its last record.
    end: i64,
    /// The replicas that had an intact copy when one was last seen. Empty if a fault has destroyed all of them.
    holders: BTreeSet<ReplicaId>,
    /// The holders whose copy was between two damaged headers.
    enclosed: BTreeSet<ReplicaId>,
}

#[derive(Default)]
pub(crate) struct Copies {
    batches: BTreeMap<BatchId, Batch>,
    /// The replicas that were reachable when their partition was recovered.
    recovered: BTreeSet<ReplicaId>,
    /// The replicas that were on stopped brokers when an operator began a recovery.
    abandoned: BTreeSet<ReplicaId>,
    /// The newest one that any broker has had.
    catalog: Option<Arc<Catalog>>,
}

impl Copies {
    /// A replica whose copy of a batch must not have been lost.
    ///
    /// A replica that is replaced or moved away is left to [`crate::last_copies`], unless a recovery has removed it.
    fn keeper(&self, id: PartitionId, batch: &Batch) -> Option<ReplicaId> {
        let placement = self.catalog.as_ref().and_then(|catalog| catalog.placement_of(id));
        // Guarantee 8: a sole replica cannot verify the frames between two damaged headers.
        let is_sole = placement.is_some_and(|it| it.replicas.len() == 1);
        let is_verifiable = |replica: &ReplicaId| !(is_sole && batch.enclosed.contains(replica));
        let is_placed =
            |replica: ReplicaId| placement.is_none_or(|it| it.all().any(|(_, placed)| placed == replica));
        batch
            .holders
            .difference(&self.abandoned)
            .copied()
            .filter(is_verifiable)
            .find(|replica| is_placed(*replica) || self.recovered.contains(replica))
    }

    fn of_partition(&self, id: PartitionId) -> impl Iterator<Item = (&BatchId, &Batch)> {
        self.batches.range((id, 0, Term(0))..=(id, i64::MAX, Term(0)))
    }
}

impl World {
    /// Runs a fault that damages disks, and notes the batches whose last copy it destroys. No time may pass in it.
    pub(crate) fn destroying(&mut self, ids: &[PartitionId], fault: impl FnOnce(&mut World)) {
        let before = self.find_copies(ids);
        fault(self);
        let after = self.find_copies(ids);

        let Some(copies) = &mut self.copies else { return };
        for id in before.difference(&after) {
            tracing::info!("the last copy of offset {} of {} is destroyed", id.1, id.0);
            copies.batches.get_mut(id).expect("it was found before").holders.clear();
            self.coverage.counts.add("destroyed batches", 1);
        }
    }

    /// Notes the copies before a recovery, gives up those on stopped brokers, and returns the other replicas.
    pub(crate) fn begin_recovery(&mut self, id: PartitionId) -> Vec<ReplicaId> {
        self.follow_catalog();
        self.find_copies(&[id]);

        let mut reachable = Vec::new();
        let Some(copies) = &mut self.copies else { return reachable };
        let placement = copies.catalog.as_ref().and_then(|catalog| catalog.placement_of(id));
        for (home, replica) in placement.into_iter().flat_map(|placement| placement.all()) {
            if self.hosts[home.0 as usize - 1].broker.is_some() {
                reachable.push(replica);
            } else {
                copies.abandoned.insert(replica);
            }
        }
        reachable
    }

    /// A recovery must keep the records of these replicas, although it deletes them.
    pub(crate) fn note_recovery(&mut self, reachable: Vec<ReplicaId>) {
        if let Some(copies) = &mut self.copies {
            copies.recovered.extend(reachable);
        }
    }

    /// Scans the disks, and returns the batches that have an intact copy.
    fn find_copies(&mut self, ids: &[PartitionId]) -> BTreeSet<BatchId> {
        let mut found = BTreeSet::new();
        let Some(copies) = &mut self.copies else { return found };
        let hosts = self.hosts.iter().filter(|host| !host.gone);
        for (id, replica, frame) in hosts.flat_map(|host| intact_batches(host, ids)) {
            let IntactFrame { header, is_enclosed, is_synced, .. } = frame;
            let key = (id, header.base_offset.0, header.term);
            let batch = copies.batches.entry(key).or_default();
            batch.end = header.next_offset().0;
            // A power cut may take it, and guarantee 9 says the same of damage above the durable mark.
            if !is_synced {
                continue;
            }
            if found.insert(key) {
                batch.holders.retain(|holder| copies.recovered.contains(holder));
            }
            if is_enclosed {
                batch.enclosed.insert(replica);
            } else {
                batch.enclosed.remove(&replica);
            }
            batch.holders.insert(replica);
        }
        found
    }

    fn follow_catalog(&mut self) {
        let Some(copies) = &mut self.copies else { return };
        for catalog in self.hosts.iter().filter_map(|host| host.broker.as_ref()?.catalog.as_ref()) {
            if copies.catalog.as_ref().is_none_or(|known| known.revision() < catalog.revision()) {
                copies.catalog = Some(Arc::clone(catalog));
            }
        }
    }

    /// Fails unless the faults have left no copy of the record at this offset.
    fn check_destroyed(&self, id: PartitionId, offset: i64) -> Result<(), String> {
        let Some(copies) = &self.copies else { return Err("the faults left a copy".to_owned()) };
        // Batches that were truncated may have had the same offset.
        let term = self.agreement.committed_term(id, offset);
        let covering = copies.of_partition(id).filter(|((_, first, batch_term), batch)| {
            (*first..batch.end).contains(&offset) && term.is_none_or(|term| term == *batch_term)
        });
        let Some((_, batch)) = covering.max_by_key(|((_, _, term), _)| *term) else {
            return Err("no fault has touched it".to_owned());
        };
        let keeper = copies.keeper(id, batch);
        keeper.map_or(Ok(()), |keeper| Err(format!("replica {keeper} had an intact copy")))
    }

    pub(crate) fn is_destroyed(&self, id: PartitionId, offset: i64) -> bool {
        self.copies.is_some() && self.check_destroyed(id, offset).is_ok()
    }

    pub(crate) fn has_destroyed_records(&self, id: PartitionId) -> bool {
        let Some(copies) = &self.copies else { return false };
        copies.of_partition(id).any(|(_, batch)| copies.keeper(id, batch).is_none())
    }

    /// No leader may tell a reader to skip a record that has a copy.
    pub(crate) fn check_reported_losses(&mut self) {
        self.follow_catalog();
        let mut suspects = Vec::new();
        for &id in self.rotten.keys() {
            for at in 0..self.hosts.len() {
                let leads = self.probe(at, id).is_some_and(|probe| probe.ready);
                let Some(reader) = self.reader_at(at, id).filter(|_| leads) else { continue };
                for range in reader.damaged_and_lost().1 {
                    if range.last < reader.log_start() || reader.lost_at(range.last).is_none() {
                        continue;
                    }
                    let retained = OffsetRange { first: range.first.max(reader.log_start()), ..range };
                    if self.check_range_destroyed(id, retained).is_err() {
                        suspects.push((at, id, retained));
                    }
                }
            }
        }

        for (at, id, range) in suspects {
            self.note_enclosed(at, id);
            if let Err(why) = self.check_range_destroyed(id, range) {
                self.wrong.push(format!("broker {at} reports a loss in {id}, but {why}: {range:?}"));
            }
        }
    }

    /// Notes the frames that were enclosed after the last scan: by appends behind damage at the end of a file, or by a header
    /// that a power cut has torn. They may have been written after that scan too.
    fn note_enclosed(&mut self, at: usize, id: PartitionId) {
        let Some(copies) = &mut self.copies else { return };
        for (_, replica, frame) in intact_batches(&self.hosts[at], &[id]) {
            if !frame.is_enclosed {
                continue;
            }
            let key = (id, frame.header.base_offset.0, frame.header.term);
            let batch = copies.batches.entry(key).or_insert_with(|| Batch {
                end: frame.header.next_offset().0,
                holders: BTreeSet::from([replica]),
                ..Batch::default()
            });
            batch.enclosed.insert(replica);
        }
    }

    pub(crate) fn check_range_destroyed(&self, id: PartitionId, range: OffsetRange) -> Result<(), String> {
        if self.copies.is_none() {
            return Err("the faults left a copy".to_owned());
        }
        for offsets in self.agreement.committed_batches(id) {
            if offsets.start <= range.last.0 && range.first.0 < offsets.end {
                self.check_destroyed(id, offsets.start)
                    .map_err(|why| format!("{why} of offset {}", offsets.start))?;
            }
        }
        Ok(())
    }

    /// The final reads must have every committed record that was neither trimmed nor destroyed. Unlike the check of the
    /// history, this does not trust the log start that the brokers report.
    pub(crate) fn check_copies_are_kept(&mut self) {
        if self.copies.is_none() {
            return;
        }
        self.follow_catalog();
        self.find_copies(&record_partitions());

        let mut read = BTreeSet::new();
        for event in self.history.iter().skip_while(|event| **event != Event::FinalReads) {
            if let Event::Read { partition, offset, .. } = *event {
                read.insert((partition_id(partition), offset));
            }
        }

        for id in record_partitions() {
            let start = self.trimmed.get(&(id.partition as u32)).map_or(0, |offset| offset.0);
            let last_offsets = self.agreement.committed_batches(id).map(|offsets| offsets.end - 1);
            for offset in last_offsets.filter(|offset| *offset >= start && !read.contains(&(id, *offset))) {
                match self.check_destroyed(id, offset) {
                    Ok(()) => self.coverage.counts.add("lost batches", 1),
                    Err(why) => {
                        self.wrong.push(format!("a committed record is gone, but {why}: {id}, {offset}"))
                    }
                }
            }
        }
    }
}
