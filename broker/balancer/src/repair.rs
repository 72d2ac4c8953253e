//! Replaces the replicas that are lost, dead or on a broker that is leaving. The same rules hold during a move, whose target
//! they change.

use caudal_broker_base::ids::{NodeId, PartitionId, ReplicaId};
use caudal_broker_state::{BalancerMode, Command, MoveReason, PartitionPlacement};

use crate::brokers::{Broker, slots_for};
use crate::observations::Leader;
use crate::pass::{Context, Pass};
use crate::status::Cause;

/// The partition that is being repaired.
struct Case<'a> {
    id: PartitionId,
    placement: &'a PartitionPlacement,
    leader: Leader<'a>,
    bytes: u64,
    slots: u64,
}

fn nodes(replicas: &[(NodeId, ReplicaId)]) -> Vec<NodeId> {
    replicas.iter().map(|(node, _)| *node).collect()
}

impl Pass {
    pub(crate) fn repair(&mut self, context: &Context<'_>, id: PartitionId, placement: &PartitionPlacement) {
        let Some(leader) = self.leader(context.cluster, id, placement) else {
            return self.wait(Cause::NoLeader, Some(id), None);
        };
        let size = context.observations.size(id, placement).map(|size| size.bytes);
        let slots = slots_for(size, self.catalog.balancer().bytes_per_second);
        let case = Case { id, placement, leader, bytes: size.unwrap_or_default(), slots };
        let lost = context.cluster.lost_replica(id);
        if let Some(lost) = placement.all().find(|(_, replica)| Some(*replica) == lost) {
            return self.replace_log(&Case { slots: size.map_or(1, |_| slots), ..case }, lost);
        }
        let failure =
            |replica: &(NodeId, ReplicaId)| Some((*replica, self.failure(context, &case, *replica)?));
        let mut failed: Vec<_> = placement.wanted().iter().filter_map(failure).collect();
        // If there are too few brokers for all, a dead learner goes first: no other learner can vote before it.
        failed.sort_by_key(|((node, replica), _)| (self.brokers.is_up(*node), leader.votes(*replica)));
        let failed: Vec<(NodeId, MoveReason)> =
            failed.into_iter().map(|((node, _), reason)| (node, reason)).collect();
        if self.is_pointless(&case, &failed) {
            return self.set_target(id, nodes(&placement.replicas), placement.reason, None);
        }
        let Some((to, reason)) = self.new_target(context, &case, &failed) else { return };
        let votes = |node: NodeId| placement.replica_on(node).is_some_and(|replica| leader.votes(replica));
        let is_new = |node: &NodeId| placement.wanted().iter().all(|(home, _)| home != node) && !votes(*node);
        let receivers: Vec<NodeId> = to.iter().copied().filter(is_new).collect();
        self.queue(1, case.bytes * receivers.len() as u64);
        if self.admit(&receivers, slots, reason) {
            receivers.iter().for_each(|node| self.brokers.update(*node, |it| it.receive(case.bytes)));
            self.set_target(id, to, reason, None);
        }
    }

    fn replace_log(&mut self, case: &Case<'_>, (node, replica): (NodeId, ReplicaId)) {
        if self.catalog.balancer().paused {
            return self.wait(Cause::Paused, Some(case.id), None);
        }
        self.queue(1, case.bytes);
        // A move that waits for this replica may hold the slots itself.
        if case.placement.moving.is_some() || self.admit(&[node], case.slots, MoveReason::Repair) {
            self.commands.push(Command::Replace { partition: case.id, replica });
        }
    }

