//! Finds the groups whose offsets an entry has expired, so that the coordinator's broker can log them.

use caudal_broker_log::Entry;
use caudal_broker_state::{GroupPlan, GroupReply, GroupRequest, GroupsContext};
use caudal_proto::name::GroupName;

use super::Coordinator;
use crate::event::Output;

/// A group that an entry may expire, and the number of its offsets before that entry.
pub(super) type Candidate = (GroupName, usize);

impl Coordinator {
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
