//! Decides whether a batch may be the first that a partition accepts of its producer.
//!
//! A producer continues its sequence after its topic was recreated, or after the partition has forgotten it. So any first
//! sequence is accepted, but not from a batch that was sent behind one that is not written: it would overtake that one, whose
//! retry would then look like a duplicate. When the client sent a batch cannot be seen here, so the sequences decide. A batch
//! that directly follows an unwritten one is rejected once, with a temporary error. Producers retry in order.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use caudal_broker_api::records::FirstSequence;
use caudal_proto::batch::Header;

use crate::limits::UNWRITTEN_BATCHES_MAX;

/// A place in the sequence of a producer in a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    /// See [`topic_key`].
    topic: Option<u64>,
    partition: i32,
    producer_id: i64,
    epoch: i16,
    sequence: i32,
}

/// The unwritten batches of one connection.
#[derive(Default)]
pub(super) struct FirstSequences {
    /// Where they end, until the batch that follows arrives.
    unwritten: BTreeSet<Position>,
    /// Whether some had to be forgotten.
    is_incomplete: bool,
}

impl FirstSequences {
    /// Notes a batch that has arrived, whatever becomes of it. Returns its rule, and its end if it has a producer.
    pub(super) fn arrived(
        &mut self,
        topic: Option<u64>,
        partition: i32,
        batch: &[u8],
    ) -> (FirstSequence, Option<Position>) {
        let Some(header) = Header::parse(batch).ok().filter(Header::has_producer) else {
            return (FirstSequence::Zero, None);
        };
        let Header { producer_id, producer_epoch: epoch, base_sequence: sequence, count, .. } = header;
        let start = Position { topic, partition, producer_id, epoch, sequence };
        let rule = if self.unwritten.remove(&start) {
            FirstSequence::Zero
        } else if self.is_incomplete || self.unwritten.contains(&Position { topic: None, ..start }) {
            FirstSequence::AnyOnRetry
        } else {
            FirstSequence::Any
        };
        if self.unwritten.len() >= UNWRITTEN_BATCHES_MAX {
            self.unwritten.pop_first();
            self.is_incomplete = true;
        }
        // Sequences start again at 0 after the largest.
        let end = Position { sequence: sequence.wrapping_add(count) & i32::MAX, ..start };
        self.unwritten.insert(end);
        (rule, Some(end))
    }

    /// Called when the batch with this end is written.
    pub(super) fn written(&mut self, end: Position) {
        self.unwritten.remove(&end);
    }
}

/// Identifies a topic by its name, which it keeps when it is recreated. `None` if the request has only an id that is not known.
pub(super) fn topic_key(name: &str) -> Option<u64> {
    let mut hasher = DefaultHasher::new();
    name.hash(&mut hasher);
    (!name.is_empty()).then(|| hasher.finish())
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use caudal_proto::batch::{Builder, Codec, Producer};

    use super::*;

    fn batch(id: i64, sequence: i32) -> Bytes {
        let mut builder = Builder::new();
        builder.push(1, None, None, []).unwrap();
        builder.finish(Codec::None, Some(Producer { id, epoch: 0, sequence })).unwrap()
    }

    #[test]
    fn a_batch_behind_one_for_an_unknown_topic_id_must_be_retried() {
        let mut sequences = FirstSequences::default();
        sequences.arrived(None, 0, &batch(7, 5));
        assert_eq!(sequences.arrived(topic_key("t"), 0, &batch(7, 6)).0, FirstSequence::AnyOnRetry);
        assert_eq!(sequences.arrived(topic_key("t"), 0, &batch(7, 7)).0, FirstSequence::Zero);
        assert_eq!(sequences.arrived(topic_key("t"), 0, &batch(7, 5)).0, FirstSequence::Any);
    }

    #[test]
    fn a_connection_that_forgets_rejected_batches_asks_for_retries() {
        let mut sequences = FirstSequences::default();
        for id in 0..=UNWRITTEN_BATCHES_MAX {
            sequences.arrived(topic_key("t"), 0, &batch(i64::try_from(id).unwrap(), 5));
        }
        assert_eq!(sequences.unwritten.len(), UNWRITTEN_BATCHES_MAX);
        assert_eq!(sequences.arrived(topic_key("t"), 0, &batch(0, 6)).0, FirstSequence::AnyOnRetry);
    }
}
