//! The coordinator of consumer groups: the broker that leads the partition which holds them.
//!
//! The groups are a replicated state machine ([`Groups`]). Changes go through the log, many commands in one entry
//! (`rounds.rs`). Heartbeats that change nothing are answered from the applied state. Only the leader knows when it last heard
//! from each member (`sessions.rs`), so a new leader gives every member a full session. `node/partition/groups.rs` connects the
//! coordinator to its partition.
//!
//! The same leader coordinates transactions (`transactions.rs`), and takes part in them with its groups' offsets (`participant.rs`).
//! It also coordinates queues (`queues.rs`).

use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::ids::{Index, NodeId, PartitionId, Term};
use caudal_broker_base::refusal::{GroupRefusal, Refusal};
use caudal_broker_log::Entry;
use caudal_broker_state::{
    Budgets, Catalog, Commit, GroupCommand, GroupPlan, GroupReply, GroupRequest, GroupRound, Groups,
    GroupsApplied, GroupsContext, TransactionRequest,
};
use caudal_proto::peer;

use super::event::{Effect, Output, ReplicaStart, Ticket};
use super::replicated::{Replicated, State};
use super::reply::Reply;
use super::shard_state::ShardState;
use crate::consensus::Replica;
use crate::limits::{FAILOVER_GRACE_TICKS, GROUP_GATHERED_BYTES_MAX};

mod admission;
pub(crate) mod expiry;
#[cfg(test)]
mod instance_tests;
mod participant;
mod queues;
mod rounds;
mod sessions;
mod timeouts;
mod transactions;

use rounds::{CommandBatch, PendingRequest, Rounds};

use sessions::Sessions;

impl State for Groups {
    type Outcome = GroupsApplied;

    fn restore(snapshot: &[u8]) -> Result<Groups, String> {
        Groups::restore(snapshot).map_err(|error| error.to_string())
    }

    fn carry_out(&mut self, entry: &Entry) -> Result<GroupsApplied, String> {
        let round = GroupRound::decode(&entry.payload).map_err(|error| error.to_string())?;
        Ok(self.apply(round))
    }

    fn to_bytes(&self) -> Bytes {
        self.snapshot()
    }
}

/// The groups of one partition, and what only its leader knows.
pub(super) struct Coordinator {
    partition: PartitionId,
    groups: Replicated<Groups>,
    leads: Leads,
    rounds: Rounds,
    budgets: Budgets,
    admitted: admission::Admitted,
    rejected: Option<admission::Rejected>,
    evictions: Option<expiry::Evictions>,
    sessions: Sessions,
    /// Set when this broker stood still for so long that another one may coordinate: the last entry that it had proposed by
    /// then. When a later entry commits, this broker still coordinates.
    doubts: Option<Index>,
    /// Answers to be sent.
    answers: Vec<(Ticket, Result<GroupReply, Refusal>)>,
    transactions: transactions::TransactionWork,
    timeouts: timeouts::Timeouts,
    joining: participant::JoiningOffsets,
    queues: queues::QueueWork,
    /// Messages about transactions to be sent.
    messages: Vec<peer::Transaction>,
    /// Expiries of offsets to be logged.
    expiries: Vec<Output>,
}

/// Whether this broker coordinates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Leads {
    No,
    /// It leads the partition, but has not applied everything up to this entry.
    Soon(Term, Index),
    Yes(Term),
}

impl Coordinator {
    /// Loads the groups from a log.
    ///
    /// # Errors
    /// The log has something that this version does not know: the reason as text.
    pub(super) fn open(replica_start: &ReplicaStart) -> Result<Coordinator, String> {
        Ok(Coordinator::new(replica_start.group.partition, Replicated::open(replica_start)?))
    }

    fn new(partition: PartitionId, groups: Replicated<Groups>) -> Coordinator {
        Coordinator {
            partition,
            groups,
            leads: Leads::No,
            rounds: Rounds::default(),
            budgets: Budgets::default(),
            admitted: admission::Admitted::default(),
            rejected: None,
            evictions: None,
            sessions: Sessions::default(),
            doubts: None,
            answers: Vec::new(),
            transactions: transactions::TransactionWork::default(),
            timeouts: timeouts::Timeouts::default(),
            joining: participant::JoiningOffsets::default(),
            queues: queues::QueueWork::default(),
            messages: Vec::new(),
            expiries: Vec::new(),
        }
    }

