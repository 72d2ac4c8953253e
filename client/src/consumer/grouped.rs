//! The methods of a consumer that belongs to a group.

use std::future::Future;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use super::Consumer;
use super::claims::Change;
use crate::client::Client;
use crate::error::Error;
use crate::group::{NewOffset, Subscription};
use crate::record::Record;

/// The result of [`Consumer::next_event`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConsumerEvent {
    /// The next record.
    Record(Record),
    /// These partitions are assigned to this consumer, and their records come next. [`Consumer::seek`] can start at another
    /// place than the committed offset, and [`Consumer::pause`] can delay the start.
    Assigned(Vec<(Arc<str>, i32)>),
    /// The group revokes these partitions and waits. No more of their records are returned, and they are released when the next
    /// event is requested. Finish your current records and, if automatic commits are off, call [`Consumer::commit`].
    Revoked(Vec<(Arc<str>, i32)>),
    /// These partitions are lost, and other members may have them: the consumer sent no heartbeat within its session timeout,
    /// or did not release them in time. Another member handles again what is not committed.
    Lost(Vec<(Arc<str>, i32)>),
}

impl From<Record> for ConsumerEvent {
    fn from(record: Record) -> Self {
        ConsumerEvent::Record(record)
    }
}

impl From<Change> for ConsumerEvent {
    fn from(change: Change) -> Self {
        match change {
            Change::Assigned(keys) => ConsumerEvent::Assigned(keys),
            Change::Revoked(keys) => ConsumerEvent::Revoked(keys),
            Change::Lost(keys) => ConsumerEvent::Lost(keys),
        }
    }
}

impl Consumer {
    /// Like [`Consumer::next`], but also returns changes of the assignment. After the first call, revoked partitions wait until
    /// the application has been told and calls again. Cancel safe.
    ///
    /// # Errors
    /// See [`Consumer::next`].
    pub async fn next_event(&mut self) -> Result<Option<ConsumerEvent>, Error> {
        self.settle();
        tokio::task::consume_budget().await;
        std::future::poll_fn(|cx| self.poll_event(cx, true)).await
    }

    /// The next event, if there is one without waiting.
    pub(crate) fn try_next_event(&mut self) -> Result<Option<ConsumerEvent>, Error> {
        match self.poll_event(&mut Context::from_waker(Waker::noop()), true) {
            Poll::Ready(event) => event,
            Poll::Pending => Ok(None),
        }
    }

    pub(crate) fn client(&self) -> &Client {
        self.handle.client()
    }

    /// The group's name, the member's id, and its epoch when the last record was taken.
    pub(crate) fn membership(&self) -> Result<(String, String, i32), Error> {
        self.handle.membership()
    }

    /// Where reading began when the group assigned the partition; `None` if it is not assigned.
    pub(crate) fn first_offset(&self, partition: &(Arc<str>, i32)) -> Option<i64> {
        self.handle.first_offset(partition)
    }

    /// Replaces the topics of the subscription: names, or a [`Subscription`] with a pattern. If the coordinator rejects them,
    /// the next call for a record returns the error.
    ///
    /// # Errors
    /// `Invalid` for a consumer without a group.
    pub fn subscribe(&mut self, topics: impl Into<Subscription>) -> Result<(), Error> {
        self.handle.subscribe(topics.into())
    }

    /// Commits every record that was taken, including the current one: the call means that they are all handled. The commit has
    /// started when this returns. Await the future to know that it is synced on a majority, or drop it.
    ///
    /// # Errors
    /// Errors of the future: `Fenced` or `Invalid` if a partition went to another member, which handles its records again;
    /// `TimedOut`; `Invalid` for a consumer without a group.
    pub fn commit(&self) -> impl Future<Output = Result<(), Error>> + Send + use<> {
        self.handle.commit()
    }

    /// Like [`Consumer::commit`], but with explicit offsets, for an application that handles records in parallel and keeps
    /// track of its own progress. Switch automatic commits off for that.
    ///
    /// # Errors
    /// See [`Consumer::commit`]. Nothing is committed for a partition that is rejected.
    pub fn commit_offsets(
        &self,
        offsets: Vec<NewOffset>,
    ) -> impl Future<Output = Result<(), Error>> + Send + use<> {
        self.handle.commit_offsets(offsets)
    }

    /// Commits what is handled, unless automatic commits are off, and leaves the group, so that other members continue
    /// immediately. The last record that was taken does not count as handled until another one is requested. So if nothing has
    /// failed, call [`Consumer::commit`] first: then no other member repeats that record. A consumer that is dropped does the
    /// same in the background, if the process runs for a moment longer.
    ///
    /// A consumer with an [`instance_id`](crate::GroupConfig::instance_id) is expected to return: its partitions wait for it
    /// until its session timeout, and go to other members only then. If it will not return, call [`Consumer::leave`].
    ///
    /// # Errors
    /// The last offsets could not be committed: other members handle these records again.
    pub async fn close(self) -> Result<(), Error> {
        self.handle.close(false).await
    }

    /// Like [`Consumer::close`], but permanently: other members continue immediately even if the consumer has an
    /// [`instance_id`](crate::GroupConfig::instance_id).
    ///
    /// # Errors
    /// See [`Consumer::close`].
    pub async fn leave(self) -> Result<(), Error> {
        self.handle.close(true).await
    }
}
