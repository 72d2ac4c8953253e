//! The leader's part of coordinating transactions: client requests, timeouts, and asking participants for markers until they confirm.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::{Refusal, TransactionRefusal};
use caudal_broker_state::{
    Catalog, GroupCommand, GroupReply, Producer, TransactionCommand, TransactionEvent, TransactionReply,
    TransactionRequest, TransactionState,
};
use caudal_proto::batch::Marker;
use caudal_proto::peer::{self, TransactionKind};

use super::Coordinator;
use crate::event::Ticket;
use crate::limits::{TRANSACTION_HOLD_TICKS, TRANSACTION_REPEAT_TICKS, TRANSACTION_REQUESTS_HELD_MAX};
use crate::transaction_messages::{about_marker, join_response, message, producer_of};

/// What only the leader knows about transactions.
#[derive(Default)]
pub(super) struct TransactionWork {
    /// When this broker became the coordinator, by the steady clock.
    since_ms: u64,
    ending: BTreeMap<Arc<str>, Ending>,
    /// When the newest connection of each producer from before KIP-890 was accepted.
    connections: BTreeMap<Arc<str>, u64>,
}

/// A transaction that is decided.
struct Ending {
    marker: Marker,
    unconfirmed: BTreeSet<PartitionId>,
    repeat_at: u64,
    /// What waits for the confirmations, each with the tick at which it arrived.
    held: Vec<(u64, Held)>,
}

enum Held {
    Command(TransactionCommand, Option<Ticket>),
    Reply(Ticket, GroupReply),
}

impl TransactionWork {
    /// The requests that wait for markers.
    pub(super) fn take_tickets(&mut self) -> Vec<Ticket> {
        let held = self.ending.values_mut().flat_map(|ending| std::mem::take(&mut ending.held));
        held.filter_map(|(_, held)| held.ticket()).collect()
    }
}

impl Held {
    fn ticket(&self) -> Option<Ticket> {
        match self {
            Held::Command(_, ticket) => *ticket,
            Held::Reply(ticket, _) => Some(*ticket),
        }
    }
}

impl Coordinator {
    /// Called when this broker becomes the coordinator.
    pub(super) fn resume_transactions(&mut self, mono_ms: u64, tick: u64) {
        self.transactions = TransactionWork { since_ms: mono_ms, ..TransactionWork::default() };
        let unfinished = self.groups.transactions().list().filter(|it| it.started_ms.is_some());
        for id in unfinished.map(|it| it.id).collect::<Vec<_>>() {
            self.timeouts.track(&id, self.groups.transactions(), tick);
            self.track(&id, tick);
        }
    }

    /// Handles a request that concerns a transactional id.
    pub(super) fn transaction_request(
        &mut self,
        ticket: Ticket,
        request: TransactionRequest,
        catalog: &Catalog,
        tick: u64,
    ) {
        let result = match request {
            TransactionRequest::Init { id, timeout_ms, current } => {
                let home = catalog.coordinator_partition(&id).map_or(0, |home| home.partition);
                let limits = Some(self.budgets.transactional_ids);
                Ok(Err(TransactionCommand::Init { id, timeout_ms, current, home, limits }))
            }
            TransactionRequest::Add { id, producer, participants, accepted_micros } => {
                // Always an entry: a replaced coordinator may still see the previous transaction as open.
                let checked = self.check_connection(&id, producer, accepted_micros);
                checked.map(|()| Err(TransactionCommand::Add { id, producer, participants }))
            }
            TransactionRequest::End { id, producer, commit, accepted_micros } => {
                let checked =
                    accepted_micros.map_or(Ok(()), |micros| self.check_connection(&id, producer, micros));
                checked.map(|()| {
                    Err(TransactionCommand::End { id, producer, commit, raises: accepted_micros.is_none() })
                })
            }
            TransactionRequest::Abort { id, validate_only } => self.plan_abort(id, validate_only),
            TransactionRequest::Describe(id) => self.describe_transaction(&id).map(Ok),
            TransactionRequest::List => {
                Ok(Ok(TransactionReply::Listed(self.groups.transactions().list().collect())))
            }
            TransactionRequest::CommitOffsets(offsets) => {
                return self.join_for_offsets(ticket, offsets, tick);
            }
            TransactionRequest::StableOffsets { .. } => Ok(Ok(TransactionReply::Done)),
        };
        match result {
            Ok(Ok(reply)) => self.answers.push((ticket, Ok(GroupReply::Transaction(reply)))),
            Ok(Err(command)) => self.submit(command, Some(ticket), catalog, tick),
            Err(refusal) => self.answers.push((ticket, Err(refusal.into()))),
        }
    }

