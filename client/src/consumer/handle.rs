//! The consumer's part of the state that it shares with its tasks.

use std::future::Future;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};

use super::assignment::{Assignment, Resolver};
use super::buffer::{Key, Next, Part, Shared, State};
use super::claims::{Change, Group};
use super::decode::RecordBatch;
use super::{Settings, Start, Tail, member, task};
use crate::client::Client;
use crate::commits::Offset;
use crate::cursor::Cursor;
use crate::error::{Error, ErrorKind};
use crate::group::{GroupConfig, NewOffset, Subscription};
use crate::metadata::Topic;

/// The task takes each preparation during the next request, so few can wait.
const PREPARATIONS_MAX: usize = 4;

/// The result of a request.
pub(super) enum Item {
    Batch(RecordBatch),
    Change(Change),
    /// Every partition has reached its stop, or the consumer is stopping.
    End,
}

/// The consumer's part. When it is dropped, the tasks end.
pub(super) struct Handle {
    client: Client,
    shared: Arc<Shared>,
    resolver: Resolver,
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.shared.lock().closing = true;
        self.shared.wake.notify_one();
        self.shared.member.notify_one();
    }
}

impl Handle {
    /// Starts the task.
    pub(super) fn start(client: Client, settings: Settings) -> Handle {
        let shared = Shared::new(settings);
        let (prepare, preparations) = mpsc::channel(PREPARATIONS_MAX);
        tokio::spawn(task::run(client.clone(), shared.clone(), preparations));

        let resolver = Resolver::new(client.clone(), shared.clone(), prepare);
        Handle { client, shared, resolver }
    }

