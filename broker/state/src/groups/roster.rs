//! The members of a group: they join, send heartbeats, release partitions, and leave.

use std::sync::Arc;

use caudal_broker_base::ids::PartitionId;

use super::apply::Change;
use super::command::MemberUpdate;
use super::group::{Group, Instance, ResolvedSubscription};
use super::membership::Member;
use super::request::{GroupKind, Subscription};
use super::subscription::Resolution;

impl Group {
    /// Begins a membership. It replaces an earlier one with the same member id or instance id.
    pub(super) fn join(&mut self, update: &MemberUpdate, change: &mut Change) {
        let since = self.next_epoch();
        let holder = update.instance.as_ref().and_then(|instance| self.instances.get(instance));
        let holder =
            holder.map(|holder| Arc::clone(&holder.member)).filter(|holder| *holder != update.member);
        let before = self.members.remove(&update.member).map(|known| known.replaced(since));
        let displaced = holder.as_ref().and_then(|holder| self.members.remove(holder));
        let displaced = displaced.map(|known| known.replaced(since));
        let mut member = match (before, displaced) {
            (Some(mut before), Some(displaced)) => {
                before.has.extend(displaced.has);
                before
            }
            (Some(known), None) | (None, Some(known)) => known,
            (None, None) => Member::new(since),
        };
        if let Some(instance) = &update.instance {
            let earlier = self.instances.get(instance).and_then(|known| known.before.clone());
            self.instances.retain(|_, holder| holder.member != update.member);
            member.instance = Some(Arc::clone(instance));
            let held = Instance { member: Arc::clone(&update.member), before: holder.clone().or(earlier) };
            self.instances.insert(Arc::clone(instance), held);
        }
        self.members.insert(Arc::clone(&update.member), member);
        self.kind = GroupKind::Consumer;
        change.gone |= holder.is_some();
        change.members.extend(holder);
        change.members.insert(Arc::clone(&update.member));
        (change.members_changed, change.share) = (true, true);
    }

    /// Takes in what a member says about itself.
    pub(super) fn learn(&mut self, update: &MemberUpdate, change: &mut Change) {
        if let Some(resolution) = &update.resolution {
            self.resolve(resolution, change);
        }
        let subscription = update.subscription.as_ref().map(|subscription| self.want(subscription, change));
        if let Some(member) = self.members.get_mut(&update.member) {
            change.share |= member.learn(update, subscription);
            change.members.insert(Arc::clone(&update.member));
        }
    }

    /// Frees the partitions that a member has released, if it was told to release them by this epoch.
    pub(super) fn release(
        &mut self,
        member: &Arc<str>,
        epoch: i32,
        partitions: &[PartitionId],
        change: &mut Change,
    ) {
        let Some(known) = self.members.get_mut(member) else { return };
        for partition in partitions {
            if known.has.get(partition).is_some_and(|hold| hold.may_end(epoch)) {
                known.has.remove(partition);
                change.free.push(*partition);
                change.members.insert(Arc::clone(member));
            }
        }
    }

    /// Removes a member, and frees its partitions.
    pub(super) fn take_out(&mut self, member: &Arc<str>, change: &mut Change) {
        if self.members.remove(member).is_some() {
            self.instances.retain(|_, holder| holder.member != *member);
            change.members.insert(Arc::clone(member));
            (change.members_changed, change.share, change.gone) = (true, true, true);
        }
    }

    /// The number of the group's partitions with these subscriptions added.
    pub(super) fn partitions_with(&self, resolution: &Resolution) -> u64 {
        let new = resolution.topics.iter().filter(|topic| !self.topics.contains_key(&topic.id));
        let shapes = self.topics.values().chain(new.map(|topic| &topic.shape));
        shapes.map(|shape| u64::try_from(shape.partitions).unwrap_or(0)).sum()
    }

    /// Updates the topics of subscriptions, unless a newer catalog was used before.
    pub(super) fn resolve(&mut self, resolution: &Resolution, change: &mut Change) {
        let Resolution { revision, topics, subscriptions } = resolution;
        for topic in topics {
            let known = self.topics.entry(topic.id).or_default();
            // An older catalog can only have fewer partitions.
            if topic.shape.partitions >= known.partitions && topic.shape != *known {
                change.share |= topic.shape.partitions > known.partitions;
                *known = topic.shape.clone();
            }
        }
        for (subscription, topics) in subscriptions {
            let number = self.want(subscription, change);
            let Some(known) = self.subscriptions.get_mut(&number) else { continue };
            if *revision >= known.revision {
                known.revision = *revision;
                change.share |= known.topics != *topics;
                known.topics.clone_from(topics);
            }
        }
    }

    /// The number of a subscription, which is added if it is new. If its topics are not known, the next check against the
    /// catalog finds them.
    fn want(&mut self, subscription: &Arc<Subscription>, change: &mut Change) -> u32 {
        self.number_of(subscription).unwrap_or_else(|| {
            let number = self.subscriptions.last_key_value().map_or(0, |(last, _)| last.wrapping_add(1));
            let wanted = ResolvedSubscription {
                subscription: Arc::clone(subscription),
                revision: 0,
                topics: Vec::new(),
            };
            self.subscriptions.insert(number, wanted);
            change.share = true;
            number
        })
    }
}
