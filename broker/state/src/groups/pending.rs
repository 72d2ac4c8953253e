//! Offsets that were committed in a transaction: they are pending until this partition, as a participant, applies its marker.
//!
//! Of two commits for one partition, the one that was accepted later counts, whichever becomes final first.

use std::collections::{BTreeMap, BTreeSet};

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::{GroupRefusal, TransactionRefusal};
use caudal_proto::batch::Marker;
use caudal_proto::name::GroupName;
use prost::Message;

use super::Groups;
use super::fields::{WireOffsets, read_offsets, write_offsets};
use super::offsets::bytes;
use super::request::{Commit, GroupReply, GroupRequest, NewOffset};
use super::room::full_of_bytes;
use crate::limits::MARKER_REMEMBERED_MS;
use crate::transactions::{OffsetCommit, TransactionCommand, TransactionEvent, TransactionReply, is_newer};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct PendingOffsets {
    /// For each partition, the producer ids and their offsets in the order in which they were accepted.
    groups: BTreeMap<GroupName, BTreeMap<PartitionId, Vec<(i64, NewOffset)>>>,
    /// The groups in which a producer has offsets.
    by_producer: BTreeMap<i64, BTreeSet<GroupName>>,
    /// The number and the time of each producer's last marker.
    markers: BTreeMap<i64, (i32, i64)>,
    markers_by_age: BTreeSet<(i64, i64)>,
    /// An upper limit for the size of the offsets in a snapshot.
    pub(super) bytes: u64,
}

fn size(group: &GroupName, offset: &NewOffset) -> u64 {
    bytes(&offset.metadata) + group.as_str().len() as u64 + 16
}

impl PendingOffsets {
    /// The partitions of a group that have pending offsets.
    pub(super) fn partitions(&self, group: &GroupName) -> impl Iterator<Item = PartitionId> {
        self.groups.get(group).into_iter().flat_map(|partitions| partitions.keys().copied())
    }

    /// Drops what a later change of a group's offsets overrides.
    pub(super) fn discard(&mut self, group: &GroupName, is_changed: impl Fn(&PartitionId) -> bool) {
        self.edit(group, |partition, pending| pending.retain(|_| !is_changed(partition)));
    }

    fn add(&mut self, producer_id: i64, group: &GroupName, offset: NewOffset) {
        self.bytes += size(group, &offset);
        let pending = self.groups.entry(group.clone()).or_default().entry(offset.partition).or_default();
        if let Some(at) = pending.iter().position(|(id, _)| *id == producer_id) {
            self.bytes -= size(group, &pending.remove(at).1);
        }
        pending.push((producer_id, offset));
        self.by_producer.entry(producer_id).or_default().insert(group.clone());
    }

    /// Lets `edit` remove pending offsets of each partition of a group.
    fn edit(&mut self, group: &GroupName, mut edit: impl FnMut(&PartitionId, &mut Vec<(i64, NewOffset)>)) {
        let Some(partitions) = self.groups.get_mut(group) else { return };
        let total =
            |pending: &[(i64, NewOffset)]| pending.iter().map(|(_, offset)| size(group, offset)).sum::<u64>();
        let mut producers = BTreeSet::new();
        partitions.retain(|partition, pending| {
            let before = total(pending);
            producers.extend(pending.iter().map(|(id, _)| *id));
            edit(partition, pending);
            self.bytes -= before - total(pending);
            !pending.is_empty()
        });
        for (id, _) in partitions.values().flatten() {
            producers.remove(id);
        }
        for id in producers {
            if self.by_producer.get_mut(&id).is_some_and(|groups| groups.remove(group) && groups.is_empty()) {
                self.by_producer.remove(&id);
            }
        }
        if partitions.is_empty() {
            self.groups.remove(group);
        }
    }

    fn last_number(&self, producer_id: i64) -> Option<i32> {
        self.markers.get(&producer_id).map(|(number, _)| *number)
    }

    fn note_marker(&mut self, producer_id: i64, number: i32, time_ms: i64) {
        if let Some((_, before_ms)) = self.markers.insert(producer_id, (number, time_ms)) {
            self.markers_by_age.remove(&(before_ms, producer_id));
        }
        self.markers_by_age.insert((time_ms, producer_id));
    }

    fn forget_markers(&mut self, time_ms: i64) {
        while let Some(&(_, id)) =
            self.markers_by_age.first().filter(|(at, _)| *at < time_ms.saturating_sub(MARKER_REMEMBERED_MS))
        {
            self.markers_by_age.pop_first();
            self.markers.remove(&id);
        }
    }
}

impl Groups {
    /// Whether this partition has applied a marker, or a later one of its producer.
    pub fn has_marker(&self, marker: Marker) -> bool {
        !is_newer(marker.number, self.pending.last_number(marker.producer_id))
    }

    pub(super) fn stable_offsets(&self, group: &GroupName, partitions: &[PartitionId]) -> TransactionReply {
        let asked: BTreeSet<&PartitionId> = partitions.iter().collect();
        let pending =
            self.pending.partitions(group).filter(|partition| asked.is_empty() || asked.contains(partition));
        TransactionReply::StableOffsets {
            offsets: self.committed(group, partitions),
            pending: pending.collect(),
        }
    }

