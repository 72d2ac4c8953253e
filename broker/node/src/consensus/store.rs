//! The log as Raft reads it, answered from memory.
//!
//! The store has the terms of all entries. It has the full entries above `applied`, which may still be truncated or have yet to
//! be applied. Batches among them may be left to the log. A leader also keeps some earlier entries for followers that are slightly
//! behind. The store never reads the disk. If a follower needs other entries, they are requested ([`Store::take_wanted`]) and
//! arrive later ([`Store::fetched`]).

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};

use caudal_broker_base::capacity::FreeExcess;
use caudal_broker_base::ids::{Index, Offset, PartitionId, ReplicaId, Term};
use caudal_broker_base::mark;
use caudal_broker_log::{BATCH_HEADER_BYTES, Entry, EntryEnd, Kind, LogStart, Voters};
use raft::eraftpb::{self, HardState};
use raft::{GetEntriesContext, RaftState, Storage, StorageError};

use super::context::{from_raft, stub, to_raft};
use super::entry_ends::EntryEnds;
use super::guard::Guard;
use super::recent::Recent;
use super::terms::Terms;
use super::wire::conf_state;

/// The state that a replica starts from.
#[derive(Debug, Clone)]
pub struct RaftStart {
    pub partition: PartitionId,
    pub replica: ReplicaId,
    /// The term, at least that of the last entry.
    pub term: Term,
    /// The vote in this term; 0 for none.
    pub vote: u64,
    pub commit: Index,
    /// Everything up to here is applied and in `voters`; not above `commit`.
    pub applied: Index,
    /// The voters at `applied`.
    pub voters: Voters,
    /// Where the log begins.
    pub start: LogStart,
    pub last_index: Index,
    /// The first index of each term.
    pub terms: Vec<(Index, Term)>,
    /// The offset and time after each entry, from `commit` to the last.
    pub entry_ends: Vec<EntryEnd>,
    /// The entries above `applied` that are not batches; committed no-ops may be missing.
    pub entries: Vec<Entry>,
    pub guard: Guard,
}

/// Raft's view of one partition's log.
pub(super) struct Store {
    hard_state: HardState,
    voters: Voters,
    terms: Terms,
    /// The entries above `applied`, except released batches, and batches and no-ops from before the start.
    tail: VecDeque<Entry>,
    /// The offsets and times after the uncommitted entries.
    entry_ends: EntryEnds,
    /// Applied entries for followers that are slightly behind.
    recent: Recent,
    /// Entries that were read from the disk for a follower; they are returned once and then dropped.
    fetched: Vec<Entry>,
    /// The chain values before them, until their messages are sent.
    read_chains: Vec<(Index, u32)>,
    /// Entries that Raft wants to send and that are not in memory. In a cell, because Raft asks through a shared reference.
    wanted: RefCell<Vec<PendingRead>>,
    /// The first index of each requested read.
    reading: RefCell<BTreeSet<Index>>,
}

/// Entries to read from the disk, with Raft's reason.
pub(super) struct PendingRead {
    pub(super) from: Index,
    /// The first entry after the range.
    pub(super) to: Index,
    pub(super) context: GetEntriesContext,
}

impl Store {
    pub(super) fn new(raft_start: RaftStart) -> Store {
        let hard_state = HardState {
            term: raft_start.term.0,
            vote: raft_start.vote,
            commit: raft_start.commit.0,
            ..Default::default()
        };
        let entry_ends = EntryEnds::new(raft_start.commit, &raft_start.entry_ends);
        Store {
            hard_state,
            voters: raft_start.voters,
            terms: Terms::new(
                raft_start.start.first_index,
                raft_start.start.prev_term,
                raft_start.last_index,
                raft_start.terms,
            ),
            tail: raft_start.entries.into(),
            entry_ends,
            recent: Recent::default(),
            fetched: Vec::new(),
            read_chains: Vec::new(),
            wanted: RefCell::new(Vec::new()),
            reading: RefCell::new(BTreeSet::new()),
        }
    }

    pub(super) fn last_index(&self) -> Index {
        self.terms.last()
    }

    pub(super) fn term_of(&self, index: Index) -> Option<Term> {
        self.terms.get(index)
    }

    /// The next record's offset, after everything in the log.
    pub(super) fn next_offset(&self) -> Offset {
        self.entry_ends.end().next_offset
    }

    pub(super) fn append_time(&self) -> i64 {
        self.entry_ends.end().append_time
    }

    pub(super) fn set_voters(&mut self, voters: Voters) {
        self.voters = voters;
    }

