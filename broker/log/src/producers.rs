//! The batches of producers in a log, collected from the batch headers in log order.
//!
//! The log keeps the last batches of each producer. The state machine needs them to recognize a retry after a restart, without
//! reading the whole log. Nothing is checked here; `state` puts these batches into its own table.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use caudal_broker_base::ids::{Index, Offset, Term};
use caudal_proto::batch::Marker;

use super::frame::BATCH_HEADER_BYTES;
use super::{Entry, FrameHeader, Kind};
use crate::limits::{
    PRODUCER_BATCHES_REMEMBERED, PRODUCER_EXPIRY_MS, PRODUCERS_KEPT, PRODUCERS_PER_PARTITION_MAX,
};

/// A batch or a marker of an idempotent producer, and the state of its transactions afterwards.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerFrame {
    /// The producer's id, 0 or above.
    pub producer_id: i64,
    /// Its epoch.
    pub epoch: i16,
    /// The sequence of the batch's first record.
    pub first_sequence: i32,
    /// How many sequence numbers the batch takes; none for a marker.
    pub count: u32,
    /// The offset of its first record.
    pub base_offset: Offset,
    /// Its place in the Raft log.
    pub index: Index,
    /// Its term.
    pub term: Term,
    /// When the leader appended it, in ms.
    pub append_time: i64,
    pub open: Option<OpenTransaction>,
    /// The number in the producer's last marker.
    pub marker: Option<i32>,
}

/// Where and when a transaction began in a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct OpenTransaction {
    pub first_offset: Offset,
    pub append_time: i64,
}

impl ProducerFrame {
    /// Reads the producer fields of a batch; `None` for other entries and for batches without a producer id.
    pub fn of(frame: &FrameHeader, payload: &[u8]) -> Option<ProducerFrame> {
        let place = (frame.index, frame.term, frame.base_offset, frame.append_time);
        ProducerFrame::read(payload, frame.count, place).filter(|_| frame.kind == Kind::Batch)
    }

    /// The same for an entry.
    pub fn of_entry(entry: &Entry) -> Option<ProducerFrame> {
        let place = (entry.index, entry.term, entry.base_offset, entry.append_time);
        ProducerFrame::read(&entry.payload, entry.count, place).filter(|_| entry.kind == Kind::Batch)
    }

    fn read(
        batch: &[u8],
        count: u32,
        (index, term, base_offset, append_time): (Index, Term, Offset, i64),
    ) -> Option<ProducerFrame> {
        let header = batch.get(..BATCH_HEADER_BYTES)?;
        let producer_id = Some(i64::from_be_bytes(header[43..51].try_into().ok()?)).filter(|id| *id >= 0)?;
        let is_transactional = header[22] & 0x10 != 0;
        let marker = is_transactional.then(|| Marker::parse(batch)).flatten().map(|marker| marker.number);
        let first_sequence = i32::from_be_bytes(header[53..57].try_into().ok()?);
        Some(ProducerFrame {
            producer_id,
            epoch: i16::from_be_bytes(header[51..53].try_into().ok()?),
            first_sequence: if marker.is_some() { 0 } else { first_sequence },
            count: if marker.is_some() { 0 } else { count },
            base_offset,
            index,
            term,
            append_time,
            open: (is_transactional && marker.is_none())
                .then_some(OpenTransaction { first_offset: base_offset, append_time }),
            marker,
        })
    }

    pub fn is_marker(&self) -> bool {
        self.count == 0 && self.marker.is_some()
    }

    /// Whether it ends the first transaction of its transactional id. Flink uses each id only once.
    pub fn ends_first_transaction(&self) -> bool {
        self.is_marker() && self.marker == Some(1)
    }

    /// The frame with what it inherits from the one before of its producer. A marker passes on the next sequence number if the
    /// epoch stays.
    pub fn following(self, before: Option<&ProducerFrame>) -> ProducerFrame {
        let Some(before) = before else { return self };
        let first_sequence = match self.is_marker() && self.epoch == before.epoch {
            true => before.first_sequence.wrapping_add(before.count.cast_signed()) & i32::MAX,
            false => self.first_sequence,
        };
        let open = self.open.map(|own| before.open.map_or(own, |earlier| earlier.min(own)));
        ProducerFrame { first_sequence, open, marker: self.marker.or(before.marker), ..self }
    }
}

