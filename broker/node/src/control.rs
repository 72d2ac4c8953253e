//! The control partition, on the first shard: requests become commands, committed commands change topics, and topics assign
//! replicas to the shards.

use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_balancer::Reconciler;
use caudal_broker_base::ids::{Index, NodeId, Offset, PartitionId, ReplicaId, ShardId, Term, TopicId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::Entry;
use caudal_broker_state::{
    BalancerCommand, Catalog, Command, Delta, PartitionPlacement, Plan, Request, Topic, accepted_losses,
    random_producer_id,
};

use super::event::{DiskSpace, Effect, Now, ReplicaStart, Ticket};
use super::partition::{Partition, RepairPeers};
use super::placement::ReplicaPlacement;
use super::replicated::{Replicated, State};
use super::reply::Reply;
use super::reports::PartitionReports;
use super::shard_message::ShardMessage;
use super::{Node, shard_of};
use crate::consensus::Replica;

impl State for Catalog {
    type Outcome = (caudal_broker_state::Reply, Vec<Delta>);

    fn restore(snapshot: &[u8]) -> Result<Catalog, String> {
        Catalog::restore(snapshot).map_err(|error| error.to_string())
    }

    fn carry_out(&mut self, entry: &Entry) -> Result<Self::Outcome, String> {
        let command = Command::decode(&entry.payload).map_err(|error| error.to_string())?;
        Ok(self.apply(command))
    }

    fn to_bytes(&self) -> Bytes {
        self.snapshot()
    }
}

/// The catalog, and what the leader of the control partition keeps beside it.
#[derive(Default)]
pub(super) struct Control {
    pub(super) catalog: Replicated<Catalog>,
    /// The last command that this broker proposed without a request, since it became leader.
    pub(super) own_command: Index,
    /// No applied command after this one has changed an existing topic.
    pub(super) topics_changed_at: Index,
    /// Changes whenever the log is opened, because the counter of producer ids may then have gone back.
    producer_seed: u64,
    told_number: bool,
    told_caught_up: bool,
    changed: bool,
    /// Topics or brokers have changed, not just ids that were given out.
    reshaped: bool,
    /// What brokers report about partitions.
    pub(super) heard: PartitionReports,
    /// Set while this broker is the controller.
    pub(super) reconciler: Option<Box<Reconciler>>,
}

impl Node {
    /// Called when the control log is open. The catalog comes from its snapshot; later commands follow as they commit.
    pub(super) fn control_opened(&mut self, replica_start: &ReplicaStart) -> Result<(), String> {
        let Some(control) = &mut self.control else { return Ok(()) };
        control.own_command = Index(0);
        control.producer_seed = self.options.run_id.wrapping_add(self.incarnations);
        let mut opened: Replicated<Catalog> = Replicated::open(replica_start)?;
        // A running broker's catalog must never go back: the replicas that it has created since would be deleted.
        opened.catch_up_with(&control.catalog, &replica_start.group.entries)?;
        check_own_release(&opened, self.options.identity.level)?;
        let before = std::mem::replace(&mut control.catalog, opened);
        control.topics_changed_at = control.catalog.applied();
        (control.changed, control.reshaped) = (true, true);
        let topics: Vec<Arc<Topic>> = control.catalog.topics().cloned().collect();
        let gone = before.topics().filter(|topic| control.catalog.topic_by_id(topic.id).is_none());
        let gone: Vec<Arc<Topic>> = gone.cloned().collect();
        for topic in gone {
            self.tell_deleted(&topic);
        }
        for topic in topics {
            self.tell_shards(
                before.topic_by_id(topic.id).map(Arc::as_ref),
                &topic,
                0..topic.partition_count(),
            );
        }
        self.members_changed();
        Ok(())
    }

    /// Answers a request at once, or proposes its command.
    pub(super) fn control_request(
        &mut self,
        now: Now,
        ticket: Ticket,
        request: Request,
        disk: &mut dyn DiskSpace,
    ) {
        let result = self.plan_request(now, ticket, request, disk);
        if let Some(result) = result.transpose() {
            self.shard.reply(ticket, Reply::Control(result));
        }
    }

    fn plan_request(
        &mut self,
        now: Now,
        ticket: Ticket,
        request: Request,
        disk: &mut dyn DiskSpace,
    ) -> Result<Option<caudal_broker_state::Reply>, Refusal> {
        if self.shard.stopping {
            return Err(Refusal::ShuttingDown);
        }
        if let Request::Balancer(request) = &request {
            self.balancer_request(request)?;
        }
        let Some(control) = &self.control else { return Err(Refusal::LeaderNotReady) };
        if self.shard.node.is_none() {
            return Err(Refusal::LeaderNotReady);
        }

        // A response that changes nothing is not proposed, so it must not come from a catalog that is still catching up.
        let replica = self.partitions.get(&PartitionId::CONTROL).and_then(Partition::replica);
        let is_current = replica.is_some_and(|replica| replica.is_ready_leader());
        let must_be_current =
            matches!(request, Request::Annotate(_)) || replica.is_some_and(|replica| replica.is_leader());
        if must_be_current && !is_current {
            return Err(Refusal::LeaderNotReady);
        }

        let grows = request.grows();
        let mut takers = control.catalog.takers(|node| !self.shard.down.contains(&node));
        takers.limit = self.options.replica_limit.clone();
        match control.catalog.plan(request, &self.options.defaults, &takers) {
            Plan::Answer(reply) => Ok(Some(reply)),
            Plan::Propose { mut command, answered } => {
                control.catalog.add_term_floors(&mut command, now.wall_ms);
                if grows && let Some(partition) = self.partitions.get(&PartitionId::CONTROL) {
                    partition.check_command_room(command.encode().len())?;
                }
                let index = self.propose_command(now, &command, disk)?;
                self.with(PartitionId::CONTROL, |partition, _| {
                    partition.await_command(ticket, index, answered);
                });
                Ok(None)
            }
        }
    }

    pub(super) fn propose_command(
        &mut self,
        now: Now,
        command: &Command,
        disk: &mut dyn DiskSpace,
    ) -> Result<Index, Refusal> {
        let reaches_floor = matches!(
            command,
            Command::Found { .. } | Command::Balancer(BalancerCommand::UseLevelWithout { .. })
        );
        if !reaches_floor && self.control.as_ref().is_some_and(|control| !control.catalog.has_floor()) {
            return Err(Refusal::LevelRises);
        }

        let partition = self.partitions.get_mut(&PartitionId::CONTROL).ok_or(Refusal::LeaderNotReady)?;
        partition.propose_command(now, command.encode(), disk, &mut self.shard)
    }

    /// Applies a committed command of the control partition.
    pub(super) fn apply_to_catalog(&mut self, entry: &Entry) -> Result<(), String> {
        let Some(control) = &mut self.control else { return Ok(()) };
        let Some((mut reply, deltas)) = control.catalog.apply(entry)? else { return Ok(()) };
        check_own_release(&control.catalog, self.options.identity.level)?;
        control.changed = true;
        control.reshaped |= !deltas.is_empty();
        if deltas.iter().any(may_change_topic) {
            control.topics_changed_at = entry.index;
        }
        if let caudal_broker_state::Reply::InitProducer(Ok((id, _))) = &mut reply {
            // One bad disk can undo the command of a sole voter. Only the response changes, so all replicas keep the same state.
            let replica = self.partitions.get(&PartitionId::CONTROL).and_then(Partition::replica);
            if replica.is_some_and(|replica| replica.voters().voters.len() == 1) {
                *id = random_producer_id(control.producer_seed, *id);
            }
        }
        self.with(PartitionId::CONTROL, |partition, _| partition.command_applied(entry.index, reply));
        for delta in deltas {
            self.tell(delta);
        }
        Ok(())
    }

    fn tell(&mut self, delta: Delta) {
        match delta {
            Delta::Created(topic) | Delta::Grown { topic, .. } | Delta::Configured(topic) => {
                self.tell_shards(None, &topic, 0..topic.partition_count());
            }
            Delta::Moved { topic, before, partitions } => self.tell_shards(Some(&before), &topic, partitions),
            Delta::Deleted(topic) => self.tell_deleted(&topic),
            Delta::Registered(member) => {
                if member.uuid == self.options.identity.node_uuid {
                    self.tell_own_number(member.id);
                }
                self.members_changed();
            }
            Delta::Forgotten(_) => self.members_changed(),
            // These are published with the catalog.
            Delta::LevelInUse(_) | Delta::Access | Delta::Balancer | Delta::Remote => {}
        }
    }

    pub(super) fn tell_own_number(&mut self, id: NodeId) {
        let Some(control) = self.control.as_mut().filter(|control| !control.told_number) else { return };
        control.told_number = true;
        for shard in 0..self.options.shards {
            let message = ShardMessage::Registered(id);
            self.shard.tell(Effect::ToShard { shard: ShardId(shard), message });
        }
    }

    /// Tells this broker's shards which replicas of these partitions they have, and which they no longer have.
    fn tell_shards(
        &mut self,
        before: Option<&Topic>,
        topic: &Topic,
        partitions: impl IntoIterator<Item = i32>,
    ) {
        // The placement of the control partition follows from the members instead.
        if topic.id == TopicId::CONTROL {
            return;
        }
        let here = self.options.identity.node;
        for partition in partitions {
            let placement = &topic.partitions[partition as usize];
            let partition = PartitionId { topic: topic.id, partition };
            let lived = before.and_then(|before| {
                placement_on(before, before.partitions.get(partition.partition as usize)?, here)
            });
            let lives = placement_on(topic, placement, here);
            if let Some(gone) =
                lived.filter(|lived| lives.as_ref().is_none_or(|lives| !lives.goes_on_from(lived.here)))
            {
                let is_replaced = lives.is_some();
                self.tell_shard(
                    partition,
                    ShardMessage::Delete { partition, replica: gone.here, is_replaced },
                );
            }
            if let Some(placement) = lives {
                let accepted_losses = accepted_losses::of(topic, partition.partition);
                let (config, topic) = (Arc::clone(&topic.config), Arc::clone(&topic.name));
                let placement = Arc::new(placement);
                let message = ShardMessage::Assign { partition, placement, config, topic, accepted_losses };
                self.tell_shard(partition, message);
            }
        }
    }

    /// Tells this broker's shards that a topic was deleted.
    fn tell_deleted(&mut self, topic: &Topic) {
        let here = self.options.identity.node;
        for (partition, placement) in topic.placements() {
            if let Some(placement) = placement_on(topic, placement, here) {
                let replica = placement.here;
                self.tell_shard(partition, ShardMessage::Delete { partition, replica, is_replaced: false });
            }
        }
    }

    pub(super) fn tell_shard(&mut self, partition: PartitionId, message: ShardMessage) {
        let shard = shard_of(partition, self.options.shards);
        self.shard.tell(Effect::ToShard { shard, message });
    }

    /// Publishes the catalog if it has changed. This comes before the control partition is published as ready: from then on a
    /// topic that is not in the catalog does not exist.
    pub(super) fn publish_catalog(&mut self) {
        if let Some(control) = &mut self.control
            && std::mem::take(&mut control.changed)
        {
            let catalog = Arc::new(Catalog::clone(&control.catalog));
            self.shard.tell(Effect::Catalog(Arc::clone(&catalog)));
            let reshaped = std::mem::take(&mut control.reshaped);
            if reshaped && catalog.topic_by_id(TopicId::GROUPS).is_some() {
                for shard in 0..self.options.shards {
                    let message = ShardMessage::Topics(Arc::clone(&catalog));
                    self.shard.tell(Effect::ToShard { shard: ShardId(shard), message });
                }
            }
        }
    }

    /// Called after each turn of the control partition: registers this broker, and takes snapshots.
    pub(super) fn control_turn(&mut self, now: Now, disk: &mut dyn DiskSpace) {
        let replica = self.partitions.get(&PartitionId::CONTROL).and_then(Partition::replica);
        let ready = replica.is_some_and(Replica::is_ready_leader);
        let Some(control) = &mut self.control else { return };
        let due = control.catalog.snapshot_due(PartitionId::CONTROL, self.options.snapshot_entries, || None);
        self.shard.outputs.extend(due);
        if !ready {
            // Commands that it proposed as an earlier leader are applied or truncated before it leads again.
            control.own_command = Index(0);
        }
        control.reconciler = ready.then(|| control.reconciler.take().unwrap_or_default());
        let uuid = self.options.identity.node_uuid;
        if let Some(id) = control.catalog.member_by_uuid(uuid).map(|member| member.id) {
            self.tell_own_number(id);
        }
        self.tell_caught_up();
        if ready {
            self.lead_cluster(now, disk);
        }
    }

    fn tell_caught_up(&mut self) {
        let Some(control) = self.control.as_mut().filter(|control| !control.told_caught_up) else { return };
        if self.partitions.get(&PartitionId::CONTROL).is_some_and(Partition::is_caught_up) {
            control.told_caught_up = true;
            let catalog = Arc::new(Catalog::clone(&control.catalog));
            for shard in 0..self.options.shards {
                let message = ShardMessage::CaughtUp(Arc::clone(&catalog));
                self.shard.tell(Effect::ToShard { shard: ShardId(shard), message });
            }
        }
    }
}

/// Errors: the cluster uses a level that this release does not support, so the control partition must stop here.
fn check_own_release(catalog: &Catalog, level: u32) -> Result<(), String> {
    catalog.check_release(level).map_err(|refusal| refusal.to_string())
}

/// Whether a broker must know of a change before it deletes records.
fn may_change_topic(delta: &Delta) -> bool {
    !matches!(delta, Delta::Created(_) | Delta::Registered(_) | Delta::Access | Delta::Balancer)
}

/// The placement of a partition's replicas for a broker that has one of them; `None` if it has none.
fn placement_on(topic: &Topic, placement: &PartitionPlacement, node: NodeId) -> Option<ReplicaPlacement> {
    let here = placement.all().find(|(home, _)| *home == node)?.1;
    let ids = |homes: &[(NodeId, ReplicaId)]| homes.iter().map(|(_, replica)| *replica).collect::<Vec<_>>();
    let has_lenders = placement.successor.is_some() && !placement.cancelled.is_empty();
    Some(ReplicaPlacement {
        here,
        nodes: placement.all().map(|(node, replica)| (replica, node)).collect(),
        voters: ids(placement.wanted()),
        learners: Vec::new(),
        // Also while replicas move: if none of them has a log yet, no other replica could send it one.
        born: Some(ids(&placement.replicas))
            .filter(|born| !placement.moved && born.contains(&here))
            .unwrap_or_default(),
        successor: placement.successor.filter(|successor| successor.replica == here),
        epoch: placement.epoch,
        remote_epoch: topic.remote_epoch(placement),
        term_floor: placement.term_floor,
        shrinks: !topic.id.holds_state()
            && (placement.wanted().len() < placement.replicas.len() || has_lenders)
            && placement.wanted().iter().all(|replica| placement.replicas.contains(replica)),
    })
}

/// What a replica has applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Applied {
    pub index: Index,
    /// The offset after the records up to that entry.
    pub next_offset: Offset,
    /// Whether that includes everything that was committed before the replica opened, or before the current term.
    pub is_caught_up: bool,
}

