//! The leader's part of coordinating queues: the queue clock, and the requests that wait for records.

use std::collections::{BTreeMap, VecDeque};

use caudal_broker_base::refusal::{GroupRefusal, Refusal};
use caudal_broker_base::usage::Usage;
use caudal_broker_queues::limits::CLOCK_STEP_MS;
use caudal_broker_queues::{
    Action, Command, Demand, Exchange, Isolation, Lease, Request, Response, Supply, Suspects,
};
use caudal_broker_state::{Catalog, GroupCommand, GroupReply, GroupRequest};

use super::Coordinator;
use super::rounds::PendingRequest;
use crate::event::Ticket;
use crate::limits::{EXPIRY_RETRY_TICKS, QUEUE_CLOCK_MS, QUEUE_DEMAND_TICKS, QUEUE_WAIT_MS_MAX, TICK_MS};

const _: () = assert!(TICK_MS <= CLOCK_STEP_MS);

/// What only the leader knows about queues.
#[derive(Default)]
pub(super) struct QueueWork {
    /// The applied queue clock and the tick when this broker became the coordinator.
    since: (u64, u64),
    waiting: BTreeMap<String, Waiting>,
    /// The requests that are on their way through the log, with their queues.
    proposed: BTreeMap<Ticket, (String, Option<Receiver>)>,
    /// The queues whose clock is being advanced, each with the tick at which that is tried again.
    advancing: BTreeMap<String, u64>,
    suspects: Suspects,
}

/// The requests that wait for a change of one queue.
#[derive(Default)]
struct Waiting {
    receivers: VecDeque<Receiver>,
    /// The records that proposed leases may take.
    claimed: u64,
    /// With the demand that its sender knows, and the last tick of its wait.
    feeder: Option<(Ticket, Demand, u64)>,
    /// The versions of the queues and of the catalog at which the feeder's demand was last found unchanged.
    demand_checked_at: Option<(u64, u64)>,
}

/// A request for a lease.
struct Receiver {
    ticket: Ticket,
    name: String,
    revision: u64,
    nonce: u64,
    lease: Lease,
    until_tick: u64,
    claimed: u64,
}

impl QueueWork {
    pub(super) fn new(clock_ms: u64, tick: u64) -> QueueWork {
        QueueWork { since: (clock_ms, tick), ..QueueWork::default() }
    }

    fn clock_ms(&self, tick: u64) -> u64 {
        // The first tick may follow the predecessor's last one at once, so it does not count.
        self.since.0 + tick.saturating_sub(self.since.1 + 1) * TICK_MS
    }

    /// Whether an earlier attempt of a request for a lease is on its way through the log.
    fn is_leasing(&self, nonce: u64) -> bool {
        self.proposed.values().flat_map(|(_, receiver)| receiver).any(|receiver| receiver.nonce == nonce)
    }

    pub(super) fn take_tickets(&mut self) -> Vec<Ticket> {
        self.proposed.clear();
        std::mem::take(&mut self.waiting).into_values().flat_map(Waiting::tickets).collect()
    }

    /// Called when a request has left the log, or was never written to it.
    pub(super) fn finished(&mut self, ticket: Ticket) {
        self.take_proposed(ticket);
    }

    fn take_proposed(&mut self, ticket: Ticket) -> Option<(String, Option<Receiver>)> {
        let (queue, receiver) = self.proposed.remove(&ticket)?;
        if let Some((waiting, receiver)) = self.waiting.get_mut(&queue).zip(receiver.as_ref()) {
            waiting.claimed = waiting.claimed.saturating_sub(receiver.claimed);
        }
        Some((queue, receiver))
    }
}

impl Waiting {
    fn tickets(self) -> impl Iterator<Item = Ticket> {
        self.receivers.into_iter().map(|receiver| receiver.ticket).chain(self.feeder.map(|feeder| feeder.0))
    }
}

fn reply(response: Response) -> Result<GroupReply, Refusal> {
    Ok(GroupReply::Queue(Box::new(response)))
}

