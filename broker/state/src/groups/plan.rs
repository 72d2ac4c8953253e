//! Checks requests, and turns them into commands or answers.

use std::sync::Arc;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::GroupRefusal;
use caudal_proto::name::GroupName;

use super::command::{GroupCommand, MemberUpdate};
use super::group::Group;
use super::membership::Member;
use super::request::{Beat, Commit, GroupReply, GroupRequest, NewOffset, Subscription};
use super::subscription::{Resolution, resolve};
use super::{GroupPlan, Groups, GroupsContext};
use crate::limits::{
    GROUP_METADATA_BYTES_MAX, GROUP_OFFSETS_PER_REQUEST_MAX, GROUP_PARTITIONS_MAX, GROUP_REBALANCE_MS,
    GROUP_SESSION_MS, GROUP_TEXT_BYTES_MAX,
};
use crate::transactions::TransactionRequest;

impl Groups {
    /// Checks a request against the applied state, and resolves everything that its command needs. A refusal changes nothing.
    /// `Watch` is answered with the member's current view; the caller waits as long as its epoch is the one in the request.
    pub fn plan(&self, request: GroupRequest, context: &GroupsContext<'_>) -> GroupPlan {
        let planned = match request {
            GroupRequest::Beat(beat) => self.plan_beat(beat, false, context),
            GroupRequest::KafkaBeat { beat, unchanged } => self.plan_kafka_beat(beat, unchanged, context),
            GroupRequest::AsMember { instance, request } => {
                self.plan_as_member(instance.as_ref(), *request, context)
            }
            GroupRequest::Watch { group, member, .. } => self.tell(&group, &member),
            GroupRequest::Leave { group, member, returns } => {
                let known = self.group_of(&group, &member).and_then(|known| known.member(&group, &member));
                known.map(|_| ()).map(|()| propose(GroupCommand::Leave { group, member, returns }))
            }
            GroupRequest::Commit(commit) => self.plan_commit(commit),
            GroupRequest::Offsets { group, partitions } => {
                Ok(answer(GroupReply::Offsets(self.committed(&group, &partitions))))
            }
            GroupRequest::Seek { group, offsets, validate_only } => {
                self.plan_seek(group, offsets, validate_only)
            }
            GroupRequest::Import { group, offsets } if !offsets.is_empty() => {
                check_offsets(&offsets).map(|()| propose(GroupCommand::Import { group, offsets }))
            }
            GroupRequest::Import { .. } => Ok(answer(GroupReply::Committed(Vec::new()))),
            GroupRequest::Delete { group, validate_only } => self.check_deletion(&group).map(|known| {
                if validate_only {
                    return answer(GroupReply::Offsets(known.committed(&[])));
                }
                propose(GroupCommand::Delete { group })
            }),
            GroupRequest::DeleteOffsets { group, partitions, validate_only } => {
                self.check_deleted_offsets(&group, &partitions).map(|known| {
                    if validate_only || partitions.is_empty() {
                        return answer(GroupReply::Offsets(known.committed_of(&partitions)));
                    }
                    propose(GroupCommand::DeleteOffsets { group, partitions })
                })
            }
            GroupRequest::Classic(request) => self.plan_classic(request, context),
            GroupRequest::Convert(conversion) => self.plan_conversion(conversion, context),
            GroupRequest::Transaction(TransactionRequest::StableOffsets { group, partitions }) => {
                Ok(answer(GroupReply::Transaction(self.stable_offsets(&group, &partitions))))
            }
            GroupRequest::Transaction(_) => Ok(answer(GroupReply::Done)),
            GroupRequest::Queue(request) => self.query_queue(&request).map(answer),
            GroupRequest::List => Ok(answer(GroupReply::Groups(self.list()))),
            GroupRequest::Describe(group) => {
                self.describe(&group).map(|told| answer(GroupReply::Group(Box::new(told))))
            }
        };
        planned.unwrap_or_else(|refusal| GroupPlan::Answer(Err(refusal)))
    }