    /// The groups as applied so far.
    pub(super) fn groups(&self) -> &Replicated<Groups> {
        &self.groups
    }

    /// Whether this broker coordinates.
    pub(super) fn coordinates(&self) -> bool {
        matches!(self.leads, Leads::Yes(_))
    }

    /// The output that stores a snapshot of the groups, if one is due: see [`Replicated::snapshot_due`].
    pub(super) fn snapshot_due(
        &mut self,
        partition: PartitionId,
        entries: u64,
        have: impl FnOnce() -> Option<Index>,
    ) -> Option<Output> {
        self.groups.snapshot_due(partition, entries, have)
    }

    pub(super) fn snapshot_up_to(
        &mut self,
        partition: PartitionId,
        replica: &Replica,
        last: Index,
    ) -> Option<Output> {
        self.groups.snapshot_up_to(partition, replica, last)
    }

    /// Called when a requested snapshot is durable, or failed for lack of space.
    pub(super) fn snapshot_done(&mut self, index: Index, done: bool) {
        self.groups.snapshot_done(index, done);
    }

    /// The next entry from the gathered requests, if one is due: its payload, and the requests that wait for it.
    pub(super) fn next_round(&mut self, time_ms: i64) -> Option<(Bytes, CommandBatch)> {
        if self.coordinates() { self.rounds.next(time_ms) } else { None }
    }

    /// Called when the entry is in the log.
    pub(super) fn round_proposed(&mut self, entry: &Entry, round: CommandBatch) {
        self.rounds.proposed(entry, round);
    }

    /// Called when the entry was refused. Members that it would have removed are checked again.
    pub(super) fn round_refused(&mut self, round: CommandBatch, refusal: &Refusal) {
        round.ends.iter().for_each(|(group, member)| self.sessions.decided(group, member));
        self.answers.extend(round.tickets().map(|ticket| (ticket, Err(refusal.clone()))));
    }

    /// Whether no request is in progress.
    pub(super) fn is_idle(&self) -> bool {
        self.rounds.is_empty() && self.answers.is_empty()
    }

    /// Takes a request, which is answered now or later.
    pub(super) fn ask(
        &mut self,
        ticket: Ticket,
        request: GroupRequest,
        context: &GroupsContext<'_>,
        tick: u64,
    ) {
        if let Err(refusal) = self.groups.check_not_queue(&request) {
            return self.answer(ticket, Err(refusal));
        }
        match request {
            GroupRequest::Queue(request) => self.queue_request(ticket, *request, context.topics, tick),
            GroupRequest::Watch { group, member, epoch } => match self.groups.view(&group, &member) {
                Ok(view) if view.epoch <= epoch => {
                    let ended = self.sessions.watch(&group, &member, ticket);
                    self.answers.extend(ended.map(|ended| (ended, Err(Refusal::TimedOut))));
                }
                news => self.answer(ticket, news.map(GroupReply::Member)),
            },
            // Committed offsets must be at least as new as those that other clients have seen.
            GroupRequest::Offsets { .. }
            | GroupRequest::Transaction(TransactionRequest::StableOffsets { .. }) => {
                self.gather(PendingRequest::Question(request, ticket), ticket);
            }
            GroupRequest::Transaction(request) => {
                self.transaction_request(ticket, request, context.topics, tick)
            }
            _ if self.groups.is_of_stranger(&request) => {
                self.gather(PendingRequest::Question(request, ticket), ticket)
            }
            // A join that another one has overtaken would end the membership which that one began.
            _ if self.is_doubtful(&request)
                || self.rounds.has_question_before(&request)
                || self.rounds.has_rival(&request, &self.groups) =>
            {
                // The member counts as heard while its request waits for the log.
                if let Some((group, member)) = request.speaker() {
                    self.sessions.heard(group, member, None, tick);
                }
                self.gather(PendingRequest::Question(request, ticket), ticket);
            }
            _ => {
                let decided = self.decide(ticket, request, context, tick);
                self.answers.extend(decided.map(|answer| (ticket, answer.map_err(Refusal::from))));
            }
        }
    }

