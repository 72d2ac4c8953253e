//! The members of the cluster, and the voters of the control partition.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use caudal_broker_balancer::control_voters;
use caudal_broker_base::ids::{NodeId, PartitionId, ReplicaId, ShardId};
use caudal_broker_state::{Catalog, Command, FIRST_CONTROL_REPLICA, FIRST_NODE, NewMember};
use caudal_proto::peer;
use uuid::Uuid;

use super::Node;
use super::event::{DiskSpace, Effect, Now};
use super::partition::{Partition, new_message};
use super::placement::ReplicaPlacement;
use super::shard_message::ShardMessage;
use crate::limits::{CONTROL_VOTERS, CONTROL_VOTERS_OF_FIVE};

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
                    // A founder that does not support this level cannot take part.
                    level: own.level,
                    name: None,
                },
            })
            .collect()
    }

    /// Sends this broker's addresses, rack and level to the leader of the control partition until the catalog has them. If no
    /// leader is known, every voter gets them: a broker with a new address can reach the voters, but they cannot reach it.
    pub(super) fn announce(&mut self) {
        let Some(control) = &self.control else { return };
        let own = self.options.identity.entry();
        if !control.catalog.is_outdated(&own) {
            return;
        }
        let said = peer::Join {
            node_uuid: bytes::Bytes::copy_from_slice(own.uuid.as_bytes()),
            grpc_address: own.address,
            peer_address: own.peer_address,
            rack: own.rack.unwrap_or_default(),
            name: own.name.unwrap_or_default(),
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
        let name = Some(said.name).filter(|name| !name.is_empty());
        let said = NewMember { uuid, address, peer_address, rack, name, level: said.level };
        let member = control.catalog.member_by_uuid(uuid).filter(|member| member.id == from);
        let fits = control.catalog.check_release(said.level).is_ok();
        if fits && member.is_some() && control.catalog.is_outdated(&said) {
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
            epoch: 0,
            remote_epoch: Default::default(),
            term_floor: Default::default(),
            shrinks: false,
        }
    }

    /// The voters that the control partition should have, with its preferred leader first.
    fn control_voters(&self, catalog: &Catalog) -> Vec<ReplicaId> {
        let replica = self.partitions.get(&PartitionId::CONTROL).and_then(Partition::replica);
        let current = replica.map_or(&[][..], |replica| &replica.voters().voters);
        let members = catalog.members().filter(|member| !member.is_leaving()).count();
        let five = members.min(current.len()) >= CONTROL_VOTERS_OF_FIVE;
        let count = if five { CONTROL_VOTERS_OF_FIVE } else { CONTROL_VOTERS };
        let mut voters = control_voters(catalog, current, count, |node| self.down_ms(node));
        if catalog.members().any(|member| self.down_ms(member.id).is_some()) {
            // Another controller would start that broker's timers again.
            voters.sort_by_key(|voter| *voter != self.options.identity.control);
        }
        voters
    }

    pub(super) fn place_control(&mut self) {
        let placement = Arc::new(self.control_placement());
        if let Some(partition) = self.partitions.get_mut(&PartitionId::CONTROL) {
            partition.place(placement);
        }
    }

    /// Called when the members of the cluster have changed.
    pub(super) fn members_changed(&mut self) {
        self.place_control();
        let Some(control) = &self.control else { return };
        let unfit: BTreeSet<NodeId> = control
            .catalog
            .members()
            .filter(|member| !member.takes_replicas())
            .map(|member| member.id)
            .collect();
        let leaving: BTreeSet<NodeId> =
            control.catalog.members().filter(|member| member.is_leaving()).map(|member| member.id).collect();
        if unfit != *self.shard.unfit || leaving != *self.shard.leaving {
            self.shard.unfit = Arc::new(unfit);
            self.shard.leaving = Arc::new(leaving);
            for shard in 0..self.options.shards {
                let message = ShardMessage::Draining {
                    unfit: Arc::clone(&self.shard.unfit),
                    leaving: Arc::clone(&self.shard.leaving),
                };
                self.shard.tell(Effect::ToShard { shard: ShardId(shard), message });
            }
        }
    }

    /// What the controller proposes to set up the cluster, one command at a time.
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
        if control.catalog.is_outdated(&own) {
            return self.propose_own(now, &Command::RegisterNode(own), disk);
        }
        if let Some(command) = control.catalog.missing_groups(self.options.group_partitions) {
            self.propose_own(now, &command, disk);
        }
    }

    pub(super) fn propose_own(&mut self, now: Now, command: &Command, disk: &mut dyn DiskSpace) {
        let index = self.propose_command(now, command, disk);
        if let (Some(control), Ok(index)) = (&mut self.control, index) {
            control.own_command = index;
        }
    }
}
