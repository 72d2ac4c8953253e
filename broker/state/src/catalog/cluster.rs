//! Adds, replaces and removes brokers.

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker_base::ids::{NodeId, ReplicaId, TopicId};
use caudal_broker_base::refusal::Refusal;

use super::{Catalog, Delta, FIRST_CONTROL_REPLICA};
use crate::member::{Member, NewMember};
use crate::placement::{Rack, Site};
use crate::request::Registered;
use crate::topic::{PartitionPlacement, Topic};
use crate::topic_config::Values;

/// The name of the control partition's topic.
const CONTROL: &str = "__control";

impl Catalog {
    /// Adds the founders of a cluster. Their positions in the list, from 1, give their numbers and their replicas of the
    /// control partition. The catalog has no broker yet.
    pub(super) fn found(&mut self, members: Vec<NewMember>, deltas: &mut Vec<Delta>) {
        self.next_replica = FIRST_CONTROL_REPLICA;
        for member in members {
            self.register(member, deltas);
        }
    }

    /// Adds a broker, or updates its entry.
    pub(super) fn register(&mut self, said: NewMember, deltas: &mut Vec<Delta>) -> Registered {
        let known = self.member_by_uuid(said.uuid);
        if let Some(known) = known.filter(|_| !self.is_outdated(&said)) {
            return Registered { node: known.id, replica: known.control };
        }
        let (id, control) = match known {
            Some(known) => (known.id, known.control),
            None => (self.next_node, self.next_replica),
        };
        let (draining, removing) = known.map_or((false, false), |known| (known.draining, known.removing));
        let is_first_announcement = known.is_some_and(|known| !known.has_announced());
        let replaced_by = known.and_then(|known| known.replaced_by);
        let NewMember { uuid, address, peer_address, rack, name, level } = said;
        let name = name.filter(|_| self.knows_successors());
        let member = Member {
            id,
            uuid,
            address,
            peer_address,
            rack,
            name,
            level,
            control,
            draining,
            removing,
            replaced_by,
        };
        if id == self.next_node {
            self.next_node = NodeId(id.0 + 1);
            self.next_replica = ReplicaId(control.0 + 1);
            self.replace_predecessors(&member, deltas);
        }
        self.put_member(member, deltas);
        if is_first_announcement {
            self.founder_announced(deltas);
        }
        Registered { node: id, replica: control }
    }

    /// Whether the broker is a member, and its entry differs from what it reports.
    pub fn is_outdated(&self, said: &NewMember) -> bool {
        let NewMember { uuid, address, peer_address, rack, name, level } = said;
        self.member_by_uuid(*uuid).is_some_and(|it| {
            (&it.address, &it.peer_address, &it.rack, &it.level) != (address, peer_address, rack, level)
                || (self.knows_successors() && it.name != *name)
        })
    }

    /// Links the other members with this one's peer address or name to it.
    fn replace_predecessors(&mut self, successor: &Member, deltas: &mut Vec<Delta>) {
        let is_predecessor = |other: &&Member| {
            let same_address = !other.peer_address.is_empty() && other.peer_address == successor.peer_address;
            let same_name = other.name.is_some() && other.name == successor.name;
            self.knows_successors() && other.id != successor.id && (same_address || same_name)
        };
        for predecessor in self.members().filter(is_predecessor).cloned().collect::<Vec<_>>() {
            self.put_member(Member { replaced_by: Some(successor.id), ..predecessor }, deltas);
        }
    }

    /// Ends the replacement of a broker that has returned. It then replaces those that had its address, which cannot be running.
    pub(super) fn reinstate(&mut self, node: NodeId, deltas: &mut Vec<Delta>) {
        let Some(member) = self.member(node).filter(|it| it.replaced_by.is_some()).cloned() else { return };
        self.replace_predecessors(&Member { name: None, ..member.clone() }, deltas);
        self.put_member(Member { replaced_by: None, ..member }, deltas);
    }

    /// Whether the broker has left the cluster because another one replaced it.
    pub fn is_retired(&self, node: NodeId) -> bool {
        self.retired.contains(&node)
    }

    /// Gives a broker a new replica of the control partition in place of a lost one.
    pub(super) fn replace_control(&mut self, old: ReplicaId, deltas: &mut Vec<Delta>) {
        let Some(member) = self.members.values().find(|member| member.control == old).cloned() else {
            return;
        };
        let control = self.new_replica();
        self.put_member(Member { control, ..member }, deltas);
    }

    fn put_member(&mut self, member: Member, deltas: &mut Vec<Delta>) {
        Arc::make_mut(&mut self.members).insert(member.id, member.clone());
        self.put(Arc::new(self.control_topic()));
        deltas.push(Delta::Registered(member));
    }

    /// The topic of the control partition, with a replica on every broker.
    fn control_topic(&self) -> Topic {
        let replicas = self.members.values().map(|member| (member.id, member.control)).collect();
        Topic {
            id: TopicId::CONTROL,
            name: CONTROL.into(),
            partitions: vec![PartitionPlacement::new(replicas)],
            config: Arc::default(),
            values: Values::new(),
            internal: true,
            annotations: Arc::default(),
            was_imported: false,
            has_default_replicas: false,
            remote: None,
        }
    }

