//! The cluster: its members, the voters of the control partition, and moves of replicas. The leader of the control partition
//! decides by commands; every broker acts on committed ones.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use caudal_broker_base::ids::{NodeId, PartitionId, ReplicaId, ShardId};
use caudal_broker_state::{
    Catalog, Command, FIRST_CONTROL_REPLICA, FIRST_LEVEL, FIRST_NODE, Member, NewMember,
};
use caudal_proto::peer;
use uuid::Uuid;

use super::Node;
use super::event::{DiskSpace, Effect, Now};
use super::partition::{Partition, new_message};
use super::placement::ReplicaPlacement;
use super::shard_message::ShardMessage;
use crate::consensus::voters_from_peer;
use crate::limits::{CONTROL_VOTERS, CONTROL_VOTERS_OF_FIVE, MOVES_AT_ONCE};

impl Node {
    /// The brokers that the cluster began with, in the order of their numbers.
    fn founding_members(&self) -> Vec<NewMember> {
        let own = self.options.identity.entry();
        let founders = self.options.identity.founders.iter();
        founders
            .map(|founder| match founder.uuid == own.uuid {
                true => own.clone(),
                false => NewMember {
                    uuid: founder.uuid,
                    address: String::new(),
                    peer_address: founder.peer_address.clone(),
                    rack: None,
                    // Until the broker announces its own level.
                    level: FIRST_LEVEL,
                },
            })
            .collect()
    }

    /// Sends this broker's addresses, rack and level to the leader of the control partition until the catalog has them. If no
    /// leader is known, every voter gets them: a broker with a new address can reach the voters, but they cannot reach it.
    pub(super) fn announce(&mut self) {
        let Some(control) = &self.control else { return };
        let own = self.options.identity.entry();
        let known = control.catalog.member_by_uuid(own.uuid);
        if known.is_none_or(|member| member.is(&own)) {
            return;
        }
        let said = peer::Join {
            node_uuid: bytes::Bytes::copy_from_slice(own.uuid.as_bytes()),
            grpc_address: own.address,
            peer_address: own.peer_address,
            rack: own.rack.unwrap_or_default(),
            level: own.level,
            lost_control: 0,
        };
        let to = self.to_control_leader().map_or_else(|| self.to_control_voters(), |leader| vec![leader]);
        for (mut message, to) in to {
            message.announce = Some(Box::new(said.clone()));
            self.shard.send(to, peer::Class::Control, message);
        }
    }

    /// Messages to the other voters of the control partition, for when its leader is not known.
    fn to_control_voters(&self) -> Vec<(peer::Message, NodeId)> {
        let Some(partition) = self.partitions.get(&PartitionId::CONTROL) else { return Vec::new() };
        let Some(replica) = partition.replica().filter(|replica| replica.leader().is_none()) else {
            return Vec::new();
        };
        let (here, voters) = (replica.id(), replica.voters());
        let others = partition.placement().nodes.iter().filter(|(id, _)| **id != here && voters.has(id.0));
        others.map(|(id, node)| (new_message(PartitionId::CONTROL, here, *id), *node)).collect()
    }

    /// A message to the leader of the control partition, and the leader's broker; `None` if that is this one or not known.
    pub(super) fn to_control_leader(&self) -> Option<(peer::Message, NodeId)> {
        let partition = self.partitions.get(&PartitionId::CONTROL)?;
        let replica = partition.replica()?;
        let leader = replica.leader().filter(|leader| *leader != replica.id())?;
        let message = new_message(PartitionId::CONTROL, replica.id(), leader);
        Some((message, *partition.placement().nodes.get(&leader)?))
    }

    /// Handles the announcement of another broker.
    pub(super) fn announced(
        &mut self,
        now: Now,
        id: PartitionId,
        from: NodeId,
        said: peer::Join,
        disk: &mut dyn DiskSpace,
    ) {
        let Some(control) = self.control.as_ref().filter(|_| id == PartitionId::CONTROL) else { return };
        let Ok(uuid) = Uuid::from_slice(&said.node_uuid) else { return };
        let rack = Some(said.rack).filter(|rack| !rack.is_empty());
        let (address, peer_address) = (said.grpc_address, said.peer_address);
        let said = NewMember { uuid, address, peer_address, rack, level: said.level };
        let member = control.catalog.member_by_uuid(uuid).filter(|member| member.id == from);
        let fits = control.catalog.check_release(said.level).is_ok();
        if fits && member.is_some_and(|member| !member.is(&said)) {
            self.propose_own(now, &Command::RegisterNode(said), disk);
        }
    }

