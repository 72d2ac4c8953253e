//! `ListProblems`: problems that this broker reports about itself, and those of the other brokers.

use std::time::Duration;

use caudal_broker_base::ids::NodeId;
use caudal_broker_base::refusal::Refusal;
use caudal_proto::v1;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tonic::{Code, Request};

use super::forward;
use crate::RequestContext;
use crate::limits::{GROUP_PLACES_WAIT_MS, PROBLEMS_TOLD_MAX};

impl RequestContext {
    /// The problems of this broker, and unless `own` is set, those of the others.
    ///
    /// # Errors
    /// The caller lacks the permission on the cluster.
    pub async fn list_problems(&self, own: bool) -> Result<v1::ListProblemsResponse, Refusal> {
        self.on_cluster()?;
        let mut problems = here(self);
        if !own {
            problems.extend(elsewhere(self).await);
        }
        Ok(v1::ListProblemsResponse { problems })
    }
}

/// The problems of this broker.
fn here(context: &RequestContext) -> Vec<v1::Problem> {
    let tell = |kind: &str, subject, text| v1::Problem {
        node_id: context.node(),
        kind: kind.to_owned(),
        subject,
        text,
    };
    let noted = context.views.problems.all().into_iter();
    let noted = noted.map(|problem| tell(problem.kind.name(), problem.subject, problem.text));
    let closed = context.views.all().into_iter().filter_map(|view| {
        let why = view.state().closed.clone()?;
        Some(tell("closed", view.place(), why.to_string()))
    });
    noted.chain(closed).take(PROBLEMS_TOLD_MAX).collect()
}

/// The problems of all other brokers that are up.
async fn elsewhere(context: &RequestContext) -> Vec<v1::Problem> {
    let mut asking = JoinSet::new();
    for node in context.views.catalog().members().map(|member| member.id) {
        if Some(node) != context.views.node() && context.views.is_up(node) {
            let context = context.clone();
            asking.spawn(async move { there(&context, node).await });
        }
    }
    let mut found: Vec<v1::Problem> = asking.join_all().await.into_iter().flatten().collect();
    found.sort_by(|a, b| (a.node_id, &a.kind, &a.subject).cmp(&(b.node_id, &b.kind, &b.subject)));
    found
}

async fn there(context: &RequestContext, node: NodeId) -> Vec<v1::Problem> {
    let silent = |why: String| {
        let text = format!("other brokers can reach it, but its client address does not respond: {why}");
        vec![v1::Problem { node_id: node.0, kind: "no-answer".to_owned(), subject: String::new(), text }]
    };
    let Ok(channel) = context.channel(node) else { return Vec::new() };
    let mut other = forward::cluster(channel);
    let asking = other.list_problems(Request::new(v1::ListProblemsRequest { own: true }));
    match timeout(Duration::from_millis(GROUP_PLACES_WAIT_MS), asking).await {
        Ok(Ok(answer)) => answer.into_inner().problems,
        // An older release does not have this method.
        Ok(Err(status)) if status.code() == Code::Unimplemented => Vec::new(),
        Ok(Err(status)) => silent(status.message().to_owned()),
        Err(_) => silent("the request timed out".to_owned()),
    }
}
