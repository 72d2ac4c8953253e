//! How far a group is behind in a partition, in records and in time.

use caudal_proto::sparse::count_records;
use caudal_proto::v1::ListOffsetsResult;

/// The uncommitted records of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Lag {
    /// Records.
    pub(crate) records: i64,
    /// The age of the oldest one, in ms.
    pub(crate) ms: i64,
}

impl Lag {
    /// The lag behind a committed offset. `found` is the first record at or after that offset, as the partition's leader
    /// reports it. The lag is never negative, although clocks differ between brokers and a new leader may not know everything
    /// at first.
    ///
    /// Records that retention has removed are not counted, and neither are skipped offsets.
    pub(crate) fn of(committed: Option<i64>, found: &ListOffsetsResult, now_ms: i64) -> Lag {
        let uncommitted = next_offset(committed, found)..found.high_watermark;
        let records = count_records(&found.sparse(), std::iter::once(uncommitted));
        Lag { records, ms: if records > 0 { (now_ms - found.append_time_ms).max(0) } else { 0 } }
    }
}

/// The offset of the oldest uncommitted record, or else the high watermark.
pub(super) fn next_offset(committed: Option<i64>, found: &ListOffsetsResult) -> i64 {
    match found.offset {
        ..0 => found.high_watermark,
        offset => offset.max(committed.unwrap_or(0)).max(found.log_start).min(found.high_watermark),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A log from 100 to 200 whose record n has the append time 1000 + n.
    fn found(offset: i64) -> ListOffsetsResult {
        let next = offset.max(100);
        let there = next < 200;
        ListOffsetsResult {
            offset: if there { next } else { -1 },
            append_time_ms: if there { 1000 + next } else { -1 },
            log_start: 100,
            high_watermark: 200,
            ..ListOffsetsResult::default()
        }
    }

    fn lag(committed: Option<i64>, now_ms: i64) -> (i64, i64) {
        let Lag { records, ms } = Lag::of(committed, &found(committed.unwrap_or(0)), now_ms);
        (records, ms)
    }

    #[test]
    fn it_is_what_lies_behind_the_committed_offset() {
        assert_eq!(lag(Some(150), 5000), (50, 3850));
        assert_eq!(lag(Some(199), 5000), (1, 3801));
        assert_eq!(lag(Some(200), 5000), (0, 0));
        assert_eq!(lag(None, 5000), (100, 3900), "nothing is committed: everything that there is");
    }

    #[test]
    fn where_retention_has_passed_it_counts_from_the_logs_start() {
        assert_eq!(lag(Some(7), 5000), (100, 3900));
    }

    #[test]
    fn it_is_never_below_nothing() {
        assert_eq!(lag(Some(150), 900), (50, 0), "the leader's clock is ahead");
        assert_eq!(lag(Some(500), 5000), (0, 0), "committed after an end that is known late");
        let gap = ListOffsetsResult { offset: 180, append_time_ms: 1180, ..found(0) };
        assert_eq!(Lag::of(Some(120), &gap, 1200), Lag { records: 20, ms: 20 }, "no records in a gap");
    }
}