/// The state of a replica's Raft group, for tests that compare brokers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Probe {
    pub replica: ReplicaId,
    pub term: Term,
    pub leads: bool,
    /// Whether it has also committed an entry in its term.
    pub ready: bool,
    pub commit: Index,
    /// The first index in its log.
    pub first: Index,
    pub last: Index,
    /// The last synced entry.
    pub persisted: Index,
}

impl Node {
    /// The state of the replica here; `None` if it does not take part.
    pub fn probe(&self, id: PartitionId) -> Option<Probe> {
        let replica = self.partitions.get(&id)?.replica()?;
        Some(Probe {
            replica: replica.id(),
            term: replica.term(),
            leads: replica.is_leader(),
            ready: replica.is_ready_leader(),
            commit: replica.commit(),
            first: replica.first_index(),
            last: replica.last_index(),
            persisted: replica.persisted_index(),
        })
    }

    /// `None` if the replica here does not take part.
    pub fn applied(&self, id: PartitionId) -> Option<Applied> {
        let partition = self.partitions.get(&id)?;
        let replica = partition.replica()?;
        let index = replica.applied();
        Some(Applied {
            index,
            next_offset: replica.offset_after(index),
            is_caught_up: partition.is_caught_up(),
        })
    }

    /// Whether a move waits until the log here has been verified.
    pub fn awaits_verification(&self, id: PartitionId) -> bool {
        self.partitions.get(&id).is_some_and(Partition::awaits_verification)
    }

