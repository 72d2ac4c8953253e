//! Adds and removes brokers, and moves replicas between them.

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker_base::ids::{NodeId, PartitionId, ReplicaId, TopicId};
use caudal_broker_base::refusal::Refusal;

use super::bounds::REPLICA_COUNTS;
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
        if let Some(known) = known.filter(|known| known.is(&said)) {
            return Registered { node: known.id, replica: known.control };
        }
        let (id, control) = match known {
            Some(known) => (known.id, known.control),
            None => (self.next_node, self.next_replica),
        };
        let (draining, removing) = known.map_or((false, false), |known| (known.draining, known.removing));
        let is_first_announcement = known.is_some_and(|known| !known.has_announced());
        let NewMember { uuid, address, peer_address, rack, level } = said;
        let member = Member { id, uuid, address, peer_address, rack, level, control, draining, removing };
        if id == self.next_node {
            self.next_node = NodeId(id.0 + 1);
            self.next_replica = ReplicaId(control.0 + 1);
        }
        self.put_member(member, deltas);
        if is_first_announcement {
            self.founder_announced(deltas);
        }
        Registered { node: id, replica: control }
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
        }
    }

    /// A new replica id.
    pub(super) fn new_replica(&mut self) -> ReplicaId {
        let replica = self.next_replica;
        self.next_replica = ReplicaId(replica.0 + 1);
        replica
    }

    /// Begins to move a partition's replicas to other brokers: those that stay keep their ids.
    pub(super) fn start_move(
        &mut self,
        id: PartitionId,
        to: &[NodeId],
        move_rate: Option<u64>,
        deltas: &mut Vec<Delta>,
    ) -> Result<(), Refusal> {
        let placement = self.placement(id)?;
        if placement.moving.is_some() {
            return Err(Refusal::MoveUnderWay { partition: id.to_string() });
        }
        self.check_targets(&placement.replicas, to)?;
        let mut target = Vec::with_capacity(to.len());
        for node in to {
            let stays = placement.replicas.iter().find(|(home, _)| home == node).copied();
            target.push(stays.unwrap_or_else(|| (*node, self.new_replica())));
        }
        self.place(id, PartitionPlacement { moving: Some(target), move_rate, ..placement }, deltas);
        Ok(())
    }

    /// Ends a move, or a cancelled move: the leader has made the target replicas its voters.
    pub(super) fn finish_move(&mut self, id: PartitionId, replicas: &[ReplicaId], deltas: &mut Vec<Delta>) {
        let Ok(PartitionPlacement { moving: Some(target), .. }) = self.placement(id) else { return };
        let same =
            target.len() == replicas.len() && target.iter().all(|(_, replica)| replicas.contains(replica));
        // The target may have changed since the leader sent its status.
        if same {
            self.place(id, PartitionPlacement { moved: true, ..PartitionPlacement::new(target) }, deltas);
        }
    }

    /// Cancels a move: the new target is the previous placement, and the leader undoes its changes. Until then the replicas of
    /// the cancelled move remain, because they may be the only voters by now. Cancelling again has no effect.
    pub(super) fn cancel_move(&mut self, id: PartitionId, deltas: &mut Vec<Delta>) -> Result<(), Refusal> {
        let placement = self.placement(id)?;
        let Some(target) = placement.moving.clone() else {
            return Err(Refusal::NoMove { partition: id.to_string() });
        };
        if target != placement.replicas {
            let before = Some(placement.replicas.clone());
            let undone =
                PartitionPlacement { moving: before, move_rate: None, cancelled: target, ..placement };
            self.place(id, undone, deltas);
        }
        Ok(())
    }

    pub(super) fn drain(&mut self, node: NodeId, on: bool, deltas: &mut Vec<Delta>) -> Result<(), Refusal> {
        let member = self.known_member(node)?;
        if member.draining != on {
            self.put_member(Member { draining: on, ..member }, deltas);
        }
        Ok(())
    }

    pub(super) fn remove_node(&mut self, node: NodeId, deltas: &mut Vec<Delta>) -> Result<(), Refusal> {
        let member = self.known_member(node)?;
        self.check_removal(node)?;
        if !member.removing {
            self.put_member(Member { removing: true, ..member }, deltas);
        }
        Ok(())
    }

    /// Removes a broker without replicas; its number is never used again.
    pub(super) fn forget(&mut self, node: NodeId, deltas: &mut Vec<Delta>) {
        let gone = self.members.get(&node).is_some_and(|member| member.removing) && !self.has_replicas(node);
        if gone {
            Arc::make_mut(&mut self.members).remove(&node);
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

    /// Checks that a broker can be removed: the others must have room for its replicas.
    pub(super) fn check_removal(&self, node: NodeId) -> Result<(), Refusal> {
        let refuse = |why: String| Err(Refusal::CannotRemove { node, why });
        if let Some(other) = self.members.values().find(|member| member.removing && member.id != node) {
            return refuse(format!("node {} is being removed: wait for the removal to finish", other.id));
        }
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

    /// Checks the brokers that a client has chosen for new partitions, each with this many replicas.
    pub(super) fn check_chosen(&self, chosen: &[Vec<NodeId>], replicas: usize) -> Result<(), Refusal> {
        for to in chosen {
            self.check_targets(&[], to)?;
            if to.len() != replicas {
                let why = format!(
                    "all partitions must have the same number of replicas, but one has {} and others have \
                     {replicas}",
                    to.len()
                );
                return Err(Refusal::InvalidArgument { field: "to".into(), why });
            }
        }
        Ok(())
    }

    /// Checks the brokers that one partition should move to; `there` are its current replicas. A replica on a draining broker
    /// may stay.
    pub(super) fn check_targets(&self, there: &[(NodeId, ReplicaId)], to: &[NodeId]) -> Result<(), Refusal> {
        let refuse = |why: String| Err(Refusal::InvalidArgument { field: "to".into(), why });
        if !REPLICA_COUNTS.iter().any(|count| *count as usize == to.len()) {
            return refuse(format!("invalid replication factor {}: it must be 1, 3 or 5", to.len()));
        }
        for (at, node) in to.iter().enumerate() {
            if to[..at].contains(node) {
                return refuse(format!("node {node} is listed twice"));
            }
            let member = self.known_member(*node)?;
            let stays = there.iter().any(|(home, _)| home == node);
            if member.removing || (member.draining && !stays) {
                return refuse(format!(
                    "node {node} is draining or being removed, and accepts no new replicas"
                ));
            }
        }
        Ok(())
    }

    pub(super) fn known_member(&self, node: NodeId) -> Result<Member, Refusal> {
        let unknown = || {
            let known = self.members.keys().map(NodeId::to_string).collect::<Vec<_>>().join(", ");
            Refusal::UnknownNode { node, known }
        };
        self.members.get(&node).cloned().ok_or_else(unknown)
    }

    /// The placement of a partition that may be moved.
    pub(super) fn placement(&self, id: PartitionId) -> Result<PartitionPlacement, Refusal> {
        let topic =
            self.topic_by_id(id.topic).ok_or_else(|| Refusal::UnknownTopicId { id: id.topic.to_string() })?;
        if topic.is_control() {
            return Err(Refusal::InternalTopic { name: topic.name.to_string() });
        }
        let at = usize::try_from(id.partition).ok();
        at.and_then(|at| topic.partitions.get(at)).cloned().ok_or_else(|| Refusal::UnknownPartition {
            topic: topic.name.to_string(),
            partition: id.partition,
        })
    }

    pub(super) fn place(&mut self, id: PartitionId, placement: PartitionPlacement, deltas: &mut Vec<Delta>) {
        let Some(topic) = self.topic_by_id(id.topic) else { return };
        let before = Arc::clone(topic);
        let mut placed = Topic::clone(topic);
        placed.partitions[id.partition as usize] = placement;
        let topic = Arc::new(placed);
        self.put(Arc::clone(&topic));
        deltas.push(Delta::Moved { topic, before, partition: id.partition });
    }

    /// Partitions that should move, with their new brokers: those on a broker that is being removed, and internal ones that can
    /// get more replicas. Other replicas stay. A new one goes to the broker with the fewest replicas, in a different rack if
    /// possible. Returns at most `limit` partitions, and none that is already moving.
    pub fn wanted_moves(&self, limit: usize) -> Vec<(PartitionId, Vec<NodeId>)> {
        let mut moves = Vec::new();
        // The leader of the control partition calls this after each command, and usually there is nothing to do.
        let removing = self.members.values().any(|member| member.removing);
        if limit == 0 || !(removing || self.groups_lack_replicas()) {
            return moves;
        }
        let takers: Vec<NodeId> =
            self.members.values().filter(|member| member.takes_replicas()).map(|member| member.id).collect();
        let mut sites = self.sites(&takers);
        let leaving = |node: &NodeId| self.members.get(node).is_none_or(|member| member.removing);
        let topics = self.topics().filter(|topic| !topic.is_control());
        for (topic, (id, placement)) in
            topics.flat_map(|topic| topic.placements().map(move |placed| (topic, placed)))
        {
            if moves.len() == limit {
                break;
            }
            let lacks = topic.id == TopicId::GROUPS && placement.replicas.len() < self.group_replicas();
            let leaves = placement.replicas.iter().any(|(node, _)| leaving(node));
            if placement.moving.is_some() || !(leaves || lacks) {
                continue;
            }
            let mut to: Vec<NodeId> = placement.replicas.iter().map(|(node, _)| *node).collect();
            for at in 0..to.len() {
                if leaving(&to[at])
                    && let Some(node) = self.take_site(&to, &leaving, &mut sites)
                {
                    to[at] = node;
                }
            }
            if topic.id == TopicId::GROUPS {
                self.fit_group_replicas(id, &mut to, &leaving, &mut sites);
                if to.len() < self.group_replicas() {
                    continue;
                }
            }
            // A move that would be refused would be proposed again and again.
            if !to.iter().any(leaving) && self.check_targets(&placement.replicas, &to).is_ok() {
                moves.push((id, to));
            }
        }
        moves
    }

    /// The best broker for another replica, given those that stay.
    pub(super) fn take_site(
        &self,
        to: &[NodeId],
        leaving: &impl Fn(&NodeId) -> bool,
        sites: &mut [Site<'_>],
    ) -> Option<NodeId> {
        let stay: Vec<Rack<'_>> =
            to.iter().filter(|node| !leaving(node)).map(|node| self.rack_of(*node)).collect();
        let shared = |site: &Site<'_>| stay.iter().filter(|rack| **rack == site.rack).count();
        let free = sites.iter_mut().filter(|site| !to.contains(&site.node));
        let site = free.min_by_key(|site| (shared(site), site.replicas, site.node))?;
        site.replicas += 1;
        Some(site.node)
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

    /// The partitions that are being moved.
    pub fn moving(&self) -> impl Iterator<Item = PartitionId> {
        let placements = self.topics().flat_map(|topic| topic.placements());
        placements.filter(|(_, placement)| placement.moving.is_some()).map(|(id, _)| id)
    }

    /// A broker that is being removed and has no replicas left.
    pub fn to_forget(&self) -> Option<NodeId> {
        let removing = self.members.values().filter(|member| member.removing);
        removing.map(|member| member.id).find(|node| !self.has_replicas(*node))
    }
}
