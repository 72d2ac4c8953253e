//! One group: its members, their subscriptions, and committed offsets.

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker_base::ids::{PartitionId, TopicId};
use caudal_broker_base::refusal::GroupRefusal;
use caudal_proto::name::GroupName;

use super::classic::{Classic, Phase};
use super::membership::Member;
use super::request::{Assignor, CommittedOffset, GroupKind, GroupState, Subscription};
use super::subscription::TopicShape;

/// How many members a refusal names.
const MEMBERS_NAMED: usize = 5;

/// The size of an empty group in a snapshot, at most: its name and some numbers.
pub(super) const EMPTY_GROUP_BYTES: u64 = 320;

/// One group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Group {
    pub(super) kind: GroupKind,
    /// Increases with every round that changes the members or their partitions.
    pub(super) epoch: i32,
    pub(super) members: BTreeMap<Arc<str>, Member>,
    /// The member that has each instance id.
    pub(super) instances: BTreeMap<Arc<str>, Instance>,
    /// The members' subscriptions, by number. Members with equal subscriptions share one.
    pub(super) subscriptions: BTreeMap<u32, ResolvedSubscription>,
    /// The topics of all subscriptions.
    pub(super) topics: BTreeMap<TopicId, TopicShape>,
    /// The next member for each partition that another one still has to release.
    pub(super) next_owners: BTreeMap<PartitionId, Arc<str>>,
    pub(super) offsets: BTreeMap<PartitionId, CommittedOffset>,
    /// The state of a classic group; `None` if the coordinator makes the assignment.
    pub(super) classic: Option<Classic>,
    /// When the last member left, or a client that is not a member committed, in ms since the epoch.
    pub(super) idle_since_ms: i64,
    /// The size of everything except the offsets in a snapshot, at most.
    pub(super) bytes: u64,
}

/// The holder of an instance id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Instance {
    pub(super) member: Arc<str>,
    /// The member that it replaced last: that one gets an error.
    pub(super) before: Option<Arc<str>>,
}

/// A subscription and its topics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ResolvedSubscription {
    pub(super) subscription: Arc<Subscription>,
    /// The revision of the catalog for which it was resolved: an older catalog has nothing new.
    pub(super) revision: u64,
    /// In order.
    pub(super) topics: Vec<TopicId>,
}

impl Group {
    /// A new group.
    pub(super) fn new(epoch: i32, now_ms: i64) -> Group {
        Group {
            kind: GroupKind::Offsets,
            epoch,
            members: BTreeMap::new(),
            instances: BTreeMap::new(),
            subscriptions: BTreeMap::new(),
            topics: BTreeMap::new(),
            next_owners: BTreeMap::new(),
            offsets: BTreeMap::new(),
            classic: None,
            idle_since_ms: now_ms,
            bytes: EMPTY_GROUP_BYTES,
        }
    }

    /// The epoch for the change that is being made.
    pub(super) fn next_epoch(&self) -> i32 {
        self.epoch.saturating_add(1)
    }

    /// The member, if it exists and was not replaced.
    pub(super) fn member(&self, name: &GroupName, member: &str) -> Result<&Member, GroupRefusal> {
        match self.members.get(member) {
            Some(known) if !known.away => Ok(known),
            _ => Err(self.missing(name, member)),
        }
    }

    /// The member, if its message can have this epoch.
    pub(super) fn member_at(
        &self,
        name: &GroupName,
        member: &str,
        epoch: i32,
    ) -> Result<&Member, GroupRefusal> {
        let known = self.member(name, member)?;
        if (known.since..=known.epoch).contains(&epoch) {
            return Ok(known);
        }
        Err(GroupRefusal::FencedEpoch { member: member.to_owned(), sent: epoch, current: known.epoch })
    }

    /// Errors: the member that sent this instance id is not its holder any more, or never was.
    pub(super) fn check_instance(
        &self,
        name: &GroupName,
        member: &str,
        said: Option<&Arc<str>>,
    ) -> Result<(), GroupRefusal> {
        let Some(said) = said else { return Ok(()) };
        let (group, instance) = (name.to_string(), said.to_string());
        match (self.instances.get(said), self.members.get(member)) {
            (Some(holder), _) if *holder.member != *member => {
                Err(GroupRefusal::FencedInstance { group, instance })
            }
            (None, Some(_)) => {
                let why = format!(
                    "member {member} did not join with the instance id {instance:?}, and cannot change it"
                );
                Err(GroupRefusal::Inconsistent { group, why })
            }
            _ => Ok(()),
        }
    }

    /// The refusal for a member that does not exist.
    fn missing(&self, name: &GroupName, member: &str) -> GroupRefusal {
        let group = name.to_string();
        let replaced = |(_, instance): &(&Arc<str>, &Instance)| instance.before.as_deref() == Some(member);
        match self.instances.iter().find(replaced) {
            Some((instance, _)) => GroupRefusal::FencedInstance { group, instance: instance.to_string() },
            None => GroupRefusal::UnknownMember { group, member: member.to_owned() },
        }
    }

    /// Errors: the group has members.
    pub(super) fn check_empty(&self, name: &GroupName) -> Result<(), GroupRefusal> {
        if self.members.is_empty() {
            return Ok(());
        }
        let named = |(id, member): (&Arc<str>, &Member)| match &member.instance {
            Some(instance) => format!("{id} ({instance}, {})", member.host),
            None => format!("{id} ({}, {})", member.client, member.host),
        };
        let mut members: Vec<String> = self.members.iter().take(MEMBERS_NAMED).map(named).collect();
        if self.members.len() > MEMBERS_NAMED {
            members.push(format!("{} more", self.members.len() - MEMBERS_NAMED));
        }
        Err(GroupRefusal::NotEmpty { group: name.to_string(), members: members.join(", ") })
    }

    /// The number of a subscription that some member has.
    pub(super) fn number_of(&self, subscription: &Subscription) -> Option<u32> {
        let mut known = self.subscriptions.iter();
        known.find(|(_, wanted)| *wanted.subscription == *subscription).map(|(number, _)| *number)
    }

    /// The subscription of a member.
    pub(super) fn subscription(&self, member: &Member) -> Option<&Arc<Subscription>> {
        self.subscriptions.get(&member.subscription?).map(|wanted| &wanted.subscription)
    }

    /// The assignor that most members prefer; sticky if no other one has more votes.
    pub(super) fn assignor(&self) -> Assignor {
        let votes =
            |assignor| self.members.values().filter(|member| member.assignor == Some(assignor)).count();
        let all = [Assignor::Range, Assignor::Uniform, Assignor::Sticky];
        all.into_iter().max_by_key(|assignor| votes(*assignor)).unwrap_or_default()
    }

    /// The state of the group.
    pub(super) fn state(&self) -> GroupState {
        if self.members.is_empty() {
            return GroupState::Empty;
        }
        let settled = match &self.classic {
            Some(classic) => classic.phase == Phase::Stable,
            None => self.members.values().all(|member| member.releasing().next().is_none()),
        };
        if settled { GroupState::Stable } else { GroupState::Rebalancing }
    }

    /// Whether the group has nothing worth keeping.
    pub(super) fn is_nothing(&self) -> bool {
        self.members.is_empty() && self.offsets.is_empty()
    }
}
