//! Whether the replicas on this broker have caught up since it started, whether it has taken over from the brokers that it
//! replaces, and whether its links work. A rolling restart waits for all three.

use caudal_broker_base::ids::{NodeId, PartitionId, ReplicaId};
use caudal_broker_runtime::views::Views;
use caudal_broker_runtime::views::partition_view::PartitionState;
use caudal_broker_state::{Catalog, PartitionPlacement};
use caudal_proto::peer::PartitionStatus;

/// Which replicas are not in sync, as text; `None` if all are.
///
/// A sole replica has nothing to catch up with. The target of a move is not needed for a quorum, and may copy for hours.
pub(crate) fn problem(views: &Views) -> Option<String> {
    let (is_current, catalog) = (views.topics_are_known(), views.catalog());
    // The command that registers a broker also records which ones it replaces.
    let Some(node) = views.node().filter(|node| is_current && catalog.member(*node).is_some()) else {
        return Some("the broker has not loaded the cluster's current metadata yet".to_owned());
    };
    if let Some(problem) = takeover_problem(&catalog, node, views.status(PartitionId::CONTROL).as_ref()) {
        return Some(problem);
    }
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
    let Some((topic, partition)) = behind.next() else { return link_problem(views, &catalog, node) };
    Some(format!(
        "replicas on this broker are not in sync yet: {topic}:{partition} and {} more; see `caudal cluster health`",
        behind.count()
    ))
}

/// Being in sync needs only the links to the leaders. When the next broker stops, a quorum can depend on any other link.
fn link_problem(views: &Views, catalog: &Catalog, node: NodeId) -> Option<String> {
    let settled = &views.demotion.assessment().settled_peers;
    let peer = catalog.members().map(|member| member.id).find(|id| *id != node && !settled.contains(id))?;
    Some(format!("the link to node {peer} does not work in both directions yet; see `caudal cluster health`"))
}

/// Which partitions would lose their quorum with one more broker, because they may still count on a predecessor of `node`.
fn takeover_problem(catalog: &Catalog, node: NodeId, control: Option<&PartitionStatus>) -> Option<String> {
    catalog.members().filter(|member| member.replaced_by == Some(node)).find_map(|predecessor| {
        let mut remaining = catalog.topics().flat_map(|topic| {
            let waiting = topic.placements().filter(move |(_, placement)| match topic.is_control() {
                true => may_vote(control, predecessor.control),
                false => depends_on(placement, predecessor.id),
            });
            waiting.map(move |(id, _)| (&topic.name, id.partition))
        });
        let (topic, partition) = remaining.next()?;
        Some(format!(
            "this broker is taking over from node {}: {topic}:{partition} and {} more remain; see `caudal \
             cluster balancer status`",
            predecessor.id,
            remaining.count()
        ))
    })
}

/// Any replica may vote until its move has ended. A sole replica cannot be recreated, so waiting for that would never end.
fn depends_on(placement: &PartitionPlacement, node: NodeId) -> bool {
    let is_replicated = placement.replicas.len().max(placement.wanted().len()) > 1;
    is_replicated
        && placement.replica_on(node).is_some()
        && placement.replicas.iter().any(|(home, _)| *home != node)
}

/// Until a change of the voters is settled, some of them would elect a leader by the previous ones.
fn may_vote(status: Option<&PartitionStatus>, replica: ReplicaId) -> bool {
    let voters = status.filter(|status| status.settled).and_then(|status| status.voters.as_ref());
    voters.is_none_or(|it| it.voters.contains(&replica.0) || it.voters_outgoing.contains(&replica.0))
}

/// Both sides must agree. The replica knows only what was committed when a leader first contacted it, and a new leader reports
/// every follower as in sync for a second.
fn is_in_sync(state: &PartitionState, status: Option<&PartitionStatus>, replica: ReplicaId) -> bool {
    let confirmed = status.is_some_and(|status| !status.behind.contains(&replica.0));
    state.current && state.leader.is_some() && (state.ready || confirmed)
}

#[cfg(test)]
mod tests {
    use caudal_broker_base::ids::Term;
    use caudal_proto::peer::Voters;

    use super::*;

    #[test]
    fn a_takeover_waits_for_every_replica_that_can_be_recreated() {
        let on = |nodes: &[u8]| -> Vec<_> {
            nodes.iter().map(|node| (NodeId((*node).into()), ReplicaId((*node).into()))).collect()
        };
        let waits = |replicas: &[u8], target: &[u8], cancelled: &[u8]| {
            let (moving, cancelled) = (Some(on(target)), on(cancelled));
            depends_on(
                &PartitionPlacement { moving, cancelled, ..PartitionPlacement::new(on(replicas)) },
                NodeId(3),
            )
        };
        assert!(waits(&[1, 2, 3], &[1, 2, 4], &[]));
        assert!(waits(&[1, 2, 5], &[1, 2, 4], &[3]), "an abandoned target may vote");
        assert!(waits(&[1], &[1, 2, 3], &[]));
        assert!(!waits(&[1, 2, 5], &[1, 2, 4], &[]));
        assert!(!waits(&[3], &[3], &[]) && !waits(&[3], &[1, 2, 4], &[]), "the only replica is gone");
    }

    #[test]
    fn a_predecessor_counts_as_a_control_voter_until_its_departure_is_settled() {
        let votes = |voters: &[u64], outgoing: &[u64], settled| {
            let voters =
                Voters { voters: voters.to_vec(), voters_outgoing: outgoing.to_vec(), ..Default::default() };
            may_vote(
                Some(&PartitionStatus { voters: Some(voters), settled, ..Default::default() }),
                ReplicaId(3),
            )
        };
        assert!(may_vote(None, ReplicaId(3)) && votes(&[1, 2, 3], &[], true));
        assert!(votes(&[1, 2, 4], &[1, 2, 3], true) && votes(&[1, 2, 4], &[], false));
        assert!(!votes(&[1, 2, 4], &[], true));
    }

    #[test]
    fn a_follower_is_in_sync_if_it_has_caught_up_and_its_leader_confirms_that() {
        let follower = PartitionState {
            leader: Some(NodeId(2)),
            epoch: Term(1),
            ready: false,
            current: true,
            replicas: [].into(),
            closed: None,
            quarantined: false,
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
