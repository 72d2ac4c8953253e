//! Health warnings for the queues that stay blocked until an operator acts.

use caudal_broker_runtime::views::problems::ProblemKind;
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