    /// The catalog that this shard last received; `None` until it has caught up.
    pub fn current_catalog(&self) -> Option<&Catalog> {
        let newest = self.shard.caught_up_catalog.as_deref().or(self.shard.topics.as_deref());
        newest.filter(|_| self.shard.is_caught_up)
    }

    /// Whether the broker's disk has no space left.
    pub fn is_disk_full(&self) -> bool {
        self.shard.demotion.verdict().is_disk_full
    }

    /// The voters that the replica here knows, and the last change of them; `None` if it does not take part.
    pub fn voters(&self, id: PartitionId) -> Option<(caudal_broker_log::Voters, Index)> {
        let partition = self.partitions.get(&id)?;
        Some((partition.replica()?.voters().clone(), partition.voters_index()?))
    }

    /// The broker of a replica, if the partition has one here too.
    pub fn home_of(&self, id: PartitionId, replica: ReplicaId) -> Option<NodeId> {
        self.partitions.get(&id)?.placement().nodes.get(&replica).copied()
    }

    pub fn repair_peers(&self, id: PartitionId) -> RepairPeers {
        self.partitions.get(&id).map(|partition| partition.repair_peers(&self.shard)).unwrap_or_default()
    }

    /// The first term of the replica here, if it has taken over a log in a recovery.
    pub fn successor_term(&self, id: PartitionId) -> Option<Term> {
        let successor = self.partitions.get(&id)?.placement().successor?;
        successor.of.map(|_| successor.term)
    }

