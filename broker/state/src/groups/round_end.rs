//! The end of a round: members are told to release partitions that they lose, and free partitions go to their next members.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use caudal_broker_base::ids::PartitionId;
use caudal_proto::name::GroupName;

use super::Groups;
use super::apply::Change;
use super::assign::{Candidate, Sharing, share};
use super::group::Group;
use super::membership::Hold;

impl Groups {
    /// Ends a round for one group. Returns the members that have changed.
    pub(super) fn finish_round(
        &mut self,
        name: &GroupName,
        change: Change,
        time_ms: i64,
    ) -> BTreeSet<Arc<str>> {
        let Some(group) = self.groups.get_mut(name) else { return change.members };
        let members = group.finish_round(change, time_ms);
        let bytes = group.count_bytes();
        self.bytes = self.bytes + bytes - std::mem::replace(&mut group.bytes, bytes);
        if group.is_nothing() {
            self.remove(name);
        }
        members
    }
}

impl Group {
    fn finish_round(&mut self, change: Change, time_ms: i64) -> BTreeSet<Arc<str>> {
        let Change { mut members, mut told, members_changed: mut changed, share, free, gone } = change;
        let next = self.next_epoch();
        if gone {
            self.convert_back(next, &mut told);
        }
        if share && !self.waits_for_converted() {
            self.drop_unused();
            self.share_out(next, &mut told);
        }
        for partition in free {
            self.hand_over(partition, next, &mut told);
        }
        self.finish_classic_round(next, &mut told);
        changed |= !told.is_empty();
        for member in &told {
            if let Some(member) = self.members.get_mut(member) {
                member.epoch = next;
            }
        }
        if changed {
            self.epoch = next;
        }
        if changed && self.members.is_empty() {
            self.idle_since_ms = time_ms;
        }
        members.append(&mut told);
        members
    }

    /// Removes unused subscriptions and topics.
    fn drop_unused(&mut self) {
        let used: BTreeSet<u32> = self.members.values().filter_map(|member| member.subscription).collect();
        self.subscriptions.retain(|number, _| used.contains(number));
        let used: BTreeSet<_> = self.subscriptions.values().flat_map(|wanted| &wanted.topics).collect();
        self.topics.retain(|id, _| used.contains(id));
    }

    /// Computes a new assignment, and begins to carry it out.
    fn share_out(&mut self, next: i32, told: &mut BTreeSet<Arc<str>>) {
        let shall = self.decide();
        self.next_owners.clear();
        let ids: Vec<Arc<str>> = self.members.keys().cloned().collect();
        let mut held = BTreeSet::new();
        for (at, (id, member)) in self.members.iter_mut().enumerate() {
            member.has.retain(|partition, hold| {
                let keeps = shall.get(partition) == Some(&at);
                if keeps && !hold.was_shown() {
                    *hold = Hold { granted: next, released: None };
                    told.insert(Arc::clone(id));
                } else if !keeps && hold.released.is_none() {
                    hold.released = Some(next);
                    told.insert(Arc::clone(id));
                }
                // A static member that is away has released everything already.
                let stays = hold.released.is_none() || !member.away;
                if stays {
                    held.insert((*partition, hold.released.is_some()));
                }
                stays
            });
        }
        for (partition, at) in shall {
            let next_owner = Arc::clone(&ids[at]);
            if held.contains(&(partition, true)) {
                self.next_owners.insert(partition, next_owner);
            } else if !held.contains(&(partition, false)) {
                self.give(partition, next_owner, next, told);
            }
        }
    }

    /// Gives a free partition to its next member.
    fn hand_over(&mut self, partition: PartitionId, next: i32, told: &mut BTreeSet<Arc<str>>) {
        if let Some(next_owner) = self.next_owners.remove(&partition) {
            self.give(partition, next_owner, next, told);
        }
    }

    fn give(&mut self, partition: PartitionId, to: Arc<str>, next: i32, told: &mut BTreeSet<Arc<str>>) {
        if let Some(member) = self.members.get_mut(&to) {
            member.has.insert(partition, Hold { granted: next, released: None });
            told.insert(to);
        }
    }

    /// The next member of each partition; members are indexes in the order of their ids.
    fn decide(&self) -> BTreeMap<PartitionId, usize> {
        let numbers: Vec<u32> = self.subscriptions.keys().copied().collect();
        let candidates = self.members.iter().map(|(id, member)| Candidate {
            name: member.instance.as_ref().unwrap_or(id),
            rack: member.rack.as_deref(),
            wants: member.subscription.and_then(|wants| numbers.binary_search(&wants).ok()),
            has: member.assigned().collect(),
        });
        share(&Sharing {
            assignor: self.assignor(),
            topics: &self.topics,
            subscriptions: self.subscriptions.values().map(|wanted| &wanted.topics[..]).collect(),
            members: candidates.collect(),
        })
    }
}
