//! Compaction: computes how far a log should be cleaned. The partition's leader decides, and all replicas follow.

use caudal_broker_base::ids::Offset;
use caudal_broker_base::trusted_time::Now;

use crate::CleanProgress;
use crate::limits::{CLEAN_AGE_MS_MIN, ID_CLEANINGS_PER_WINDOW, ID_GRACE_MS_MIN, ID_OVERDUE_MS_MAX};

/// The compaction settings of a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CompactionConfig {
    /// `min.cleanable.dirty.ratio`, in millionths.
    pub dirty_ratio_ppm: u64,
    pub min_lag_ms: i64,
    pub max_lag_ms: i64,
    pub delete_retention_ms: i64,
}

impl Default for CompactionConfig {
    /// Kafka's defaults.
    fn default() -> CompactionConfig {
        let delete_retention_ms = 24 * 60 * 60 * 1000;
        CompactionConfig {
            dirty_ratio_ppm: 500_000,
            min_lag_ms: 0,
            max_lag_ms: i64::MAX,
            delete_retention_ms,
        }
    }
}

impl CompactionConfig {
    /// The longest time between the held batches of one file. It is half the grace period, so that a file has expired
    /// completely when its first batch is due, and the next file is not due at once.
    pub fn held_ms(&self, id_window_ms: i64) -> i64 {
        self.id_grace_ms(id_window_ms) / 2
    }

    /// How long a record may be held after its id has expired.
    fn id_grace_ms(&self, id_window_ms: i64) -> i64 {
        let allowed = self.max_lag_ms.saturating_sub(id_window_ms).max(ID_OVERDUE_MS_MAX);
        (id_window_ms / ID_CLEANINGS_PER_WINDOW).min(allowed).max(ID_GRACE_MS_MIN)
    }
}

/// The new target for records with ids, which is above `ids_to`; `None` if no release is due.
///
/// Append times never decrease, so every id below the result has expired. If `is_urgent`, there is no grace period.
pub fn ids_to(
    progress: &CleanProgress,
    (config, id_window_ms): (CompactionConfig, i64),
    ids_to: Offset,
    is_urgent: bool,
    now: &Now,
) -> Option<Offset> {
    let mut expired = (progress.held.iter())
        .filter(|held| held.next > ids_to.0)
        .take_while(|held| held.last_append_time <= now.ago(id_window_ms));
    let oldest = expired.next()?;
    let newest = expired.last().unwrap_or(oldest);

    let overdue = now.ago(id_window_ms.saturating_add(config.id_grace_ms(id_window_ms)));
    (is_urgent || oldest.first_append_time <= overdue).then_some(Offset(newest.next))
}

/// The new target, which is above `clean_to`; `None` if no cleaning is due.
///
/// Only sealed segments below `committed` are cleaned. If `is_urgent`, all of them are, whatever the dirty ratio.
pub fn clean_to(
    progress: &CleanProgress,
    config: CompactionConfig,
    (clean_to, committed): (Offset, Offset),
    is_urgent: bool,
    now: &Now,
) -> Option<Offset> {
    let old_enough = now.ago(config.min_lag_ms.max(CLEAN_AGE_MS_MIN));
    let cleanable: Vec<_> = (progress.dirty.iter())
        .filter(|segment| segment.next_offset > clean_to.max(segment.base_offset))
        .take_while(|segment| segment.next_offset <= committed && segment.last_append_time <= old_enough)
        .collect();
    let (oldest, newest) = (cleanable.first()?, cleanable.last()?);
    let dirty: u128 = cleanable.iter().map(|segment| u128::from(segment.bytes)).sum();
    let is_dirty =
        dirty * 1_000_000 >= u128::from(config.dirty_ratio_ppm) * (dirty + u128::from(progress.clean_bytes));
    let is_older = |ms| {
        oldest.first_append_time.unwrap_or(oldest.last_append_time).min(oldest.last_append_time)
            <= now.ago(ms)
    };
    // A follower's segment may end after the leader's. It keeps the tombstones in it until the next cleaning removes it.
    let holds_tombstones = progress.first_tombstone.is_some() && is_older(config.delete_retention_ms);
    (is_urgent || is_dirty || is_older(config.max_lag_ms) || holds_tombstones).then_some(newest.next_offset)
}

#[cfg(test)]
mod tests {
    use caudal_broker_base::ids::Index;

    use super::*;
    use crate::{Held, SegmentFacts};

