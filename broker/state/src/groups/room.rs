//! Limits for members, partitions, groups and bytes.

use std::sync::Arc;

use caudal_broker_base::refusal::GroupRefusal;
use caudal_proto::name::GroupName;

use super::Groups;
use super::group::Group;
use super::subscription::{Resolution, check_partitions};
use crate::limits::{GROUP_MEMBERS_MAX, GROUP_PATTERNS_MAX, GROUPS_MAX};

impl Groups {
    /// Errors: this member, its group or their bytes would exceed a limit. An empty `member` stands for a group without
    /// members.
    pub(super) fn check_room(
        &self,
        group: &GroupName,
        member: &str,
        instance: Option<&Arc<str>>,
    ) -> Result<(), GroupRefusal> {
        let full = |what, limit: usize| Err(GroupRefusal::Full { what, limit: limit as u64 });
        match self.groups.get(group) {
            Some(known) if known.members.contains_key(member) => return Ok(()),
            Some(known) if instance.is_some_and(|name| known.instances.contains_key(name)) => return Ok(()),
            Some(known) if known.members.len() >= GROUP_MEMBERS_MAX => {
                return full("the number of the group's members", GROUP_MEMBERS_MAX);
            }
            None if self.groups.len() >= GROUPS_MAX => {
                return full("the number of groups of this coordinator", GROUPS_MAX);
            }
            _ => {}
        }
        self.check_bytes()
    }

    /// Errors: with these subscriptions the group would have too many partitions, patterns or bytes.
    pub(super) fn check_resolution(
        &self,
        group: &GroupName,
        resolution: &Resolution,
    ) -> Result<(), GroupRefusal> {
        self.check_bytes()?;
        let Some(known) = self.groups.get(group) else { return Ok(()) };
        check_partitions(known.partitions_with(resolution))?;
        let patterns = known.subscriptions.values().filter(|wanted| wanted.subscription.pattern.is_some());
        let new = resolution.subscriptions.iter().any(|(subscription, _)| subscription.pattern.is_some());
        if new && patterns.count() >= GROUP_PATTERNS_MAX {
            let (what, limit) = ("the number of the group's patterns", GROUP_PATTERNS_MAX as u64);
            return Err(GroupRefusal::Full { what, limit });
        }
        Ok(())
    }

    pub(super) fn check_bytes(&self) -> Result<(), GroupRefusal> {
        if self.bytes >= self.capacity() { Err(full_of_bytes(self.capacity())) } else { Ok(()) }
    }

    /// The group; it is created if it does not exist.
    pub(super) fn group_or_new(&mut self, name: &GroupName, time_ms: i64) -> &mut Group {
        let (past_epoch, bytes) = (self.past_epoch, &mut self.bytes);
        self.groups.entry(name.clone()).or_insert_with(|| {
            let group = Group::new(past_epoch, time_ms);
            *bytes += group.bytes;
            group
        })
    }
}

pub(super) fn full_of_bytes(limit: u64) -> GroupRefusal {
    let what = "what this coordinator keeps of its groups, in bytes,";
    GroupRefusal::Full { what, limit }
}
