//! Commits offsets: each partition is committed or refused on its own.

use std::sync::Arc;

use caudal_proto::name::GroupName;
use caudal_proto::v1;

use super::{asked, told};
use crate::api::reasons::partition_error;
use crate::api::{RequestContext, ends, locate, mismatched_reply};
use crate::limits::GROUP_OFFSETS_PER_REQUEST_MAX;
use crate::refusal::Refusal;
use crate::state::{Commit, GroupReply, GroupRequest};

/// Commits offsets for a member, or for a group without members if `member` is `None`. Returns the offsets that were refused,
/// and why.
///
/// # Errors
/// The whole commit is refused: the member does not exist, the group has members, or another broker coordinates it.
pub(super) async fn commit(
    context: &RequestContext,
    group: &GroupName,
    member: Option<(Arc<str>, i32)>,
    offsets: &[v1::OffsetToCommit],
) -> Result<Vec<v1::OffsetError>, Refusal> {
    locate::check_count("offsets", offsets.len(), GROUP_OFFSETS_PER_REQUEST_MAX)?;
    context.on_group(group.as_str())?;
    let (mut errors, mut valid) = (Vec::new(), Vec::with_capacity(offsets.len()));
    for offset in offsets {
        match asked::offset(context, offset) {
            Ok(new) => valid.push(new),
            Err(refusal) => errors.push(not_committed(offset, partition_error(&refusal))),
        }
    }
    let refused = ends::check(context, &valid).await;
    valid.retain(|new| !refused.contains_key(&new.partition));
    errors.extend(refused.into_iter().map(|(id, error)| {
        let (topic_id, topic) = told::topic(&context.views, id.topic);
        v1::OffsetError { topic_id, topic, partition: id.partition, error: Some(error) }
    }));
    let request = GroupRequest::Commit(Commit { group: group.clone(), member, offsets: valid });
    match context.coordinate(group, request).await? {
        GroupReply::Committed(refused) => {
            errors
                .extend(refused.into_iter().map(|(id, refusal)| told::refused(&context.views, id, refusal)));
            Ok(errors)
        }
        _ => Err(mismatched_reply()),
    }
}

/// The error of an offset, with the partition as the client named it.
pub(super) fn not_committed(offset: &v1::OffsetToCommit, error: v1::PartitionError) -> v1::OffsetError {
    v1::OffsetError {
        topic_id: offset.topic_id.clone(),
        topic: offset.topic.clone(),
        partition: offset.partition,
        error: Some(error),
    }
}
