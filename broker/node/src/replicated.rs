//! A replicated state machine, for partitions whose entries are commands. Every replica applies them in the same order. From
//! time to time the state is stored as a snapshot, and the log before it is deleted.

use std::ops::Deref;

use bytes::Bytes;
use caudal_broker_base::ids::{Index, PartitionId, Term};
use caudal_broker_log::{Entry, Kind};

use super::event::{Output, ReplicaStart};
use crate::consensus::Replica;
use crate::limits::SNAPSHOT_LOG_BYTES;

/// A state that committed commands change.
pub(super) trait State: Default {
    /// The result of a command.
    type Outcome;

    /// Loads the state from a snapshot.
    ///
    /// # Errors
    /// The bytes are not a snapshot of this version: the reason as text.
    fn restore(snapshot: &[u8]) -> Result<Self, String>;

    /// Carries out the command of an entry.
    ///
    /// # Errors
    /// This version does not know the command: the partition must stop, because skipping it would make replicas differ.
    fn carry_out(&mut self, entry: &Entry) -> Result<Self::Outcome, String>;

    /// The state as a snapshot. Replicas that have applied the same commands get the same bytes.
    fn to_bytes(&self) -> Bytes;
}

/// A state with its applied index. It can be read directly; only committed entries change it.
#[derive(Default)]
pub(super) struct Replicated<S> {
    state: S,
    applied: Index,
    applied_term: Term,
    /// The last index in the newest snapshot.
    snapshot: Index,
    snapshot_asked: bool,
    /// Bytes of commands since the newest snapshot was requested.
    log_bytes: u64,
}

impl<S> Deref for Replicated<S> {
    type Target = S;

    fn deref(&self) -> &S {
        &self.state
    }
}

impl<S: State> Replicated<S> {
    /// Loads the state from a log: its snapshot, and the commands after it that are known to be applied. Later commands are
    /// applied as they commit.
    pub(super) fn open(replica_start: &ReplicaStart) -> Result<Replicated<S>, String> {
        let state = replica_start.snapshot.as_deref().map(S::restore).transpose()?.unwrap_or_default();
        let mut opened = Replicated {
            state,
            // A log that began with a snapshot may end before the snapshot's last command.
            applied: replica_start.snapshot_index.max(replica_start.group.applied),
            applied_term: Term(0),
            snapshot: replica_start.snapshot_index.max(replica_start.group.start.first_index.prev()),
            snapshot_asked: false,
            log_bytes: 0,
        };
        for entry in &replica_start.commands {
            opened.carry_out(entry)?;
            opened.applied_term = entry.term;
        }
        Ok(opened)
    }

    /// Advances a state that has just been opened to where it was before. `entries` are the unapplied ones of its log.
    pub(super) fn catch_up_with(&mut self, before: &Replicated<S>, entries: &[Entry]) -> Result<(), String> {
        // The log is preferred, because a panic may have left a command half applied in memory.
        for entry in
            entries.iter().filter(|entry| entry.kind == Kind::Command && entry.index <= before.applied)
        {
            self.apply(entry)?;
        }
        if self.applied < before.applied {
            self.state = S::restore(&before.state.to_bytes())?;
            self.applied = before.applied;
            self.applied_term = before.applied_term;
        }
        Ok(())
    }

    fn carry_out(&mut self, entry: &Entry) -> Result<S::Outcome, String> {
        self.log_bytes += entry.payload.len() as u64;
        self.state.carry_out(entry).map_err(|error| format!("entry {}: {error}", entry.index))
    }

    /// Applies a committed command; `None` if the state contains it already.
    pub(super) fn apply(&mut self, entry: &Entry) -> Result<Option<S::Outcome>, String> {
        if entry.index <= self.applied {
            return Ok(None);
        }
        let outcome = self.carry_out(entry)?;
        (self.applied, self.applied_term) = (entry.index, entry.term);
        Ok(Some(outcome))
    }

    /// The state, for values that a leader keeps in it but no snapshot contains.
    pub(super) fn state_mut(&mut self) -> &mut S {
        &mut self.state
    }

    /// The last command applied.
    pub(super) fn applied(&self) -> Index {
        self.applied
    }

    /// The output that stores a snapshot, if enough entries or bytes have followed the newest one. The log is deleted up to the
    /// last entry that all replicas `have`, and at least up to the snapshot before. A replica that lacks older entries gets the
    /// snapshot.
    pub(super) fn snapshot_due(
        &mut self,
        partition: PartitionId,
        entries: u64,
        have: impl FnOnce() -> Option<Index>,
    ) -> Option<Output> {
        let since_snapshot = self.applied.0.saturating_sub(self.snapshot.0);
        let due = since_snapshot >= entries || self.log_bytes >= SNAPSHOT_LOG_BYTES;
        if !due || self.snapshot_asked {
            return None;
        }
        (self.snapshot_asked, self.log_bytes) = (true, 0);
        let (data, index, term) = self.to_snapshot();
        let cut = have().unwrap_or(index).clamp(self.snapshot.min(index), index);
        Some(Output::Snapshot { partition, index, term, data, cut })
    }

    /// The output that replaces the log up to `last` with a snapshot at once, if that is possible now.
    pub(super) fn snapshot_up_to(
        &mut self,
        partition: PartitionId,
        replica: &Replica,
        last: Index,
    ) -> Option<Output> {
        if self.snapshot_asked || last <= self.snapshot || last > replica.applied() {
            return None;
        }
        // The entries after the last command have not changed the state.
        if last > self.applied {
            self.applied_term = replica.term_of(last)?;
            self.applied = last;
        }
        self.snapshot_due(partition, 0, || Some(last))
    }

    /// Called when a requested snapshot is durable, or failed for lack of space.
    pub(super) fn snapshot_done(&mut self, index: Index, done: bool) {
        self.snapshot_asked = false;
        if done {
            self.snapshot = index;
        }
    }

    /// The state as a snapshot for another replica, and the last command in it.
    pub(super) fn to_snapshot(&self) -> (Bytes, Index, Term) {
        (self.state.to_bytes(), self.applied, self.applied_term)
    }
}
