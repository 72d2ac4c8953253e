//! The calls that a stream makes as a member of its group: heartbeats, start offsets, commits and the leave.
//!
//! One of each kind runs at a time, so a commit never overtakes an earlier one, and never delays a heartbeat.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use caudal_broker_api::extension::{LEAVES, Privileged, topic_partitions, topic_ref_by_id};
use caudal_broker_api::limits::{GROUP_OFFSETS_PER_REQUEST_MAX, GROUP_REBALANCE_MS, ITEMS_PER_REQUEST_MAX};
use caudal_broker_api::topics::topic_id_bytes;
use caudal_broker_base::ids::{PartitionId, TopicId};
use caudal_proto::v1::{self, PartitionError, Reason};
use tokio::time::timeout;

use super::job::{Job, result_of};
use super::limits::{
    HEARTBEAT_PAUSE_MICROS, LAST_COMMIT_MS, LEASE_MICROS, LEAVE_MS, RETRY_MICROS, SESSION_MS,
    SILENCE_MICROS_MAX, START_WAIT_MS,
};
use super::options::{Options, Start};
use super::positions::{Assigned, Positions};
use super::problems;

const RETRY_PAUSE: Duration = Duration::from_micros(RETRY_MICROS);

/// Offsets of partitions.
type Offsets = Vec<(PartitionId, i64)>;

/// A call that has finished.
pub(super) enum Event {
    /// With the time at which it was sent.
    Heartbeat(u64, Result<v1::ConsumerGroupHeartbeatResponse, PartitionError>),
    Starts(Offsets),
    Commit(Offsets, Result<Vec<v1::OffsetError>, PartitionError>),
}

pub(super) struct Membership {
    context: Privileged,
    options: Arc<Options>,
    member_id: String,
    /// 0 until it has joined.
    epoch: i32,
    /// The group has removed it.
    is_lost: bool,
    /// When the last successful heartbeat was sent, or else when the stream was opened.
    heard_micros: u64,
    /// Why the last heartbeat or commit has failed.
    last_error: Option<PartitionError>,
    heartbeat: Option<Job<Event>>,
    starts: Option<Job<Event>>,
    commit: Option<Job<Event>>,
    /// The pauses before the next of these calls.
    heartbeat_pause: Duration,
    starts_pause: Duration,
    commit_pause: Duration,
}

impl Membership {
    pub(super) fn new(context: Privileged, options: Arc<Options>) -> Membership {
        // As in Kafka, the id begins with the client's name. By its end, the coordinator recognizes it after a crash.
        let name: String = options.client_id.chars().take_while(|it| !it.is_whitespace()).collect();
        let random = uuid::Uuid::new_v4().as_u64_pair().1;
        let host = context.member_host();
        Membership {
            member_id: format!("{}-{random:016x}{host}", if name.is_empty() { "consumer" } else { &name }),
            epoch: 0,
            is_lost: false,
            heard_micros: context.clock().micros(),
            last_error: None,
            heartbeat: None,
            starts: None,
            commit: None,
            heartbeat_pause: Duration::ZERO,
            starts_pause: Duration::ZERO,
            commit_pause: Duration::ZERO,
            context,
            options,
        }
    }

    /// Whether no other member can have been given its partitions.
    pub(super) fn has_lease(&self, now_micros: u64) -> bool {
        !self.is_lost && now_micros < self.heard_micros + LEASE_MICROS && self.is_coordinator_up()
    }

    /// A coordinator that has lost its connections to this broker may conclude that it has crashed, and remove its members.
    fn is_coordinator_up(&self) -> bool {
        let views = self.context.views();
        let home = views.catalog().coordinator_partition(self.options.group.as_str());
        home.and_then(|home| views.leader(home).0).is_some_and(|node| views.is_up(node))
    }

    pub(super) fn is_lost(&self) -> bool {
        self.is_lost
    }

    /// Whether it has yet to learn its partitions or their starts.
    pub(super) fn is_starting(&self) -> bool {
        self.epoch == 0 || self.starts.is_some()
    }

    /// # Errors
    /// The coordinator has been silent for too long.
    pub(super) fn check_contact(&self, now_micros: u64) -> Result<(), PartitionError> {
        if now_micros < self.heard_micros + SILENCE_MICROS_MAX {
            return Ok(());
        }
        Err(problems::no_coordinator(self.last_error.as_ref()))
    }

    /// Waits for the next call to finish. Safe to cancel.
    pub(super) async fn next_event(&mut self) -> Event {
        tokio::select! {
            event = result_of(&mut self.heartbeat) => event,
            event = result_of(&mut self.starts) => event,
            event = result_of(&mut self.commit) => event,
        }
    }