    const NEVER: CompactionConfig = CompactionConfig {
        dirty_ratio_ppm: 1_000_000,
        min_lag_ms: 0,
        max_lag_ms: i64::MAX,
        delete_retention_ms: 60_000,
    };

    /// 300 clean bytes, and three segments of ten records and 100 bytes, written from 0 to 30 s.
    fn progress() -> CleanProgress {
        let segment = |n: i64| SegmentFacts {
            sequence: n as u64 + 1,
            first_index: Index(0),
            last_index: Index(0),
            base_offset: Offset(n * 10),
            next_offset: Offset(n * 10 + 10),
            bytes: 100,
            first_append_time: Some(n * 10_000),
            last_append_time: n * 10_000 + 10_000,
            max_timestamp: Some(0),
            sealed: true,
        };
        CleanProgress { clean_bytes: 300, dirty: (0..3).map(segment).collect(), ..CleanProgress::default() }
    }

    fn target(
        progress: &CleanProgress,
        config: CompactionConfig,
        committed: i64,
        now_ms: i64,
    ) -> Option<i64> {
        clean_to(progress, config, (Offset(0), Offset(committed)), false, &Now::at(now_ms, 0)).map(|to| to.0)
    }

    #[test]
    fn whole_files_are_released_after_the_id_window_and_a_grace_period() {
        let held = |n: i64| Held {
            first: n * 10,
            next: n * 10 + 5,
            first_append_time: n * 5000,
            last_append_time: n * 5000 + 4000,
        };
        let progress = CleanProgress { held: (0..3).map(held).collect(), ..CleanProgress::default() };
        let target = |current, is_urgent, now_ms| {
            ids_to(&progress, (NEVER, 80_000), Offset(current), is_urgent, &Now::at(now_ms, 0)).map(|to| to.0)
        };

        assert_eq!([target(0, false, 89_999), target(0, false, 90_000)], [None, Some(15)]);
        assert_eq!([target(15, false, 99_999), target(15, false, 100_000)], [None, Some(25)]);
        assert_eq!([target(0, true, 83_999), target(0, true, 84_000)], [None, Some(5)]);
        assert_eq!(target(25, true, 999_999), None);
    }

    #[test]
    fn the_maximum_lag_shortens_the_grace_period() {
        let week = 168 * ID_OVERDUE_MS_MAX;
        assert_eq!(NEVER.id_grace_ms(week), 21 * ID_OVERDUE_MS_MAX);
        assert_eq!(CompactionConfig { max_lag_ms: week, ..NEVER }.id_grace_ms(week), ID_OVERDUE_MS_MAX);
    }

    #[test]
    fn cleaning_is_due_at_the_dirty_ratio() {
        let ratio = |dirty_ratio_ppm| CompactionConfig { dirty_ratio_ppm, ..NEVER };
        assert_eq!(target(&progress(), ratio(500_000), 30, 40_000), Some(30));
        assert_eq!(target(&progress(), ratio(500_001), 30, 40_000), None);
        assert_eq!(
            clean_to(&progress(), NEVER, (Offset(0), Offset(30)), true, &Now::at(40_000, 0)),
            Some(Offset(30))
        );
    }

    #[test]
    fn uncommitted_and_young_records_are_not_cleaned() {
        let always = CompactionConfig { dirty_ratio_ppm: 0, ..NEVER };
        assert_eq!(target(&progress(), always, 29, 40_000), Some(20));
        assert_eq!(target(&progress(), always, 30, 29_999 + CLEAN_AGE_MS_MIN), Some(20));
        assert_eq!(
            target(&progress(), CompactionConfig { min_lag_ms: 20_001, ..always }, 30, 40_000),
            Some(10)
        );
        assert_eq!(
            target(&progress(), CompactionConfig { min_lag_ms: i64::MAX, ..always }, 30, 40_000),
            None
        );
    }

    #[test]
    fn cleaning_is_due_after_the_maximum_lag_and_for_waiting_tombstones() {
        let lag = CompactionConfig { max_lag_ms: 50_000, ..NEVER };
        assert_eq!(
            (target(&progress(), lag, 30, 49_999), target(&progress(), lag, 30, 50_000)),
            (None, Some(30))
        );
        let with_tombstone = CleanProgress { first_tombstone: Some(Offset(0)), ..progress() };
        assert_eq!(target(&progress(), NEVER, 30, 60_000), None);
        assert_eq!(target(&with_tombstone, NEVER, 30, 59_999), None);
        assert_eq!(target(&with_tombstone, NEVER, 30, 60_000), Some(30));
    }
}
