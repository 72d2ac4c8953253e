//! The state that senders and the task share: the batcher, and the events for which senders wait.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use caudal_proto::v1::Reason;
use tokio::sync::Notify;

use super::{TrySendError, closed, task};
use crate::batcher::{self, Batcher, PushError};
use crate::client::Client;
use crate::clock;
use crate::config::{BYTES_PER_LOCK, ProducerConfig, TOPICS_PER_REQUEST};
use crate::delivery::{Deliveries, Delivery, UnobservedFailures};
use crate::error::{Error, ErrorKind};
use crate::health::{Health, Outage};
use crate::partition_queue::Done;
use crate::record::NewRecord;
use crate::status::Status;

/// How many failed topic look-ups are kept for the senders that wait for them.
const FAILED_TOPICS_MAX: usize = 1_000;

/// A record that does not fit its topic waits this long for newer metadata. Further ones cause no look-up within this time.
const RECHECK: Duration = Duration::from_secs(5);

/// What senders and the task share.
pub(super) struct Shared {
    pub(super) config: ProducerConfig,
    state: Mutex<State>,
    /// Wakes the task: a batch was opened or became full, a topic must be looked up, or the producer closes.
    pub(super) wake: Notify,
    /// Wakes senders: there is room in the buffer, or the result of a topic look-up.
    room: Notify,
    pub(super) health: Health,
    unobserved: Arc<UnobservedFailures>,
}

/// The part behind the lock. The lock is never held across an await.
pub(super) struct State {
    pub(super) batcher: Batcher,
    /// Topics that senders wait for.
    pub(super) wanted: BTreeSet<Arc<str>>,
    /// Topics that could not be looked up, for the senders that wait.
    failed_topics: BTreeMap<Arc<str>, Error>,
    /// Until when records wait for the look-up that a refused record has caused.
    recheck_until: Instant,
    /// The first failure of any record since the last flush.
    first_failure: Option<Error>,
    /// Why topic look-ups fail at present.
    pub(super) lookup_error: Option<Error>,
    /// Why records cannot reach their leaders.
    pub(super) outage: Outage,
    /// The application has requested the status since the task's last pass.
    pub(super) is_status_requested: bool,
    /// No more records are taken.
    pub(super) closing: bool,
    /// The task has ended.
    stopped: bool,
}

/// The senders' part. When the last clone is dropped, the producer closes.
pub(super) struct Entry(Arc<Shared>);

impl Drop for Entry {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.closing = true;
        state.batcher.seal_all();
        drop(state);
        self.0.wake.notify_one();
    }
}