impl Coordinator {
    pub(super) fn queue_request(&mut self, ticket: Ticket, request: Request, catalog: &Catalog, tick: u64) {
        let (queues, name) = (self.groups.queues(), request.queue.clone());
        let Request { revision, nonce, .. } = request;
        let is_current = queues.definition(&name).is_some_and(|it| [0, it.revision].contains(&revision));
        match request.action {
            Some(Action::Configure(_)) => self.propose_to_queue(ticket, request, None, catalog, tick),
            Some(Action::List(_) | Action::ListDead(_)) => {
                self.answer(ticket, self.groups.query_queue(&request))
            }
            // A replaced coordinator must not deny a queue that its successor has created.
            _ if !is_current => {
                self.gather(PendingRequest::Question(GroupRequest::Queue(Box::new(request)), ticket), ticket);
            }
            Some(Action::Exchange(Exchange { receiver, ref settlements, lease: Some(lease) }))
                if settlements.is_empty()
                    && !queues.has_leased(&name, nonce)
                    && !self.queues.is_leasing(nonce) =>
            {
                let until_tick =
                    tick + u64::from(lease.wait_ms.min(QUEUE_WAIT_MS_MAX)).div_ceil(TICK_MS).max(1);
                let receiver =
                    Receiver { ticket, name: receiver, revision, nonce, lease, until_tick, claimed: 0 };
                let supply = queues.supply(&name);
                // An earlier attempt that still waits would take the records, and nobody would receive them.
                self.cancel(&name, nonce);
                self.queues.waiting.entry(name.clone()).or_default().receivers.push_back(receiver);
                // A command of another queue may have evicted the records, or freed space.
                if supply.records == 0 {
                    self.wake_feeder(&name, catalog, tick);
                }
                self.dispatch(&name, supply, catalog, tick);
            }
            Some(Action::Admit(ref admit)) => {
                // The waiting leases share the entry, and so the sync, of the records that they will take.
                let mut supply = queues.supply(&name);
                for scan in admit.scans.iter().filter(|scan| !scan.steps.is_empty()) {
                    supply.records += scan.steps.len() as u64;
                    supply.leases += scan.steps.len() as u64;
                    supply.partitions.push(scan.partition);
                }
                self.propose_to_queue(ticket, request, None, catalog, tick);
                self.dispatch(&name, supply, catalog, tick);
            }
            Some(Action::Demand(known)) => {
                let waiting = self.queues.waiting.entry(name.clone()).or_default();
                waiting.demand_checked_at = None;
                let replaced = waiting.feeder.replace((ticket, known, tick + QUEUE_DEMAND_TICKS));
                self.answers.extend(replaced.map(|(ticket, ..)| (ticket, Err(Refusal::TimedOut))));
                self.wake_feeder(&name, catalog, tick);
            }
            Some(Action::Cancel(()) | Action::Abandon(())) => {
                let only_waited = !queues.has_leased(&name, nonce) & self.cancel(&name, nonce);
                match only_waited || request.action == Some(Action::Cancel(())) {
                    true => self.answers.push((ticket, reply(Response::default()))),
                    false => self.propose_to_queue(ticket, request, None, catalog, tick),
                }
            }
            Some(Action::Get(()) | Action::Describe(_) | Action::Dead(_)) | None => {
                self.answer(ticket, self.groups.query_queue(&request));
            }
            Some(_) => self.propose_to_queue(ticket, request, None, catalog, tick),
        }
    }

    pub(crate) fn queue_usage(&self) -> [Usage; 3] {
        self.groups.queues().budgets()
    }

    fn queue_command(&self, request: Request, tick: u64) -> GroupCommand {
        let enables_fairness = !self.groups.queues().is_fair();
        GroupCommand::Queue(Box::new(Command {
            clock_ms: self.queues.clock_ms(tick),
            request,
            enables_fairness,
        }))
    }