    /// Releases, starts and commits the partitions that are waiting for it.
    pub(super) fn reconcile(&mut self, positions: &mut Positions) {
        if positions.release() {
            // The successor waits for this, so the next heartbeat replaces the one that the coordinator holds.
            self.heartbeat = None;
            self.heartbeat_pause = Duration::ZERO;
        }
        self.begin_starts(positions);
        if positions.awaits_commit() {
            self.begin_commit(positions);
        }
    }

    /// Sends a heartbeat unless one is in progress. The coordinator holds it until the assignment changes.
    pub(super) fn begin_heartbeat(&mut self, positions: &Positions, stalled_micros: u64) {
        if self.heartbeat.is_some() || self.is_lost {
            return;
        }
        let mut request = self.heartbeat_request(self.epoch);
        if self.epoch == 0 {
            request.subscription =
                Some(v1::Subscription { topics: self.options.topics.clone(), pattern: String::new() });
            request.session_timeout_ms = SESSION_MS;
            // The stream's own timeout ends a client that makes no progress.
            request.rebalance_timeout_ms = GROUP_REBALANCE_MS.end().cast_signed();
        } else {
            let owned: Vec<_> = positions.iter().map(|(id, _)| id).collect();
            let topics = topic_partitions(self.context.views(), &owned);
            request.topic_partitions = Some(v1::OwnedPartitions { topics });
            request.polled_ms_ago = Some(stalled_micros / 1000);
            request.max_wait_ms = SESSION_MS;
        }

        let context = self.context.clone();
        self.heartbeat = Some(Job::spawn(self.heartbeat_pause, async move {
            let sent_micros = context.clock().micros();
            Event::Heartbeat(
                sent_micros,
                context.relay_heartbeat(request).await.map_err(|failed| failed.error()),
            )
        }));
    }

    fn heartbeat_request(&self, member_epoch: i32) -> v1::ConsumerGroupHeartbeatRequest {
        v1::ConsumerGroupHeartbeatRequest {
            group_id: self.options.group.to_string(),
            member_id: self.member_id.clone(),
            member_epoch,
            client_id: self.options.client_id.clone(),
            ..Default::default()
        }
    }

    fn begin_starts(&mut self, positions: &mut Positions) {
        let mut wanted = Vec::new();
        for id in Vec::from_iter(positions.unstarted()) {
            match self.options.start_of(id) {
                Start::Zero => positions.start(id, 0),
                start => wanted.push((id, start)),
            }
        }
        if self.starts.is_none() && !wanted.is_empty() {
            wanted.truncate(ITEMS_PER_REQUEST_MAX);
            self.starts = Some(Job::spawn(self.starts_pause, find_starts(self.context.as_broker(), wanted)));
        }
    }

    /// Commits what is acknowledged, unless a commit is in progress.
    pub(super) fn begin_commit(&mut self, positions: &Positions) {
        if self.commit.is_some() || self.is_lost {
            return;
        }
        let offsets: Offsets = positions.uncommitted().take(GROUP_OFFSETS_PER_REQUEST_MAX).collect();
        if offsets.is_empty() {
            return;
        }

        let message = |(id, offset): &(PartitionId, i64)| v1::OffsetToCommit {
            topic_id: topic_id_bytes(id.topic),
            partition: id.partition,
            offset: *offset,
            ..Default::default()
        };
        let request = v1::CommitOffsetsRequest {
            group_id: self.options.group.to_string(),
            member_id: self.member_id.clone(),
            member_epoch: self.epoch,
            offsets: offsets.iter().map(message).collect(),
        };
        // The client was permitted to read these records. They must not be repeated because its token has expired since.
        let broker = self.context.as_broker();
        self.commit = Some(Job::spawn(self.commit_pause, async move {
            let response = broker.relay_commit(request).await;
            Event::Commit(offsets, response.map(|response| response.errors).map_err(|failed| failed.error()))
        }));
    }

    /// # Errors
    /// The stream must end.
    pub(super) fn handle(&mut self, event: Event, positions: &mut Positions) -> Result<(), PartitionError> {
        match event {
            Event::Heartbeat(sent_micros, Ok(response)) => {
                let since_micros = self.context.clock().micros() - sent_micros;
                let is_same = response.member_epoch == self.epoch;
                let pause_micros =
                    if is_same { HEARTBEAT_PAUSE_MICROS.saturating_sub(since_micros) } else { 0 };
                self.heartbeat_pause = Duration::from_micros(pause_micros);
                self.heard_micros = sent_micros;
                self.epoch = response.member_epoch;
                positions.assign(assigned(response.assignment));
                Ok(())
            }
            Event::Heartbeat(_, Err(error)) => {
                self.heartbeat_pause = RETRY_PAUSE;
                self.tolerate(error)
            }
            Event::Starts(starts) => {
                self.starts_pause = if starts.is_empty() { RETRY_PAUSE } else { Duration::ZERO };
                starts.into_iter().for_each(|(id, offset)| positions.start(id, offset));
                positions.note_change();
                Ok(())
            }
            Event::Commit(offsets, result) => {
                self.commit_pause = Duration::ZERO;
                let handled = match result {
                    Ok(errors) => self.handle_commit(offsets, errors, positions),
                    Err(error) => self.retry_commit(error),
                };
                if positions.awaits_commit() {
                    positions.note_change();
                }
                handled
            }
        }
    }

