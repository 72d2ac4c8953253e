//! `ListProblems`: problems that this broker reports about itself, and those of the other brokers.

use std::time::Duration;

use caudal_broker_base::ids::NodeId;
use caudal_broker_runtime::views::problems::Problem;
use caudal_broker_runtime::views::usage;
use caudal_proto::{methods, v1};

use super::balancer::waits;
use crate::RequestContext;
use crate::errors::Refusal;
use crate::limits::{PROBLEMS_TOLD_MAX, USAGE_WAIT_MS};

impl RequestContext {
    /// The problems of this broker, and unless `own` is set, those of the others.
    ///
    /// # Errors
    /// The caller lacks the permission on the cluster.
    pub async fn list_problems(&self, own: bool) -> Result<v1::ListProblemsResponse, Refusal> {
        self.on_cluster()?;
        let stats = self.shards.all_stats(Duration::from_millis(USAGE_WAIT_MS)).await;
        usage::measure(&self.views, &stats);
        let mut response = here(self);
        if self.views.leads_control() {
            let status = stats.iter().find_map(|shard| shard.balancer.clone()).unwrap_or_default();
            waits::report(self.node(), &self.views, &status, &mut response);
            response.warnings.extend(single_voter(self));
            response.warnings.extend(name_collisions(self));
        }
        if !own {
            super::demotions::report(self, &mut response);
            let others = elsewhere(self).await;
            response.problems.extend(others.problems);
            response.warnings.extend(others.warnings);
            response.pending.extend(others.pending);
        }
        Ok(response)
    }
}

/// The controller's warning about a cluster of two brokers, which looks more robust than it is.
fn single_voter(context: &RequestContext) -> Option<v1::Problem> {
    let node_id = context.node();
    let catalog = context.views.catalog();
    let staying: Vec<i32> = catalog.members().filter(|it| !it.is_leaving()).map(|it| it.id.0).collect();
    (staying.len() == 2 && staying.contains(&node_id)).then(|| v1::Problem {
        node_id,
        kind: "single-voter".to_owned(),
        subject: String::new(),
        text: format!(
            "the cluster has two brokers, so its metadata depends on node {node_id}: add a third broker to tolerate \
             the failure of any one"
        ),
    })
}

/// The controller's warnings about topics whose names differ only in `.` and `_`.
fn name_collisions(context: &RequestContext) -> Vec<v1::Problem> {
    let warning = |names: Vec<&str>| {
        v1::Problem {
        node_id: context.node(),
        kind: "name-collision".to_owned(),
        subject: names.join(" and "),
        text: "these topic names differ only in '.' and '_', so a Java consumer or MirrorMaker fails if it reads more \
               than one of them, and Kafka accepts only one: keep one, and move the clients of the others to new topics"
            .to_owned(),
    }
    };

    let catalog = context.views.catalog();
    catalog.colliding_names().into_iter().take(PROBLEMS_TOLD_MAX).map(warning).collect()
}

/// The problems of this broker.
fn here(context: &RequestContext) -> v1::ListProblemsResponse {
    let tell = |kind: &str, subject, text| v1::Problem {
        node_id: context.node(),
        kind: kind.to_owned(),
        subject,
        text,
    };
    // This comes first, so that a repair which fails meanwhile is in one of the lists.
    let pending = super::pending::of_broker(&context.views, NodeId(context.node()));
    let (warnings, noted): (Vec<_>, Vec<_>) =
        context.views.problems.all().into_iter().partition(|problem| problem.kind.is_warning());
    let convert = |problem: Problem| tell(problem.kind.name(), problem.subject, problem.text);
    let closed = context.views.all().into_iter().filter_map(|view| {
        let why = view.state().closed.clone()?;
        Some(tell("closed", view.place(), why.to_string()))
    });
    v1::ListProblemsResponse {
        problems: noted.into_iter().map(convert).chain(closed).take(PROBLEMS_TOLD_MAX).collect(),
        warnings: warnings.into_iter().map(convert).take(PROBLEMS_TOLD_MAX).collect(),
        pending,
    }
}

/// The problems of all other brokers that are up.
async fn elsewhere(context: &RequestContext) -> v1::ListProblemsResponse {
    let (broker, request, mut found) =
        (context.as_broker(), v1::ListProblemsRequest { own: true }, v1::ListProblemsResponse::default());
    for (node, response) in
        broker.query_others(methods::LIST_PROBLEMS, &request, |it| broker.is_up(it.id)).await
    {
        match response {
            Ok(response) => {
                found.problems.extend(response.problems);
                found.warnings.extend(response.warnings);
                found.pending.extend(response.pending);
            }
            Err(failed) => found.problems.push(v1::Problem {
                node_id: node.0,
                kind: "no-answer".to_owned(),
                subject: String::new(),
                text: format!(
                    "a request to its client address failed: {}",
                    broker.why_missing(node, &failed)
                ),
            }),
        }
    }
    for list in [&mut found.problems, &mut found.warnings, &mut found.pending] {
        list.sort_by(|a, b| (a.node_id, &a.kind, &a.subject).cmp(&(b.node_id, &b.kind, &b.subject)));
    }
    found
}
