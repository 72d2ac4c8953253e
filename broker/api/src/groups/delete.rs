//! `DeleteGroups`: each group is deleted on its own, by its coordinator.

use caudal_proto::v1;
use tokio::task::JoinSet;

use crate::api::forward::{self, ForwardHeaders};
use crate::api::reasons::{error_of, partition_error};
use crate::api::{RequestContext, coordinator, locate, mismatched_reply};
use crate::grpc::forward::answered;
use crate::limits::GROUPS_PER_REQUEST_MAX;
use crate::refusal::Refusal;
use crate::state::{GroupReply, GroupRequest};

/// Groups that are deleted at the same time.
const TOGETHER: usize = 64;

/// Deletes groups without members, and their offsets. The results are in the order of the request.
///
/// # Errors
/// There are too many groups.
pub(super) async fn delete(
    context: &RequestContext,
    headers: &ForwardHeaders,
    asked: v1::DeleteGroupsRequest,
) -> Result<v1::DeleteGroupsResponse, Refusal> {
    locate::check_count("group_ids", asked.group_ids.len(), GROUPS_PER_REQUEST_MAX)?;
    let numbered: Vec<(usize, String)> = asked.group_ids.into_iter().enumerate().collect();
    let mut groups = Vec::with_capacity(numbered.len());
    for some in numbered.chunks(TOGETHER) {
        let mut together = JoinSet::new();
        for (at, name) in some.iter().cloned() {
            let (context, headers) = (context.clone(), headers.clone());
            let validate_only = asked.validate_only;
            together.spawn(async move { (at, by_coordinator(&context, headers, name, validate_only).await) });
        }
        groups.extend(together.join_all().await);
    }
    groups.sort_by_key(|(at, _)| *at);
    Ok(v1::DeleteGroupsResponse { groups: groups.into_iter().map(|(_, group)| group).collect() })
}

async fn by_coordinator(
    context: &RequestContext,
    headers: ForwardHeaders,
    name: String,
    validate_only: bool,
) -> v1::DeletedGroup {
    let elsewhere = coordinator::group(&name)
        .and_then(|group| coordinator::home(&context.views, &group))
        .and_then(|home| context.leader_elsewhere(home, &headers));
    let refused = |error| v1::DeletedGroup { group_id: locate::shown(&name), error: Some(error), offsets: 0 };
    match elsewhere {
        Ok(None) => match one(context, &name, validate_only).await {
            Ok(offsets) => v1::DeletedGroup { group_id: name, error: None, offsets },
            Err(refusal) => refused(partition_error(&refusal)),
        },
        Ok(Some(channel)) => {
            let request = v1::DeleteGroupsRequest { group_ids: vec![name.clone()], validate_only };
            let mut coordinator = forward::groups(channel);
            match answered(coordinator.delete_groups(headers.on(request))).await {
                Ok(answer) => {
                    let told = answer.into_inner().groups.pop();
                    told.unwrap_or_else(|| refused(partition_error(&Refusal::UnknownOutcome)))
                }
                Err(status) => refused(error_of(&status)),
            }
        }
        Err(refusal) => refused(partition_error(&refusal)),
    }
}

/// Deletes one group here. Returns how many offsets it had.
async fn one(context: &RequestContext, name: &str, validate_only: bool) -> Result<u32, Refusal> {
    let group = coordinator::group(name)?;
    match context.coordinate(&group, GroupRequest::Delete { group: group.clone(), validate_only }).await? {
        GroupReply::Offsets(offsets) => Ok(u32::try_from(offsets.len()).unwrap_or(u32::MAX)),
        _ => Err(mismatched_reply()),
    }
}
