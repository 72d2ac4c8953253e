//! Changes the protocol of a group that has members: the first member of the new protocol joins members of the classic one.

use caudal_broker_base::refusal::{GroupRefusal, Refusal};
use caudal_broker_state::classic_consumers::conversion;
use caudal_broker_state::{Beat, GroupKind, GroupReply, GroupRequest, MemberView, SubscriptionField};
use caudal_proto::name::GroupName;

use super::subscribing;
use crate::RequestContext;
use crate::errors::mismatched_reply;

/// How often a joining member is tried again while other members change the group.
const LOOKS_MAX: usize = 10;

impl RequestContext {
    /// Carries out a heartbeat. If the member joins a group of the classic protocol, the group changes to the new one first.
    ///
    /// # Errors
    /// What the coordinator refuses; or the members share out something other than partitions.
    pub async fn heartbeat(&self, beat: Beat) -> Result<MemberView, Refusal> {
        self.send_heartbeat(beat, GroupRequest::Beat).await
    }

    /// As [`RequestContext::heartbeat`], by Kafka's rules: one field of the subscription may be `unchanged`.
    ///
    /// # Errors
    /// Also `FencedInstance` for a join with the instance id of a running member.
    pub async fn kafka_heartbeat(
        &self,
        beat: Beat,
        unchanged: Option<SubscriptionField>,
    ) -> Result<MemberView, Refusal> {
        self.send_heartbeat(beat, move |beat| GroupRequest::KafkaBeat { beat, unchanged }).await
    }

    async fn send_heartbeat(
        &self,
        mut beat: Beat,
        request: impl Fn(Beat) -> GroupRequest,
    ) -> Result<MemberView, Refusal> {
        if let Some(subscription) = &mut beat.subscription {
            subscribing::authorize(self, subscription)?;
        }
        let group = beat.group.clone();
        let joins = (beat.epoch == 0).then(|| beat.clone());
        let mut told = self.coordinate(&group, request(beat)).await;
        for _ in 0..LOOKS_MAX {
            let (Some(joins), Err(Refusal::Group(GroupRefusal::Inconsistent { .. }))) = (&joins, &told)
            else {
                break;
            };
            convert(self, &group).await?;
            told = self.coordinate(&group, request(joins.clone())).await;
        }
        match told? {
            GroupReply::Member(view) => Ok(view),
            _ => Err(mismatched_reply()),
        }
    }
}

async fn convert(context: &RequestContext, group: &GroupName) -> Result<(), Refusal> {
    if !context.views.topics_are_known() {
        // What a member has of a topic that is not known yet would be free for others.
        return Err(Refusal::LeaderNotReady);
    }
    let _turn = context.describing.take(context.caller.address).await;
    let told = match context.coordinate(group, GroupRequest::Describe(group.clone())).await {
        Ok(GroupReply::Group(told)) => told,
        Ok(_) => return Err(mismatched_reply()),
        // Its last member has left in the meantime.
        Err(Refusal::Group(GroupRefusal::Unknown { .. })) => return Ok(()),
        Err(refusal) => return Err(refusal),
    };
    if told.summary.kind == GroupKind::Classic {
        let conversion = conversion(&context.views.catalog(), *told)?;
        context.coordinate(group, GroupRequest::Convert(conversion)).await?;
    }
    Ok(())
}