    pub(super) fn apply_transaction(
        &mut self,
        command: TransactionCommand,
        time_ms: i64,
        events: &mut Vec<TransactionEvent>,
    ) -> Result<GroupReply, GroupRefusal> {
        match command {
            TransactionCommand::PendOffsets { offsets, number } => self.pend_offsets(*offsets, number)?,
            TransactionCommand::EndOffsets { id, marker } => {
                self.end_offsets(marker, time_ms);
                events.push(TransactionEvent::OffsetsEnded { id, marker });
            }
            command => {
                return Ok(GroupReply::Transaction(self.transactions.apply(command, time_ms, events)?));
            }
        }
        Ok(GroupReply::Transaction(TransactionReply::Done))
    }

    fn pend_offsets(&mut self, offsets: OffsetCommit, number: i32) -> Result<(), GroupRefusal> {
        let OffsetCommit { id, producer, instance, commit, .. } = offsets;
        if !is_newer(number, self.pending.last_number(producer.id)) {
            // The transaction has ended since the join. A repeated request learns why.
            return Err(TransactionRefusal::Concurrent { id: id.to_string() }.into());
        }
        self.check_transactional_committer(&commit, instance)?;
        let added: u64 = commit.offsets.iter().map(|offset| size(&commit.group, offset)).sum();
        if self.used_bytes() + added >= self.capacity() {
            return Err(full_of_bytes(self.capacity()));
        }
        self.check_room(&commit.group, "", None)
            .or_else(|full| self.groups.get(&commit.group).map(drop).ok_or(full))?;
        commit.offsets.into_iter().for_each(|offset| self.pending.add(producer.id, &commit.group, offset));
        Ok(())
    }

    /// As in Kafka, a commit without a member is accepted, and so is one while a classic group waits for its assignment.
    fn check_transactional_committer(
        &self,
        commit: &Commit,
        instance: Option<std::sync::Arc<str>>,
    ) -> Result<(), GroupRefusal> {
        let Some((member, epoch)) = &commit.member else { return Ok(()) };
        let sender =
            Commit { group: commit.group.clone(), member: commit.member.clone(), offsets: Vec::new() };
        self.check_identity(instance.as_ref(), &GroupRequest::Commit(sender))?;
        match self.check_committer(commit) {
            Ok(()) | Err(GroupRefusal::Rebalancing { .. }) => {}
            Err(refusal) => return Err(refusal),
        }
        let group = self.group_of(&commit.group, member)?;
        match commit.offsets.iter().find(|new| !group.may_commit(member, *epoch, new.partition)) {
            Some(new) => {
                Err(GroupRefusal::NotAssigned { member: member.to_string(), partition: new.partition })
            }
            None => Ok(()),
        }
    }

    fn end_offsets(&mut self, marker: Marker, time_ms: i64) {
        if self.has_marker(marker) {
            return;
        }
        let id = marker.producer_id;
        self.pending.forget_markers(time_ms);
        self.pending.note_marker(id, marker.number, time_ms);
        for name in self.pending.by_producer.get(&id).cloned().unwrap_or_default() {
            let mut committed = Vec::new();
            self.pending.edit(&name, |_, pending| match pending.iter().position(|(other, _)| *other == id) {
                Some(at) if marker.commit => {
                    committed.extend(pending.drain(..=at).next_back().map(|(_, offset)| offset))
                }
                Some(at) => drop(pending.remove(at)),
                None => {}
            });
            self.set_committed(&name, committed, time_ms);
        }
    }
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct WirePending {
    /// One for each offset, in the order in which those of a partition were accepted.
    #[prost(message, repeated, tag = "1")]
    offsets: Vec<WirePendingOffset>,
    #[prost(message, repeated, tag = "2")]
    markers: Vec<WireMarker>,
}

#[derive(Clone, PartialEq, Message)]
struct WirePendingOffset {
    #[prost(int64, tag = "1")]
    producer_id: i64,
    #[prost(string, tag = "2")]
    group: String,
    #[prost(message, repeated, tag = "3")]
    offset: Vec<WireOffsets>,
}

#[derive(Clone, PartialEq, Message)]
struct WireMarker {
    #[prost(int64, tag = "1")]
    producer_id: i64,
    #[prost(int32, tag = "2")]
    number: i32,
    #[prost(int64, tag = "3")]
    time_ms: i64,
}

impl PendingOffsets {
    /// `None` if there is nothing, so that older releases can read the snapshot.
    pub(super) fn to_wire(&self) -> Option<WirePending> {
        let all = self
            .groups
            .iter()
            .flat_map(|(group, partitions)| partitions.values().flatten().map(move |it| (group, it)));
        let offsets = all.map(|(group, (producer_id, offset))| WirePendingOffset {
            producer_id: *producer_id,
            group: group.to_string(),
            offset: write_offsets(std::slice::from_ref(offset)),
        });
        let markers = self.markers.iter().map(|(&producer_id, &(number, time_ms))| WireMarker {
            producer_id,
            number,
            time_ms,
        });
        Some(WirePending { offsets: offsets.collect(), markers: markers.collect() })
            .filter(|wire| *wire != WirePending::default())
    }

    /// `None` if a group's name is invalid.
    pub(super) fn from_wire(wire: WirePending) -> Option<PendingOffsets> {
        let mut pending = PendingOffsets::default();
        for WirePendingOffset { producer_id, group, offset } in wire.offsets {
            let group = GroupName::new(&group).ok()?;
            read_offsets(offset).into_iter().for_each(|offset| pending.add(producer_id, &group, offset));
        }
        wire.markers.into_iter().for_each(|it| pending.note_marker(it.producer_id, it.number, it.time_ms));
        Some(pending)
    }
}
