//! The producer ids of a controller that is the control partition's only voter (ADR 74).
//!
//! Its counter has no second copy, and goes back if the end of its log is lost. So each run maps the counter to a random place
//! in a large range, which needs neither stored state nor the clock.

use std::ops::Range;

use crate::TRANSACTIONAL_PRODUCER_IDS;

/// The catalog's counter stays below this range, also in older releases.
pub(crate) const RANDOM_PRODUCER_IDS: Range<i64> = 1 << 61..TRANSACTIONAL_PRODUCER_IDS;

/// 2⁶⁴ divided by the golden ratio. Its multiples are spread evenly, so that similar seeds get distant ids.
const SEED_MULTIPLIER: u64 = 0x9E37_79B9_7F4A_7C15;

/// The producer id for a value of the catalog's counter. With the same seed, different values have different ids.
pub fn random_producer_id(seed: u64, counter: i64) -> i64 {
    assert!(counter > 0, "the counter of producer ids starts at 1");
    let Range { start, end } = RANDOM_PRODUCER_IDS;
    let position = seed.wrapping_mul(SEED_MULTIPLIER).cast_signed().wrapping_add(counter);
    start + position.rem_euclid(end - start)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn similar_seeds_get_distant_ids_within_the_range() {
        let mut ids = Vec::new();
        for seed in (0..1000).chain([u64::MAX]) {
            assert!(RANDOM_PRODUCER_IDS.contains(&random_producer_id(seed, i64::MAX)));
            ids.push(random_producer_id(seed, 1));
        }
        ids.sort_unstable();
        assert!(ids.iter().all(|id| RANDOM_PRODUCER_IDS.contains(id)));
        assert!(ids.windows(2).all(|pair| pair[1] - pair[0] > 1 << 40));
    }
}
