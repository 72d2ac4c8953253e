//! The consume-transform-produce loop: the outputs of some input records are committed together with their offsets.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use caudal_proto::batch::Codec;
use caudal_proto::v1::Reason;

use super::requests::is_transient;
use super::{State, TransactionalProducer, TransactionalProducerBuilder};
use crate::client::Client;
use crate::config::{
    PROCESSOR_INPUT_BYTES, PROCESSOR_INPUT_RECORDS, PROCESSOR_INPUT_TIME, PROCESSOR_TIMEOUT,
};
use crate::consumer::{Consumer, ConsumerEvent};
use crate::control::Control;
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
        let consumer = consumer.build().await?;
        Ok(Processor {
            producer,
            consumer,
            unpositioned: BTreeSet::new(),
            is_uncommitted: false,
            failures: 0,
            retry_at: None,
        })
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
    /// How many attempts have failed since the last commit.
    failures: u32,
    /// The next attempt waits until then, even if the application makes it with another call.
    retry_at: Option<Instant>,
}

/// The content of the next transaction, which begins when this is complete.
#[derive(Default)]
struct Work {
    /// A later offset of a partition replaces an earlier one.
    offsets: Vec<NewOffset>,
    outputs: Vec<OutputRecord>,
    inputs: usize,
    input_bytes: usize,
    /// The time that an async function has taken.
    duration: Duration,
}

impl Work {
    fn add(&mut self, input: &Record, outputs: impl IntoIterator<Item = OutputRecord>) {
        match self.offsets.last_mut() {
            Some(last) if last.partition == input.partition && *last.topic == *input.topic => {
                last.offset = input.offset + 1;
                last.leader_epoch = Some(input.leader_epoch);
            }
            _ => self.offsets.push(NewOffset::after(input)),
        }
        self.outputs.extend(outputs);
        self.inputs += 1;
        self.input_bytes +=
            input.key.as_ref().map_or(0, Bytes::len) + input.value.as_ref().map_or(0, Bytes::len);
    }

    fn is_empty(&self) -> bool {
        self.inputs == 0
    }

    fn is_full(&self) -> bool {
        self.inputs >= PROCESSOR_INPUT_RECORDS
            || self.input_bytes >= PROCESSOR_INPUT_BYTES
            || self.duration >= PROCESSOR_INPUT_TIME
    }
}

impl Processor {
    /// A handle that stops this processor gracefully, and reports the status of its input.
    pub fn control(&self) -> Control {
        self.consumer.control()
    }

    /// Processes records until an error is permanent. If a transaction is rejected, or brokers are unavailable, it aborts, returns
    /// to the committed offsets, and continues. Dropping the future, or calling this again after an error, skips and duplicates
    /// nothing, but the work since the last commit is repeated.
    ///
    /// For a function that awaits or can fail, use [`Processor::run_async`].
    ///
    /// # Errors
    /// `Closed` after [`Control::stop`]; `Fenced` if another instance has the same transactional id or instance id; `Denied`;
    /// `NotFound` or `Invalid` for an output that cannot be written; the errors of [`Consumer::next`].
    pub async fn run<I>(&mut self, mut transform: impl FnMut(&Record) -> I) -> Result<Infallible, Error>
    where
        I: IntoIterator<Item = OutputRecord>,
    {
        let mut work = Work::default();
        while let Some(input) = self.next_input(&mut work).await? {
            work.add(&input, transform(&input));
        }
        Err(Error::new(ErrorKind::Closed, "the processor was stopped: close it"))
    }

