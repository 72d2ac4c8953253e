//! Automatic balancing. It computes a plan once the cluster has been stable for a minute, starts its moves as slots become
//! free, and drops the rest when anything changes. So each plan sees the whole effect of the previous one.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use caudal_broker_base::ids::{NodeId, PartitionId};
use caudal_broker_state::limits::MOVE_RATE_MIN;
use caudal_broker_state::{BalancerMode, Catalog, Member, MoveReason, PartitionPlacement, Pin};

use crate::brokers::{Broker, slots_for};
use crate::limits::{
    BURST_BYTES, CHOICE_COST, COOLDOWN_MS, DISK_HIGH_PERCENT, DISK_RELIEVED_PERCENT, PASS_MS,
    SLICE_PARTITIONS, SLOTS, STABLE_MS,
};
use crate::observations::Observations;
use crate::pass::{Context, Pass};
use crate::plan::{self, Goal, Planner};
use crate::status::Cause;

#[derive(Default)]
pub(crate) struct Balancing {
    members: Vec<Member>,
    down: BTreeSet<NodeId>,
    /// The brokers whose disks were above the limit when the plan was computed.
    full: BTreeSet<NodeId>,
    /// When the next plan is due.
    due_ms: u64,
    /// Whether the last plan had no moves, and nothing has changed since.
    is_balanced: bool,
    /// What the last plan could not solve.
    unsolved: Vec<Cause>,
    planning: Option<Planning>,
    queue: VecDeque<Planned>,
    /// The partitions whose moves the last pass has proposed, with their epochs before that.
    proposed: Vec<(PartitionId, u64)>,
    /// When each partition may move again.
    cooldowns: BTreeMap<PartitionId, u64>,
    /// Until when each broker's rate is used up by the first bytes of its moves, which no leader throttles.
    busy_ms: BTreeMap<NodeId, u64>,
}

/// A plan that is being computed.
struct Planning {
    catalog: Catalog,
    planner: Planner,
    /// The partitions that the planner has, with their epochs, and the next one to add.
    partitions: Vec<(PartitionId, u64)>,
    next: Option<PartitionId>,
    moves: VecDeque<Planned>,
}

struct Planned {
    id: PartitionId,
    epoch: u64,
    change: plan::Change,
}

impl Balancing {
    pub(crate) fn postpone(&mut self, now_ms: u64) {
        self.drop_plan();
        self.due_ms = now_ms + STABLE_MS;
    }

    fn drop_plan(&mut self) {
        (self.planning, self.is_balanced) = (None, false);
        self.queue.clear();
    }

    /// Called at the end of each pass.
    pub(crate) fn take_turn(&mut self, pass: &mut Pass, context: &Context<'_>) {
        let (settings, now_ms) = (pass.catalog.balancer(), context.now_ms);
        self.start_cooldowns(&pass.catalog, now_ms);
        self.note_brokers(pass, now_ms);
        let is_repairing = self.note_moves(pass, context) || pass.status.queued_moves > 0;
        if settings.mode < BalancerMode::Full || self.members.len() < 2 {
            return self.drop_plan();
        }
        if settings.paused || pass.is_mass_outage {
            pass.wait(if settings.paused { Cause::Paused } else { Cause::MassOutage }, None, None);
            return self.drop_plan();
        }
        let has_reports =
            pass.brokers.iter().all(|it| !it.is_up || context.observations.has_reported(it.member.id));
        if !self.queue.is_empty() {
            return self.start_moves(pass, context);
        } else if self.planning.is_none() && now_ms >= self.due_ms && has_reports {
            // Until a broker has returned or is dead, it is not known what balance would mean.
            let may_return = |it: &Broker| {
                context.observations.failed_ms(it.member.id, now_ms) < Some(settings.dead_after_ms)
            };
            let goal = if is_repairing || pass.brokers.missing().any(may_return) {
                Goal::Relief
            } else {
                Goal::Automatic
            };
            self.begin_planning(pass, context, goal);
        }
        if self.is_balanced {
            self.unsolved.iter().for_each(|cause| pass.wait(*cause, None, None));
        } else if pass.status.is_idle() && (self.planning.is_some() || now_ms < self.due_ms || !has_reports) {
            pass.wait(Cause::Settling, None, Some(self.due_ms.saturating_sub(now_ms)));
        }
    }

    /// A pass begins when earlier commands are applied. So a proposed move that its catalog does not show was dropped, and the
    /// next plan may contain it again.
    fn start_cooldowns(&mut self, catalog: &Catalog, now_ms: u64) {
        for (id, epoch) in self.proposed.drain(..) {
            if catalog.placement_of(id).is_some_and(|placement| placement.epoch != epoch) {
                self.cooldowns.insert(id, now_ms + COOLDOWN_MS);
            }
        }
    }

