//! The Ready loop: returns what Raft wants done, in an order that is safe.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use caudal_broker_base::capacity::FreeExcess;
use caudal_broker_base::ids::{Index, Offset, PartitionId, Term};
use caudal_broker_log::{Entry, Kind, Voters};
use caudal_proto::peer;
use protobuf::Message as _;
use raft::eraftpb::{ConfChange, ConfChangeV2, Message, MessageType};
use raft::{Config, RawNode};

use super::catch_up::{CatchUpRead, CatchingUp};
use super::context::to_raft;
use super::doubt::Doubt;
use super::draws::Draws;
use super::group::{Candidacy, Role};
use super::guard::Guard;
use super::pace::{self, Pace};
use super::store::{RaftStart, Store};
use super::wire::{from_peer, voters};
use crate::demotion::limits::DEFERRED_ELECTION_TICKS;
use crate::limits::{
    ELECTION_TICKS, HEARTBEAT_TICKS, PARTITION_UNCOMMITTED_BYTES_MAX, PEER_MESSAGE_BYTES_MAX,
    PEER_MESSAGES_IN_FLIGHT,
};

/// An entry that a leader wants to append; Raft gives it index and term.
#[derive(Debug, Clone)]
pub struct Proposal {
    pub kind: Kind,
    pub count: u32,
    /// The largest timestamp of its records; −1 without records.
    pub max_timestamp: i64,
    /// The batch or the command.
    pub payload: Bytes,
}

/// What one turn of the loop wants done.
#[derive(Debug, Default)]
pub struct Ready {
    /// The number for [`Replica::persisted`] once `entries` and `hard_state` are durable; `None` if there is nothing to write.
    pub number: Option<u64>,
    /// Entries to write. The first may replace entries at the end of the log, which is truncated there.
    pub entries: Vec<Entry>,
    /// Set if the term or the vote has changed.
    pub hard_state: Option<(Term, u64)>,
    /// The partition has become guarded. That must be durable like `hard_state`.
    pub guarded: bool,
    /// The replica is not marked any more.
    pub unmarked: bool,
    /// Whether to sync the entries of this `Ready` and of those before it. If not, a later one asks for that.
    pub sync: bool,
    /// Messages to send at once, each with its class.
    pub messages: Vec<(peer::Class, peer::Message)>,
    /// Entries to apply, in order. Batches that are only in the log are left out.
    pub committed: Vec<Entry>,
    /// The last committed entry that was returned.
    pub committed_to: Option<Index>,
    /// Entries to read from the log for followers.
    pub catch_up_reads: Vec<CatchUpRead>,
    /// The tickets of [`Replica::confirm`] for which a majority has confirmed the leadership.
    pub confirmed: Vec<u64>,
    /// The log has to be replaced by one that begins here. This replica stops, and the next one starts from it.
    pub restart: Option<LogRestart>,
}

/// The point after which a leader's snapshot lets the log begin. This replica's own log does not reach it, or has other
/// entries.
#[derive(Debug, Clone)]
pub struct LogRestart {
    /// The last entry before the new log.
    pub index: Index,
    pub entry_term: Term,
    /// The voters in the snapshot.
    pub voters: Voters,
    pub term: Term,
    /// The vote in this term; 0 for none.
    pub vote: u64,
}

struct Unpersisted {
    number: u64,
    /// The last `Ready` without anything to write that becomes durable together with this one.
    covers: u64,
    held: Vec<Message>,
    /// The size of its entries.
    bytes: u64,
}

/// One replica of one partition.
pub struct Replica {
    partition: PartitionId,
    raw: RawNode<Store>,
    unpersisted: VecDeque<Unpersisted>,
    unpersisted_bytes: u64,
    /// The last `Ready` that changed the term or the vote, or made the partition guarded.
    term_ready: u64,
    pub(super) guard: Guard,
    pub(super) doubt: Option<Box<Doubt>>,
    pub(super) pace: Pace,
    /// Messages that need not wait for a sync, or whose sync has completed.
    freed: Vec<Message>,
    /// Raft's reasons for the reads in progress, with the first index of each.
    pub(super) reading: Vec<(Index, raft::GetEntriesContext)>,
    pub(super) catching_up: CatchingUp,
    /// The last returned term and vote.
    hard_state: (Term, u64),
    /// Offset and time after the last proposed entry, which a `Ready` may not have returned yet.
    proposed: (Offset, i64),
    /// The size of the proposed entries that Raft has not been asked to send yet. The next `Ready` does that.
    unsent_bytes: u64,
    draws: Draws,
    /// The replicas that a leader heard from in the previous election timeout.
    heard: BTreeSet<u64>,
    candidacy: Candidacy,
    /// Ticks for which it has let others campaign first.
    deferred_ticks: usize,
    /// Whether it has stepped down only to reach the term floor.
    pub(super) resumes_leadership: bool,
    /// Whether the successor of a transfer has yet to be called.
    pub(super) is_handover_delayed: bool,
}

