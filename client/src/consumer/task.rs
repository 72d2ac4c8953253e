//! The consumer's task: one loop that updates the subscriptions and fills the buffer.
//!
//! Connection attempts and look-ups run beside the loop, so that a dead broker delays nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use caudal_proto::batch::{self, Header};
use caudal_proto::v1 as wire;
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinSet;
use tokio_stream::{StreamExt as _, StreamMap, StreamNotifyClose};
use wire::fetch_stream_response::Message;

use super::Tail;
use super::buffer::Shared;
use super::checks::Checks;
use super::decode::unreadable;
use super::streams::{self, Answers, Link};
use super::subscription::Subscriptions;
use crate::alarm::Alarm;
use crate::client::Client;
use crate::clock;
use crate::config::{CREDIT_BYTES_MIN, FETCH_SILENT_HEARTBEATS, METADATA_PATIENCE};
use crate::error::{Error, ErrorKind};
use crate::metadata::Metadata;
use crate::offsets::by_name;
use crate::repeated_request::RepeatedRequest;
use crate::retry;

/// Work that runs beside the loop.
pub(super) enum Job {
    Metadata(Box<Result<wire::GetMetadataResponse, Error>>),
    Stream(Arc<str>, Box<Result<(Link, Answers), Error>>),
    /// A stream to a better shard, if one was reached.
    Moved(Arc<str>, Option<Box<(Link, Answers)>>),
}

/// What the application has looked up for partitions that it is about to assign.
#[derive(Default)]
pub(super) struct Preparation {
    pub(super) metadata: Vec<Arc<Metadata>>,
    /// The addresses of their leaders.
    pub(super) leaders: BTreeSet<Arc<str>>,
}

/// What is known of the stream to one broker.
#[derive(Default)]
pub(super) struct Broker {
    pub(super) link: Option<Link>,
    /// Set while a stream is being opened: from this time on, other brokers are asked whether this one still leads.
    opening: Option<Instant>,
    retry_at: Option<Instant>,
    round: u32,
}

/// The state of the task.
pub(super) struct Task {
    pub(super) shared: Arc<Shared>,
    pub(super) client: Client,
    pub(super) metadata: Metadata,
    pub(super) brokers: BTreeMap<Arc<str>, Broker>,
    pub(super) subscriptions: Subscriptions,
    answers: StreamMap<Arc<str>, StreamNotifyClose<Answers>>,
    pub(super) drained: Arc<Notify>,
    pub(super) jobs: JoinSet<Job>,
    pub(super) refresh: RepeatedRequest,
    /// Any subscription may need an update: a stream was opened or has ended, metadata arrived, or a queue has room again.
    pub(super) changed: bool,
    pub(super) checks: Checks,
}

struct Stop(Arc<Shared>);

impl Drop for Stop {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.stopped = true;
        state.wake_reader();
    }
}

/// Runs until the consumer is dropped.
pub(super) async fn run(client: Client, shared: Arc<Shared>, preparations: mpsc::Receiver<Preparation>) {
    let task = Task {
        shared: shared.clone(),
        client,
        metadata: Metadata::default(),
        brokers: BTreeMap::new(),
        subscriptions: Subscriptions::default(),
        answers: StreamMap::new(),
        drained: Arc::new(Notify::new()),
        jobs: JoinSet::new(),
        refresh: RepeatedRequest::default(),
        changed: false,
        checks: Checks::new(clock::now()),
    };
    // Also if the task is dropped early: the reader must not wait for ever.
    let _stop = Stop(shared);
    task.run(preparations).await;
}