    /// Whether the client of a request is not a member, or not at this epoch, according to the applied state.
    pub fn is_of_stranger(&self, request: &GroupRequest) -> bool {
        let known = match request {
            GroupRequest::Beat(beat) if beat.epoch != 0 => self.sender(beat).map(|_| ()),
            GroupRequest::KafkaBeat { beat, .. } => self.check_kafka_sender(beat),
            GroupRequest::AsMember { instance, request } => {
                return self.check_identity(instance.as_ref(), request).is_err()
                    || self.is_of_stranger(request);
            }
            GroupRequest::Commit(commit) => self.check_committer(commit),
            GroupRequest::Leave { group, member, .. } => {
                self.group_of(group, member).and_then(|known| known.member(group, member)).map(|_| ())
            }
            GroupRequest::Classic(request) => self.check_classic_sender(request),
            _ => Ok(()),
        };
        known.is_err_and(|refusal| refusal.ends_membership())
    }

    /// The member that sent a heartbeat, and its group.
    pub(super) fn sender(&self, beat: &Beat) -> Result<(&Group, &Member), GroupRefusal> {
        let known = self.group_of(&beat.group, &beat.member)?;
        known.check_instance(&beat.group, &beat.member, beat.instance.as_ref())?;
        Ok((known, known.member_at(&beat.group, &beat.member, beat.epoch)?))
    }

    /// `classic`: the request of a classic member, converted to a heartbeat.
    pub(super) fn plan_beat(
        &self,
        beat: Beat,
        classic: bool,
        context: &GroupsContext<'_>,
    ) -> Result<GroupPlan, GroupRefusal> {
        check_texts(&beat)?;
        check_times(&beat)?;
        let group = self.groups.get(&beat.group);
        let mut released = Vec::new();
        if beat.epoch == 0 {
            self.check_kind(&beat.group, &beat.member)?;
            self.check_room(&beat.group, &beat.member, beat.instance.as_ref())?;
        } else {
            let (known, member) = self.sender(&beat)?;
            released = member.lets_go(beat.epoch, beat.owned.as_deref());
            let wants = beat.subscription.as_ref();
            let wants_more =
                wants.is_some_and(|wants| known.subscription(member).map(|known| &**known) != Some(wants));
            if released.is_empty() && !wants_more && !member.learns(&beat) {
                return match classic {
                    true => self.tell_classic(&beat.group, &beat.member),
                    false => self.tell(&beat.group, &beat.member),
                };
            }
        }
        let subscription = beat.subscription.map(Arc::new);
        let resolution = match &subscription {
            Some(subscription) => resolution(group, subscription, context)?,
            None => None,
        };
        Ok(propose(GroupCommand::Beat(Box::new(MemberUpdate {
            group: beat.group,
            member: beat.member,
            epoch: beat.epoch,
            instance: beat.instance,
            rack: beat.rack,
            client: beat.client,
            host: beat.host,
            subscription,
            resolution,
            assignor: beat.assignor,
            released,
            session_timeout_ms: beat.session_timeout_ms,
            rebalance_timeout_ms: beat.rebalance_timeout_ms,
            classic,
        }))))
    }

    fn tell(&self, group: &GroupName, member: &str) -> Result<GroupPlan, GroupRefusal> {
        self.view(group, member).map(|view| answer(GroupReply::Member(view)))
    }

    /// Checks the number and the size of offsets. Errors: a limit is exceeded.
    pub fn check_new_offsets(&self, offsets: &[NewOffset]) -> Result<(), GroupRefusal> {
        check_offsets(offsets)
    }

    fn plan_commit(&self, commit: Commit) -> Result<GroupPlan, GroupRefusal> {
        check_offsets(&commit.offsets)?;
        self.check_committer(&commit)?;
        if commit.offsets.is_empty() {
            return Ok(answer(GroupReply::Committed(Vec::new())));
        }
        Ok(propose(GroupCommand::Commit(commit)))
    }

