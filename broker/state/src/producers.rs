//! The idempotent producers of a partition: their next sequence numbers, and their last batches.
//!
//! The table has two parts. The *committed* part is computed from the producers' batches in log order, up to the commit index.
//! The *overlay* has the later batches, by Raft index: a leader must know the sequences of uncommitted entries too, and a
//! truncation removes them. A batch is checked against both. `producers/expiry.rs` decides when producers are forgotten.
//!
//! Sequence numbers run from 0 to `i32::MAX`, and then start again at 0.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use caudal_broker_base::ids::{Index, Offset, Term};
use caudal_broker_base::refusal::Refusal;
pub use caudal_broker_log::ProducerFrame;

use crate::limits::{PRODUCER_BATCHES_REMEMBERED, PRODUCERS_KEPT, PRODUCERS_PER_PARTITION_MAX};

mod expiry;
mod sequence;
mod snapshot;
#[cfg(test)]
mod tests;

pub use snapshot::ProducersError;

/// The producer table of one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Producers {
    /// The committed part.
    known: BTreeMap<i64, ProducerBatches>,
    /// The producers of `known` without an open transaction by their last batch, the oldest first.
    by_age: BTreeMap<Index, i64>,
    /// Those of them whose last batch ends their first transaction.
    single_use: BTreeSet<Index>,
    /// The open transactions of `known`: their first offsets and their producers.
    open: BTreeSet<(Offset, i64)>,
    /// The offsets of the overlay's transactional batches.
    pending_transactional: BTreeSet<Offset>,
    /// The last index in the committed part.
    folded: Index,
    /// Batches from a snapshot that the log has not reached. They know what their producers did before the log begins.
    ahead: BTreeMap<Index, ProducerFrame>,
    /// The overlay.
    pending: BTreeMap<Index, ProducerFrame>,
    /// The indexes of the overlay by producer, rising.
    pending_of: BTreeMap<i64, Vec<Index>>,
    /// How many producers `known` may have.
    limit: usize,
    /// How many are kept however old they are.
    kept: usize,
    /// Whether new producers have to wait, because the broker has too many.
    is_full: bool,
}

/// A producer in the committed part.
#[derive(Debug, Clone, PartialEq, Eq)]
struct ProducerBatches {
    /// Its last batches, the oldest first, at least one. They have one epoch, and consecutive sequence numbers.
    batches: Vec<ProducerFrame>,
}

/// The result of checking a batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// It is the next one.
    Accept,
    /// It is a duplicate of a committed batch: repeat the first receipt.
    DuplicateCommitted {
        /// The offset of its first record.
        base_offset: Offset,
        /// Its index in the Raft log.
        index: Index,
        /// The term in which it was appended.
        term: Term,
        /// Its append time.
        append_time: i64,
    },
    /// It is a duplicate of an uncommitted batch: answer when that one is committed.
    DuplicatePending(ProducerFrame),
    /// It is refused.
    Refuse(Refusal),
}

impl Default for Producers {
    fn default() -> Producers {
        Producers::with_limit(PRODUCERS_PER_PARTITION_MAX)
    }
}

impl Producers {
    /// An empty table for at most `limit` producers, but at least one.
    pub fn with_limit(limit: usize) -> Producers {
        Producers {
            known: BTreeMap::new(),
            by_age: BTreeMap::new(),
            single_use: BTreeSet::new(),
            open: BTreeSet::new(),
            pending_transactional: BTreeSet::new(),
            folded: Index(0),
            ahead: BTreeMap::new(),
            pending: BTreeMap::new(),
            pending_of: BTreeMap::new(),
            limit: limit.max(1),
            kept: PRODUCERS_KEPT,
            is_full: false,
        }
    }

    /// The number of producers in the committed part.
    pub fn len(&self) -> usize {
        self.known.len()
    }

    /// Whether the committed part is empty.
    pub fn is_empty(&self) -> bool {
        self.known.is_empty()
    }

