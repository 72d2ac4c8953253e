//! Carries out the plan for the topics. Every step is atomic, so after an interruption the next run plans only the remaining ones.

use std::collections::BTreeMap;

use caudal_client::administration::topics::{CreateOptions, Each, GrowthOptions};
use caudal_client::{Admin, Error};
use futures_util::{StreamExt, stream};

use super::plan::TopicPlan;
use crate::topic::guard::CONCURRENT_TOPICS;

/// Topics in one request. A creation responds only when its partitions have leaders, which must fit in the timeout.
const TOPICS_PER_REQUEST: usize = 100;

/// The first error of each topic that is not as declared afterwards.
pub(super) async fn run(admin: &Admin, plans: &[TopicPlan<'_>]) -> BTreeMap<String, Error> {
    let mut failures = Failures::default();

    let new: Vec<_> = plans.iter().filter(|plan| plan.current.is_none()).collect();
    for chunk in new.chunks(TOPICS_PER_REQUEST) {
        if !failures.skips(chunk) {
            let topics = chunk.iter().map(|plan| plan.declared.new_topic()).collect();
            failures.note(chunk, admin.create_topics(topics, CreateOptions::default()).await);
        }
    }

    // Before the settings, because a topic with a key index cannot grow.
    let grown: Vec<_> = plans.iter().filter(|plan| plan.grows_from().is_some()).collect();
    for chunk in grown.chunks(TOPICS_PER_REQUEST) {
        if !failures.skips(chunk) {
            failures.note(chunk, add_partitions(admin, chunk).await);
        }
    }

    let altered: Vec<_> = plans.iter().filter(|plan| !plan.changes.is_empty()).collect();
    for chunk in altered.chunks(TOPICS_PER_REQUEST) {
        if !failures.skips(chunk) {
            let alterations = chunk.iter().map(|plan| plan.alteration()).collect();
            failures.note(chunk, admin.alter_topics(alterations, false).await);
        }
    }
    failures.by_topic
}

/// Fails as a whole if the cluster has stopped responding.
async fn add_partitions(admin: &Admin, plans: &[&TopicPlan<'_>]) -> Result<Each<i32>, Error> {
    let mut requests = Vec::new();
    for plan in plans {
        let from = plan.grows_from().expect("invariant: only growing topics get partitions");
        let name = &plan.declared.name;
        // With the expected number, two concurrent runs cannot both add the partitions.
        requests.push(async move {
            (
                name.clone(),
                admin.add_partitions(name, plan.partitions - from, GrowthOptions::expecting(from)).await,
            )
        });
    }

    let results: Each<i32> = stream::iter(requests).buffered(CONCURRENT_TOPICS).collect().await;
    let is_unanswered =
        |result: &Result<i32, Error>| result.as_ref().is_err_and(|error| error.reason().is_none());
    match results.first() {
        Some((_, Err(error))) if results.iter().all(|(_, result)| is_unanswered(result)) => {
            Err(error.clone())
        }
        _ => Ok(results),
    }
}

#[derive(Default)]
struct Failures {
    by_topic: BTreeMap<String, Error>,
    /// The error of a whole request. Each further request would only wait for its own timeout.
    fatal: Option<Error>,
}

impl Failures {
    /// After a fatal error, these topics fail with it.
    fn skips(&mut self, plans: &[&TopicPlan<'_>]) -> bool {
        let Some(error) = &self.fatal else { return false };
        for plan in plans {
            self.by_topic.entry(plan.declared.name.clone()).or_insert_with(|| error.clone());
        }
        true
    }

    fn note<T>(&mut self, plans: &[&TopicPlan<'_>], response: Result<Each<T>, Error>) {
        match response {
            Ok(results) => {
                for (plan, (_, result)) in plans.iter().zip(results) {
                    if let Err(error) = result {
                        self.by_topic.entry(plan.declared.name.clone()).or_insert(error);
                    }
                }
            }
            Err(error) => {
                self.fatal = Some(error);
                self.skips(plans);
            }
        }
    }
}
