//! A partition's turn: writes, sends and applies what its Raft group returns, and answers requests.

use caudal_broker_base::ids::{Index, Offset, PartitionId, ReplicaId, Term};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::{Entry, Kind, ProducerFrame};
use caudal_broker_state::{Catalog, Reply as ControlReply};
use caudal_proto::peer;

use super::waiters::Awaited;
use super::{OpenReplica, Partition, ReplicaState};
use crate::consensus::{CatchUpRead, Ready};
use crate::event::{Now, Output, Ticket};
use crate::placement::ReplicaPlacement;
use crate::replicated::Replicated;
use crate::reply::Reply;
use crate::shard_state::ShardState;

/// What remains to be done in a turn after its commands are applied.
#[derive(Default)]
pub(crate) struct Drained {
    /// Committed commands for the partition's state machine.
    pub(crate) commands: Vec<Entry>,
    messages: Vec<(peer::Class, peer::Message)>,
    /// Requests for which a majority has confirmed the leadership.
    pub(crate) confirmed: Vec<Ticket>,
}

impl Partition {
    /// Takes what Raft has ready. `None` if the replica does not take part, or replaces its log.
    ///
    /// # Errors
    /// The partition must stop: the reason as text.
    pub(crate) fn drain(&mut self, now: Now, shard: &mut ShardState) -> Result<Option<Drained>, String> {
        self.idle_timer.wake();
        let ReplicaState::OpenReplica(live) = &mut self.state else { return Ok(None) };
        if live.replica.is_leader() {
            live.end_rest(&mut self.idle_timer, shard);
        }
        live.replica.reach_term(self.placement.term_floor);
        let (id, incarnation) = (self.id, self.incarnation);
        let mut drained = Drained::default();
        live.small_batches.end_turn();
        live.replica.set_time(now.wall_ms);
        if self.config.is_paced() {
            live.replica.guard();
        }
        let has_time = !shard.stopping && shard.uncommitted_bytes <= shard.memory.paced_bytes();
        let is_awaited = !live.waiters.nobody_waits_for_commit() || live.participation.waits_for_commit();
        live.replica.set_paced(self.config.is_paced() && has_time && !is_awaited);
        if shard.follower_fetching && !id.topic.holds_state() {
            live.replica.announce_commits(!self.config.is_paced());
        }
        while live.replica.has_ready() {
            let mut ready = live.replica.ready()?;
            if let Some(restart) = ready.restart.take() {
                let snapshot = live.take_snapshot(&restart)?;
                self.restart_log(&restart, snapshot, shard);
                return Ok(None);
            }
            live.persist(id, incarnation, &mut ready, shard);
            for CatchUpRead { from, to, can_wait } in ready.catch_up_reads {
                shard.outputs.push_back(Output::Read { partition: id, incarnation, from, to, can_wait });
            }
            for entry in ready.committed {
                match entry.kind {
                    Kind::Command => drained.commands.push(entry),
                    _ => live.apply(id, &entry, shard)?,
                }
            }
            if let Some(to) = ready.committed_to {
                live.producers.commit(to);
                shard.uncommitted_bytes -= live.uncommitted.commit(to);
                shard.has_committed = true;
            }
            drained.messages.append(&mut ready.messages);
            drained.confirmed.append(&mut ready.confirmed);
        }
        Ok(Some(drained))
    }

    /// Called when a command of the control partition is applied; `reply` is the answer to its request.
    pub(crate) fn command_applied(&mut self, index: Index, reply: ControlReply) {
        if let Some(live) = self.live_mut() {
            live.waiters.applied(index, reply);
        }
    }

    /// Called when everything committed is applied: answers the requests that waited for it.
    pub(crate) fn answer(&mut self, now: Now, shard: &mut ShardState) {
        if let ReplicaState::OpenReplica(live) = &mut self.state {
            live.answer_committed(&self.placement, shard);
        }
        self.leave_out_lost(now, shard);
    }

