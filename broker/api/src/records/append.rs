//! Appends batches: those of one request, or a stream of them. Both check permissions, charge the quota and count the outcomes.

use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_node::{Acks, FirstSequence, Receipt};
use caudal_broker_runtime::handle::Pending;
use caudal_broker_runtime::tickets::Sent;
use caudal_broker_state::Quota;
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::batches;
use super::corrections::Corrections;
use super::counted::Ending;
use super::partition::PartitionHandle;
use crate::RequestContext;
use crate::budget::sent_ahead::{LOOK, SentAhead};
use crate::limits::{PRODUCE_CALL_BYTES_AT_ONCE, PRODUCE_IN_FLIGHT_MAX};
use crate::topics::locate;

/// The transaction that the batches of a request belong to.
#[derive(Debug, Clone, Copy)]
pub struct Transaction<'a> {
    pub id: &'a str,
    /// Whether partitions join the transaction, as in KIP-890. Otherwise the client must have added them.
    pub adds: bool,
}

impl RequestContext {
    /// Waits for the caller's quota, and appends batches in their order. Returns the outcome of each, or nothing with
    /// [`Acks::None`]. An item that is an error already is counted, and becomes its own outcome.
    pub async fn append(
        &self,
        mut batches: impl ExactSizeIterator<Item = Result<(PartitionHandle, Bytes), Refusal>>,
        acks: Acks,
        transaction: Option<Transaction<'_>>,
    ) -> Vec<Result<Receipt, Refusal>> {
        while let Some(delay) = self.quota_delay(Quota::ProduceBytes) {
            sleep(delay.min(LOOK)).await;
        }
        let mut outcomes = Vec::new();
        while batches.len() > 0 {
            let (mut begun, mut bytes) = (Vec::new(), 0);
            while bytes < PRODUCE_CALL_BYTES_AT_ONCE
                && let Some(batch) = batches.next()
            {
                let batch = self.begin_append(batch, acks, transaction).await;
                bytes += batch.as_ref().map_or(0, |batch| batch.bytes);
                begun.push(batch);
            }
            for batch in begun {
                outcomes.extend(self.finish_append(batch, acks).await);
            }
        }
        outcomes
    }

    /// Counts a batch that the listener rejects before it reaches a partition.
    pub fn count_rejected_batch(&self, refusal: &Refusal) {
        self.note_batch(None, 0, Ending::refused(refusal));
    }

    async fn begin_append(
        &self,
        batch: Result<(PartitionHandle, Bytes), Refusal>,
        acks: Acks,
        transaction: Option<Transaction<'_>>,
    ) -> Result<Begun, Refusal> {
        let (partition, batch) = batch?;
        let bytes = batch.len() as u64;
        let admitted = batches::admitted(self, &partition.0, batch, None, transaction).await?;
        let records = u64::try_from(admitted.batch.header.count).unwrap_or(0);
        let pending = self.shards.produce(partition.id(), admitted, acks).await?;
        Ok(Begun { partition, bytes, records, pending })
    }

    async fn finish_append(
        &self,
        begun: Result<Begun, Refusal>,
        acks: Acks,
    ) -> Option<Result<Receipt, Refusal>> {
        let Begun { partition, bytes, records, pending } = match begun {
            Ok(begun) => begun,
            Err(refusal) => {
                self.count_rejected_batch(&refusal);
                return (acks != Acks::None).then_some(Err(refusal));
            }
        };
        if acks == Acks::None {
            self.note_batch(Some(&partition.0), bytes, Ending::taken(records));
            return None;
        }
        let outcome = pending.outcome().await.map_err(|refusal| locate::addressed(&self.views, refusal));
        self.note_batch(Some(&partition.0), bytes, Ending::of(&outcome));
        Some(outcome)
    }
}

/// A batch of a request that its shard has.
struct Begun {
    partition: PartitionHandle,
    bytes: u64,
    records: u64,
    pending: Pending,
}

/// Appends the batches of one producer, which sends more before it has their outcomes. `T` identifies a batch to the listener.
///
/// The listener stops reading from its client unless [`Appender::has_room`], and while [`RequestContext::quota_delay`] says so.
pub struct Appender<T> {
    to: mpsc::Sender<Sent>,
    outcomes: mpsc::Receiver<Sent>,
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

/// The outcome of a batch that was given to an [`Appender`].
pub struct Appended<T> {
    pub key: T,
    pub partition: PartitionHandle,
    pub outcome: Result<Receipt, Refusal>,
}

impl<T> Appender<T> {
    /// Adds a producer to those that share the memory of the shard.
    pub fn new(context: &RequestContext) -> Appender<T> {
        let (to, outcomes) = mpsc::channel(PRODUCE_IN_FLIGHT_MAX);
        let sent_ahead = SentAhead::new(Arc::clone(&context.meter));
        Appender { to, outcomes, sent_ahead, in_flight: Vec::new(), free: Vec::new(), corrections: None }
    }

