//! The transaction markers of one segment. The outcome of a transactional batch is the next marker of its producer.
//!
//! Commits are listed as well as aborts, so a record is served as committed only if its marker was found. Damage can then hide a
//! record, but never expose an aborted one.

use std::collections::BTreeMap;

use caudal_broker_base::ids::Offset;

use crate::OffsetRange;
use crate::losses::SegmentLosses;

#[derive(Debug, Default)]
pub(super) struct Outcomes {
    /// By producer id and offset: whether the marker commits.
    pub(super) markers: BTreeMap<(i64, Offset), bool>,
    /// Offsets that could not be read and may have held markers, in ascending order.
    pub(super) unknown: Vec<OffsetRange>,
    pub(super) losses: SegmentLosses,
}

/// What follows a transactional batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Marker {
        offset: Offset,
        commit: bool,
    },
    /// These offsets come before any marker of the producer.
    Unknown(OffsetRange),
}

impl Outcomes {
    /// Notes that the offsets from `first` to before `next` cannot be read.
    pub(super) fn note_unknown(&mut self, first: Offset, next: Offset) {
        if first < next {
            self.unknown.push(OffsetRange { first, last: Offset(next.0 - 1) });
        }
    }

    /// The outcome for a producer's batch at an offset; `None` if a later segment has it.
    pub(super) fn after(&self, producer_id: i64, offset: Offset) -> Option<Outcome> {
        let marker = self.markers.range((producer_id, offset)..=(producer_id, Offset(i64::MAX))).next();
        let unknown = self.unknown.iter().find(|range| range.last > offset);
        match marker {
            Some((&(_, offset), &commit)) if unknown.is_none_or(|range| offset < range.first) => {
                Some(Outcome::Marker { offset, commit })
            }
            _ => unknown.copied().map(Outcome::Unknown),
        }
    }
}
