//! The consumer: reads records from partitions.
//!
//! Each consumer has one background task, which keeps the fetch streams and fills a buffer of limited size; `next` takes
//! batches from it and decodes them. See `consumer/task.rs`. A consumer in a group has a second task for the membership and the
//! assigned partitions: `consumer/member.rs`.

mod assignment;
mod buffer;
mod checks;
mod claims;
mod concurrent;
mod decode;
mod errors;
mod grouped;
mod handle;
mod lease;
mod member;
mod records;
mod same_shard;
mod schedule;
mod session;
mod sharing;
mod start_offsets;
mod streams;
mod subscription;
mod task;
mod unmatched;

use std::fmt;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use crate::client::Client;
use crate::config::{ConsumerConfig, OutOfRange};
use crate::control::Control;
use crate::error::{Error, ErrorKind};
use crate::group::{GroupConfig, Subscription};
use crate::health::Health;
use crate::record::Record;

pub use assignment::Assignment;
pub use decode::RecordBatch;
pub use grouped::ConsumerEvent;
pub use records::Records;
pub(crate) use session::find as find_coordinator;

/// Builds a [`Consumer`].
#[derive(Debug, Clone)]
pub struct ConsumerBuilder {
    client: Client,
    settings: Settings,
    subscription: Subscription,
}

/// The settings of a new consumer: its public configuration, which must not change, and settings that were added later.
#[derive(Debug, Clone, Default)]
struct Settings {
    config: ConsumerConfig,
    /// A batch that no reader can decode is skipped, instead of being an error.
    skips_unreadable: bool,
    isolation: Isolation,
}

impl ConsumerBuilder {
    pub(crate) fn new(client: Client) -> Self {
        ConsumerBuilder { client, settings: Settings::default(), subscription: Subscription::default() }
    }

    /// The consumer's group: a name, or a [`GroupConfig`].
    pub fn group(mut self, group: impl Into<GroupConfig>) -> Self {
        self.settings.config.group = Some(group.into());
        self
    }

    /// The topics whose partitions the group assigns to its members: names, or a [`Subscription`] with a pattern.
    pub fn subscribe(mut self, topics: impl Into<Subscription>) -> Self {
        self.subscription = topics.into();
        self
    }

    /// Replaces the entire [`ConsumerConfig`].
    pub fn config(mut self, config: ConsumerConfig) -> Self {
        self.settings.config = config;
        self
    }

    /// How many bytes of fetched batches are held until the application takes them.
    pub fn buffer_bytes(mut self, bytes: usize) -> Self {
        self.settings.config.buffer_bytes = bytes;
        self
    }

    /// The largest size of a batch after decompression.
    pub fn inflate_bytes_max(mut self, bytes: usize) -> Self {
        self.settings.config.inflate_bytes_max = bytes;
        self
    }

    /// Makes a batch that no reader can decode an error, with `offset` and `last_offset` in the metadata. The partition then
    /// stops there, and a seek to a place after `last_offset` continues it. This is the default. Brokers reject such batches,
    /// but older topics may contain some, and so may logs that did not come through a broker.
    pub fn stop_at_unreadable(mut self) -> Self {
        self.settings.skips_unreadable = false;
        self
    }

    /// Skips a batch that no reader can decode, with a warning in the log. A group then commits an offset after its records.
    pub fn skip_unreadable(mut self) -> Self {
        self.settings.skips_unreadable = true;
        self
    }

    /// Which records of transactions are read. The default is [`Isolation::Committed`].
    pub fn isolation(mut self, isolation: Isolation) -> Self {
        self.settings.isolation = isolation;
        self
    }

    /// What to do if the requested offset is not in the log.
    pub fn out_of_range(mut self, policy: OutOfRange) -> Self {
        self.settings.config.out_of_range = policy;
        self
    }

    /// How long a stream may be idle before the broker reports the ends of the partitions.
    pub fn heartbeat(mut self, heartbeat: Duration) -> Self {
        self.settings.config.heartbeat = heartbeat;
        self
    }