    /// The current configuration.
    pub(super) fn voters(&self) -> &Voters {
        &self.voters
    }

    /// Takes in the entries of a `Ready`, and truncates those that they replace. Returns them as the log writes them.
    pub(super) fn append(&mut self, raft: &[eraftpb::Entry]) -> Result<Vec<Entry>, String> {
        let mut entries = Vec::with_capacity(raft.len());
        for raft in raft {
            let index = Index(raft.index);
            if index <= self.terms.last() {
                self.truncate(index);
            }
            let before = self.entry_ends.end();
            let entry = from_raft(raft, before)
                .ok_or_else(|| format!("entry {index} carries a context that this version does not know"))?;
            // An imported batch keeps the gap before it.
            let left_out =
                matches!(entry.kind, Kind::Loss | Kind::Batch) && entry.base_offset > before.next_offset;
            if entry.base_offset != before.next_offset && !left_out {
                return Err(format!(
                    "entry {index} begins at offset {}, but the log continues at {}",
                    entry.base_offset, before.next_offset
                ));
            }
            if entry.kind == Kind::Batch && entry.payload.len() < BATCH_HEADER_BYTES {
                return Err(format!("entry {index} is a batch of {} bytes", entry.payload.len()));
            }
            self.terms.push(index, entry.term);
            self.entry_ends.push(before.then(&entry));
            self.tail.push_back(entry.clone());
            entries.push(entry);
        }
        Ok(entries)
    }

    /// Shortens an append to the entries that this replica would store exactly as its leader does.
    ///
    /// An entry without a context takes its date from the one before it, which is unknown if that header is damaged here. Raft
    /// sends the dropped entries again, and then reads them from the leader's store, which adds their contexts.
    pub(super) fn drop_underivable(&self, message: &mut eraftpb::Message) {
        let is_underivable = |entry: &eraftpb::Entry| {
            entry.context.is_empty() && self.entry_ends.may_be_guessed(Index(entry.index.saturating_sub(1)))
        };
        if let Some(kept) = message.entries.iter().position(is_underivable) {
            mark!("consensus: an entry after a damaged one is requested with its context");
            message.entries.truncate(kept);
        }
    }

    fn truncate(&mut self, from: Index) {
        while self.tail.back().is_some_and(|entry| entry.index >= from) {
            self.tail.pop_back();
        }
        self.terms.truncate(from);
        self.entry_ends.truncate(from);
    }

    pub(super) fn set_recent(&mut self, recent: Recent) {
        self.recent = recent;
    }

    /// Frees the batches up to `written`, which can be read from the log. Applying a batch does not need it.
    pub(super) fn release_batches(&mut self, written: Index) {
        self.tail.retain(|entry| entry.kind != Kind::Batch || entry.index > written);
    }

    /// The entries up to `to` are applied: returns those that are in memory. Followers may need those from `keep_from` on.
    pub(super) fn mark_applied(&mut self, to: Index, keep_from: Option<Index>) -> Vec<Entry> {
        let count = self.tail.partition_point(|entry| entry.index <= to);
        let applied: Vec<Entry> = self.tail.drain(..count).collect();
        self.tail.free_excess();
        if let Some(keep_from) = keep_from {
            for entry in &applied {
                self.recent.push(entry, self.entry_ends.chain(entry.index));
            }
            self.recent.drop_before(keep_from);
        } else {
            self.recent.clear();
        }
        self.entry_ends.mark_applied(to);
        applied
    }

    /// The offset after the entry at `index`, which must be committed and not before the last applied one.
    pub(super) fn offset_after(&self, index: Index) -> Offset {
        self.entry_ends.after(index).next_offset
    }

    /// The chain value of an entry, if it is in memory and the entry is in the log.
    pub(super) fn chain(&self, index: Index, term: Term) -> Option<u32> {
        if self.terms.get(index) != Some(term) {
            return None;
        }
        let read = || self.read_chains.iter().find(|(of, _)| *of == index).map(|(_, chain)| *chain);
        self.entry_ends.chain(index).or_else(|| self.recent.chain(index)).or_else(read)
    }

    /// Called when the messages that needed chain values from the disk were sent.
    pub(super) fn forget_chains(&mut self) {
        self.read_chains = Vec::new();
    }

    /// The log begins at `first` from now on.
    pub(super) fn compact(&mut self, first: Index) {
        self.terms.compact(first);
    }

    /// The first index of the log.
    pub(super) fn first_index(&self) -> Index {
        self.terms.first()
    }

    /// The reads that Raft has asked for.
    pub(super) fn take_wanted(&mut self) -> Vec<PendingRead> {
        self.wanted.take()
    }

