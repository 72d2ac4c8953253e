//! Retention: computes where a log should begin, by age and by size.
//!
//! The partition's leader decides. Its shard calls this every ten seconds with the list of segments, and proposes the result as
//! the new log start (`node/partition/trim.rs`). When that entry is committed, each replica removes the segments below it
//! (`log/writer/roll.rs`).

use std::collections::BTreeMap;

use caudal_broker_base::ids::{Index, Offset};
use caudal_broker_base::trusted_time::Now;

use super::SegmentFacts;

/// The retention settings of a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RetentionConfig {
    /// Older records are deleted; the age counts from the append time, in ms. −1 means never.
    pub retention_ms: i64,
    /// The oldest segments are deleted while the others hold this many bytes; −1 means never.
    pub retention_bytes: i64,
}

/// The new log start, which is above `log_start`; `None` if nothing is to be deleted.
///
/// `segments` begins with the oldest. Only whole segments below `end`, the readers' end, are deleted. By age, a segment is
/// deleted if its last entry is too old, even the active one. By size, only sealed segments are deleted, and those that stay
/// hold at least `retention_bytes`.
pub fn log_start(
    segments: &[SegmentFacts],
    config: RetentionConfig,
    log_start: Offset,
    end: Offset,
    now: &Now,
) -> Option<Offset> {
    let held = |segment: &&SegmentFacts| segment.next_offset > log_start;
    let mut bytes: u64 = segments.iter().filter(held).map(|segment| segment.bytes).sum();
    let mut start = log_start;
    let oldest_kept = now.ago(config.retention_ms);
    for segment in segments.iter().filter(held) {
        let expired = config.retention_ms >= 0 && segment.last_append_time < oldest_kept;
        let left = bytes.saturating_sub(segment.bytes);
        let surplus =
            segment.sealed && u64::try_from(config.retention_bytes).is_ok_and(|limit| left >= limit);
        if segment.next_offset > end || !(expired || surplus) {
            break;
        }
        bytes = left;
        start = segment.next_offset;
    }
    (start > log_start).then_some(start)
}

/// Loss entries may only repeat the date of the entry before them, which is 0 at the beginning of a log. A segment that has
/// nothing else is kept as long as the next one, so that retention does not hide a loss before its records would have expired.
pub(super) fn date_segments_without_records(segments: &mut [SegmentFacts]) {
    let mut next_date = i64::MIN;
    for segment in segments.iter_mut().rev() {
        if segment.max_timestamp.is_none() {
            segment.last_append_time = segment.last_append_time.max(next_date);
        }
        next_date = segment.last_append_time;
    }
}

/// Segments whose last date lies in the future. The clock was wrong when one of their entries was appended. Dates never
/// decrease in a log, so all later entries got the same date. The age of such a segment is counted from when this process saw
/// it.
///
/// That age is measured with the monotonic clock. A date would be wrong if this broker's time was behind when it saw the segment.
#[derive(Debug, Default)]
pub(super) struct FutureDated {
    segments: BTreeMap<u64, SegmentGrowth>,
    /// The date at which the monotonic clock began, by the time of the last update.
    origin_ms: i64,
}

#[derive(Debug)]
struct SegmentGrowth {
    last_index: Index,
    /// When this process first saw the segment.
    first_mono_ms: u64,
    /// When it last saw that the segment had grown.
    grown_mono_ms: u64,
}

impl FutureDated {
    /// Updates the list from all segments of a log. Must be called every few seconds.
    pub(super) fn look(&mut self, segments: &[SegmentFacts], now: &Now) {
        self.origin_ms = now.wall_ms.saturating_sub_unsigned(now.mono_ms);

        let mut before = std::mem::take(&mut self.segments);
        for SegmentFacts { sequence, last_index, last_append_time, .. } in segments {
            if *last_append_time > now.wall_ms {
                let mut seen = before.remove(sequence).unwrap_or(SegmentGrowth {
                    last_index: *last_index,
                    first_mono_ms: now.mono_ms,
                    grown_mono_ms: now.mono_ms,
                });
                if seen.last_index != *last_index {
                    (seen.last_index, seen.grown_mono_ms) = (*last_index, now.mono_ms);
                }
                self.segments.insert(*sequence, seen);
            }
        }
    }

    /// When this process first saw the segment; `None` if its date is not in the future.
    pub(super) fn since(&self, sequence: u64) -> Option<i64> {
        self.segments.get(&sequence).map(|seen| self.origin_ms.saturating_add_unsigned(seen.first_mono_ms))
    }

    /// Replaces a date in the future by one from which the segment's age can be counted.
    pub(super) fn date(&self, segment: &mut SegmentFacts) {
        if let Some(seen) = self.segments.get(&segment.sequence) {
            segment.last_append_time = self.origin_ms.saturating_add_unsigned(seen.grown_mono_ms);
        }
    }
}

#[cfg(test)]
mod tests {
    use caudal_broker_base::ids::Index;

    use super::*;

    const NEVER: RetentionConfig = RetentionConfig { retention_ms: -1, retention_bytes: -1 };