    /// The placement of the control partition's replicas, and which of them should vote.
    pub(super) fn control_placement(&self) -> ReplicaPlacement {
        let identity = &self.options.identity;
        let founders = (0..).zip(&identity.founders);
        let mut nodes: BTreeMap<ReplicaId, NodeId> = founders
            .map(|(at, _)| (ReplicaId(FIRST_CONTROL_REPLICA.0 + at), NodeId(FIRST_NODE.0 + at as i32)))
            .collect();
        let founded = nodes.contains_key(&identity.control);
        let mut voters: Vec<ReplicaId> = nodes.keys().copied().collect();
        let mut learners = Vec::new();
        if let Some(catalog) = self.control.as_ref().map(|control| &control.catalog)
            && catalog.members().len() > 0
        {
            nodes = catalog.members().map(|member| (member.control, member.id)).collect();
            voters = self.control_voters(catalog);
            learners = nodes.keys().copied().filter(|replica| !voters.contains(replica)).collect();
        }
        nodes.insert(identity.control, identity.node);
        let born = if founded { voters.clone() } else { Vec::new() };
        ReplicaPlacement {
            here: identity.control,
            nodes,
            voters,
            learners,
            born,
            successor: None,
            move_rate: None,
        }
    }

    /// The current voters stay unless their brokers are removed; the lowest numbers join them.
    fn control_voters(&self, catalog: &Catalog) -> Vec<ReplicaId> {
        let replica = self.partitions.get(&PartitionId::CONTROL).and_then(Partition::replica);
        let voting: BTreeSet<u64> =
            replica.iter().flat_map(|replica| &replica.voters().voters).copied().collect();
        let mut members: Vec<&Member> = catalog.members().filter(|member| !member.removing).collect();
        members.sort_by_key(|member| (!voting.contains(&member.control.0), member.id));
        let five = members.len() >= CONTROL_VOTERS_OF_FIVE && voting.len() >= CONTROL_VOTERS_OF_FIVE;
        members.truncate(if five { CONTROL_VOTERS_OF_FIVE } else { CONTROL_VOTERS });
        members.sort_by_key(|member| member.id);
        members.into_iter().map(|member| member.control).collect()
    }

    /// Called when the members of the cluster have changed.
    pub(super) fn members_changed(&mut self) {
        let placement = Arc::new(self.control_placement());
        if let Some(partition) = self.partitions.get_mut(&PartitionId::CONTROL) {
            partition.place(placement);
        }
        let Some(control) = &self.control else { return };
        let unfit: BTreeSet<NodeId> = control
            .catalog
            .members()
            .filter(|member| !member.takes_replicas())
            .map(|member| member.id)
            .collect();
        if unfit != *self.shard.unfit {
            let unfit = Arc::new(unfit);
            self.shard.unfit = Arc::clone(&unfit);
            for shard in 0..self.options.shards {
                let message = ShardMessage::Draining(Arc::clone(&unfit));
                self.shard.tell(Effect::ToShard { shard: ShardId(shard), message });
            }
        }
    }

    /// What the leader of the control partition decides by itself, one command at a time.
    pub(super) fn lead_cluster(&mut self, now: Now, disk: &mut dyn DiskSpace) {
        let Some(control) = &self.control else { return };
        if control.own_command > control.catalog.applied() {
            return;
        }
        if control.catalog.members().len() == 0 {
            let members = self.founding_members();
            return self.propose_own(now, &Command::Found { members }, disk);
        }
        let own = self.options.identity.entry();
        if control.catalog.member_by_uuid(own.uuid).is_some_and(|member| !member.is(&own)) {
            return self.propose_own(now, &Command::RegisterNode(own), disk);
        }
        if let Some(command) = control.catalog.missing_groups(self.options.group_partitions) {
            return self.propose_own(now, &command, disk);
        }
        let moving = control.catalog.moving().count();
        if let Some((partition, to)) =
            control.catalog.wanted_moves(MOVES_AT_ONCE.saturating_sub(moving).min(1)).pop()
        {
            return self.propose_own(now, &Command::StartMove { partition, to, rate: None }, disk);
        }
        if let Some(node) = control.catalog.to_forget().filter(|node| !self.votes_in_control(*node)) {
            self.propose_own(now, &Command::Forget { node }, disk);
        }
    }

    /// Whether the control partition may need this broker to elect a leader.
    fn votes_in_control(&self, node: NodeId) -> bool {
        let Some(partition) = self.partitions.get(&PartitionId::CONTROL) else { return true };
        let Some(replica) = partition.replica().filter(|_| partition.are_voters_settled()) else {
            return true;
        };
        let voters = replica.voters();
        partition.placement().nodes.iter().any(|(replica, home)| *home == node && voters.has(replica.0))
    }

    pub(super) fn propose_own(&mut self, now: Now, command: &Command, disk: &mut dyn DiskSpace) {
        let index = self.propose_command(now, command, disk);
        if let (Some(control), Ok(index)) = (&mut self.control, index) {
            control.own_command = index;
        }
    }

