//! What must hold at all times: no voter's log is deleted, and no replication factor falls unless the operator requests it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use caudal_broker::ids::{Index, NodeId, PartitionId, ReplicaId, TopicId};
use caudal_broker::log::Voters;
use caudal_broker::state::{Catalog, PartitionPlacement};

use super::cluster::Cluster;
use super::host::Power;

#[derive(Default)]
pub(super) struct Observed {
    /// The node of every replica that has ever existed.
    pub(super) nodes: BTreeMap<u64, NodeId>,
    /// The newest Raft configuration that a replica of each partition has applied.
    pub(super) voters: BTreeMap<PartitionId, (Voters, Index)>,
    pub(super) deleted: BTreeSet<ReplicaId>,
    /// Nodes whose hosts have joined again with another volume.
    pub(super) replaced: BTreeSet<NodeId>,
    /// The lowest replication factor of each partition for which the operator has requested a different one.
    pub(super) requested_factors: BTreeMap<PartitionId, usize>,
    /// How often a partition's target has changed.
    pub(super) moves: usize,
    /// How many of these changes replaced the target of a move.
    pub(super) retargets: usize,
    /// How many replicas these changes have added.
    pub(super) copies: usize,
    /// Whether a broker has written to its disk since the voters were last observed.
    pub(super) has_writes: bool,
}

pub(super) fn describe(placement: &PartitionPlacement) -> String {
    let list = |replicas: &[(NodeId, ReplicaId)]| {
        replicas.iter().map(|(node, replica)| format!("{node}#{replica}")).collect::<Vec<_>>().join(" ")
    };
    match &placement.moving {
        Some(target) => {
            format!(
                "{:?} {} -> {} ({})",
                placement.reason,
                list(&placement.replicas),
                list(target),
                list(&placement.cancelled)
            )
        }
        None => list(&placement.replicas),
    }
}

fn members(catalog: &Catalog) -> String {
    let flag = |is_set, name| if is_set { name } else { "" };
    let members = catalog.members().map(|it| {
        format!(
            "{}#{}{}{}",
            it.id,
            it.control,
            flag(it.draining, " draining"),
            flag(it.removing, " removing")
        )
    });
    format!("level {}, members {}", catalog.level_in_use(), members.collect::<Vec<_>>().join(", "))
}

impl Cluster {
    /// Checks the catalog of a host, if it is the newest.
    pub(super) fn observe_catalog(&mut self, at: usize) {
        let Some(broker) = &self.hosts[at].broker else { return };
        let Some(catalog) =
            broker.catalog.as_ref().filter(|it| it.revision() > self.catalog.revision()).cloned()
        else {
            return;
        };
        let before = std::mem::replace(&mut self.catalog, Arc::clone(&catalog));
        // The controller may have planned a move just before a broker joined.
        let remaining = self.remaining_members(&before).min(self.remaining_members(&catalog));
        for (id, placement) in catalog.topics().flat_map(|topic| topic.placements()) {
            let previous = before.placement_of(id);
            if previous != Some(placement) {
                self.observed.nodes.extend(placement.all().map(|(node, replica)| (replica.0, node)));
                if id != PartitionId::CONTROL {
                    self.observe_placement(id, previous.unwrap_or(placement), placement, remaining);
                }
            }
        }
        if members(&before) != members(&catalog) {
            self.observe_members(&before, &catalog);
        }
    }

    fn observe_members(&mut self, before: &Catalog, catalog: &Catalog) {
        self.note(members(catalog));
        self.links.have_changed = true;
        for new in catalog.members().filter(|it| it.id >= before.next_node()) {
            let predecessors =
                catalog.members().filter(|it| it.id < new.id && it.peer_address == new.peer_address);
            self.observed.replaced.extend(predecessors.map(|it| it.id));
        }
        // A broker exits when it has been removed.
        for at in 0..self.hosts.len() {
            let host = &self.hosts[at];
            let is_removed =
                host.node().is_some_and(|it| it < catalog.next_node() && catalog.member(it).is_none());
            if host.power != Power::Dead && is_removed {
                self.kill(at);
            }
        }
    }

    /// The number of members that are neither being removed nor replaced.
    fn remaining_members(&self, catalog: &Catalog) -> usize {
        catalog.members().filter(|it| !it.removing && !self.observed.replaced.contains(&it.id)).count()
    }

    fn observe_placement(
        &mut self,
        id: PartitionId,
        before: &PartitionPlacement,
        after: &PartitionPlacement,
        remaining: usize,
    ) {
        self.note(format!("  {id}: {}", describe(after)));
        if before.wanted() != after.wanted() {
            self.observed.moves += 1;
            self.observed.retargets += usize::from(before.moving.is_some());
            self.observed.copies +=
                after.wanted().iter().filter(|new| before.all().all(|old| old != **new)).count();
        }
        let least = match self.observed.requested_factors.get(&id) {
            Some(factor) => *factor,
            None if id.topic == TopicId::GROUPS && remaining < 3 => 1,
            None => before.wanted().len(),
        };
        self.require(after.wanted().len() >= least, &format!("the replication factor of {id} falls"));
    }

    pub(super) fn observe_voters(&mut self) {
        if !std::mem::take(&mut self.observed.has_writes) {
            return;
        }
        let mut changed = BTreeSet::new();
        for broker in self.hosts.iter().flat_map(|host| &host.broker) {
            for id in broker.views.keys() {
                if let Some((voters, index)) = broker.machine(*id).voters(*id)
                    && !voters.voters.is_empty()
                    && self.observed.voters.get(id).is_none_or(|(_, newest)| index > *newest)
                {
                    self.observed.voters.insert(*id, (voters, index));
                    changed.insert(*id);
                }
            }
        }
        for id in changed {
            let Voters { voters, voters_outgoing, learners, .. } = &self.observed.voters[&id].0;
            self.note(format!("    {id}: voters {voters:?} {voters_outgoing:?}, learners {learners:?}"));
        }
        for (id, (voters, _)) in &self.observed.voters {
            let Some(placement) = self.catalog.placement_of(*id) else { continue };
            for voter in voters.voters.iter().chain(&voters.voters_outgoing).map(|it| ReplicaId(*it)) {
                if self.observed.deleted.contains(&voter) || placement.all().all(|(_, it)| it != voter) {
                    self.fail(&format!("replica {voter} of {id} is deleted, but votes: {voters:?}"));
                }
            }
        }
    }

    pub(super) fn voting_nodes(&self, id: PartitionId) -> BTreeSet<NodeId> {
        let voters = &self.observed.voters[&id].0;
        voters.voters.iter().chain(&voters.voters_outgoing).map(|it| self.observed.nodes[it]).collect()
    }
}
