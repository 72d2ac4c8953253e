//! Committed offsets: members commit for their partitions, and other clients for groups without members.

use std::collections::BTreeSet;
use std::sync::Arc;

use caudal_broker_base::ids::{PartitionId, TopicId};
use caudal_broker_base::refusal::GroupRefusal;
use caudal_proto::name::GroupName;

use super::Groups;
use super::apply::Change;
use super::group::Group;
use super::request::{Commit, CommittedOffset, GroupReply, NewOffset};
use super::room::full_of_bytes;

/// The size of a committed offset in a snapshot besides its metadata, at most: its numbers, and its topic's id if no other
/// offset shares that.
const OFFSET_BYTES: u64 = 72;

impl Groups {
    /// Errors: the member or its epoch is not valid; or the client is not a member, but the group has some.
    pub(super) fn check_committer(&self, commit: &Commit) -> Result<(), GroupRefusal> {
        let name = &commit.group;
        match &commit.member {
            Some((member, epoch)) => {
                let group = self.group_of(name, member)?;
                match &group.classic {
                    Some(_) => self.check_classic_committer(name, member, *epoch),
                    None => group.member_at(name, member, *epoch).map(|_| ()),
                }
            }
            None => self.groups.get(name).map_or(Ok(()), |known| known.check_empty(name)),
        }
    }

    pub(super) fn commit(&mut self, commit: Commit, time_ms: i64) -> Result<GroupReply, GroupRefusal> {
        self.check_committer(&commit)?;
        let Commit { group: name, member: Some((member, epoch)), offsets } = commit else {
            return self.seek(&commit.group, commit.offsets, time_ms);
        };
        let capacity = self.capacity();
        let (mut refused, overridden) = (Vec::new(), self.with_pending(&name, &offsets));
        if let Some(group) = self.groups.get_mut(&name) {
            for new in offsets {
                let partition = new.partition;
                let result = if group.may_commit(&member, epoch, partition) {
                    group.set(new, time_ms, &mut self.bytes, capacity)
                } else {
                    Err(GroupRefusal::NotAssigned { member: member.to_string(), partition })
                };
                refused.extend(result.err().map(|refusal| (partition, refusal)));
            }
        }
        Ok(self.finish_commit(&name, overridden, refused))
    }

    /// The partitions of these offsets, if the group has pending ones.
    fn with_pending(&self, name: &GroupName, offsets: &[NewOffset]) -> BTreeSet<PartitionId> {
        let has_pending = self.pending.partitions(name).next().is_some();
        offsets.iter().take_while(|_| has_pending).map(|new| new.partition).collect()
    }

    /// Drops the pending offsets that a commit has overridden.
    fn finish_commit(
        &mut self,
        name: &GroupName,
        mut overridden: BTreeSet<PartitionId>,
        refused: Vec<(PartitionId, GroupRefusal)>,
    ) -> GroupReply {
        if !overridden.is_empty() {
            for (partition, _) in &refused {
                overridden.remove(partition);
            }
            self.pending.discard(name, |partition| overridden.contains(partition));
        }
        GroupReply::Committed(refused)
    }

    /// Sets the offsets of a committed transaction. Their space was counted while they were pending.
    pub(super) fn set_committed(&mut self, name: &GroupName, offsets: Vec<NewOffset>, time_ms: i64) {
        if offsets.is_empty() {
            return;
        }
        let group = self.group_or_new(name, time_ms);
        if group.members.is_empty() {
            group.idle_since_ms = time_ms;
        }
        let (mut added, mut freed) = (0, 0);
        for NewOffset { partition, offset, leader_epoch, metadata } in offsets {
            added += bytes(&metadata);
            let new =
                CommittedOffset { offset, leader_epoch, metadata, committed_ms: time_ms, imported: false };
            freed += group.offsets.insert(partition, new).map_or(0, |old| bytes(&old.metadata));
        }
        self.bytes = self.bytes + added - freed;
    }

    /// Sets offsets of a group without members, which is created if it does not exist.
    pub(super) fn seek(
        &mut self,
        name: &GroupName,
        offsets: Vec<NewOffset>,
        time_ms: i64,
    ) -> Result<GroupReply, GroupRefusal> {
        match self.groups.get(name) {
            Some(known) => known.check_empty(name)?,
            None => self.check_room(name, "", None)?,
        }
        let capacity = self.capacity();
        let (mut refused, overridden) = (Vec::new(), self.with_pending(name, &offsets));
        self.group_or_new(name, time_ms).idle_since_ms = time_ms;
        let Some(group) = self.groups.get_mut(name) else { return Ok(GroupReply::Committed(refused)) };
        for new in offsets {
            let partition = new.partition;
            let result = group.set(new, time_ms, &mut self.bytes, capacity);
            refused.extend(result.err().map(|refusal| (partition, refusal)));
        }
        if group.is_nothing() {
            self.remove(name);
        }
        Ok(self.finish_commit(name, overridden, refused))
    }

    /// Sets offsets that were committed in another cluster. An offset that was committed here is newer, and stays.
    pub(super) fn import(
        &mut self,
        name: &GroupName,
        offsets: Vec<NewOffset>,
        time_ms: i64,
    ) -> Result<GroupReply, GroupRefusal> {
        if !self.groups.contains_key(name) {
            self.check_room(name, "", None)?;
        }
        let group = self.group_or_new(name, time_ms);
        if group.members.is_empty() {
            group.idle_since_ms = time_ms;
        }
        let capacity = self.capacity();
        let mut refused = Vec::new();
        let Some(group) = self.groups.get_mut(name) else { return Ok(GroupReply::Committed(refused)) };
        for new in offsets {
            let partition = new.partition;
            let result = match group.offsets.get(&partition) {
                Some(own) if !own.imported && own.is_position() => {
                    Err(GroupRefusal::OffsetCommitted { partition, offset: own.offset.0 })
                }
                // The epochs of another cluster would make consumers see a truncation here.
                _ => group.set(NewOffset { leader_epoch: -1, ..new }, time_ms, &mut self.bytes, capacity),
            };
            match result {
                Ok(()) => drop(group.offsets.entry(partition).and_modify(|offset| offset.imported = true)),
                Err(refusal) => refused.push((partition, refusal)),
            }
        }
        if group.is_nothing() {
            self.remove(name);
        }
        Ok(GroupReply::Committed(refused))
    }