    fn note_brokers(&mut self, pass: &Pass, now_ms: u64) {
        let key = |it: &Member| (it.id, it.takes_replicas(), it.rack.clone());
        if !self.members.iter().map(key).eq(pass.catalog.members().map(key)) {
            self.members = pass.catalog.members().cloned().collect();
            // Otherwise the second of two new brokers would stay almost empty for an hour.
            self.cooldowns.clear();
            self.postpone(now_ms);
        }
        let down = pass.brokers.iter().filter(|it| !it.is_up).map(|it| it.member.id).collect();
        if self.down != down {
            self.down = down;
            self.postpone(now_ms);
        }
        // A long plan must not delay the relief of a disk.
        if !self.queue.is_empty() && !full_brokers(pass).is_subset(&self.full) {
            self.drop_plan();
        }
    }

    /// Returns whether a move is running that is not for balance.
    fn note_moves(&mut self, pass: &mut Pass, context: &Context<'_>) -> bool {
        let (catalog, now_ms, mut has_others) = (pass.catalog.clone(), context.now_ms, false);
        let running = pass.status.moves.iter().filter(|it| it.is_copying());
        for id in running.map(|it| it.partition).collect::<Vec<_>>() {
            let Some(placement) = catalog.placement_of(id) else { continue };
            if placement.reason == MoveReason::Manual {
                self.postpone(now_ms);
            } else if placement.reason.is_balancing() {
                self.due_ms = now_ms + STABLE_MS;
                adjust_rate(pass, context.observations, id, placement);
            } else {
                (has_others, self.is_balanced) = (true, false);
                continue;
            }
            // A pin keeps the partition in place instead, and `unpin` must not take an hour to have an effect.
            match placement.pending_pin {
                Pin::Replicas => self.cooldowns.remove(&id),
                _ => self.cooldowns.insert(id, now_ms + COOLDOWN_MS),
            };
        }
        has_others
    }

    fn begin_planning(&mut self, pass: &Pass, context: &Context<'_>, goal: Goal) {
        self.cooldowns.retain(|_, until_ms| *until_ms > context.now_ms);
        self.full = full_brokers(pass);
        if goal == Goal::Relief && self.full.is_empty() {
            return;
        }
        let broker = |it: &Broker| plan::Broker {
            id: it.member.id.0,
            rack: it.member.rack.clone().unwrap_or_default(),
            is_draining: !(it.is_up && it.member.takes_replicas()),
            disk: it.disk.filter(|_| it.is_up),
        };
        let brokers: Vec<_> = pass.brokers.iter().map(broker).collect();
        self.planning = Some(Planning {
            catalog: pass.catalog.clone(),
            planner: Planner::new(&brokers, goal, context.cluster.replica_limit()),
            partitions: Vec::new(),
            next: pass.catalog.placements_from(None).next().map(|(id, _)| id),
            moves: VecDeque::new(),
        });
    }

    /// Does one slice of the planning. Returns whether that has completed a plan.
    pub(crate) fn continue_planning(&mut self, observations: &Observations, now_ms: u64) -> bool {
        let Some(Planning { catalog, planner, partitions, next, moves }) = &mut self.planning else {
            return false;
        };
        if next.is_some() {
            let mut placements = catalog.placements_from(*next);
            for (id, placement) in placements.by_ref().take(SLICE_PARTITIONS) {
                let size = observations.size(id, placement);
                let is_stable =
                    placement.moving.is_none() && placement.all().all(|(node, _)| !self.down.contains(&node));
                // The move of a single replica passes through two voters, and stops if either fails.
                let may_move =
                    placement.replicas.len() > 1 && placement.pin != Pin::Replicas && size.is_some();
                planner.add(&plan::Partition {
                    replicas: placement.wanted().iter().map(|(node, _)| node.0).collect(),
                    bytes: size.unwrap_or_default().bytes,
                    is_fixed: !(is_stable && may_move),
                    keeps_leader: placement.pin == Pin::Leader,
                    has_just_moved: self.cooldowns.contains_key(&id),
                });
                partitions.push((id, placement.epoch));
            }
            *next = placements.next().map(|(id, _)| id);
            return false;
        }
        let is_complete = planner.advance(SLICE_PARTITIONS, &mut |change| {
            let (id, epoch) = partitions[change.index];
            match change.reason {
                MoveReason::Disk => moves.push_front(Planned { id, epoch, change }),
                _ => moves.push_back(Planned { id, epoch, change }),
            }
        });
        if is_complete {
            (self.unsolved, self.is_balanced) = (planner.unsolved(), moves.is_empty());
            (self.queue, self.due_ms) = (std::mem::take(moves), now_ms + STABLE_MS);
            self.planning = None;
        }
        is_complete
    }

