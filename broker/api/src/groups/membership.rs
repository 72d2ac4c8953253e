//! The calls of group members, apart from the heartbeat in `conversion.rs`. Each fails if the caller lacks its permission on the
//! group, or another broker coordinates it.

use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::{
    ClassicRequest, ClassicView, ConsumerMetadata, GroupReply, GroupRequest, MemberView, classic_consumers,
};
use caudal_proto::name::GroupName;

use crate::RequestContext;
use crate::errors::mismatched_reply;

/// A member, and its instance id if it is static.
type MemberId = (Arc<str>, Option<Arc<str>>);

impl RequestContext {
    /// Waits until a member's epoch differs from `epoch`, which may be never. Does not count as a heartbeat.
    pub async fn watch_member(
        &self,
        group: &GroupName,
        member: Arc<str>,
        epoch: i32,
    ) -> Result<MemberView, Refusal> {
        match self.coordinate(group, GroupRequest::Watch { group: group.clone(), member, epoch }).await? {
            GroupReply::Member(view) => Ok(view),
            _ => Err(mismatched_reply()),
        }
    }

    /// The same for a member of the classic protocol, which then asks for its state again.
    pub async fn watch_classic_member(
        &self,
        group: &GroupName,
        member: Arc<str>,
        epoch: i32,
    ) -> Result<(), Refusal> {
        self.coordinate(group, GroupRequest::Watch { group: group.clone(), member, epoch }).await.map(drop)
    }

    /// Removes a member. A static one that `returns` keeps its partitions until its session expires.
    pub async fn leave_group(
        &self,
        group: &GroupName,
        member: Arc<str>,
        returns: bool,
    ) -> Result<(), Refusal> {
        self.leave_group_as(group, member, None, returns).await
    }

    /// As [`RequestContext::leave_group`]. If there is an instance id, the member must hold it.
    pub async fn leave_group_as(
        &self,
        group: &GroupName,
        member: Arc<str>,
        instance: Option<Arc<str>>,
        returns: bool,
    ) -> Result<(), Refusal> {
        let request = GroupRequest::Leave { group: group.clone(), member, returns };
        self.coordinate(group, request.with_instance(instance)).await.map(drop)
    }

    /// Carries out a request of the classic protocol, which must name the same group.
    pub async fn classic_request(
        &self,
        group: &GroupName,
        request: ClassicRequest,
    ) -> Result<ClassicView, Refusal> {
        self.classic_view(group, GroupRequest::Classic(request)).await
    }

    /// As [`RequestContext::classic_request`], if the sender is a member already, and holds the instance id if there is one.
    pub async fn member_request(
        &self,
        group: &GroupName,
        instance: Option<Arc<str>>,
        request: ClassicRequest,
    ) -> Result<ClassicView, Refusal> {
        let request = Box::new(GroupRequest::Classic(request));
        self.classic_view(group, GroupRequest::AsMember { instance, request }).await
    }

    async fn classic_view(&self, group: &GroupName, request: GroupRequest) -> Result<ClassicView, Refusal> {
        match self.coordinate(group, request).await? {
            GroupReply::Classic(view) => Ok(*view),
            _ => Err(mismatched_reply()),
        }
    }

    pub async fn member_ids(&self, group: &GroupName) -> Result<Vec<MemberId>, Refusal> {
        let _turn = self.describing.take(self.caller.address).await;
        match self.coordinate(group, GroupRequest::Describe(group.clone())).await? {
            GroupReply::Group(group) => {
                Ok(group.members.into_iter().map(|member| (member.member, member.instance)).collect())
            }
            _ => Err(mismatched_reply()),
        }
    }

    /// Decodes the metadata of a classic consumer; `None` if these bytes are something else.
    pub fn consumer_metadata(&self, metadata: Bytes) -> Option<ConsumerMetadata> {
        classic_consumers::consumer_metadata(&self.views.catalog(), metadata)
    }
}