    fn propose_to_queue(
        &mut self,
        ticket: Ticket,
        mut request: Request,
        receiver: Option<Receiver>,
        catalog: &Catalog,
        tick: u64,
    ) {
        // A lease that accompanies settlements cannot wait until its client is idle, so it takes nothing. It stays in the
        // request, because a repeated request must get the records of its first attempt.
        if receiver.is_none()
            && let Some(Action::Exchange(Exchange { receiver: name, lease: Some(lease), .. })) =
                &mut request.action
            && let Some(mut isolation) = self.isolation(&request.queue, tick)
        {
            isolation.add_proposed(name);
            if !isolation.admit(name, lease) {
                lease.records = 0;
            }
        }
        self.queues.proposed.insert(ticket, (request.queue.clone(), receiver));
        self.gather_change(self.queue_command(request, tick), Some(ticket), catalog);
    }

    /// Ends the wait of a request for a lease. Returns whether it was waiting.
    fn cancel(&mut self, queue: &str, nonce: u64) -> bool {
        let proposed = self.queues.proposed.values_mut().filter_map(|(_, receiver)| receiver.as_mut());
        proposed.filter(|receiver| receiver.nonce == nonce).for_each(|receiver| receiver.until_tick = 0);
        let Some(Waiting { receivers, .. }) = self.queues.waiting.get_mut(queue) else { return false };
        let found = receivers.iter().position(|it| it.nonce == nonce).and_then(|at| receivers.remove(at));
        self.answers.extend(found.as_ref().map(|receiver| (receiver.ticket, reply(Response::default()))));
        found.is_some()
    }

    fn isolation(&mut self, queue: &str, tick: u64) -> Option<Isolation> {
        let clock_ms = self.queues.clock_ms(tick);
        let mut isolation = self.queues.suspects.isolation(self.groups.queues(), queue, clock_ms)?;
        let proposed = self.queues.proposed.values().filter(|(name, _)| name == queue);
        for receiver in proposed.flat_map(|(_, receiver)| receiver) {
            isolation.add_proposed(&receiver.name);
        }
        Some(isolation)
    }

    /// Proposes leases for those who have waited longest, and divides the supply among them.
    fn dispatch(&mut self, queue: &str, supply: Supply, catalog: &Catalog, tick: u64) {
        let mut isolation = self.isolation(queue, tick);
        let Some(waiting) = self.queues.waiting.get_mut(queue) else { return };
        let mut left = supply.records.saturating_sub(waiting.claimed);
        let can_take = |(_, receiver): &(usize, &Receiver)| {
            supply.partitions.iter().any(|partition| receiver.lease.includes(partition))
                && self.groups.queues().may_hold_more(queue, &receiver.name, &receiver.lease)
                && isolation.as_mut().is_none_or(|it| it.admit(&receiver.name, &receiver.lease))
        };
        let takers =
            waiting.receivers.iter().enumerate().filter(can_take).take(left.min(supply.leases) as usize);
        let takers: Vec<usize> = takers.map(|(at, _)| at).collect();
        let mut takers: Vec<Receiver> =
            takers.iter().rev().filter_map(|at| waiting.receivers.remove(*at)).collect();
        for (others, receiver) in takers.iter_mut().enumerate().rev() {
            receiver.claimed = left.div_ceil(others as u64 + 1).min(receiver.lease.records.into());
            left -= receiver.claimed;
            waiting.claimed += receiver.claimed;
        }
        for receiver in takers.into_iter().rev() {
            let Receiver { ticket, revision, nonce, .. } = receiver;
            let lease = Some(Lease { records: receiver.claimed as u32, ..receiver.lease.clone() });
            let exchange = Exchange { receiver: receiver.name.clone(), settlements: Vec::new(), lease };
            let request = Request { revision, nonce, ..Request::new(queue, Action::Exchange(exchange)) };
            self.propose_to_queue(ticket, request, Some(receiver), catalog, tick);
        }
    }

