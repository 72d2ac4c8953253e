//! Makes the member's partitions match the group's assignment, step by step. A partition's offset is committed before the
//! partition is released, and all are released before the coordinator is told so.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use caudal_proto::v1 as wire;
use tokio::sync::oneshot;
use wire::consumer_session_request::Message;

use super::buffer::Key;
use super::member::{Job, Member};
use super::start_offsets::{self, StartOffsets};
use super::unmatched;
use crate::clock;
use crate::config::{BACKOFF_MAX, GOODBYE_PATIENCE};
use crate::error::{Error, ErrorKind};
use crate::topic::TopicId;
use crate::topic_wire::topic_id;

/// A partition that the coordinator has assigned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Given {
    topic_id: TopicId,
    committed: Option<i64>,
    /// The first offset, if nothing is committed; known after it was looked up.
    begin: Option<i64>,
}

/// A member that is leaving.
pub(super) struct Parting {
    /// It will not come back. Otherwise it joins again when the application requests records.
    ends: bool,
    /// What is not done by then is left to the session timeout.
    until: Instant,
    said: bool,
    /// Receives the result of the last commits.
    committed: oneshot::Receiver<Result<(), Error>>,
}

/// The partitions in an assignment.
pub(super) fn given(assignment: wire::SessionAssignment) -> Result<BTreeMap<Key, Given>, Error> {
    let mut given = BTreeMap::new();
    for topic in assignment.topics {
        let (id, name) = (topic_id(&topic.topic_id)?, Arc::<str>::from(topic.topic));
        if name.is_empty() {
            return Err(Error::new(ErrorKind::Busy, format!("the coordinator does not know topic {id} yet")));
        }
        given.extend(topic.partitions.into_iter().map(|partition| {
            let committed = partition.committed_offset;
            ((name.clone(), partition.partition), Given { topic_id: id, committed, begin: None })
        }));
    }
    Ok(given)
}

impl Member {
    /// Does what can be done now to match the assignment, the subscription and the commits.
    pub(super) fn follow(&mut self, now: Instant) {
        if self.shared.lock().closing && self.parting.as_ref().is_none_or(|parting| !parting.ends) {
            self.part(now, true);
        }
        self.feel_pulse(now);
        if self.parting.is_none() {
            self.subscribe(now);
            self.check_subscription();
            self.share(now);
            self.commit_now_and_then(now);
        }
        self.say_commits(now);
        self.acknowledge();
    }

    /// Sends the subscription if it is not the one that the coordinator knows.
    fn subscribe(&mut self, now: Instant) {
        let mut state = self.shared.lock();
        let Some(group) = &mut state.group else { return };
        if group.subscription == self.told {
            return;
        }
        if group.failed.take().is_some() {
            // The coordinator refused the old subscription, and may accept the new one.
            self.membership.again(now);
        }
        let subscription = group.subscription.clone();
        drop(state);
        if self.membership.is_open() {
            let message = wire::SessionSubscribe { subscription: Some(subscription.wire()) };
            if self.say(Message::Subscribe(message)) {
                self.told = subscription;
            }
        }
    }

    /// Starts to look for missing topics, once for each subscription that the coordinator has accepted.
    fn check_subscription(&mut self) {
        if self.membership.epoch() == 0 || self.checked == self.told {
            return;
        }
        self.checked = self.told.clone();
        let name = self.config.name.clone();
        let check = unmatched::warn(self.client.clone(), self.shared.clone(), name, self.told.clone());
        self.jobs.spawn(async move {
            check.await;
            Job::SubscriptionChecked
        });
    }

    /// Releases partitions that are not assigned any more, and starts to read new ones.
    fn share(&mut self, now: Instant) {
        let mut state = self.shared.lock();
        let is_same = |key: &Key, id: TopicId| self.given.get(key).is_some_and(|given| given.topic_id == id);
        let gone =
            state.parts.iter().filter(|(key, part)| !part.is_leaving() && !is_same(key, part.topic_id));
        let gone: Vec<Key> = gone.map(|(key, _)| key.clone()).collect();
        if !gone.is_empty() {
            state.revoke(&gone);
        }
        let mut unknown: BTreeMap<Arc<str>, Vec<i32>> = BTreeMap::new();
        let mut assigned = Vec::new();
        for (key, given) in &self.given {
            if state.parts.contains_key(key) || self.beginning.contains(key) {
                continue;
            }
            // The offset of a partition that was released a moment ago may not be committed yet.
            let pending = state.group.as_ref().and_then(|group| group.commits.pending(key));
            let pending = pending.filter(|offset| offset.topic_id == Some(given.topic_id));
            let offset = pending.map(|offset| offset.offset).or(given.committed).or(given.begin);
            if let Some(offset) = offset {
                state.claim(key, given.topic_id, offset, given.committed);
                assigned.push(key.clone());
            } else {
                unknown.entry(key.0.clone()).or_default().push(key.1);
            }
        }
        drop(state);
        for (change, keys) in [("revoked", &gone), ("assigned", &assigned)] {
            if !keys.is_empty() {
                tracing::info!("group {:?} has {change} {}", self.config.name, names(keys));
                self.shared.wake.notify_one();
            }
        }
        if self.begin_at.is_none_or(|at| at <= now) {
            self.begin_at = None;
            if !unknown.is_empty() {
                self.look_up_starts(unknown);
            }
        }
    }

