//! Where to continue an export that was only partly produced.

use caudal_client::ErrorKind;
use serde::Serialize;

use crate::counted::counted;

/// Counts records in the order of the input, from 0.
#[derive(Default)]
pub(super) struct Sequence {
    /// The number of the next record.
    pub(super) next: u64,
    first_failed: Option<u64>,
    /// The failed records that are certainly not in the topic.
    not_written: u64,
}

/// How to produce the rest of the input.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct Resume {
    /// All records before this one are acknowledged, or were skipped.
    skip_records: u64,
    /// Later records that are acknowledged too, or whose outcome is unknown.
    duplicates_max: u64,
}

impl Sequence {
    /// A batch that begins with the record `first` has failed.
    pub(super) fn fail(&mut self, first: u64, records: u64, kind: ErrorKind) {
        self.first_failed = Some(self.first_failed.map_or(first, |other| other.min(first)));
        if kind != ErrorKind::UnknownOutcome {
            self.not_written += records;
        }
    }

    /// `pending` has the first records of the batches without a response.
    pub(super) fn resume(&self, skipped: u64, pending: impl Iterator<Item = u64>) -> Resume {
        let acknowledged = pending.chain(self.first_failed).min().unwrap_or(self.next);
        Resume {
            skip_records: skipped + acknowledged,
            duplicates_max: self.next - acknowledged - self.not_written,
        }
    }
}

impl Resume {
    /// One line for stderr.
    pub(super) fn advice(&self) -> String {
        let (done, flag) =
            (counted(self.skip_records, "record"), format!("--skip-records {}", self.skip_records));
        match self.duplicates_max {
            0 => format!(
                "produced {done} of the input: to continue without duplicates, run the command again with {flag}"
            ),
            later => format!(
                "produced the first {done} of the input, and up to {later} more, which continuing with {flag} would repeat; to \
                 avoid duplicates, start again with a new topic, or deduplicate by key"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resuming_omits_no_record_and_counts_possible_duplicates() {
        let mut sequence = Sequence { next: 100, ..Sequence::default() };
        let resume = |skip_records, duplicates_max| Resume { skip_records, duplicates_max };
        assert_eq!(sequence.resume(7, [].into_iter()), resume(107, 0));
        sequence.fail(90, 10, ErrorKind::Denied);
        assert_eq!(sequence.resume(0, [].into_iter()), resume(90, 0));
        sequence.fail(50, 5, ErrorKind::UnknownOutcome);
        sequence.fail(60, 5, ErrorKind::Denied);
        assert_eq!(sequence.resume(0, [].into_iter()), resume(50, 35));
        assert_eq!(sequence.resume(0, [70, 40].into_iter()), resume(40, 45));
    }
}