    /// [order] A late request of a client from before KIP-890 comes on a connection that the client has given up.
    fn check_connection(
        &mut self,
        id: &Arc<str>,
        producer: Producer,
        accepted_micros: u64,
    ) -> Result<(), TransactionRefusal> {
        let (known, work) = (self.groups.transactions(), &mut self.transactions);
        if known.summary(id).is_none_or(|summary| summary.producer != producer) {
            return Ok(());
        }
        if work.connections.len() > 2 * known.list().len() {
            work.connections.retain(|id, _| known.summary(id).is_some());
        }
        let newest = work.connections.entry(Arc::clone(id)).or_insert(work.since_ms * 1000);
        *newest = accepted_micros.max(*newest);
        if *newest == accepted_micros { Ok(()) } else { Err(TransactionRefusal::StaleConnection) }
    }

    fn plan_abort(
        &self,
        id: Arc<str>,
        validate_only: bool,
    ) -> Result<Result<TransactionReply, TransactionCommand>, TransactionRefusal> {
        let described = self.describe_transaction(&id)?;
        match self.groups.transactions().summary(&id).filter(|it| it.state == TransactionState::Ongoing) {
            Some(_) if validate_only => Ok(Ok(described)),
            Some(open) => Ok(Err(TransactionCommand::Expire { id, number: open.number })),
            None => Err(TransactionRefusal::NotOpen { subject: format!("transactional id {id:?}") }),
        }
    }

    fn describe_transaction(&self, id: &str) -> Result<TransactionReply, TransactionRefusal> {
        let unknown = || TransactionRefusal::Unknown { id: id.to_owned() };
        let mut described = self.groups.transactions().describe(id).ok_or_else(unknown)?;
        if let Some(ending) = self.transactions.ending.get(id) {
            described.participants = ending.unconfirmed.iter().copied().collect();
        }
        Ok(TransactionReply::Described(Box::new(described)))
    }

    /// Gathers a command for the next entry. One that opens a transaction waits for the markers of the one before, because a
    /// rejection would make its client back off.
    pub(super) fn submit(
        &mut self,
        command: TransactionCommand,
        ticket: Option<Ticket>,
        catalog: &Catalog,
        tick: u64,
    ) {
        let opens =
            matches!(command, TransactionCommand::Add { .. } | TransactionCommand::Join { adds: true, .. });
        let ending =
            self.transactions.ending.get_mut(command.id()).filter(|it| opens && !it.unconfirmed.is_empty());
        if let Some(ending) = ending.filter(|ending| ending.held.len() < TRANSACTION_REQUESTS_HELD_MAX) {
            return ending.held.push((tick, Held::Command(command, ticket)));
        }
        self.gather_change(GroupCommand::Transaction(Box::new(command)), ticket, catalog);
    }

    /// Returns the reply of a command, unless it has to wait: a new producer reads what its predecessor has committed.
    pub(super) fn hold_reply(&mut self, ticket: Ticket, reply: GroupReply, tick: u64) -> Option<GroupReply> {
        let GroupReply::Transaction(TransactionReply::Initialized { id, .. }) = &reply else {
            return Some(reply);
        };
        let ending = self.transactions.ending.get_mut(id).filter(|ending| !ending.unconfirmed.is_empty());
        let Some(ending) = ending else { return Some(reply) };
        ending.held.push((tick, Held::Reply(ticket, reply)));
        None
    }

    /// Handles a participant's message.
    pub(super) fn participant_message(&mut self, message: peer::Transaction, catalog: &Catalog, tick: u64) {
        let participant = PartitionId::of_fields(&message.topic_id, message.partition);
        let (Some(participant), Some(producer)) = (participant, producer_of(&message)) else { return };
        let id: Arc<str> = message.id.as_str().into();
        if message.kind() == TransactionKind::Marked {
            let ending = self.transactions.ending.get_mut(&id);
            let ending = ending
                .filter(|it| (it.marker.producer_id, it.marker.number) == (producer.id, message.number));
            if ending.is_some_and(|ending| {
                ending.unconfirmed.remove(&participant) && ending.unconfirmed.is_empty()
            }) {
                self.complete(&id, catalog, tick);
            }
        } else if let Some(number) = self.groups.transactions().joined(&id, producer, &[participant]) {
            // Only a rejection needs an entry: the number keeps a late permission from doing harm.
            self.messages.extend(join_response(message, Ok(number)));
        } else {
            let (adds, serial) = (message.adds, message.serial);
            self.submit(
                TransactionCommand::Join { id, producer, participant, adds, serial },
                None,
                catalog,
                tick,
            );
        }
    }

