//! Changes the protocol of a group that has members. When the first member of the newer protocol joins, the coordinator makes
//! the assignment for all. When the last one has left, the classic members make it themselves again. Each time all classic
//! members join again, and keep their partitions until then.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::refusal::GroupRefusal;
use caudal_proto::name::GroupName;

use super::{CONSUMER, Classic, Part};
use crate::groups::apply::{Change, Changes};
use crate::groups::group::{Group, ResolvedSubscription};
use crate::groups::membership::Hold;
use crate::groups::request::{Conversion, ConvertedMember, GroupKind, GroupReply};
use crate::groups::subscription::{Resolution, check_partitions, resolve};
use crate::groups::{GroupCommand, GroupPlan, Groups, GroupsContext};

impl Groups {
    pub(in crate::groups) fn plan_conversion(
        &self,
        conversion: Conversion,
        context: &GroupsContext<'_>,
    ) -> Result<GroupPlan, GroupRefusal> {
        let Conversion { group, epoch, subscriptions, members } = conversion;
        if !self.groups.get(&group).is_some_and(|known| known.is_classic_at(epoch)) {
            return Ok(GroupPlan::Answer(Ok(GroupReply::Done)));
        }
        self.check_bytes()?;
        check_partitions(members.iter().map(|member| member.partitions.len() as u64).sum())?;
        let resolution = resolve(&subscriptions, context.topics)?;
        Ok(GroupPlan::Propose(GroupCommand::Convert { group, epoch, resolution, members }))
    }

    pub(in crate::groups) fn convert(
        &mut self,
        name: &GroupName,
        epoch: i32,
        resolution: Resolution,
        members: Vec<ConvertedMember>,
        changes: &mut Changes,
    ) {
        let group = self.groups.get_mut(name).filter(|group| group.is_classic_at(epoch));
        if let Some(group) = group {
            self.scan.was_behind(resolution.revision);
            group.convert(resolution, members, changes.entry(name.clone()).or_default());
        }
    }
}

impl Group {
    fn is_classic_at(&self, epoch: i32) -> bool {
        self.classic.is_some() && self.epoch == epoch
    }

    /// The coordinator makes the assignment from now on.
    fn convert(&mut self, resolution: Resolution, members: Vec<ConvertedMember>, change: &mut Change) {
        let Some(classic) = self.classic.take() else { return };
        self.kind = GroupKind::Consumer;
        let Resolution { revision, topics, subscriptions } = resolution;
        self.topics = topics.into_iter().map(|topic| (topic.id, topic.shape)).collect();
        let resolved = |(subscription, topics)| ResolvedSubscription { subscription, revision, topics };
        self.subscriptions = (0..).zip(subscriptions.into_iter().map(resolved)).collect();
        self.next_owners.clear();
        let hold = Hold { granted: classic.generation, released: None };
        for ConvertedMember { member, subscription, partitions } in members {
            let Some(known) = self.members.get_mut(&member) else { continue };
            let number = u32::try_from(subscription).ok();
            known.subscription = number.filter(|number| self.subscriptions.contains_key(number));
            known.has = partitions.into_iter().map(|partition| (partition, hold)).collect();
            known.classic = true;
            if classic.generation > 0 {
                // A static member that returned knows the previous generation.
                known.since = known.since.min(classic.generation);
            }
        }
        change.told.extend(self.members.keys().cloned());
        (change.members_changed, change.share) = (true, true);
    }

    /// If only classic members are left, they make the assignment themselves again.
    pub(in crate::groups) fn convert_back(&mut self, next: i32, told: &mut BTreeSet<Arc<str>>) {
        let left = self.classic.is_none() && !self.members.is_empty();
        if !left || self.members.values().any(|member| !member.classic) {
            return;
        }
        let mut classic = Classic::new(&CONSUMER.into(), next);
        for (id, member) in &mut self.members {
            member.classic = false;
            let part = Part { protocols: Vec::new(), assignment: Bytes::new(), joined: false };
            classic.parts.insert(Arc::clone(id), part);
        }
        (self.kind, self.classic) = (GroupKind::Classic, Some(classic));
        self.next_owners.clear();
        told.extend(self.members.keys().cloned());
    }

    /// Whether a classic member still has the partitions from the coordinator, because it has not joined the others yet.
    pub(in crate::groups) fn is_yet_to_join(&self, member: &str) -> bool {
        self.part(member).is_some_and(Part::is_yet_to_join)
    }

    /// Whether any member is in that state.
    pub(in crate::groups) fn waits_for_converted(&self) -> bool {
        self.classic.as_ref().is_some_and(|classic| classic.parts.values().any(Part::is_yet_to_join))
    }
}
