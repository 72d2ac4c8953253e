//! The partition of a group as a participant of transactions: it joins before it accepts offsets, and applies the marker.

use std::collections::BTreeMap;

use caudal_broker_base::refusal::TransactionRefusal;
use caudal_broker_state::{Catalog, GroupReply, OffsetCommit, TransactionCommand, TransactionReply};
use caudal_proto::peer::{self, TransactionKind};

use super::Coordinator;
use crate::event::Ticket;
use crate::limits::{TRANSACTION_JOIN_TICKS, TRANSACTION_REPEAT_TICKS};
use crate::transaction_messages::{about_marker, join_result, marker_of, message, producer_of};

/// Commits of offsets that wait for the transaction's coordinator, by the serial of their join.
#[derive(Default)]
pub(super) struct JoiningOffsets {
    waiting: BTreeMap<u64, Joining>,
    last_serial: u64,
}

struct Joining {
    ticket: Ticket,
    offsets: Box<OffsetCommit>,
    since: u64,
}

impl JoiningOffsets {
    pub(super) fn take_tickets(&mut self) -> Vec<Ticket> {
        std::mem::take(&mut self.waiting).into_values().map(|joining| joining.ticket).collect()
    }
}

impl Coordinator {
    pub(super) fn join_for_offsets(&mut self, ticket: Ticket, offsets: Box<OffsetCommit>, tick: u64) {
        if let Err(refusal) = self.groups.check_new_offsets(&offsets.commit.offsets) {
            return self.answers.push((ticket, Err(refusal.into())));
        }
        if offsets.commit.offsets.is_empty() {
            return self.answers.push((ticket, Ok(GroupReply::Transaction(TransactionReply::Done))));
        }
        self.joining.last_serial += 1;
        self.messages.push(self.join_request(self.joining.last_serial, &offsets));
        self.joining.waiting.insert(self.joining.last_serial, Joining { ticket, offsets, since: tick });
    }

    fn join_request(&self, serial: u64, offsets: &OffsetCommit) -> peer::Transaction {
        let request = message(TransactionKind::Join, &offsets.id, offsets.producer, self.partition);
        peer::Transaction { serial, adds: offsets.adds, ..request }
    }

    /// Handles a message about a transaction, as its coordinator or as a participant.
    pub(crate) fn transaction_message(&mut self, message: peer::Transaction, catalog: &Catalog, tick: u64) {
        match message.kind() {
            TransactionKind::Join | TransactionKind::Marked => {
                self.participant_message(message, catalog, tick)
            }
            TransactionKind::Joined => self.joined(&message, catalog, tick),
            TransactionKind::Mark => match marker_of(&message) {
                Some(marker) if self.groups.has_marker(marker) => {
                    self.messages.push(about_marker(
                        TransactionKind::Marked,
                        &message.id,
                        marker,
                        self.partition,
                    ));
                }
                Some(marker) => self.submit(
                    TransactionCommand::EndOffsets { id: message.id.into(), marker },
                    None,
                    catalog,
                    tick,
                ),
                None => {}
            },
            TransactionKind::Unspecified => {}
        }
    }

    fn joined(&mut self, response: &peer::Transaction, catalog: &Catalog, tick: u64) {
        let is_for = |joining: &Joining| Some(joining.offsets.producer) == producer_of(response);
        if !self.joining.waiting.get(&response.serial).is_some_and(is_for) {
            return;
        }
        let Some(Joining { ticket, offsets, .. }) = self.joining.waiting.remove(&response.serial) else {
            return;
        };
        match join_result(response) {
            Ok(number) => {
                self.submit(TransactionCommand::PendOffsets { offsets, number }, Some(ticket), catalog, tick)
            }
            Err(refusal) => self.answers.push((ticket, Err(refusal.into()))),
        }
    }

    /// Called when a producer's marker is applied. Offsets that an old client sent before it would join its next transaction.
    pub(super) fn end_joins(&mut self, producer_id: i64) {
        let is_late = |offsets: &OffsetCommit| offsets.producer.id == producer_id && !offsets.adds;
        for (_, joining) in self.joining.waiting.extract_if(.., |_, joining| is_late(&joining.offsets)) {
            let refusal = TransactionRefusal::Concurrent { id: joining.offsets.id.to_string() };
            self.answers.push((joining.ticket, Err(refusal.into())));
        }
    }

    /// Called with each tick: repeats joins, and gives up those that have waited too long.
    pub(super) fn tick_joins(&mut self, tick: u64) {
        for (_, joining) in
            self.joining.waiting.extract_if(.., |_, joining| joining.since + TRANSACTION_JOIN_TICKS < tick)
        {
            let refusal = TransactionRefusal::CoordinatorUnavailable { id: joining.offsets.id.to_string() };
            self.answers.push((joining.ticket, Err(refusal.into())));
        }
        let due = self
            .joining
            .waiting
            .iter()
            .filter(|(_, it)| (tick - it.since).is_multiple_of(TRANSACTION_REPEAT_TICKS));
        let requests: Vec<_> =
            due.map(|(serial, joining)| self.join_request(*serial, &joining.offsets)).collect();
        self.messages.extend(requests);
    }
}
