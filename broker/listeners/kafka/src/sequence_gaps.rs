//! Makes a gap in a producer's sequence retriable if a retriable error on the same connection has caused it (ADR 84).
//!
//! A producer sends several batches before it reads the first response. If one is rejected, the later ones leave a gap, although
//! the producer is about to send all of them again. After `OUT_OF_ORDER_SEQUENCE_NUMBER`, some clients fail for good. librdkafka
//! raises its epoch, and then writes the unacknowledged batches of its other partitions a second time.
//!
//! The rule: a gap is retriable if an earlier batch got a retriable error *since the last response to this batch*. Producers retry
//! in order, so a batch that returns without its predecessor is the oldest one that the producer has, and its gap is real.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use caudal_kafka::ErrorCode;
use caudal_kafka::messages::produce::PartitionResult;
use caudal_proto::batch::Header;
use uuid::Uuid;

use crate::limits::{IDEMPOTENT_BATCHES_IN_FLIGHT, RETRYING_PRODUCERS_KEPT};

/// The errors of `Produce` after which clients send the same batch again.
const RETRIABLE: [ErrorCode; 10] = [
    ErrorCode::CORRUPT_MESSAGE,
    ErrorCode::FENCED_LEADER_EPOCH,
    ErrorCode::KAFKA_STORAGE_ERROR,
    ErrorCode::LEADER_NOT_AVAILABLE,
    ErrorCode::NOT_ENOUGH_REPLICAS,
    ErrorCode::NOT_LEADER_OR_FOLLOWER,
    ErrorCode::REQUEST_TIMED_OUT,
    ErrorCode::UNKNOWN_LEADER_EPOCH,
    ErrorCode::UNKNOWN_TOPIC_ID,
    ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
];

/// The place of a batch in its producer's sequence.
#[derive(Debug, Clone, Copy)]
pub(super) struct BatchSequence {
    producer_id: i64,
    epoch: i16,
    first: i32,
}

impl BatchSequence {
    /// `None` unless the batch is from an idempotent producer.
    pub(super) fn of(batch: &[u8]) -> Option<BatchSequence> {
        let header = Header::parse(batch).ok().filter(Header::has_producer)?;
        Some(BatchSequence {
            producer_id: header.producer_id,
            epoch: header.producer_epoch,
            first: header.base_sequence,
        })
    }
}

/// One epoch of a producer in one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    /// A hash of the name and the id in the request. The broker may not know the topic yet.
    topic: u64,
    partition: i32,
    producer_id: i64,
    epoch: i16,
}

/// The batches of one connection whose last response was a retriable error.
///
/// The values are their first sequence numbers, in the order of the responses. An entry stays if its producer retries on another
/// broker, so there are two generations: when `recent` is full, it replaces `older`.
#[derive(Debug, Default)]
pub(super) struct SequenceGaps {
    recent: BTreeMap<Key, Vec<i32>>,
    older: BTreeMap<Key, Vec<i32>>,
}

impl SequenceGaps {
    /// Notes the result of a batch, and changes a gap that is not real to a retriable error. It must be called in the order of
    /// the responses, which is that of the requests: shards can report their outcomes in another one.
    pub(super) fn review(&mut self, topic: (&str, Uuid), batch: BatchSequence, result: &mut PartitionResult) {
        if result.error_code == ErrorCode::NONE && self.recent.is_empty() && self.older.is_empty() {
            return;
        }
        let mut hasher = DefaultHasher::new();
        topic.hash(&mut hasher);
        let BatchSequence { producer_id, epoch, first } = batch;
        let key = Key { topic: hasher.finish(), partition: result.index, producer_id, epoch };
        let mut rejected = self.recent.remove(&key).or_else(|| self.older.remove(&key)).unwrap_or_default();

        let mut rejected_since = rejected.iter().rev().take_while(|other| **other != first);
        if result.error_code == ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER
            && rejected_since.any(|other| is_before(*other, first))
        {
            result.error_code = ErrorCode::NOT_LEADER_OR_FOLLOWER;
            // Only some results of a request have a message.
            if let Some(message) = &mut result.error_message {
                *message =
                    "an earlier batch of this producer was rejected: retry its batches, the oldest first"
                        .into();
            }
        }

        if RETRIABLE.contains(&result.error_code) {
            rejected.retain(|other| *other != first);
            if rejected.len() == IDEMPOTENT_BATCHES_IN_FLIGHT {
                rejected.remove(0);
            }
            rejected.push(first);
        } else {
            // The producer does not send this batch or an earlier one again.
            rejected.retain(|other| is_before(first, *other));
        }
        self.keep(key, rejected);
    }

    fn keep(&mut self, key: Key, rejected: Vec<i32>) {
        if rejected.is_empty() {
            return;
        }
        if self.recent.len() >= RETRYING_PRODUCERS_KEPT {
            self.older = std::mem::take(&mut self.recent);
        }
        self.recent.insert(key, rejected);
    }
}

/// Sequence numbers start again at 0 after the largest, so the shorter distance decides.
fn is_before(one: i32, other: i32) -> bool {
    let distance = other.wrapping_sub(one) & i32::MAX;
    (1..=i32::MAX / 2).contains(&distance)
}

#[cfg(test)]
mod model;
#[cfg(test)]
mod tests;