    /// Handles statuses of partitions from their leaders. A move ends when its new replicas vote, and a replica that lost
    /// entries can be replaced.
    pub(super) fn statuses(
        &mut self,
        now: Now,
        statuses: &[peer::PartitionStatus],
        disk: &mut dyn DiskSpace,
    ) {
        let tick = self.shard.ticks;
        for status in statuses {
            if status.level > 0 {
                // The coordinator tries again until the cluster uses the level.
                let _ = self.need_level(now, status.level, disk);
            }
            let Some(control) = &mut self.control else { return };
            control.heard.note_leader(&control.catalog, status, tick);
            // The leader repeats its status, and a second command for the same move has no effect. Many moves may end at once.
            if let Some((partition, replicas)) = finished(&control.catalog, status) {
                self.propose_own(now, &Command::FinishMove { partition, replicas }, disk);
            }
        }
        self.replace_lost(now, statuses, disk);
    }
}

/// The partition whose move ends with this status, and its voters.
fn finished(catalog: &Catalog, status: &peer::PartitionStatus) -> Option<(PartitionId, Vec<ReplicaId>)> {
    let partition = PartitionId::of_fields(&status.topic_id, status.partition)?;
    let at = usize::try_from(partition.partition).ok()?;
    let placement = catalog.topic_by_id(partition.topic)?.partitions.get(at)?;
    let target = placement.moving.as_ref()?;
    let voters = voters_from_peer(status.voters.clone()?);
    let settled = status.settled && voters.voters_outgoing.is_empty() && voters.learners.is_empty();
    let same = voters.voters.len() == target.len()
        && target.iter().all(|(_, replica)| voters.voters.contains(&replica.0));
    let leader = target.iter().any(|(_, replica)| replica.0 == status.leader);
    // The status is older than the last change of the placement, so it does not count for the current move.
    let all: BTreeSet<u64> = placement.all().map(|(_, replica)| replica.0).collect();
    let newest = status.wanted.iter().copied().eq(target.iter().map(|(_, replica)| replica.0))
        && status.replicas.iter().copied().eq(all);
    (settled && same && leader && newest)
        .then(|| (partition, target.iter().map(|(_, replica)| *replica).collect()))
}

#[cfg(test)]
mod tests {
    use caudal_broker_base::ids::TopicId;
    use caudal_broker_state::TopicSpec;

    use super::*;

    const TOPIC: TopicId = TopicId(Uuid::from_u128(9));

    fn catalog(commands: impl IntoIterator<Item = Command>) -> Catalog {
        let member = |number: i32| NewMember {
            uuid: Uuid::from_u128(number as u128),
            address: format!("n{number}:7171"),
            peer_address: format!("n{number}:7172"),
            rack: None,
            level: FIRST_LEVEL,
        };
        let nodes = (1..=3).map(NodeId).collect();
        let spec =
            TopicSpec { id: TOPIC, name: "t".into(), partitions: vec![nodes], values: Default::default() };
        let found = Command::Found { members: (1..=4).map(member).collect() };
        let mut catalog = Catalog::default();
        for command in [found, Command::CreateTopics { topics: vec![spec], if_not_exists: false }]
            .into_iter()
            .chain(commands)
        {
            catalog.apply(command);
        }
        catalog
    }

    /// The status of a leader that knows this placement and has these voters.
    fn word(acts_on: &Catalog, voters: &[u64]) -> peer::PartitionStatus {
        let placement = &acts_on.topic_by_id(TOPIC).unwrap().partitions[0];
        let mut replicas: Vec<u64> = placement.all().map(|(_, replica)| replica.0).collect();
        replicas.sort_unstable();
        peer::PartitionStatus {
            topic_id: bytes::Bytes::copy_from_slice(TOPIC.as_bytes()),
            leader: voters[0],
            voters: Some(peer::Voters { voters: voters.to_vec(), ..Default::default() }),
            settled: true,
            replicas,
            wanted: placement.wanted().iter().map(|(_, replica)| replica.0).collect(),
            ..Default::default()
        }
    }

    #[test]
    fn a_move_ends_by_the_word_of_a_leader_that_acts_on_it() {
        let id = PartitionId { topic: TOPIC, partition: 0 };
        let begin = || Command::StartMove { partition: id, to: [1, 2, 4].map(NodeId).to_vec(), rate: None };
        let cancel = || Command::CancelMove { partition: id };
        let (before, moving) = (catalog([]), catalog([begin()]));
        let cancelled = catalog([begin(), cancel()]);
        let ends = |catalog: &Catalog, status: peer::PartitionStatus| finished(catalog, &status).is_some();
        // The members have replicas 1 to 4 of the control partition. The topic has 5, 6 and 7, and 8 is new.
        assert!(!ends(&before, word(&before, &[5, 6, 7])), "nothing moves");
        assert!(!ends(&moving, word(&moving, &[5, 6, 7])));
        assert!(ends(&moving, word(&moving, &[5, 6, 8])));
        assert!(ends(&cancelled, word(&cancelled, &[5, 6, 7])));
        for old in [&before, &moving] {
            assert!(!ends(&cancelled, word(old, &[5, 6, 7])), "it may have moved on since");
        }
        let waits = peer::PartitionStatus { settled: false, ..word(&moving, &[5, 6, 8]) };
        assert!(!ends(&moving, waits));
        assert!(!ends(&moving, word(&moving, &[7, 5, 6, 8])));
    }
}