    /// Joins the group, and waits until the coordinator has sent the first assignment.
    pub(super) async fn join(&self, group: GroupConfig, subscription: Subscription) -> Result<(), Error> {
        let (name, limit) = (group.name.clone(), self.client.config().request_timeout);
        self.shared.lock().group = Some(Group::new(subscription, group.auto_commit.is_some()));
        let (joined, answer) = oneshot::channel();
        let member = member::run(self.client.clone(), self.shared.clone(), group, joined);
        self.client.background()?.spawn(member);
        match tokio::time::timeout(limit, answer).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(_)) => Err(member::ended()),
            Err(_) => {
                let message = format!("the consumer could not join group {name:?} within {limit:?}");
                Err(Error::new(ErrorKind::TimedOut, message))
            }
        }
    }

    pub(super) fn shared(&self) -> &Arc<Shared> {
        &self.shared
    }

    pub(super) fn client(&self) -> &Client {
        &self.client
    }

    /// The group's name, the member's id, and its epoch when the application took its last batch.
    pub(super) fn membership(&self) -> Result<(String, String, i32), Error> {
        let state = self.shared.lock();
        let (config, group) =
            self.shared.config.group.as_ref().zip(state.group.as_ref()).ok_or_else(no_group)?;
        Ok((config.name.clone(), group.member_id.clone(), group.taken_epoch))
    }

    /// Where reading began when the group assigned the partition.
    pub(super) fn first_offset(&self, key: &Key) -> Option<i64> {
        Some(self.shared.lock().parts.get(key)?.claim.as_ref()?.first)
    }

    /// Changes the subscription.
    pub(super) fn subscribe(&self, subscription: Subscription) -> Result<(), Error> {
        self.group(|state| {
            if let Some(group) = &mut state.group {
                group.subscription = subscription;
            }
        })
    }

    /// Changes the state that the member's task looks at.
    fn group(&self, change: impl FnOnce(&mut State)) -> Result<(), Error> {
        let mut state = self.shared.lock();
        if state.group.is_none() {
            return Err(no_group());
        }
        change(&mut state);
        drop(state);
        self.shared.member.notify_one();
        Ok(())
    }

    /// Starts to commit everything that was taken.
    pub(super) fn commit(&self) -> impl Future<Output = Result<(), Error>> + Send + use<> {
        let (answer, heard) = oneshot::channel();
        let put = self.group(|state| state.commit(Some(answer)));
        committed(put, heard, self.client.config().request_timeout)
    }

    /// Starts to commit these offsets.
    pub(super) fn commit_offsets(
        &self,
        offsets: Vec<NewOffset>,
    ) -> impl Future<Output = Result<(), Error>> + Send + use<> {
        let (answer, heard) = oneshot::channel();
        let put = self.group(|state| {
            let offsets = offsets.into_iter().map(|offset| {
                let key = (Arc::from(offset.topic.as_str()), offset.partition);
                let topic_id = state.parts.get(&key).map(|part| part.topic_id);
                let NewOffset { offset, leader_epoch, metadata, .. } = offset;
                (key, Offset { topic_id, offset, leader_epoch, metadata })
            });
            let offsets: Vec<_> = offsets.collect();
            if let Some(group) = &mut state.group {
                group.commits.put(offsets, Some(answer));
            }
        });
        committed(put, heard, self.client.config().request_timeout)
    }

    /// Ends the consumer: commits what is handled, and leaves the group. If it has an instance id, its partitions wait for it,
    /// unless it leaves `for_good`.
    pub(super) async fn close(self, for_good: bool) -> Result<(), Error> {
        let (answer, heard) = oneshot::channel();
        {
            let mut state = self.shared.lock();
            let Some(group) = &mut state.group else { return Ok(()) };
            group.leave_result = Some(answer);
            group.leaves_for_good = for_good;
        }
        drop(self);
        heard.await.unwrap_or_else(|_| Err(member::ended()))
    }

    /// Checks that the application, and not a group, assigns the partitions.
    fn chooses(&self) -> Result<(), Error> {
        if self.shared.lock().group.is_none() {
            return Ok(());
        }
        let message = "the group assigns this consumer's partitions: change its subscription, or build it without a group";
        Err(Error::new(ErrorKind::Invalid, message))
    }

    pub(super) async fn assign(&mut self, assignment: Assignment<'_>) -> Result<i64, Error> {
        self.chooses()?;
        let (topic, offset) = self.resolver.one(assignment).await?;
        Ok(self.begin(&assignment, &topic, offset))
    }

    pub(super) async fn assign_many(&self, assignments: &[Assignment<'_>]) -> Result<Vec<i64>, Error> {
        self.chooses()?;
        let resolved = self.resolver.many(assignments).await?;

        let each = assignments.iter().zip(resolved);
        Ok(each.map(|(assignment, (topic, offset))| self.begin(assignment, &topic, offset)).collect())
    }

    /// Starts reading at `offset`, and returns it.
    fn begin(&self, assignment: &Assignment<'_>, topic: &Topic, offset: i64) -> i64 {
        let part = Part::new(topic.id, Cursor::new(offset, assignment.stop));
        self.shared.lock().assign((topic.name.clone(), assignment.partition), part);
        self.shared.wake.notify_one();
        offset
    }

    pub(super) async fn seek(&self, topic: &str, partition: i32, to: Start) -> Result<i64, Error> {
        let key = self.key(topic, partition)?;
        let offset = self.resolver.offset(topic, None, partition, to).await?;
        self.shared.lock().rewind(&key, offset);
        self.shared.wake.notify_one();
        Ok(offset)
    }

    pub(super) fn unassign(&self, topic: &str, partition: i32) -> Result<(), Error> {
        self.chooses()?;
        let key = self.key(topic, partition)?;
        self.shared.lock().unassign(&key);
        self.shared.wake.notify_one();
        Ok(())
    }

    /// Pauses a partition at `at`, or at its position.
    pub(super) fn pause(&self, topic: &str, partition: i32, at: Option<i64>) -> Result<(), Error> {
        let key = self.key(topic, partition)?;
        let mut state = self.shared.lock();
        if let Some(part) = state.parts.get_mut(&key)
            && !part.paused
        {
            part.paused = true;
            // An error is cleared too. It must come after the records before it, which are dropped here.
            let at = at.unwrap_or(part.cursor.position());
            state.fetch_again(&key, at);
        }
        drop(state);
        self.shared.wake.notify_one();
        Ok(())
    }

    pub(super) fn resume(&self, topic: &str, partition: i32) -> Result<(), Error> {
        let key = self.key(topic, partition)?;
        self.shared.lock().edit(&key, |part| part.paused = false);
        self.shared.wake.notify_one();
        Ok(())
    }

    fn key(&self, topic: &str, partition: i32) -> Result<Key, Error> {
        let key = (Arc::from(topic), partition);
        if self.shared.lock().parts.contains_key(&key) {
            return Ok(key);
        }
        Err(Error::new(
            ErrorKind::NotFound,
            format!("partition {partition} of topic {topic:?} is not assigned to this consumer"),
        ))
    }

    /// The next batch; or, if the application `listens`, the next change of the assignment.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, listens: bool) -> Poll<Result<Item, Error>> {
        loop {
            ready!(self.shared.poll_session(cx));
            let mut state = self.shared.lock();
            let stopped = state.stopped;
            // The flag is read under the lock, so that a stop finds the waker if it comes later.
            let next = state.take(cx.waker(), listens, self.shared.health.is_stopping());
            let gives_back = state.owes_credit();
            let let_go = state.take_news();
            drop(state);
            if gives_back || let_go {
                self.shared.wake.notify_one();
            }
            if let_go {
                self.shared.member.notify_one();
            }
            return match next {
                Next::Batch { key, version, bytes, window, progress } => {
                    match RecordBatch::open(&self.shared, key, version, &bytes, window, progress) {
                        Ok(Some(batch)) => Poll::Ready(Ok(Item::Batch(batch))),
                        Ok(None) => continue,
                        Err(error) => Poll::Ready(Err(error)),
                    }
                }
                Next::Change(_) if !listens => continue,
                Next::Change(change) => Poll::Ready(Ok(Item::Change(change))),
                Next::Error(error) => {
                    self.shared.health.count_failures(1);
                    Poll::Ready(Err(error))
                }
                Next::Finished => Poll::Ready(Ok(Item::End)),
                Next::Nothing => Poll::Ready(Err(Error::new(
                    ErrorKind::Invalid,
                    "no partition is assigned to this consumer: call assign first, or subscribe in a group",
                ))),
                Next::Wait if stopped => Poll::Ready(Err(Error::new(
                    ErrorKind::Closed,
                    "the consumer has stopped: create a new one",
                ))),
                Next::Wait => Poll::Pending,
            };
        }
    }

    pub(super) fn position(&self, topic: &str, partition: i32) -> Option<i64> {
        let state = self.shared.lock();
        state.parts.get(&(Arc::from(topic), partition)).map(|part| part.cursor.position())
    }

    pub(super) fn tail(&self, topic: &str, partition: i32) -> Option<Tail> {
        let state = self.shared.lock();
        state.parts.get(&(Arc::from(topic), partition)).and_then(|part| part.tail)
    }

    pub(super) fn assignment(&self) -> Vec<Key> {
        self.shared.lock().parts.keys().cloned().collect()
    }
}

fn no_group() -> Error {
    Error::new(
        ErrorKind::Invalid,
        "the consumer is not in a group: call `group` and `subscribe` on its builder",
    )
}

/// Waits for the result of a commit.
async fn committed(
    put: Result<(), Error>,
    heard: oneshot::Receiver<Result<(), Error>>,
    limit: Duration,
) -> Result<(), Error> {
    put?;
    match tokio::time::timeout(limit, heard).await {
        Ok(Ok(answer)) => answer,
        Ok(Err(_)) => Err(member::ended()),
        Err(_) => {
            let message =
                format!("the offsets were not committed within {limit:?}; the consumer keeps retrying");
            Err(Error::new(ErrorKind::TimedOut, message))
        }
    }
}
