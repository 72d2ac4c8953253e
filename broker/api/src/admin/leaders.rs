//! Waits until new partitions accept records, so that a topic can be used when its creation is answered.

use std::collections::VecDeque;
use std::time::Duration;

use caudal_broker_base::ids::{NodeId, PartitionId, TopicId};
use caudal_broker_runtime::lifecycle::Phase;
use caudal_broker_runtime::views::all_by_now;
use tokio::time::timeout;

use crate::{RequestContext, limits};

/// Waits until every partition with a replica here has a leader, or is closed. `topics` are ids and numbers of partitions. The
/// wait has a limit: the topics exist in any case, and requests to a late partition say what is wrong.
pub(super) async fn wait(context: &RequestContext, topics: &[(TopicId, i32)]) {
    let mut changes = context.views.changes();
    // Each with the number of its partitions that had a leader already.
    let mut waiting: VecDeque<_> = topics.iter().map(|topic| (*topic, 0)).collect();
    let wait = async {
        loop {
            while waiting.pop_front_if(|(topic, led)| all_lead(context, *topic, led)).is_some() {}
            if waiting.is_empty() || changes.changed().await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        // Reaching the limit is no failure, see above.
        _ = timeout(Duration::from_millis(limits::CREATE_WAIT_MS), wait) => {}
        () = context.life.reached(Phase::Stopping) => {}
    }
}

fn all_lead(context: &RequestContext, (id, partitions): (TopicId, i32), led: &mut usize) -> bool {
    let Some(topic) = context.views.topic_by_id(id) else { return false };
    let here = context.views.node();
    let lives_here = |nodes: &[(NodeId, _)]| nodes.iter().any(|(node, _)| Some(*node) == here);
    let own = topic.placements().filter(|(_, placement)| lives_here(&placement.replicas));
    topic.partition_count() >= partitions && all_by_now(own, led, |(id, _)| leads(context, id))
}

fn leads(context: &RequestContext, id: PartitionId) -> bool {
    context.views.partition(id).is_some_and(|view| {
        let state = view.state();
        state.ready
            || state.closed.is_some()
            || state.leader.is_some_and(|node| Some(node) != context.views.node())
    })
}
