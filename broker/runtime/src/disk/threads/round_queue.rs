//! The rounds that wait for the disk thread. It keeps busy shards in the same sync.
//!
//! Shards receive their results together, and send their next rounds microseconds apart. If the disk thread began with the
//! first, the shards would take turns from then on, and each write would wait for one more sync.

use std::time::Duration;

use caudal_broker_base::ids::ShardId;
use caudal_broker_log::Round;
use parking_lot::{Condvar, Mutex};

pub(super) struct RoundQueue {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    /// At most one for each shard.
    shards: Vec<ShardId>,
    rounds: Vec<Round>,
    /// By shard: whether it has a result, and has not said yet whether another round follows.
    is_expected: Vec<bool>,
    expected: usize,
    is_closed: bool,
}

pub(super) enum Taken {
    Rounds(Vec<ShardId>, Vec<Round>),
    Nothing,
    Closed,
}

impl RoundQueue {
    pub(super) fn new(shards: usize) -> RoundQueue {
        let state = State { is_expected: vec![false; shards], ..State::default() };
        RoundQueue { state: Mutex::new(state), changed: Condvar::new() }
    }

    /// Adds a shard's round, or notes that it has none. Returns `false` if the queue is closed.
    pub(super) fn push(&self, shard: ShardId, round: Option<Round>) -> bool {
        let mut state = self.state.lock();
        if state.is_closed {
            return false;
        }
        if std::mem::take(&mut state.is_expected[shard.0 as usize]) {
            state.expected -= 1;
        }
        let is_first = round.is_some() && state.rounds.is_empty();
        if let Some(round) = round {
            debug_assert!(!state.shards.contains(&shard), "invariant: a shard has one round at the disk");
            state.shards.push(shard);
            state.rounds.push(round);
        }
        let is_complete = state.expected == 0 && !state.rounds.is_empty();
        drop(state);
        if is_first || is_complete {
            self.changed.notify_one();
        }
        true
    }

    /// Must be called before these shards receive their results.
    pub(super) fn expect(&self, shards: &[ShardId]) {
        let mut state = self.state.lock();
        state.is_expected.fill(false);
        for shard in shards {
            state.is_expected[shard.0 as usize] = true;
        }
        state.expected = shards.len();
    }

    /// Waits up to `timeout` for a round, and then up to `gathering` for the expected shards.
    pub(super) fn take(&self, timeout: Duration, gathering: impl FnOnce() -> Duration) -> Taken {
        let mut state = self.state.lock();
        self.changed.wait_while_for(&mut state, |state| state.rounds.is_empty() && !state.is_closed, timeout);
        if state.rounds.is_empty() {
            return if state.is_closed { Taken::Closed } else { Taken::Nothing };
        }
        if state.expected > 0 {
            self.changed.wait_while_for(&mut state, |state| state.expected > 0, gathering());
        }
        Taken::Rounds(std::mem::take(&mut state.shards), std::mem::take(&mut state.rounds))
    }

    /// The rounds that it has are still taken.
    pub(super) fn close(&self) {
        self.state.lock().is_closed = true;
        self.changed.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::sync_channel;

    use super::*;

    const LONG: Duration = Duration::from_secs(120);

    fn shards(taken: Taken) -> Vec<u32> {
        let Taken::Rounds(shards, _) = taken else { panic!("no rounds") };
        shards.iter().map(|shard| shard.0).collect()
    }

    #[test]
    fn shards_that_had_a_round_together_get_the_next_one_together() {
        let queue = RoundQueue::new(4);
        queue.expect(&[ShardId(0), ShardId(1), ShardId(2)]);
        assert!(queue.push(ShardId(0), Some(Round::default())));
        let (gathers, is_gathering) = sync_channel(1);
        std::thread::scope(|scope| {
            let disk = scope.spawn(|| queue.take(LONG, move || gathers.send(()).map(|()| LONG).unwrap()));
            is_gathering.recv_timeout(LONG).unwrap();
            queue.push(ShardId(1), None);
            queue.push(ShardId(2), Some(Round::default()));
            assert_eq!(shards(disk.join().unwrap()), [0, 2]);
        });
    }

    #[test]
    fn a_busy_shard_does_not_hold_up_the_others_and_a_closed_queue_is_drained() {
        let queue = RoundQueue::new(2);
        queue.expect(&[ShardId(0), ShardId(1)]);
        queue.push(ShardId(1), Some(Round::default()));
        queue.close();
        assert!(!queue.push(ShardId(0), Some(Round::default())));
        assert_eq!(shards(queue.take(LONG, || Duration::ZERO)), [1]);
        assert!(matches!(queue.take(LONG, || LONG), Taken::Closed));
    }
}
