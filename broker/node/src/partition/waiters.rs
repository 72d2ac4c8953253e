//! Requests that wait for an entry: they are answered when it is durable enough, and refused when leadership is lost.

use std::collections::{BTreeMap, VecDeque};

use caudal_broker_base::ids::{Index, Offset, PartitionId, ReplicaId, Term};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::{Answered, Reply as ControlReply};

use crate::consensus::Replica;
use crate::event::Ticket;
use crate::placement::ReplicaPlacement;
use crate::reply::{Receipt, Reply, Voter};
use crate::shard_state::ShardState;

/// A batch in the log, with what its receipt needs.
#[derive(Debug, Clone)]
pub(super) struct AppendedBatch {
    pub(super) partition: PartitionId,
    pub(super) index: Index,
    pub(super) term: Term,
    pub(super) base_offset: Offset,
    pub(super) count: u32,
    pub(super) append_time: i64,
    pub(super) duplicate: bool,
}

impl AppendedBatch {
    /// The receipt of the batch, with the replicas that have it as far as the leader knows. `is_written` is called for each
    /// voter.
    pub(super) fn receipt(
        &self,
        leader: &Replica,
        placement: &ReplicaPlacement,
        is_written: impl Fn(ReplicaId) -> bool,
    ) -> Receipt {
        let voters = leader.voters().voters.iter().map(|id| ReplicaId(*id)).map(|replica| Voter {
            node: placement.nodes.get(&replica).copied().unwrap_or_default(),
            replica,
            has_synced: leader.has_synced(replica, self.index),
            has_written: is_written(replica),
        });
        Receipt {
            partition: self.partition,
            base_offset: self.base_offset,
            last_offset: Offset(self.base_offset.0 + i64::from(self.count) - 1),
            append_time: self.append_time,
            term: self.term,
            index: self.index,
            voters: voters.collect(),
            duplicate: self.duplicate,
        }
    }
}

/// What a request waits for.
#[derive(Debug)]
pub(super) enum Awaited {
    Batch(AppendedBatch),
    /// A log start, with the one before it.
    Trim {
        before: Offset,
        after: Offset,
    },
    /// An import, with the bounds of the log at its entry.
    Import {
        log_start: Offset,
        end: Offset,
    },
    /// A command of the control partition, with the known part of its answer.
    Command(Answered),
}

#[derive(Debug)]
struct Waiter {
    ticket: Ticket,
    index: Index,
    awaited: Awaited,
}

/// The waiting requests, in the order of their entries.
#[derive(Debug, Default)]
pub(super) struct Waiters {
    /// They wait until the entry is committed.
    committed: VecDeque<Waiter>,
    /// They wait until it is written on this replica.
    written: VecDeque<(Ticket, AppendedBatch)>,
    /// They wait until it is written on a majority.
    majority: VecDeque<(Ticket, AppendedBatch)>,
    /// They wait until a majority has confirmed that this replica leads.
    confirmed: Vec<Ticket>,
    /// Results of applied commands, until their requests are answered.
    results: BTreeMap<Index, ControlReply>,
}

impl Waiters {
    pub(super) fn is_empty(&self) -> bool {
        self.committed.is_empty() && self.confirmed.is_empty() && self.nobody_waits_for_writes()
    }

    pub(super) fn nobody_waits_for_writes(&self) -> bool {
        self.written.is_empty() && self.majority.is_empty()
    }

    pub(super) fn nobody_waits_for_commit(&self) -> bool {
        self.committed.is_empty()
    }

    pub(super) fn await_commit(&mut self, ticket: Ticket, index: Index, awaited: Awaited) {
        insert(&mut self.committed, Waiter { ticket, index, awaited }, |waiter| waiter.index);
    }

    pub(super) fn await_write(&mut self, ticket: Ticket, appended: AppendedBatch) {
        insert(&mut self.written, (ticket, appended), |(_, appended)| appended.index);
    }

    pub(super) fn await_majority(&mut self, ticket: Ticket, appended: AppendedBatch) {
        insert(&mut self.majority, (ticket, appended), |(_, appended)| appended.index);
    }

