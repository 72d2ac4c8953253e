//! The callers that wait for replies of the state machine. Only the shard's thread uses them.

use std::sync::Arc;

use caudal_broker_base::ids::Offset;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::{OffsetRange, ProducerFrame};
use caudal_broker_node::{Receipt, Reply, Ticket};
use caudal_broker_state::{GroupReply, Reply as ControlReply};
use tokio::sync::oneshot;

use super::mailbox::Mailbox;
use super::outcomes::{Outcome, Outcomes};
use super::sleepers::{self, Sleeper};

/// The receiver of a reply.
#[derive(Debug)]
pub enum ReplyTo {
    /// A producer that waits for a batch.
    Produce(oneshot::Sender<Result<Receipt, Refusal>>),
    /// A producer with many batches in flight, and its number for this one.
    Stream { to: Arc<Outcomes>, number: usize },
    /// A request to the control partition.
    Control(oneshot::Sender<Result<ControlReply, Refusal>>),
    /// A request to the coordinator of a group.
    Group(oneshot::Sender<Result<GroupReply, Refusal>>),
    /// A trim or an import.
    Trim(oneshot::Sender<Result<(Offset, Offset), Refusal>>),
    /// A request to give up lost records.
    Skip(oneshot::Sender<Result<Vec<OffsetRange>, Refusal>>),
    /// A request for the producers of a partition.
    Producers(oneshot::Sender<Result<Vec<ProducerFrame>, Refusal>>),
    /// A transfer of leadership.
    Transfer(oneshot::Sender<Result<(), Refusal>>),
    /// A reader that asks whether this broker still leads a partition.
    Confirm(oneshot::Sender<Result<(), Refusal>>),
}

impl ReplyTo {
    /// Sends the reply. A caller that has given up, or asked for something else, gets nothing.
    fn deliver(self, reply: Reply, wakers: &mut Vec<Sleeper>) {
        match (self, reply) {
            (ReplyTo::Produce(to), Reply::Produced(outcome)) => drop(to.send(outcome)),
            (ReplyTo::Stream { to, number }, Reply::Produced(result)) => {
                wakers.extend(to.push(Outcome { number, result }));
            }
            (ReplyTo::Control(to), Reply::Control(outcome)) => drop(to.send(outcome)),
            (ReplyTo::Group(to), Reply::Group(outcome)) => drop(to.send(outcome)),
            (ReplyTo::Trim(to), Reply::Trimmed(outcome) | Reply::Imported(outcome)) => drop(to.send(outcome)),
            (ReplyTo::Skip(to), Reply::Skipped(outcome)) => drop(to.send(outcome)),
            (ReplyTo::Producers(to), Reply::Producers(outcome)) => drop(to.send(outcome)),
            (ReplyTo::Transfer(to), Reply::Transferring(outcome))
            | (ReplyTo::Confirm(to), Reply::Confirmed(outcome)) => drop(to.send(outcome)),
            (to, reply) => tracing::error!(?to, ?reply, "the response does not match the request"),
        }
    }
}

enum Slot {
    Free {
        next: Option<u32>,
    },
    /// With the time at which the caller's batch arrived, if its wait is measured.
    Waiting(ReplyTo, Option<u64>),
}

/// The waiting callers. A ticket is a slot with a use count, so that a late reply never reaches another caller.
#[derive(Default)]
pub struct Tickets {
    slots: Vec<(u32, Slot)>,
    free: Option<u32>,
    /// The producers that have got outcomes, and still sleep.
    wakers: Vec<Sleeper>,
}

impl Tickets {
    /// Gives a ticket to a caller.
    pub fn issue(&mut self, to: ReplyTo) -> Ticket {
        self.issue_at(to, None)
    }

    /// The same, for a caller whose wait is measured from a time in microseconds.
    pub fn issue_at(&mut self, to: ReplyTo, since: Option<u64>) -> Ticket {
        let Some(at) = self.free else {
            let at = self.slots.len() as u64;
            self.slots.push((0, Slot::Waiting(to, since)));
            return at;
        };
        let (uses, slot) = &mut self.slots[at as usize];
        if let Slot::Free { next } = slot {
            self.free = *next;
        }
        *slot = Slot::Waiting(to, since);
        u64::from(*uses) << 32 | u64::from(at)
    }

    /// Sends the reply to the caller with this ticket; an unknown ticket is ignored. If a batch was written and its wait is
    /// measured, returns since when the caller has waited.
    pub fn reply(&mut self, ticket: Ticket, reply: Reply) -> Option<u64> {
        let (at, uses) = (ticket as u32, (ticket >> 32) as u32);
        let free = self.free;
        let (used, slot) = self.slots.get_mut(at as usize)?;
        if *used != uses || matches!(slot, Slot::Free { .. }) {
            return None;
        }
        let Slot::Waiting(to, since) = std::mem::replace(slot, Slot::Free { next: free }) else {
            return None;
        };
        *used = used.wrapping_add(1);
        self.free = Some(at);
        let written = matches!(&reply, Reply::Produced(Ok(receipt)) if !receipt.duplicate);
        to.deliver(reply, &mut self.wakers);
        since.filter(|_| written)
    }

    /// Must be called after the last reply of a pass.
    pub fn wake_producers(&mut self, mailboxes: &[Mailbox]) {
        sleepers::wake_all(&mut self.wakers, mailboxes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Trimmed = oneshot::Receiver<Result<(Offset, Offset), Refusal>>;

    fn trim(tickets: &mut Tickets) -> (Ticket, Trimmed) {
        let (to, outcome) = oneshot::channel();
        (tickets.issue(ReplyTo::Trim(to)), outcome)
    }

    #[test]
    fn a_late_reply_does_not_reach_the_next_holder_of_the_slot() {
        let mut tickets = Tickets::default();
        let (first, mut one) = trim(&mut tickets);
        tickets.reply(first, Reply::Trimmed(Ok((Offset(1), Offset(2)))));
        let (second, mut two) = trim(&mut tickets);
        assert_ne!(first, second);
        tickets.reply(first, Reply::Trimmed(Ok((Offset(3), Offset(4)))));
        assert_eq!(one.try_recv().unwrap(), Ok((Offset(1), Offset(2))));
        assert!(two.try_recv().is_err());
        tickets.reply(second, Reply::Trimmed(Err(Refusal::ShuttingDown)));
        assert_eq!(two.try_recv().unwrap(), Err(Refusal::ShuttingDown));
    }

    #[test]
    fn slots_are_used_again() {
        let mut tickets = Tickets::default();
        for _ in 0..10 {
            let (a, _one) = trim(&mut tickets);
            let (b, _two) = trim(&mut tickets);
            tickets.reply(a, Reply::Trimmed(Err(Refusal::TimedOut)));
            tickets.reply(b, Reply::Trimmed(Err(Refusal::TimedOut)));
        }
        assert_eq!(tickets.slots.len(), 2);
    }

    #[test]
    fn unknown_tickets_are_ignored() {
        Tickets::default().reply(99, Reply::Trimmed(Err(Refusal::TimedOut)));
    }
}
