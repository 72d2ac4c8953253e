//! `DeleteGroups`: each group is deleted on its own, by its coordinator.

use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::{GroupReply, GroupRequest};
use caudal_proto::v1;
use tokio::task::JoinSet;

use super::coordinator;
use crate::RequestContext;
use crate::cluster::forward::{self, answered};
use crate::errors::reasons::partition_error;
use crate::errors::{check_count, mismatched_reply, shown};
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
        let numbered: Vec<(usize, String)> = asked.group_ids.into_iter().enumerate().collect();
        let mut groups = Vec::with_capacity(numbered.len());
        for some in numbered.chunks(TOGETHER) {
            let mut together = JoinSet::new();
            for (at, name) in some.iter().cloned() {
                let context = self.clone();
                let validate_only = asked.validate_only;
                together.spawn(async move { (at, by_coordinator(&context, name, validate_only).await) });
            }
            groups.extend(together.join_all().await);
        }
        groups.sort_by_key(|(at, _)| *at);
        Ok(v1::DeleteGroupsResponse { groups: groups.into_iter().map(|(_, group)| group).collect() })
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

async fn by_coordinator(context: &RequestContext, name: String, validate_only: bool) -> v1::DeletedGroup {
    let elsewhere = coordinator::group(&name)
        .and_then(|group| coordinator::home(&context.views, &group))
        .and_then(|home| context.leader_elsewhere(home));
    let refused = |error| v1::DeletedGroup { group_id: shown(&name), error: Some(error), offsets: 0 };
    match elsewhere {
        Ok(None) => match context.delete_group(&name, validate_only).await {
            Ok(offsets) => v1::DeletedGroup { group_id: name, error: None, offsets },
            Err(refusal) => refused(partition_error(&refusal)),
        },
        Ok(Some(channel)) => {
            let request = v1::DeleteGroupsRequest { group_ids: vec![name.clone()], validate_only };
            let mut coordinator = forward::groups(channel);
            match answered(coordinator.delete_groups(context.forward(request))).await {
                Ok(mut response) => response
                    .groups
                    .pop()
                    .unwrap_or_else(|| refused(partition_error(&Refusal::UnknownOutcome))),
                Err(failed) => refused(failed.error()),
            }
        }
        Err(refusal) => refused(partition_error(&refusal)),
    }
}