/// The last batches of each producer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct ProducerFold {
    /// A log keeps a copy from the beginning of its active segment, which shares the batches of idle producers.
    producers: BTreeMap<i64, Arc<VecDeque<ProducerFrame>>>,
}

impl ProducerFold {
    /// `batches` are in log order.
    pub(super) fn of(batches: &[ProducerFrame]) -> ProducerFold {
        let mut fold = ProducerFold::default();
        batches.iter().for_each(|batch| fold.push(*batch));
        fold
    }

    /// Adds the next batch of the log.
    pub(super) fn push(&mut self, batch: ProducerFrame) {
        let batches = Arc::make_mut(self.producers.entry(batch.producer_id).or_default());
        // A log that starts again elsewhere may already know its first batches.
        if batches.back().is_some_and(|last| last.index >= batch.index) {
            return;
        }
        let batch = batch.following(batches.back());
        // Twice as many as are needed: the newest may still be truncated, and then those before them count.
        if batches.len() == 2 * PRODUCER_BATCHES_REMEMBERED {
            batches.pop_front();
        }
        batches.reserve_exact(1);
        batches.push_back(batch);
        // A quarter above the limit, so that the cost of forgetting is spread over many batches.
        if self.producers.len() > PRODUCERS_PER_PARTITION_MAX + PRODUCERS_PER_PARTITION_MAX / 4 {
            self.forget(batch.append_time);
        }
    }

    /// Forgets producers that have expired at `now`, an append time. If there are too many, it also forgets those that have not
    /// written for the longest time. The newest producers stay, however old they are, and so do those with an
    /// open transaction.
    pub(super) fn forget(&mut self, now_ms: i64) {
        self.forget_single_use();
        let newest = self.producers.iter().filter_map(|(id, batches)| Some((batches.back()?, *id)));
        let newest = newest.filter(|(batch, _)| batch.open.is_none());
        let mut last: Vec<(Index, i64, i64)> =
            newest.map(|(batch, id)| (batch.index, batch.append_time, id)).collect();
        last.sort_unstable();
        // The producer that wrote last is not one of the others that have written since.
        let may_go = last.len().saturating_sub(PRODUCERS_KEPT + 1);
        let is_old =
            |(_, time_ms, _): &&(Index, i64, i64)| time_ms.saturating_add(PRODUCER_EXPIRY_MS) < now_ms;
        let old = last[..may_go].iter().take_while(is_old).count();
        let surplus = last.len().saturating_sub(PRODUCERS_PER_PARTITION_MAX);
        for (_, _, id) in &last[..old.max(surplus)] {
            self.producers.remove(id);
        }
    }

    /// Above the limit, producers of a single transaction go first, until they take only half of it.
    fn forget_single_use(&mut self) {
        let Some(surplus) = self.producers.len().checked_sub(PRODUCERS_PER_PARTITION_MAX) else { return };
        let last = self.producers.values().filter_map(|batches| batches.back());
        let mut ended: Vec<(Index, i64)> = last
            .filter(|last| last.ends_first_transaction())
            .map(|last| (last.index, last.producer_id))
            .collect();
        ended.sort_unstable();
        ended.truncate(surplus.min(ended.len().saturating_sub(PRODUCERS_PER_PARTITION_MAX / 2)));
        self.remove(&ended);
    }

    /// Forgets these producers, if their last batches have these indexes.
    pub(super) fn remove(&mut self, expired: &[(Index, i64)]) {
        for (index, id) in expired {
            if self
                .producers
                .get(id)
                .and_then(|batches| batches.back())
                .is_some_and(|last| last.index == *index)
            {
                self.producers.remove(id);
            }
        }
    }

    /// The last batches of each producer that it may still retry, in log order.
    pub(super) fn retriable_batches(&self) -> Vec<ProducerFrame> {
        let mut retriable: Vec<ProducerFrame> = Vec::new();
        for batches in self.producers.values() {
            retriable.extend(batches.iter().rev().take(PRODUCER_BATCHES_REMEMBERED));
        }
        retriable.sort_unstable_by_key(|batch| batch.index);
        retriable
    }

