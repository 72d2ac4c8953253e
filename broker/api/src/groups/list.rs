//! `ListGroups`: the groups of all coordinators, and which coordinators did not answer.

use caudal_broker_base::ids::{PartitionId, TopicId};
use caudal_proto::{methods, v1};
use futures_util::future::join_all;

use super::{coordinator, responses};
use crate::RequestContext;
use crate::errors::{Refusal, check_count};
use crate::limits::ITEMS_PER_REQUEST_MAX;
use crate::remote::{Leaders, Policy};
use crate::topics::coordinators;

impl RequestContext {
    /// All groups; or, if the request names partitions that hold groups, those of the ones that this broker leads.
    ///
    /// # Errors
    /// The cluster has no partitions for groups yet.
    pub async fn list_groups(&self, asked: v1::ListGroupsRequest) -> Result<v1::ListGroupsResponse, Refusal> {
        check_count("coordinators", asked.coordinators.len(), ITEMS_PER_REQUEST_MAX)?;
        if !asked.coordinators.is_empty() {
            return Ok(here(self, asked.coordinators).await);
        }
        let homes = coordinators::partitions(&self.views);
        if homes.is_empty() {
            return Err(Refusal::LeaderNotReady);
        }
        let mut all = v1::ListGroupsResponse::default();
        for some in join_all(homes.into_iter().map(|home| at_coordinator(self, home))).await {
            all.groups.extend(some.groups);
            all.errors.extend(some.errors);
        }
        all.groups.sort_by(|a, b| a.group_id.cmp(&b.group_id));
        Ok(all)
    }
}

async fn here(context: &RequestContext, coordinators: Vec<i32>) -> v1::ListGroupsResponse {
    let mut told = v1::ListGroupsResponse::default();
    for partition in coordinators {
        let home = PartitionId { topic: TopicId::GROUPS, partition };
        match coordinator::list(context, home).await {
            Ok(groups) => {
                told.groups.extend(groups.iter().map(|group| responses::summary(group, context.node())))
            }
            Err(refusal) => told.errors.push(coordinators::missing(context, "groups", home, &refusal.into())),
        }
    }
    told
}

/// Each partition takes its own call, because an error in the response does not identify its partition.
async fn at_coordinator(context: &RequestContext, home: PartitionId) -> v1::ListGroupsResponse {
    let send = |leader, _| async move {
        let request = v1::ListGroupsRequest { coordinators: vec![home.partition] };
        let Some(leader) = leader else { return Ok(vec![here(context, request.coordinators).await]) };
        Ok(vec![context.call_broker(leader, methods::LIST_GROUPS, request).await?])
    };
    let error: fn(&v1::ListGroupsResponse) -> Option<&_> = |response| response.errors.first();
    let leaders = Leaders { context, partitions: &[home], policy: Policy::QUERY, send, error };
    leaders.all().await.remove(0).unwrap_or_else(|failed| v1::ListGroupsResponse {
        groups: Vec::new(),
        errors: vec![coordinators::missing(context, "groups", home, &failed)],
    })
}
