//! Deliveries and receipts: the result of sending a record.
//!
//! All records of a batch share one outcome, so a delivery costs only a reference count and no memory allocation.

mod many;
mod unobserved;

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::task::{Context, Poll, Waker};

use caudal_proto::v1 as wire;

pub use self::many::{Deliveries, SendAllError};
pub(crate) use self::unobserved::UnobservedFailures;
use crate::error::{Error, ErrorKind};
use crate::topic::TopicId;

/// A replica, and its node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Replica {
    /// The node that has it.
    pub node_id: i32,
    /// The replica's number, which is never used again.
    pub replica_id: u64,
}

/// What was known of a batch when the broker acknowledged it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct BatchReceipt {
    /// The topic's name.
    pub topic: Arc<str>,
    /// The topic's id.
    pub topic_id: TopicId,
    /// The partition.
    pub partition: i32,
    /// The offset of the batch's first record. `None` with [`Acks::None`](crate::Acks::None), and for a duplicate of a batch so
    /// old that the broker no longer remembers its offset.
    pub base_offset: Option<i64>,
    /// The offset of the batch's last record.
    pub last_offset: Option<i64>,
    /// The leader's time in milliseconds since the epoch. It never decreases in a partition.
    pub append_time_ms: i64,
    /// The leader's epoch (its Raft term).
    pub term: i32,
    /// The Raft index of the batch.
    pub index: u64,
    /// The replicas of which a majority is needed.
    pub voters: Vec<Replica>,
    /// The replicas that are known to have synced it.
    pub synced: Vec<Replica>,
    /// In the weaker modes: the replicas that are known to have written it.
    pub written: Vec<Replica>,
    /// The batch was already in the log, from an earlier attempt.
    pub duplicate: bool,
}

impl BatchReceipt {
    /// The receipt of a batch of which nothing more is known.
    pub(crate) fn unknown(topic: Arc<str>, topic_id: TopicId, partition: i32, duplicate: bool) -> Self {
        BatchReceipt {
            topic,
            topic_id,
            partition,
            base_offset: None,
            last_offset: None,
            append_time_ms: -1,
            term: -1,
            index: 0,
            voters: Vec::new(),
            synced: Vec::new(),
            written: Vec::new(),
            duplicate,
        }
    }

    /// Converts the receipt in a message.
    pub(crate) fn from_wire(topic: Arc<str>, topic_id: TopicId, receipt: wire::Receipt) -> Self {
        BatchReceipt {
            topic,
            topic_id,
            partition: receipt.partition,
            base_offset: Some(receipt.base_offset),
            last_offset: Some(receipt.last_offset),
            append_time_ms: receipt.append_time_ms,
            term: receipt.term,
            index: receipt.index,
            voters: replicas(&receipt.voters),
            synced: replicas(&receipt.synced),
            written: replicas(&receipt.written),
            duplicate: receipt.duplicate,
        }
    }
}

fn replicas(replicas: &[wire::ReplicaRef]) -> Vec<Replica> {
    replicas.iter().map(|r| Replica { node_id: r.node_id, replica_id: r.replica_id }).collect()
}

/// The acknowledgement of one record.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Receipt {
    /// The record's offset, if it is known: see [`BatchReceipt::base_offset`].
    pub offset: Option<i64>,
    /// The batch that contained it.
    pub batch: Arc<BatchReceipt>,
}

/// Where the records of a batch are. If the batch was too large, it was written in parts; each is listed with the index of its
/// first record.
#[derive(Debug)]
pub(crate) struct Written {
    first: Arc<BatchReceipt>,
    others: Vec<(u32, Arc<BatchReceipt>)>,
}

impl Written {
    /// The part that contains a record, and the index of that part's first record.
    fn part(&self, index: u32) -> (u32, &Arc<BatchReceipt>) {
        let part = self.others.iter().rev().find(|(first, _)| *first <= index);
        part.map_or((0, &self.first), |(first, receipt)| (*first, receipt))
    }
}

/// The result of a part, with the index of its first record.
type Part = (u32, Result<Arc<BatchReceipt>, Error>);

/// A batch that was split.
#[derive(Default)]
struct Parts {
    /// How many parts have no result yet, without the one that every batch has.
    further: usize,
    done: Vec<Part>,
}

