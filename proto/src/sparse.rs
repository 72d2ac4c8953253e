//! Counts the records of a log in which not every offset has one.

use std::ops::Range;

use crate::v1;

/// Offsets of which some or all have no record. Index files store this message, so it is independent of the gRPC schema.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct SparseRange {
    /// The first offset of the range.
    #[prost(int64, tag = "1")]
    pub first_offset: i64,
    /// The offset after the range.
    #[prost(int64, tag = "2")]
    pub next_offset: i64,
    /// The range has at most this many records.
    #[prost(int64, tag = "3")]
    pub records: i64,
}

impl From<SparseRange> for v1::SparseRange {
    fn from(SparseRange { first_offset, next_offset, records }: SparseRange) -> Self {
        v1::SparseRange { first_offset, next_offset, records }
    }
}

impl v1::ListOffsetsResult {
    /// Its sparse ranges, for [`count_records`].
    pub fn sparse(&self) -> Vec<SparseRange> {
        let range = |&v1::SparseRange { first_offset, next_offset, records }: &v1::SparseRange| SparseRange {
            first_offset,
            next_offset,
            records,
        };
        self.sparse_ranges.iter().map(range).collect()
    }
}

/// The highest possible number of records at these offsets, which must not overlap. It is exact unless they include only a part
/// of a sparse range that has records.
pub fn count_records(sparse: &[SparseRange], offsets: impl Iterator<Item = Range<i64>> + Clone) -> i64 {
    let within = |first: i64, next: i64| -> i64 {
        offsets.clone().map(|range| range.end.min(next).saturating_sub(range.start.max(first)).max(0)).sum()
    };
    let unused = |range: &SparseRange| {
        within(range.first_offset, range.next_offset).saturating_sub(range.records).max(0)
    };
    sparse.iter().map(unused).fold(within(0, i64::MAX), i64::saturating_sub).max(0)
}

#[test]
fn offsets_without_records_are_not_counted() {
    let sparse = [(30, 1030, 0), (1040, 1100, 5)].map(|(first_offset, next_offset, records)| SparseRange {
        first_offset,
        next_offset,
        records,
    });
    let count =
        |ranges: &[(i64, i64)]| count_records(&sparse, ranges.iter().map(|&(first, next)| first..next));
    assert_eq!(count(&[(0, 1110)]), 55);
    assert_eq!(count(&[(500, 1035)]), 5);
    assert_eq!(count(&[(0, 10), (1035, 1042)]), 17);
    assert_eq!(count(&[(1040, 1050), (1060, 1070)]), 5);
    assert_eq!(count(&[(9, 3)]), 0);
}