    /// The queue is examined in turns, so that a busy receiver does not hold up the others.
    fn start_moves(&mut self, pass: &mut Pass, context: &Context<'_>) {
        pass.queue(self.queue.len() as u64, self.queue.iter().map(|it| it.change.copied_bytes).sum());
        self.due_ms = context.now_ms + STABLE_MS;
        for _ in 0..self.queue.len().min(SLICE_PARTITIONS / CHOICE_COST) {
            let Some(planned) = self.queue.pop_front() else { break };
            if self.must_wait(pass, context, &planned) {
                self.queue.push_back(planned);
            }
        }
    }

    /// Starts a move, or gives it up if the plan no longer holds for it; unless it must wait for a slot.
    fn must_wait(&mut self, pass: &mut Pass, context: &Context<'_>, planned: &Planned) -> bool {
        let (Planned { id, epoch, change }, catalog) = (planned, pass.catalog.clone());
        let placement = catalog.placement_of(*id).filter(|it| it.epoch == *epoch && it.pin != Pin::Replicas);
        let Some((placement, leader)) = placement.zip(context.cluster.leader(*id)) else { return false };
        let to: Vec<NodeId> = change.to.iter().copied().map(NodeId).collect();
        let receivers: Vec<NodeId> =
            to.iter().copied().filter(|node| placement.replica_on(*node).is_none()).collect();
        let bytes = context.observations.size(*id, placement).unwrap_or_default().bytes;
        let is_full = |it: &Broker| it.disk.is_some_and(|disk| disk.exceeds(DISK_RELIEVED_PERCENT, bytes));
        // A replica on a full disk may be behind for that very reason.
        let is_behind = |(node, replica): &(NodeId, _)| to.contains(node) && !leader.is_in_sync(*replica);
        if placement.replicas.iter().any(is_behind)
            || receivers.iter().any(|node| pass.brokers.is(*node, is_full))
        {
            return false;
        }
        let total = catalog.balancer().bytes_per_second;
        let is_busy = receivers.iter().any(|node| self.busy_ms.get(node) > Some(&(context.now_ms + PASS_MS)));
        let (hosts, slots) = if receivers.is_empty() {
            (&to[..1], 1)
        } else {
            (&receivers[..], slots_for(Some(bytes), total))
        };
        if is_busy || !pass.admit(hosts, slots, change.reason) {
            return true;
        }
        for node in &receivers {
            pass.brokers.update(*node, |it| it.receive(bytes));
            let busy_ms = self.busy_ms.entry(*node).or_default();
            *busy_ms = context.now_ms.max(*busy_ms) + bytes.min(BURST_BYTES) * 1000 / total;
        }
        self.proposed.push((*id, *epoch));
        let rate = (!receivers.is_empty()).then(|| rate_of(&catalog, context.observations, *id, placement));
        pass.set_target(*id, to, change.reason, rate);
        false
    }
}

fn full_brokers(pass: &Pass) -> BTreeSet<NodeId> {
    let full = pass
        .brokers
        .iter()
        .filter(|it| it.is_up && it.disk.is_some_and(|disk| disk.exceeds(DISK_HIGH_PERCENT, 0)));
    full.map(|it| it.member.id).collect()
}

/// The rate that a move's slots give it. Its leader sends new writes in addition.
fn rate_of(
    catalog: &Catalog,
    observations: &Observations,
    id: PartitionId,
    placement: &PartitionPlacement,
) -> u64 {
    let bytes = observations.size(id, placement).unwrap_or_default().bytes;
    let total = catalog.balancer().bytes_per_second;
    (total / SLOTS * slots_for(Some(bytes), total)).max(MOVE_RATE_MIN)
}

/// Follows changes of the setting and of the partition's size.
fn adjust_rate(
    pass: &mut Pass,
    observations: &Observations,
    id: PartitionId,
    placement: &PartitionPlacement,
) {
    let rate = rate_of(&pass.catalog, observations, id, placement);
    let is_off = |current: u64| current.abs_diff(rate) > rate / 4;
    if placement.move_rate.is_some_and(is_off) && observations.size(id, placement).is_some() {
        pass.set_target(
            id,
            placement.wanted().iter().map(|(node, _)| *node).collect(),
            placement.reason,
            Some(rate),
        );
    }
}