    /// Like [`Processor::run`], with a function that may await and fail, such as one that decodes records with a schema. It is
    /// called for one record at a time. After [`Control::stop`], the current call finishes, the outputs so far are committed,
    /// and this returns `Ok`.
    ///
    /// ```no_run
    /// # use caudal_client::{Error, OutputRecord, Processor, Record};
    /// # async fn price(order: &Record) -> Result<Vec<u8>, Error> { Ok(Vec::new()) }
    /// # async fn run(mut processor: Processor) -> Result<(), Error> {
    /// let outcome = processor
    ///     .run_async(async |order| Ok([OutputRecord::to("invoices").value(price(&order).await?)]))
    ///     .await;
    /// outcome.and(processor.close().await)
    /// # }
    /// ```
    ///
    /// # Errors
    /// The function's first error. Nothing of that record or of later ones is committed, and the next run begins with it. The
    /// records before it are committed first. Also the errors of [`Processor::run`], except `Closed`.
    pub async fn run_async<F, I, E>(&mut self, mut transform: impl FnMut(Record) -> F) -> Result<(), E>
    where
        F: Future<Output = Result<I, E>>,
        I: IntoIterator<Item = OutputRecord>,
        E: From<Error>,
    {
        let mut work = Work::default();
        let error = loop {
            let Some(input) = self.next_input(&mut work).await? else { return Ok(()) };
            let began = clock::now();
            match transform(input.clone()).await {
                Ok(outputs) => work.add(&input, outputs),
                Err(error) => break error,
            }
            work.duration += clock::now().saturating_duration_since(began);
        };

        // With the earlier records committed, a seek past the failed one skips only that. `is_uncommitted` stays set for it.
        self.consumer.health().count_failures(1);
        if !work.is_empty()
            && let Err(error) = self.commit(work).await
        {
            tracing::warn!("cannot commit the records before the one that failed: {error}");
            drop(self.end_transaction().await);
        }
        self.delay_next_attempt();
        Err(error)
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

    /// The next record for `work`, which is committed and emptied whenever it is complete. `None` after a stop.
    async fn next_input(&mut self, work: &mut Work) -> Result<Option<Record>, Error> {
        while !(work.is_empty() && self.consumer.health().is_stopping()) {
            match self.step(work).await {
                Ok(Some(input)) => return Ok(Some(input)),
                Ok(None) => {}
                Err(error) => self.recover(error).await?,
            }
        }
        Ok(None)
    }

    /// Takes a record if one belongs in the same transaction, and otherwise commits. After an error, `work` is empty.
    async fn step(&mut self, work: &mut Work) -> Result<Option<Record>, Error> {
        let event = if work.is_empty() {
            let health = self.consumer.health().clone();
            tokio::select! {
                biased;
                () = health.stopped() => Ok(None),
                event = self.first_event() => event,
            }
        } else if work.is_full() {
            Ok(None)
        } else {
            self.consumer.try_next_event()
        };

        // A change of the assignment ends the transaction: a revoked partition is released with the next request, and a new one
        // is not positioned yet. So does an error, or a stopped partition could keep the others from ever committing.
        let mut result = Ok(None);
        match event {
            Ok(Some(ConsumerEvent::Record(input))) => {
                self.is_uncommitted = true;
                return Ok(Some(input));
            }
            Ok(Some(ConsumerEvent::Assigned(partitions))) => self.unpositioned.extend(partitions),
            Ok(Some(ConsumerEvent::Lost(_))) => *work = Work::default(),
            Ok(Some(ConsumerEvent::Revoked(_)) | None) => {}
            Err(error) => result = Err(error),
        }
        if !work.is_empty() {
            self.commit(std::mem::take(work)).await?;
            self.is_uncommitted = false;
        }
        result
    }

    /// Recovers from the previous transaction if that did not commit, and waits for the first event of the next one.
    async fn first_event(&mut self) -> Result<Option<ConsumerEvent>, Error> {
        if let Some(at) = self.retry_at {
            tokio::time::sleep_until(at.into()).await;
            self.retry_at = None;
        }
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
        self.consumer.next_event().await
    }

    async fn commit(&mut self, work: Work) -> Result<(), Error> {
        let written = self.write(work).await;
        match written {
            Ok(()) => self.failures = 0,
            Err(_) => self.consumer.health().count_failures(1),
        }
        written
    }

    /// One transaction.
    async fn write(&mut self, work: Work) -> Result<(), Error> {
        self.producer.begin()?;
        self.producer.send_offsets(&self.consumer, work.offsets)?;

        let mut topics: Vec<&str> = work.outputs.iter().map(|output| &*output.topic).collect();
        topics.dedup();
        self.producer.prefetch_metadata(&topics).await;

        for output in &work.outputs {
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
        self.producer.commit().await
    }

    /// Prepares the next attempt. Returns the error if the application must know it.
    async fn recover(&mut self, error: Error) -> Result<(), Error> {
        self.delay_next_attempt();
        if let State::Fenced(fenced) = &self.producer.state {
            return Err(fenced.clone());
        }
        if !is_recoverable(&error) {
            // Readers of the output need not wait for the timeout. If this fails too, the first error says more.
            drop(self.end_transaction().await);
            return Err(error);
        }
        tracing::warn!("a transaction failed, continuing at the committed offsets: {error}");
        self.consumer.health().count_retry();
        Ok(())
    }

    fn delay_next_attempt(&mut self) {
        self.retry_at = Some(clock::now() + retry::backoff(self.failures, clock::random()));
        self.failures = self.failures.saturating_add(1);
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