    /// Starts the consumer; its task runs on the current tokio runtime. A consumer in a group has joined it when this returns,
    /// and may already have partitions. A consumer without a group has none until [`Consumer::assign`].
    ///
    /// # Errors
    /// [`ErrorKind::Invalid`] for a value outside its range, or if only one of group and subscription is set; errors of the
    /// group's coordinator, for example for a pattern that does not compile; `TimedOut` if no coordinator is found.
    pub async fn build(self) -> Result<Consumer, Error> {
        self.settings.config.check()?;
        let group = self.settings.config.group.clone();
        let missing = match &group {
            Some(_) if self.subscription.is_empty() => {
                Some("`subscribe`, which names the topics that the group reads")
            }
            None if !self.subscription.is_empty() => {
                Some("`group`, whose members share the subscribed topics")
            }
            _ => None,
        };
        if let Some(missing) = missing {
            return Err(Error::new(
                ErrorKind::Invalid,
                format!("the consumer builder needs a call to {missing}"),
            ));
        }
        let handle = handle::Handle::start(self.client, self.settings);
        if let Some(group) = group {
            handle.join(group, self.subscription).await?;
        }
        Ok(Consumer { handle, current: None })
    }
}

/// Which records of transactions a consumer gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum Isolation {
    /// Records outside transactions, and those of committed transactions. Reading waits where the oldest unfinished transaction
    /// of a partition begins, and that offset is also [`Start::End`].
    #[default]
    Committed,
    /// All records as soon as they are written, even if their transaction is open or aborted.
    Uncommitted,
}

/// The place where reading starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Start {
    /// The first record of the log.
    Start,
    /// The end of the log: only new records are read.
    End,
    /// This offset.
    Offset(i64),
    /// This many offsets after the first record of the log, but not beyond the end.
    AfterStart(i64),
    /// This many offsets before the end, but not before the first record of the log.
    BeforeEnd(i64),
    /// The first record whose timestamp is at or after this, in milliseconds since the epoch; if there is none, the end.
    TimestampMs(i64),
}

/// The ends of a partition, as its leader last reported them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Tail {
    /// The first offset that readers may see.
    pub log_start: i64,
    /// The first offset that readers may not see yet. A reader that has read everything is at this offset.
    pub high_watermark: i64,
}

