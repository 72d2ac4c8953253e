//! Tells health about the queues that stay blocked until an operator acts, and about those that lose jobs.

use std::collections::{BTreeMap, BTreeSet};

use caudal_broker_runtime::views::problems::ProblemKind;
use caudal_display::counted::counted;
use caudal_display::escape::shell_word;
use caudal_proto::queue::{DEAD_LETTER_TOPIC, REMOVALS_ACCEPTED, accepted_removals};
use caudal_proto::timer::{TIMER_ANNOTATION, queue_of_timer};
use caudal_proto::v1;

use super::findings::recreated;
use super::limits::WARNINGS_MAX;
use crate::QueueContext;

/// `queues` are all that this broker coordinates. `others` are the warnings about further queues.
pub(crate) fn report(context: &QueueContext, queues: &[v1::QueueDescription], others: Vec<(String, String)>) {
    let warning = |description: &v1::QueueDescription| {
        let queue = description.queue.as_ref()?;
        // The members of a share group add the new topic themselves.
        let is_recreated = |it: &&v1::QueueTopic| {
            it.deleted && !queue.share_group && context.api.topic_id(&it.topic).is_some()
        };
        let problem = description.forwarding.as_ref().map_or(&description.owner_problem, |it| &it.problem);
        let text = Some(problem.clone()).filter(|problem| !problem.is_empty());
        let text =
            text.or_else(|| queue.topics.iter().find(is_recreated).map(|_| recreated("One of its topics")))?;
        Some((queue.name.clone(), text))
    };
    context.api.views().problems.replace(
        ProblemKind::QueueBlocked,
        queues.iter().filter_map(warning).chain(others).take(WARNINGS_MAX).collect(),
    );
}

/// `keeping` has the names of the queues that promise to keep their jobs.
pub(crate) fn report_losses(
    context: &QueueContext,
    queues: &[v1::QueueDescription],
    keeping: &BTreeSet<String>,
) {
    let mut dropping = BTreeMap::new();
    let mut removed = BTreeMap::new();
    for description in queues {
        let Some(queue) = description.queue.as_ref().filter(|queue| keeping.contains(&queue.name)) else {
            continue;
        };
        let name = shell_word(&queue.name);
        if !queue.settings.contains_key(DEAD_LETTER_TOPIC) && dropping.len() < WARNINGS_MAX {
            let text = format!(
                "it drops the jobs that are rejected or out of attempts: run `caudal queue alter {name}` with \
                 --dead-letter-topic TOPIC to keep them, or with --drop-failed if that is intended"
            );
            dropping.insert(queue.name.clone(), text);
        }

        let count = unaccepted_removals(context, queue, description);
        if count > 0 && removed.len() < WARNINGS_MAX {
            let is_timer = queue.annotations.contains_key(TIMER_ANNOTATION);
            let subject = queue_of_timer(&queue.name).filter(|_| is_timer).unwrap_or(&queue.name);
            let text = format!(
                "a retention limit, a trim or a topic's deletion has removed {} before the queue finished them: raise the limit or add workers, \
                 and acknowledge the loss with `caudal queue alter {name} --accept-removed`",
                counted(count, "job")
            );
            removed.insert(subject.to_owned(), text);
        }
    }

    let problems = &context.api.views().problems;
    problems.replace(ProblemKind::QueueDrops, dropping);
    problems.replace(ProblemKind::JobsRemoved, removed);
}

/// What compaction removes is not told from other losses, and was chosen with the topic.
fn unaccepted_removals(context: &QueueContext, queue: &v1::Queue, description: &v1::QueueDescription) -> u64 {
    let compacts = |topic: &v1::QueueTopic| {
        context.api.views().topic_by_name(&topic.topic).is_some_and(|it| it.config.compacts)
    };
    if queue.topics.iter().any(compacts) {
        return 0;
    }
    let accepted =
        queue.annotations.get(REMOVALS_ACCEPTED).map_or(0, |text| accepted_removals(text, queue.created_ms));
    description.totals.unwrap_or_default().removed.saturating_sub(accepted)
}
