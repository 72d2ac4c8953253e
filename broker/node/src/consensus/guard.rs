//! Keeps a leader from giving offsets again that an earlier one showed, and that were lost before their sync.
//!
//! A partition is *guarded* once it has had paced syncs, or has taken ids or a condition with `durability=memory`. A replica that
//! may have lost written entries is *marked*, and says so with its votes. Every leader of a guarded partition begins with an entry
//! of kind *loss*, which skips [`EARLY_OFFSETS_MAX`] offsets or none. `docs/internals/adr/0013-paced-syncs.md` says why that is
//! enough.

use bytes::Bytes;
use caudal_broker_base::ids::{Index, Offset, Term};
use caudal_broker_log::{Entry, Kind};
use caudal_proto::peer;
use raft::eraftpb::MessageType;

use super::replica::{Proposal, Replica};
use crate::limits::EARLY_OFFSETS_MAX;

/// What a replica knows about lost entries.
#[derive(Debug, Clone, Default)]
pub struct Guard {
    on: bool,
    /// Whether the disk has `on`, or a `Ready` has returned it.
    stored: bool,
    /// The term that this replica had when it was marked.
    marked: Option<Term>,
    /// The last term in which it got a marked vote.
    marked_vote: Term,
    /// The *loss* entry that it proposed when it last led.
    loss: (Term, Index),
    /// The time for the next one.
    now_ms: i64,
}

impl Guard {
    /// As the meta log has it; `marked` is 0 without a mark.
    pub fn new(on: bool, marked: Term) -> Guard {
        Guard { on, stored: on, marked: (marked > Term(0)).then_some(marked), ..Guard::default() }
    }

    pub(crate) fn is_on(&self) -> bool {
        self.on
    }

    pub(super) fn is_new(&self) -> bool {
        self.on && !self.stored
    }

    /// Whether the next `Ready` has to store that the partition is guarded.
    pub(super) fn take_new(&mut self) -> bool {
        std::mem::replace(&mut self.stored, self.on) != self.on
    }

    /// Takes in a message; `stands_in` is the term in which this replica is a candidate. Brokers learn of a topic's configuration
    /// at different times, so it is the messages that make a replica guarded in time.
    pub(super) fn hear(&mut self, message: &peer::Message, stands_in: Option<Term>) {
        self.on |= message.guarded;
        if is_vote(message) && stands_in == Some(Term(message.term)) && message.marked != Some(false) {
            self.marked_vote = Term(message.term);
        }
    }

    pub(super) fn tell(&self, message: &mut peer::Message) {
        message.guarded = self.on;
        message.marked = is_vote(message).then_some(self.marked.is_some());
    }

    /// Removes the mark if these entries, which are synced here, are at or after the *loss* entry of a later term. Returns
    /// whether it did.
    pub(super) fn unmark(&mut self, synced: &[Entry]) -> bool {
        let is_past =
            |marked: Term| synced.iter().any(|entry| entry.term > marked && entry.kind != Kind::Noop);
        self.marked.take_if(|marked| self.on && is_past(*marked)).is_some()
    }
}

fn is_vote(message: &peer::Message) -> bool {
    message.r#type == MessageType::MsgRequestVoteResponse as i32 && !message.reject
}

impl Replica {
    /// Makes the partition guarded, for ever.
    pub fn guard(&mut self) {
        self.guard.on = true;
    }

    /// Tells the time, before a `Ready` that may have a *loss* entry.
    pub fn set_time(&mut self, now_ms: i64) {
        self.guard.now_ms = now_ms;
    }

    pub fn is_guarded(&self) -> bool {
        self.guard.on
    }

    /// Whether a leader's log up to `index` has the *loss* entry of its term, or needs none.
    pub fn has_loss_entry(&self, index: Index) -> bool {
        !self.guard.on || (self.guard.loss.0 == self.term() && self.guard.loss.1 <= index)
    }

    /// Whether a later leader would skip all offsets up to this entry, if everything uncommitted were lost.
    pub fn is_within_gap(&self, index: Index) -> bool {
        self.offset_after(index).0 - self.offset_after(self.commit()).0 <= EARLY_OFFSETS_MAX
    }

    pub(super) fn needs_loss_entry(&self) -> bool {
        let can_propose = self.is_leader() && (self.is_just_elected() || !self.is_transferring());
        can_propose && !self.has_loss_entry(Index(u64::MAX))
    }

    /// Whether no `Ready` has returned the leader's no-op yet.
    fn is_just_elected(&self) -> bool {
        self.term_of(self.last_index()) != Some(self.term())
    }

    /// A partition that becomes guarded during a term has shown nothing uncommitted before, and skips nothing.
    pub(super) fn propose_loss_entry(&mut self) -> Result<(), String> {
        let is_marked = self.guard.marked.is_some() || self.guard.marked_vote == self.term();
        let skips = self.is_just_elected() && (is_marked || self.ends_with_noop());
        let from = self.next_offset();
        let to = Offset(from.0 + if skips { EARLY_OFFSETS_MAX } else { 0 });
        let payload = Bytes::copy_from_slice(&from.0.to_le_bytes());
        let proposal = Proposal { kind: Kind::Loss, count: 0, max_timestamp: -1, payload };
        // Retention keeps a gap as long as records, for the readers in it. Other elections do not put retention off.
        let time = if skips { self.guard.now_ms } else { i64::MIN };
        let entry = self.propose_at(proposal, to, time).ok_or("Raft rejected a leader's loss entry")?;
        self.guard.loss = (entry.term, entry.index);
        Ok(())
    }

    /// Whether the leader before may have had to skip offsets, and did not get to it. A no-op is the first entry of its term. A
    /// leader's log without entries is new, or ended with the entry that moved its start.
    fn ends_with_noop(&self) -> bool {
        let last = self.last_index();
        last >= self.first_index() && self.term_of(last.prev()) != self.term_of(last)
    }
}
