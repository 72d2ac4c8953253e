//! `ListGroups`: the groups of all coordinators, and which coordinators did not answer.

use std::collections::BTreeMap;
use std::time::Duration;

use caudal_broker_base::ids::{NodeId, PartitionId, TopicId};
use caudal_broker_base::refusal::Refusal;
use caudal_proto::v1;
use tokio::task::JoinSet;

use super::{coordinator, responses};
use crate::RequestContext;
use crate::cluster::forward;
use crate::errors::check_count;
use crate::errors::reasons::partition_error;
use crate::limits::{GROUP_PLACES_WAIT_MS, ITEMS_PER_REQUEST_MAX};

impl RequestContext {
    /// All groups; or, if the request names partitions that hold groups, those of the ones that this broker leads.
    ///
    /// # Errors
    /// The cluster has no partitions for groups yet.
    pub async fn list_groups(&self, asked: v1::ListGroupsRequest) -> Result<v1::ListGroupsResponse, Refusal> {
        check_count("coordinators", asked.coordinators.len(), ITEMS_PER_REQUEST_MAX)?;
        if !asked.coordinators.is_empty() {
            let named = asked.coordinators.iter();
            let named =
                named.map(|number| PartitionId { topic: TopicId::GROUPS, partition: *number }).collect();
            return Ok(here(self, named).await);
        }
        let homes = coordinator::partitions(&self.views);
        if homes.is_empty() {
            return Err(Refusal::LeaderNotReady);
        }
        let mut by_leader: BTreeMap<Option<NodeId>, Vec<PartitionId>> = BTreeMap::new();
        for home in homes {
            by_leader.entry(self.views.leader(home).0).or_default().push(home);
        }
        let mut asking = JoinSet::new();
        for (leader, homes) in by_leader {
            let context = self.clone();
            asking.spawn(async move {
                match leader.filter(|leader| Some(*leader) != context.views.node()) {
                    Some(node) => there(&context, node, &homes).await,
                    None => here(&context, homes).await,
                }
            });
        }
        let mut all = v1::ListGroupsResponse::default();
        for some in asking.join_all().await {
            all.groups.extend(some.groups);
            all.errors.extend(some.errors);
        }
        all.groups.sort_by(|a, b| a.group_id.cmp(&b.group_id));
        Ok(all)
    }
}

async fn here(context: &RequestContext, homes: Vec<PartitionId>) -> v1::ListGroupsResponse {
    let mut told = v1::ListGroupsResponse::default();
    for home in homes {
        match coordinator::list(context, home).await {
            Ok(groups) => {
                told.groups.extend(groups.iter().map(|group| responses::summary(group, context.node())))
            }
            Err(refusal) => told.errors.push(missing(&[home], &partition_error(&refusal))),
        }
    }
    told
}

async fn there(context: &RequestContext, node: NodeId, homes: &[PartitionId]) -> v1::ListGroupsResponse {
    let unanswered = |error: &v1::PartitionError| v1::ListGroupsResponse {
        groups: Vec::new(),
        errors: vec![missing(homes, error)],
    };
    let channel = match context.channel(node) {
        Ok(channel) => channel,
        Err(refusal) => return unanswered(&partition_error(&refusal)),
    };
    let mut coordinator = forward::groups(channel);
    let coordinators = homes.iter().map(|home| home.partition).collect();
    let asking = coordinator.list_groups(context.forward(v1::ListGroupsRequest { coordinators }));
    let response = forward::queried(asking, Duration::from_millis(GROUP_PLACES_WAIT_MS)).await;
    response.unwrap_or_else(|error| unanswered(&error))
}

/// The error that names coordinators whose groups are missing.
fn missing(homes: &[PartitionId], error: &v1::PartitionError) -> v1::PartitionError {
    let numbers: Vec<String> = homes.iter().map(|home| home.partition.to_string()).collect();
    let message = format!("the groups of __groups:{} are missing: {}", numbers.join(","), error.message);
    v1::PartitionError { message, ..error.clone() }
}
