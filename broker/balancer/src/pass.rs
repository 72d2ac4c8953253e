//! One pass of the reconciler. It surveys all partitions, repairs them with the least replicated first, balances, and removes
//! brokers that have become empty.

use std::collections::{BTreeMap, BTreeSet};

use caudal_broker_base::ids::{NodeId, PartitionId};
use caudal_broker_state::{BalancerCommand, Catalog, Command, MoveReason, PartitionPlacement, Target};

use crate::balancing::Balancing;
use crate::brokers::{Brokers, slots_for};
use crate::limits::{BURST_BYTES, CHOICE_COST, SLICE_PARTITIONS, STABLE_MS, WEIGHT_MIN};
use crate::observations::{Cluster, Leader, Observations};
use crate::status::{BrokerStatus, Cause, Move, Status, Wait};

/// The inputs of one slice.
pub(crate) struct Context<'a> {
    pub(crate) observations: &'a mut Observations,
    pub(crate) cluster: &'a dyn Cluster,
    pub(crate) now_ms: u64,
}

pub(crate) struct Pass {
    pub(crate) catalog: Catalog,
    pub(crate) brokers: Brokers,
    pub(crate) is_mass_outage: bool,
    pub(crate) status: Status,
    pub(crate) commands: Vec<Command>,
    targets: Vec<Target>,
    waits: BTreeMap<Cause, (Wait, Option<PartitionId>)>,
    /// The next partition of the survey; `None` once that is complete.
    next: Option<PartitionId>,
    /// Partitions that may need a repair, each with its number of intact replicas.
    suspects: BTreeSet<(usize, PartitionId)>,
}

impl Pass {
    pub(crate) fn new(catalog: &Catalog, observations: &Observations, now_ms: u64) -> Pass {
        Pass {
            catalog: catalog.clone(),
            brokers: Brokers::new(catalog, observations, now_ms),
            is_mass_outage: false,
            status: Status { revision: catalog.revision(), ..Status::default() },
            commands: Vec::new(),
            targets: Vec::new(),
            waits: BTreeMap::new(),
            // A single broker has nowhere to move anything.
            next: catalog
                .placements_from(None)
                .next()
                .map(|(id, _)| id)
                .filter(|_| catalog.members().len() > 1),
            suspects: BTreeSet::new(),
        }
    }

    /// Does one slice of the work. Returns whether the pass is complete.
    pub(crate) fn advance(&mut self, context: &mut Context<'_>, balancing: &mut Balancing) -> bool {
        let (catalog, mut budget) = (self.catalog.clone(), SLICE_PARTITIONS);
        if let Some(first) = self.next.take() {
            let needs_loads = self.brokers.iter().any(|it| !it.is_up || it.is_leaving());
            for (id, placement) in catalog.placements_from(Some(first)) {
                if budget == 0 {
                    self.next = Some(id);
                    return false;
                }
                self.survey(context, id, placement, needs_loads);
                budget = budget.saturating_sub(if placement.moving.is_some() { CHOICE_COST } else { 1 });
            }
            self.is_mass_outage = self.brokers.is_mass_outage();
            if self.is_mass_outage {
                context.observations.restart_timers(context.now_ms);
            }
        }
        for _ in 0..budget / CHOICE_COST {
            let Some((_, id)) = self.suspects.pop_first() else {
                balancing.take_turn(self, context);
                self.update_members(context);
                return true;
            };
            if let Some(placement) = catalog.placement_of(id) {
                self.repair(context, id, placement);
            }
        }
        false
    }