/// Reads records from partitions that are assigned with [`Consumer::assign`] or, for a member of a group, from those that the
/// group assigns.
///
/// Records of one partition arrive in order; partitions alternate after each batch. If a connection breaks or a leader changes,
/// reading continues at the next offset without an error. A batch that was stored as its producer sent it, but that no reader
/// can decode (for example because its decompressed size has no end), is an error of its partition
/// ([`ConsumerBuilder::skip_unreadable`]).
///
/// To handle several records at a time, use [`Consumer::handle_concurrently`].
/// [`Consumer::control`] stops it gracefully, and reports its status.
///
/// # Errors
/// It is safe to log an error and to continue: a call that fails or is cancelled skips no record. An error of one partition
/// stops only that partition, until a [`Consumer::seek`]. After [`ErrorKind::Denied`], the consumer tries again by itself. As
/// long as errors remain, one of them is returned again every second.
///
/// # In a group
/// Instances of a service that use the same group name share the partitions of the topics:
///
/// ```no_run
/// # async fn run(client: caudal_client::Client) -> Result<(), caudal_client::Error> {
/// # fn handle(record: &caudal_client::Record) {}
/// let mut consumer = client.consumer().group("billing").subscribe(["orders"]).build().await?;
/// while let Some(record) = consumer.next().await? {
///     handle(&record);
/// }
/// # Ok(())
/// # }
/// ```
///
/// A record counts as handled when the next one is requested, or when [`Consumer::commit`] is called. The offsets of handled
/// records are committed every two seconds, before a partition moves to another instance, and at the end. So every record is
/// handled **at least once**: if an instance is killed, another one handles again what was not committed.
///
/// A new instance gets its partitions when the others have finished their current records. An instance that ends with
/// [`Consumer::close`] is replaced immediately; one that was killed, after the session timeout. Handling a record may take any
/// time, and may even block the thread, because heartbeats are sent from a separate thread. [`ConsumerBuilder::buffer_bytes`]
/// limits what is fetched in advance. [`GroupConfig`] has the timeouts and all other settings.
///
/// # Stronger than at least once
/// * **If the results are records**, a [`Processor`](crate::Processor) writes them exactly once.
/// * **Make it harmless to handle a record twice.** Topic, partition and offset identify a record uniquely: use them as the key
///   of what you write.
/// * **Store the offset together with the result**, in one transaction of your database. Switch automatic commits off, read
///   with [`Consumer::next_event`], and when partitions are assigned, [`Consumer::seek`] to the offset in the database:
///
/// ```no_run
/// # use caudal_client::{ConsumerEvent, GroupConfig, Start};
/// # struct Database;
/// # impl Database {
/// #     fn next_offset(&self, topic: &str, partition: i32) -> i64 { 0 }
/// #     fn write_with_offset(&self, record: &caudal_client::Record) {}
/// # }
/// # async fn run(client: caudal_client::Client, database: Database) -> Result<(), caudal_client::Error> {
/// let group = GroupConfig::new("billing").auto_commit(None);
/// let mut consumer = client.consumer().group(group).subscribe(["orders"]).build().await?;
/// while let Some(event) = consumer.next_event().await? {
///     match event {
///         ConsumerEvent::Assigned(partitions) => {
///             for (topic, partition) in partitions {
///                 let offset = database.next_offset(&topic, partition);
///                 consumer.seek(&topic, partition, Start::Offset(offset)).await?;
///             }
///         }
///         ConsumerEvent::Record(record) => database.write_with_offset(&record),
///         ConsumerEvent::Revoked(_) | ConsumerEvent::Lost(_) => {}
///     }
/// }
/// # Ok(())
/// # }
/// ```
/// * **At most once**, for actions that may be left out but must not happen twice: await [`Consumer::commit`] before you handle
///   the record.
pub struct Consumer {
    handle: handle::Handle,
    current: Option<RecordBatch>,
}

impl Consumer {
    /// A handle that stops this consumer gracefully, and reports its status.
    pub fn control(&self) -> Control {
        let shared = self.handle.shared();
        Control::new(shared.health.clone(), Arc::<buffer::Shared>::downgrade(shared))
    }

    pub(crate) fn health(&self) -> &Arc<Health> {
        &self.handle.shared().health
    }

    /// Starts reading a partition. Returns the first offset. If the partition is already assigned, it is assigned again.
    ///
    /// A loop that assigns partitions of one topic with the same `start`, and does not pause between its calls, shares the lookup
    /// of their offsets. [`Start::End`] is then the end at some time during the loop. For several topics, use
    /// [`Consumer::assign_many`].
    ///
    /// # Errors
    /// `NotFound` for an unknown topic or partition; errors of looking up the offset.
    pub async fn assign(&mut self, topic: &str, partition: i32, start: Start) -> Result<i64, Error> {
        self.begin(Assignment::new(topic, partition, start)).await
    }

    /// Like [`Consumer::assign`], but stops before the offset `stop`. When every assigned partition has reached its stop,
    /// [`Consumer::next`] returns `None`.
    ///
    /// # Errors
    /// See [`Consumer::assign`].
    pub async fn assign_until(
        &mut self,
        topic: &str,
        partition: i32,
        start: Start,
        stop: i64,
    ) -> Result<i64, Error> {
        self.begin(Assignment::new(topic, partition, start).until(stop)).await
    }

