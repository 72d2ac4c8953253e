//! Tracks which replicas have an intact copy of each batch, in runs whose faults may destroy the last one.
//!
//! The copies are found on the disks, without asking a broker. A record may be missing or reported as lost only if no replica
//! has a copy for which the cluster is accountable.

mod holes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use caudal_broker::ids::{Index, PartitionId, ReplicaId, Term};
use caudal_broker::log::OffsetRange;
use caudal_broker::state::{Catalog, Recovery};
use caudal_broker_base::marks;
use caudal_harness::history::Event;
use caudal_proto::peer::Lack;

use self::holes::Holes;
use crate::agreement::Agreement;
use crate::faults::stored_log::{IntactFrame, intact_batches, intact_entries};
use crate::hosts::Host;
use crate::world::{World, partition_id, record_partitions};

/// A partition, the first offset of a batch, and its term.
type BatchId = (PartitionId, i64, Term);

#[derive(Default)]
struct Batch {
    index: Index,
    /// The offset after its last record.
    end: i64,
    /// The replicas that had an intact copy when one was last seen. Empty if a fault has destroyed all of them.
    holders: BTreeSet<ReplicaId>,
    /// The holders whose copy was between two damaged headers.
    enclosed: BTreeSet<ReplicaId>,
    /// The holders that had not stored its commit. Once a later term has a leader, they cannot tell it from an uncommitted batch.
    unproven: BTreeSet<ReplicaId>,
    /// The hosts whose last response to a repair was that their log is too short, while the batch counted as destroyed.
    behind: BTreeSet<usize>,
    /// Whether a replica first reported its loss while no log had a copy.
    is_given_up: bool,
}

#[derive(Default)]
pub(crate) struct Copies {
    batches: BTreeMap<BatchId, Batch>,
    holes: Holes,
    /// The batches whose last copy a fault has destroyed, until a replica reports their loss.
    unreported: BTreeSet<BatchId>,
    /// Those of them that no log had when a repair decided on loss entries. It reports them only after it has finished.
    doomed: BTreeSet<BatchId>,
    /// How many such decisions have been noted.
    decisions: u64,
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
    fn keeper(&self, (id, _, term): BatchId, batch: &Batch, agreement: &Agreement) -> Option<ReplicaId> {
        // Guarantee 8: a copy that was only in memory or in an unfinished repair may reach a log after the loss.
        if batch.is_given_up {
            return None;
        }
        let placement = self.catalog.as_ref().and_then(|catalog| catalog.placement_of(id));
        // Guarantee 8: a sole replica cannot verify the frames between two damaged headers.
        let is_sole = placement.is_some_and(|it| it.replicas.len() == 1);
        let is_verifiable = |replica: &ReplicaId| !(is_sole && batch.enclosed.contains(replica));
        let is_placed =
            |replica: ReplicaId| placement.is_none_or(|it| it.all().any(|(_, placed)| placed == replica));
        // Guarantee 8: directly before a lost range, a repair does not store what may belong to another history.
        let is_available = |replica| is_placed(replica) && !self.abandoned.contains(&replica);
        let needs_proof = || {
            agreement.has_leader_after(id, term)
                && self.holes.precedes_loss((id, batch.index, term, false), is_available)
        };
        batch
            .holders
            .difference(&self.abandoned)
            .copied()
            .filter(is_verifiable)
            .filter(|replica| !(batch.unproven.contains(replica) && needs_proof()))
            .find(|replica| is_placed(*replica) || self.recovered.contains(replica))
    }

    fn of_partition(&self, id: PartitionId) -> impl Iterator<Item = (&BatchId, &Batch)> {
        self.batches.range((id, 0, Term(0))..=(id, i64::MAX, Term(0)))
    }
}

/// Whether a host has synced an intact copy of a batch.
fn has_copy(host: &Host, (id, first, term): BatchId) -> bool {
    let mut frames = intact_batches(host, &[id]).into_iter().map(|(_, _, frame)| frame);
    frames.any(|frame| frame.is_synced && frame.header.base_offset.0 == first && frame.header.term == term)
}