    fn survey(
        &mut self,
        context: &mut Context<'_>,
        id: PartitionId,
        placement: &PartitionPlacement,
        needs_loads: bool,
    ) {
        let size = needs_loads.then(|| context.observations.size(id, placement)).flatten();
        let weight = size.unwrap_or_default().bytes.max(WEIGHT_MIN);
        let lost = context.cluster.lost_replica(id);
        let (mut intact, mut is_suspect) = (0, lost.is_some() || placement.moving.is_some());
        for replica in placement.all() {
            self.brokers.update(replica.0, |broker| {
                broker.replicas += 1;
                broker.load += if placement.wanted().contains(&replica) { weight } else { 0 };
                intact += usize::from(
                    broker.is_up && lost != Some(replica.1) && placement.replicas.contains(&replica),
                );
                is_suspect |= !broker.is_up || broker.is_leaving();
            });
        }
        if is_suspect || placement.wanted().len() != self.wanted_replicas(id, placement) {
            self.suspects.insert((intact, id));
        }
        if placement.moving.is_some() {
            self.survey_move(context, id, placement);
        }
    }

    /// A move that is blocked holds no slots, so that it cannot block others. One with a slow target keeps them, because more
    /// moves would slow that broker further.
    fn survey_move(&mut self, context: &mut Context<'_>, id: PartitionId, placement: &PartitionPlacement) {
        let leader = self.leader(context.cluster, id, placement);
        let size = context.observations.size(id, placement).map(|size| size.bytes);
        let each = size.unwrap_or_default();
        let (mut bytes, mut copied_bytes, mut receivers) = (0, 0, Vec::new());
        for &(node, replica) in placement.wanted() {
            let is_new = !placement.replicas.contains(&(node, replica));
            if leader.map_or(is_new, |leader| !leader.votes(replica)) {
                let copied = context.observations.size_on(node, id).unwrap_or_default().bytes.min(each);
                self.brokers.update(node, |broker| broker.expect_bytes(each - copied));
                (bytes, copied_bytes) = (bytes + each, copied_bytes + copied);
                receivers.push(node);
            } else if is_new {
                (bytes, copied_bytes) = (bytes + each, copied_bytes + each);
            }
        }
        let down = placement.wanted().iter().map(|(node, _)| *node).find(|node| !self.brokers.is_up(*node));
        let mut blocked = if leader.is_none() { Some(Cause::NoLeader) } else { down.map(Cause::BrokerDown) };
        let progress = if blocked.is_some() || receivers.is_empty() {
            u64::from(blocked.is_some())
        } else {
            copied_bytes
        };
        let still_ms = context.observations.note_progress(id, (placement.epoch, progress), context.now_ms);
        let patience_ms =
            STABLE_MS + placement.move_rate.map_or(0, |rate| 2 * BURST_BYTES * 1000 / rate.max(1));
        if blocked.is_none() && size.is_some() && still_ms > patience_ms {
            blocked = Some(Cause::Stalled);
            self.wait(Cause::Stalled, Some(id), None);
        } else if leader.is_some() && receivers.iter().all(|node| self.brokers.is_up(*node)) {
            let slots = slots_for(size, self.catalog.balancer().bytes_per_second);
            receivers
                .iter()
                .for_each(|node| self.brokers.update(*node, |it| it.take_slots(slots, placement.reason)));
        }
        if blocked.is_none()
            && let Some(leader) = leader
            && let Some(node) = slow_target(context, id, placement, leader, patience_ms)
        {
            blocked = Some(Cause::SlowTarget(node));
            self.wait(Cause::SlowTarget(node), Some(id), None);
        }
        self.status.moves.push(Move {
            partition: id,
            reason: placement.reason,
            bytes,
            copied_bytes,
            blocked,
        });
    }