impl Shared {
    /// Starts the task.
    pub(super) fn start(client: Client, config: ProducerConfig) -> Arc<Entry> {
        let shared = Arc::new(Shared {
            state: Mutex::new(State {
                batcher: Batcher::new(&config, clock::random()),
                wanted: BTreeSet::new(),
                failed_topics: BTreeMap::new(),
                recheck_until: clock::now(),
                first_failure: None,
                lookup_error: None,
                outage: Outage::default(),
                is_status_requested: false,
                closing: false,
                stopped: false,
            }),
            config,
            wake: Notify::new(),
            room: Notify::new(),
            health: Health::default(),
            unobserved: Arc::default(),
        });
        tokio::spawn(task::run(client, shared.clone()));
        Arc::new(Entry(shared))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Gives batches their results, and frees their part of the buffer.
    pub(super) fn finish(&self, done: &mut Vec<Done>) {
        if done.is_empty() {
            return;
        }
        let whole = done.drain(..).filter_map(|Done { number, weight, outcome, result }| {
            let result = outcome.join((batcher::place_in_whole(number), result))?;
            Some((batcher::number_of_whole(number), weight, outcome, result))
        });
        let whole: Vec<_> = whole.collect();
        let mut state = self.lock();
        for (number, weight, _, result) in &whole {
            state.batcher.finish(*number, *weight);
            if let (Err(error), None) = (result, &state.first_failure) {
                state.first_failure = Some(error.clone());
            }
        }
        drop(state);
        for (_, _, outcome, result) in whole {
            if result.is_err() {
                self.health.count_failures(outcome.records() as u64);
                outcome.warn_unless_observed(&self.unobserved);
            }
            outcome.complete(result);
        }
        self.room.notify_waiters();
    }

    /// Topics have changed, so waiting senders must check again.
    pub(super) fn topics_changed(&self) {
        self.room.notify_waiters();
    }

    /// The task has ended, so the remaining records will never get an answer.
    pub(super) fn stop(&self) {
        let mut state = self.lock();
        state.closing = true;
        state.stopped = true;
        let left: Vec<_> = state.batcher.unfinished().cloned().collect();
        if !left.is_empty() {
            state.first_failure.get_or_insert_with(abandoned);
        }
        drop(state);
        for outcome in left {
            outcome.warn_unless_observed(&self.unobserved);
            outcome.complete(Err(abandoned()));
        }
        self.room.notify_waiters();
    }
}

fn abandoned() -> Error {
    Error::new(ErrorKind::UnknownOutcome, "the producer stopped before the records were acknowledged")
}

impl State {
    /// A topic look-up has failed.
    pub(super) fn topic_failed(&mut self, name: &Arc<str>, error: Error) {
        if self.failed_topics.len() >= FAILED_TOPICS_MAX {
            self.failed_topics.clear();
        }
        self.failed_topics.insert(name.clone(), error);
    }
}

impl Entry {
    /// Runs `push` under the lock, with the time of day; `None` if the producer is closed.
    fn push<T>(&self, push: impl FnOnce(&mut State, i64) -> T) -> Option<T> {
        let now_ms = clock::wall_ms();
        let mut state = self.0.lock();
        if state.closing {
            return None;
        }
        // The task was woken for the first change, and takes all at once.
        let is_woken = state.batcher.has_changed();
        let pushed = push(&mut state, now_ms);
        let must_wake = !is_woken && state.batcher.has_changed();
        drop(state);
        if must_wake {
            self.0.wake.notify_one();
        }
        Some(pushed)
    }

    /// Accepts a record if that is possible without waiting.
    pub(super) fn try_send(&self, record: &NewRecord<'_>) -> Result<Delivery, TrySendError> {
        let pushed = self.push(|state, now_ms| {
            let pushed = state.batcher.push(clock::now, now_ms, record, Delivery::new);
            pushed.map_err(|error| self.not_pushed(state, record.topic, error))
        });
        pushed.unwrap_or_else(|| Err(TrySendError::Failed(closed())))
    }

    /// Whether a record for this topic would have to wait for its metadata.
    pub(super) fn lacks(&self, topic: &str) -> bool {
        self.0.lock().batcher.lacks(topic)
    }

    /// Has unknown topics looked up together, as many as fit into the next request and into the batcher.
    pub(super) fn prefetch_metadata<'a>(&self, topics: impl Iterator<Item = &'a str>) {
        let mut state = self.0.lock();
        let wanted_max = state.batcher.free_slots().min(TOPICS_PER_REQUEST);

        for topic in topics {
            if state.wanted.len() >= wanted_max {
                break;
            }
            if state.batcher.lacks(topic) {
                self.want(&mut state, topic);
            }
        }
    }

    fn want(&self, state: &mut State, topic: &str) {
        if !state.wanted.contains(topic) {
            state.failed_topics.remove(topic);
            state.wanted.insert(Arc::from(topic));
            self.0.wake.notify_one();
        }
    }

    /// Has the topic looked up, if that may help a record that was not accepted.
    fn not_pushed(&self, state: &mut State, topic: &str, error: PushError) -> TrySendError {
        match error {
            PushError::Full => TrySendError::Full,
            PushError::UnknownTopic => {
                self.want(state, topic);
                TrySendError::TopicNotReady
            }
            PushError::Refused(error) => {
                // The topic may have more partitions, a higher limit or another cleanup policy by now.
                if (error.kind() == ErrorKind::NotFound
                    || matches!(error.reason(), Some(Reason::MessageTooLarge | Reason::KeyRequired)))
                    && state.recheck_until <= clock::now()
                    && state.wanted.insert(Arc::from(topic))
                {
                    state.recheck_until = clock::now() + RECHECK;
                    self.0.wake.notify_one();
                }
                TrySendError::Failed(error)
            }
        }
    }

