//! `FetchOffsets` and `DeleteOffsets`: read and delete committed offsets.

use caudal_proto::v1;

use super::{asked, told};
use crate::api::{RequestContext, classic, coordinator, locate, mismatched_reply};
use crate::ids::PartitionId;
use crate::refusal::Refusal;
use crate::state::{CommittedOffset, GroupReply, GroupRequest};

/// The offsets that a group has committed.
///
/// # Errors
/// A partition does not exist, or another broker coordinates the group.
pub(super) async fn fetch(
    context: &RequestContext,
    asked: &v1::FetchOffsetsRequest,
) -> Result<v1::FetchOffsetsResponse, Refusal> {
    let group = coordinator::group(&asked.group_id)?;
    let partitions = asked::partitions(context, &asked.topics)?;
    let offsets = ask(context, GroupRequest::Offsets { group: group.clone(), partitions }, &group).await?;
    Ok(v1::FetchOffsetsResponse { offsets: told::committed(&context.views, &offsets) })
}

/// Deletes the committed offsets of some partitions. Returns those that were deleted, or would be.
///
/// # Errors
/// No topic is named, a partition does not exist, the group is not known, or members still read the topic.
pub(super) async fn delete(
    context: &RequestContext,
    asked: &v1::DeleteOffsetsRequest,
) -> Result<v1::DeleteOffsetsResponse, Refusal> {
    let group = coordinator::group(&asked.group_id)?;
    if asked.topics.is_empty() {
        return Err(locate::invalid("topics", "name those whose offsets shall go"));
    }
    let partitions = asked::partitions(context, &asked.topics)?;
    let read = classic::read_by(context, &group).await?;
    let topics = partitions.iter().filter_map(|id| context.views.topic_by_id(id.topic));
    topics.into_iter().try_for_each(|topic| read.check(&topic.name))?;
    let validate_only = asked.validate_only;
    let request = GroupRequest::DeleteOffsets { group: group.clone(), partitions, validate_only };
    let offsets = ask(context, request, &group).await?;
    Ok(v1::DeleteOffsetsResponse { offsets: told::committed(&context.views, &offsets) })
}

async fn ask(
    context: &RequestContext,
    request: GroupRequest,
    group: &caudal_proto::name::GroupName,
) -> Result<Vec<(PartitionId, CommittedOffset)>, Refusal> {
    match context.coordinate(group, request).await? {
        GroupReply::Offsets(offsets) => Ok(offsets),
        _ => Err(mismatched_reply()),
    }
}
