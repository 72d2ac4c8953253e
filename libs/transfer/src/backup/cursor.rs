//! Decides when the copy of a partition is complete, and when it must begin again.

use std::ops::Range;

use caudal_client::administration::storage::ExportedBatches;

/// Why a copy cannot be continued.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Break {
    #[error("offsets {} to {} were deleted before they could be copied", .0.start, .0.end - 1)]
    Overtaken(Range<i64>),
    #[error("compaction has removed tombstones that were not copied yet")]
    Tombstones,
    #[error("the log and the backup do not cover the same offsets any more")]
    Mismatch,
}

/// The progress of one partition in a run.
#[derive(Debug, Clone)]
pub(super) struct Cursor {
    /// The offsets that the copy covers.
    pub(super) copied: Range<i64>,
    /// The high watermark at the beginning of the run.
    target: i64,
    is_compacted: bool,
    /// The tombstones below this offset had done their work before the copy began: it holds no record that they delete.
    harmless_to: i64,
}

impl Cursor {
    pub(super) fn new(copied: Range<i64>, target: i64, is_compacted: bool) -> Cursor {
        Cursor { copied, target, is_compacted, harmless_to: 0 }
    }

    /// Takes the response to a fetch at the end of the copy. After a break, discard the response and begin a new copy.
    pub(super) fn advance(&mut self, read: &ExportedBatches) -> Result<(), Break> {
        let Range { start, end } = self.copied;
        let found = if read.log_start > end {
            Break::Overtaken(end..read.log_start)
        } else if read.high_watermark < end || read.log_start < start {
            Break::Mismatch
        } else if read.tombstones_to > end.max(self.harmless_to) {
            Break::Tombstones
        } else {
            self.copied.end = read.next_offset;
            return Ok(());
        };
        self.copied = read.log_start..read.log_start;
        self.harmless_to = read.tombstones_to;
        Err(found)
    }

    /// Whether the copy may end after this response.
    pub(super) fn is_complete(&self, read: &ExportedBatches, waits_for_transactions: bool) -> bool {
        let has_all_stable = self.copied.end >= read.last_stable_offset;
        // Compaction may have removed a value before it was read, because of a newer one beyond the target.
        let has_target = self.copied.end >= self.target && (has_all_stable || !self.is_compacted);
        has_target || has_all_stable && !waits_for_transactions
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(log: Range<i64>, next_offset: i64, tombstones_to: i64) -> ExportedBatches {
        let mut read = ExportedBatches::default();
        (read.log_start, read.last_stable_offset, read.high_watermark) = (log.start, log.end, log.end);
        (read.next_offset, read.tombstones_to) = (next_offset, tombstones_to);
        read
    }

    #[test]
    fn a_copy_continues_only_if_it_has_missed_nothing() {
        for (response, expected, copied) in [
            (read(10..90, 60, 50), Ok(()), 10..60),
            (read(50..90, 60, 0), Ok(()), 10..60),
            (read(51..90, 50, 0), Err(Break::Overtaken(50..51)), 51..51),
            (read(10..90, 60, 51), Err(Break::Tombstones), 10..10),
            (read(10..49, 50, 0), Err(Break::Mismatch), 10..10),
            (read(9..90, 60, 0), Err(Break::Mismatch), 9..9),
        ] {
            let mut cursor = Cursor::new(10..50, 90, true);
            assert_eq!((cursor.advance(&response), cursor.copied), (expected, copied));
        }
    }

    #[test]
    fn only_tombstones_that_are_removed_during_a_new_copy_break_it() {
        let mut cursor = Cursor::new(0..0, 90, true);
        assert_eq!(cursor.advance(&read(0..90, 20, 70)), Err(Break::Tombstones));
        assert_eq!(cursor.advance(&read(0..90, 20, 70)), Ok(()));
        assert_eq!(cursor.advance(&read(0..90, 40, 70)), Ok(()));
        assert_eq!(cursor.advance(&read(0..90, 60, 71)), Err(Break::Tombstones));
    }

    #[test]
    fn a_compacted_partition_is_copied_to_its_current_end() {
        assert!(Cursor::new(0..50, 50, false).is_complete(&read(0..90, 50, 0), true));
        assert!(!Cursor::new(0..49, 50, false).is_complete(&read(0..90, 49, 0), false));
        assert!(!Cursor::new(0..50, 50, true).is_complete(&read(0..90, 50, 0), true));
        assert!(Cursor::new(0..90, 50, true).is_complete(&read(0..90, 90, 0), true));
    }

    #[test]
    fn an_open_transaction_delays_the_end_until_the_wait_is_over() {
        let mut open = read(0..50, 40, 0);
        open.last_stable_offset = 40;
        assert!(!Cursor::new(0..40, 50, false).is_complete(&open, true));
        assert!(Cursor::new(0..40, 50, false).is_complete(&open, false));
    }
}