    /// Like [`Consumer::assign`], for any number of partitions and topics, whose lookups share their round trips. Returns the
    /// first offsets, in the order of the assignments.
    ///
    /// ```no_run
    /// # use caudal_client::{Assignment, Start};
    /// # async fn run(mut consumer: caudal_client::Consumer) -> Result<(), caudal_client::Error> {
    /// let orders = Assignment::new("orders", 0, Start::Start);
    /// let refunds = Assignment::new("refunds", 3, Start::Offset(42)).until(100);
    /// consumer.assign_many(&[orders, refunds]).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// See [`Consumer::assign`]. After an error, none of the assignments has taken effect.
    pub async fn assign_many(&mut self, assignments: &[Assignment<'_>]) -> Result<Vec<i64>, Error> {
        let offsets = self.handle.assign_many(assignments).await?;
        for assignment in assignments {
            self.forget(assignment.topic, assignment.partition);
        }
        Ok(offsets)
    }

    async fn begin(&mut self, assignment: Assignment<'_>) -> Result<i64, Error> {
        let offset = self.handle.assign(assignment).await?;
        self.forget(assignment.topic, assignment.partition);
        Ok(offset)
    }

    /// Stops reading a partition, and drops its buffered records.
    ///
    /// # Errors
    /// `NotFound` if it is not assigned.
    pub async fn unassign(&mut self, topic: &str, partition: i32) -> Result<(), Error> {
        self.handle.unassign(topic, partition)?;
        self.forget(topic, partition);
        Ok(())
    }

    /// Continues at another place, and drops the partition's buffered records. Returns the new offset. A partition that stopped
    /// after an error continues as well. If the call fails or is cancelled, the position does not change.
    ///
    /// # Errors
    /// `NotFound` if the partition is not assigned; errors of looking up the offset.
    pub async fn seek(&mut self, topic: &str, partition: i32, to: Start) -> Result<i64, Error> {
        let offset = self.handle.seek(topic, partition, to).await?;
        self.forget(topic, partition);
        Ok(offset)
    }

    /// Pauses a partition until [`Consumer::resume`]. Its buffered records are dropped and fetched again later, so that it uses
    /// no memory.
    ///
    /// # Errors
    /// `NotFound` if the partition is not assigned.
    pub async fn pause(&mut self, topic: &str, partition: i32) -> Result<(), Error> {
        let at = self.forget(topic, partition);
        self.handle.pause(topic, partition, at)
    }

    /// Continues where [`Consumer::pause`] stopped.
    ///
    /// # Errors
    /// `NotFound` if the partition is not assigned.
    pub async fn resume(&mut self, topic: &str, partition: i32) -> Result<(), Error> {
        self.handle.resume(topic, partition)
    }

    /// Waits for the next record. Returns `None` after [`Control::stop`], and when every assigned partition has reached the
    /// offset that was given to [`Consumer::assign_until`]. Cancel safe.
    ///
    /// # Errors
    /// `Damaged` for a batch that does not validate, with `topic`, `partition` and `offset` in the metadata; `OutOfRange`,
    /// `NotFound`, `Denied` and other errors of one partition; `Invalid` if nothing is assigned.
    pub async fn next(&mut self) -> Result<Option<Record>, Error> {
        self.settle();
        // Without this, a task that always finds a record would keep others from running.
        tokio::task::consume_budget().await;
        std::future::poll_fn(|cx| self.poll_record(cx)).await
    }

    /// The next record, if one is buffered. Never waits, so `None` can also mean that there is none yet.
    ///
    /// # Errors
    /// See [`Consumer::next`].
    pub fn try_next(&mut self) -> Result<Option<Record>, Error> {
        let mut cx = Context::from_waker(std::task::Waker::noop());
        match self.poll_record(&mut cx) {
            Poll::Ready(answer) => answer,
            Poll::Pending => Ok(None),
        }
    }

    /// The records as a `Stream`, for a consumer without a group or without automatic commits:
    ///
    /// ```no_run
    /// use tokio_stream::StreamExt;
    /// # async fn run(mut consumer: caudal_client::Consumer) -> Result<(), caudal_client::Error> {
    /// let mut records = consumer.records();
    /// while let Some(record) = records.try_next().await? {
    ///     println!("{}", record.offset);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// With automatic commits, the stream has only an error of kind `Invalid`. Combinators such as `buffered` and `chunks` take
    /// records before the earlier ones are finished, so the consumer could not tell which ones it may commit. Use
    /// [`Consumer::next`] or [`Consumer::handle_concurrently`] there.
    pub fn records(&mut self) -> Records<'_> {
        Records::new(self)
    }