    /// Whether the request must wait for the log: this broker stood still and another one may coordinate, or the member is
    /// about to expire.
    fn is_doubtful(&self, request: &GroupRequest) -> bool {
        let ends = |(group, member): (&_, &Arc<str>)| {
            self.doubts.is_some() || self.sessions.is_expiring(group, member)
        };
        request.speaker().is_some_and(ends)
    }

    /// Whether the expiry of the request's member is proposed but not applied.
    fn speaker_expires(&self, request: &GroupRequest) -> bool {
        request.speaker().is_some_and(|(group, member)| self.sessions.is_expiring(group, member))
    }

    /// The answer to a request from what this broker knows; `None` if something has to change first.
    fn decide(
        &mut self,
        ticket: Ticket,
        request: GroupRequest,
        context: &GroupsContext<'_>,
        tick: u64,
    ) -> Option<Result<GroupReply, GroupRefusal>> {
        let speaker = request.speaker().map(|(group, member)| (group.clone(), Arc::clone(member)));
        let polled = match &request {
            GroupRequest::Beat(beat) => beat.polled_ms_ago,
            _ => None,
        };
        let plan = self.groups.plan(request, context);
        if let Some((group, member)) = speaker
            && !matches!(plan, GroupPlan::Answer(Err(_)))
        {
            self.sessions.heard(&group, &member, polled, tick);
        }
        match plan {
            GroupPlan::Answer(mut answer) => {
                if let Ok(reply) = &mut answer {
                    self.add_silence(reply, tick);
                }
                Some(answer)
            }
            GroupPlan::Propose(command) => {
                if let GroupCommand::Commit(Commit { group, member: Some((member, _)), .. }) = &command {
                    self.sessions.heard(group, member, None, tick);
                }
                self.gather_change(command, Some(ticket), context.topics);
                None
            }
        }
    }

    /// Gathers the change of a request, or without a ticket, one that the coordinator itself wants.
    fn gather_change(&mut self, command: GroupCommand, ticket: Option<Ticket>, catalog: &Catalog) {
        if !catalog.has_floor() {
            return self.answers.extend(ticket.map(|ticket| (ticket, Err(Refusal::LevelRises))));
        }

        let pending = PendingRequest::Change(command, ticket);
        match ticket {
            Some(ticket) => self.gather(pending, ticket),
            None => self.rounds.gather(pending),
        }
    }

    /// Gathers a change, unless it exceeds a budget.
    fn gather(&mut self, pending: PendingRequest, ticket: Ticket) {
        match self.admit(&pending, ticket) {
            Ok(()) => self.rounds.gather(pending),
            Err(refusal) => self.answers.push((ticket, Err(refusal))),
        }
    }

    fn answer(&mut self, ticket: Ticket, answer: Result<GroupReply, GroupRefusal>) {
        self.answers.push((ticket, answer.map_err(Refusal::from)));
    }

    /// Adds the members' silence to a description: only the coordinator knows it.
    fn add_silence(&self, reply: &mut GroupReply, tick: u64) {
        let GroupReply::Group(told) = reply else { return };
        for member in &mut told.members {
            (member.silent_ms, member.polled_ms_ago) =
                self.sessions.silence(&told.summary.group, &member.member, tick);
        }
    }

