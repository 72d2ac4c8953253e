//! Follows each transactional producer through its batches and markers, and decides the transactions that a loss has touched.
//!
//! A transaction survives if two things are proven. None of its batches is lost: its sequence numbers continue, or the remains of the
//! lost entries belong to others. And no marker of its producer is lost within it: the remains were none, or the numbers of the
//! markers continue.

use std::collections::{BTreeMap, BTreeSet};

use caudal_broker_base::ids::Offset;
use caudal_proto::batch::{Header, Marker};

use crate::remains::{ProducerTag, Remains};
use crate::{Decision, OffsetRange, ProducerFrame};

/// A marker.
#[derive(Clone, Copy)]
pub(super) struct Ending {
    pub(super) offset: Offset,
    pub(super) commit: bool,
    /// `None` if only an index lists the marker.
    pub(super) number: Option<i32>,
}

#[derive(Default)]
pub(super) struct Tracker {
    producers: BTreeMap<i64, Producer>,
    /// The producers that are known to have written around the losses.
    tags: BTreeSet<ProducerTag>,
    losses: Vec<Loss>,
    decisions: Vec<Decision>,
}

struct Loss {
    offsets: OffsetRange,
    remains: Remains,
    /// Whether it is about to be accepted.
    is_wanted: bool,
}

#[derive(Default)]
struct Producer {
    /// How many losses precede its last entry.
    losses_before: usize,
    /// The epoch of its last batch, and the sequence number after it.
    next: Option<(i16, i32)>,
    /// The number in its last marker.
    number: Option<i32>,
    open: Option<Transaction>,
}

#[derive(Clone, Copy)]
struct Transaction {
    first: Offset,
    epoch: i16,
    doubts: Doubts,
}

/// What some losses may have taken from a producer.
#[derive(Clone, Copy, Default)]
struct Doubts {
    /// Whether any of them is about to be accepted.
    is_wanted: bool,
    batch: bool,
    marker: bool,
}

impl Ending {
    pub(super) fn of(offset: Offset, marker: Marker) -> Ending {
        Ending { offset, commit: marker.commit, number: Some(marker.number) }
    }
}

impl Doubts {
    fn add(&mut self, other: Doubts) {
        self.is_wanted |= other.is_wanted;
        self.batch |= other.batch;
        self.marker |= other.marker;
    }
}

impl Transaction {
    fn decide(&self, producer_id: i64, last: Offset, is_open: bool, is_hidden: bool) -> Option<Decision> {
        let decision =
            Decision { first: self.first, last, producer_id, epoch: self.epoch, is_open, is_hidden };
        self.doubts.is_wanted.then_some(decision)
    }
}

impl Tracker {
    /// Adds a batch or marker from before the search. `has_loss` says that its transaction spans an earlier loss.
    pub(super) fn resume(&mut self, frame: &ProducerFrame, has_loss: bool) {
        let doubts = Doubts { is_wanted: false, batch: has_loss, marker: has_loss };
        let open =
            frame.open.map(|open| Transaction { first: open.first_offset, epoch: frame.epoch, doubts });
        let next = Some((frame.epoch, sequence_after(frame.first_sequence, frame.count.cast_signed())));
        self.note_producer(frame.producer_id);
        self.producers
            .insert(frame.producer_id, Producer { losses_before: 0, next, number: frame.marker, open });
    }

    pub(super) fn note_producer(&mut self, id: i64) {
        self.tags.insert(ProducerTag::of(id));
    }

    pub(super) fn lose(&mut self, offsets: OffsetRange, remains: Remains, is_wanted: bool) {
        self.losses.push(Loss { offsets, remains, is_wanted });
    }

    pub(super) fn append(&mut self, batch: &Header) {
        let id = batch.producer_id;
        let epoch = batch.producer_epoch;
        let mut doubts = self.pass_losses(id);
        let producer = self.producers.entry(id).or_default();

        let expected = producer.next.filter(|(last, _)| *last == epoch).map_or(0, |(_, next)| next);
        doubts.batch &= batch.base_sequence != expected;
        producer.next = Some((epoch, sequence_after(batch.base_sequence, batch.count)));

        // A new epoch begins a new transaction, so the marker of the previous one is lost.
        if let Some(mut ended) = producer.open.take_if(|open| open.epoch != epoch) {
            ended.doubts.add(doubts);
            self.decisions.extend(ended.decide(id, Offset(batch.base_offset - 1), false, true));
        }
        match &mut producer.open {
            Some(open) => open.doubts.add(doubts),
            None => {
                // The losses before its first batch matter only if they may have had an earlier one.
                let doubts = Doubts { is_wanted: doubts.is_wanted && doubts.batch, marker: false, ..doubts };
                producer.open = Some(Transaction { first: Offset(batch.base_offset), epoch, doubts });
            }
        }
    }

    pub(super) fn end(&mut self, id: i64, ending: Ending) {
        let doubts = self.pass_losses(id);
        let producer = self.producers.entry(id).or_default();
        let previous = std::mem::replace(&mut producer.number, ending.number);
        let Some(mut ended) = producer.open.take() else { return };
        ended.doubts.add(doubts);

        // The first transaction of a producer has the number 1.
        let is_next_marker = ending.number == Some(previous.unwrap_or(0).wrapping_add(1));
        let is_outcome_known = !ended.doubts.marker || is_next_marker;
        let is_hidden = !is_outcome_known || (ending.commit && ended.doubts.batch);
        self.decisions.extend(ended.decide(id, ending.offset, false, is_hidden));
    }

    pub(super) fn open_producers(&self) -> Vec<i64> {
        self.producers.iter().filter(|(_, producer)| producer.open.is_some()).map(|(id, _)| *id).collect()
    }

    /// `last` is the last offset that was searched.
    pub(super) fn finish(mut self, last: Offset) -> Vec<Decision> {
        for id in self.open_producers() {
            let doubts = self.pass_losses(id);
            let Some(mut open) = self.producers.get(&id).and_then(|producer| producer.open) else { continue };
            open.doubts.add(doubts);
            self.decisions.extend(open.decide(id, last, true, open.doubts.batch || open.doubts.marker));
        }
        self.decisions
    }

    /// The doubts from the losses since a producer's last entry. One that was its marker ends its transaction here.
    fn pass_losses(&mut self, id: i64) -> Doubts {
        let own = ProducerTag::of(id);
        self.tags.insert(own);
        let passed = self.producers.get(&id).map_or(0, |producer| producer.losses_before);
        let mut doubts = Doubts::default();
        for loss in &self.losses[passed..] {
            let (batch, marker) = match loss.remains {
                Remains::Unknown => (true, true),
                Remains::Plain => (false, false),
                // A tag that names no known producer may be a damaged one.
                Remains::Records(tag) => {
                    (tag.is_none_or(|tag| tag == own || !self.tags.contains(&tag)), false)
                }
                Remains::Marker(_) => (false, true),
            };
            doubts.add(Doubts { is_wanted: loss.is_wanted, batch, marker });

            if loss.remains == Remains::Marker(own)
                && let Some(mut ended) = self.producers.get_mut(&id).and_then(|producer| producer.open.take())
            {
                ended.doubts.add(doubts);
                self.decisions.extend(ended.decide(id, loss.offsets.last, false, true));
            }
        }
        self.producers.entry(id).or_default().losses_before = self.losses.len();
        doubts
    }
}

fn sequence_after(first: i32, count: i32) -> i32 {
    first.wrapping_add(count) & i32::MAX
}
