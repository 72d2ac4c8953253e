//! `FetchOffsets` and `DeleteOffsets`: read and delete committed offsets.

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::{CommittedOffset, GroupReply, GroupRequest};
use caudal_proto::name::GroupName;
use caudal_proto::{methods, v1};

use super::{coordinator, requests, responses};
use crate::RequestContext;
use crate::errors::{Failed, invalid, mismatched_reply};

impl RequestContext {
    /// The offsets that a group has committed.
    ///
    /// # Errors
    /// A partition does not exist, or another broker coordinates the group.
    pub async fn fetch_offsets(
        &self,
        asked: &v1::FetchOffsetsRequest,
    ) -> Result<v1::FetchOffsetsResponse, Refusal> {
        let group = coordinator::group(&asked.group_id)?;
        let partitions = requests::partitions(self, &asked.topics)?;
        let offsets = self.committed_offsets(&group, partitions).await?;
        Ok(v1::FetchOffsetsResponse { offsets: responses::committed(&self.views, &offsets) })
    }

    /// Deletes the committed offsets of some partitions. Returns those that were deleted, or would be.
    ///
    /// # Errors
    /// No topic is named, a partition does not exist, the group is not known, or members still read the topic.
    pub async fn delete_offsets(
        &self,
        asked: v1::DeleteOffsetsRequest,
    ) -> Result<v1::DeleteOffsetsResponse, Failed> {
        let group = coordinator::group(&asked.group_id)?;
        let home = coordinator::home(&self.views, &group)?;
        if let Some(response) = self.forward(home, methods::DELETE_OFFSETS, &asked).await? {
            return Ok(response);
        }

        if asked.topics.is_empty() {
            return Err(invalid("topics", "specify the topics whose offsets are to be deleted").into());
        }
        let partitions = requests::partitions(self, &asked.topics)?;
        let read = self.topics_read_by(&group).await?;
        let topics = partitions.iter().filter_map(|id| self.views.topic_by_id(id.topic));
        topics.into_iter().try_for_each(|topic| read.check(&topic.name))?;
        let offsets = self.delete_committed(&group, partitions, asked.validate_only).await?;
        Ok(v1::DeleteOffsetsResponse { offsets: responses::committed(&self.views, &offsets) })
    }

    /// The committed offsets of these partitions, or of all if none is named, without the topics that the caller may not see.
    /// Negative offsets are included: see [`CommittedOffset::is_position`].
    ///
    /// # Errors
    /// The caller lacks the permission, or another broker coordinates the group.
    pub async fn committed_offsets(
        &self,
        group: &GroupName,
        partitions: Vec<PartitionId>,
    ) -> Result<Vec<(PartitionId, CommittedOffset)>, Refusal> {
        ask(self, GroupRequest::Offsets { group: group.clone(), partitions }, group).await
    }

    /// Deletes and returns committed offsets. Check [`RequestContext::topics_read_by`] first.
    ///
    /// # Errors
    /// As [`RequestContext::committed_offsets`]; or a member of the new protocol reads one of the topics.
    pub async fn delete_committed(
        &self,
        group: &GroupName,
        partitions: Vec<PartitionId>,
        validate_only: bool,
    ) -> Result<Vec<(PartitionId, CommittedOffset)>, Refusal> {
        ask(self, GroupRequest::DeleteOffsets { group: group.clone(), partitions, validate_only }, group)
            .await
    }
}

async fn ask(
    context: &RequestContext,
    request: GroupRequest,
    group: &GroupName,
) -> Result<Vec<(PartitionId, CommittedOffset)>, Refusal> {
    match context.coordinate(group, request).await? {
        GroupReply::Offsets(offsets) => Ok(offsets),
        _ => Err(mismatched_reply()),
    }
}
