//! The way to the coordinator. Requests are repeated until they succeed, as brokers do it; responses get lost, and copies of
//! requests arrive late.

use std::rc::Rc;

use caudal_broker::ids::{PartitionId, TopicId};
use caudal_broker::node::{Call, Input, Reply};
use caudal_broker::refusal::{GroupRefusal, Refusal};
use caudal_broker::shard::ShardInput;
use caudal_broker::state::{GroupReply, GroupRequest};
use caudal_broker_queues::{Action, Configure, Definition, Request, Response, Rules, Topic};

use super::history::History;
use crate::hosts::node;
use crate::recorder::Recorder;
use crate::replies::{Slot, Waiting, is_passing};
use crate::rng::Rng;
use crate::transactions::cluster::Cluster;
use crate::world::{World, partition_id};

pub(super) const QUEUE: &str = "jobs";
pub(super) const HOME: PartitionId = PartitionId { topic: TopicId::GROUPS, partition: 0 };

const TIMEOUT_MS: u64 = 2500;

pub(super) struct Connection {
    pub(super) cluster: Cluster,
    pub(super) history: History,
    pub(super) rng: Rng,
    sent: Vec<Request>,
}

/// A request that has not succeeded yet.
pub(super) struct Pending {
    pub(super) request: Request,
    slot: Slot,
    until_ms: u64,
}

impl Connection {
    /// Starts the brokers, and creates the queue.
    pub(super) fn new(mut world: World, rules: Rules) -> Connection {
        (world.heavy, world.recorder) = (false, Some(Recorder::new(HOME)));
        let (rng, history) = (Rng::new(world.seed, "queues"), History::new(rules.clone()));
        let mut connection = Connection { cluster: Cluster::new(world, &[]), history, rng, sent: Vec::new() };
        let topics = vec![Topic { id: partition_id(0).topic.into(), name: "t".into() }];
        let definition = Definition { topics, rules, ..Definition::default() };
        connection.call(Action::Configure(Box::new(Configure { definition, positions: Vec::new() })));
        connection
    }

    pub(super) fn now_ms(&self) -> u64 {
        self.cluster.world.now.mono_ms
    }

    /// True once in so many times, until the faults end.
    pub(super) fn misbehaves(&mut self, times: u64) -> bool {
        self.cluster.world.network.faulty && self.rng.once_in(times)
    }

    pub(super) fn begin(&mut self, action: Action) -> Pending {
        let is_change = !matches!(action, Action::Demand(_) | Action::Dead(_));
        let request = Request { nonce: self.rng.next(), ..Request::new(QUEUE, action) };
        self.history.sent(&request, self.now_ms());
        self.sent.extend(is_change.then(|| request.clone()));
        self.send(request)
    }

    /// Sends one attempt to any broker that considers itself the coordinator.
    pub(super) fn send(&mut self, request: Request) -> Pending {
        let (leaders, slot) = (self.cluster.leaders(HOME), Slot::default());
        if let Some(&at) = leaders.get(self.rng.below(leaders.len().max(1) as u64) as usize) {
            let ticket = self.cluster.world.ticket(at, Waiting::Slot(Rc::clone(&slot)));
            let call =
                Call::Group { partition: HOME, request: GroupRequest::Queue(Box::new(request.clone())) };
            self.cluster.world.input(at, HOME, ShardInput::Machine(Input::Call(ticket, call)));
        }
        Pending { request, slot, until_ms: self.now_ms() + TIMEOUT_MS }
    }

    pub(super) fn poll(&mut self, pending: &mut Pending) -> Option<Response> {
        match pending.slot.take() {
            None if Rc::strong_count(&pending.slot) > 1 && self.now_ms() < pending.until_ms => return None,
            Some(Reply::Group(Ok(GroupReply::Queue(response)))) => {
                self.history.received(&pending.request, &response);
                if !self.misbehaves(10) {
                    return Some(*response);
                }
                self.cluster.count("lost responses");
            }
            None
            | Some(Reply::Group(Err(
                Refusal::TimedOut | Refusal::Group(GroupRefusal::NotCoordinator { .. }),
            ))) => {}
            Some(Reply::Group(Err(refusal))) if is_passing(&refusal) => {}
            Some(reply) => self.cluster.world.wrong.push(format!("{:?} gets {reply:?}", pending.request)),
        }
        *pending = self.send(pending.request.clone());
        None
    }

    pub(super) fn wait(&mut self, mut pending: Pending) -> Response {
        let response = (0..200).find_map(|_| {
            self.cluster.pulses(1);
            self.poll(&mut pending)
        });
        response
            .unwrap_or_else(|| panic!("no response to {:?}: {:?}", pending.request, self.cluster.world.wrong))
    }

    pub(super) fn call(&mut self, action: Action) -> Response {
        let pending = self.begin(action);
        self.wait(pending)
    }

    pub(super) fn send_late_copy(&mut self) {
        let age = self.rng.below(60) as usize;
        if let Some(request) = self.sent.iter().nth_back(age).cloned() {
            self.send(request);
            self.cluster.count("late requests");
        }
    }

    /// Replaces the coordinator without a crash.
    pub(super) fn transfer(&mut self, to: usize) {
        let Some(at) = self.cluster.leaders(HOME).pop() else { return };
        let ticket = self.cluster.world.ticket(at, Waiting::Other);
        let call = Call::Transfer { partition: HOME, to: node(to) };
        self.cluster.world.input(at, HOME, ShardInput::Machine(Input::Call(ticket, call)));
    }
}