    fn wake_feeder(&mut self, queue: &str, catalog: &Catalog, tick: u64) {
        let Some(Waiting { feeder, demand_checked_at, .. }) = self.queues.waiting.get_mut(queue) else {
            return;
        };
        let Some((_, _, until)) = feeder else { return };
        // Every request of an idle worker comes here, and the demand takes a look at each partition.
        let versions = (self.groups.queues().version(), catalog.revision());
        if demand_checked_at.replace(versions) == Some(versions) && tick <= *until {
            return;
        }
        let partitions =
            |topic| catalog.topic_by_id(From::from(topic)).map_or(0, |topic| topic.partition_count());
        let demand = self.groups.queues().demand(queue, partitions);
        let woken = feeder.take_if(|(_, known, until)| demand.as_ref() != Some(known) || *until < tick);
        self.answers
            .extend(woken.map(|(ticket, ..)| (ticket, reply(Response { demand, ..Response::default() }))));
    }

    /// Returns the reply of a command, unless it is an empty lease whose receiver continues to wait.
    pub(super) fn hold_lease(&mut self, ticket: Ticket, reply: GroupReply, tick: u64) -> Option<GroupReply> {
        let GroupReply::Queue(response) = &reply else { return Some(reply) };
        let Some((queue, Some(receiver))) = self.queues.take_proposed(ticket) else { return Some(reply) };
        if response.outdated || !response.leased.is_empty() || receiver.until_tick < tick {
            return Some(reply);
        }
        self.queues.waiting.entry(queue).or_default().receivers.push_front(receiver);
        None
    }

    /// Called when a round with commands of this queue is applied.
    pub(super) fn queue_changed(&mut self, queue: &str, catalog: &Catalog, tick: u64) {
        self.queues.advancing.remove(queue);
        if !self.groups.queues().contains(queue) {
            for ticket in self.queues.waiting.remove(queue).into_iter().flat_map(Waiting::tickets) {
                self.answer(ticket, Err(GroupRefusal::UnknownQueue { queue: queue.to_owned() }));
            }
        } else if self.queues.waiting.get(queue).is_some_and(|waiting| !waiting.receivers.is_empty()) {
            self.dispatch(queue, self.groups.queues().supply(queue), catalog, tick);
        }
        self.wake_feeder(queue, catalog, tick);
    }

    /// Called with each tick: ends waits, and brings the clock into the log when a deadline is due.
    pub(super) fn tick_queues(&mut self, catalog: &Catalog, tick: u64) {
        let mut feeders = Vec::new();
        self.queues.waiting.retain(|queue, waiting| {
            let ended = waiting.receivers.iter().filter(|receiver| receiver.until_tick < tick);
            self.answers.extend(ended.map(|receiver| (receiver.ticket, reply(Response::default()))));
            waiting.receivers.retain(|receiver| receiver.until_tick >= tick);
            feeders.extend(waiting.feeder.as_ref().filter(|feeder| feeder.2 < tick).map(|_| queue.clone()));
            !waiting.receivers.is_empty() || waiting.feeder.is_some() || waiting.claimed > 0
        });
        feeders.iter().for_each(|queue| self.wake_feeder(queue, catalog, tick));
        let (queues, clock_ms) = (self.groups.queues(), self.queues.clock_ms(tick));
        self.queues.suspects.note_expiries(queues, clock_ms);
        // A successor continues from the applied clock, so that must not fall far behind while anything has a deadline.
        let mut is_behind = queues.clock_ms() + QUEUE_CLOCK_MS <= clock_ms;
        self.queues.advancing.retain(|_, again| *again > tick);
        let due =
            queues.deadlines().filter(|(_, due_ms)| std::mem::take(&mut is_behind) || *due_ms <= clock_ms);
        let due = due.filter(|(queue, _)| !self.queues.advancing.contains_key(*queue));
        for request in due.map(|(queue, _)| Request::new(queue, Action::Advance(()))).collect::<Vec<_>>() {
            self.queues.advancing.insert(request.queue.clone(), tick + EXPIRY_RETRY_TICKS);
            self.gather_change(self.queue_command(request, tick), None, catalog);
        }
    }
}