    /// Why a replica of the target must be replaced now. If that has to wait, this notes the cause.
    fn failure(
        &mut self,
        context: &Context<'_>,
        case: &Case<'_>,
        (node, replica): (NodeId, ReplicaId),
    ) -> Option<MoveReason> {
        let (broker, settings, placement) =
            (self.brokers.get(node)?, self.catalog.balancer(), case.placement);
        if broker.member.removing {
            return Some(MoveReason::Removal);
        }
        // The controller may be the only broker that cannot reach it.
        let is_missed = !case.leader.is_in_sync(replica);
        let is_hopeless = context.observations.is_hopeless(node, context.now_ms)
            && is_missed
            && !placement.replicas.contains(&(node, replica));
        let retry = self.automatic_reason(placement).filter(|_| is_hopeless);
        let failed_ms = context.observations.failed_ms(node, context.now_ms).unwrap_or_default();
        let remaining_ms = settings.dead_after_ms.saturating_sub(failed_ms);
        let verdict = match retry {
            _ if broker.is_replaced() && is_missed => Ok(MoveReason::Takeover),
            _ if broker.is_replaced() => Err(Cause::BrokerDown(node)),
            None if broker.is_up => return None,
            _ if self.is_mass_outage => Err(Cause::MassOutage),
            Some(reason) => Ok(reason),
            None if settings.mode == BalancerMode::Manual => Err(Cause::ManualMode(node)),
            None if remaining_ms == 0 && is_missed => Ok(MoveReason::Repair),
            None => Err(Cause::BrokerDown(node)),
        };
        match verdict {
            Ok(reason) if !settings.paused || reason == MoveReason::Removal => return Some(reason),
            Ok(_) => self.wait(Cause::Paused, Some(case.id), None),
            Err(cause) => {
                self.wait(cause, Some(case.id), (cause == Cause::BrokerDown(node)).then_some(remaining_ms))
            }
        }
        None
    }

    /// The reason of a move whose brokers the controller may choose. A removal that began in an old cluster has recorded none.
    fn automatic_reason(&self, placement: &PartitionPlacement) -> Option<MoveReason> {
        match placement.reason {
            MoveReason::Manual => {
                let is_removed = |(node, _): &(NodeId, ReplicaId)| self.brokers.is(*node, Broker::is_leaving);
                placement.replicas.iter().any(is_removed).then_some(MoveReason::Removal)
            }
            reason => Some(reason),
        }
    }

    /// Whether a move should be undone: its removal was cancelled, or it was for balance and its new broker has failed.
    fn is_pointless(&self, case: &Case<'_>, failed: &[(NodeId, MoveReason)]) -> bool {
        let placement = case.placement;
        let stays =
            |(node, _): &(NodeId, ReplicaId)| self.brokers.is(*node, |it| it.is_up && !it.is_leaving());
        let can_return = placement.wanted() != placement.replicas && placement.replicas.iter().all(stays);
        can_return
            && (placement.reason == MoveReason::Removal
                || (placement.reason.is_balancing() && !failed.is_empty()))
    }

    /// How many replicas a partition of `__groups` should have. It has fewer only if too few members remain.
    fn group_replicas(&self, placement: &PartitionPlacement) -> usize {
        let possible = self.brokers.staying().max(1);
        // An even number would be no safer than one less.
        placement.wanted().len().max(3).min((possible - 1) | 1)
    }

    /// How many replicas a partition should have.
    pub(crate) fn wanted_replicas(&self, id: PartitionId, placement: &PartitionPlacement) -> usize {
        let present = placement.wanted().len();
        if id.topic.is_managed() {
            return self.group_replicas(placement);
        }
        // Most partitions have three replicas, and need no lookup.
        let follows = present == 1
            && self.catalog.topic_by_id(id.topic).is_some_and(|topic| topic.has_default_replicas);
        if follows { self.group_replicas(placement) } else { present }
    }

