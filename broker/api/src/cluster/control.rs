//! Sends requests to the control partition, which this broker leads, and records what they changed in the audit trail.

use std::time::Duration;

use caudal_broker_base::ids::{NodeId, PartitionId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::{AccessChange, Quota, RemoteChange, Reply, Request, SubjectKind, UserChange};
use caudal_proto::{methods, v1};
use futures_util::future::join_all;
use tokio::time::{sleep, timeout};

use crate::RequestContext;
use crate::access::check::Allowed;
use crate::errors::{Failed, of_controller};
use crate::limits::ACCESS_APPLIED_WAIT_MS;

/// The pause before a broker is asked again whether it has applied a change.
const ASK_AGAIN: Duration = Duration::from_millis(10);

/// # Errors
/// The request is refused as a whole.
pub(crate) async fn decide(
    context: &RequestContext,
    allowed: Allowed,
    asked: Request,
) -> Result<Reply, Refusal> {
    let deciding = context.audited(|context| async move {
        let reply = context.shards.with(allowed).control(asked.clone()).await?;
        Ok((changes(&asked, &reply), reply))
    });
    deciding.await.map_err(of_controller)
}

impl RequestContext {
    /// The brokers that have not confirmed all earlier changes of the catalog. One that hears nobody cannot notice that itself.
    ///
    /// # Errors
    /// There is no controller.
    pub async fn list_outdated_nodes(&self) -> Result<v1::ListOutdatedNodesResponse, Failed> {
        let request = v1::ListOutdatedNodesRequest {};
        if let Some(response) =
            self.forward(PartitionId::CONTROL, methods::LIST_OUTDATED_NODES, &request).await?
        {
            return Ok(response);
        }
        let outdated = wait_for_brokers(self, self.views.catalog().revision()).await;
        Ok(v1::ListOutdatedNodesResponse { node_ids: outdated.iter().map(|node| node.0).collect() })
    }
}

/// Waits until the live brokers have applied this revision of the catalog, so that a client sees its change on each of them.
/// Returns the brokers that have not. They get the change later.
pub(crate) async fn wait_for_brokers(context: &RequestContext, revision: u64) -> Vec<NodeId> {
    let wait = |node| async move {
        let applied =
            timeout(Duration::from_millis(ACCESS_APPLIED_WAIT_MS), has_applied(context, node, revision));
        (applied.await != Ok(true)).then_some(node)
    };
    let nodes: Vec<NodeId> = context.views.catalog().members().map(|member| member.id).collect();
    join_all(nodes.into_iter().map(wait)).await.into_iter().flatten().collect()
}

async fn has_applied(context: &RequestContext, node: NodeId, revision: u64) -> bool {
    while context.views.is_up(node)
        && let Some(there) = revision_at(context, node).await
    {
        if there >= revision {
            return true;
        }
        sleep(ASK_AGAIN).await;
    }
    false
}

async fn revision_at(context: &RequestContext, node: NodeId) -> Option<u64> {
    if Some(node) == context.views.node() {
        return Some(context.views.catalog().revision());
    }
    let request = v1::DescribeSecurityRequest {};
    Some(context.as_broker().query(node, methods::DESCRIBE_SECURITY, request).await.ok()?.revision)
}

/// A sentence for each thing that a request has changed.
fn changes(asked: &Request, reply: &Reply) -> Vec<String> {
    match (asked, reply) {
        (Request::CreateTopics { validate_only: false, .. }, Reply::CreateTopics(results)) => done(results)
            .filter(|(_, topic)| !topic.existed)
            .map(|(name, _)| format!("created topic {name:?}"))
            .collect(),
        (Request::DeleteTopics { validate_only: false, .. }, Reply::DeleteTopics(results)) => {
            done(results).map(|(name, _)| format!("deleted topic {name:?}")).collect()
        }
        (Request::AlterTopics { validate_only: false, .. }, Reply::AlterTopics(results)) => done(results)
            .flat_map(|(name, keys)| {
                keys.iter().map(move |of| format!("set {} of topic {name:?} to {:?}", of.key, of.after))
            })
            .collect(),
        (Request::AddPartitions { name, count, validate_only: false, .. }, Reply::AddPartitions(Ok(_))) => {
            vec![format!("added {count} partitions to topic {name:?}")]
        }
        (Request::Annotate(change), Reply::Annotated(Ok(result)))
            if result.applied && !change.set.is_empty() =>
        {
            vec![format!("changed annotations of topic {:?}: {:?}", change.name, change.set.keys())]
        }
        (Request::MovePartition { topic, partition, validate_only: false, .. }, Reply::Done(Ok(()))) => {
            vec![format!("began to move {topic}:{partition}")]
        }
        (Request::CancelMove { topic, partition }, Reply::Done(Ok(()))) => {
            vec![format!("cancelled the move of {topic}:{partition}")]
        }
        (Request::Drain { node, on }, Reply::Done(Ok(()))) => {
            vec![format!("{} node {node}", if *on { "drained" } else { "undrained" })]
        }
        (Request::RemoveNode { node, validate_only: false }, Reply::Done(Ok(()))) => {
            vec![format!("removed node {node}")]
        }
        (Request::Remote(RemoteChange::TakeOver(found, _)), Reply::Done(Ok(()))) if !found.validate_only => {
            vec![format!("recovered topic {:?} ({}) from the remote store", found.topic.name, found.topic.id)]
        }
        (Request::Balancer(request), Reply::Done(Ok(()))) => super::balancer::audit_text(request),
        (Request::UseLevel(level), Reply::Done(Ok(()))) => vec![format!("activated format level {level}")],
        (Request::UseLevelWithout(level, nodes), Reply::Done(Ok(()))) => {
            nodes.iter().map(|node| format!("activated format level {level} without node {node}")).collect()
        }
        (Request::Access(change), Reply::Access(Ok(_))) => match &**change {
            AccessChange::CreateUser { name, change, .. } => {
                vec![format!("created user {name:?}: {}", of_user(change))]
            }
            AccessChange::AlterUser { name, change } => {
                vec![format!("altered user {name:?}: {}", of_user(change))]
            }
            AccessChange::DeleteUser { name } => vec![format!("deleted user {name:?}")],
            AccessChange::AddKey { name, key } => vec![format!("added key {} to user {name:?}", key.id)],
            AccessChange::RevokeKey { name, id } => vec![format!("revoked key {id} of user {name:?}")],
            AccessChange::AlterRules { remove, add } => {
                let removed = remove.iter().map(|rule| format!("removed rule: {rule}"));
                removed.chain(add.iter().map(|rule| format!("added rule: {rule}"))).collect()
            }
        },
        _ => Vec::new(),
    }
}

fn done<T>(results: &[(String, Result<T, Refusal>)]) -> impl Iterator<Item = (&String, &T)> {
    results.iter().filter_map(|(name, result)| Some((name, result.as_ref().ok()?)))
}

fn of_user(change: &UserChange) -> String {
    let mut parts = Vec::from_iter(change.admin.map(|admin| format!("admin {admin}")));
    for (mechanism, new) in &change.credentials {
        parts.push(format!("{} password for {}", if new.is_some() { "new" } else { "no" }, mechanism.name()));
    }
    parts.extend(change.quotas.iter().map(|(quota, limit)| {
        let name = match quota {
            Quota::ProduceBytes => "produced bytes per second",
            Quota::FetchBytes => "fetched bytes per second",
            Quota::Requests => "requests per second",
            Quota::Connections => "connections",
        };
        format!("quota of {limit} {name}")
    }));
    parts.extend(change.subjects.iter().map(|(kind, subjects)| {
        let kind = if *kind == SubjectKind::Oidc { "OIDC" } else { "certificate" };
        let quoted: Vec<String> = subjects.iter().map(|subject| format!("{subject:?}")).collect();
        format!(
            "{kind} subjects {}",
            if quoted.is_empty() { "none".to_owned() } else { quoted.join(" and ") }
        )
    }));
    parts.join(", ")
}
