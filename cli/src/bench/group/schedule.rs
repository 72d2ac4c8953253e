//! The sequence numbers of a run: first the unscheduled records, then the warm-up, then the measured records.

use std::time::Duration;

use crate::bench::pace::Pace;
use crate::failure::Failure;
use crate::values::Rate;

/// The longest warm-up and the longest measurement. It keeps sequence numbers and nanoseconds within 64 bits.
const DURATION_MAX: Duration = Duration::from_secs(365 * 24 * 3600);

/// When each record is due, relative to the start of the warm-up.
pub(super) struct Schedule {
    pub(super) per_second: u64,
    pub(super) first_scheduled: u64,
    pub(super) first_measured: u64,
    pub(super) end: u64,
}

impl Schedule {
    pub(super) fn new(
        rate: Rate,
        unscheduled: u64,
        warm_up: Duration,
        duration: Duration,
    ) -> Result<Schedule, Failure> {
        let Rate::PerSecond(per_second) = rate else {
            return Err(Failure::usage(
                "--rate max cannot be used to measure latency: specify a fixed rate, such as 1000/s",
            ));
        };
        if duration.is_zero() || duration.max(warm_up) > DURATION_MAX {
            return Err(Failure::usage("--duration must be above 0, and both it and --warm-up at most 365d"));
        }
        let first_measured = unscheduled + records_in(warm_up, per_second);
        let end = first_measured + records_in(duration, per_second);
        Ok(Schedule { per_second, first_scheduled: unscheduled, first_measured, end })
    }

    pub(super) fn measured_records(&self) -> u64 {
        self.end - self.first_measured
    }

    /// How many records are due before this time, if the run had no end.
    pub(super) fn due_before(&self, time: Duration) -> u64 {
        self.first_scheduled.saturating_add(records_in(time, self.per_second))
    }

    pub(super) fn time_of(&self, sequence: u64) -> Duration {
        let pace = Pace::new(Rate::PerSecond(self.per_second), 1);
        pace.intended(sequence.saturating_sub(self.first_scheduled)).unwrap_or_default()
    }
}

fn records_in(time: Duration, per_second: u64) -> u64 {
    u64::try_from((time.as_nanos() * u128::from(per_second)).div_ceil(1_000_000_000)).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_becomes_due_at_its_scheduled_time() {
        let second = Duration::from_secs(1);
        let schedule = Schedule::new(Rate::PerSecond(7), 100, second, 2 * second).unwrap();
        assert_eq!((schedule.first_measured, schedule.end), (107, 121));
        assert_eq!(schedule.time_of(107), second);
        for sequence in 100..121 {
            let time = schedule.time_of(sequence);
            assert_eq!(schedule.due_before(time), sequence);
            assert_eq!(schedule.due_before(time + Duration::from_nanos(1)), sequence + 1);
        }
    }
}
