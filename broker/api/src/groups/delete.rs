//! `DeleteGroups`: each group is deleted on its own, by its coordinator.

use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::{GroupReply, GroupRequest};
use caudal_proto::{methods, v1};
use futures_util::future::join_all;

use super::coordinator;
use crate::RequestContext;
use crate::errors::{Failed, check_count, mismatched_reply, shown};
use crate::limits::GROUPS_PER_REQUEST_MAX;

/// Groups that are deleted at the same time.
const TOGETHER: usize = 64;

impl RequestContext {
    /// Deletes groups without members, and their offsets. The results are in the order of the request.
    ///
    /// # Errors
    /// There are too many groups.
    pub async fn delete_groups(
        &self,
        asked: v1::DeleteGroupsRequest,
    ) -> Result<v1::DeleteGroupsResponse, Refusal> {
        check_count("group_ids", asked.group_ids.len(), GROUPS_PER_REQUEST_MAX)?;
        let mut groups = Vec::with_capacity(asked.group_ids.len());
        for names in asked.group_ids.chunks(TOGETHER) {
            let deleting = join_all(names.iter().map(|name| by_coordinator(self, name, asked.validate_only)));
            for (deleted, name) in deleting.await.into_iter().zip(names) {
                let failed = |it: Failed| v1::DeletedGroup {
                    group_id: shown(name),
                    error: Some(it.error()),
                    offsets: 0,
                };
                groups.push(deleted.unwrap_or_else(failed));
            }
        }
        Ok(v1::DeleteGroupsResponse { groups })
    }

    /// Deletes one group here. Returns how many offsets it had.
    pub async fn delete_group(&self, name: &str, validate_only: bool) -> Result<u32, Refusal> {
        let group = coordinator::group(name)?;
        match self.coordinate(&group, GroupRequest::Delete { group: group.clone(), validate_only }).await? {
            GroupReply::Offsets(offsets) => {
                let count = offsets.iter().filter(|(_, offset)| offset.is_position()).count();
                Ok(u32::try_from(count).unwrap_or(u32::MAX))
            }
            _ => Err(mismatched_reply()),
        }
    }
}

async fn by_coordinator(
    context: &RequestContext,
    name: &str,
    validate_only: bool,
) -> Result<v1::DeletedGroup, Failed> {
    let home = coordinator::home(&context.views, &coordinator::group(name)?)?;
    let request = v1::DeleteGroupsRequest { group_ids: vec![name.to_owned()], validate_only };
    if let Some(mut response) = context.forward(home, methods::DELETE_GROUPS, &request).await? {
        return Ok(response.groups.pop().ok_or(Refusal::UnknownOutcome)?);
    }
    let offsets = context.delete_group(name, validate_only).await?;
    Ok(v1::DeletedGroup { group_id: name.to_owned(), error: None, offsets })
}
