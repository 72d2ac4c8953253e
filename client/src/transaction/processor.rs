//! The consume-transform-produce loop: the outputs of some input records are committed together with their offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use caudal_proto::batch::Codec;
use caudal_proto::v1::Reason;

use super::requests::is_transient;
use super::{State, TransactionalProducer, TransactionalProducerBuilder};
use crate::client::Client;
use crate::config::{PROCESSOR_INPUT_BYTES, PROCESSOR_INPUT_RECORDS, PROCESSOR_TIMEOUT};
use crate::consumer::{Consumer, ConsumerEvent};
use crate::error::{Error, ErrorKind};
use crate::group::{GroupConfig, NewOffset, Subscription};
use crate::record::{NewHeader, NewRecord, Record};
use crate::{clock, retry};

/// A record that a [`Processor`] writes. Unlike a [`NewRecord`], it owns its data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutputRecord {
    topic: String,
    partition: Option<i32>,
    key: Option<Bytes>,
    value: Option<Bytes>,
    headers: Vec<(String, Bytes)>,
    timestamp_ms: Option<i64>,
}

impl OutputRecord {
    /// A record of a topic: no key, no value, no headers, the time of sending.
    pub fn to(topic: impl Into<String>) -> Self {
        let topic = topic.into();
        OutputRecord {
            topic,
            partition: None,
            key: None,
            value: None,
            headers: Vec::new(),
            timestamp_ms: None,
        }
    }

    /// Sets the key.
    pub fn key(self, key: impl Into<Bytes>) -> Self {
        OutputRecord { key: Some(key.into()), ..self }
    }

    /// Sets the value.
    pub fn value(self, value: impl Into<Bytes>) -> Self {
        OutputRecord { value: Some(value.into()), ..self }
    }

    /// Sets the partition, whatever the key is.
    pub fn partition(self, partition: i32) -> Self {
        OutputRecord { partition: Some(partition), ..self }
    }

    /// Adds a header.
    pub fn header(mut self, key: impl Into<String>, value: impl Into<Bytes>) -> Self {
        self.headers.push((key.into(), value.into()));
        self
    }

    /// Sets the timestamp, in milliseconds since the epoch.
    pub fn timestamp_ms(self, timestamp_ms: i64) -> Self {
        OutputRecord { timestamp_ms: Some(timestamp_ms), ..self }
    }
}

/// Builds a [`Processor`].
#[derive(Debug, Clone)]
pub struct ProcessorBuilder {
    producer: TransactionalProducerBuilder,
    group: Option<GroupConfig>,
    subscription: Subscription,
}

impl ProcessorBuilder {
    pub(crate) fn new(client: Client, id: String) -> Self {
        let producer = TransactionalProducerBuilder::new(client, id).transaction_timeout(PROCESSOR_TIMEOUT);
        ProcessorBuilder { producer, group: None, subscription: Subscription::default() }
    }

    /// The group whose members share the input: a name, or a [`GroupConfig`]. Its automatic commits are switched off.
    pub fn group(self, group: impl Into<GroupConfig>) -> Self {
        ProcessorBuilder { group: Some(group.into().auto_commit(None)), ..self }
    }

    /// The input topics: names, or a [`Subscription`] with a pattern.
    pub fn subscribe(self, topics: impl Into<Subscription>) -> Self {
        ProcessorBuilder { subscription: topics.into(), ..self }
    }

    /// How long writing one transaction may take; 10 seconds by default. The time in the function does not count.
    pub fn transaction_timeout(self, timeout: Duration) -> Self {
        ProcessorBuilder { producer: self.producer.transaction_timeout(timeout), ..self }
    }

    /// The compression of the output. The default is none.
    pub fn codec(self, codec: Codec) -> Self {
        ProcessorBuilder { producer: self.producer.codec(codec), ..self }
    }

    /// Takes the transactional id over, and joins the group.
    ///
    /// # Errors
    /// `Invalid` without a group or a subscription; those of [`TransactionalProducerBuilder::build`] and of
    /// [`ConsumerBuilder::build`](crate::ConsumerBuilder::build).
    pub async fn build(self) -> Result<Processor, Error> {
        let Some(group) = self.group.filter(|_| !self.subscription.is_empty()) else {
            let message = "the processor builder needs calls to `group` and `subscribe`";
            return Err(Error::new(ErrorKind::Invalid, message));
        };
        group.check()?;
        let consumer = self.producer.client.consumer().group(group).subscribe(self.subscription);
        let producer = self.producer.build().await?;
        let consumer = consumer.stop_at_unreadable().build().await?;
        Ok(Processor { producer, consumer, unpositioned: BTreeSet::new(), is_uncommitted: false })
    }
}

/// Reads records, passes each to a function, and writes what that returns, **exactly once**: whichever instance or broker
/// fails, consumers get the outputs of each input record once.
///
/// ```no_run
#[doc = include_str!("../../examples/processor.rs")]
/// ```
///
/// Instances with the same group share the input partitions. Each needs its own transactional id. After a failure the function
/// is called again for records whose outputs were aborted, so its other effects can happen more than once.
#[derive(Debug)]
pub struct Processor {
    producer: TransactionalProducer,
    consumer: Consumer,
    /// Assigned partitions that must be moved to their committed offsets before more is read.
    unpositioned: BTreeSet<(Arc<str>, i32)>,
    /// Records were taken from the consumer, and their transaction is not known to have committed.
    is_uncommitted: bool,
}

