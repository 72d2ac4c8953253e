//! Which broker leads a partition, as far as this one knows.

use caudal_broker_base::ids::{NodeId, PartitionId, ReplicaId, Term};

use crate::views::Views;
use crate::views::partition_view::{PartitionState, PartitionView};

impl Views {
    /// The leader of a partition and its epoch: as its replica here knows it, or else from the leader's status. If a closed
    /// replica is the only one, its remaining records can be read here.
    pub fn leader(&self, id: PartitionId) -> (Option<NodeId>, Term) {
        let view = self.partition(id);
        let here = view.as_ref().map(|view| view.state());
        if let (Some(view), Some(state)) = (&view, &here)
            && self.can_know_leader(view, state)
        {
            if state.leader.is_some() {
                return (state.leader, state.epoch);
            }
            // A candidate's term may never have a leader. Kafka's Java client remembers the highest epoch that it has seen, and
            // would then ignore the real leader.
            let last_led = self.status(id).map_or(state.epoch, |status| Term(status.term));
            return (None, state.epoch.min(last_led));
        }
        let catalog = self.catalog();
        let placement =
            catalog.topic_by_id(id.topic).and_then(|topic| topic.partitions.get(id.partition as usize));
        let is_open = here.as_ref().is_some_and(|state| state.closed.is_none());
        if let Some(state) = here.filter(|_| placement.is_some_and(|only| only.all().count() == 1)) {
            return (self.node(), state.epoch);
        }
        let Some(status) = self.status(id) else { return (None, Term(0)) };
        let leads = |(_, replica): &(NodeId, ReplicaId)| replica.0 == status.leader;
        let leader = placement.and_then(|placement| placement.all().find(leads)).map(|(node, _)| node);
        // A replica here that has stepped down is newer than its own last status.
        let has_stepped_down = |node: &NodeId| is_open && Some(*node) == self.node();
        (leader.filter(|node| !has_stepped_down(node)), Term(status.term))
    }

    /// A closed or quarantined replica hears no leader. Neither does a candidate whose disk has stalled: it ignores the leader of the previous
    /// term, but cannot request votes until its new term is synced. The other replicas then continue under that leader.
    fn can_know_leader(&self, view: &PartitionView, state: &PartitionState) -> bool {
        let is_stuck =
            state.leader.is_none() && view.is_replicated() && self.demotion.is_disk_stalled(view.shard);
        state.closed.is_none() && !state.quarantined && !is_stuck
    }

    /// The leader to show to operators: none if its broker is down, or if too few voters are up for it to lead. Requests are
    /// routed by [`Views::leader`] instead, because a broker can count as down by mistake for a moment.
    pub fn reported_leader(&self, id: PartitionId) -> (Option<NodeId>, Term) {
        let (leader, term) = self.leader(id);
        (leader.filter(|node| self.is_running(*node) && !self.has_lost_quorum(id, term)), term)
    }

    /// Whether the voters in the status of this term have no majority. No status reports the end of a leadership, and a learner
    /// remembers its leader indefinitely. A voter notices it by itself.
    fn has_lost_quorum(&self, id: PartitionId, term: Term) -> bool {
        let voters = self.status(id).filter(|status| status.term >= term.0).and_then(|status| status.voters);
        let catalog = self.catalog();
        let (Some(known), Some(placement)) = (voters, catalog.placement_of(id)) else { return false };
        let homes = || placement.all().filter(|(_, replica)| known.voters.contains(&replica.0));
        let is_informed = self.partition(id).is_some_and(|view| self.can_know_leader(&view, &view.state()));
        let votes_here = is_informed && homes().any(|(node, _)| Some(node) == self.node());
        let down = homes().filter(|(node, _)| !self.is_running(*node)).count();
        !votes_here && down > 0 && 2 * down >= known.voters.len()
    }

    /// The number of partitions in the cluster without a [reported leader](Views::reported_leader).
    pub fn offline_partitions(&self) -> usize {
        let catalog = self.catalog();
        let all = catalog.topics().flat_map(|topic| topic.placements());
        all.filter(|(id, _)| self.reported_leader(*id).0.is_none()).count()
    }
}