    /// Four segments of ten records and 100 bytes each, one second apart; the last one is active.
    fn segments() -> Vec<SegmentFacts> {
        (0..4)
            .map(|n| SegmentFacts {
                sequence: n + 1,
                first_index: Index(n * 10 + 1),
                last_index: Index(n * 10 + 10),
                base_offset: Offset(n as i64 * 10),
                next_offset: Offset(n as i64 * 10 + 10),
                bytes: 100,
                first_append_time: None,
                last_append_time: n as i64 * 1000,
                max_timestamp: Some(i64::MAX),
                sealed: n < 3,
            })
            .collect()
    }

    fn start(config: RetentionConfig, from: i64, end: i64, now_ms: i64) -> Option<i64> {
        log_start(&segments(), config, Offset(from), Offset(end), &Now::at(now_ms, 0)).map(|offset| offset.0)
    }

    #[test]
    fn nothing_goes_without_a_limit() {
        assert_eq!(start(NEVER, 0, 40, i64::MAX), None);
    }

    #[test]
    fn by_age_segments_go_whose_last_entry_is_too_old_whatever_clients_wrote() {
        let config = RetentionConfig { retention_ms: 1000, ..NEVER };
        assert_eq!(start(config, 0, 40, 1000), None);
        assert_eq!(start(config, 0, 40, 1001), Some(10));
        assert_eq!(start(config, 0, 40, 3001), Some(30));
        assert_eq!(start(config, 0, 40, 9000), Some(40));
    }

    #[test]
    fn by_size_the_oldest_go_and_the_active_one_stays() {
        let by = |retention_bytes| RetentionConfig { retention_bytes, ..NEVER };
        assert_eq!(start(by(400), 0, 40, 0), None);
        assert_eq!(start(by(301), 0, 40, 0), None);
        assert_eq!(start(by(300), 0, 40, 0), Some(10));
        assert_eq!(start(by(0), 0, 40, 0), Some(30));
    }

    #[test]
    fn what_readers_cannot_see_yet_stays() {
        let config = RetentionConfig { retention_ms: 0, ..NEVER };
        assert_eq!(start(config, 0, 25, i64::MAX), Some(20));
    }

    #[test]
    fn a_start_that_a_trim_moved_is_not_moved_back() {
        let by = RetentionConfig { retention_bytes: 300, ..NEVER };
        assert_eq!(start(by, 15, 40, 0), None, "20 records in 3 segments are left");
        let all = RetentionConfig { retention_ms: 0, ..NEVER };
        assert_eq!(start(all, 35, 35, i64::MAX), None);
    }

    #[test]
    fn a_clock_that_jumps_back_drops_nothing() {
        let config = RetentionConfig { retention_ms: 1000, ..NEVER };
        assert_eq!(start(config, 0, 40, i64::MIN), None);
    }

    #[test]
    fn time_that_was_skipped_makes_nothing_older() {
        let config = RetentionConfig { retention_ms: 1000, ..NEVER };
        let now = Now { skipped_ms: 9000, skipped_until_ms: 12_500, ..Now::at(13_000, 0) };
        assert_eq!(log_start(&segments(), config, Offset(0), Offset(40), &now), Some(Offset(30)));
    }

    #[test]
    fn segments_from_the_future_are_as_old_as_the_time_for_which_they_were_seen() {
        let mut future_dated = FutureDated::default();
        let mut look = |now_ms: i64, grown: u64| {
            let mut segments = segments();
            segments[3].last_index.0 += grown;
            future_dated.look(&segments, &Now::at(now_ms, now_ms.cast_unsigned()));
            segments.iter_mut().for_each(|segment| future_dated.date(segment));
            (
                segments.iter().map(|segment| segment.last_append_time).collect::<Vec<_>>(),
                future_dated.since(4),
            )
        };
        // The clock was a second or two ahead when the last two were appended.
        assert_eq!(look(1500, 0), (vec![0, 1000, 1500, 1500], Some(1500)));
        assert_eq!(look(1700, 0), (vec![0, 1000, 1500, 1500], Some(1500)));
        assert_eq!(look(1800, 1), (vec![0, 1000, 1500, 1800], Some(1500)), "it has grown");
        assert_eq!(look(3500, 2), (vec![0, 1000, 2000, 3000], None), "their dates have passed");
    }

    #[test]
    fn a_segment_that_is_still_in_the_future_does_not_age_when_a_slow_clock_is_corrected() {
        const WEEK_MS: i64 = 7 * 86_400_000;
        let mut future_dated = FutureDated::default();
        let mut segments = segments();
        segments.iter_mut().for_each(|segment| segment.last_append_time += 5000);
        future_dated.look(&segments, &Now::at(-2 * WEEK_MS, 100));

        let now = Now::at(4000, 600);
        future_dated.look(&segments, &now);
        segments.iter_mut().for_each(|segment| future_dated.date(segment));

        let config = RetentionConfig { retention_ms: WEEK_MS, ..NEVER };
        assert_eq!(log_start(&segments, config, Offset(0), Offset(40), &now), None);
        assert_eq!((segments[0].last_append_time, future_dated.since(1)), (3500, Some(3500)));
    }
}