    fn look_up_starts(&mut self, wanted: BTreeMap<Arc<str>, Vec<i32>>) {
        for (topic, partitions) in &wanted {
            self.beginning.extend(partitions.iter().map(|&partition| (topic.clone(), partition)));
        }

        let client = self.client.clone();
        let start = self.config.begin;
        let isolation = self.shared.isolation;
        self.jobs.spawn(async move {
            Job::Begun(start_offsets::look_up(&client, wanted, start, isolation).await)
        });
    }

    /// The first offsets of partitions were looked up.
    pub(super) fn begin(&mut self, topics: Vec<StartOffsets>, now: Instant) {
        let errors: Vec<Error> = topics.into_iter().flat_map(|topic| self.keep_starts(topic, now)).collect();
        if let Some(denied) = errors.iter().find(|error| error.kind() == ErrorKind::Denied) {
            return self.end(denied);
        }

        if let Some(error) = errors.first() {
            self.begin_at = Some(now + BACKOFF_MAX);
            if !self.is_late_told {
                tracing::warn!("the start offsets are not known yet: {error}");
            }
        }
        self.is_late_told = !errors.is_empty();
    }

    /// Stores the first offsets of a topic, and returns the errors of those that were not found.
    fn keep_starts(&mut self, found: StartOffsets, now: Instant) -> Vec<Error> {
        let StartOffsets { topic, partitions, offsets } = found;
        for partition in partitions {
            self.beginning.remove(&(topic.clone(), partition));
        }
        let offsets = match offsets {
            Ok(offsets) => offsets,
            Err(error) => return vec![error.about(&topic)],
        };

        let mut errors = Vec::new();
        for (partition, offset) in offsets {
            match (offset, self.given.get_mut(&(topic.clone(), partition))) {
                (Ok(offset), Some(given)) => given.begin = Some(offset),
                (Ok(_), None) => {}
                (Err(error), _) => errors.push(error.about(format_args!("{topic}:{partition}"))),
            }
        }

        // They are committed now. Otherwise the next member with these partitions would look them up again, and could get other
        // offsets.
        self.commit_at = self.commit_at.map(|_| now);
        errors
    }

    /// Commits what was handled since the last time, if it is time.
    fn commit_now_and_then(&mut self, now: Instant) {
        if let (Some(at), Some(every)) = (self.commit_at, self.config.auto_commit)
            && at <= now
        {
            self.commit_at = Some(now + every);
            self.shared.lock().commit(None);
        }
    }

    fn say_commits(&mut self, now: Instant) {
        if !self.membership.is_open() || self.membership.epoch() == 0 {
            return;
        }
        let next = self.shared.lock().group.as_mut().and_then(|group| group.commits.next(now));
        if let Some((sequence, offsets)) = next {
            let member_epoch = self.membership.epoch();
            let commit = wire::SessionCommit { sequence, member_epoch, offsets };
            if self.say(Message::Commit(commit)) {
                self.membership.said(now);
            }
        }
    }

    /// The coordinator has answered a commit.
    pub(super) fn committed(&mut self, result: &wire::SessionCommitResult, now: Instant) {
        let mut state = self.shared.lock();
        let Some(group) = &mut state.group else { return };
        for (key, offset) in group.commits.answered(result.sequence, &result.errors, now, clock::random()) {
            state.committed(&key, &offset);
            if let Some(given) = self.given.get_mut(&key) {
                given.committed = Some(offset.offset);
            }
        }
    }

    /// Acknowledges the assignment, as soon as all other partitions are released and their offsets are committed.
    fn acknowledge(&mut self) {
        let Some(member_epoch) = self.to_ack.filter(|_| self.parting.is_none()) else { return };
        let state = self.shared.lock();
        let waits = state.group.as_ref().is_some_and(|group| {
            let uncommitted = group.commits.offsets().map(|(key, _)| key);
            state.parts.keys().chain(uncommitted).any(|key| !self.given.contains_key(key))
        });
        drop(state);
        if !waits && self.say(Message::Ack(wire::SessionAck { member_epoch })) {
            self.to_ack = None;
        }
    }