    /// Checks a batch of `count` records from producer `id` in `epoch`; the first record has `first_sequence`. Changes nothing:
    /// an accepted batch is added by [`Producers::append`].
    pub fn check(&self, id: i64, epoch: i16, first_sequence: i32, count: u32) -> Verdict {
        let Some(last) = self.last_of(id) else {
            return match first_sequence {
                0 if self.is_full => Verdict::Refuse(Refusal::Throttled {
                    limit: "the broker's budget for producer ids (max_producer_ids)",
                }),
                0 => Verdict::Accept,
                _ => Verdict::Refuse(Refusal::ProducerUnknown { producer_id: id }),
            };
        };
        if epoch < last.epoch {
            let current_epoch = last.epoch;
            return Verdict::Refuse(Refusal::ProducerFenced { producer_id: id, epoch, current_epoch });
        }
        let expected = if epoch > last.epoch { 0 } else { sequence::after(last.first_sequence, last.count) };
        if first_sequence == expected {
            return Verdict::Accept;
        }
        let out_of_order = Verdict::Refuse(Refusal::OutOfOrderSequence {
            producer_id: id,
            sequence: first_sequence,
            expected,
        });
        if epoch > last.epoch {
            return out_of_order;
        }
        let same = |frame: &&ProducerFrame| frame.first_sequence == first_sequence && frame.count == count;
        if let Some(frame) = self.pending_in(id, epoch).rev().find(same) {
            return Verdict::DuplicatePending(*frame);
        }
        if let Some(frame) = self.committed_in(id, epoch).iter().rev().find(same) {
            return Verdict::DuplicateCommitted {
                base_offset: frame.base_offset,
                index: frame.index,
                term: frame.term,
                append_time: frame.append_time,
            };
        }
        let oldest = self.committed_in(id, epoch).first().or_else(|| self.pending_in(id, epoch).next());
        let end = sequence::after(first_sequence, count);
        let before_all = oldest.is_some_and(|oldest| {
            sequence::is_before(first_sequence, oldest.first_sequence)
                && (end == oldest.first_sequence || sequence::is_before(end, oldest.first_sequence))
        });
        match before_all {
            true => Verdict::Refuse(Refusal::DuplicateSequence { producer_id: id, sequence: first_sequence }),
            false => out_of_order,
        }
    }

    /// Adds a batch that was appended to the log. Removes those in the overlay from its index on.
    pub fn append(&mut self, frame: ProducerFrame) {
        self.truncate(frame.index);
        // A replica that began with a snapshot may know batches that its log has not reached.
        if frame.index <= self.folded {
            return;
        }
        let known = self.ahead.get(&frame.index).filter(|known| known.term == frame.term);
        let frame = known.map_or(frame, |known| *known).following(self.last_of(frame.producer_id));
        self.pending_transactional.extend(frame.open.map(|_| frame.base_offset));
        self.pending.insert(frame.index, frame);
        self.pending_of.entry(frame.producer_id).or_default().push(frame.index);
    }

    /// Notes a batch from a snapshot that the log has not reached yet.
    pub fn expect(&mut self, frame: ProducerFrame) {
        self.ahead.insert(frame.index, frame);
    }

    /// Moves the entries up to `upto` to the committed part.
    pub fn commit(&mut self, upto: Index) {
        while let Some(first) = self.pending.first_entry().filter(|first| *first.key() <= upto) {
            let frame = first.remove();
            self.ahead.remove(&frame.index);
            self.pending_transactional.remove(&frame.base_offset);
            self.drop_pending_of(frame.producer_id, |indexes| {
                indexes.remove(0);
            });
            self.fold(frame);
        }
    }

    /// Removes the entries from `from` on.
    pub fn truncate(&mut self, from: Index) {
        while let Some(last) = self.pending.last_entry().filter(|last| *last.key() >= from) {
            let frame = last.remove();
            self.pending_transactional.remove(&frame.base_offset);
            self.drop_pending_of(frame.producer_id, |indexes| {
                indexes.pop();
            });
        }
    }

    /// Adds a committed batch to the committed part, in log order; batches that it has already are ignored. The last
    /// [`PRODUCER_BATCHES_REMEMBERED`] batches of each producer give the same table as the whole log. There is one exception:
    /// more batches may be remembered of a producer that was forgotten above the limit while its next batch was on its way.
    pub fn fold(&mut self, frame: ProducerFrame) {
        if frame.index <= self.folded {
            return;
        }
        self.folded = frame.index;
        self.expire(frame.append_time);
        let (id, mut frame) = (frame.producer_id, frame);
        match self.known.get_mut(&id) {
            Some(known) => {
                let last = *known.last();
                self.by_age.remove(&last.index);
                self.single_use.remove(&last.index);
                if let Some(open) = last.open {
                    self.open.remove(&(open.first_offset, id));
                }
                frame = frame.following(Some(&last));
                known.push(frame);
            }
            None => {
                self.known.insert(id, ProducerBatches { batches: vec![frame] });
            }
        }
        self.note_last(&frame);
        while self.known.len() > self.limit && !self.by_age.is_empty() {
            self.forget_surplus();
        }
    }

