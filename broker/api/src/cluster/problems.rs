//! `ListProblems`: problems that this broker reports about itself, and those of the other brokers.

use caudal_proto::{methods, v1};

use crate::RequestContext;
use crate::errors::{Failed, Refusal};
use crate::limits::PROBLEMS_TOLD_MAX;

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
    let (broker, request, mut found) =
        (context.as_broker(), v1::ListProblemsRequest { own: true }, Vec::new());
    for (node, response) in
        broker.query_others(methods::LIST_PROBLEMS, &request, |it| broker.is_up(it.id)).await
    {
        match response {
            Ok(response) => found.extend(response.problems),
            Err(Failed::Here(Refusal::OldBroker { .. })) => {}
            Err(failed) => found.push(v1::Problem {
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
    found.sort_by(|a, b| (a.node_id, &a.kind, &a.subject).cmp(&(b.node_id, &b.kind, &b.subject)));
    found
}
