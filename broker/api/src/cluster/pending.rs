//! The replicas on this broker that are not known to be healthy yet (ADR 84).
//!
//! A leader's status is up to a second old, and shards report damage once a second. These entries are derived from the
//! replicas at the time of the request, so they have no such delay.

use caudal_broker_base::ids::{NodeId, PartitionId};
use caudal_broker_runtime::views::Views;
use caudal_broker_state::PartitionPlacement;
use caudal_proto::v1;

use super::balancer::required_replicas;
use crate::limits::PROBLEMS_TOLD_MAX;

/// Repairs come first, so that the limit does not hide them behind the replicas of a large new topic.
pub(super) fn of_broker(views: &Views, node: NodeId) -> Vec<v1::Problem> {
    let entry = |kind: &str, subject: String, text: String| v1::Problem {
        node_id: node.0,
        kind: kind.to_owned(),
        subject,
        text,
    };
    let mut pending = Vec::new();
    for view in views.all() {
        let state = view.state();
        let Some(reader) = view.reader().filter(|_| state.closed.is_none()) else { continue };
        if reader.has_pending_repair(state.quarantined) {
            let first = reader.damage().first().map(|range| format!(" from offset {}", range.first));
            let text =
                format!("the replica is damaged{}, and its repair has not ended", first.unwrap_or_default());
            pending.push(entry("damaged", view.place(), text));
        }
    }

    // Until then, the broker does not know which replicas it should have.
    if !views.topics_are_known() {
        let text = "the broker has not loaded the cluster's current metadata yet";
        pending.push(entry("behind", String::new(), text.to_owned()));
    }

    let catalog = views.catalog();
    for topic in catalog.topics() {
        for (id, placement) in topic.placements() {
            if pending.len() < PROBLEMS_TOLD_MAX && is_catching_up(views, node, id, placement) {
                let text = format!("the replica on node {node} has not caught up with its leader yet");
                pending.push(entry("behind", format!("{}:{}", topic.name, id.partition), text));
            }
        }
    }
    pending.truncate(PROBLEMS_TOLD_MAX);
    pending
}

/// Whether the partition needs a replica on this broker that has not caught up since it was opened.
fn is_catching_up(views: &Views, node: NodeId, id: PartitionId, placement: &PartitionPlacement) -> bool {
    if placement.replica_on(node).is_none() {
        return false;
    }
    if let Some(view) = views.partition(id) {
        let state = view.state();
        if state.current || state.leader == Some(node) {
            return false;
        }
    }
    // The additional replica of a balancing move may copy for hours, and is no problem.
    required_replicas(placement, views.status(id).as_ref()).iter().any(|(home, _)| *home == node)
}
