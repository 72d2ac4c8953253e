//! What a leader needs to keep a reserve for existing groups: new work stops at the budget, and all work at the capacity.

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::usage::{SharedBudget, Usage};

use super::Groups;
use super::command::GroupCommand;
use super::group::{EMPTY_GROUP_BYTES, Group};
use super::offsets::bytes;
use super::request::NewOffset;
use crate::limits::{
    GROUP_EVICTION_PERCENT, GROUP_IDLE_MS, GROUP_SMALL_METADATA_BYTES, GROUPS_BYTES_MAX, GROUPS_MAX,
};
use crate::transactions::TransactionCommand;

const BYTES: SharedBudget = SharedBudget {
    name: "group_bytes",
    unit: "bytes for the groups of a coordinator",
    advice: "near the limit, groups that were unused for a week lose their offsets, and at the limit, new groups are \
             rejected; delete unused groups, set offset_retention, or raise max_group_bytes",
};

const COUNT: SharedBudget = SharedBudget {
    name: "groups",
    unit: "groups of a coordinator",
    advice: "near the limit, groups that were unused for a week lose their offsets, and at the limit, new groups are \
             rejected; delete unused groups, or set offset_retention",
};

impl Groups {
    /// The size at which replicas reject all growth.
    pub(super) fn capacity(&self) -> u64 {
        self.raised_capacity.max(GROUPS_BYTES_MAX)
    }

    pub fn used_bytes(&self) -> u64 {
        self.bytes + self.pending.bytes
    }

    pub fn group_usage(&self, budget: u64) -> [Usage; 2] {
        [BYTES.usage(self.used_bytes(), budget), COUNT.usage(self.groups.len() as u64, GROUPS_MAX as u64)]
    }

    /// The commands that expire unused groups, the oldest first, until `wanted` more bytes leave the budgets a margin.
    pub fn evictions(&self, now_ms: i64, budget: u64, wanted: u64) -> Vec<GroupCommand> {
        let allowed = |limit: u64| limit * GROUP_EVICTION_PERCENT / 100;
        let mut surplus_bytes = (self.used_bytes() + wanted).saturating_sub(allowed(budget));
        let mut surplus_groups = (self.groups.len() as u64).saturating_sub(allowed(GROUPS_MAX as u64));
        if surplus_bytes + surplus_groups == 0 {
            return Vec::new();
        }

        let mut unused = Vec::new();
        for (name, group) in &self.groups {
            let command = group.forgotten(name, now_ms, GROUP_IDLE_MS);
            unused.extend(
                command.filter(|_| self.pending.partitions(name).next().is_none()).map(|it| (group, it)),
            );
        }
        unused.sort_by_key(|(group, _)| group.idle_since_ms);

        let mut commands = Vec::new();
        for (group, command) in unused {
            if surplus_bytes + surplus_groups == 0 {
                break;
            }
            surplus_bytes = surplus_bytes.saturating_sub(group.count_bytes() + group.bytes_of_offsets());
            surplus_groups = surplus_groups.saturating_sub(1);
            commands.push(command);
        }
        commands
    }

    /// The command that makes space for `budget` and its reserve, long before it is needed. Most partitions never need it.
    pub fn capacity_due(&self, budget: u64) -> Option<GroupCommand> {
        let wanted = budget + budget / 2;
        let is_due = wanted > self.capacity() && self.used_bytes() >= self.capacity() / 4;
        is_due.then_some(GroupCommand::RaiseCapacity(wanted))
    }

    /// About how many bytes a command adds that may not use the reserve.
    pub fn new_work_bytes(&self, command: &GroupCommand) -> u64 {
        let (name, offsets): (_, &[NewOffset]) = match command {
            GroupCommand::Beat(update) => (&update.group, &[]),
            GroupCommand::ClassicJoin(joining) => (&joining.group, &[]),
            GroupCommand::Commit(commit) => (&commit.group, &commit.offsets),
            GroupCommand::Seek { group, offsets } | GroupCommand::Import { group, offsets } => {
                (group, offsets)
            }
            GroupCommand::Transaction(command) => match &**command {
                TransactionCommand::PendOffsets { offsets, .. } => {
                    (&offsets.commit.group, &offsets.commit.offsets)
                }
                _ => return 0,
            },
            _ => return 0,
        };
        match self.groups.get(name) {
            Some(group) => offsets.iter().map(|new| group.new_work_bytes(new)).sum(),
            None => EMPTY_GROUP_BYTES + offsets.iter().map(|new| bytes(&new.metadata)).sum::<u64>(),
        }
    }
}

impl Group {
    /// Large metadata is new work, and so is another topic in a group without members.
    fn new_work_bytes(&self, new: &NewOffset) -> u64 {
        let topic = new.partition.topic;
        let of_topic = PartitionId { topic, partition: 0 }..=PartitionId { topic, partition: i32::MAX };
        let is_running = !self.members.is_empty() || self.offsets.range(of_topic).next().is_some();
        if is_running && new.metadata.len() <= GROUP_SMALL_METADATA_BYTES {
            return 0;
        }
        let before = self.offsets.get(&new.partition).map_or(0, |old| bytes(&old.metadata));
        bytes(&new.metadata).saturating_sub(before)
    }
}
