//! The state that the consumer and its task share: the position in each partition, and fetched batches that the application has
//! not taken yet.
//!
//! The consumer changes this state (assign, seek, pause) and wakes the task, which then updates its subscriptions. Each change
//! gives the partition a new version. Batches that were fetched for an older version are dropped, and their bytes are returned
//! as credit to the broker that sent them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use caudal_proto::batch::Header;
use tokio::sync::Notify;

use super::claims::{BatchProgress, Change, Claim, Group};
use super::errors::Repetition;
use super::lease::Lease;
use super::{Isolation, Settings, Tail};
use crate::clock;
use crate::config::ConsumerConfig;
use crate::cursor::{Cursor, Window};
use crate::error::{Error, ErrorKind};
use crate::health::{Health, Outage};
use crate::topic::TopicId;

/// A partition, by its topic's name.
pub(super) type Key = (Arc<str>, i32);

/// What the consumer and its task share.
pub(super) struct Shared {
    pub(super) config: ConsumerConfig,
    /// A batch that no reader can decode is an error, instead of being skipped.
    pub(super) skips_unreadable: bool,
    pub(super) isolation: Isolation,
    state: Mutex<State>,
    /// Wakes the task: the state has changed, credit can be returned, or the consumer ends.
    pub(super) wake: Notify,
    /// Wakes the task of the group's member, if there is one.
    pub(super) member: Notify,
    /// The time limit of the member's session.
    pub(super) lease: Lease,
    pub(super) health: Arc<Health>,
}

/// The part behind the lock. The lock is never held across an await.
#[derive(Default)]
pub(super) struct State {
    pub(super) parts: BTreeMap<Key, Part>,
    queue: VecDeque<Item>,
    waker: Option<Waker>,
    next_version: u64,
    /// How many bytes are buffered, by the broker that sent them.
    held: BTreeMap<Arc<str>, u64>,
    /// How many bytes were taken or dropped, but not yet returned as credit.
    freed: BTreeMap<Arc<str>, u64>,
    /// So many of them are returned together: a quarter of the smallest credit of a stream.
    credit_step: Option<u64>,
    /// The partitions whose subscriptions must be updated.
    changed: BTreeSet<Key>,
    /// The consumer was dropped.
    pub(super) closing: bool,
    /// The task has ended.
    pub(super) stopped: bool,
    /// The consumer's group, if it belongs to one.
    pub(super) group: Option<Group>,
    pub(super) repetition: Repetition,
    /// Why some partitions cannot be fetched.
    pub(super) outage: Outage,
}

/// An assigned partition, in the state that the consumer wants.
pub(super) struct Part {
    pub(super) topic_id: TopicId,
    pub(super) cursor: Cursor,
    /// The version of this state. Batches that were fetched for an older version are not handed out.
    pub(super) version: u64,
    pub(super) paused: bool,
    /// Why the partition has stopped.
    pub(super) halted: Option<Error>,
    /// Why access to it is denied. It is still requested, until a broker accepts that.
    pub(super) denied: Option<Error>,
    /// At the last check, its leader had accepted the subscription.
    pub(super) is_accepted: bool,
    /// At the last check, it was waiting for its leader.
    pub(super) is_interrupted: bool,
    pub(super) tail: Option<Tail>,
    /// How many of its batches are in the queue.
    pub(super) pending: usize,
    /// Set if the group has assigned the partition to this consumer.
    pub(super) claim: Option<Claim>,
}

/// Something for the application.
enum Item {
    Batch { key: Key, version: u64, from: Arc<str>, header: Header, bytes: Bytes },
    Error { key: Key, version: u64, error: Error },
}

/// The next result for the application.
pub(super) enum Next {
    Batch {
        key: Key,
        version: u64,
        bytes: Bytes,
        window: Window,
        progress: Option<Arc<BatchProgress>>,
    },
    /// Partitions were assigned or revoked.
    Change(Change),
    Error(Error),
    /// Every partition has reached its stop, or the consumer is stopping.
    Finished,
    /// No partition is assigned.
    Nothing,
    /// There is nothing yet.
    Wait,
}

