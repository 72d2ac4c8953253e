//! Finds the coordinator of a group: the broker that leads the partition which holds the group.

use caudal_broker_base::ids::{NodeId, PartitionId};
use caudal_broker_base::refusal::{GroupRefusal, Refusal};
use caudal_broker_runtime::views::Views;
use caudal_broker_state::{GroupDescription, GroupReply, GroupRequest, GroupSummary, classic_consumers};
use caudal_proto::name::GroupName;

use crate::RequestContext;
use crate::errors::{mismatched_reply, shown};
use crate::topics::coordinators::partitions;
use crate::topics::locate;

/// Checks a group's name.
///
/// # Errors
/// The name is not valid.
pub fn group(name: &str) -> Result<GroupName, Refusal> {
    GroupName::new(name).map_err(|error| {
        let group = shown(name);
        GroupRefusal::InvalidName { group, why: error.to_string() }.into()
    })
}

/// The partition that holds a group. The number of such partitions never changes, so neither does this one.
///
/// # Errors
/// `LeaderNotReady`: this broker does not know these partitions yet.
pub(crate) fn home(views: &Views, group: &GroupName) -> Result<PartitionId, Refusal> {
    views.catalog().coordinator_partition(group.as_str()).ok_or(Refusal::LeaderNotReady)
}

impl RequestContext {
    /// Sends a request to the coordinator of a group, if this broker is it.
    ///
    /// # Errors
    /// A missing right, or what the coordinator refuses. If another broker coordinates the group, the refusal names it.
    pub(crate) async fn coordinate(
        &self,
        group: &GroupName,
        request: GroupRequest,
    ) -> Result<GroupReply, Refusal> {
        let (allowed, home) = (self.on_group(group.as_str())?, home(&self.views, group)?);
        let reads_offsets = matches!(request, GroupRequest::Offsets { .. });
        let reply = match change(&request) {
            Some(change) => {
                let change = [format!("{change} group {:?}", group.as_str())];
                Box::pin(self.audited(|context| async move {
                    Ok((change, context.shards.with(allowed).group(home, request).await?))
                }))
                .await
            }
            None => self.shards.with(allowed).group(home, request).await,
        };
        let mut reply = reply.map_err(|refusal| locate::addressed(&self.views, refusal))?;
        if reads_offsets && let GroupReply::Offsets(offsets) = &mut reply {
            offsets.retain(|(id, _)| self.shows_topic_id(id.topic));
        }
        Ok(reply)
    }
}

/// What an administrator's request does to its group, for the audit trail.
fn change(request: &GroupRequest) -> Option<&'static str> {
    match request {
        GroupRequest::Seek { validate_only: false, .. } => Some("moved the offsets of"),
        GroupRequest::Delete { validate_only: false, .. } => Some("deleted"),
        GroupRequest::DeleteOffsets { validate_only: false, .. } => Some("deleted offsets of"),
        _ => None,
    }
}

/// The groups of a partition that the caller may see.
///
/// # Errors
/// This broker does not lead it, or not yet.
pub(crate) async fn list(context: &RequestContext, home: PartitionId) -> Result<Vec<GroupSummary>, Refusal> {
    let listed =
        context.shards.list_groups(home).await.map_err(|refusal| locate::addressed(&context.views, refusal));
    let GroupReply::Groups(mut groups) = listed? else { return Err(mismatched_reply()) };
    groups.retain(|summary| context.shows_group(summary.group.as_str()));
    Ok(groups)
}

/// A group as its coordinator knows it, without the topics that the caller may not see.
///
/// # Errors
/// No group has this name, or another broker coordinates it.
pub(crate) async fn describe(
    context: &RequestContext,
    group: &GroupName,
) -> Result<GroupDescription, Refusal> {
    Ok(describe_shown(context, group).await?.0)
}

/// As [`describe`], and whether it has left out a topic.
pub(super) async fn describe_shown(
    context: &RequestContext,
    group: &GroupName,
) -> Result<(GroupDescription, bool), Refusal> {
    let GroupReply::Group(mut group) =
        context.coordinate(group, GroupRequest::Describe(group.clone())).await?
    else {
        return Err(mismatched_reply());
    };
    classic_consumers::decode_members(&context.views.catalog(), &mut group);

    let mut omits_topics = false;
    let mut is_shown = |id: &PartitionId| {
        let is_shown = context.shows_topic_id(id.topic);
        omits_topics |= !is_shown;
        is_shown
    };
    group.offsets.retain(|(id, _)| is_shown(id));
    group.unassigned.retain(&mut is_shown);
    for member in &mut group.members {
        if !member.subscription.topics.iter().all(|topic| context.shows_topic(topic)) {
            // The bytes of a classic member name its topics too.
            (member.metadata, member.assignment) = Default::default();
        }
        member.subscription.topics.retain(|topic| context.shows_topic(topic));
        member.assigned.retain(&mut is_shown);
        member.releasing.retain(&mut is_shown);
    }
    Ok((*group, omits_topics))
}

impl RequestContext {
    /// The broker that coordinates a group; `None` during an election.
    ///
    /// # Errors
    /// The caller lacks the permission, or the name is invalid.
    pub fn coordinator(&self, name: &str) -> Result<Option<NodeId>, Refusal> {
        self.on_group(name)?;
        Ok(self.views.leader(home(&self.views, &group(name)?)?).0)
    }

    /// The groups that this broker coordinates and the caller may see, and why some of them may be missing.
    pub async fn local_groups(&self) -> (Vec<GroupSummary>, Option<Refusal>) {
        let (mut groups, mut error) = (Vec::new(), None);
        for home in partitions(&self.views) {
            if self.views.leader(home).0 != self.views.node() {
                continue;
            }
            match list(self, home).await {
                Ok(some) => groups.extend(some),
                // Another broker coordinates these, and lists them.
                Err(Refusal::Group(GroupRefusal::NotCoordinator { .. })) => {}
                Err(refusal) => error = Some(refusal),
            }
        }
        (groups, error)
    }

    /// A group as its coordinator knows it, without its lag and without the topics that the caller may not see.
    ///
    /// # Errors
    /// No group has this name, or another broker coordinates it.
    pub async fn group_description(&self, group: &GroupName) -> Result<GroupDescription, Refusal> {
        // A large group takes milliseconds: the shard serves others in between.
        let _turn = self.describing.take(self.caller.address).await;
        describe(self, group).await
    }
}
