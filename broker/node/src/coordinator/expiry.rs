//! Expires unused groups to make space, and finds the groups whose offsets an entry has expired, for the log and for health.

use caudal_broker_log::Entry;
use caudal_broker_state::{GroupPlan, GroupReply, GroupRequest, GroupsContext};
use caudal_proto::name::GroupName;

use super::Coordinator;
use crate::event::Output;
use crate::limits::{EVICTIONS_NAMED_MAX, EVICTIONS_REPORTED_TICKS, SECOND_TICKS};

/// The unused groups that have recently lost their offsets to make space.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Evictions {
    pub count: u64,
    /// The names of the first ones.
    pub groups: Vec<GroupName>,
    /// The ticks since the last one.
    age: u64,
}

/// A group that an entry may expire, and the number of its offsets before that entry.
pub(super) type Candidate = (GroupName, usize);

impl Coordinator {
    /// Called with each tick of the leader. An explicit `offset_retention` is the only way in which offsets expire.
    pub(super) fn make_space(&mut self, context: &GroupsContext<'_>, tick: u64) {
        self.evictions.take_if(|evictions| {
            evictions.age += 1;
            evictions.age > EVICTIONS_REPORTED_TICKS
        });
        if self.budgets.offset_retention_ms.is_some() || !tick.is_multiple_of(SECOND_TICKS) {
            return;
        }

        let wanted =
            self.rejected.as_ref().map_or(0, |rejected| rejected.bytes).min(self.budgets.group_bytes / 2);
        for command in self.groups.evictions(context.now_ms, self.budgets.group_bytes, wanted) {
            self.gather_change(command, None, context.topics);
        }
    }

    pub(crate) fn evictions(&self) -> Option<Evictions> {
        self.evictions.clone()
    }

    /// Called before an entry is applied.
    pub(super) fn expiry_candidates(&self, entry: &Entry, context: &GroupsContext<'_>) -> Vec<Candidate> {
        let unused = self.rounds.unused_groups(entry);
        unused.map(|group| (group.clone(), self.offset_count(group, context))).collect()
    }

    /// Called after that entry is applied. A group that was used after its expiry was proposed has kept its offsets.
    pub(super) fn report_expiries(&mut self, candidates: Vec<Candidate>, context: &GroupsContext<'_>) {
        let retention_ms = self.budgets.offset_retention_ms;
        for (group, offsets) in candidates {
            if offsets > 0 && self.offset_count(&group, context) == 0 {
                if retention_ms.is_none() {
                    let evictions = self.evictions.get_or_insert_default();
                    evictions.count += 1;
                    evictions.age = 0;
                    evictions.groups.push(group.clone());
                    evictions.groups.truncate(EVICTIONS_NAMED_MAX);
                }
                self.expiries.push(Output::OffsetsExpired { group, offsets, retention_ms });
            }
        }
    }

    fn offset_count(&self, group: &GroupName, context: &GroupsContext<'_>) -> usize {
        let request = GroupRequest::Offsets { group: group.clone(), partitions: Vec::new() };
        match self.groups.plan(request, context) {
            GroupPlan::Answer(Ok(GroupReply::Offsets(offsets))) => offsets.len(),
            _ => 0,
        }
    }
}