    /// The rest of the current batch, or the next batch, as an iterator of records: faster than one record at a time. `None`
    /// has the same meaning as for [`Consumer::next`]. Cancel safe. When the next batch is requested, records that were not
    /// taken are skipped; in a group, the whole batch counts as handled then, and not before.
    ///
    /// # Errors
    /// See [`Consumer::next`]; the iterator returns the same errors.
    pub async fn next_batch(&mut self) -> Result<Option<RecordBatch>, Error> {
        std::future::poll_fn(|cx| {
            if let Some(batch) = &self.current {
                if self.health().is_stopping() {
                    return Poll::Ready(Ok(None));
                }
                ready!(batch.poll_session(cx));
                return Poll::Ready(Ok(self.current.take()));
            }
            self.handle.poll(cx, false).map_ok(|item| match item {
                handle::Item::Batch(batch) => Some(batch),
                handle::Item::Change(_) | handle::Item::End => None,
            })
        })
        .await
    }

    /// Requesting more means that everything taken so far is handled, even if the request is then cancelled.
    fn settle(&self) {
        if let Some(batch) = &self.current {
            batch.settle();
        }
    }

    fn poll_record(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Record>, Error>> {
        self.poll_event(cx, false).map_ok(|event| match event {
            Some(ConsumerEvent::Record(record)) => Some(record),
            _ => None,
        })
    }

    fn poll_event(
        &mut self,
        cx: &mut Context<'_>,
        listens: bool,
    ) -> Poll<Result<Option<ConsumerEvent>, Error>> {
        loop {
            self.settle();
            if let Some(batch) = &mut self.current {
                // The batch stays, so that its remaining records do not count as handled.
                if self.handle.shared().health.is_stopping() {
                    return Poll::Ready(Ok(None));
                }
                ready!(batch.poll_session(cx));
                match batch.next() {
                    Some(answer) => return Poll::Ready(answer.map(|record| Some(record.into()))),
                    None => self.current = None,
                }
            }
            match self.handle.poll(cx, listens) {
                Poll::Ready(Ok(handle::Item::Batch(batch))) => self.current = Some(batch),
                Poll::Ready(Ok(handle::Item::Change(change))) => return Poll::Ready(Ok(Some(change.into()))),
                Poll::Ready(Ok(handle::Item::End)) => return Poll::Ready(Ok(None)),
                Poll::Ready(Err(error)) => return Poll::Ready(Err(error)),
                Poll::Pending => return Poll::Pending,
            }
        }
    }

    /// The next record of a partition will have this offset or a higher one. `None` if the partition is not assigned.
    pub fn position(&self, topic: &str, partition: i32) -> Option<i64> {
        let at_hand = self.current.as_ref().filter(|batch| batch.topic_partition() == (topic, partition));
        at_hand.map(RecordBatch::next_offset).or_else(|| self.handle.position(topic, partition))
    }

    /// The last reported ends of a partition; `None` before the first report.
    pub fn tail(&self, topic: &str, partition: i32) -> Option<Tail> {
        self.handle.tail(topic, partition)
    }

    /// The number of offsets between the position and the last reported high watermark. There may be fewer records.
    pub fn lag(&self, topic: &str, partition: i32) -> Option<i64> {
        let position = self.position(topic, partition)?;
        self.tail(topic, partition).map(|tail| (tail.high_watermark - position).max(0))
    }

    /// The assigned partitions.
    pub fn assignment(&self) -> Vec<(Arc<str>, i32)> {
        self.handle.assignment()
    }

    /// Drops the current batch if it belongs to this partition. Returns the position in it, unless its assignment has ended.
    ///
    /// The partition's cursor is already past that batch. So the caller must move the cursor too, with no await and no possible
    /// error in between: otherwise the rest of the batch is skipped.
    fn forget(&mut self, topic: &str, partition: i32) -> Option<i64> {
        let at_hand = self.current.take_if(|batch| batch.topic_partition() == (topic, partition));
        let assigned = at_hand.filter(|batch| batch.progress().is_none_or(|progress| !progress.is_over()));
        assigned.map(|batch| batch.next_offset())
    }
}

impl fmt::Debug for Consumer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Consumer").field("assignment", &self.assignment()).finish_non_exhaustive()
    }
}