impl Task {
    async fn run(mut self, mut preparations: mpsc::Receiver<Preparation>) {
        let mut alarm = Alarm::new(self.checks.due_at);
        while !self.shared.lock().closing {
            let now = clock::now();
            while let Ok(preparation) = preparations.try_recv() {
                self.prepare(&preparation, now);
            }
            self.drop_silent(now);
            self.doubt_slow(now);
            self.retry_brokers(now);
            let due = self.reconcile(now);
            self.give_credit(now);
            self.ask(now);
            self.check(now);
            let deadlines = [self.wake_at(now), self.refresh.wake_at(), due];
            let wake_at = deadlines.into_iter().flatten().fold(self.checks.due_at, Instant::min);
            let (shared, drained) = (self.shared.clone(), self.drained.clone());
            tokio::select! {
                () = shared.wake.notified() => {}
                () = drained.notified() => {
                    for link in self.brokers.values_mut().filter_map(|broker| broker.link.as_mut()) {
                        self.changed |= link.has_room_again();
                    }
                }
                Some((address, answer)) = self.answers.next(), if !self.answers.is_empty() => {
                    self.on_answer(&address, answer);
                }
                Some(job) = self.jobs.join_next(), if !self.jobs.is_empty() => {
                    match job {
                        Ok(job) => self.on_job(job),
                        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
                        Err(_) => {}
                    }
                }
                () = alarm.by(wake_at) => {}
            }
        }
    }

    fn prepare(&mut self, preparation: &Preparation, now: Instant) {
        for metadata in &preparation.metadata {
            self.metadata.adopt(metadata);
        }
        for address in &preparation.leaders {
            self.broker(address, now);
        }

        // Only then can a partition that is already assigned have another leader.
        self.changed |= self.metadata.take_news();
    }

    /// The open stream to a broker. If there is none, starts to open one.
    pub(super) fn broker(&mut self, address: &Arc<str>, now: Instant) -> Option<&mut Link> {
        let broker = self.brokers.entry(address.clone()).or_default();
        if broker.link.is_none() && broker.opening.is_none() && broker.retry_at.is_none_or(|at| at <= now) {
            broker.opening = Some(now + METADATA_PATIENCE);
            let share = self.shared.config.buffer_bytes / self.metadata.brokers().max(1);
            let credit = share.max(CREDIT_BYTES_MIN) as u64;
            let held = self.shared.lock().begin_credit(address, credit);
            let settings = (self.shared.config.heartbeat, self.shared.isolation);
            let (client, drained) = (self.client.clone(), self.drained.clone());
            let address = address.clone();
            self.jobs.spawn(async move {
                let open = streams::open(&client, address.clone(), settings, credit, held, drained);
                let opened = client.watch(&address, open).await;
                Job::Stream(address, Box::new(opened))
            });
        }
        self.brokers.get_mut(address)?.link.as_mut()
    }

    /// Returns credit to the brokers in large steps: each message wakes a broker.
    fn give_credit(&mut self, now: Instant) {
        let mut state = self.shared.lock();
        for (address, broker) in &mut self.brokers {
            let Some(link) = &mut broker.link else { continue };
            let (_, freed) = state.credit(address);
            let message = wire::fetch_stream_request::Message::Credit(wire::FetchCredit { bytes: freed });
            if state.is_worth_returning(freed) && link.put(message) {
                state.credit_given(address);
                link.heard = now;
            }
        }
    }

    fn ask(&mut self, now: Instant) {
        let reads = || self.shared.lock().parts.values().any(|part| part.halted.is_none());
        self.refresh.want_next(self.metadata.is_stale(now) && reads());
        if self.refresh.begin(now, false) {
            let mut topics: Vec<_> = self.shared.lock().parts.keys().map(|(name, _)| name.clone()).collect();
            topics.dedup();
            let client = self.client.clone();
            let topics = topics.iter().map(|name| by_name(name)).collect();
            self.jobs.spawn(async move { Job::Metadata(Box::new(client.get_metadata(topics).await)) });
        }
    }

