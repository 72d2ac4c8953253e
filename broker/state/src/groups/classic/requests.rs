//! Checks the requests of members of classic groups, and applies their commands.

use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::refusal::GroupRefusal;
use caudal_proto::name::GroupName;

use super::shared_out::shared_view;
use super::{Classic, Part, Phase, of_another_kind};
use crate::groups::apply::Changes;
use crate::groups::plan::check_lengths;
use crate::groups::request::{Assignment, ClassicPhase, ClassicRequest, ClassicView, GroupReply, Joining};
use crate::groups::{GroupCommand, GroupPlan, Groups, GroupsContext};
use crate::limits::{GROUP_CLASSIC_BYTES_MAX, GROUP_PROTOCOLS_MAX};

impl Groups {
    pub(in crate::groups) fn plan_classic(
        &self,
        request: ClassicRequest,
        context: &GroupsContext<'_>,
    ) -> Result<GroupPlan, GroupRefusal> {
        match request {
            ClassicRequest::Join { joining, reads } => {
                check_joining(&joining)?;
                if self.is_shared_out(&joining) {
                    return self.plan_shared_join(joining, reads, context);
                }
                self.check_joiner(&joining)?;
                let news = self.groups.get(&joining.group).is_none_or(|group| group.is_news(&joining));
                if news {
                    return Ok(GroupPlan::Propose(GroupCommand::ClassicJoin(Box::new(joining))));
                }
                self.tell_classic(&joining.group, &joining.member)
            }
            ClassicRequest::Sync { group, member, generation, assignments } => {
                let Some(classic) = self.classic(&group, &member, generation)? else {
                    return self.plan_shared_sync(group, member, generation, context);
                };
                let leads = classic.leader.as_ref() == Some(&member);
                if leads && classic.phase == Phase::Assigning {
                    check_assignments(&assignments)?;
                    let sync = GroupCommand::ClassicSync { group, member, generation, assignments };
                    return Ok(GroupPlan::Propose(sync));
                }
                self.tell_classic(&group, &member)
            }
            ClassicRequest::Beat { group, member, generation } => {
                self.classic(&group, &member, generation)?;
                self.tell_classic(&group, &member)
            }
            ClassicRequest::Look { group, member } => self.tell_classic(&group, &member),
        }
    }

    /// Errors: the sender is not a member, or not of the newest generation. Any client may join.
    pub(in crate::groups) fn check_classic_sender(
        &self,
        request: &ClassicRequest,
    ) -> Result<(), GroupRefusal> {
        match request {
            ClassicRequest::Join { joining, reads: Some(reads) }
                if !reads.owned.is_empty() && self.is_shared_out(joining) =>
            {
                self.classic(&joining.group, &joining.member, reads.generation).map(|_| ())
            }
            ClassicRequest::Join { .. } => Ok(()),
            ClassicRequest::Sync { group, member, generation, .. }
            | ClassicRequest::Beat { group, member, generation } => {
                self.classic(group, member, *generation).map(|_| ())
            }
            ClassicRequest::Look { group, member } => {
                self.group_of(group, member).and_then(|known| known.member(group, member)).map(|_| ())
            }
        }
    }

    pub(in crate::groups) fn tell_classic(
        &self,
        group: &GroupName,
        member: &str,
    ) -> Result<GroupPlan, GroupRefusal> {
        let view = self.classic_view(group, member)?;
        Ok(GroupPlan::Answer(Ok(GroupReply::Classic(Box::new(view)))))
    }

    /// The view of a member of a classic group. Errors: there is no such member, or the group has another protocol.
    pub(in crate::groups) fn classic_view(
        &self,
        name: &GroupName,
        member: &str,
    ) -> Result<ClassicView, GroupRefusal> {
        let group = self.group_of(name, member)?;
        let known = group.member(name, member)?;
        if group.classic.is_none() && known.classic {
            return Ok(shared_view(member, known));
        }
        let (Some(classic), Some(part)) = (&group.classic, group.part(member)) else {
            return Err(of_another_kind(name));
        };
        let leads = classic.leader.as_deref() == Some(member);
        let of_protocol = |(id, _): (&Arc<str>, &Part)| {
            let instance = group.members.get(id).and_then(|member| member.instance.clone());
            (Arc::clone(id), instance, classic.metadata(id))
        };
        let joined = !matches!(classic.phase, Phase::Joining(_));
        let all = classic.parts.iter().filter(|_| leads && joined);
        Ok(ClassicView {
            member: member.into(),
            epoch: known.epoch,
            generation: classic.generation,
            phase: match classic.phase {
                Phase::Joining(_) => ClassicPhase::Joining,
                Phase::Assigning => ClassicPhase::Assigning,
                Phase::Stable => ClassicPhase::Stable,
            },
            protocol_type: Arc::clone(&classic.protocol_type),
            protocol: Arc::clone(&classic.protocol),
            leader: classic.leader.clone(),
            members: all.map(of_protocol).collect(),
            assignment: part.assignment.clone(),
            protocols: part.protocols.clone(),
            partitions: None,
        })
    }

