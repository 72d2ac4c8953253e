//! Commits offsets: each partition is committed or refused on its own.

use std::sync::Arc;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::{GroupRefusal, Refusal};
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_state::{Commit, GroupReply, GroupRequest, NewOffset};
use caudal_proto::name::GroupName;
use caudal_proto::{methods, v1};

use super::{coordinator, ends, requests, responses};
use crate::RequestContext;
use crate::errors::reasons::partition_error;
use crate::errors::{Failed, check_count, mismatched_reply};
use crate::limits::GROUP_OFFSETS_PER_REQUEST_MAX;
use crate::topics::messages;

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
        let (valid, mut errors) = self.check_offsets(group, offsets, |_| Ok(())).await?;
        let refused = self.store_offsets(group, member, None, valid).await?;
        errors.extend(refused.into_iter().map(|(id, refusal)| responses::refused(&self.views, id, refusal)));
        Ok(errors)
    }

    /// Commits offsets of topics that are in import mode or were taken over. Any broker accepts the request.
    ///
    /// # Errors
    /// The caller lacks a permission, or the group has no coordinator at the moment.
    pub async fn import_offsets(
        &self,
        request: v1::ImportOffsetsRequest,
    ) -> Result<v1::CommitOffsetsResponse, Failed> {
        self.check(Right::cluster(Operation::Alter))?;
        let group = coordinator::group(&request.group_id)?;
        let home = coordinator::home(&self.views, &group)?;
        if let Some(response) = self.forward(home, methods::IMPORT_OFFSETS, &request).await? {
            return Ok(response);
        }
        // An import may have been finished while this broker was down.
        if !self.views.topics_are_known() {
            return Err(Refusal::LeaderNotReady.into());
        }
        let is_importing = |new: &NewOffset| match self.topic_by_id(new.partition.topic)? {
            topic if topic.config.importing => Ok(()),
            // A topic from a remote store gets its offsets from a backup.
            topic if topic.remote.is_some_and(|epoch| epoch.takeovers > 0) => Ok(()),
            topic => {
                Err(Refusal::NotImporting { topic: topic.name.to_string(), import_source: String::new() })
            }
        };
        let (offsets, mut errors) = self.check_offsets(&group, &request.offsets, is_importing).await?;
        let import = GroupRequest::Import { group: group.clone(), offsets };
        let GroupReply::Committed(refused) = self.coordinate(&group, import).await? else {
            return Err(mismatched_reply().into());
        };
        errors.extend(refused.into_iter().map(|(id, refusal)| responses::refused(&self.views, id, refusal)));
        Ok(v1::CommitOffsetsResponse { errors })
    }

    /// Separates the offsets that lie within their logs and pass `check` from the errors of the others.
    async fn check_offsets(
        &self,
        group: &GroupName,
        offsets: &[v1::OffsetToCommit],
        check: impl Fn(&NewOffset) -> Result<(), Refusal>,
    ) -> Result<(Vec<NewOffset>, Vec<v1::OffsetError>), Refusal> {
        check_count("offsets", offsets.len(), GROUP_OFFSETS_PER_REQUEST_MAX)?;
        self.on_group(group.as_str())?;
        let (mut errors, mut valid) = (Vec::new(), Vec::with_capacity(offsets.len()));
        for offset in offsets {
            match requests::offset(self, offset).and_then(|new| check(&new).map(|()| new)) {
                Ok(new) => valid.push(new),
                Err(refusal) => errors.push(not_committed(offset, partition_error(&refusal))),
            }
        }
        let refused = ends::check(self, &valid).await;
        valid.retain(|new| !refused.contains_key(&new.partition));
        errors.extend(refused.into_iter().map(|(id, error)| {
            let (topic_id, topic) = messages::topic(&self.views, id.topic);
            v1::OffsetError { topic_id, topic, partition: id.partition, error: Some(error) }
        }));
        Ok((valid, errors))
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