    /// A copy without the batches after an index. It may lack older batches that were already forgotten.
    pub(super) fn until(&self, last: Index) -> ProducerFold {
        let mut before = ProducerFold::default();
        self.batches().into_iter().filter(|batch| batch.index <= last).for_each(|batch| before.push(batch));
        before
    }

    /// A copy without the batches from an index on. `None` if a producer would be left with fewer batches than it needs, because
    /// the removed ones have displaced them.
    pub(super) fn rewound(&self, from: Index) -> Option<ProducerFold> {
        let mut producers = BTreeMap::new();
        for (id, batches) in &self.producers {
            let kept = batches.partition_point(|batch| batch.index < from);
            if kept == batches.len() {
                producers.insert(*id, Arc::clone(batches));
                continue;
            }
            // No batch before the first of an epoch can be retried. Without that one, the earlier epoch would matter again.
            let oldest = batches.front()?;
            let begins_epoch = oldest.first_sequence == 0 && !oldest.is_marker();
            let is_new = begins_epoch && oldest.epoch == 0 && oldest.marker.is_none();
            if kept >= PRODUCER_BATCHES_REMEMBERED || begins_epoch && kept > 0 {
                producers.insert(*id, Arc::new(batches.range(..kept).copied().collect()));
            } else if !is_new {
                return None;
            }
        }
        Some(ProducerFold { producers })
    }

    /// Whether there is none.
    pub(super) fn is_empty(&self) -> bool {
        self.producers.is_empty()
    }

    /// All batches, in log order.
    pub(super) fn batches(&self) -> Vec<ProducerFrame> {
        let mut batches: Vec<_> =
            self.producers.values().flat_map(|batches| batches.iter()).copied().collect();
        batches.sort_unstable_by_key(|batch| batch.index);
        batches
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(producer_id: i64, index: u64, append_time: i64) -> ProducerFrame {
        ProducerFrame {
            producer_id,
            epoch: 0,
            first_sequence: index as i32,
            count: 1,
            base_offset: Offset(index as i64),
            index: Index(index),
            term: Term(1),
            append_time,
            open: None,
            marker: None,
        }
    }

    #[test]
    fn keeps_the_last_batches_of_each_producer_in_log_order() {
        let mut fold = ProducerFold::default();
        for index in 0..24 {
            fold.push(batch(index as i64 % 2, index, 0));
        }
        let indexes: Vec<u64> = fold.batches().iter().map(|batch| batch.index.0).collect();
        assert_eq!(indexes, (4..24).collect::<Vec<_>>());
    }

    #[test]
    fn producers_of_a_single_transaction_do_not_evict_others() {
        let mut fold = ProducerFold::default();
        fold.push(batch(0, 0, 0));
        for index in 1..=PRODUCERS_PER_PARTITION_MAX as u64 {
            fold.push(ProducerFrame { count: 0, marker: Some(1), ..batch(index as i64, index, 0) });
        }
        fold.forget(0);
        fold.remove(&[(Index(2), 2), (Index(1), 3)]);
        assert_eq!(fold.producers.keys().take(2).collect::<Vec<_>>(), [&0, &3]);
    }

    #[test]
    fn forgets_by_append_time_and_never_by_a_clock() {
        let mut fold = ProducerFold::default();
        let kept = PRODUCERS_KEPT as u64 + 1;
        (0..kept + 2).for_each(|index| fold.push(batch(index as i64, index, index as i64 * 10)));
        fold.forget(PRODUCER_EXPIRY_MS + 1);
        assert_eq!(fold.batches()[0], batch(1, 1, 10), "the first one is too old");
        fold.forget(100 * PRODUCER_EXPIRY_MS);
        assert_eq!(fold.batches().len() as u64, kept, "the newest stay");
    }

    #[test]
    fn above_the_limit_the_one_that_wrote_longest_ago_is_forgotten() {
        let mut fold = ProducerFold::default();
        let all = PRODUCERS_PER_PARTITION_MAX as u64 + PRODUCERS_PER_PARTITION_MAX as u64 / 4 + 1;
        for index in 0..all {
            fold.push(batch(all as i64 - index as i64, index, 0));
        }
        let batches = fold.batches();
        assert_eq!(batches.len(), PRODUCERS_PER_PARTITION_MAX);
        assert_eq!(batches[0].index, Index(all - PRODUCERS_PER_PARTITION_MAX as u64));
    }
}
