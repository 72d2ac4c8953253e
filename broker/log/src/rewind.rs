//! Finds what a segment contains before a truncation, from its indexes and a few frames.
//!
//! After a failover, the former leader truncates the last entries of many logs. If its shards scanned each segment from the
//! beginning, they would wait for gigabytes from the disk.

use std::sync::Arc;

use caudal_broker_base::ids::Index;

use crate::contents::{Contents, Indexes};
use crate::outcomes::Outcomes;
use crate::pages::{From, Pages};
use crate::scan::scan;
use crate::sparse_ranges::SparseRanges;
use crate::{FRAME_HEADER_BYTES, File, FrameHeader, IndexEntry, SparseIndex, TimeIndex, Tip};

/// The frames of `whole` before the index `from`. `None` if only a scan of the whole segment can tell.
pub(crate) fn rewind(file: &Arc<dyn File>, whole: &Contents, from: Index) -> Option<Contents> {
    // Damage and unused offsets are summarized in ways that cannot be undone.
    let is_regular = whole.holes.is_empty()
        && whole.indexes.outcomes().unknown.is_empty()
        && whole.indexes.outcomes().losses.is_empty()
        && whole.indexes.sparse_ranges() == SparseRanges::default();
    if !is_regular {
        return None;
    }

    // Go back to an indexed frame that stays. If no record precedes it, there is little to scan anyway.
    let entry = whole.indexes.read().0.by_index(from.prev())?;
    if entry.offset <= whole.base.next_offset {
        return None;
    }
    let mut pages = Pages::new(Arc::clone(file), From::Cache).ok()?.cut(whole.end);
    let header = FrameHeader::parse(pages.get(entry.position.0, FRAME_HEADER_BYTES).ok()?).ok()?;
    if header.index != entry.index || header.base_offset != entry.offset {
        return None;
    }
    let mut contents = contents_before(whole, entry, &header);

    // The scan ignores the batches that the producers already have.
    contents.producers = whole.producers.rewound(from)?;
    scan(&mut pages, &mut contents, from.prev(), Some(from)).ok()?;
    (contents.tip.index == from.prev() && contents.holes.is_empty()).then_some(contents)
}

/// The frames before an indexed one, without their producers. The tip is only exact enough to continue with that frame.
fn contents_before(whole: &Contents, entry: IndexEntry, header: &FrameHeader) -> Contents {
    let mut contents = Contents::empty(whole.base, Default::default());
    contents.terms = whole.terms.iter().copied().take_while(|(first, _)| *first < entry.index).collect();
    contents.others = whole.others.iter().copied().take_while(|other| other.index < entry.index).collect();
    contents.tip = Tip {
        index: entry.index.prev(),
        term: contents.terms.last().map_or(whole.base.term, |(_, term)| *term),
        next_offset: entry.offset,
        append_time: header.append_time,
        chain: header.prev,
    };
    contents.end = entry.position.0;
    contents.due = entry.position.0;
    contents.first_append_time = whole.first_append_time;

    let mut markers = whole.indexes.outcomes().markers.clone();
    markers.retain(|(_, offset), _| *offset < entry.offset);

    let indexes = whole.indexes.read();
    let positions = indexes.0.entries();
    let times = indexes.1.entries();
    let kept_positions = positions.partition_point(|other| other.position < entry.position);
    let kept_times = times.partition_point(|time| time.position < entry.position);
    // A time entry moves forward while the largest timestamp stays the same, so the next one has the value at this frame.
    contents.max_timestamp = times.get(kept_times).map(|time| time.timestamp).or(whole.max_timestamp);
    contents.indexes = Arc::new(Indexes::new(
        SparseIndex::from_entries(positions[..kept_positions].to_vec()),
        TimeIndex::from_entries(times[..kept_times].to_vec()),
        Outcomes { markers, ..Outcomes::default() },
        SparseRanges::default(),
    ));
    contents
}

#[cfg(test)]
mod tests;