    fn handle_commit(
        &mut self,
        offsets: Offsets,
        errors: Vec<v1::OffsetError>,
        positions: &mut Positions,
    ) -> Result<(), PartitionError> {
        let mut rejected = BTreeMap::new();
        for error in errors {
            rejected.extend(PartitionId::of_fields(&error.topic_id, error.partition).zip(error.error));
        }

        let mut outcome = Ok(());
        for (id, offset) in offsets {
            // A deleted topic has no offsets, and must not keep its partitions from being released.
            let is_deleted = |error: &PartitionError| {
                error.reason() == Reason::UnknownTopicId || self.context.is_deleted(id.topic)
            };
            match rejected.remove(&id).filter(|error| !is_deleted(error)) {
                Some(error) => outcome = outcome.and(self.retry_commit(error)),
                None => positions.commit(id, offset),
            }
        }
        outcome
    }

    fn retry_commit(&mut self, error: PartitionError) -> Result<(), PartitionError> {
        self.commit_pause = RETRY_PAUSE;
        self.tolerate(error)
    }

    fn tolerate(&mut self, error: PartitionError) -> Result<(), PartitionError> {
        self.is_lost |= problems::ends_membership(&error);
        self.last_error = Some(error.clone());
        if problems::is_transient(&error) { Ok(()) } else { Err(problems::after_rejection(error)) }
    }

    /// Commits what is acknowledged, and leaves the group.
    ///
    /// # Errors
    /// Some acknowledgements may not be committed.
    pub(super) async fn finish(mut self, positions: &mut Positions) -> Result<(), PartitionError> {
        self.heartbeat = None;
        self.starts = None;
        let committing = async {
            self.begin_commit(positions);
            while self.commit.is_some() {
                let event = result_of(&mut self.commit).await;
                if self.handle(event, positions).is_err() {
                    return;
                }
                self.begin_commit(positions);
            }
        };
        let _ = timeout(Duration::from_millis(LAST_COMMIT_MS), committing).await;

        if !self.is_lost {
            // If this fails, the session expires instead.
            let broker = self.context.as_broker();
            let leaving = broker.relay_heartbeat(self.heartbeat_request(LEAVES));
            let _ = timeout(Duration::from_millis(LEAVE_MS), leaving).await;
        }
        if positions.uncommitted().next().is_none() {
            return Ok(());
        }
        let why = self.last_error.as_ref().map_or("the coordinator does not respond", |error| &error.message);
        Err(problems::not_committed(why))
    }
}

/// A topic without a name is deleted, or too new for the coordinator's broker. A later response has its name.
fn assigned(topics: Vec<v1::AssignedTopic>) -> BTreeMap<PartitionId, Assigned> {
    let mut all = BTreeMap::new();
    for assigned in topics.into_iter().filter(|assigned| !assigned.topic.is_empty()) {
        let Some(id) = TopicId::from_slice(&assigned.topic_id) else { continue };
        let topic: Arc<str> = assigned.topic.into();
        for one in assigned.partitions {
            let partition = PartitionId { topic: id, partition: one.partition };
            all.insert(partition, Assigned { topic: Arc::clone(&topic), committed: one.committed_offset });
        }
    }
    all
}

/// Leaves out the partitions whose leaders do not respond.
async fn find_starts(broker: Privileged, wanted: Vec<(PartitionId, Start)>) -> Event {
    let item = |(id, _): &(PartitionId, Start)| v1::ListOffsetsItem {
        topic: Some(topic_ref_by_id(id.topic)),
        partition: Some(id.partition),
        at: Some(v1::list_offsets_item::At::Anchor(v1::OffsetAnchor::End.into())),
    };
    let request = v1::ListOffsetsRequest { items: wanted.iter().map(item).collect() };
    let response = broker.relay_list_offsets(request, Duration::from_millis(START_WAIT_MS)).await;

    let mut starts = Vec::new();
    for ((id, start), log) in wanted.into_iter().zip(response.unwrap_or_default().results) {
        // The records of a transaction that is still open count as new.
        let end = log.last_stable_offset.unwrap_or(log.high_watermark).max(log.log_start);
        if log.error.is_none() {
            starts.push((id, if start == Start::Latest { end } else { log.log_start }));
        }
    }
    Event::Starts(starts)
}