    /// As [`Appender::new`], but a wrong largest timestamp in a batch's header is corrected.
    pub fn correcting(context: &RequestContext) -> Appender<T> {
        Appender { corrections: Some(Corrections::default()), ..Appender::new(context) }
    }

    /// How many batches have no outcome yet.
    pub fn in_flight(&self) -> usize {
        self.in_flight.len() - self.free.len()
    }

    /// Whether [`Appender::submit`] would reject another batch.
    pub fn is_full(&self) -> bool {
        self.in_flight() >= PRODUCE_IN_FLIGHT_MAX
    }

    /// Whether the producer may send more. If not, check again after an outcome, or after [`LOOK`].
    pub fn has_room(&self) -> bool {
        !self.is_full() && self.sent_ahead.has_room()
    }

    /// Sends a batch to its partition.
    ///
    /// # Errors
    /// The batch is rejected at once, and gets no other outcome.
    pub async fn submit(
        &mut self,
        context: &RequestContext,
        key: T,
        partition: &PartitionHandle,
        batch: Bytes,
        acks: Acks,
    ) -> Result<(), Refusal> {
        self.submit_with(context, key, partition, batch, acks, (FirstSequence::Zero, None)).await
    }

    /// As [`Appender::submit`], for a producer that may continue its sequence in a partition that does not know it.
    ///
    /// # Errors
    /// As [`Appender::submit`].
    pub async fn submit_with(
        &mut self,
        context: &RequestContext,
        key: T,
        partition: &PartitionHandle,
        batch: Bytes,
        acks: Acks,
        (first_sequence, transaction): (FirstSequence, Option<Transaction<'_>>),
    ) -> Result<(), Refusal> {
        let (bytes, number) = (batch.len() as u64, self.free.last().copied().unwrap_or(self.in_flight.len()));
        // The batch is in memory while it waits to be decompressed, too.
        self.sent_ahead.add(bytes);
        let submitted = async {
            if self.in_flight.len() - self.free.len() >= PRODUCE_IN_FLIGHT_MAX {
                return Err(Refusal::Throttled { limit: "the number of batches in flight" });
            }
            let mut admitted =
                batches::admitted(context, &partition.0, batch, self.corrections.as_mut(), transaction)
                    .await?;
            admitted.batch.first_sequence = match first_sequence {
                // The listener knows only what the producer has sent to this broker.
                FirstSequence::Any if context.views.catalog().members().len() > 1 => {
                    FirstSequence::AnyOnRetry
                }
                first_sequence => first_sequence,
            };
            context.shards.submit(partition.id(), admitted, acks, &self.to, number as u64).await
        };
        if let Err(refusal) = submitted.await {
            self.sent_ahead.remove(bytes);
            context.count_rejected_batch(&refusal);
            return Err(refusal);
        }
        if self.free.pop().is_none() {
            self.in_flight.push(None);
        }
        self.in_flight[number] = Some(InFlight { key, partition: partition.clone(), bytes });
        Ok(())
    }

    /// Waits for the next outcome, forever if no batch is in flight. Safe to cancel.
    pub async fn next(&mut self, context: &RequestContext) -> Appended<T> {
        let sent = self.outcomes.recv().await.expect("invariant: the appender holds a sender");
        self.finish(context, sent)
    }

    /// The next outcome, if one has arrived.
    pub fn try_next(&mut self, context: &RequestContext) -> Option<Appended<T>> {
        self.outcomes.try_recv().ok().map(|sent| self.finish(context, sent))
    }

    fn finish(&mut self, context: &RequestContext, sent: Sent) -> Appended<T> {
        let number = sent.sequence as usize;
        let InFlight { key, partition, bytes } =
            self.in_flight[number].take().expect("invariant: a batch has one outcome");
        self.free.push(number);
        self.sent_ahead.remove(bytes);
        context.note_batch(Some(&partition.0), bytes, Ending::of(&sent.outcome));
        Appended { key, partition, outcome: *sent.outcome }
    }
}

#[cfg(test)]
mod tests;