    /// Other members may already have all partitions.
    pub(super) fn lose(&mut self, why: &str) {
        tracing::info!(group = %self.config.name, why, "the assigned partitions were lost");
        self.given.clear();
        self.to_ack = None;
        self.shared.lock().lose(&gone(why));
        self.shared.wake.notify_one();
    }

    /// Checks whether the application requests records.
    pub(super) fn feel_pulse(&mut self, now: Instant) {
        let pulse = self.shared.lock().pulse();
        if pulse.is_none() || pulse != self.pulse {
            self.pulse = pulse;
            self.polled = now;
        } else if self.stuck_at().is_some_and(|at| at <= now) {
            tracing::warn!(group = %self.config.name, "the application has stopped polling: its partitions are reassigned");
            self.part(now, false);
        }
    }

    /// When the application will count as stuck.
    fn stuck_at(&self) -> Option<Instant> {
        let limit = self.config.poll_timeout?;
        (self.parting.is_none() && self.membership.epoch() != 0).then(|| self.polled + limit)
    }

    /// When something must be done although nothing happens.
    pub(super) fn wake_at(&self, now: Instant) -> Option<Instant> {
        let state = self.shared.lock();
        let commits = state.group.as_ref().and_then(|group| group.commits.wake_at());
        let parting = self.parting.as_ref().map(|parting| parting.until);
        let all = [self.commit_at, self.begin_at, commits, parting, self.stuck_at()];
        // What is overdue waits for an event, and that will wake the task.
        all.into_iter().flatten().filter(|at| *at > now).min()
    }

    /// Starts to leave: what is handled is committed first, and then the coordinator is told.
    fn part(&mut self, now: Instant, ends: bool) {
        let (answer, committed) = oneshot::channel();
        self.parting = Some(Parting { ends, until: now + GOODBYE_PATIENCE, said: false, committed });
        self.given.clear();
        self.commit_at = None;
        let mut state = self.shared.lock();
        state.let_all_go(&gone("the application did not poll within poll_timeout"));
        if let Some(group) = &mut state.group {
            group.commits.flush(answer);
            group.left_idle = !ends;
        }
        drop(state);
        self.shared.wake.notify_one();
    }

    /// Continues to leave. Returns whether the task has ended with that.
    pub(super) fn has_parted(&mut self, now: Instant) -> bool {
        let Some(parting) = &mut self.parting else { return false };
        let mut state = self.shared.lock();
        let committed = state.group.as_ref().is_none_or(|group| group.commits.offsets().next().is_none());
        let is_gone = if parting.said { self.session.is_none() } else { self.membership.epoch() == 0 };
        if !is_gone && parting.until > now {
            let for_good = state.group.as_ref().is_some_and(|group| group.leaves_for_good);
            drop(state);
            if committed && !parting.said && self.membership.is_open() {
                let returns = self.config.instance_id.is_some() && !for_good;
                parting.said = true;
                self.say(Message::Leave(wire::SessionLeave { returns }));
            }
            return false;
        }
        if parting.ends {
            let answer = parting.committed.try_recv().unwrap_or_else(|_| {
                let message = format!("the final offsets were not committed within {GOODBYE_PATIENCE:?}");
                Err(Error::new(ErrorKind::TimedOut, message))
            });
            if let Some(leave_result) = state.group.as_mut().and_then(|group| group.leave_result.take()) {
                let _ = leave_result.send(answer);
            }
            return true;
        }
        drop(state);
        self.hang_up();
        self.membership.rest(now);
        (self.parting, self.left_idle) = (None, true);
        false
    }

    /// Joins again when the application requests records, which it may have done before the member had left.
    pub(super) fn rise(&mut self, now: Instant) {
        if self.left_idle && self.shared.lock().group.as_ref().is_some_and(|group| !group.left_idle) {
            self.left_idle = false;
            self.commit_at = self.config.auto_commit.map(|every| now + every);
            self.membership.again(now);
        }
    }
}

fn names(keys: &[Key]) -> String {
    let names: Vec<String> = keys.iter().map(|(topic, partition)| format!("{topic}:{partition}")).collect();
    names.join(", ")
}

fn gone(why: &str) -> Error {
    Error::new(ErrorKind::Fenced, format!("the partitions were reassigned to other members: {why}"))
}