impl World {
    /// Runs a fault that damages disks, and notes the batches whose last copy it destroys. No time may pass in it.
    pub(crate) fn destroying(&mut self, ids: &[PartitionId], fault: impl FnOnce(&mut World)) {
        let before = self.find_copies(ids);
        let entries_before = self.copies.as_ref().map(|copies| copies.holes.last_scan());
        fault(self);
        let after = self.find_copies(ids);

        let Some(copies) = &mut self.copies else { return };
        copies.holes.note_fault(&entries_before.unwrap_or_default());
        for id in before.difference(&after) {
            tracing::info!("the last copy of offset {} of {} is destroyed", id.1, id.0);
            copies.batches.get_mut(id).expect("it was found before").holders.clear();
            copies.unreported.insert(*id);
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
    pub(crate) fn note_recovery(&mut self, reachable: Vec<ReplicaId>, plan: &Recovery) {
        let Some(copies) = &mut self.copies else { return };
        for replica in reachable {
            // Guarantee 8: the command has said that the kept replica cannot fetch from the others.
            if plan.has_failed_to_fetch && plan.replica != Some(replica) {
                copies.abandoned.insert(replica);
            } else {
                copies.recovered.insert(replica);
            }
        }
    }

    /// Scans the disks, and returns the batches that have an intact copy.
    fn find_copies(&mut self, ids: &[PartitionId]) -> BTreeSet<BatchId> {
        let mut found = BTreeSet::new();
        let Some(copies) = &mut self.copies else { return found };
        let hosts = self.hosts.iter().filter(|host| !host.gone);
        let entries: Vec<_> = hosts.flat_map(|host| intact_entries(host, ids)).collect();
        copies.holes.note_scan(&entries);

        for (id, replica, frame) in entries.into_iter().filter(|(_, _, frame)| frame.header.count > 0) {
            let IntactFrame { header, is_enclosed, is_synced, is_committed } = frame;
            let key = (id, header.base_offset.0, header.term);
            let batch = copies.batches.entry(key).or_default();
            batch.index = header.index;
            batch.end = header.next_offset().0;
            // A power cut may take it, and guarantee 9 says the same of damage above the durable mark.
            if !is_synced {
                continue;
            }
            if found.insert(key) {
                batch.holders.retain(|holder| copies.recovered.contains(holder));
            }
            if batch.is_given_up {
                tracing::info!("replica {replica} has offset {} of {id}, which was given up", key.1);
            }
            if is_enclosed {
                batch.enclosed.insert(replica);
            } else {
                batch.enclosed.remove(&replica);
            }
            batch.holders.insert(replica);

            if is_committed {
                batch.unproven.remove(&replica);
            } else {
                batch.unproven.insert(replica);
            }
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
        let Some((key, batch)) = covering.max_by_key(|((_, _, term), _)| *term) else {
            return Err("no fault has touched it".to_owned());
        };
        let keeper = copies.keeper(*key, batch, &self.agreement);
        keeper.map_or(Ok(()), |keeper| Err(format!("replica {keeper} had an intact copy")))
    }

    pub(crate) fn is_destroyed(&self, id: PartitionId, offset: i64) -> bool {
        self.copies.is_some() && self.check_destroyed(id, offset).is_ok()
    }

    pub(crate) fn has_destroyed_records(&self, id: PartitionId) -> bool {
        let Some(copies) = &self.copies else { return false };
        copies.of_partition(id).any(|(key, batch)| copies.keeper(*key, batch, &self.agreement).is_none())
    }

    /// Guarantee 8: a follower may receive a copy from the leader's memory after it has responded to a repair.
    pub(crate) fn note_repair_response(&mut self, at: usize, id: PartitionId, lack: Lack) {
        let Some(copies) = &mut self.copies else { return };
        for key in copies.unreported.iter().filter(|key| key.0 == id) {
            let batch = copies.batches.get_mut(key).expect("it was found before");
            if lack == Lack::NotReached {
                batch.behind.insert(at);
            } else {
                batch.behind.remove(&at);
            }
        }
    }

    /// Guarantee 8: a restart may correct a copy that a repair has just given up.
    fn note_doomed(&mut self) {
        let decisions = marks::times_reached("repair: loss entries replace entries that no replica has");
        let Some(copies) = self.copies.as_ref().filter(|copies| copies.decisions != decisions) else {
            return;
        };
        let doomed: Vec<_> =
            copies.unreported.iter().copied().filter(|key| !self.is_in_a_log(*key)).collect();

        let Some(copies) = &mut self.copies else { return };
        copies.decisions = decisions;
        copies.doomed.extend(doomed);
    }

    /// Notes the destroyed batches that no log has when a replica first reports their loss, or had when it decided on that.
    fn note_given_up(&mut self) {
        let Some(copies) = &self.copies else { return };
        let mut reported = Vec::new();
        for key @ (id, first, _) in copies.unreported.iter().copied() {
            let end = copies.batches[&key].end;
            let readers = (0..self.hosts.len()).filter_map(|at| self.reader_at(at, id));
            let mut losses = readers.flat_map(|reader| reader.losses().current);
            if losses.any(|lost| lost.first.0 < end && first <= lost.last.0) {
                reported.push((key, self.is_in_a_log(key)));
            }
        }

        let Some(copies) = &mut self.copies else { return };
        for (key, is_in_a_log) in reported {
            copies.unreported.remove(&key);
            if copies.doomed.remove(&key) || !is_in_a_log {
                tracing::info!("offset {} of {} is given up while no log has a copy", key.1, key.0);
                copies.batches.get_mut(&key).expect("it was found before").is_given_up = true;
            }
        }
    }

    /// Whether any replica has a copy of a batch that a repair could have fetched.
    fn is_in_a_log(&self, key: BatchId) -> bool {
        let Some(copies) = &self.copies else { return false };
        let behind = &copies.batches[&key].behind;
        let mut hosts = self.hosts.iter().enumerate();
        hosts.any(|(at, host)| !host.gone && !behind.contains(&at) && has_copy(host, key))
    }

    /// No leader may tell a reader to skip a record that has a copy.
    pub(crate) fn check_reported_losses(&mut self) {
        self.follow_catalog();
        self.note_doomed();
        self.note_given_up();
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