impl Shared {
    pub(super) fn new(settings: Settings) -> Arc<Self> {
        let Settings { config, skips_unreadable, isolation } = settings;
        let lease = Lease::new(clock::session_now());
        Arc::new(Shared {
            config,
            skips_unreadable,
            isolation,
            state: Mutex::default(),
            wake: Notify::new(),
            member: Notify::new(),
            lease,
            health: Arc::default(),
        })
    }

    /// If the session may have ended, waits until the member has checked it.
    pub(super) fn poll_session(&self, cx: &mut Context<'_>) -> Poll<()> {
        if !self.lease.is_over(clock::session_now) {
            return Poll::Ready(());
        }
        let mut state = self.lock();
        // The member wakes this reader after it has renewed the session, or when it loses the partitions.
        state.waker = Some(cx.waker().clone());
        drop(state);
        self.member.notify_one();
        if self.lease.is_over(clock::session_now) { Poll::Pending } else { Poll::Ready(()) }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A partition cannot continue: it stops at `offset` until a seek.
    pub(super) fn halt(&self, key: &Key, version: u64, offset: i64, error: &Error) {
        self.health.count_failures(1);
        let mut state = self.lock();
        if state.part(key, version).is_some() {
            state.rewind(key, offset);
            state.edit(key, |part| part.halted = Some(error.clone()));
        }
        drop(state);
        self.wake.notify_one();
    }
}

impl Part {
    pub(super) fn new(topic_id: TopicId, cursor: Cursor) -> Self {
        Part {
            topic_id,
            cursor,
            version: 0,
            paused: false,
            halted: None,
            denied: None,
            is_accepted: false,
            is_interrupted: false,
            tail: None,
            pending: 0,
            claim: None,
        }
    }

    /// Whether more must be fetched.
    pub(super) fn is_wanted(&self) -> bool {
        !self.paused && self.takes_more() && !self.cursor.has_all()
    }

    /// Whether the reader may get more from this partition.
    fn takes_more(&self) -> bool {
        self.halted.is_none() && !self.is_leaving()
    }

    pub(super) fn is_finished(&self) -> bool {
        self.cursor.is_finished() || (self.cursor.has_all() && self.pending == 0)
    }
}

impl State {
    /// The partition, if it still has this version.
    pub(super) fn part(&mut self, key: &Key, version: u64) -> Option<&mut Part> {
        self.parts.get_mut(key).filter(|part| part.version == version)
    }

    /// Changes a partition so that its subscription must be updated.
    pub(super) fn edit(&mut self, key: &Key, change: impl FnOnce(&mut Part)) {
        if let Some(part) = self.parts.get_mut(key) {
            change(part);
            self.raise_change(key);
        }
    }

    /// The partitions whose subscriptions must be updated, once for each change.
    pub(super) fn take_changed(&mut self) -> BTreeSet<Key> {
        std::mem::take(&mut self.changed)
    }

    /// Assigns a partition, or assigns it again.
    pub(super) fn assign(&mut self, key: Key, part: Part) {
        self.purge(&key);
        self.parts.insert(key.clone(), part);
        self.raise(&key);
    }

    /// Stops reading a partition. Returns whether it was assigned.
    pub(super) fn unassign(&mut self, key: &Key) -> bool {
        self.purge(key);
        self.raise_change(key);
        self.parts.remove(key).is_some()
    }

    /// Continues at `offset`. Buffered batches are dropped, and an error is cleared. Returns whether the partition is assigned.
    pub(super) fn rewind(&mut self, key: &Key, offset: i64) -> bool {
        self.fetch_again(key, offset);
        let Some(part) = self.parts.get(key) else { return false };
        if let Some(claim) = &part.claim {
            claim.progress.go_to(offset);
        }
        true
    }

    /// Like [`State::rewind`], but does not change which records the application has taken.
    pub(super) fn fetch_again(&mut self, key: &Key, offset: i64) {
        self.purge(key);
        self.raise(key);
        if let Some(part) = self.parts.get_mut(key) {
            part.cursor.seek(offset);
            part.halted = None;
        }
    }