    /// The group, if it may be deleted.
    pub(super) fn check_deletion(&self, name: &GroupName) -> Result<&Group, GroupRefusal> {
        let known = self.group(name)?;
        known.check_empty(name)?;
        Ok(known)
    }

    pub(super) fn delete(&mut self, name: &GroupName) -> Result<GroupReply, GroupRefusal> {
        let offsets = self.check_deletion(name)?.committed(&[]);
        self.remove(name);
        self.pending.discard(name, |_| true);
        Ok(GroupReply::Offsets(offsets))
    }

    /// The group, if no member subscribes to the topics of these partitions.
    pub(super) fn check_deleted_offsets(
        &self,
        name: &GroupName,
        partitions: &[PartitionId],
    ) -> Result<&Group, GroupRefusal> {
        let known = self.group(name)?;
        if partitions.iter().any(|partition| known.topics.contains_key(&partition.topic)) {
            known.check_empty(name)?;
        }
        Ok(known)
    }

    pub(super) fn delete_offsets(
        &mut self,
        name: &GroupName,
        partitions: &[PartitionId],
    ) -> Result<GroupReply, GroupRefusal> {
        let deleted = self.check_deleted_offsets(name, partitions)?.committed_of(partitions);
        if let Some(group) = self.groups.get_mut(name) {
            for partition in partitions {
                self.bytes -= group.offsets.remove(partition).map_or(0, |offset| bytes(&offset.metadata));
            }
        }
        let partitions: BTreeSet<&PartitionId> = partitions.iter().collect();
        self.pending.discard(name, |partition| partitions.contains(partition));
        Ok(GroupReply::Offsets(deleted))
    }

    /// The committed offsets of these partitions, or of all if the list is empty; none if the group does not exist.
    pub(super) fn committed(
        &self,
        name: &GroupName,
        partitions: &[PartitionId],
    ) -> Vec<(PartitionId, CommittedOffset)> {
        self.groups.get(name).map_or_else(Vec::new, |known| known.committed(partitions))
    }
}

impl Group {
    /// Whether a member with this epoch may commit for a partition.
    pub(super) fn may_commit(&self, member: &Arc<str>, epoch: i32, partition: PartitionId) -> bool {
        // Only the members of a classic group know their assignment.
        let classic = self.classic.is_some() && !self.is_yet_to_join(member);
        let hold = || self.members.get(member)?.has.get(&partition);
        classic || hold().is_some_and(|hold| hold.admits(epoch))
    }

    /// Commits one offset. `used` is the size of all groups.
    fn set(
        &mut self,
        new: NewOffset,
        time_ms: i64,
        used: &mut u64,
        capacity: u64,
    ) -> Result<(), GroupRefusal> {
        let NewOffset { partition, offset, leader_epoch, metadata } = new;
        let before = self.offsets.get(&partition).map_or(0, |known| bytes(&known.metadata));
        let after = bytes(&metadata);
        if after > before && *used + after - before >= capacity {
            return Err(full_of_bytes(capacity));
        }
        *used = *used + after - before;
        self.offsets.insert(
            partition,
            CommittedOffset { offset, leader_epoch, metadata, committed_ms: time_ms, imported: false },
        );
        Ok(())
    }

    /// The committed offsets of these partitions, or of all if the list is empty.
    pub(super) fn committed(&self, partitions: &[PartitionId]) -> Vec<(PartitionId, CommittedOffset)> {
        if partitions.is_empty() {
            return self.offsets.iter().map(|(partition, offset)| (*partition, offset.clone())).collect();
        }
        self.committed_of(partitions)
    }

    /// The committed offsets of these partitions.
    pub(super) fn committed_of(&self, partitions: &[PartitionId]) -> Vec<(PartitionId, CommittedOffset)> {
        let find = |partition: &PartitionId| Some((*partition, self.offsets.get(partition)?.clone()));
        partitions.iter().filter_map(find).collect()
    }

    /// The size of the offsets in a snapshot, at most.
    pub(super) fn bytes_of_offsets(&self) -> u64 {
        self.offsets.values().map(|offset| bytes(&offset.metadata)).sum()
    }

    /// Removes deleted topics from the group. Returns the bytes that become free.
    pub(super) fn forget_topics(&mut self, deleted: &[TopicId], change: &mut Change) -> u64 {
        let deleted: BTreeSet<&TopicId> = deleted.iter().collect();
        let mut free = 0;
        self.offsets.retain(|partition, offset| {
            let stays = !deleted.contains(&partition.topic);
            free += if stays { 0 } else { bytes(&offset.metadata) };
            stays
        });
        for wanted in self.subscriptions.values_mut() {
            wanted.topics.retain(|topic| !deleted.contains(topic));
        }
        for (id, member) in &mut self.members {
            let before = member.has.len();
            member.has.retain(|partition, _| !deleted.contains(&partition.topic));
            if member.has.len() < before {
                change.told.insert(Arc::clone(id));
            }
        }
        change.share |= self.topics.keys().any(|topic| deleted.contains(topic));
        free
    }
}

pub(super) fn bytes(metadata: &Arc<str>) -> u64 {
    OFFSET_BYTES + metadata.len() as u64
}