impl Processor {
    /// Processes records until the future is dropped or an error is permanent. If a transaction is rejected, or brokers are
    /// unavailable, it aborts, returns to the committed offsets, and continues. Cancel safe.
    ///
    /// # Errors
    /// `Fenced` if another instance has the same transactional id or instance id; `Denied`; `NotFound` or `Invalid` for an
    /// output that cannot be written; the errors of [`Consumer::next`].
    pub async fn run<I>(&mut self, mut transform: impl FnMut(&Record) -> I) -> Result<Infallible, Error>
    where
        I: IntoIterator<Item = OutputRecord>,
    {
        let mut failures = 0;
        loop {
            let error = match self.step(&mut transform).await {
                Ok(()) => {
                    failures = 0;
                    continue;
                }
                Err(error) => error,
            };
            if let State::Fenced(fenced) = &self.producer.state {
                return Err(fenced.clone());
            }
            if !is_recoverable(&error) {
                // Readers of the output need not wait for the timeout. If this fails too, the first error says more.
                drop(self.end_transaction().await);
                return Err(error);
            }
            tracing::warn!("a transaction failed, continuing at the committed offsets: {error}");
            tokio::time::sleep(retry::backoff(failures, clock::random())).await;
            failures = failures.saturating_add(1);
        }
    }

    /// Ends the transaction that a cancelled [`Processor::run`] has left open, and leaves the group, so that other instances
    /// continue immediately.
    ///
    /// # Errors
    /// The transaction could not be ended: others wait for its timeout.
    pub async fn close(mut self) -> Result<(), Error> {
        let ended = self.end_transaction().await;
        self.consumer.close().await.and(ended)
    }

    /// One transaction, after the recovery from the previous one if that did not commit.
    async fn step<I>(&mut self, transform: &mut impl FnMut(&Record) -> I) -> Result<(), Error>
    where
        I: IntoIterator<Item = OutputRecord>,
    {
        if self.is_uncommitted {
            self.end_transaction().await?;
            self.unpositioned.extend(self.consumer.assignment());
            self.is_uncommitted = false;
        }
        if !self.unpositioned.is_empty() {
            let partitions: Vec<_> = self.unpositioned.iter().cloned().collect();
            self.consumer.seek_to_committed(&partitions).await?;
            self.unpositioned.clear();
        }
        let inputs = self.inputs().await?;
        if inputs.is_empty() {
            return Ok(());
        }
        let outputs: Vec<OutputRecord> = inputs.iter().flat_map(transform).collect();
        let last: BTreeMap<_, _> =
            inputs.iter().map(|input| ((&input.topic, input.partition), input)).collect();
        self.producer.begin()?;
        self.producer.send_offsets(&self.consumer, last.into_values().map(NewOffset::after).collect())?;
        for output in &outputs {
            let headers: Vec<_> =
                output.headers.iter().map(|(key, value)| NewHeader { key, value: Some(value) }).collect();
            let record = NewRecord {
                topic: &output.topic,
                partition: output.partition,
                key: output.key.as_deref(),
                value: output.value.as_deref(),
                headers: &headers,
                timestamp_ms: output.timestamp_ms,
            };
            self.producer.send(record).await?;
        }
        self.producer.commit().await?;
        self.is_uncommitted = false;
        Ok(())
    }

    /// Waits for a record, and takes those that have arrived with it. Stops at a change of the assignment: a revoked partition
    /// is released with the next request, and a new one is not positioned yet.
    async fn inputs(&mut self) -> Result<Vec<Record>, Error> {
        let (mut inputs, mut bytes) = (Vec::new(), 0);
        let mut event = self.consumer.next_event().await?;
        loop {
            match event {
                Some(ConsumerEvent::Record(record)) => {
                    self.is_uncommitted = true;
                    bytes += record.key.as_ref().map_or(0, Bytes::len)
                        + record.value.as_ref().map_or(0, Bytes::len);
                    inputs.push(record);
                }
                Some(ConsumerEvent::Assigned(partitions)) => {
                    self.unpositioned.extend(partitions);
                    return Ok(inputs);
                }
                Some(ConsumerEvent::Lost(_)) => return Ok(Vec::new()),
                Some(ConsumerEvent::Revoked(_)) | None => return Ok(inputs),
            }
            if inputs.len() >= PROCESSOR_INPUT_RECORDS || bytes >= PROCESSOR_INPUT_BYTES {
                return Ok(inputs);
            }
            event = self.consumer.try_next_event()?;
        }
    }

    /// Repeats a commit whose outcome is unknown, and aborts any other transaction.
    async fn end_transaction(&mut self) -> Result<(), Error> {
        if matches!(self.producer.state, State::Committing)
            && let Err(error) = self.producer.commit().await
            && matches!(self.producer.state, State::Committing)
        {
            // A rejection leaves the outcome unknown, but must not be repeated for ever.
            let is_denied = matches!(error.reason(), Some(Reason::NotAllowed | Reason::NotAuthenticated));
            return Err(if is_denied { error.of_kind(ErrorKind::Denied) } else { error });
        }
        self.producer.abort().await
    }
}

/// Whether the loop can continue after an abort. That also tells a transaction that timed out from a producer that was replaced.
fn is_recoverable(error: &Error) -> bool {
    is_transient(error)
        || matches!(
            error.reason(),
            Some(
                Reason::ProducerFenced
                    | Reason::ProducerIdMismatch
                    | Reason::ProducerUnknown
                    | Reason::OutOfOrderSequence
                    | Reason::InvalidTransactionState
                    | Reason::UnknownGroup
                    | Reason::UnknownMember
                    | Reason::FencedMemberEpoch
                    | Reason::NotAssigned
            )
        )
}
