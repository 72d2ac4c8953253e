//! Where a delayed record waits, and for how long (ADR 80).
//!
//! Each partition of a waiting topic is a rung that holds all its records equally long, so they become ready in log order.

use caudal_proto::delay::RUNGS;

/// How long a rung holds a record. Partitions that were added to the waiting topic count as the last rung.
pub fn hold_ms(rung: i32) -> i64 {
    1000 << rung.clamp(0, RUNGS - 1)
}

/// The longest rung that does not hold a record beyond its time, or else the first one. `None` if the record is due.
pub fn rung_for(due_ms: i64, now_ms: i64) -> Option<i32> {
    let left_ms = due_ms.saturating_sub(now_ms);
    (left_ms > 0).then(|| (0..RUNGS).rfind(|rung| hold_ms(*rung) <= left_ms).unwrap_or(0))
}

/// Until when a rung holds a record that was written at `stamp_ms`; `None` if it no longer does.
///
/// A stamp in the future comes from a wrong clock, and must not block the rung. An extra move is harmless, because only the
/// due time decides about delivery.
pub fn held_until(rung: i32, stamp_ms: i64, now_ms: i64) -> Option<i64> {
    let until_ms = stamp_ms.saturating_add(hold_ms(rung));
    (stamp_ms..until_ms).contains(&now_ms).then_some(until_ms)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn a_stamp_from_a_wrong_clock_does_not_block_its_rung() {
        let ends = [4999, 5000, 12_999, 13_000].map(|now_ms| held_until(3, 5000, now_ms));
        assert_eq!(ends, [None, Some(13_000), Some(13_000), None]);
        assert_eq!(held_until(i32::MAX, i64::MAX, 0), None);
        assert_eq!([i64::MIN, i64::MAX].map(|due_ms| rung_for(due_ms, 1)), [None, Some(RUNGS - 1)]);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn the_delays_of_moves_do_not_add_up(days_ms in 0..30 * 86_400_000_i64, shift in 0..24, move_ms in 0..400_i64) {
            let due_ms = days_ms >> shift;
            let mut now_ms = 0;
            let mut moves = 0;
            while let Some(rung) = rung_for(due_ms, now_ms) {
                now_ms = held_until(rung, now_ms, now_ms).unwrap() + move_ms;
                moves += 1;
            }
            prop_assert!((due_ms..due_ms + 1000 + move_ms).contains(&now_ms));
            prop_assert!(moves <= 9 + RUNGS);
        }
    }
}