impl Replica {
    /// Starts from the synced state on the disk. The election timeouts depend on `seed`.
    ///
    /// # Errors
    /// Raft refuses the state: the reason as text.
    pub fn new(raft_start: RaftStart, seed: u64) -> Result<Replica, String> {
        let config = Config {
            id: raft_start.replica.0,
            election_tick: ELECTION_TICKS,
            min_election_tick: ELECTION_TICKS,
            max_election_tick: 2 * ELECTION_TICKS,
            heartbeat_tick: HEARTBEAT_TICKS,
            applied: raft_start.applied.0,
            max_size_per_msg: PEER_MESSAGE_BYTES_MAX,
            max_inflight_msgs: PEER_MESSAGES_IN_FLIGHT,
            check_quorum: true,
            pre_vote: true,
            batch_append: true,
            // Brokers that read the catalog wait for the commit. For records, see `announce_commits`.
            skip_bcast_commit: raft_start.partition != PartitionId::CONTROL,
            max_uncommitted_size: raft::NO_LIMIT,
            max_committed_size_per_ready: 256 * 1024,
            ..Default::default()
        };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let (hard_state, partition) = ((raft_start.term, raft_start.vote), raft_start.partition);
        let guard = raft_start.guard.clone();
        let store = Store::new(raft_start);
        let proposed = (store.next_offset(), store.append_time());
        let raw = RawNode::new(&config, store, &logger).map_err(|error| error.to_string())?;
        Ok(Replica {
            partition,
            raw,
            unpersisted: VecDeque::new(),
            unpersisted_bytes: 0,
            term_ready: 0,
            guard,
            doubt: None,
            pace: Pace::default(),
            freed: Vec::new(),
            reading: Vec::new(),
            catching_up: CatchingUp::new(),
            hard_state,
            proposed,
            unsent_bytes: 0,
            draws: Draws::new(seed),
            heard: BTreeSet::new(),
            candidacy: Candidacy::Normal,
            deferred_ticks: 0,
            resumes_leadership: false,
            is_handover_delayed: false,
        })
    }

    pub(super) fn partition(&self) -> PartitionId {
        self.partition
    }

    /// Whether Raft's term and vote are on the disk, and that the partition is guarded.
    pub(super) fn is_term_kept(&self) -> bool {
        let raft = &self.raw.raft;
        (Term(raft.term), raft.vote) == self.hard_state
            && !self.guard.is_new()
            && self.unpersisted.front().is_none_or(|ready| ready.number > self.term_ready)
    }

    /// Whether entries that are only written here count for a majority. A replica that loses them must be marked with their
    /// term. A follower that stops reporting gets no more entries, which bounds its memory.
    pub fn counts_writes(&self) -> bool {
        !self.is_guarded()
            || (self.is_term_kept() && self.unpersisted_bytes <= PARTITION_UNCOMMITTED_BYTES_MAX)
    }

    /// Counts the entries that it keeps for its followers against the budget of its shard.
    pub(crate) fn with_recent_budget(mut self, budget: &std::sync::Arc<super::RecentBudget>) -> Replica {
        self.raw.mut_store().set_recent(super::recent::Recent::within(budget));
        self
    }

    /// Whether a sync was asked for, and is not done.
    pub fn waits_for_disk(&self) -> bool {
        self.unpersisted.front().is_some_and(|ready| !self.pace.delays(ready.number))
    }

    pub(super) fn raw(&self) -> &RawNode<Store> {
        &self.raw
    }

    /// Whether a follower was active within two election timeouts.
    pub(crate) fn has_heard(&self, replica: u64) -> bool {
        self.heard.contains(&replica)
            || self.raw.raft.prs().get(replica).is_some_and(|progress| progress.recent_active)
    }

    pub(super) fn raw_mut(&mut self) -> &mut RawNode<Store> {
        &mut self.raw
    }

    /// Sends a message without waiting for a sync.
    pub(super) fn send_at_once(&mut self, message: Message) {
        self.freed.push(message);
    }