    /// Continues to fetch at `offset`, and keeps the buffered batches before it.
    pub(super) fn jump(&mut self, key: &Key, offset: i64) {
        self.raise(key);
        let version = self.next_version;
        for item in &mut self.queue {
            match item {
                Item::Batch { key: of, version: old, .. } | Item::Error { key: of, version: old, .. }
                    if of == key =>
                {
                    *old = version;
                }
                Item::Batch { .. } | Item::Error { .. } => {}
            }
        }
        if let Some(part) = self.parts.get_mut(key) {
            part.cursor.jump(offset);
        }
    }

    fn raise(&mut self, key: &Key) {
        self.raise_change(key);
        if let Some(part) = self.parts.get_mut(key) {
            self.next_version += 1;
            part.version = self.next_version;
        }
    }

    /// Notes that the subscription of a partition must be updated.
    pub(super) fn raise_change(&mut self, key: &Key) {
        self.changed.insert(key.clone());
    }

    /// Whether the application is waiting for a result.
    pub(super) fn is_awaited(&self) -> bool {
        self.waker.is_some()
    }

    /// Drops the buffered batches of a partition.
    pub(super) fn purge(&mut self, key: &Key) {
        // The queue is long, and thousands of partitions may be assigned while it is.
        if self.parts.get(key).is_none_or(|part| part.pending == 0 && part.halted.is_none()) {
            return;
        }
        let mut dropped = Vec::new();
        self.queue.retain(|item| match item {
            Item::Batch { key: of, from, bytes, .. } if of == key => {
                dropped.push((from.clone(), bytes.len()));
                false
            }
            Item::Error { key: of, .. } => of != key,
            Item::Batch { .. } => true,
        });
        for (from, bytes) in dropped {
            self.free(&from, bytes, true);
        }
        if let Some(part) = self.parts.get_mut(key) {
            part.pending = 0;
        }
    }

    /// Adds a fetched batch.
    pub(super) fn push(&mut self, key: &Key, version: u64, from: &Arc<str>, header: Header, bytes: Bytes) {
        let size = bytes.len();
        let Some(part) = self.part(key, version).filter(|part| part.takes_more()) else {
            return self.free(from, size, false);
        };
        let news = part.cursor.arrived(&header);
        if part.cursor.has_all() {
            self.raise_change(key);
        }
        if !news {
            // This may have been the last batch that was needed, although it has no record for the reader.
            self.wake_reader();
            return self.free(from, size, false);
        }
        if let Some(part) = self.parts.get_mut(key) {
            part.pending += 1;
        }
        *self.held.entry(from.clone()).or_default() += size as u64;
        self.queue.push_back(Item::Batch { key: key.clone(), version, from: from.clone(), header, bytes });
        self.wake_reader();
    }

    /// Everything before `offset` has arrived, or does not exist.
    pub(super) fn pass(&mut self, key: &Key, version: u64, offset: i64) {
        let Some(part) = self.part(key, version).filter(|part| part.takes_more()) else { return };
        if offset > part.cursor.fetch_from() {
            part.cursor.jump(offset);
            if part.cursor.has_all() {
                self.raise_change(key);
            }
            self.wake_reader();
        }
    }

    /// A partition cannot continue. The reader gets its buffered batches before the error.
    pub(super) fn push_error(&mut self, key: &Key, version: u64, error: Error) {
        let Some(part) = self.part(key, version) else { return };
        if !part.takes_more() {
            return;
        }
        if error.kind() != ErrorKind::Denied {
            part.halted = Some(error.clone());
            self.raise_change(key);
        } else if part.denied.replace(error.clone()).is_some() {
            return;
        }
        self.queue.push_back(Item::Error { key: key.clone(), version, error });
        self.wake_reader();
    }