    /// The status of a partition's leader, unless it is about to lose its quorum.
    pub(crate) fn leader<'a>(
        &self,
        cluster: &'a dyn Cluster,
        id: PartitionId,
        placement: &PartitionPlacement,
    ) -> Option<Leader<'a>> {
        let (leader, lost) = (cluster.leader(id)?, cluster.lost_replica(id));
        let intact = placement.all().filter(|(node, replica)| {
            leader.votes(*replica) && lost != Some(*replica) && self.brokers.is_up(*node)
        });
        (intact.count() > leader.voters.len() / 2).then_some(leader)
    }

    fn update_members(&mut self, context: &Context<'_>) {
        let mut voting = Vec::new();
        let has_outage = self.brokers.iter().any(|it| !it.is_up && !it.is_leaving());
        for broker in self.brokers.iter() {
            let node = broker.member.id;
            if context.observations.has_returned(node, context.now_ms) {
                self.commands.push(Command::Balancer(BalancerCommand::Reinstate(node)));
            } else if broker.is_leaving() && broker.replicas == 0 {
                match context.cluster.votes_in_control(node) {
                    true => voting.push(node),
                    false => self.commands.push(Command::Forget { node }),
                }
            } else if has_outage
                && broker.is_up
                && broker.member.removing
                && context.cluster.votes_in_control(node)
            {
                // Its moves may wait for the same outage, so it need not become empty first.
                voting.push(node);
            }
        }
        voting.into_iter().for_each(|node| self.wait(Cause::ControlVoters(node), None, None));
    }

    pub(crate) fn wait(&mut self, cause: Cause, partition: Option<PartitionId>, remaining_ms: Option<u64>) {
        let first = Wait { cause, partitions: 0, example: partition, remaining_ms };
        let (wait, last) = self.waits.entry(cause).or_insert((first, None));
        // Several replicas of one partition may have the same cause.
        wait.partitions += u64::from(partition.is_some() && std::mem::replace(last, partition) != partition);
    }

    pub(crate) fn queue(&mut self, moves: u64, bytes: u64) {
        self.status.queued_moves += moves;
        self.status.queued_bytes += bytes;
    }

    /// Gives a move its slots on every receiver, if they all have them.
    pub(crate) fn admit(&mut self, receivers: &[NodeId], slots: u64, reason: MoveReason) -> bool {
        let is_free = receivers.iter().all(|node| self.brokers.is(*node, |it| it.has_slots(slots, reason)));
        for node in receivers.iter().filter(|_| is_free) {
            self.brokers.update(*node, |it| it.take_slots(slots, reason));
        }
        is_free
    }

    /// A partition gets one target in a slice: the first is the most urgent.
    pub(crate) fn set_target(
        &mut self,
        partition: PartitionId,
        to: Vec<NodeId>,
        reason: MoveReason,
        rate: Option<u64>,
    ) {
        if let Some(placement) = self.catalog.placement_of(partition)
            && self.targets.iter().all(|it| it.partition != partition)
        {
            self.targets.push(Target { partition, epoch: Some(placement.epoch), to, reason, rate });
        }
    }

    pub(crate) fn take_commands(&mut self) -> Vec<Command> {
        if !self.targets.is_empty() {
            self.commands
                .push(Command::Balancer(BalancerCommand::SetTargets(std::mem::take(&mut self.targets))));
        }
        std::mem::take(&mut self.commands)
    }

    pub(crate) fn into_status(self, observations: &Observations, now_ms: u64) -> Status {
        let broker = |node| BrokerStatus {
            node,
            down_ms: observations.down_ms(node, now_ms),
            disk: observations.disk(node),
        };
        Status {
            waits: self.waits.into_values().map(|(wait, _)| wait).collect(),
            brokers: self.catalog.members().map(|member| broker(member.id)).collect(),
            ..self.status
        }
    }
}

/// A broker whose new replica is behind, and is not catching up.
fn slow_target(
    context: &mut Context<'_>,
    id: PartitionId,
    placement: &PartitionPlacement,
    leader: Leader<'_>,
    period_ms: u64,
) -> Option<NodeId> {
    let source = context.observations.size(id, placement)?;
    let mut slow = None;
    for &(node, replica) in placement.wanted() {
        let is_copying = !leader.votes(replica) && leader.behind.contains(&replica.0);
        if is_copying && context.observations.note_backlog(node, id, source, period_ms, context.now_ms) {
            slow = Some(node);
        }
    }
    slow
}
