//! Shares each broker's bandwidth among the moves that it receives. Time is an argument.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::Move;

/// The bandwidth of a receiving broker is divided into this many slots.
pub(super) const SLOTS: u64 = 16;

/// A partition up to this size takes one slot, because agreeing on its move takes longer than copying it. A larger one takes
/// half of them.
const SMALL_BYTES: u64 = 1024 * 1024;

/// The slots in use.
pub(super) struct Slots {
    /// The bytes per second that one broker may receive.
    rate: u64,
    /// By receiving broker. Moves that copy nothing share the slots of `None`.
    used: BTreeMap<Option<i32>, u64>,
    /// Finished moves, and when their slots become free.
    finished: Vec<(Instant, Move)>,
}

impl Slots {
    pub(super) fn new(rate: u64) -> Slots {
        Slots { rate, used: BTreeMap::new(), finished: Vec::new() }
    }

    /// The rate limit of a move, in bytes per second.
    pub(super) fn rate_of(&self, planned: &Move) -> u64 {
        self.rate / SLOTS * needed(planned)
    }

    /// How long copying takes at that rate, if the partition does not grow.
    pub(super) fn duration_of(&self, planned: &Move) -> Duration {
        let bytes = if planned.is_copy() { planned.bytes } else { 0 };
        Duration::from_millis(bytes * 1000 / self.rate_of(planned))
    }

    pub(super) fn has_room_for(&self, planned: &Move) -> bool {
        pools(planned).all(|pool| self.used.get(&pool).unwrap_or(&0) + needed(planned) <= SLOTS)
    }

    pub(super) fn take(&mut self, planned: &Move) {
        pools(planned).for_each(|pool| *self.used.entry(pool).or_default() += needed(planned));
    }

    /// A move that finishes early keeps its slots for its whole duration, because a leader sends its newest entries from memory
    /// without any limit.
    pub(super) fn finish(&mut self, planned: Move, started: Instant) {
        self.finished.push((started + self.duration_of(&planned), planned));
    }

    /// Frees the slots of finished moves whose time is over.
    pub(super) fn release(&mut self, now: Instant) {
        for (_, planned) in self.finished.extract_if(.., |(until, _)| *until <= now) {
            pools(&planned).for_each(|pool| *self.used.entry(pool).or_default() -= needed(&planned));
        }
    }
}

fn needed(planned: &Move) -> u64 {
    if planned.is_copy() && planned.bytes > SMALL_BYTES { SLOTS / 2 } else { 1 }
}

fn pools(planned: &Move) -> impl Iterator<Item = Option<i32>> {
    planned.receivers().map(Some).chain((!planned.is_copy()).then_some(None))
}

#[cfg(test)]
mod tests {
    use super::*;

    const RATE: u64 = 16 << 20;

    fn planned(to: [i32; 3], bytes: u64) -> Move {
        Move {
            topic: "t".into(),
            partition: 0,
            from: vec![1, 2, 3],
            to: to.to_vec(),
            bytes,
            in_progress: false,
        }
    }

    /// Starts copies of a move while there is room, and returns their number.
    fn fill(slots: &mut Slots, planned: &Move) -> u64 {
        let mut started = 0;
        while slots.has_room_for(planned) {
            slots.take(planned);
            started += 1;
        }
        started
    }

    #[test]
    fn the_moves_to_one_broker_share_its_rate() {
        for (bytes, at_once) in [(RATE, 2), (SMALL_BYTES, 16)] {
            let (mut slots, to_four) = (Slots::new(RATE), planned([1, 2, 4], bytes));
            assert_eq!((fill(&mut slots, &to_four), slots.rate_of(&to_four)), (at_once, RATE / at_once));
            assert!(!slots.has_room_for(&planned([1, 5, 4], 0)));
            assert_eq!(fill(&mut slots, &planned([1, 2, 5], bytes)), at_once);
            assert_eq!(fill(&mut slots, &planned([2, 1, 3], bytes)), SLOTS);
        }
    }

    #[test]
    fn a_move_that_finishes_early_does_not_raise_the_rate() {
        let (mut slots, large, started) = (Slots::new(RATE), planned([1, 2, 4], RATE), crate::clock::now());
        fill(&mut slots, &large);
        slots.finish(large.clone(), started);
        for (ms, free) in [(1999, 0), (2000, 1), (9000, 0)] {
            slots.release(started + Duration::from_millis(ms));
            assert_eq!(fill(&mut slots, &large), free);
        }
    }
}