/// The result of a batch. All its records get it at the same time.
pub(crate) struct Outcome {
    topic: Arc<str>,
    partition: i32,
    result: OnceLock<Result<Written, Error>>,
    wakers: Mutex<Vec<Waker>>,
    parts: Mutex<Parts>,
    /// The number of its records, once it is sealed.
    records: AtomicUsize,
    /// A delivery has returned its error.
    is_observed: AtomicBool,
    /// Set if it has failed.
    unobserved: OnceLock<Arc<UnobservedFailures>>,
}

impl Outcome {
    pub(crate) fn new(topic: Arc<str>, partition: i32) -> Arc<Self> {
        Arc::new(Outcome {
            topic,
            partition,
            result: OnceLock::new(),
            wakers: Mutex::default(),
            parts: Mutex::default(),
            records: AtomicUsize::new(0),
            is_observed: AtomicBool::new(false),
            unobserved: OnceLock::new(),
        })
    }

    pub(crate) fn set_records(&self, records: usize) {
        self.records.store(records, Ordering::Relaxed);
    }

    pub(crate) fn records(&self) -> usize {
        self.records.load(Ordering::Relaxed)
    }

    /// The batch, or a part of it, was split into this many parts.
    pub(crate) fn split(&self, parts: usize) {
        self.parts.lock().unwrap_or_else(PoisonError::into_inner).further += parts - 1;
    }

    /// A part has a result. Returns the result of the whole batch, once it is known.
    pub(crate) fn join(&self, part: Part) -> Option<Result<Written, Error>> {
        let mut parts = self.parts.lock().unwrap_or_else(PoisonError::into_inner);
        parts.done.push(part);
        match parts.further {
            0 => Some(self.together(std::mem::take(&mut parts.done))),
            _ => {
                parts.further -= 1;
                None
            }
        }
    }

    /// Combines the results of all parts into one. So a program may look at the first record of a batch and conclude on the
    /// others.
    fn together(&self, mut parts: Vec<Part>) -> Result<Written, Error> {
        parts.sort_unstable_by_key(|(first, _)| *first);
        let (mut written, mut failed) = (Vec::new(), Vec::new());
        for (first, result) in parts {
            match result {
                Ok(receipt) => written.push((first, receipt)),
                // The broker counts records from the start of the part.
                Err(error) => {
                    failed.push(match error.metadata().get("record").and_then(|it| it.parse::<u32>().ok()) {
                        Some(record) => error.with("record", first.saturating_add(record)),
                        None => error,
                    })
                }
            }
        }
        let unknown = failed.iter().position(|error| error.kind() == ErrorKind::UnknownOutcome);
        let error = (!failed.is_empty()).then(|| failed.swap_remove(unknown.unwrap_or(0)));
        match (error, written.is_empty()) {
            (None, _) => {
                let (_, first) = written.remove(0);
                Ok(Written { first, others: written })
            }
            (Some(error), true) => Err(error),
            (Some(error), false) => {
                let (topic, partition) = (&self.topic, self.partition);
                let some = format!(
                    "only some of the records for partition {partition} of topic {topic:?} were written"
                );
                let unknown = Error::new(ErrorKind::UnknownOutcome, format!("{some}: {error}"));
                Err(unknown.with("topic", topic).with("partition", partition).caused_by(error))
            }
        }
    }

    /// Sets the result and wakes everything that waits for it. Only the first call has an effect.
    pub(crate) fn complete(&self, result: Result<Written, Error>) {
        if self.result.set(result).is_ok() {
            let wakers = std::mem::take(&mut *self.wakers.lock().unwrap_or_else(PoisonError::into_inner));
            wakers.into_iter().for_each(Waker::wake);
        }
    }

    pub(crate) fn topic(&self) -> &Arc<str> {
        &self.topic
    }

    pub(crate) fn partition(&self) -> i32 {
        self.partition
    }
}

