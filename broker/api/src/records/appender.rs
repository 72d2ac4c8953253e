//! Appends the batches of a producer that sends more before it has their outcomes.
//!
//! ```text
//!   add, add, …  ──▶  flush  ──▶  one message for each shard
//!   next, try_next  ◀──  one wake-up for each pass of a shard that has outcomes
//! ```

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::capacity::FreeExcess;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_node::{Acks, FirstSequence, Receipt};
use caudal_broker_runtime::mail::outcomes::{Outcome, Outcomes};

use super::append::Transaction;
use super::batches;
use super::corrections::Corrections;
use super::counted::Ending;
use super::partition::PartitionHandle;
use crate::RequestContext;
use crate::budget::sent_ahead::SentAhead;
use crate::limits::PRODUCE_IN_FLIGHT_MAX;
use crate::shards::Gathered;

/// The batches of one producer. `T` identifies a batch to the listener.
///
/// The listener stops reading from its client unless [`Appender::has_room`], and while [`RequestContext::quota_delay`] says so.
///
/// # Invariants
/// * Each batch that was added gets exactly one outcome.
/// * The batches of a partition reach its shard in the order in which they were added.
pub struct Appender<T> {
    gathered: Gathered,
    outcomes: Arc<Outcomes>,
    /// Outcomes that were taken from the shards, and not yet returned.
    arrived: VecDeque<Outcome>,
    sent_ahead: SentAhead,
    /// By the number that their outcomes carry.
    in_flight: Vec<Option<InFlight<T>>>,
    /// The numbers that are not in use.
    free: Vec<usize>,
    corrections: Option<Corrections>,
}

struct InFlight<T> {
    key: T,
    partition: PartitionHandle,
    bytes: u64,
}

/// A batch for an [`Appender`].
pub struct Append<'a> {
    pub partition: &'a PartitionHandle,
    pub batch: Bytes,
    pub acks: Acks,
    /// Whether the producer may continue its sequence in a partition that does not know it.
    pub first_sequence: FirstSequence,
    pub transaction: Option<Transaction<'a>>,
}

/// The outcome of a batch that was given to an [`Appender`].
pub struct Appended<T> {
    pub key: T,
    pub partition: PartitionHandle,
    pub outcome: Result<Receipt, Refusal>,
}

impl<T> Appender<T> {
    /// Adds a producer to those that share the memory of the shard.
    pub fn new(context: &RequestContext) -> Appender<T> {
        Appender {
            gathered: Gathered::default(),
            outcomes: Arc::default(),
            arrived: VecDeque::new(),
            sent_ahead: SentAhead::new(Arc::clone(&context.slots)),
            in_flight: Vec::new(),
            free: Vec::new(),
            corrections: None,
        }
    }

    /// As [`Appender::new`], but a wrong largest timestamp in a batch's header is corrected.
    pub fn correcting(context: &RequestContext) -> Appender<T> {
        Appender { corrections: Some(Corrections::default()), ..Appender::new(context) }
    }

    /// How many batches have no outcome yet.
    pub fn in_flight(&self) -> usize {
        self.in_flight.len() - self.free.len()
    }

    /// Whether [`Appender::add`] would reject another batch.
    pub fn is_full(&self) -> bool {
        self.in_flight() >= PRODUCE_IN_FLIGHT_MAX
    }

    /// Whether the producer may send more. If not, check again after an outcome, or after [`crate::budget::LOOK`].
    pub fn has_room(&self) -> bool {
        !self.is_full() && self.sent_ahead.has_room()
    }

    /// Sends a batch to its partition.
    ///
    /// # Errors
    /// As [`Appender::add`].
    pub async fn submit(
        &mut self,
        context: &RequestContext,
        key: T,
        partition: &PartitionHandle,
        batch: Bytes,
        acks: Acks,
    ) -> Result<(), Refusal> {
        let append =
            Append { partition, batch, acks, first_sequence: FirstSequence::Zero, transaction: None };
        self.add(context, key, append).await?;
        self.flush(context).await;
        Ok(())
    }

    /// Checks a batch, and keeps it for [`Appender::flush`].
    ///
    /// # Errors
    /// The batch is rejected at once, and gets no other outcome.
    pub async fn add(&mut self, context: &RequestContext, key: T, append: Append<'_>) -> Result<(), Refusal> {
        let Append { partition, batch, acks, first_sequence, transaction } = append;
        let bytes = batch.len() as u64;
        // The batch is in memory while it waits to be decompressed, too.
        self.sent_ahead.add(bytes);
        let admitted = match self.is_full() {
            true => Err(Refusal::Throttled { limit: "the number of batches in flight" }),
            false => {
                batches::admitted(context, &partition.0, batch, self.corrections.as_mut(), transaction).await
            }
        };
        let mut admitted = admitted.inspect_err(|refusal| {
            self.sent_ahead.remove(bytes);
            context.count_rejected_batch(refusal);
        })?;
        admitted.batch.first_sequence = match first_sequence {
            // The listener knows only what the producer has sent to this broker.
            FirstSequence::Any if context.views.catalog().members().len() > 1 => FirstSequence::AnyOnRetry,
            first_sequence => first_sequence,
        };
        let number = self.free.pop().unwrap_or_else(|| {
            self.in_flight.push(None);
            self.in_flight.len() - 1
        });
        self.in_flight[number] = Some(InFlight { key, partition: partition.clone(), bytes });
        self.gathered.push(&partition.0, admitted, acks, number);
        Ok(())
    }

    /// Sends the added batches to their shards. It must not be cancelled.
    pub async fn flush(&mut self, context: &RequestContext) {
        context.shards.submit(&mut self.gathered, &self.outcomes).await;
    }

    /// Waits for the next outcome, forever if no batch is in flight. Safe to cancel.
    pub async fn next(&mut self, context: &RequestContext) -> Appended<T> {
        assert!(self.gathered.is_empty(), "invariant: batches are flushed before their outcomes are awaited");
        loop {
            if let Some(appended) = self.try_next(context) {
                return appended;
            }
            poll_fn(|cx| self.outcomes.poll_ready(cx)).await;
        }
    }

    /// The next outcome, if one has arrived.
    pub fn try_next(&mut self, context: &RequestContext) -> Option<Appended<T>> {
        if self.arrived.is_empty() {
            self.take_outcomes();
        }
        let Outcome { number, result } = self.arrived.pop_front()?;
        let InFlight { key, partition, bytes } =
            self.in_flight[number].take().expect("invariant: a batch has one outcome");
        self.free.push(number);
        self.sent_ahead.remove(bytes);
        context.note_batch(Some(&partition.0), bytes, Ending::of(&result));
        Some(Appended { key, partition, outcome: result })
    }

    fn take_outcomes(&mut self) {
        if self.in_flight() > 0 {
            return self.outcomes.take(&mut self.arrived);
        }
        // A producer that pauses does not keep the memory of a burst. The shards have no outcome for it, so it gets their queue.
        self.in_flight.clear();
        self.free.clear();
        self.in_flight.free_excess();
        self.free.free_excess();
        self.arrived.free_excess();
        self.outcomes.take(&mut self.arrived);
        self.arrived.free_excess();
    }
}

#[cfg(test)]
mod tests;