    pub(super) fn has_wanted(&self) -> bool {
        !self.wanted.borrow().is_empty()
    }

    /// Takes in entries from the disk, from `from` on, with the chain value before them. Entries that were truncated meanwhile
    /// are dropped. Returns the size of the others in a message.
    pub(super) fn fetched(&mut self, from: Index, prev: Option<u32>, entries: Vec<Entry>) -> u64 {
        self.reading.borrow_mut().remove(&from);
        self.fetched = entries;
        self.fetched.retain(|entry| self.terms.get(entry.index) == Some(entry.term));
        if let Some(prev) = prev
            && self.fetched.first().is_some_and(|first| first.index == from)
        {
            self.read_chains.push((from.prev(), prev));
        }
        self.fetched.iter().map(|entry| sent_bytes(&to_raft(entry))).sum()
    }

    /// Whether the log has an entry that must be read from the disk before it can be sent.
    pub(super) fn is_only_on_disk(&self, index: Index) -> bool {
        index <= self.last_index() && self.find_to_send(index.0).is_none()
    }

    pub(super) fn forget_fetched(&mut self) {
        self.fetched = Vec::new();
    }

    #[cfg(test)]
    pub(super) fn capacity(&self) -> usize {
        self.tail.capacity()
    }

    fn find(&self, index: u64) -> Option<&Entry> {
        let at = self.tail.partition_point(|entry| entry.index.0 < index);
        self.tail.get(at).filter(|entry| entry.index.0 == index)
    }

    fn find_fetched(&self, index: u64) -> Option<&Entry> {
        let at = self.fetched.partition_point(|entry| entry.index.0 < index);
        self.fetched.get(at).filter(|entry| entry.index.0 == index)
    }

    fn find_to_send(&self, index: u64) -> Option<&Entry> {
        self.find(index).or_else(|| self.recent.get(Index(index))).or_else(|| self.find_fetched(index))
    }
}

/// What an entry counts in a message, about.
fn sent_bytes(entry: &eraftpb::Entry) -> u64 {
    (entry.data.len() + entry.context.len() + 24) as u64
}

impl Storage for Store {
    fn initial_state(&self) -> raft::Result<RaftState> {
        Ok(RaftState::new(self.hard_state.clone(), conf_state(&self.voters)))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        context: GetEntriesContext,
    ) -> raft::Result<Vec<eraftpb::Entry>> {
        if low < self.terms.first().0 {
            return Err(StorageError::Compacted.into());
        }
        if high > self.terms.last().0 + 1 {
            return Err(StorageError::Unavailable.into());
        }
        let max_size = max_size.into().unwrap_or(u64::MAX);
        let (mut entries, mut size) = (Vec::new(), 0u64);
        for index in low..high {
            let entry = if context.can_async() {
                match self.find_to_send(index) {
                    Some(entry) => to_raft(entry),
                    None if entries.is_empty() => {
                        // Raft asks again with every sign of life of the follower.
                        if self.reading.borrow_mut().insert(Index(low)) {
                            let (from, to) = (Index(low), Index(high));
                            self.wanted.borrow_mut().push(PendingRead { from, to, context });
                        }
                        return Err(StorageError::LogTemporarilyUnavailable.into());
                    }
                    None => break,
                }
            } else {
                match self.find(index) {
                    Some(entry) => stub(entry),
                    None => eraftpb::Entry { index, term: self.term(index)?, ..Default::default() },
                }
            };
            size += sent_bytes(&entry);
            if size > max_size && !entries.is_empty() {
                break;
            }
            entries.push(entry);
        }
        Ok(entries)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        match self.terms.get(Index(index)) {
            Some(term) => Ok(term.0),
            None if index < self.terms.first().0 => Err(StorageError::Compacted.into()),
            None => Err(StorageError::Unavailable.into()),
        }
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.terms.first().0)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.terms.last().0)
    }

    /// The place before the log's first entry, with the voters in force: what has been applied since then and is no
    /// part of the log any more travels beside, and entries that a replica has applied with it are not applied again.
    fn snapshot(&self, _request_index: u64, _to: u64) -> raft::Result<eraftpb::Snapshot> {
        let before = self.terms.first().prev();
        let term = self.terms.get(before).ok_or(StorageError::SnapshotTemporarilyUnavailable)?;
        let mut snapshot = eraftpb::Snapshot::default();
        let metadata = snapshot.mut_metadata();
        (metadata.index, metadata.term) = (before.0, term.0);
        metadata.set_conf_state(conf_state(&self.voters));
        Ok(snapshot)
    }
}