    /// The target without the failed replicas, as far as other brokers can take them; `None` if it stays as it is.
    fn new_target(
        &mut self,
        context: &Context<'_>,
        case: &Case<'_>,
        failed: &[(NodeId, MoveReason)],
    ) -> Option<(Vec<NodeId>, MoveReason)> {
        let (placement, before) = (case.placement, nodes(case.placement.wanted()));
        let count = self.wanted_replicas(case.id, placement);
        let mut to = before.clone();
        if count < to.len() && !failed.is_empty() {
            to.sort_by_key(|node| (failed.iter().any(|(it, _)| it == node), !self.brokers.is_up(*node)));
            to.truncate(count);
        }
        for &(node, _) in failed {
            let Some(at) = to.iter().position(|it| *it == node) else { continue };
            match self.choose(context, case, &to, failed, Some(node)) {
                Some(chosen) => to[at] = chosen,
                None => self.wait(Cause::NoTarget(node), Some(case.id), None),
            }
        }
        if count > to.len()
            && let Some(grown) = self.grow(context, case, to.clone(), count)
        {
            return Some((grown, MoveReason::Repair));
        }
        let reason = failed.iter().filter(|(node, _)| !to.contains(node)).map(|(_, reason)| *reason).min()?;
        // Cancelling a removal undoes the moves that have no other purpose.
        let has_other_purpose = placement.moving.is_some()
            && placement.reason < MoveReason::Removal
            && self.automatic_reason(placement) != Some(MoveReason::Removal);
        let reason =
            if has_other_purpose || reason.is_balancing() { reason.min(MoveReason::Repair) } else { reason };
        Some((to, reason))
    }

    /// Adds the replicas that a partition lacks since the cluster has grown: all or none.
    fn grow(
        &mut self,
        context: &Context<'_>,
        case: &Case<'_>,
        mut to: Vec<NodeId>,
        count: usize,
    ) -> Option<Vec<NodeId>> {
        let is_paused = self.catalog.balancer().paused;
        while to.len() < count {
            let Some(node) = self.choose(context, case, &to, &[], None).filter(|_| !is_paused) else {
                self.wait(
                    if is_paused { Cause::Paused } else { Cause::NoTargetForGroups },
                    Some(case.id),
                    None,
                );
                return None;
            };
            to.push(node);
        }
        // One broker has led all partitions so far.
        to.rotate_left(case.id.partition.unsigned_abs() as usize % count);
        Some(to)
    }

    /// The best broker to add to a target, in place of the `replaced` one.
    fn choose(
        &self,
        context: &Context<'_>,
        case: &Case<'_>,
        to: &[NodeId],
        failed: &[(NodeId, MoveReason)],
        replaced: Option<NodeId>,
    ) -> Option<NodeId> {
        let Context { observations, cluster, now_ms } = context;
        let successor = replaced.and_then(|node| self.brokers.get(node)?.member.replaced_by);
        let staying = to.iter().filter(|node| failed.iter().all(|(it, _)| it != *node));
        let racks: Vec<&String> =
            staying.filter_map(|node| self.brokers.get(*node)?.member.rack.as_ref()).collect();
        let is_in_sync =
            |node| case.placement.replica_on(node).is_some_and(|replica| case.leader.is_in_sync(replica));
        let is_eligible = |it: &&Broker| {
            let node = it.member.id;
            // A successor registers a moment before it connects.
            let is_up = it.is_up || (successor == Some(node) && !observations.is_hopeless(node, *now_ms));
            let has_space =
                it.disk.is_none_or(|disk| disk.fits(case.bytes)) && it.replicas < cluster.replica_limit();
            let accepts =
                (it.member.takes_replicas() && has_space) || (!it.member.is_leaving() && is_in_sync(node));
            is_up && accepts && !to.contains(&node) && failed.iter().all(|(it, _)| *it != node)
        };
        let cost = |it: &&Broker| {
            let node = it.member.id;
            let shared = racks.iter().filter(|rack| Some(**rack) == it.member.rack.as_ref()).count();
            (
                successor != Some(node),
                shared,
                !is_in_sync(node),
                !it.has_slots(case.slots, MoveReason::Repair),
                it.fill(),
                node,
            )
        };
        self.brokers.iter().filter(is_eligible).min_by_key(cost).map(|it| it.member.id)
    }
}
