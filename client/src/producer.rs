//! The producer: sends records and returns acknowledgements.
//!
//! `send` copies a record into the open batch of its partition. Each producer has one background task, which takes the batches
//! from there and handles sequence numbers, streams and retries. See `producer/task.rs`.

mod agenda;
mod answers;
mod brokers;
mod checks;
mod dispatch;
mod shared;
mod silence;
mod stream;
mod task;

use std::fmt;
use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use caudal_proto::batch::Codec;

use crate::client::Client;
use crate::config::{Acks, ProducerConfig};
use crate::delay::DueTime;
use crate::delivery::{Deliveries, Delivery, SendAllError};
use crate::error::{Error, ErrorKind};
use crate::record::NewRecord;
use crate::status::Status;
use shared::{Entry, Shared};

/// Builds a [`Producer`].
#[derive(Debug, Clone)]
pub struct ProducerBuilder {
    client: Client,
    config: ProducerConfig,
}

impl ProducerBuilder {
    pub(crate) fn new(client: Client) -> Self {
        ProducerBuilder { client, config: ProducerConfig::default() }
    }

    /// Replaces the entire configuration.
    pub fn config(self, config: ProducerConfig) -> Self {
        ProducerBuilder { config, ..self }
    }

    /// When a record is acknowledged. The default is [`Acks::All`].
    pub fn acks(mut self, acks: Acks) -> Self {
        self.config.acks = acks;
        self
    }

    /// The compression of whole batches. The default is none.
    pub fn codec(mut self, codec: Codec) -> Self {
        self.config.codec = codec;
        self
    }

    /// How long a batch waits for more records. Zero sends what is there.
    pub fn linger(mut self, linger: Duration) -> Self {
        self.config.linger = linger;
        self
    }

    /// The largest batch before compression, in bytes.
    pub fn batch_bytes(mut self, bytes: usize) -> Self {
        self.config.batch_bytes = bytes;
        self
    }

    /// How many bytes of unacknowledged records are held.
    pub fn buffer_bytes(mut self, bytes: usize) -> Self {
        self.config.buffer_bytes = bytes;
        self
    }

    /// Whether each record is written only once, even after retries. On by default.
    pub fn idempotent(mut self, idempotent: bool) -> Self {
        self.config.idempotent = idempotent;
        self
    }

    /// How many batches of one partition may be unanswered, 1 to 5.
    pub fn in_flight(mut self, batches: usize) -> Self {
        self.config.in_flight = batches;
        self
    }

    /// How long a record may remain unacknowledged, including retries.
    pub fn delivery_timeout(mut self, timeout: Duration) -> Self {
        self.config.delivery_timeout = timeout;
        self
    }

    /// Starts the producer; its task runs on the current tokio runtime. Connections are opened when there are records.
    ///
    /// # Errors
    /// [`ErrorKind::Invalid`] for a value outside its range.
    pub async fn build(self) -> Result<Producer, Error> {
        self.config.check()?;
        let client = Arc::new(AssertUnwindSafe(self.client.clone()));
        Ok(Producer { client, shared: Shared::start(self.client, self.config) })
    }
}

/// Sends records. It is cheap to clone; clones share the batches, the memory limit and the order.
///
/// Records of one partition keep the order of their `send` calls. When the last clone is dropped, records that were sent are
/// still delivered in the background as long as the runtime exists. [`Producer::close`] waits for that.
#[derive(Clone)]
pub struct Producer {
    shared: Arc<Entry>,
    /// The wrapper preserves the auto traits of `Producer`, which are part of its interface.
    client: Arc<AssertUnwindSafe<Client>>,
}

impl fmt::Debug for Producer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Producer").field("buffered_bytes", &self.buffered_bytes()).finish_non_exhaustive()
    }
}

/// Why [`Producer::try_send`] did not accept a record.
#[derive(Clone)]
pub enum TrySendError {
    /// The buffer is full: wait for deliveries, or use [`Producer::send`].
    Full,
    /// The topic is being looked up: use [`Producer::send`] for the first record of a topic.
    TopicNotReady,
    /// The record can never be accepted.
    Failed(Error),
}

impl fmt::Display for TrySendError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TrySendError::Full => f.write_str("the producer's buffer is full: wait for deliveries"),
            TrySendError::TopicNotReady => f.write_str("the topic is being looked up: try again"),
            TrySendError::Failed(error) => error.fmt(f),
        }
    }
}

/// For people, as for [`Error`].
impl fmt::Debug for TrySendError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TrySendError::Failed(error) => fmt::Debug::fmt(error, f),
            TrySendError::Full | TrySendError::TopicNotReady => fmt::Display::fmt(self, f),
        }
    }
}

impl std::error::Error for TrySendError {}