    /// Applies a committed round. Answers the requests that waited for it, and those that wait for members that it changed.
    pub(super) fn apply(
        &mut self,
        entry: &Entry,
        context: &GroupsContext<'_>,
        tick: u64,
    ) -> Result<(), String> {
        let candidates = self.expiry_candidates(entry, context);
        let Some(GroupsApplied { replies, changed, transactions, queues }) = self.groups.apply(entry)? else {
            return Ok(());
        };
        self.report_expiries(candidates, context);
        self.timeouts.applied(&transactions, self.groups.transactions(), tick);
        let Leads::Yes(_) = self.leads else { return Ok(()) };
        transactions.into_iter().for_each(|event| self.transaction_event(event, tick));
        let (round, lost) = self.rounds.applied(entry);
        let lost = lost.into_iter().flat_map(CommandBatch::tickets);
        self.answers.extend(lost.map(|ticket| (ticket, Err(Refusal::UnknownOutcome))));
        for (group, member) in changed {
            let waiting = match self.groups.membership(&group, &member) {
                Some(known) => {
                    self.sessions.note(&known, tick);
                    self.sessions.take_watches(&group, &member)
                }
                None => self.sessions.forget(&group, &member),
            };
            if !waiting.is_empty() {
                let news = self.groups.view(&group, &member).map(GroupReply::Member);
                waiting.into_iter().for_each(|ticket| self.answer(ticket, news.clone()));
            }
        }
        let Some(CommandBatch { changes, questions, ends, .. }) = round else { return Ok(()) };
        ends.iter().for_each(|(group, member)| self.sessions.decided(group, member));
        for (ticket, reply) in changes.into_iter().zip(replies) {
            if let Some(ticket) = ticket
                && let Some(reply) = reply.map(|reply| self.hold_reply(ticket, reply, tick)).transpose()
                && let Some(reply) = reply.map(|reply| self.hold_lease(ticket, reply, tick)).transpose()
            {
                self.answer(ticket, reply);
            }
        }
        queues.iter().for_each(|queue| self.queue_changed(queue, context.topics, tick));
        if self.doubts.is_some_and(|before| entry.index > before) {
            self.doubts = None;
        }
        for (request, ticket) in questions {
            if matches!(request.inner(), GroupRequest::Commit(_)) {
                // The sender may have committed more in the meantime, which this commit must not undo.
                let answer = match self.groups.plan(request, context) {
                    GroupPlan::Answer(answer) => answer.map_err(Refusal::from),
                    GroupPlan::Propose(_) => Err(Refusal::LeaderNotReady),
                };
                self.answers.push((ticket, answer));
            } else if self.speaker_expires(&request) || self.rounds.has_rival(&request, &self.groups) {
                // The expiry or the other join was proposed after the request: the answer must wait for its outcome.
                self.gather(PendingRequest::Question(request, ticket), ticket);
            } else if let Some(answer) = self.decide(ticket, request, context, tick) {
                self.answer(ticket, answer);
            }
        }
        Ok(())
    }

    /// Begins or ends to coordinate when the partition's replica here gains or loses the leadership.
    pub(super) fn look(&mut self, replica: &Replica, leader: Option<NodeId>, (mono_ms, tick): (u64, u64)) {
        let term = replica.is_ready_leader().then(|| replica.term());
        self.leads = match (self.leads, term) {
            (Leads::No, None) => Leads::No,
            (Leads::Yes(before) | Leads::Soon(before, _), now) if Some(before) != now => {
                self.end(leader);
                Leads::No
            }
            (Leads::No, Some(term)) => Leads::Soon(term, replica.commit()),
            (leads, _) => leads,
        };
        if let Leads::Soon(term, commit) = self.leads
            && replica.applied() >= commit
        {
            self.leads = Leads::Yes(term);
            self.resume_transactions(mono_ms, tick);
            self.queues = queues::QueueWork::new(self.groups.queues().clock_ms(), tick);
            // Members get a full session here, since only the previous coordinator knows when it last heard from them.
            for known in self.groups.members() {
                self.sessions.note(&known, tick + FAILOVER_GRACE_TICKS);
            }
        }
    }

    /// Called when this broker stood still: another one may coordinate without this one knowing.
    pub(super) fn doubt(&mut self) {
        self.doubts = Some(self.rounds.last_proposed().max(self.groups.applied()));
    }

    /// Ends coordinating: requests that are not in the log will never be.
    pub(super) fn end(&mut self, leader: Option<NodeId>) {
        (self.leads, self.doubts) = (Leads::No, None);
        let (proposed, mut never) = self.rounds.end();
        never.extend(self.take_waiting());
        self.transactions = transactions::TransactionWork::default();
        self.sessions = Sessions::default();
        self.answers.extend(proposed.into_iter().map(|ticket| (ticket, Err(Refusal::UnknownOutcome))));
        let elsewhere = Refusal::from(GroupRefusal::NotCoordinator { leader, address: None });
        self.answers.extend(never.into_iter().map(|ticket| (ticket, Err(elsewhere.clone()))));
    }

    /// See [`Groups::set_catalog_newest`].
    pub(super) fn set_catalog_newest(&mut self, is_newest: bool) {
        self.groups.state_mut().set_catalog_newest(is_newest);
    }