    /// Accepts the first records, as far as that is possible without waiting and within [`BYTES_PER_LOCK`]. Returns whether
    /// there was one.
    pub(super) fn try_send_some(&self, records: &[NewRecord<'_>], accepted: &mut Deliveries) -> bool {
        let before = accepted.len();
        self.push(|State { batcher, .. }, now_ms| {
            let enough = batcher.buffered() + BYTES_PER_LOCK;
            for record in records {
                let pushed =
                    batcher.push(clock::now, now_ms, record, |outcome, index| accepted.push(outcome, index));
                if pushed.is_err() || batcher.buffered() >= enough {
                    break;
                }
            }
        });
        accepted.len() > before
    }

    /// Waits for the look-up that a refused record has caused, if there is one.
    pub(super) async fn rechecked(&self, topic: &str) {
        let until = self.0.lock().recheck_until;
        while clock::now() < until {
            let news = self.0.room.notified();
            if !self.0.lock().wanted.contains(topic) {
                return;
            }
            // Without an answer, the metadata that is there decides.
            let _ = tokio::time::timeout_at(until.into(), news).await;
        }
    }

    /// Accepts a record; waits for room in the buffer or for the topic.
    pub(super) async fn send_slowly(&self, record: &NewRecord<'_>) -> Result<Delivery, Error> {
        let limit = self.0.config.delivery_timeout;
        let deadline = clock::now() + limit;
        let mut waits_for_topic = false;
        loop {
            let mut room = std::pin::pin!(self.0.room.notified());
            room.as_mut().enable();
            if waits_for_topic && let Some(error) = self.0.lock().failed_topics.get(record.topic) {
                return Err(error.clone());
            }
            let what = match self.try_send(record) {
                Ok(delivery) => return Ok(delivery),
                Err(TrySendError::Failed(error)) => return Err(error),
                Err(TrySendError::Full) => "no space in the producer's buffer",
                Err(TrySendError::TopicNotReady) => {
                    waits_for_topic = true;
                    "no metadata for the topic"
                }
            };
            if tokio::time::timeout_at(deadline.into(), room).await.is_err() {
                let error = Error::new(ErrorKind::TimedOut, format!("{what} within {limit:?}"));
                let error = error.about(format_args!("topic {:?}", record.topic)).with("topic", record.topic);
                return Err(match self.0.lock().lookup_error.clone().filter(|_| waits_for_topic) {
                    Some(cause) => error.caused_by(cause),
                    None => error,
                });
            }
        }
    }

    /// Waits until every record that was sent before has a result.
    pub(super) async fn flush(&self) -> Result<(), Error> {
        self.wait_for_results().await;
        self.take_failure()
    }

    async fn wait_for_results(&self) {
        let waiting: Vec<_> = {
            let mut state = self.0.lock();
            state.batcher.seal_all();
            state.batcher.unfinished().map(|outcome| Delivery::new(outcome, 0)).collect()
        };
        self.0.wake.notify_one();
        for delivery in waiting {
            // The state keeps the first failure, even of batches that had their results before this call.
            let _ = delivery.await;
        }
    }

    /// No await may follow this, or a cancelled call would lose the failure.
    fn take_failure(&self) -> Result<(), Error> {
        match self.0.lock().first_failure.take() {
            Some(error) => Err(error),
            None => Ok(()),
        }
    }

    /// Delivers all records and stops.
    pub(super) async fn close(&self) -> Result<(), Error> {
        self.0.lock().closing = true;
        self.wait_for_results().await;
        loop {
            let mut news = std::pin::pin!(self.0.room.notified());
            news.as_mut().enable();
            if self.0.lock().stopped {
                return self.take_failure();
            }
            news.await;
        }
    }

    pub(super) fn status(&self) -> Status {
        let mut state = self.0.lock();
        state.is_status_requested = true;
        let snapshot = Status {
            is_connected: !state.stopped && state.outage.error().is_none(),
            is_stopping: state.closing,
            error: state.outage.error().cloned(),
            buffered_bytes: state.batcher.buffered(),
            ..Status::empty()
        };
        drop(state);
        self.0.wake.notify_one();
        self.0.health.complete(snapshot)
    }

    /// How many bytes of records are not acknowledged yet.
    pub(super) fn buffered_bytes(&self) -> usize {
        self.0.lock().batcher.buffered()
    }
}