    /// The end of a turn: publishes the new state, and sends messages to other brokers. `catalog` is the state of the control
    /// partition, for snapshots of it.
    pub(crate) fn end_turn(
        &mut self,
        drained: Drained,
        catalog: Option<&Replicated<Catalog>>,
        shard: &mut ShardState,
    ) {
        if let ReplicaState::OpenReplica(live) = &mut self.state {
            let ShardState { elections, down, .. } = shard;
            elections.look(self.id, &mut live.last_seen, &live.replica, &self.placement, down);
        }
        self.publish(shard);
        self.end_doubt_if_caught_up(shard);
        if let Some(live) = self.live_mut().filter(|_| !drained.confirmed.is_empty()) {
            live.waiters.confirmed(&drained.confirmed, shard);
        }
        self.send(drained.messages, catalog, shard);
        self.tell_new_leader(shard);
    }

    /// Answers when a majority has confirmed that this replica leads.
    pub(crate) fn confirm(&mut self, ticket: Ticket, shard: &mut ShardState) {
        match self.live_mut().filter(|live| live.replica.is_ready_leader()) {
            Some(live) => {
                live.waiters.await_confirmation(ticket);
                self.confirm_leadership(ticket, shard);
            }
            None => shard.reply(ticket, Reply::Confirmed(Err(Refusal::LeaderNotReady))),
        }
    }

    /// Asks a majority whether this replica leads. If so, a later [`Drained::confirmed`] has the ticket.
    pub(crate) fn confirm_leadership(&mut self, ticket: Ticket, shard: &mut ShardState) {
        if let Some(live) = self.live_mut() {
            live.replica.confirm(ticket);
            shard.dirty.insert(self.id);
        }
    }

    /// Called when another replica has written its log up to an entry.
    pub(super) fn written_elsewhere(
        &mut self,
        replica: ReplicaId,
        term: Term,
        written: Index,
        shard: &mut ShardState,
    ) {
        let ReplicaState::OpenReplica(live) = &mut self.state else { return };
        let leads = live.replica.is_leader() && live.replica.term() == term;
        // An entry of another term, or one that does not exist here, says nothing about this leader's entries.
        if leads && live.replica.term_of(written) == Some(term) {
            live.write_progress.note(term, replica, written);
            if live.replica.note_written(replica, written) {
                shard.dirty.insert(self.id);
            }
            self.leader_wrote(shard);
        }
    }

    /// Called when a leader learns of a write, here or elsewhere: answers producers, and shows the records to readers.
    pub(super) fn leader_wrote(&mut self, shard: &mut ShardState) {
        let ReplicaState::OpenReplica(live) = &mut self.state else { return };
        live.answer_written(&self.placement, shard);
        if live.replica.is_guarded() {
            self.publish(shard);
        }
    }
}

impl OpenReplica {
    /// Passes on what Raft wants written, and takes its entries.
    fn persist(&mut self, id: PartitionId, incarnation: u64, ready: &mut Ready, shard: &mut ShardState) {
        // A leader noted its batches when it accepted them. A follower does so here, and forgets those that are truncated.
        if let Some(first) = ready.entries.first().filter(|_| !self.replica.is_leader()) {
            self.producers.truncate(first.index);
            shard.uncommitted_bytes -= self.uncommitted.truncate(first.index);
            self.write_progress.note_here(self.write_progress.here().min(first.index.prev()));
            ready
                .entries
                .iter()
                .filter_map(ProducerFrame::of_entry)
                .for_each(|frame| self.producers.append(frame));
        }
        shard.outputs.extend(ready.guarded.then_some(Output::Guard(id)));
        shard.outputs.extend(ready.unmarked.then_some(Output::Unmark(id)));
        if let Some(number) = ready.number {
            shard.outputs.push_back(Output::Persist {
                partition: id,
                incarnation,
                ready: number,
                entries: std::mem::take(&mut ready.entries),
                hard_state: ready.hard_state,
            });
        }
        shard.outputs.extend(ready.sync.then_some(Output::Sync(id)));
    }