    /// Called when all participants have confirmed their markers.
    fn complete(&mut self, id: &Arc<str>, catalog: &Catalog, tick: u64) {
        let Some(ending) = self.transactions.ending.get_mut(id) else { return };
        let (number, held) = (ending.marker.number, std::mem::take(&mut ending.held));
        self.submit(TransactionCommand::Complete { id: Arc::clone(id), number }, None, catalog, tick);
        for (_, held) in held {
            match held {
                Held::Command(command, ticket) => self.submit(command, ticket, catalog, tick),
                Held::Reply(ticket, reply) => self.answers.push((ticket, Ok(reply))),
            }
        }
    }

    /// Acts on what a committed round has changed.
    pub(super) fn transaction_event(&mut self, event: TransactionEvent, tick: u64) {
        match event {
            TransactionEvent::Changed(id) => self.track(&id, tick),
            TransactionEvent::Joined { id, producer, participant, serial, result } => {
                let request = peer::Transaction {
                    serial,
                    ..message(TransactionKind::Join, &id, producer, participant)
                };
                self.messages.extend(join_response(request, result));
            }
            TransactionEvent::OffsetsEnded { id, marker } => {
                self.end_joins(marker.producer_id);
                self.messages.push(about_marker(TransactionKind::Marked, &id, marker, self.partition));
            }
        }
    }

    /// Brings the leader's view of a transactional id in line with the applied state.
    fn track(&mut self, id: &Arc<str>, tick: u64) {
        let (known, work) = (self.groups.transactions(), &mut self.transactions);
        let marker = known.marker(id);
        if work.ending.get(id).map(|ending| ending.marker) == marker {
            return;
        }
        let held = work.ending.remove(id).map(|ending| ending.held).unwrap_or_default();
        let Some((marker, described)) = marker.zip(known.describe(id)) else {
            // An earlier coordinator's entry has completed it.
            let tickets = held.iter().filter_map(|(_, held)| held.ticket());
            return self.answers.extend(tickets.map(|ticket| (ticket, Err(concurrent(id)))));
        };
        let unconfirmed: BTreeSet<PartitionId> = described.participants.into_iter().collect();
        self.messages
            .extend(unconfirmed.iter().map(|to| about_marker(TransactionKind::Mark, id, marker, *to)));
        work.ending.insert(
            Arc::clone(id),
            Ending { marker, unconfirmed, repeat_at: tick + TRANSACTION_REPEAT_TICKS, held },
        );
    }

    /// Called with each tick: aborts what has timed out, and repeats requests for markers.
    pub(super) fn tick_transactions(&mut self, catalog: &Catalog, tick: u64) {
        let mut confirmed = Vec::new();
        for (id, ending) in &mut self.transactions.ending {
            let late = ending.held.extract_if(.., |(since, _)| *since + TRANSACTION_HOLD_TICKS < tick);
            self.answers.extend(late.filter_map(|(_, held)| Some((held.ticket()?, Err(concurrent(id))))));
            if tick < ending.repeat_at {
                continue;
            }
            ending.repeat_at = tick + TRANSACTION_REPEAT_TICKS;
            ending.unconfirmed.retain(|participant| !catalog.is_deleted(participant.topic));
            self.messages.extend(
                ending
                    .unconfirmed
                    .iter()
                    .map(|to| about_marker(TransactionKind::Mark, id, ending.marker, *to)),
            );
            confirmed.extend(ending.unconfirmed.is_empty().then(|| Arc::clone(id)));
        }
        let due = self.timeouts.due(tick);
        due.into_iter().for_each(|command| self.submit(command, None, catalog, tick));
        confirmed.iter().for_each(|id| self.complete(id, catalog, tick));
    }

    /// The start times of the unfinished transactions, in ms since the epoch.
    pub(crate) fn transaction_starts(&self) -> impl Iterator<Item = i64> {
        let ids = self.timeouts.ids().chain(self.transactions.ending.keys());
        ids.filter_map(|id| self.groups.transactions().summary(id)?.started_ms)
    }
}

fn concurrent(id: &str) -> Refusal {
    TransactionRefusal::Concurrent { id: id.to_owned() }.into()
}
