//! The parts of a log that have fewer records than offsets. They let consumer lag be counted without reading the log.

use caudal_broker_base::ids::Offset;
use caudal_proto::sparse::SparseRange;

use crate::Reader;
use crate::limits::SPARSE_RANGES_MAX;

/// The sparse ranges of one segment, in ascending order. Its index file stores them in this form.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct SparseRanges {
    #[prost(message, repeated, tag = "1")]
    ranges: Vec<SparseRange>,
}

impl SparseRanges {
    /// Adds a range after the others. At the limit, it merges the neighbours with the fewest unused offsets: only a count that
    /// begins or ends between them can become too high, and only by that number.
    pub(crate) fn push(&mut self, first: Offset, next: Offset, records: i64) {
        let ranges = &mut self.ranges;
        ranges.push(SparseRange { first_offset: first.0, next_offset: next.0, records });
        if ranges.len() > SPARSE_RANGES_MAX
            && let Some(at) =
                (1..ranges.len()).min_by_key(|&at| unused(&ranges[at - 1]) + unused(&ranges[at]))
        {
            let later = ranges.remove(at);
            merge(&mut ranges[at - 1], &later);
        }
    }
}

fn unused(range: &SparseRange) -> i64 {
    range.next_offset - range.first_offset - range.records
}

fn merge(range: &mut SparseRange, later: &SparseRange) {
    range.records += later.first_offset - range.next_offset + later.records;
    range.next_offset = later.next_offset;
}

impl Reader {
    /// The sparse ranges from an offset on, in ascending order. It reads no file.
    pub fn sparse_ranges(&self, from: Offset) -> Vec<SparseRange> {
        let (segments, layout) = (self.shared().segments(), self.shared().clean.layout());
        let (pieces, segments_from) = layout.before_segments();
        let mut found: Vec<SparseRange> = Vec::new();
        let mut add = |range: &SparseRange, from: Offset| {
            let range = SparseRange { first_offset: range.first_offset.max(from.0), ..*range };
            if range.first_offset < range.next_offset && unused(&range) > 0 {
                match found.get_mut(SPARSE_RANGES_MAX - 1) {
                    Some(last) => merge(last, &range),
                    None => found.push(range),
                }
            }
        };
        // The summary does not count the records of a batch that cannot be decoded.
        for piece in pieces.iter().filter(|piece| piece.file.summary.first_undecodable.is_none()) {
            let records = i64::try_from(piece.file.summary.records).unwrap_or(i64::MAX);
            add(&SparseRange { first_offset: piece.first.0, next_offset: piece.next.0, records }, from);
        }
        let from = from.max(segments_from);
        let sealed = &segments.sealed[segments.sealed.partition_point(|it| it.tip.next_offset <= from)..];
        let active = segments.active.indexes.sparse_ranges();
        for range in sealed.iter().flat_map(|it| &it.sparse_ranges.ranges).chain(&active.ranges) {
            add(range, from);
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use caudal_proto::sparse::count_records;

    use super::*;
    use crate::rig::{BIG, Rig, SMALL, Script};

    fn count(rig: &Rig, from: i64) -> i64 {
        let reader = rig.log.reader();
        let ranges = reader.sparse_ranges(Offset(from));
        assert!(ranges.len() <= SPARSE_RANGES_MAX);
        count_records(&ranges, std::iter::once(from..reader.written_end().0))
    }

    #[test]
    fn a_large_gap_among_many_small_ones_is_never_counted() {
        for config in [BIG, SMALL] {
            let (mut rig, mut script, mut bases) = (Rig::new(config), Script::start(), Vec::new());
            for batch in 0..50 {
                script.offset += if batch == 5 { 1_000_000 } else { 1 };
                bases.push(script.offset);
                rig.append(&[script.batch()]);
            }
            let check = |rig: &Rig| {
                assert_eq!(count(rig, 0), 150);
                for (batches, base) in (1..).zip(bases.iter().rev()) {
                    assert!((3 * batches..4 * batches).contains(&count(rig, *base)), "from {base}");
                }
            };
            rig.mark();
            check(&rig);
            rig.close();
            rig.restart();
            check(&rig);
            rig.remove_indexes();
            rig.restart();
            check(&rig);
        }
    }
}
