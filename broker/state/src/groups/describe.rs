//! Describes groups and their members.

use std::collections::BTreeSet;
use std::sync::Arc;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::GroupRefusal;
use caudal_proto::name::GroupName;

use super::Groups;
use super::classic::Phase;
use super::group::Group;
use super::membership::Member;
use super::request::{Assignor, GroupDescription, GroupSummary, MemberDescription, MemberView};
use crate::limits::GROUP_HEARTBEAT_MS_MAX;

/// What the coordinator's timers need to know of a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Membership {
    /// Its group.
    pub group: GroupName,
    /// The member.
    pub member: Arc<str>,
    /// The epoch at which this membership began. If it differs, the session begins anew.
    pub since: i32,
    /// How long it may be silent.
    pub session_timeout_ms: u32,
    /// The earliest epoch at which it was told to release partitions that it still has. In a classic group, the epoch since
    /// which the others wait for it. `None` if nothing waits for it.
    pub releasing_since: Option<i32>,
    /// How long that may take.
    pub rebalance_timeout_ms: u32,
    /// Whether it has left and will return: its session runs since then.
    pub away: bool,
}

impl Groups {
    /// The current assignment of a member. Errors: there is no such member, or another one has replaced it.
    pub fn view(&self, group: &GroupName, member: &str) -> Result<MemberView, GroupRefusal> {
        let known = self.group_of(group, member)?;
        Ok(known.view(member, known.member(group, member)?))
    }

    /// Every member of every group.
    pub fn members(&self) -> impl Iterator<Item = Membership> {
        let of_group = |(name, group): (&GroupName, &Group)| {
            let name = name.clone();
            let all = group.members.iter();
            all.map(|(id, member)| group.membership(name.clone(), id, member)).collect::<Vec<_>>()
        };
        self.groups.iter().flat_map(of_group)
    }

    /// One member; `None` if it has left.
    pub fn membership(&self, group: &GroupName, member: &str) -> Option<Membership> {
        let known = self.groups.get(group)?;
        let (id, member) = known.members.get_key_value(member)?;
        Some(known.membership(group.clone(), id, member))
    }

    pub(super) fn list(&self) -> Vec<GroupSummary> {
        self.groups.iter().map(|(name, group)| group.summary(name)).collect()
    }

    /// `silent_ms` and `polled_ms_ago` of the members are not known here.
    pub(super) fn describe(&self, name: &GroupName) -> Result<GroupDescription, GroupRefusal> {
        self.group(name).map(|group| group.describe(name))
    }
}

impl Group {
    fn membership(&self, group: GroupName, id: &Arc<str>, member: &Member) -> Membership {
        let waited_for = self.classic.as_ref().and_then(|classic| classic.waits_for(id));
        Membership {
            group,
            member: Arc::clone(id),
            since: member.since,
            session_timeout_ms: member.session_timeout_ms,
            releasing_since: member.releasing().map(|(_, released)| released).chain(waited_for).min(),
            rebalance_timeout_ms: member.rebalance_timeout_ms,
            away: member.away,
        }
    }

    fn view(&self, id: &str, member: &Member) -> MemberView {
        let committed = |partition: PartitionId| {
            (partition, self.offsets.get(&partition).filter(|offset| offset.is_position()).cloned())
        };
        MemberView {
            member: id.into(),
            epoch: member.epoch,
            heartbeat_ms: (member.session_timeout_ms / 3).min(GROUP_HEARTBEAT_MS_MAX),
            partitions: member.assigned().map(committed).collect(),
        }
    }

    fn summary(&self, name: &GroupName) -> GroupSummary {
        GroupSummary {
            group: name.clone(),
            kind: self.kind,
            state: self.state(),
            awaits_assignment: self.classic.as_ref().is_some_and(|classic| classic.phase == Phase::Assigning),
            protocol_type: self
                .classic
                .as_ref()
                .map(|classic| Arc::clone(&classic.protocol_type))
                .unwrap_or_default(),
            members: self.members.len(),
        }
    }

    fn describe(&self, name: &GroupName) -> GroupDescription {
        let describe = |(id, member): (&Arc<str>, &Member)| MemberDescription {
            member: Arc::clone(id),
            instance: member.instance.clone(),
            client: Arc::clone(&member.client),
            host: Arc::clone(&member.host),
            rack: member.rack.clone(),
            epoch: member.epoch,
            subscription: self.subscription(member).map(|known| (**known).clone()).unwrap_or_default(),
            assigned: member.assigned().collect(),
            releasing: member.releasing().map(|(partition, _)| partition).collect(),
            silent_ms: 0,
            polled_ms_ago: None,
            metadata: self.classic.as_ref().map(|classic| classic.metadata(id)).unwrap_or_default(),
            assignment: self.part(id).map(|part| part.assignment.clone()).unwrap_or_default(),
            classic: member.classic,
        };
        let held: BTreeSet<&PartitionId> =
            self.members.values().flat_map(|member| member.has.keys()).collect();
        let wanted = self.topics.iter().flat_map(|(topic, shape)| {
            (0..shape.partitions).map(|partition| PartitionId { topic: *topic, partition })
        });
        GroupDescription {
            summary: self.summary(name),
            epoch: self.epoch,
            assignor: match &self.classic {
                Some(classic) => classic.protocol.to_string(),
                None => assignor_name(self.assignor()).to_owned(),
            },
            members: self.members.iter().map(describe).collect(),
            offsets: self.committed(&[]).into_iter().filter(|(_, offset)| offset.is_position()).collect(),
            unassigned: wanted.filter(|partition| !held.contains(partition)).collect(),
        }
    }
}

fn assignor_name(assignor: Assignor) -> &'static str {
    match assignor {
        Assignor::Sticky => "sticky",
        Assignor::Uniform => "uniform",
        Assignor::Range => "range",
    }
}
