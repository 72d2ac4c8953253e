//! Commits offsets: each partition is committed or refused on its own.

use std::sync::Arc;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::{GroupRefusal, Refusal};
use caudal_broker_state::{Commit, GroupReply, GroupRequest, NewOffset};
use caudal_proto::name::GroupName;
use caudal_proto::v1;

use super::{ends, requests, responses};
use crate::RequestContext;
use crate::errors::reasons::partition_error;
use crate::errors::{check_count, mismatched_reply};
use crate::limits::GROUP_OFFSETS_PER_REQUEST_MAX;

impl RequestContext {
    /// Commits offsets for a member, or for a group without members if `member` is `None`. Returns the offsets that were refused,
    /// and why.
    ///
    /// # Errors
    /// The whole commit is refused: the member does not exist, the group has members, or another broker coordinates it.
    pub async fn commit_offsets(
        &self,
        group: &GroupName,
        member: Option<(Arc<str>, i32)>,
        offsets: &[v1::OffsetToCommit],
    ) -> Result<Vec<v1::OffsetError>, Refusal> {
        check_count("offsets", offsets.len(), GROUP_OFFSETS_PER_REQUEST_MAX)?;
        self.on_group(group.as_str())?;
        let (mut errors, mut valid) = (Vec::new(), Vec::with_capacity(offsets.len()));
        for offset in offsets {
            match requests::offset(self, offset) {
                Ok(new) => valid.push(new),
                Err(refusal) => errors.push(not_committed(offset, partition_error(&refusal))),
            }
        }
        let refused = ends::check(self, &valid).await;
        valid.retain(|new| !refused.contains_key(&new.partition));
        errors.extend(refused.into_iter().map(|(id, error)| {
            let (topic_id, topic) = responses::topic(&self.views, id.topic);
            v1::OffsetError { topic_id, topic, partition: id.partition, error: Some(error) }
        }));
        let refused = self.store_offsets(group, member, None, valid).await?;
        errors.extend(refused.into_iter().map(|(id, refusal)| responses::refused(&self.views, id, refusal)));
        Ok(errors)
    }

    /// Commits offsets of partitions that the listener has looked up, without comparing them with the ends of the logs. Returns those
    /// that were rejected. If there is an instance id, the member must hold it.
    ///
    /// # Errors
    /// As [`RequestContext::commit_offsets`].
    pub async fn store_offsets(
        &self,
        group: &GroupName,
        member: Option<(Arc<str>, i32)>,
        instance: Option<Arc<str>>,
        offsets: Vec<NewOffset>,
    ) -> Result<Vec<(PartitionId, GroupRefusal)>, Refusal> {
        let request = GroupRequest::Commit(Commit { group: group.clone(), member, offsets });
        match self.coordinate(group, request.with_instance(instance)).await? {
            GroupReply::Committed(refused) => Ok(refused),
            _ => Err(mismatched_reply()),
        }
    }
}

/// The error of an offset, with the partition as the client named it.
pub fn not_committed(offset: &v1::OffsetToCommit, error: v1::PartitionError) -> v1::OffsetError {
    v1::OffsetError {
        topic_id: offset.topic_id.clone(),
        topic: offset.topic.clone(),
        partition: offset.partition,
        error: Some(error),
    }
}
