//! Tells operators when the volume has been the limit for a while. That is a warning: a busy broker is still healthy.

use std::collections::VecDeque;

use crate::limits::{DISK_LOOK_MS, STALLED_LOOKS};

/// How many looks count. A burst of writes or a short replay is no news.
const LOOKS: usize = 30;
const LOOK_US: u64 = DISK_LOOK_MS * 1000;

/// The warning begins if the volume was saturated for this percentage of their time, and ends below the second.
const BEGIN_PERCENT: u64 = 80;
const END_PERCENT: u64 = 50;

const TEXT: &str = "the volume is at its limit of throughput or IOPS, so writes are slow or background work is throttled; \
                    it is not hung: use a faster volume, add brokers, or reduce the load";

#[derive(Default)]
pub(crate) struct Saturation {
    /// The counter at the previous look.
    total_us: u64,
    /// The time of saturation in each look, beginning with the oldest.
    looks_us: VecDeque<u64>,
    is_saturated: bool,
}

impl Saturation {
    /// Called every [`DISK_LOOK_MS`] with the total time of saturation. `is_overloaded`: a write has waited for the whole look,
    /// while the device completed others. Returns the warning's text.
    pub(crate) fn look(&mut self, total_us: u64, is_overloaded: bool) -> Option<&'static str> {
        // A sync adds all its time to the counter when it completes. If it took as long as a stall, the disk may have been hung.
        // If it was overloaded instead, the earlier looks have counted that time.
        let added_us = total_us - std::mem::replace(&mut self.total_us, total_us);
        let ends_stall = added_us > u64::from(STALLED_LOOKS) * LOOK_US;
        let saturated_us = if is_overloaded {
            LOOK_US
        } else if ends_stall {
            0
        } else {
            added_us
        };

        if self.looks_us.len() == LOOKS {
            self.looks_us.pop_front();
        }
        self.looks_us.push_back(saturated_us);
        let percent = self.looks_us.iter().sum::<u64>() * 100 / (LOOKS as u64 * LOOK_US);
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
                saturation.look(total_us, false);
            }
            saturation.is_saturated
        };
        let phases = [(20, true), (60, false), (25, true), (10, false), (10, false)];
        assert_eq!(
            phases.map(|(seconds, is_saturated)| after(seconds, is_saturated)),
            [false, false, true, true, false]
        );
    }

    #[test]
    fn a_hung_disk_is_not_reported_as_saturated_when_it_recovers() {
        let mut saturation = Saturation::default();
        for _ in 0..60 {
            assert_eq!(saturation.look(0, false), None);
        }
        assert_eq!(saturation.look(60 * LOOK_US, false), None);
    }

    #[test]
    fn an_overloaded_disk_stays_saturated_however_long_its_syncs_take() {
        let mut saturation = Saturation::default();
        for look in 1..=200 {
            let completed_syncs = look / 40;
            let warning = saturation.look(completed_syncs * 40 * LOOK_US, look % 40 != 0);
            assert_eq!(warning.is_some(), look >= 24, "look {look}");
        }
    }
}