    /// The classic group, if the member knows its generation; `None` if the coordinator makes the assignment.
    fn classic(
        &self,
        name: &GroupName,
        member: &str,
        generation: i32,
    ) -> Result<Option<&Classic>, GroupRefusal> {
        let group = self.group_of(name, member)?;
        let known = group.member(name, member)?;
        let Some(classic) = &group.classic else {
            if !known.classic {
                return Err(of_another_kind(name));
            }
            return group.member_at(name, member, generation).map(|_| None);
        };
        let is_its_own = group.is_yet_to_join(member) && (known.since..=known.epoch).contains(&generation);
        if classic.generation != generation && !is_its_own {
            let (member, current) = (member.to_owned(), classic.generation);
            return Err(GroupRefusal::FencedEpoch { member, sent: generation, current });
        }
        Ok(Some(classic))
    }

    /// Errors: the sender is not a member of the newest generation, or the leader has not made the assignment yet.
    pub(in crate::groups) fn check_classic_committer(
        &self,
        name: &GroupName,
        member: &str,
        generation: i32,
    ) -> Result<(), GroupRefusal> {
        match self.classic(name, member, generation)?.map(|classic| classic.phase) {
            Some(Phase::Assigning) => Err(GroupRefusal::Rebalancing { group: name.to_string() }),
            Some(Phase::Joining(_) | Phase::Stable) | None => Ok(()),
        }
    }

    /// Errors: the group has other members, who make the assignment themselves.
    pub(in crate::groups) fn check_kind(&self, name: &GroupName, member: &str) -> Result<(), GroupRefusal> {
        let Some(group) = self.groups.get(name).filter(|group| group.classic.is_some()) else {
            return Ok(());
        };
        if group.members.keys().any(|id| **id != *member) { Err(of_another_kind(name)) } else { Ok(()) }
    }

    /// Errors: a limit is reached, or the member's protocols do not fit the group.
    fn check_joiner(&self, joining: &Joining) -> Result<(), GroupRefusal> {
        self.check_room(&joining.group, &joining.member, joining.instance.as_ref())?;
        self.check_bytes()?;
        self.groups.get(&joining.group).map_or(Ok(()), |group| group.check_joiner(joining))
    }

    pub(in crate::groups) fn join_classic(
        &mut self,
        joining: Joining,
        time_ms: i64,
        changes: &mut Changes,
    ) -> Result<(), GroupRefusal> {
        self.check_joiner(&joining)?;
        let group = self.group_or_new(&joining.group, time_ms);
        group.join_classic(joining.clone(), changes.entry(joining.group).or_default());
        Ok(())
    }

    pub(in crate::groups) fn sync_classic(
        &mut self,
        name: &GroupName,
        member: &Arc<str>,
        generation: i32,
        assignments: Vec<Assignment>,
        changes: &mut Changes,
    ) -> Result<(), GroupRefusal> {
        let Some(classic) = self.classic(name, member, generation)? else { return Ok(()) };
        if classic.leader.as_ref() != Some(member) || classic.phase != Phase::Assigning {
            return Ok(());
        }
        self.check_bytes()?;
        let Some(classic) = self.groups.get_mut(name).and_then(|group| group.classic.as_mut()) else {
            return Ok(());
        };
        for (member, assignment) in assignments {
            if let Some(part) = classic.parts.get_mut(&member) {
                part.assignment = assignment;
            }
        }
        classic.phase = Phase::Stable;
        changes.entry(name.clone()).or_default().told.extend(classic.parts.keys().cloned());
        Ok(())
    }
}

fn check_joining(joining: &Joining) -> Result<(), GroupRefusal> {
    check_lengths(&[
        ("member", Some(&joining.member)),
        ("instance", joining.instance.as_ref()),
        ("client", Some(&joining.client)),
        ("host", Some(&joining.host)),
    ])?;
    let invalid = |field, why: &str| Err(GroupRefusal::Invalid { field, why: why.to_owned() });
    if joining.protocol_type.is_empty() || joining.protocols.is_empty() {
        return invalid("protocols", "a protocol type and at least one protocol are required");
    }
    if joining.protocols.len() > GROUP_PROTOCOLS_MAX {
        let (what, limit) = ("the number of a member's protocols", GROUP_PROTOCOLS_MAX as u64);
        return Err(GroupRefusal::Full { what, limit });
    }
    let size = |(name, metadata): &(Arc<str>, Bytes)| name.len() + metadata.len();
    let bytes: usize = joining.protocols.iter().map(size).sum::<usize>() + joining.protocol_type.len();
    check_size("what a member says of its protocols, in bytes,", bytes)
}

fn check_assignments(assignments: &[Assignment]) -> Result<(), GroupRefusal> {
    let largest = assignments.iter().map(|(_, assignment)| assignment.len()).max().unwrap_or(0);
    check_size("one member's assignment, in bytes,", largest)
}

fn check_size(what: &'static str, bytes: usize) -> Result<(), GroupRefusal> {
    if bytes > GROUP_CLASSIC_BYTES_MAX {
        return Err(GroupRefusal::Full { what, limit: GROUP_CLASSIC_BYTES_MAX as u64 });
    }
    Ok(())
}