    /// Sets whether a leader sends each new commit index to its followers at once, instead of with its next message.
    pub fn announce_commits(&mut self, on: bool) {
        self.raw.skip_bcast_commit(!on);
    }

    pub fn set_candidacy(&mut self, candidacy: Candidacy) {
        self.candidacy = candidacy;
    }

    /// Whether the replica refrains from standing for election now.
    pub(super) fn holds_back(&self) -> bool {
        match self.candidacy {
            Candidacy::Normal => false,
            Candidacy::Deferred => {
                self.deferred_ticks < DEFERRED_ELECTION_TICKS && self.voters().voters.len() > 1
            }
            Candidacy::Never => true,
        }
    }

    /// Whether everything that was returned to be written is synced.
    pub fn is_persisted(&self) -> bool {
        self.unpersisted.is_empty()
    }

    /// Called ten times a second. Returns whether there may be something to do.
    pub fn tick(&mut self) -> bool {
        // Raft takes random timeouts from the system: these replace them, so that a seed determines everything.
        let waited = self.raw.raft.election_elapsed;
        let mut timeout = self.draws.timeout(waited);
        if waited < ELECTION_TICKS && self.leader().is_some() {
            self.deferred_ticks = 0;
        }
        if self.holds_back() {
            // It waits long enough to vote for others, and no longer.
            timeout = timeout.max(ELECTION_TICKS + 1);
            if !self.is_leader() && waited + 1 >= timeout {
                self.deferred_ticks += 1;
                return false;
            }
        }
        self.raw.raft.set_randomized_election_timeout(timeout);
        // Once in an election timeout Raft resets which followers are active. They are remembered here, so that not all of them
        // look silent at that moment.
        if !self.is_leader() {
            self.heard.clear();
        } else if self.raw.raft.election_elapsed + 1 >= ELECTION_TICKS {
            let active = self.raw.raft.prs().iter().filter(|(_, progress)| progress.recent_active);
            self.heard = active.map(|(id, _)| *id).collect();
        }
        self.raw.tick()
    }

    /// Stands for election at once, if it is the only voter and has nothing unsynced.
    pub fn campaign_if_alone(&mut self) -> Result<(), String> {
        if self.is_alone() && self.unpersisted.is_empty() {
            self.raw.campaign().map_err(|error| error.to_string())?;
        }
        Ok(())
    }