    pub(super) fn await_confirmation(&mut self, ticket: Ticket) {
        self.confirmed.push(ticket);
    }

    /// Answers requests for which a majority has confirmed the leadership.
    pub(super) fn confirmed(&mut self, tickets: &[Ticket], shard: &mut ShardState) {
        for ticket in self.confirmed.extract_if(.., |ticket| tickets.contains(ticket)) {
            shard.reply(ticket, Reply::Confirmed(Ok(())));
        }
    }

    /// Keeps the result of an applied command for the request that waits for it, if there is one.
    pub(super) fn applied(&mut self, index: Index, reply: ControlReply) {
        let asked = self.committed.binary_search_by_key(&index, |waiter| waiter.index).is_ok();
        if asked {
            self.results.insert(index, reply);
        }
    }

    /// The next request whose entry is committed. A command must also be applied here: the others may have committed it before
    /// this disk has it.
    pub(super) fn pop_committed(&mut self, commit: Index) -> Option<(Ticket, Awaited, Option<ControlReply>)> {
        let results = &self.results;
        let waiter = self.committed.pop_front_if(|waiter| {
            let applied =
                !matches!(waiter.awaited, Awaited::Command(_)) || results.contains_key(&waiter.index);
            waiter.index <= commit && applied
        })?;
        let result = self.results.remove(&waiter.index);
        Some((waiter.ticket, waiter.awaited, result))
    }

    /// The next request whose entry is written.
    pub(super) fn pop_written(&mut self, written: Index) -> Option<(Ticket, AppendedBatch)> {
        self.written.pop_front_if(|(_, appended)| appended.index <= written)
    }

    /// The next request whose entry a majority has written.
    pub(super) fn pop_majority(&mut self, written: Index) -> Option<(Ticket, AppendedBatch)> {
        self.majority.pop_front_if(|(_, appended)| appended.index <= written)
    }

    /// Refuses all of them.
    pub(super) fn fail(&mut self, refusal: &Refusal, shard: &mut ShardState) {
        self.results.clear();
        for ticket in self.confirmed.drain(..) {
            shard.reply(ticket, Reply::Confirmed(Err(Refusal::LeaderNotReady)));
        }
        for (ticket, _) in self.written.drain(..).chain(self.majority.drain(..)) {
            shard.reply(ticket, Reply::Produced(Err(refusal.clone())));
        }
        for waiter in self.committed.drain(..) {
            let reply = match waiter.awaited {
                Awaited::Batch(_) => Reply::Produced(Err(refusal.clone())),
                Awaited::Trim { .. } => Reply::Trimmed(Err(refusal.clone())),
                Awaited::Import { .. } => Reply::Imported(Err(refusal.clone())),
                Awaited::Command(_) => Reply::Control(Err(refusal.clone())),
            };
            shard.reply(waiter.ticket, reply);
        }
    }
}

fn insert<W>(queue: &mut VecDeque<W>, waiter: W, index: impl Fn(&W) -> Index) {
    // Only a duplicate waits for an earlier entry than the last waiter.
    if queue.back().is_none_or(|last| index(last) <= index(&waiter)) {
        return queue.push_back(waiter);
    }
    let at = queue.partition_point(|other| index(other) <= index(&waiter));
    queue.insert(at, waiter);
}

#[cfg(test)]
mod tests {
    use caudal_broker_base::ids::NodeId;
    use caudal_broker_state::Registered;

    use super::*;

    #[test]
    fn a_command_is_answered_when_it_is_applied_and_not_when_others_have_committed_it() {
        let mut waiters = Waiters::default();
        waiters.await_commit(7, Index(12), Awaited::Command(Answered::default()));
        assert!(waiters.pop_committed(Index(12)).is_none(), "there is no answer yet");
        let reply = ControlReply::RegisterNode(Registered { node: NodeId(3), replica: ReplicaId(9) });
        waiters.applied(Index(12), reply.clone());
        let (ticket, _, result) = waiters.pop_committed(Index(12)).unwrap();
        assert_eq!((ticket, result), (7, Some(reply)));
    }
}