impl Producer {
    /// Accepts a record. If necessary, it waits for space in the buffer and for the topic's metadata. When this returns, the
    /// record will be sent in the background; await the [`Delivery`] for the receipt.
    ///
    /// # Errors
    /// `NotFound` for an unknown topic or partition; `Invalid` for a record above the topic's limit, or without a key in a
    /// compacted topic; `TimedOut` if there is no space, or no metadata, within the delivery timeout; `Closed` after
    /// [`Producer::close`].
    pub async fn send(&self, record: NewRecord<'_>) -> Result<Delivery, Error> {
        // Without this, a sender that never has to wait would block the producer's task on a runtime with one thread.
        tokio::task::consume_budget().await;
        match self.shared.try_send(&record) {
            Ok(delivery) => Ok(delivery),
            Err(TrySendError::Failed(_)) => {
                self.shared.rechecked(record.topic).await;
                self.shared.send_slowly(&record).await
            }
            Err(TrySendError::Full | TrySendError::TopicNotReady) => self.shared.send_slowly(&record).await,
        }
    }

    /// Like [`Producer::send`], for a record that is delivered later. Its topic must be an input of a queue that was created with
    /// [`QueueBuilder::forward_to`](crate::administration::queues::QueueBuilder::forward_to). The record appears in that queue's target at `time`, or
    /// immediately if that has passed. The [`Delivery`] confirms that the record is stored, and does not wait until then.
    ///
    /// ```no_run
    /// # use std::time::{Duration, SystemTime};
    /// # async fn run(client: caudal_client::Client) -> Result<(), caudal_client::Error> {
    /// client.admin().new_queue("timer").topic("later").forward_to("reminders").create().await?;
    /// let producer = client.producer().build().await?;
    /// let record = caudal_client::NewRecord::to("later").value("booking-17");
    /// producer.deliver_at(record, SystemTime::now() + Duration::from_secs(3600)).await?.await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// `Invalid` if the time is not between the years 2001 and 2286, or if no queue forwards the topic, which is checked again
    /// every 10 seconds; otherwise as [`Producer::send`].
    pub async fn deliver_at(&self, record: NewRecord<'_>, time: SystemTime) -> Result<Delivery, Error> {
        let due = DueTime::checked(&self.client, record.topic, time).await?;
        let headers = due.headers(&record);
        self.send(record.headers(&headers)).await
    }

    /// Accepts records in their order, as [`Producer::send`] does for each. This is the fastest way for small records: many
    /// share one lock and one reading of the clock. Records of other clones may come between them. If the call is cancelled,
    /// some of the first records may be sent.
    ///
    /// # Errors
    /// The first record that [`Producer::send`] would not accept ends the call. The records before it are sent.
    pub async fn send_all(&self, records: &[NewRecord<'_>]) -> Result<Deliveries, SendAllError> {
        let mut accepted = Deliveries::default();
        while let rest @ [next, ..] = &records[accepted.len()..] {
            tokio::task::consume_budget().await;
            if !self.shared.try_send_some(rest, &mut accepted) {
                if self.shared.lacks(next.topic) {
                    self.shared.prefetch_metadata(rest.iter().map(|record| record.topic));
                }
                match self.send(*next).await {
                    Ok(delivery) => accepted.push_sent(&delivery),
                    Err(error) => return Err(SendAllError { error, accepted }),
                }
            }
        }
        Ok(accepted)
    }

    /// Starts to look up these topics together, and does not wait. Otherwise [`Producer::send`] spends a round trip on the first
    /// record of each topic. A topic that does not exist is an error of `send`, not of this call.
    pub fn prefetch_metadata(&self, topics: &[&str]) {
        self.shared.prefetch_metadata(topics.iter().copied());
    }

    /// Accepts a record if that is possible without waiting: no memory allocation, and one short lock.
    ///
    /// # Errors
    /// See [`TrySendError`].
    pub fn try_send(&self, record: NewRecord<'_>) -> Result<Delivery, TrySendError> {
        self.shared.try_send(&record)
    }

    /// Sends all batches without waiting for the linger time, and waits until every earlier record is acknowledged or has
    /// failed.
    ///
    /// # Errors
    /// The first failure of any record since the last `flush`, even if its delivery was already checked.
    pub fn flush(&self) -> impl Future<Output = Result<(), Error>> + Send + '_ {
        self.shared.flush()
    }

    /// Accepts no more records, delivers those that are there, and stops. Later calls on any clone fail with `Closed`.
    ///
    /// # Errors
    /// See [`Producer::flush`].
    pub async fn close(&self) -> Result<(), Error> {
        self.shared.close().await
    }

    /// How many bytes of records are not acknowledged yet.
    pub fn buffered_bytes(&self) -> usize {
        self.shared.buffered_bytes()
    }

    /// A snapshot for a readiness probe or for metrics. It takes one short lock, and does not wait for a broker. If the producer
    /// has no connection yet, the call makes it check the cluster in the background, and a later snapshot has the result.
    pub fn status(&self) -> Status {
        self.shared.status()
    }
}

/// The error of a closed producer.
fn closed() -> Error {
    Error::new(ErrorKind::Closed, "the producer is closed: create a new one")
}