    /// Applies a committed entry that is not a command.
    ///
    /// # Errors
    /// The entry is malformed for its kind: the partition must stop.
    fn apply(&mut self, id: PartitionId, entry: &Entry, shard: &mut ShardState) -> Result<(), String> {
        match entry.kind {
            Kind::Batch | Kind::Noop | Kind::Command | Kind::Loss => {}
            Kind::SetLogStart => {
                let offset: [u8; 8] = entry.payload.as_ref().try_into().map_err(|_| {
                    format!("entry {} moves the log start and carries no offset", entry.index)
                })?;
                let offset = self.log_start.apply(Offset(i64::from_le_bytes(offset)));
                shard.outputs.push_back(Output::SetLogStart { partition: id, offset, applied: entry.index });
            }
            Kind::Tiered => self.apply_head(id, entry, shard)?,
            // A replica that began with a snapshot may have changes of voters that its log has not reached.
            Kind::ConfChange | Kind::ConfChangeV2 if entry.index <= self.voter_changes.applied() => {}
            Kind::ConfChange | Kind::ConfChangeV2 => {
                self.voter_changes.apply(entry.index);
                let voters = self.replica.apply_conf_change(entry)?;
                shard.outputs.push_back(Output::Conf { partition: id, applied: entry.index, voters });
            }
        }
        Ok(())
    }

    /// Answers requests whose entry is committed. If leadership was lost, refuses all.
    fn answer_committed(&mut self, placement: &ReplicaPlacement, shard: &mut ShardState) {
        if self.leadership.note_term(&self.replica) {
            self.waiters.fail(&Refusal::UnknownOutcome, shard);
            self.log_start.forget_proposed();
            self.participation.fail(shard);
        }
        if !self.replica.is_ready_leader() {
            return;
        }
        self.answer_written(placement, shard);
        let commit = self.replica.commit();
        self.participation.confirm_committed(commit, shard);
        while let Some((ticket, awaited, result)) = self.waiters.pop_committed(commit) {
            let reply = match awaited {
                Awaited::Batch(appended) => {
                    Reply::Produced(Ok(appended.receipt(&self.replica, placement, |_| false)))
                }
                Awaited::Trim { before, after } => Reply::Trimmed(Ok((before, after))),
                Awaited::Import { log_start, end } => Reply::Imported(Ok((log_start, end))),
                Awaited::Command(answered) => Reply::Control(
                    result.map(|applied| answered.complete(applied)).ok_or(Refusal::UnknownOutcome),
                ),
            };
            shard.reply(ticket, reply);
        }
    }

    /// The last entry that a ready leader may acknowledge and show as written by a majority.
    pub(super) fn written_by_majority(&self) -> Index {
        self.unless_far_ahead(self.replica.by_majority(|id| self.write_progress.of(&self.replica, id)))
    }

    /// `written`, or the commit index if that is higher or too far behind.
    fn unless_far_ahead(&self, written: Index) -> Index {
        let commit = self.replica.commit();
        let disk_keeps_up = self.uncommitted.bytes() <= self.early_response_bytes
            && (!self.replica.is_guarded() || self.replica.is_within_gap(written));
        if disk_keeps_up { written.max(commit) } else { commit }
    }

    /// Answers producers that only wait until the leader or a majority has written their batch. Above a limit of unsynced bytes
    /// they wait for the disk.
    pub(super) fn answer_written(&mut self, placement: &ReplicaPlacement, shard: &mut ShardState) {
        // After losing leadership, even if it was regained, the waiting requests are refused first.
        let leads = self.replica.is_ready_leader() && self.leadership.is_noted(&self.replica);
        if !leads || self.waiters.nobody_waits_for_writes() {
            return;
        }
        let (here, by_majority) =
            (self.unless_far_ahead(self.write_progress.here()), self.written_by_majority());
        let OpenReplica { replica, write_progress, waiters, .. } = self;
        while let Some((ticket, appended)) =
            waiters.pop_written(here).or_else(|| waiters.pop_majority(by_majority))
        {
            let is_written = |id| write_progress.of(replica, id) >= appended.index;
            let receipt = appended.receipt(replica, placement, is_written);
            shard.reply(ticket, Reply::Produced(Ok(receipt)));
        }
    }
}