/// A record that was sent. Await it for the [`Receipt`], check it with [`Delivery::outcome`], or drop it:
/// [`Producer::flush`](crate::Producer::flush) waits for all records and returns the first error. A failure that is not
/// awaited is also logged as a warning.
#[must_use = "await it for the receipt; or drop it with `drop(…)` and rely on `flush`"]
pub struct Delivery {
    outcome: Arc<Outcome>,
    /// The index of the record in its batch.
    index: u32,
    /// The index of its waker in the outcome's list.
    slot: Option<usize>,
}

impl Delivery {
    pub(crate) fn new(outcome: &Arc<Outcome>, index: u32) -> Self {
        Delivery { outcome: outcome.clone(), index, slot: None }
    }

    /// The topic's name.
    pub fn topic(&self) -> &str {
        &self.outcome.topic
    }

    /// The partition of the record.
    pub fn partition(&self) -> i32 {
        self.outcome.partition
    }

    /// The result, if it is known yet. Never waits.
    pub fn outcome(&self) -> Option<Result<Receipt, Error>> {
        self.outcome.result.get().map(|result| self.receipt(result))
    }

    /// Whether both records are in the same batch. Then their results arrive at the same time and are of the same kind.
    pub fn same_batch(&self, other: &Delivery) -> bool {
        Arc::ptr_eq(&self.outcome, &other.outcome)
    }

    /// The index of the record in its batch, counted from 0.
    pub fn index_in_batch(&self) -> u32 {
        self.index
    }

    fn receipt(&self, result: &Result<Written, Error>) -> Result<Receipt, Error> {
        let written = result.as_ref().map_err(|error| {
            self.outcome.is_observed.store(true, Ordering::Relaxed);
            error.clone()
        })?;
        let (first, batch) = written.part(self.index);
        let offset = batch.base_offset.map(|base| base + i64::from(self.index - first));
        Ok(Receipt { offset, batch: batch.clone() })
    }
}

impl Future for Delivery {
    type Output = Result<Receipt, Error>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        if let Some(outcome) = self.outcome() {
            return Poll::Ready(outcome);
        }
        let slot = {
            let mut wakers = self.outcome.wakers.lock().unwrap_or_else(PoisonError::into_inner);
            match self.slot.and_then(|slot| wakers.get_mut(slot)) {
                Some(waker) => waker.clone_from(cx.waker()),
                None => wakers.push(cx.waker().clone()),
            }
            self.slot.unwrap_or(wakers.len() - 1)
        };
        self.slot = Some(slot);
        // The result may have arrived between the check and the registration.
        match self.outcome() {
            Some(outcome) => Poll::Ready(outcome),
            None => Poll::Pending,
        }
    }
}

impl fmt::Debug for Delivery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Delivery")
            .field("topic", &self.outcome.topic)
            .field("partition", &self.outcome.partition)
            .field("outcome", &self.outcome.result.get())
            .finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn receipt(base_offset: i64) -> Result<Arc<BatchReceipt>, Error> {
        let unknown = BatchReceipt::unknown("t".into(), TopicId::nil(), 0, false);
        Ok(Arc::new(BatchReceipt { base_offset: Some(base_offset), ..unknown }))
    }

    #[test]
    fn a_batch_in_parts_is_told_once_and_each_record_has_its_own_offset() {
        let outcome = Outcome::new("t".into(), 0);
        outcome.split(2);
        outcome.split(2);
        assert!(outcome.join((5, receipt(900))).is_none());
        assert!(outcome.join((0, receipt(100))).is_none());
        let whole = outcome.join((3, receipt(500))).expect("it was the last");
        outcome.complete(whole);
        let offset = |index| Delivery::new(&outcome, index).outcome().unwrap().unwrap().offset.unwrap();
        assert_eq!([0, 2, 3, 4, 5, 6].map(offset), [100, 102, 500, 501, 900, 901]);
    }

    #[test]
    fn a_batch_of_which_some_is_written_is_no_batch_that_was_refused() {
        let refused = || Err(Error::new(ErrorKind::Invalid, "no"));
        for (second, kind) in [(receipt(1), ErrorKind::UnknownOutcome), (refused(), ErrorKind::Invalid)] {
            let outcome = Outcome::new("t".into(), 0);
            outcome.split(2);
            assert!(outcome.join((0, refused())).is_none());
            assert_eq!(outcome.join((1, second)).unwrap().unwrap_err().kind(), kind);
        }
    }
}
