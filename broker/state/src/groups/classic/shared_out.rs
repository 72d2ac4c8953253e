//! Members of the classic protocol in a group whose coordinator makes the assignment. Their requests are handled as heartbeats,
//! and their generation is the epoch of their view.
//!
//! Most of them release all partitions before they join. Partitions that they will not get back become free when they ask for
//! their assignment, and not before. Only then it is certain that their last join was this one, and not an older request that
//! arrived late.

use std::sync::Arc;

use caudal_broker_base::refusal::GroupRefusal;
use caudal_proto::name::GroupName;

use super::{CONSUMER, of_another_kind};
use crate::groups::membership::Member;
use crate::groups::request::{
    Beat, ClassicPhase, ClassicRequest, ClassicView, ConsumerMetadata, GroupRequest, Joining,
};
use crate::groups::{GroupCommand, GroupPlan, Groups, GroupsContext};
use crate::limits::{GROUP_REBALANCE_MS, GROUP_SESSION_MS};

impl GroupCommand {
    /// The member that this command lets join for an assignment by the coordinator.
    pub fn joining_consumer(&self) -> Option<(&GroupName, &Arc<str>)> {
        match self {
            GroupCommand::Beat(update) if update.epoch == 0 => Some((&update.group, &update.member)),
            _ => None,
        }
    }
}

impl Groups {
    /// The group that the request joins, if its members would make the assignment themselves.
    ///
    /// Such a request must not be planned while the group has an unapplied [`GroupCommand::joining_consumer`]. An empty classic
    /// group changes its protocol only at the end of a round, so it would accept both and assign each partition twice.
    pub fn joined_classic_group<'a>(&self, request: &'a GroupRequest) -> Option<&'a GroupName> {
        let GroupRequest::Classic(ClassicRequest::Join { joining, .. }) = request.inner() else {
            return None;
        };
        (!self.is_shared_out(joining)).then_some(&joining.group)
    }

    /// Whether the coordinator makes the assignment in the group that a member joins.
    pub(super) fn is_shared_out(&self, joining: &Joining) -> bool {
        let Some(group) = self.groups.get(&joining.group).filter(|group| group.classic.is_none()) else {
            return false;
        };
        let before = group.predecessor(joining);
        group.members.iter().any(|(id, member)| member.classic || Some(id) != before.as_ref())
    }

    pub(super) fn plan_shared_join(
        &self,
        joining: Joining,
        reads: Option<ConsumerMetadata>,
        context: &GroupsContext<'_>,
    ) -> Result<GroupPlan, GroupRefusal> {
        let Some(ConsumerMetadata { subscription, rack, owned, generation }) = reads else {
            return Err(of_another_kind(&joining.group));
        };
        let (session, rebalance) = (GROUP_SESSION_MS, GROUP_REBALANCE_MS);
        let beat = Beat {
            group: joining.group,
            member: joining.member,
            // A member without partitions begins a new membership: its older messages do not count.
            epoch: if owned.is_empty() { 0 } else { generation },
            instance: joining.instance,
            rack,
            client: joining.client,
            host: joining.host,
            subscription: Some(subscription),
            assignor: None,
            owned: Some(owned),
            session_timeout_ms: Some(joining.session_timeout_ms.clamp(*session.start(), *session.end())),
            rebalance_timeout_ms: Some(
                joining.rebalance_timeout_ms.clamp(*rebalance.start(), *rebalance.end()),
            ),
            polled_ms_ago: None,
        };
        self.plan_beat(beat, true, context)
    }

    /// Answers a member that has joined at this epoch and asks for its assignment.
    pub(super) fn plan_shared_sync(
        &self,
        group: GroupName,
        member: Arc<str>,
        epoch: i32,
        context: &GroupsContext<'_>,
    ) -> Result<GroupPlan, GroupRefusal> {
        let known = self.group_of(&group, &member)?.member_at(&group, &member, epoch)?;
        let (client, host) = (Arc::clone(&known.client), Arc::clone(&known.host));
        let beat = Beat {
            group,
            member,
            epoch,
            instance: None,
            rack: None,
            client,
            host,
            subscription: None,
            assignor: None,
            owned: None,
            session_timeout_ms: None,
            rebalance_timeout_ms: None,
            polled_ms_ago: None,
        };
        self.plan_beat(beat, true, context)
    }
}

/// The view of such a member.
pub(super) fn shared_view(id: &str, member: &Member) -> ClassicView {
    ClassicView {
        member: id.into(),
        epoch: member.epoch,
        generation: member.epoch,
        phase: match member.releasing().next() {
            Some(_) => ClassicPhase::Joining,
            None => ClassicPhase::Stable,
        },
        protocol_type: CONSUMER.into(),
        protocol: Arc::default(),
        leader: None,
        members: Vec::new(),
        assignment: bytes::Bytes::new(),
        protocols: Vec::new(),
        partitions: Some(member.assigned().collect()),
    }
}
