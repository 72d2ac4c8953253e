//! Decides from timestamps, which producers choose freely, where a partition ended at a point in time.

use super::limits::{DISORDER_MS, LOOKAHEAD_RECORDS};

/// What the run that copied a record proves about the time when it was written.
pub(super) struct Evidence {
    pub(super) began_ms: i64,
    pub(super) ended_by_ms: i64,
    /// At the run's beginning. Release 0.3 did not store it.
    pub(super) high_watermark: Option<i64>,
}

/// The search for the first record after a time. A timestamp that was in the future when it was copied does not end it.
#[derive(Default)]
pub(super) struct Boundary {
    time_ms: i64,
    /// Until it is final, a record from before the time cancels it.
    end: Option<i64>,
    /// The timestamp that made the end final.
    final_ms: Option<i64>,
    newest_ms: Option<i64>,
    /// The offset after the last record whose timestamp is before the time.
    kept_to: i64,
    /// The first record with a future timestamp after the end, and the first one before it.
    future_omitted: Option<i64>,
    future_kept: Option<i64>,
    /// A record after the final end whose timestamp is before the time.
    earlier_omitted: Option<i64>,
    looked_ahead: u32,
}

impl Boundary {
    pub(super) fn new(time_ms: i64) -> Boundary {
        Boundary { time_ms, ..Boundary::default() }
    }

    pub(super) fn is_before(&self, timestamp: i64) -> bool {
        timestamp <= self.time_ms
    }

    /// Ends the partition here unless a record from before the time follows.
    pub(super) fn propose(&mut self, offset: i64) {
        self.end.get_or_insert(offset);
    }

    /// Takes the next record.
    pub(super) fn observe(&mut self, offset: i64, timestamp: i64, run: &Evidence) {
        if let Some(final_ms) = self.final_ms {
            self.looked_ahead += 1;
            if self.is_before(timestamp) && final_ms.saturating_sub(timestamp) > DISORDER_MS {
                self.earlier_omitted.get_or_insert(offset);
            }
        } else if self.is_before(timestamp) {
            self.newest_ms = self.newest_ms.max(Some(timestamp));
            self.kept_to = offset + 1;
            self.keep();
        } else if self.is_before(run.began_ms) && timestamp > run.ended_by_ms {
            self.future_omitted.get_or_insert(offset);
            self.keep();
        } else {
            self.propose(offset);
            let is_new = run.high_watermark.is_some_and(|it| offset >= it);
            if timestamp > if is_new { run.ended_by_ms } else { run.began_ms } {
                self.future_omitted.get_or_insert(offset);
            } else {
                self.final_ms = Some(timestamp);
            }
        }
    }

    fn keep(&mut self) {
        self.end = None;
        self.future_kept = self.future_kept.or(self.future_omitted.take());
    }

    pub(super) fn is_final(&self) -> bool {
        self.final_ms.is_some()
    }

    /// Whether further records would not even add a warning.
    pub(super) fn is_complete(&self) -> bool {
        self.earlier_omitted.is_some() || self.looked_ahead >= LOOKAHEAD_RECORDS
    }

    /// The first offset that is not restored; `None` if all are.
    pub(super) fn end(&self) -> Option<i64> {
        self.end
    }

    pub(super) fn kept_to(&self) -> i64 {
        self.kept_to
    }

    pub(super) fn newest_ms(&self) -> Option<i64> {
        self.newest_ms
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        let future =
            |offset| format!("the timestamp at offset {offset} is later than the run that copied it");
        let kept = self.future_kept.map(|offset| format!("{}, and is ignored", future(offset)));
        let omitted = self.future_omitted.map(|offset| {
            format!("{}; the restore ends before that record, although it may be older", future(offset))
        });
        let earlier = self.earlier_omitted.zip(self.final_ms).map(|(offset, final_ms)| {
            format!(
                "timestamps are out of order, so records from before that time are not restored, such as offset \
                 {offset}; --until {final_ms} continues past the record that ends the restore"
            )
        });
        [kept, omitted, earlier].into_iter().flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The end at second 100 and the number of warnings, for timestamps in seconds that one run has copied.
    fn find(began: i64, high_watermark: Option<i64>, timestamps: &[i64]) -> (Option<i64>, usize) {
        let mut boundary = Boundary::new(100_000);
        let run = Evidence { began_ms: began * 1000, ended_by_ms: 300_000, high_watermark };
        (0..).zip(timestamps).for_each(|(offset, seconds)| boundary.observe(offset, seconds * 1000, &run));
        (boundary.end(), boundary.warnings().count())
    }

    #[test]
    fn a_plausible_later_timestamp_ends_a_partition_and_disorder_is_reported() {
        assert_eq!(find(200, Some(9), &[90, 100]), (None, 0));
        assert_eq!(find(200, Some(9), &[90, 101, 100]), (Some(1), 0));
        assert_eq!(find(200, Some(9), &[90, 150, 95]), (Some(1), 1));
        // Written while the run was copying.
        assert_eq!(find(50, Some(0), &[90, 101, 100]), (Some(1), 0));
        assert_eq!(find(50, None, &[90, 101, 102]), (Some(1), 1));
    }

    #[test]
    fn a_future_timestamp_hides_no_earlier_record() {
        assert_eq!(find(200, Some(9), &[90, 250, 95, 150]), (Some(3), 1));
        assert_eq!(find(200, Some(9), &[90, 250, 150]), (Some(1), 1));
        assert_eq!(find(50, None, &[40, 250, 45]), (None, 1));
        assert_eq!(find(50, None, &[40, 900]), (None, 1));
    }
}