    /// The next result for the application. If there is none, `waker` is woken when there may be one. `listens` means that the
    /// application wants to know about changes of the assignment.
    pub(super) fn take(&mut self, waker: &Waker, listens: bool, is_stopping: bool) -> Next {
        if let Some(change) = self.asked(listens) {
            return Next::Change(change);
        }
        if is_stopping {
            return Next::Finished;
        }
        if let Some(error) = self.take_repeated_error() {
            return Next::Error(error);
        }
        while let Some(item) = self.queue.pop_front() {
            match item {
                Item::Error { key, version, error } if self.part(&key, version).is_some() => {
                    return Next::Error(error);
                }
                Item::Error { .. } => {}
                Item::Batch { key, version, from, header, bytes } => {
                    self.free(&from, bytes.len(), true);
                    let Some(part) = self.part(&key, version) else { continue };
                    part.pending -= 1;
                    let window = part.cursor.hand_out(&header);
                    if !header.is_control() {
                        let progress = self.hands_out(&key, window.from);
                        return Next::Batch { key, version, bytes, window, progress };
                    }
                }
            }
        }
        if self.parts.is_empty() && self.group.is_none() {
            return Next::Nothing;
        }
        if !self.parts.is_empty() && self.parts.values().all(Part::is_finished) {
            return Next::Finished;
        }
        self.waker = Some(waker.clone());
        Next::Wait
    }

    fn free(&mut self, from: &Arc<str>, bytes: usize, held: bool) {
        let bytes = bytes as u64;
        *self.freed.entry(from.clone()).or_default() += bytes;
        if held && let Some(of_broker) = self.held.get_mut(from) {
            *of_broker = of_broker.saturating_sub(bytes);
        }
    }

    /// The size of the batches in the queue.
    pub(super) fn buffered_bytes(&self) -> usize {
        usize::try_from(self.held.values().sum::<u64>()).unwrap_or(usize::MAX)
    }

    /// Returns the bytes of batches that are not needed any more.
    pub(super) fn drop_unwanted(&mut self, from: &Arc<str>, bytes: usize) {
        self.free(from, bytes, false);
    }

    /// How many bytes of one broker are buffered, and how many can be returned to it.
    pub(super) fn credit(&self, from: &Arc<str>) -> (u64, u64) {
        let of = |map: &BTreeMap<Arc<str>, u64>| map.get(from).copied().unwrap_or(0);
        (of(&self.held), of(&self.freed))
    }

    /// A new stream to a broker has this part of the buffer. Returns how much of it batches of an earlier stream use.
    pub(super) fn begin_credit(&mut self, from: &Arc<str>, credit: u64) -> u64 {
        self.credit_step = Some(self.credit_step.unwrap_or(u64::MAX).min(credit / 4));
        self.credit_given(from);
        self.credit(from).0
    }

    /// Whether this many bytes are worth a message. If fewer wait, and nothing is buffered, their broker has credit left.
    pub(super) fn is_worth_returning(&self, freed: u64) -> bool {
        self.credit_step.is_some_and(|step| freed >= step)
    }

    /// Whether a broker must get credit.
    pub(super) fn owes_credit(&self) -> bool {
        self.freed.values().any(|&freed| self.is_worth_returning(freed))
    }

    /// The bytes were returned, or were part of the first credit of a new stream.
    pub(super) fn credit_given(&mut self, from: &Arc<str>) {
        self.freed.remove(from);
    }

    pub(super) fn wake_reader(&mut self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use caudal_proto::batch::{Builder, Codec};

    use super::*;

    #[test]
    fn a_seek_drops_what_is_buffered_of_its_partition_and_frees_the_credit() {
        let mut builder = Builder::new();
        builder.push(0, None, None, []).unwrap();
        let bytes = builder.finish(Codec::None, None).unwrap();
        let (mut state, from, size) = (State::default(), Arc::from("a:1"), bytes.len() as u64);
        let keys: [Key; 3] = [0, 1, 2].map(|partition| (Arc::from("t"), partition));
        for key in &keys {
            state.assign(key.clone(), Part::new(TopicId::nil(), Cursor::new(0, None)));
            let version = state.parts[key].version;
            match key.1 {
                0 => state.push_error(key, version, Error::new(ErrorKind::Damaged, "")),
                _ => state.push(key, version, &from, Header::parse(&bytes).unwrap(), bytes.clone()),
            }
        }
        assert!(state.rewind(&keys[0], 0) && state.rewind(&keys[1], 0));
        assert_eq!((state.queue.len(), state.credit(&from)), (1, (size, size)));
    }
}