    /// Called with each tick: proposes what has become due. Returns whether there is something to do.
    pub(super) fn tick(&mut self, context: &GroupsContext<'_>, tick: u64) -> bool {
        self.age_rejection();
        self.timeouts.start(self.groups.transactions(), tick);
        let Leads::Yes(_) = self.leads else { return false };
        self.tick_transactions(context.topics, tick);
        self.tick_joins(tick);
        self.tick_queues(context.topics, tick);
        for command in self.sessions.expired(tick) {
            self.gather_change(command, None, context.topics);
        }
        if self.rounds.gathered_bytes() < GROUP_GATHERED_BYTES_MAX {
            let raise = self.groups.capacity_due(self.budgets.group_bytes);
            let outdated = self.groups.state_mut().outdated(context, self.budgets.offset_retention_ms);
            for command in raise.into_iter().chain(outdated) {
                self.gather_change(command, None, context.topics);
            }
            self.make_space(context, tick);
        }
        self.rounds.is_due()
    }

    /// Called when the broker stops: refuses requests that wait for changes.
    pub(super) fn stop(&mut self) {
        let waiting = self.take_waiting();
        self.answers.extend(waiting.into_iter().map(|ticket| (ticket, Err(Refusal::ShuttingDown))));
    }

    /// The requests that wait for something other than an entry.
    fn take_waiting(&mut self) -> Vec<Ticket> {
        [
            self.sessions.take_all_watches(),
            self.transactions.take_tickets(),
            self.joining.take_tickets(),
            self.queues.take_tickets(),
        ]
        .concat()
    }

    /// Sends the answers and the messages.
    pub(super) fn flush(&mut self, shard: &mut ShardState) {
        shard.outputs.extend(self.take_answers());
        shard.outputs.extend(self.expiries.drain(..));
        self.messages.drain(..).for_each(|message| shard.send_transaction(message));
    }

    /// Takes the answers to be sent, as outputs.
    pub(super) fn take_answers(&mut self) -> impl Iterator<Item = Output> {
        let answers = self.answers.drain(..).inspect(|(ticket, _)| self.queues.finished(*ticket));
        let answers = answers.inspect(|(ticket, _)| self.admitted.finished(*ticket));
        answers.map(|(ticket, answer)| Output::Effect(Effect::Reply { ticket, reply: Reply::Group(answer) }))
    }
}

#[cfg(test)]
mod tests {
    use caudal_broker_base::ids::Offset;
    use caudal_broker_state::{BalancerCommand, Command, FLOOR_LEVEL, NewMember, NewOffset};
    use caudal_proto::name::GroupName;
    use uuid::Uuid;

    use super::*;

    #[test]
    fn no_group_changes_below_the_floor() {
        let mut coordinator = Coordinator {
            leads: Leads::Yes(Term(1)),
            ..Coordinator::new(PartitionId::CONTROL, Replicated::default())
        };
        let (partition, metadata) = (PartitionId::CONTROL, Arc::default());
        let offsets = vec![NewOffset { partition, offset: Offset(1), leader_epoch: -1, metadata }];
        let seek = GroupRequest::Seek { group: GroupName::new("g").unwrap(), offsets, validate_only: false };
        let (uuid, address) = (Uuid::from_u128(1), "h:7171".to_owned());
        let member = NewMember {
            uuid,
            address: address.clone(),
            peer_address: address,
            rack: None,
            level: 3,
            name: None,
        };
        let mut catalog = Catalog::default();
        catalog.apply(Command::Found { members: vec![member] });
        coordinator.ask(7, seek.clone(), &GroupsContext { topics: &catalog, now_ms: 0 }, 0);
        assert_eq!(coordinator.answers, [(7, Err(Refusal::LevelRises))]);
        assert!(coordinator.rounds.is_empty());
        coordinator.answers.clear();

        let raise = BalancerCommand::UseLevelWithout { level: FLOOR_LEVEL, nodes: vec![NodeId(1)] };
        catalog.apply(Command::Balancer(raise));
        coordinator.ask(8, seek, &GroupsContext { topics: &catalog, now_ms: 0 }, 1);
        assert!(coordinator.answers.is_empty() && !coordinator.rounds.is_empty());
    }
}