    fn note_last(&mut self, frame: &ProducerFrame) {
        match frame.open {
            Some(open) => drop(self.open.insert((open.first_offset, frame.producer_id))),
            None => drop(self.by_age.insert(frame.index, frame.producer_id)),
        }
        self.single_use.extend(frame.ends_first_transaction().then_some(frame.index));
    }

    /// The epoch of a producer's transaction, if it is open at the end of the log.
    pub fn open_epoch(&self, id: i64) -> Option<i16> {
        self.last_of(id).filter(|last| last.open.is_some()).map(|last| last.epoch)
    }

    /// The number in a producer's last marker in the log.
    pub fn last_marker(&self, id: i64) -> Option<i32> {
        self.last_of(id)?.marker
    }

    /// The transactions that are open in the committed part, the oldest first: their first offsets and their producers.
    pub fn open_transactions(&self) -> impl ExactSizeIterator<Item = (Offset, i64)> {
        self.open.iter().copied()
    }

    /// The first offset of the oldest transaction whose marker is not committed. Uncommitted batches count, because a topic with
    /// paced syncs shows them.
    pub fn first_unstable(&self) -> Option<Offset> {
        self.open.first().map(|(offset, _)| *offset).or(self.pending_transactional.first().copied())
    }

    /// When the oldest transaction that is open in the committed part began, in ms.
    pub fn oldest_open_ms(&self) -> Option<i64> {
        Some(self.known.get(&self.open.first()?.1)?.last().open?.append_time)
    }

    /// The producer of that transaction.
    pub fn oldest_open_producer(&self) -> Option<i64> {
        Some(self.open.first()?.1)
    }

    /// The last batch of each producer in the committed part.
    pub fn last_batches(&self) -> impl Iterator<Item = ProducerFrame> {
        self.known.values().map(|known| *known.last())
    }

    /// The batches of the committed part, in log order: adding them again gives the same table.
    pub fn frames(&self) -> Vec<ProducerFrame> {
        let mut frames: Vec<ProducerFrame> =
            self.known.values().flat_map(|known| known.batches.iter().copied()).collect();
        frames.sort_unstable_by_key(|frame| frame.index);
        frames
    }

    /// The committed part as bytes: equal on every replica with the same log.
    pub fn snapshot(&self) -> Bytes {
        snapshot::write(self)
    }

    /// The table from the bytes of [`Producers::snapshot`], without an overlay and with the default limit. Errors: see
    /// [`ProducersError`].
    pub fn restore(bytes: &[u8]) -> Result<Producers, ProducersError> {
        snapshot::read(bytes)
    }

    /// The last batch of a producer in the log.
    pub fn last_of(&self, id: i64) -> Option<&ProducerFrame> {
        let pending = self.pending_of.get(&id).and_then(|indexes| self.pending.get(indexes.last()?));
        pending.or_else(|| self.known.get(&id).map(ProducerBatches::last))
    }

    fn pending_in(&self, id: i64, epoch: i16) -> impl DoubleEndedIterator<Item = &ProducerFrame> {
        let indexes = self.pending_of.get(&id).map_or(&[][..], Vec::as_slice);
        indexes.iter().filter_map(|index| self.pending.get(index)).filter(move |frame| frame.epoch == epoch)
    }

    fn committed_in(&self, id: i64, epoch: i16) -> &[ProducerFrame] {
        match self.known.get(&id) {
            Some(known) if known.last().epoch == epoch => &known.batches,
            _ => &[],
        }
    }

    fn drop_pending_of(&mut self, id: i64, drop: impl FnOnce(&mut Vec<Index>)) {
        if let Some(indexes) = self.pending_of.get_mut(&id) {
            drop(indexes);
            if indexes.is_empty() {
                self.pending_of.remove(&id);
            }
        }
    }
}

impl ProducerBatches {
    fn last(&self) -> &ProducerFrame {
        self.batches.last().expect("invariant: a known producer has a batch")
    }

    /// Adds the next batch. If it does not continue the last one (a new epoch, or a producer that was forgotten and returned),
    /// the list begins anew. So the table does not depend on how much of the log was read.
    fn push(&mut self, frame: ProducerFrame) {
        let last = self.last();
        if frame.epoch != last.epoch
            || frame.first_sequence != sequence::after(last.first_sequence, last.count)
        {
            self.batches.clear();
        }
        if self.batches.len() == PRODUCER_BATCHES_REMEMBERED {
            self.batches.remove(0);
        }
        self.batches.push(frame);
        if frame.ends_first_transaction() {
            self.batches.shrink_to_fit();
        }
    }
}
