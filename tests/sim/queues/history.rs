//! Applies the coordinator's committed log to a reference replica that never restarts, and checks each command against the
//! model. What clients have received, and what replicas have stored, must be what the reference replica has computed.

use std::collections::{BTreeMap, BTreeSet};

use caudal_broker::ids::{Index, Term};
use caudal_broker::log::Kind;
use caudal_broker::state::{GroupCommand, GroupRound, Groups};
use caudal_broker_queues::{Action, Command, Queues, Request, Response, Rules, Status};

use super::connection::QUEUE;
use super::model::{Checked, Model, require};
use crate::world::World;

#[derive(Default)]
pub(super) struct History {
    pub(super) model: Model,
    reference: Queues,
    status: Status,
    term: Term,
    last_seek: u64,
    states: BTreeMap<Index, Queues>,
    /// The next three are by nonce.
    sent_ms: BTreeMap<u64, u64>,
    committed: BTreeMap<u64, Vec<Response>>,
    received: Vec<(u64, Response)>,
}

impl History {
    pub(super) fn new(rules: Rules) -> History {
        let mut history = History::default();
        history.model.rules = rules;
        history
    }

    pub(super) fn sent(&mut self, request: &Request, now_ms: u64) {
        self.sent_ms.insert(request.nonce, now_ms);
    }

    pub(super) fn received(&mut self, request: &Request, response: &Response) {
        let needs_log = match &request.action {
            Some(Action::Exchange(exchange)) => {
                !exchange.settlements.is_empty() || !response.leased.is_empty()
            }
            action => !matches!(action, Some(Action::Demand(_) | Action::Dead(_))),
        };
        self.received.extend(needs_log.then(|| (request.nonce, response.clone())));
    }

    /// Checks the entries that were committed since the last call.
    pub(super) fn follow(&mut self, world: &mut World) -> Checked {
        for entry in world.recorder.iter_mut().flat_map(|recorder| recorder.entries.drain(..)) {
            let is_new_term = std::mem::replace(&mut self.term, entry.term) != entry.term;
            self.model.count("failovers under leases", is_new_term && self.status.counts.leased > 0);
            if entry.kind == Kind::Command {
                for command in GroupRound::decode(&entry.payload).map_err(|error| error.to_string())?.commands
                {
                    let GroupCommand::Queue(command) = command else { continue };
                    self.apply(&command, world.now.mono_ms)
                        .map_err(|why| format!("{why}, in {command:?}"))?;
                }
            }
            self.states.insert(entry.index, self.reference.clone());
        }
        // A snapshot waits until its entries are known: a failing disk may not have returned them.
        let known = self.states.keys().next_back().copied().unwrap_or_default();
        let Some(recorder) = &mut world.recorder else { return Ok(()) };
        for (index, data) in recorder.snapshots.extract_if(.., |(index, _)| *index <= known) {
            let groups = Groups::restore(&data).map_err(|error| error.to_string())?;
            require!(
                self.states.get(&index) == Some(groups.queues()),
                "a replica's snapshot at {index} differs"
            );
            let stored = groups.queues().snapshot().unwrap_or_default().queues;
            let lost_max = self.model.rules.lost_spans_max as usize;
            require!(
                stored.iter().all(|queue| queue.lost.len() <= lost_max),
                "too many lost spans at {index}"
            );
            self.model.count("compared snapshots", true);
        }
        Ok(())
    }

    fn apply(&mut self, command: &Command, now_ms: u64) -> Checked {
        let (model, nonce) = (&mut self.model, command.request.nonce);
        model.advance(command.clock_ms, self.sent_ms.get(&nonce).copied().unwrap_or(0), now_ms)?;
        // A late copy of the creation is rejected.
        let response = self.reference.apply(command.clone()).unwrap_or_default();
        let (mark, mut log_starts) = (self.reference.demand(QUEUE, |_| 0).map(|it| it.mark), BTreeSet::new());
        match &command.request.action {
            Some(Action::Exchange(exchange)) => model.exchange(exchange, nonce, &response)?,
            Some(Action::Abandon(())) => model.abandon(nonce),
            Some(Action::Seek(seek)) if std::mem::replace(&mut self.last_seek, nonce) != nonce => {
                model.seek(&seek.positions)
            }
            Some(Action::DeadLettered(dead)) if Some(dead.mark) == mark => {
                dead.records.iter().for_each(|record| model.dead_lettered((record.partition, record.offset)));
            }
            Some(Action::Admit(admit)) => {
                log_starts.extend(
                    admit.scans.iter().filter(|scan| scan.removed).map(|scan| (scan.partition, scan.to)),
                );
            }
            _ => {}
        }
        self.committed.entry(nonce).or_default().push(response);
        let described = self.reference.query(&Request::new(QUEUE, Action::Describe(true)));
        self.status = described.map_err(|refusal| refusal.to_string())?.statuses.remove(0);
        let counts = self.status.counts;
        let open = counts.ready + counts.leased + counts.delayed + counts.dead;
        require!(open <= model.rules.open_records_max.into(), "{open} records are open");
        model.count("parked", counts.parked_keys > 0);
        model.count("full", self.status.is_full);
        model.compare(&self.status, &log_starts)
    }

    /// Called after healing.
    pub(super) fn finish(&self) -> Checked {
        for (nonce, response) in &self.received {
            let committed = self.committed.get(nonce);
            require!(
                committed.is_some_and(|all| all.contains(response)),
                "a response is not in the log: {response:?}, {committed:?}"
            );
        }
        require!(self.model.unfinished().is_empty(), "the queue does not drain: {:?}", self.status);
        Ok(())
    }
}
