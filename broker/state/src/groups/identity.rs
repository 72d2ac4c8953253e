//! The checks of Kafka's protocol on the sender of a request: whether it is a member, and whether an instance id is its own.
//!
//! A join command replaces the holder of its instance id unconditionally. So these checks are made when a request is planned, and
//! the coordinator does not plan a join while another one with the same instance id is unapplied.

use std::sync::Arc;

use caudal_broker_base::refusal::GroupRefusal;
use caudal_proto::name::GroupName;

use super::request::{Beat, ClassicRequest, Commit, GroupRequest, SubscriptionField};
use super::{GroupCommand, GroupPlan, Groups, GroupsContext};

impl GroupRequest {
    /// The same request, which is valid only if its sender holds the instance id; unchanged if there is none.
    #[must_use]
    pub fn with_instance(self, instance: Option<Arc<str>>) -> GroupRequest {
        match instance {
            Some(_) => GroupRequest::AsMember { instance, request: Box::new(self) },
            None => self,
        }
    }

    /// The request without the condition on its sender.
    pub fn inner(&self) -> &GroupRequest {
        match self {
            GroupRequest::AsMember { request, .. } => request,
            request => request,
        }
    }

    /// The instance id of a join whose outcome depends on the id's current holder.
    pub fn claimed_instance(&self) -> Option<(&GroupName, &Arc<str>)> {
        match (self, self.inner()) {
            (GroupRequest::KafkaBeat { beat, .. }, _) if beat.epoch == 0 => {
                Some((&beat.group, beat.instance.as_ref()?))
            }
            (GroupRequest::AsMember { .. }, GroupRequest::Classic(ClassicRequest::Join { joining, .. })) => {
                Some((&joining.group, joining.instance.as_ref()?))
            }
            _ => None,
        }
    }

    fn sender(&self) -> Option<(&GroupName, &Arc<str>)> {
        match self {
            GroupRequest::Leave { group, member, .. }
            | GroupRequest::Commit(Commit { group, member: Some((member, _)), .. }) => Some((group, member)),
            request => request.speaker(),
        }
    }
}

impl GroupCommand {
    /// The instance id that this command gives to a joining member.
    pub fn claimed_instance(&self) -> Option<(&GroupName, &Arc<str>)> {
        match self {
            GroupCommand::Beat(update) if update.epoch == 0 => {
                Some((&update.group, update.instance.as_ref()?))
            }
            GroupCommand::ClassicJoin(joining) => Some((&joining.group, joining.instance.as_ref()?)),
            _ => None,
        }
    }
}

impl Groups {
    pub(super) fn plan_as_member(
        &self,
        instance: Option<&Arc<str>>,
        request: GroupRequest,
        context: &GroupsContext<'_>,
    ) -> Result<GroupPlan, GroupRefusal> {
        let identity = self.check_identity(instance, &request);
        let joins = matches!(request, GroupRequest::Classic(ClassicRequest::Join { .. }));
        match self.plan(request, context) {
            // A client whose protocols do not fit gains nothing by joining again with a new id.
            GroupPlan::Answer(Err(refusal @ GroupRefusal::Inconsistent { .. })) if joins => Err(refusal),
            plan => identity.map(|()| plan),
        }
    }

    /// Errors: the sender is not a member, or does not hold the instance id.
    pub(super) fn check_identity(
        &self,
        instance: Option<&Arc<str>>,
        request: &GroupRequest,
    ) -> Result<(), GroupRefusal> {
        request.sender().map_or(Ok(()), |(group, member)| self.check_holder(group, member, instance))
    }

    fn check_holder(
        &self,
        name: &GroupName,
        member: &str,
        instance: Option<&Arc<str>>,
    ) -> Result<(), GroupRefusal> {
        let group = self.group_of(name, member)?;
        if instance.is_some_and(|instance| !group.instances.contains_key(instance)) {
            return Err(GroupRefusal::UnknownMember { group: name.to_string(), member: member.to_owned() });
        }
        group.check_instance(name, member, instance)?;
        group.member(name, member).map(drop)
    }

    pub(super) fn plan_kafka_beat(
        &self,
        mut beat: Beat,
        unchanged: Option<SubscriptionField>,
        context: &GroupsContext<'_>,
    ) -> Result<GroupPlan, GroupRefusal> {
        self.check_kafka_sender(&beat)?;
        let group = self.groups.get(&beat.group).filter(|_| beat.epoch != 0);
        let current = group.and_then(|group| group.subscription(group.members.get(&beat.member)?));
        match (unchanged, &mut beat.subscription, current) {
            (Some(SubscriptionField::Topics), Some(new), Some(current)) => {
                new.topics.clone_from(&current.topics)
            }
            (Some(SubscriptionField::Pattern), Some(new), Some(current)) => {
                new.pattern.clone_from(&current.pattern);
                new.reader = current.reader;
            }
            _ => {}
        }
        self.plan_beat(beat, false, context)
    }

    /// Errors: the sender is not a member at this epoch; or it joins with the instance id of a running member.
    pub(super) fn check_kafka_sender(&self, beat: &Beat) -> Result<(), GroupRefusal> {
        if beat.epoch != 0 {
            self.check_holder(&beat.group, &beat.member, beat.instance.as_ref())?;
            return self.sender(beat).map(drop);
        }
        // Static members of the classic protocol do not leave when they stop, so they can always be replaced.
        let group = self.groups.get(&beat.group).filter(|group| group.classic.is_none());
        let Some((group, instance)) = group.zip(beat.instance.as_ref()) else { return Ok(()) };
        match group.instances.get(instance).and_then(|holder| group.members.get(&holder.member)) {
            Some(holder) if !holder.away && !holder.classic => {
                group.check_instance(&beat.group, &beat.member, Some(instance))
            }
            _ => Ok(()),
        }
    }
}