    /// A new replica id.
    pub(super) fn new_replica(&mut self) -> ReplicaId {
        let replica = self.next_replica;
        self.next_replica = ReplicaId(replica.0 + 1);
        replica
    }

    pub(super) fn drain(&mut self, node: NodeId, on: bool, deltas: &mut Vec<Delta>) -> Result<(), Refusal> {
        let member = self.known_member(node)?;
        if member.draining != on {
            self.put_member(Member { draining: on, ..member }, deltas);
        }
        Ok(())
    }

    pub(super) fn remove_node(&mut self, node: NodeId, deltas: &mut Vec<Delta>) -> Result<(), Refusal> {
        self.check_applied_removal(node)?;
        if let Some(member) = self.member(node).filter(|member| !member.removing).cloned() {
            self.put_member(Member { removing: true, ..member }, deltas);
        }
        Ok(())
    }

    pub(super) fn cancel_removal(&mut self, node: NodeId, deltas: &mut Vec<Delta>) -> Result<(), Refusal> {
        let member = self.known_member(node)?;
        if member.removing {
            self.put_member(Member { removing: false, ..member }, deltas);
        }
        Ok(())
    }

    /// Removes a broker without replicas; its number is never used again.
    pub(super) fn forget(&mut self, node: NodeId, deltas: &mut Vec<Delta>) {
        let gone = self.members.get(&node).is_some_and(Member::is_leaving) && !self.has_replicas(node);
        if gone {
            if Arc::make_mut(&mut self.members).remove(&node).is_some_and(|it| it.replaced_by.is_some()) {
                Arc::make_mut(&mut self.retired).insert(node);
            }
            self.put(Arc::new(self.control_topic()));
            deltas.push(Delta::Forgotten(node));
        }
    }

    /// Whether a broker has, or will get, a replica of any topic.
    pub fn has_replicas(&self, node: NodeId) -> bool {
        let topics = self.topics().filter(|topic| !topic.is_control());
        topics
            .flat_map(|topic| &topic.partitions)
            .any(|placement| placement.all().any(|(home, _)| home == node))
    }

    /// Checks that a broker can be removed, unless it is already leaving or has left.
    pub(super) fn check_removal(&self, node: NodeId) -> Result<(), Refusal> {
        if self.is_retired(node) || self.known_member(node)?.is_leaving() {
            return Ok(());
        }
        self.check_room_without(node)
    }

    /// Checks that the other brokers have room for the replicas of this one.
    pub(super) fn check_room_without(&self, node: NodeId) -> Result<(), Refusal> {
        let refuse = |why: String| Err(Refusal::CannotRemove { node, why });
        let left =
            self.members.values().filter(|member| member.id != node && member.takes_replicas()).count();
        if left == 0 {
            return refuse("no other broker can take its replicas; add a broker first".to_owned());
        }
        // Moves may have given the partitions of one topic different numbers of replicas, and cancelling a move brings the old
        // ones back. Internal topics adapt to the number of brokers.
        let most = |it: &PartitionPlacement| it.wanted().len().max(it.replicas.len());
        let widest = |topic: &Topic| topic.partitions.iter().map(most).max().unwrap_or(0);
        let topics = self.topics().filter(|topic| !topic.internal);
        match topics.map(|topic| (topic, widest(topic))).find(|(_, replicas)| *replicas > left) {
            Some((topic, replicas)) => refuse(format!(
                "topic {:?} has replication factor {replicas}, but the number of remaining brokers would be \
                 {left}: add a broker first, or delete the topic",
                topic.name,
            )),
            None => Ok(()),
        }
    }

    pub(super) fn known_member(&self, node: NodeId) -> Result<Member, Refusal> {
        let unknown = || {
            let known = self.members.keys().map(NodeId::to_string).collect::<Vec<_>>().join(", ");
            Refusal::UnknownNode { node, known }
        };
        self.members.get(&node).cloned().ok_or_else(unknown)
    }

    /// These brokers, with what matters for placement.
    pub(super) fn sites(&self, nodes: &[NodeId]) -> Vec<Site<'_>> {
        let mut replicas: BTreeMap<NodeId, u64> = nodes.iter().map(|node| (*node, 0)).collect();
        for placement in self.topics().flat_map(|topic| &topic.partitions) {
            for (node, _) in placement.all() {
                replicas.entry(node).and_modify(|there| *there += 1);
            }
        }
        let site = |node: &NodeId| Site {
            node: *node,
            rack: self.rack_of(*node),
            replicas: replicas.get(node).copied().unwrap_or(0),
        };
        nodes.iter().map(site).collect()
    }

    fn rack_of(&self, node: NodeId) -> Rack<'_> {
        let rack = self.members.get(&node).and_then(|member| member.rack.as_deref());
        rack.map_or(Rack::Own(node), Rack::Named)
    }
}
