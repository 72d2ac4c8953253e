//! Administration of consumer groups: their members, their progress, and their committed offsets.
//!
//! Any broker accepts these calls, and asks the group's coordinator.

use caudal_proto::{methods, v1 as wire};

use super::group_state::{
    CommittedOffset, DeletedGroup, GroupDescription, GroupExplanation, GroupList, SeekTo, SoughtPartition,
    TopicPartitions,
};
use super::{Admin, RunMode, group_wire as convert, owned};
use crate::error::Error;
use crate::topic::Each;

impl Admin {
    /// All groups that have members or committed offsets.
    ///
    /// # Errors
    /// The call failed. Coordinators that could not be reached are listed in the result.
    pub async fn list_groups(&self) -> Result<GroupList, Error> {
        let answer = self.client().call(methods::LIST_GROUPS, wire::ListGroupsRequest::default()).await?;
        Ok(GroupList {
            groups: answer.groups.into_iter().map(convert::summary).collect(),
            errors: answer.errors.into_iter().map(Error::refused).collect(),
        })
    }

    /// A group's members, their assigned partitions, and the lag of each partition in records and in time.
    ///
    /// # Errors
    /// `NotFound`, or the call failed.
    pub async fn describe_group(&self, name: &str) -> Result<GroupDescription, Error> {
        let request = wire::DescribeGroupRequest { group_id: name.to_owned() };
        convert::description(self.client().call(methods::DESCRIBE_GROUP, request).await?)
    }

    /// Why a group is in its present state.
    ///
    /// # Errors
    /// `NotFound`, or the call failed.
    pub async fn explain_group(&self, name: &str) -> Result<GroupExplanation, Error> {
        let request = wire::ExplainGroupRequest { group_id: name.to_owned() };
        let answer = self.client().call(methods::EXPLAIN_GROUP, request).await?;
        Ok(GroupExplanation { text: answer.text, cause: answer.cause })
    }

    /// Moves a group's committed offsets. Returns each partition's offset before and after. With [`RunMode::ValidateOnly`], only returns
    /// what would change. The group must have no members.
    ///
    /// Without `topics`, this moves every partition for which the group has a committed offset; with [`SeekTo::Group`], every
    /// one for which the other group has one. A topic without partitions means all its partitions. If the log does not contain
    /// the requested place, the nearest offset in the log is used.
    ///
    /// # Errors
    /// `NotFound`; `Invalid` if the group has members, which are named; `UnknownOutcome` if the broker was lost during the
    /// call.
    pub async fn seek_group(
        &self,
        name: &str,
        to: SeekTo,
        topics: Vec<TopicPartitions>,
        mode: impl Into<RunMode>,
    ) -> Result<Vec<SoughtPartition>, Error> {
        let validate_only = mode.into() == RunMode::ValidateOnly;
        let request = wire::SeekGroupRequest {
            group_id: name.to_owned(),
            to: Some(convert::seek_to(to)),
            topics: convert::named(topics),
            validate_only,
        };
        let call = self.client().call(methods::SEEK_GROUP, request);
        Ok(call.await?.partitions.into_iter().map(convert::sought).collect())
    }

    /// Deletes groups with everything that they committed. Each can fail on its own. With [`RunMode::ValidateOnly`], returns what would
    /// be deleted.
    ///
    /// # Errors
    /// Inner: `NotFound`; `Invalid` if the group has members, which are named. Outer: the entire call failed.
    pub async fn delete_groups(
        &self,
        names: &[&str],
        mode: impl Into<RunMode>,
    ) -> Result<Each<DeletedGroup>, Error> {
        let validate_only = mode.into() == RunMode::ValidateOnly;
        let request = wire::DeleteGroupsRequest { group_ids: owned(names), validate_only };
        let call = self.client().call(methods::DELETE_GROUPS, request);
        Ok(call.await?.groups.into_iter().map(convert::deleted).collect())
    }

    /// Deletes a group's committed offsets for partitions, and returns them. A topic without partitions means all its
    /// partitions. With [`RunMode::ValidateOnly`], only returns what would be deleted.
    ///
    /// # Errors
    /// `NotFound`; `Invalid` if a member subscribes to one of these topics; `UnknownOutcome` if the broker was lost during the
    /// call.
    pub async fn delete_offsets(
        &self,
        name: &str,
        topics: Vec<TopicPartitions>,
        mode: impl Into<RunMode>,
    ) -> Result<Vec<CommittedOffset>, Error> {
        let validate_only = mode.into() == RunMode::ValidateOnly;
        let request = wire::DeleteOffsetsRequest {
            group_id: name.to_owned(),
            topics: convert::named(topics),
            validate_only,
        };
        let call = self.client().call(methods::DELETE_OFFSETS, request);
        Ok(call.await?.offsets.into_iter().map(convert::committed).collect())
    }
}
