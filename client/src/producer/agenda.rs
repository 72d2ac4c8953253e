//! Which partitions the producer's next pass looks at. A pass over all of them for each event would cost the square of their
//! number. This module reads no clock: time is an argument.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Instant;

use super::brokers::StreamId;
use crate::batcher::TopicPartition;

/// Partitions that have changed, wait for a time, or wait for room on a stream.
#[derive(Default)]
pub(super) struct Agenda {
    changed: BTreeSet<TopicPartition>,
    /// Something has changed that any partition may wait for: metadata, a stream, the producer id.
    pub(super) is_all_changed: bool,
    by_time: BTreeSet<(Instant, TopicPartition)>,
    times: BTreeMap<TopicPartition, Instant>,
    blocked: BTreeMap<StreamId, Blocked>,
}

/// The partitions that wait for room on one stream, each once. They take turns, so that none is always the last.
#[derive(Default)]
struct Blocked {
    order: VecDeque<TopicPartition>,
    members: BTreeSet<TopicPartition>,
}

impl Agenda {
    pub(super) fn change(&mut self, keys: impl IntoIterator<Item = TopicPartition>) {
        self.changed.extend(keys);
    }

    /// The next partition that has changed, or whose time has come.
    pub(super) fn next_due(&mut self, now: Instant) -> Option<TopicPartition> {
        let timed = || self.by_time.first().filter(|(at, _)| *at <= now).map(|(_, key)| *key);
        let key = self.changed.pop_first().or_else(timed)?;
        self.wake(key, None);
        Some(key)
    }

    /// Sets the time of a partition, in place of an earlier call's.
    pub(super) fn wake(&mut self, key: TopicPartition, at: Option<Instant>) {
        let before = match at {
            Some(at) => self.times.insert(key, at),
            None => self.times.remove(&key),
        };
        if let Some(before) = before {
            self.by_time.remove(&(before, key));
        }
        self.by_time.extend(at.map(|at| (at, key)));
    }

    /// The earliest time of any partition.
    pub(super) fn wake_at(&self) -> Option<Instant> {
        self.by_time.first().map(|(at, _)| *at)
    }

    /// A stream has no room for a partition.
    pub(super) fn block(&mut self, stream: StreamId, key: TopicPartition) {
        let blocked = self.blocked.entry(stream).or_default();
        if blocked.members.insert(key) {
            blocked.order.push_back(key);
        }
    }

    /// The streams for which partitions wait.
    pub(super) fn full_streams(&self) -> Vec<StreamId> {
        self.blocked.keys().copied().collect()
    }

    /// The partition that has waited longest for room on a stream.
    pub(super) fn first_blocked(&self, stream: StreamId) -> Option<TopicPartition> {
        self.blocked.get(&stream)?.order.front().copied()
    }

    /// That partition has had its turn. It is due once more, and so waits behind the others if it has more.
    pub(super) fn end_turn(&mut self, stream: StreamId) {
        let Some(blocked) = self.blocked.get_mut(&stream) else { return };
        if let Some(key) = blocked.order.pop_front() {
            blocked.members.remove(&key);
            self.changed.insert(key);
        }
        if blocked.order.is_empty() {
            self.blocked.remove(&stream);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn key(partition: i32) -> TopicPartition {
        TopicPartition { topic: 0, partition }
    }

    #[test]
    fn only_partitions_that_changed_or_whose_time_has_come_are_due_and_each_once() {
        let (mut agenda, now, second) = (Agenda::default(), crate::clock::now(), Duration::from_secs(1));
        (0..100).for_each(|partition| agenda.wake(key(partition), Some(now)));
        (2..99).for_each(|partition| agenda.wake(key(partition), Some(now + second)));
        agenda.wake(key(99), None);
        agenda.change([key(7), key(1), key(7)]);
        assert_eq!(Vec::from_iter(std::iter::from_fn(|| agenda.next_due(now))), [1, 7, 0].map(key));
        assert_eq!(agenda.wake_at(), Some(now + second));
    }

    #[test]
    fn partitions_take_turns_on_a_full_stream() {
        let mut agenda = Agenda::default();
        [3, 1, 3, 2].into_iter().for_each(|partition| agenda.block(5, key(partition)));
        assert_eq!((agenda.full_streams(), agenda.first_blocked(5)), (vec![5], Some(key(3))));
        agenda.end_turn(5);
        assert_eq!(agenda.next_due(crate::clock::now()), Some(key(3)));
        agenda.block(5, key(3));
        let turns = std::iter::from_fn(|| agenda.first_blocked(5).inspect(|_| agenda.end_turn(5)));
        assert_eq!(Vec::from_iter(turns), [1, 2, 3].map(key));
        assert!(agenda.full_streams().is_empty());
    }
}