    fn on_job(&mut self, job: Job) {
        self.changed = true;
        let (now, jitter) = (clock::now(), clock::random());
        match job {
            Job::Metadata(answer) => {
                self.refresh.ended(now, jitter);
                match *answer {
                    Ok(response) => {
                        self.on_metadata(now, response);
                        if self.metadata.take_news() {
                            self.refresh.news(now, jitter);
                        }
                    }
                    Err(error) if error.kind() == ErrorKind::Denied => self.on_denied(None, &error),
                    Err(error) => {
                        tracing::debug!(%error, "no metadata");
                        self.note_retry(&error);
                        self.refresh.wanted = true;
                    }
                }
            }
            Job::Stream(address, opened) => {
                let broker = self.brokers.entry(address.clone()).or_default();
                broker.opening = None;
                match *opened {
                    Ok((link, answers)) => {
                        broker.link = Some(link);
                        broker.round = 0;
                        self.listen(address, answers);
                    }
                    Err(error) => {
                        tracing::debug!(%address, %error, "no fetch stream");
                        broker.retry_at = Some(now + retry::backoff(broker.round, jitter));
                        broker.round = broker.round.saturating_add(1);
                        self.refresh.wanted = true;
                        if error.kind() == ErrorKind::Denied {
                            self.on_denied(Some(&address), &error);
                        }
                        self.note_retry(&error);
                    }
                }
            }
            Job::Moved(address, Some(opened)) => self.move_to(address, *opened),
            Job::Moved(address, None) => tracing::debug!(%address, "the fetch stream stays on its shard"),
        }
    }

    /// Takes a broker's messages from this stream, and no more from an earlier one.
    pub(super) fn listen(&mut self, address: Arc<str>, answers: Answers) {
        self.answers.insert(address, StreamNotifyClose::new(answers));
    }

    /// The broker at `address`, or the whole cluster, rejects this client. The partitions there report that error.
    fn on_denied(&mut self, address: Option<&Arc<str>>, error: &Error) {
        let mut state = self.shared.lock();
        let there = state.parts.iter().filter(|((topic, partition), _)| {
            let leader = self.metadata.topic(topic).and_then(|topic| self.metadata.leader(topic, *partition));
            address.is_none_or(|address| leader.is_some_and(|leader| leader.address == *address))
        });
        let there: Vec<_> = there.map(|(key, part)| (key.clone(), part.version)).collect();
        for (key, version) in there {
            state.push_rejection(&key, version, error.clone());
        }
    }

    fn on_metadata(&mut self, now: Instant, response: wire::GetMetadataResponse) {
        for (name, topic) in self.metadata.update(now, response) {
            let Err(error) = topic else { continue };
            if error.is_retriable() {
                self.refresh.wanted = true;
                continue;
            }
            let mut state = self.shared.lock();
            let of_topic: Vec<_> = state.parts.iter().filter(|((topic, _), _)| *topic == name).collect();
            let gone: Vec<_> = of_topic.into_iter().map(|(key, part)| (key.clone(), part.version)).collect();
            for (key, version) in gone {
                if state.passes(&key, &error) {
                    self.refresh.wanted = true;
                } else {
                    state.push_rejection(&key, version, error.clone());
                }
            }
        }
    }

    fn on_answer(
        &mut self,
        address: &Arc<str>,
        answer: Option<Result<wire::FetchStreamResponse, tonic::Status>>,
    ) {
        let now = clock::now();
        let error = match answer {
            Some(Ok(response)) => {
                if let Some(link) = self.brokers.get_mut(address).and_then(|broker| broker.link.as_mut()) {
                    link.heard = now;
                }
                match response.message {
                    Some(Message::Batches(batches)) => {
                        if batches.next_offset >= batches.high_watermark {
                            self.reached_tail(address);
                        }
                        self.on_batches(address, batches);
                    }
                    Some(Message::Heartbeat(heartbeat)) => self.on_heartbeat(address, &heartbeat),
                    Some(Message::Error(error)) => self.on_error(address, error, now),
                    // The first message arrived when the stream was opened. Others are from a newer broker.
                    Some(Message::Opened(_)) | None => {}
                }
                return;
            }
            Some(Err(status)) => Error::status(address, status),
            None => Error::new(ErrorKind::Unreachable, format!("{address} closed the fetch stream")),
        };
        self.lost(address, &error, now);
    }

    /// A stream has ended. Its partitions continue over another one, at the next offset.
    fn lost(&mut self, address: &Arc<str>, error: &Error, now: Instant) {
        tracing::debug!(%address, %error, "fetch stream lost");
        self.note_retry(error);
        self.changed = true;
        self.answers.remove(address);
        self.subscriptions.forget_stream(address);
        self.refresh.wanted = true;
        if let Some(broker) = self.brokers.get_mut(address) {
            broker.link = None;
            broker.retry_at = Some(now + retry::backoff(broker.round, clock::random()));
            broker.round = broker.round.saturating_add(1);
        }
    }

