//! Paced syncs: decides which entries are written now and synced later.
//!
//! Only batches wait, and on a follower only while its leader says so. Anything else that needs the disk gets a sync at once:
//! votes, rejections, other entries, and replicas that do not vote or are not in step.

use caudal_broker_base::ids::{Index, ReplicaId};
use caudal_broker_log::{Entry, FRAME_HEADER_BYTES, Kind};
use raft::ProgressState;
use raft::eraftpb::{Message, MessageType};

use super::replica::Replica;
use crate::limits::{PACED_BYTES_MAX, PACED_RECORDS_MAX};

#[derive(Debug, Default)]
pub(super) struct Pace {
    /// Whether this broker lets syncs wait.
    on: bool,
    /// Something has asked for a sync since the last `Ready`.
    due: bool,
    waiting: Option<Waiting>,
}

/// Entries for which no sync was asked yet.
#[derive(Debug)]
struct Waiting {
    /// The number of their first `Ready`.
    first: u64,
    bytes: u64,
    records: u64,
}

impl Pace {
    /// Takes in a `Ready`, with the messages that wait for its sync.
    pub(super) fn note(&mut self, number: u64, entries: &[Entry], held: &[Message]) {
        self.due |= !held.iter().all(is_acceptance);
        for entry in entries {
            let waiting = self.waiting.get_or_insert(Waiting { first: number, bytes: 0, records: 0 });
            waiting.bytes += frame_bytes(entry);
            waiting.records += u64::from(entry.count);
            let is_much = waiting.bytes >= PACED_BYTES_MAX || waiting.records >= PACED_RECORDS_MAX;
            self.due |= is_much || entry.kind != Kind::Batch;
        }
    }

    pub(super) fn wants_sync(&self) -> bool {
        self.waiting.is_some() && (self.due || !self.on)
    }

    /// Whether to ask for a sync now.
    pub(super) fn take_sync(&mut self) -> bool {
        let wanted = self.wants_sync();
        self.due = false;
        self.waiting.take_if(|_| wanted).is_some()
    }

    /// Whether no sync was asked for this `Ready` yet.
    pub(super) fn delays(&self, number: u64) -> bool {
        self.waiting.as_ref().is_some_and(|waiting| waiting.first <= number)
    }
}

pub(super) fn frame_bytes(entry: &Entry) -> u64 {
    (FRAME_HEADER_BYTES + entry.payload.len()) as u64
}

fn is_acceptance(message: &Message) -> bool {
    message.get_msg_type() == MessageType::MsgAppendResponse && !message.reject
}

/// Whether an answer says all that the one before does. One paced sync frees thousands of them.
pub(super) fn replaces(later: &Message, before: &Message) -> bool {
    let same_leader = (later.to, later.term) == (before.to, before.term);
    is_acceptance(later) && is_acceptance(before) && same_leader && later.index >= before.index
}

impl Replica {
    /// Sets whether syncs may wait. A leader that ends this tells its followers.
    pub fn set_paced(&mut self, on: bool) {
        let on = on && self.is_guarded() && !self.is_transferring();
        if std::mem::replace(&mut self.pace.on, on) && !on && self.is_leader() {
            self.raw_mut().raft.bcast_append();
        }
    }

    /// Makes the next `Ready` ask for a sync of everything that waits for one.
    pub fn sync_soon(&mut self) {
        self.pace.due = true;
    }

    /// Called once a second.
    pub fn end_pace(&mut self) {
        self.pace.due |= self.pace.waiting.is_some();
    }

    /// Called when the log is written up to an entry. Batches whose sync waits leave memory, unless this replica sends them to
    /// others. So the next batches get the same memory while the processor still has it in its cache.
    pub fn wrote(&mut self, index: Index) {
        if self.pace.on && (self.is_alone() || !self.is_leader()) {
            self.raw_mut().mut_store().release_batches(index);
        }
    }

    /// Whether a leader lets a follower's sync wait.
    pub(super) fn paces(&self, follower: u64) -> bool {
        self.pace.on && self.voters().has(follower) && self.is_in_step(follower)
    }

    /// Whether Raft sends new entries without waiting for the follower's answers.
    fn is_in_step(&self, follower: u64) -> bool {
        let state = self.raw().raft.prs().get(follower).map(|progress| progress.state);
        state == Some(ProgressState::Replicate) && !self.catching_up.contains_key(&follower)
    }

    /// Called when a follower has written entries: their appends are no longer in flight, although it answers them only after
    /// its sync. Returns whether there is more to send.
    pub fn note_written(&mut self, follower: ReplicaId, index: Index) -> bool {
        if !(self.is_guarded() && self.is_in_step(follower.0)) {
            return false;
        }
        let raft = &mut self.raw_mut().raft;
        let last = raft.raft_log.last_index();
        let Some(progress) = raft.mut_prs().get_mut(follower.0) else { return false };
        progress.ins.free_to(index.0);
        let lacks = progress.next_idx <= last;
        if lacks {
            raft.send_append(follower.0);
        }
        lacks
    }
}
