//! Estimates how long the moves will take, from how fast their remaining bytes have fallen. That accounts for every limit: rates,
//! disks, networks, and what producers add meanwhile.

use std::collections::VecDeque;

use crate::limits::{ESTIMATE_SPAN_MS_MAX, ESTIMATE_SPAN_MS_MIN};

#[derive(Debug, Clone, Copy)]
struct Sample {
    at_ms: u64,
    remaining_bytes: u64,
}

/// Recent samples, the oldest first.
#[derive(Debug, Default)]
pub(crate) struct Estimate(VecDeque<Sample>);

impl Estimate {
    /// Adds a sample. Returns the remaining time in ms, or `None` without enough progress to tell.
    pub(crate) fn update(&mut self, remaining_bytes: u64, now_ms: u64) -> Option<u64> {
        // Samples from before more work was added say nothing about the pace.
        let is_obsolete = |sample: &Sample| {
            sample.at_ms + ESTIMATE_SPAN_MS_MAX < now_ms || sample.remaining_bytes < remaining_bytes
        };
        self.0.retain(|sample| !is_obsolete(sample));
        self.0.push_back(Sample { at_ms: now_ms, remaining_bytes });

        let oldest = self.0.front()?;
        let span_ms = now_ms - oldest.at_ms;
        let copied_bytes = oldest.remaining_bytes - remaining_bytes;
        if remaining_bytes == 0 || copied_bytes == 0 || span_ms < ESTIMATE_SPAN_MS_MIN {
            return None;
        }
        u64::try_from(u128::from(remaining_bytes) * u128::from(span_ms) / u128::from(copied_bytes)).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GB: u64 = 1_000_000_000;

    #[test]
    fn the_estimate_follows_the_pace_of_the_last_minute() {
        let mut estimate = Estimate::default();
        let mut remaining = 0;
        let mut now_ms = 0;
        let mut run = |added: u64, bytes_per_second: u64, seconds: u64| {
            remaining += added;
            let mut last = None;
            for _ in 0..seconds {
                remaining -= bytes_per_second;
                now_ms += 1000;
                last = estimate.update(remaining, now_ms);
            }
            last.map(|ms| ms / 1000)
        };
        assert_eq!(run(0, 0, 100), None, "nothing moves");
        assert_eq!(run(10_000 * GB, GB / 10, 5), None, "it is too early");
        assert_eq!(run(0, GB / 10, 95), Some(99_900));
        assert_eq!(run(0, GB, 90), Some(9_900), "the rate was raised");
        assert_eq!(run(5_000 * GB, GB, 20), Some(14_880), "another broker has failed");
        assert_eq!(run(0, 0, 61), None, "the moves are stuck");
    }
}