    /// Gives up streams on which not even a heartbeat has arrived in time.
    fn drop_silent(&mut self, now: Instant) {
        let limit = self.shared.config.heartbeat * FETCH_SILENT_HEARTBEATS;
        let silent = |(_, broker): &(&Arc<str>, &Broker)| {
            broker.link.as_ref().is_some_and(|link| now.saturating_duration_since(link.heard) > limit)
        };
        // A broker without credit may be silent.
        let has_credit = |(address, broker): &(&Arc<str>, &Broker)| {
            let (held, freed) = self.shared.lock().credit(address);
            broker.link.as_ref().is_some_and(|link| held + freed < link.credit)
        };
        let dead = self.brokers.iter().filter(silent).filter(has_credit);
        let dead: Vec<_> = dead.map(|(address, _)| address.clone()).collect();
        for address in dead {
            let error = Error::new(ErrorKind::TimedOut, format!("{address} did not respond for {limit:?}"));
            self.lost(&address, &error, now);
        }
    }

    /// If a broker does not open a stream for a long time, asks other brokers about it, again and again.
    fn doubt_slow(&mut self, now: Instant) {
        for (address, broker) in &mut self.brokers {
            if broker.opening.is_some_and(|at| at <= now) {
                broker.opening = Some(now + METADATA_PATIENCE);
                self.client.doubt(address);
                self.refresh.wanted = true;
            }
        }
    }

    /// Tries again with brokers whose waiting time is over.
    fn retry_brokers(&mut self, now: Instant) {
        for broker in self.brokers.values_mut().filter(|broker| broker.link.is_none()) {
            if broker.retry_at.is_some_and(|at| at <= now) {
                broker.retry_at = None;
                self.changed = true;
            }
        }
    }

    fn wake_at(&self, now: Instant) -> Option<Instant> {
        let limit = self.shared.config.heartbeat * FETCH_SILENT_HEARTBEATS;
        let each = self.brokers.values().filter_map(|broker| match &broker.link {
            Some(link) => Some(link.heard + limit + Duration::from_millis(1)).filter(|&at| at > now),
            None => broker.opening.or(broker.retry_at).filter(|&at| at > now),
        });
        each.min()
    }

    fn on_batches(&mut self, address: &Arc<str>, message: wire::FetchBatches) {
        let subscription = self.subscriptions.find(address, message.subscription);
        let current = subscription.filter(|subscription| subscription.generation == message.generation);
        let mut state = self.shared.lock();
        let Some((key, version)) =
            current.map(|subscription| (subscription.key.clone(), subscription.version))
        else {
            let bytes = message.batches.iter().map(bytes::Bytes::len).sum();
            state.drop_unwanted(address, bytes);
            return;
        };
        self.subscriptions.calm(&key);
        if let Some(part) = state.part(&key, version) {
            part.tail = Some(Tail { log_start: message.log_start, high_watermark: message.high_watermark });
        }
        for run in &message.batches {
            for batch in batch::batches(run) {
                match batch.and_then(|bytes| Ok((Header::parse(&bytes)?, bytes))) {
                    Ok((header, bytes)) => state.push(&key, version, address, header, bytes),
                    Err(error) => {
                        // It is unknown where the next batch begins, so the partition cannot continue.
                        let Some(part) = state.part(&key, version) else { break };
                        let error = unreadable(&key, part.cursor.fetch_from(), error);
                        state.push_error(&key, version, error);
                        break;
                    }
                }
            }
        }
        state.pass(&key, version, message.next_offset);
    }

    fn on_heartbeat(&mut self, address: &Arc<str>, heartbeat: &wire::FetchHeartbeat) {
        let mut state = self.shared.lock();
        for tail in &heartbeat.tails {
            let Some(subscription) = self.subscriptions.find(address, tail.subscription) else { continue };
            if let Some(part) = state.parts.get_mut(&subscription.key) {
                part.tail = Some(Tail::from(tail));
            }
            let key = subscription.key.clone();
            self.subscriptions.calm(&key);
        }
    }
}