    /// Whether the replica here leads, but is not ready, and has followers that need entries which it cannot read.
    pub fn is_blocked_by_damage(&self, id: PartitionId) -> bool {
        let Some(replica) = self.partitions.get(&id).and_then(Partition::replica) else { return false };
        !replica.is_ready_leader()
            && replica.followers().iter().any(|follower| replica.is_blocked(follower.replica))
    }

    /// Whether the replica here leads, and cannot commit, because too many followers need entries which it cannot read.
    pub fn is_stalled_by_damage(&self, id: PartitionId) -> bool {
        self.partitions.get(&id).is_some_and(Partition::is_stalled_by_damage)
    }

    /// The catalog as a snapshot; empty on other shards.
    pub fn control_state(&self) -> Bytes {
        self.control.as_ref().map(|control| control.catalog.snapshot()).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use caudal_broker_state::TopicDefaults;

    use super::*;
    use crate::event::NoDisk;
    use crate::{Identity, Options};

    #[test]
    fn a_command_of_an_earlier_leadership_is_not_waited_for() {
        let mut node = Node::new(Options {
            shard: ShardId(0),
            shards: 1,
            seed: 1,
            run_id: 1,
            identity: Identity::alone(uuid::Uuid::from_u128(7), "h:7171".into()),
            defaults: TopicDefaults::default(),
            budgets: Default::default(),
            snapshot_entries: 100,
            resting_from: usize::MAX,
            group_partitions: 0,
            follower_fetching: false,
            memory: crate::ShardMemory::default(),
            replica_limit: Default::default(),
        });
        // The log was truncated together with other entries, and may never be that long again.
        node.control.as_mut().unwrap().own_command = Index(1000);
        let now = Now::at(0, 0);
        node.control_turn(now, &mut NoDisk);
        assert_eq!(node.control.as_ref().unwrap().own_command, Index(0), "it does not lead");
    }
}
