//! Whether the replicas on this broker have caught up since it started, which a rolling restart waits for.

use caudal_broker_base::ids::ReplicaId;
use caudal_broker_runtime::partition_view::PartitionState;
use caudal_broker_runtime::views::Views;
use caudal_proto::peer::PartitionStatus;

/// Which replicas are not in sync, as text; `None` if all are.
///
/// A sole replica has nothing to catch up with. The target of a move is not needed for a quorum, and may copy for hours.
pub(super) fn problem(views: &Views) -> Option<String> {
    let Some(node) = views.node().filter(|_| views.topics_are_known()) else {
        return Some("the broker has not loaded the cluster's current metadata yet".to_owned());
    };
    let catalog = views.catalog();
    let mut behind = catalog.topics().flat_map(|topic| {
        let replicated = topic.placements().filter(|(_, placement)| placement.replicas.len() > 1);
        replicated.filter_map(move |(id, placement)| {
            let (_, replica) = placement.replicas.iter().find(|(home, _)| *home == node)?;
            let status = views.status(id);
            let view = views.partition(id);
            let in_sync = view.is_some_and(|view| is_in_sync(&view.state(), status.as_ref(), *replica));
            (!in_sync).then_some((&topic.name, id.partition))
        })
    });
    let (topic, partition) = behind.next()?;
    Some(format!(
        "replicas on this broker are not in sync yet: {topic}:{partition} and {} more; see `caudal cluster health`",
        behind.count()
    ))
}

/// Both sides must agree. The replica knows only what was committed when a leader first contacted it, and a new leader reports
/// every follower as in sync for a second.
fn is_in_sync(state: &PartitionState, status: Option<&PartitionStatus>, replica: ReplicaId) -> bool {
    let confirmed = status.is_some_and(|status| !status.behind.contains(&replica.0));
    state.current && state.leader.is_some() && (state.ready || confirmed)
}

#[cfg(test)]
mod tests {
    use caudal_broker_base::ids::{NodeId, Term};

    use super::*;

    #[test]
    fn a_follower_is_in_sync_if_it_has_caught_up_and_its_leader_confirms_that() {
        let follower = PartitionState {
            leader: Some(NodeId(2)),
            epoch: Term(1),
            ready: false,
            current: true,
            replicas: [].into(),
            closed: None,
        };
        let check = |state: &PartitionState, behind: Option<u64>| {
            let status = behind.map(|one| PartitionStatus { behind: vec![one], ..Default::default() });
            is_in_sync(state, status.as_ref(), ReplicaId(1))
        };
        assert!(check(&follower, Some(3)), "another replica is behind");
        assert!(!check(&follower, Some(1)), "the leader reports it as behind");
        assert!(!check(&follower, None), "the leader has not reported yet");
        assert!(!check(&PartitionState { current: false, ..follower.clone() }, Some(3)));
        assert!(!check(&PartitionState { leader: None, ..follower.clone() }, Some(3)));
        assert!(check(&PartitionState { ready: true, ..follower }, None), "it is the leader");
    }
}
