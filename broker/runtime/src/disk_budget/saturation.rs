//! Tells operators when the volume has been the limit for a while. That is a warning: a busy broker is still healthy.

use std::collections::VecDeque;

use crate::limits::DISK_LOOK_MS;

/// How many looks count. A burst of writes or a short replay is no news.
const LOOKS: usize = 30;

/// The warning begins if the volume was saturated for this percentage of their time, and ends below the second.
const BEGIN_PERCENT: u64 = 80;
const END_PERCENT: u64 = 50;

const TEXT: &str = "the volume is at its limit of throughput or IOPS, so writes are slow or background work is throttled; \
                    it is not hung: use a faster volume, add brokers, or reduce the load";

#[derive(Default)]
pub(crate) struct Saturation {
    /// The counter at each look, beginning with the oldest.
    totals_us: VecDeque<u64>,
    is_saturated: bool,
}

impl Saturation {
    /// Called every [`DISK_LOOK_MS`] with the total time of saturation. Returns the warning's text.
    pub(crate) fn look(&mut self, saturated_us: u64) -> Option<&'static str> {
        if self.totals_us.len() > LOOKS {
            self.totals_us.pop_front();
        }
        self.totals_us.push_back(saturated_us);
        let percent = (saturated_us - self.totals_us[0]) * 100 / (LOOKS as u64 * DISK_LOOK_MS * 1000);
        self.is_saturated = percent >= if self.is_saturated { END_PERCENT } else { BEGIN_PERCENT };
        self.is_saturated.then_some(TEXT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lasting_saturation_is_reported_and_a_short_relief_does_not_end_it() {
        let mut saturation = Saturation::default();
        let mut total_us = 0;
        let mut after = |seconds, is_saturated: bool| {
            for _ in 0..seconds {
                total_us += u64::from(is_saturated) * 1_000_000;
                saturation.look(total_us);
            }
            saturation.is_saturated
        };
        let phases = [(20, true), (60, false), (25, true), (10, false), (10, false)];
        assert_eq!(
            phases.map(|(seconds, is_saturated)| after(seconds, is_saturated)),
            [false, false, true, true, false]
        );
    }
}