    fn plan_seek(
        &self,
        group: GroupName,
        offsets: Vec<NewOffset>,
        validate_only: bool,
    ) -> Result<GroupPlan, GroupRefusal> {
        check_offsets(&offsets)?;
        if let Some(new) = offsets.iter().find(|new| new.offset.0 < 0) {
            return Err(negative(new));
        }
        if let Some(known) = self.groups.get(&group) {
            known.check_empty(&group)?;
        }
        if validate_only || offsets.is_empty() {
            return Ok(answer(GroupReply::Committed(Vec::new())));
        }
        Ok(propose(GroupCommand::Seek { group, offsets }))
    }
}

fn answer(reply: GroupReply) -> GroupPlan {
    GroupPlan::Answer(Ok(reply))
}

fn propose(command: GroupCommand) -> GroupPlan {
    GroupPlan::Propose(command)
}

/// The topics of the subscription; `None` if the group knows it already, and keeps it up to date.
fn resolution(
    group: Option<&Group>,
    subscription: &Arc<Subscription>,
    context: &GroupsContext<'_>,
) -> Result<Option<Resolution>, GroupRefusal> {
    if group.is_some_and(|group| group.number_of(subscription).is_some()) {
        return Ok(None);
    }
    resolve(std::slice::from_ref(subscription), context.topics).map(Some)
}

fn check_texts(beat: &Beat) -> Result<(), GroupRefusal> {
    if beat.member.is_empty() {
        return Err(GroupRefusal::Invalid { field: "member", why: "a member id is required".to_owned() });
    }
    check_lengths(&[
        ("member", Some(&beat.member)),
        ("instance", beat.instance.as_ref()),
        ("rack", beat.rack.as_ref()),
        ("client", Some(&beat.client)),
        ("host", Some(&beat.host)),
    ])?;
    let owned = beat.owned.as_ref().map_or(0, Vec::len);
    if owned > GROUP_PARTITIONS_MAX {
        let why = format!("{owned} partitions exceed the limit of {GROUP_PARTITIONS_MAX} per group");
        return Err(GroupRefusal::Invalid { field: "owned", why });
    }
    Ok(())
}

/// Errors: a string that describes a member is too long.
pub(super) fn check_lengths(texts: &[(&'static str, Option<&Arc<str>>)]) -> Result<(), GroupRefusal> {
    for &(field, text) in texts {
        let bytes = text.map_or(0, |text| text.len());
        if bytes > GROUP_TEXT_BYTES_MAX {
            let why = format!("{bytes} bytes exceed the limit of {GROUP_TEXT_BYTES_MAX}");
            return Err(GroupRefusal::Invalid { field, why });
        }
    }
    Ok(())
}

fn check_times(beat: &Beat) -> Result<(), GroupRefusal> {
    let times = [
        ("session timeout", beat.session_timeout_ms, GROUP_SESSION_MS),
        ("rebalance timeout", beat.rebalance_timeout_ms, GROUP_REBALANCE_MS),
    ];
    for (field, time, allowed) in times {
        if let Some(ms) = time.filter(|ms| !allowed.contains(ms)) {
            let why = format!("{ms} ms is out of range: expected {} to {}", allowed.start(), allowed.end());
            return Err(GroupRefusal::Invalid { field, why });
        }
    }
    Ok(())
}

fn negative(new: &NewOffset) -> GroupRefusal {
    let why = format!("offset {} of partition {}: neither may be negative", new.offset, new.partition);
    GroupRefusal::Invalid { field: "offset", why }
}

fn check_offsets(offsets: &[NewOffset]) -> Result<(), GroupRefusal> {
    if offsets.len() > GROUP_OFFSETS_PER_REQUEST_MAX {
        let (what, limit) = ("the number of offsets in one request", GROUP_OFFSETS_PER_REQUEST_MAX as u64);
        return Err(GroupRefusal::Full { what, limit });
    }
    for new in offsets {
        let at: PartitionId = new.partition;
        if at.partition < 0 {
            return Err(negative(new));
        }
        if new.metadata.len() > GROUP_METADATA_BYTES_MAX {
            let bytes = new.metadata.len();
            let why =
                format!("{bytes} bytes for partition {at} exceed the limit of {GROUP_METADATA_BYTES_MAX}");
            return Err(GroupRefusal::Invalid { field: "metadata", why });
        }
    }
    Ok(())
}
