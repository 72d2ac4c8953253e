//! Sends requests to the control partition, which this broker leads, and records what they changed in the audit trail.

use std::sync::Arc;
use std::time::Duration;

use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::{AccessChange, Quota, Reply, Request, SubjectKind, UserChange};
use tokio::time::timeout;

use crate::RequestContext;
use crate::access::check::Allowed;
use crate::limits::LEVEL_WAIT_MS;

/// If the request needs a newer command level than the cluster uses, the cluster begins to use that level, and the request is
/// sent again.
///
/// # Errors
/// The request is refused as a whole.
pub(crate) async fn decide(
    context: &RequestContext,
    allowed: Allowed,
    asked: Request,
) -> Result<Reply, Refusal> {
    let deciding = context.audited(|context| async move {
        let reply = at_its_level(&context, allowed, &asked).await?;
        Ok((changes(&asked, &reply), reply))
    });
    deciding.await
}

async fn at_its_level(context: &RequestContext, allowed: Allowed, asked: &Request) -> Result<Reply, Refusal> {
    let (clock, mut changes) = (context.clock, context.views.changes());
    let until_us = clock.micros() + 1000 * LEVEL_WAIT_MS;
    loop {
        let before = context.views.catalog();
        let answer = context.shards.with(allowed).control(asked.clone()).await;
        let left = Duration::from_micros(until_us.saturating_sub(clock.micros()));
        if answer != Err(Refusal::LevelRises) || left.is_zero() {
            return answer;
        }
        // While another command of the leader's own is under way, the level is brought into use by the next try.
        let applied = changes.wait_for(|_| !Arc::ptr_eq(&context.views.catalog(), &before));
        if !timeout(left, applied).await.is_ok_and(|applied| applied.is_ok()) {
            return answer;
        }
    }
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
        (Request::Access(change), Reply::Access(Ok(_))) => match &**change {
            AccessChange::CreateUser { name, change, .. } => {
                vec![format!("created user {name:?}: {}", of_user(change))]
            }
            AccessChange::AlterUser { name, change } => {
                vec![format!("altered user {name:?}: {}", of_user(change))]
            }
            AccessChange::DeleteUser { name } => vec![format!("deleted user {name:?}")],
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