    /// Handles a message of another replica. One that must not come from outside is dropped.
    ///
    /// # Errors
    /// The leader's log has other entries before the sent ones: the partition must stop.
    pub fn step(&mut self, message: peer::Message) -> Result<(), String> {
        if self.abstains(&message) {
            return Ok(());
        }
        let prev = message.prev;
        let stands_in = (self.role() == Role::Candidate).then(|| self.term());
        self.guard.hear(&message, stands_in);
        if message.r#type == MessageType::MsgAppend as i32 && !message.paced {
            self.sync_soon();
        }
        if let Some(mut message) = from_peer(message) {
            self.compare(&message, prev)?;
            self.raw.store().drop_underivable(&mut message);
            if self.candidacy == Candidacy::Never && message.get_msg_type() == MessageType::MsgTimeoutNow {
                return Ok(());
            }
            // Raft refuses late or foreign messages, which may be dropped.
            let _ = self.raw.step(message);
        }
        Ok(())
    }

    /// Appends a proposal. Its append time is `now_ms`, unless that would go back. Returns the entry as the log will have it if
    /// this replica goes on leading; `None` if it does not lead.
    pub fn propose(&mut self, proposal: Proposal, now_ms: i64) -> Option<Entry> {
        self.propose_at(proposal, self.next_offset(), now_ms)
    }

    /// The last entry, including those that no `Ready` has returned yet.
    pub fn last_proposed(&self) -> Index {
        Index(self.raw.raft.raft_log.last_index())
    }

    /// The next record's offset, if this replica goes on leading.
    pub fn next_offset(&self) -> Offset {
        self.proposed.0
    }

    /// The next entry's append time, if this replica goes on leading.
    pub fn append_time(&self, now_ms: i64) -> i64 {
        now_ms.max(self.proposed.1)
    }

    /// As [`Replica::propose`], at an offset that may be above the next one.
    pub fn propose_at(&mut self, proposal: Proposal, base_offset: Offset, now_ms: i64) -> Option<Entry> {
        if !self.is_leader() || self.raw.raft.lead_transferee.is_some() {
            return None;
        }
        let entry = Entry {
            index: self.last_proposed().next(),
            term: self.term(),
            kind: proposal.kind,
            base_offset,
            count: proposal.count,
            max_timestamp: proposal.max_timestamp,
            append_time: self.append_time(now_ms),
            payload: proposal.payload,
        };
        // Raft's `MsgPropose` would build a message for each entry and follower. Here the entries of one turn share theirs, as
        // long as they certainly fit into one.
        let bytes = pace::frame_bytes(&entry);
        if self.unsent_bytes + bytes > PEER_MESSAGE_BYTES_MAX / 2 {
            self.send_proposed();
        }
        let raft = &mut self.raw.raft;
        if raft.prs().get(raft.id).is_none() || !raft.append_entry(&mut [to_raft(&entry)]) {
            return None;
        }
        self.unsent_bytes += bytes;
        self.proposed = (entry.next_offset(), entry.append_time);
        Some(entry)
    }

    /// Lets Raft send the entries that were proposed since the last call.
    fn send_proposed(&mut self) {
        if std::mem::take(&mut self.unsent_bytes) > 0 && self.is_leader() {
            self.raw.raft.bcast_append();
        }
    }

    /// Asks a majority whether this replica still leads: another one may have taken over and committed more. Then a
    /// [`Ready::confirmed`] has `ticket`. It never comes if the leadership ends before.
    pub fn confirm(&mut self, ticket: u64) {
        self.raw.read_index(ticket.to_le_bytes().to_vec());
    }

    /// Called when the `Ready` with this number, and all before it, are synced.
    pub fn persisted(&mut self, number: u64) {
        let mut covers = None;
        while let Some(front) = self.unpersisted.front() {
            if front.number > number {
                break;
            }
            covers = Some(front.covers);
            if let Some(done) = self.unpersisted.pop_front() {
                self.unpersisted_bytes -= done.bytes;
                for message in done.held {
                    if self.is_guarded() {
                        self.freed.pop_if(|before| pace::replaces(&message, before));
                    }
                    self.freed.push(message);
                }
            }
        }
        if let Some(covers) = covers {
            self.raw.on_persist_ready(covers);
        }
    }

    /// Whether [`Replica::ready`] will return something.
    pub fn has_ready(&self) -> bool {
        !self.freed.is_empty()
            || self.raw.store().has_wanted()
            || self.raw.has_ready()
            || self.pace.wants_sync()
            || self.needs_loss_entry()
            || self.is_handover_due()
    }

    /// Whether Raft has accepted a snapshot from the leader, so that the next [`Replica::ready`] replaces the log.
    pub fn restarts_log(&self) -> bool {
        self.raw.snap().is_some()
    }

    /// The new start of the log from the leader's snapshot, until it is carried out.
    fn log_restart(&self) -> Option<LogRestart> {
        let snapshot = self.raw.snap()?.get_metadata();
        Some(LogRestart {
            index: Index(snapshot.index),
            entry_term: Term(snapshot.term),
            voters: voters(snapshot.get_conf_state()),
            term: self.term(),
            vote: self.raw.raft.vote,
        })
    }

    /// One turn of the loop. To be called until [`Replica::has_ready`] is false.
    ///
    /// # Errors
    /// The log would differ from the leader's, or has something that this version does not know: the partition must stop.
    pub fn ready(&mut self) -> Result<Ready, String> {
        let mut out = Ready { restart: self.log_restart(), ..Ready::default() };
        if out.restart.is_some() {
            return Ok(out);
        }
        let mut messages = std::mem::take(&mut self.freed);
        if self.needs_loss_entry() {
            self.propose_loss_entry()?;
        }
        self.send_proposed();
        if self.raw.has_ready() {
            self.take_ready(&mut out, &mut messages)?;
        }
        if !self.counts_writes() {
            self.sync_soon();
        }
        out.sync = self.pace.take_sync();
        if !self.is_leader() {
            self.stop_catch_up();
        }
        self.delay_handover(&mut messages);
        out.messages = messages.into_iter().filter_map(|message| self.outgoing(message)).collect();
        // After the messages: these were made when no entry was missing.
        out.catch_up_reads = self.catch_up_reads();
        self.raw.mut_store().forget_chains();
        Ok(out)
    }

    fn take_ready(&mut self, out: &mut Ready, messages: &mut Vec<Message>) -> Result<(), String> {
        let mut ready = self.raw.ready();
        let number = ready.number();
        let tickets = ready.take_read_states().into_iter().map(|read| read.request_ctx);
        out.confirmed =
            tickets.filter_map(|ticket| Some(u64::from_le_bytes(ticket.try_into().ok()?))).collect();
        let entries = ready.take_entries();
        out.entries = self.raw.mut_store().append(&entries)?;
        // A hard state is not synced if only its commit index has changed: that can be recovered from the log.
        out.hard_state =
            ready.hs().map(|hs| (Term(hs.term), hs.vote)).filter(|state| *state != self.hard_state);
        self.hard_state = out.hard_state.unwrap_or(self.hard_state);
        out.guarded = self.guard.take_new();
        let changes_term_or_vote = out.hard_state.is_some() || out.guarded;
        let at_once = ready.take_messages();
        let mut held = ready.take_persisted_messages();
        let committed_to = ready.committed_entries().last().map(|entry| Index(entry.index));
        let must_write = ready.must_sync() || out.guarded;
        self.raw.advance_append_async(ready);
        self.raw.raft.raft_log.unstable.entries.free_excess();

        if changes_term_or_vote {
            self.term_ready = number;
            held.extend(at_once);
        } else {
            messages.extend(at_once);
            self.let_heartbeat_answers_pass(&mut held, messages);
        }
        self.pace.note(number, &out.entries, &held);
        if must_write {
            out.number = Some(number);
            let bytes = out.entries.iter().map(pace::frame_bytes).sum();
            self.unpersisted_bytes += bytes;
            self.unpersisted.push_back(Unpersisted { number, covers: number, held, bytes });
        } else if let Some(last) = self.unpersisted.back_mut() {
            last.covers = number;
            last.held.extend(held);
        } else {
            messages.extend(held);
            self.raw.on_persist_ready(number);
        }
        if let Some(to) = committed_to {
            // The last entry that a follower has is kept too, because the next message to it carries that entry's chain value.
            let keep_from = (self.is_leader() && !self.is_alone()).then(|| self.least_matched());
            out.committed = self.raw.mut_store().mark_applied(to, keep_from);
            out.committed_to = committed_to;
            out.unmarked = self.guard.unmark(&out.committed);
            self.raw.advance_apply_to(to.0);
        }
        let store = self.raw.store();
        self.proposed = (store.next_offset(), store.append_time());
        Ok(())
    }

    fn let_heartbeat_answers_pass(&self, held: &mut Vec<Message>, now: &mut Vec<Message>) {
        if !self.is_term_kept() {
            return;
        }
        let (pass, stay) = std::mem::take(held)
            .into_iter()
            .partition(|message| message.get_msg_type() == MessageType::MsgHeartbeatResponse);
        *held = stay;
        now.extend::<Vec<Message>>(pass);
    }

    /// Applies a committed change of voters. Returns the new configuration, which must be made durable with its index.
    ///
    /// # Errors
    /// The entry is malformed, or Raft refuses it: the partition must stop.
    pub fn apply_conf_change(&mut self, entry: &Entry) -> Result<Voters, String> {
        let conf = match entry.kind {
            Kind::ConfChange => {
                let mut change = ConfChange::default();
                change.merge_from_bytes(&entry.payload).map_err(|error| error.to_string())?;
                self.raw.apply_conf_change(&change)
            }
            _ => {
                let mut change = ConfChangeV2::default();
                change.merge_from_bytes(&entry.payload).map_err(|error| error.to_string())?;
                // Both the leader and Raft itself may have proposed the end of a joint configuration. The second one has no
                // effect, on any replica.
                if change.changes.is_empty() && self.voters().voters_outgoing.is_empty() {
                    return Ok(self.voters().clone());
                }
                self.raw.apply_conf_change(&change)
            }
        }
        .map_err(|error| error.to_string())?;
        let voters = voters(&conf);
        self.raw.mut_store().set_voters(voters.clone());
        // A change that an earlier leader proposed may remove this leader. Raft would go on, and then panic.
        if self.is_leader() && !voters.has(self.raw.raft.id) {
            let term = self.raw.raft.term;
            self.raw.raft.become_follower(term, raft::INVALID_ID);
        }
        Ok(voters)
    }

    /// Whether it is the only replica of its group.
    pub fn is_alone(&self) -> bool {
        let voters = self.voters();
        voters.voters == [self.raw.raft.id] && voters.voters_outgoing.is_empty() && voters.learners.is_empty()
    }

    /// The first index that Raft can read.
    pub fn first_index(&self) -> Index {
        self.raw.store().first_index()
    }

    /// The log begins at `first` from now on; earlier entries must be applied.
    pub fn compact(&mut self, first: Index) {
        self.raw.mut_store().compact(first);
    }
}

#[cfg(test)]
mod tests;
