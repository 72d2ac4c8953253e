//! Which clean file, or else which segment, holds each offset of a log.

use std::ops::Range;
use std::sync::Arc;

use caudal_broker_base::ids::Offset;

use super::file::CleanFile;
use super::format::Held;
use crate::{Head, LogStart, OffsetRange};

/// The part of a clean file that no newer file covers.
#[derive(Debug, Clone)]
pub(crate) struct Piece {
    pub(crate) first: Offset,
    pub(crate) next: Offset,
    pub(crate) file: Arc<CleanFile>,
}

impl Piece {
    pub(super) fn is_whole(&self) -> bool {
        (self.first.0, self.next.0) == (self.file.summary.first, self.file.summary.next)
    }

    /// The held records of its file, unless all of them are hidden or below the log start.
    pub(super) fn held(&self, log_start: Offset) -> Option<Held> {
        let held = self.file.summary.held?;
        let first = held.first.max(self.first.0).max(log_start.0);
        let next = held.next.min(self.next.0);
        (first < next).then_some(Held { first, next, ..held })
    }
}

/// The clean files of a log. Readers get a new one with each change.
#[derive(Debug, Clone)]
pub(crate) struct Layout {
    /// In ascending order, without overlaps.
    pub(crate) pieces: Vec<Piece>,
    pub(crate) log_start: Offset,
    /// The segments hold the offsets from here on. Those between the local start and this one must be in clean files.
    pub(crate) segments_start: Offset,
    pub(crate) head: Option<Head>,
    /// The offsets from the log start to before this one are read from the remote store.
    pub(crate) local_start: Offset,
    /// Local retention has given up the files that end here or earlier. At most the end of the head.
    pub(crate) evicted_to: Offset,
}

/// Where the records from an offset on are.
pub(crate) enum Source<'a> {
    File(&'a Piece),
    Segments {
        until: Offset,
    },
    /// In a clean file that this replica does not have.
    Missing(OffsetRange),
    Remote,
}

impl Layout {
    /// A layout without clean files. [`Layout::trim`] must follow once they are added.
    pub(super) fn new(start: &LogStart) -> Layout {
        Layout {
            pieces: Vec::new(),
            log_start: start.log_start,
            segments_start: start.next_offset,
            head: start.head,
            local_start: start.log_start,
            evicted_to: Offset(0),
        }
    }

    fn first_local(&self) -> Offset {
        let Some(head) = &self.head else { return self.log_start };
        let kept = self.pieces.iter().rev().take_while(|piece| piece.next > self.evicted_to);
        let first =
            kept.fold(
                self.segments_start,
                |first, piece| if piece.next >= first { first.min(piece.first) } else { first },
            );
        first.min(head.link.end).max(head.adopted_end).max(self.log_start)
    }

    pub(crate) fn source(&self, offset: Offset) -> Source<'_> {
        let later = self.pieces.get(self.pieces.partition_point(|piece| piece.next <= offset));
        let until = later.map_or(Offset(i64::MAX), |piece| piece.first);
        match later {
            _ if (self.log_start..self.local_start).contains(&offset) => Source::Remote,
            Some(piece) if piece.first <= offset => Source::File(piece),
            _ if offset >= self.segments_start => Source::Segments { until },
            _ => Source::Missing(OffsetRange {
                first: offset,
                last: Offset(until.min(self.segments_start).0 - 1),
            }),
        }
    }

    /// Adds a file that is newer than all others. Returns the files that it hides completely.
    pub(super) fn cover(&mut self, file: Arc<CleanFile>) -> Vec<Arc<CleanFile>> {
        let (first, next) = (Offset(file.summary.first), Offset(file.summary.next));
        let from = self.pieces.partition_point(|piece| piece.next <= first);
        let to = self.pieces.partition_point(|piece| piece.first < next);
        let touched = &self.pieces[from..to];
        let before = touched
            .first()
            .filter(|piece| piece.first < first)
            .map(|piece| Piece { next: first, ..piece.clone() });
        let after = touched
            .last()
            .filter(|piece| piece.next > next)
            .map(|piece| Piece { first: next, ..piece.clone() });
        let new = before.into_iter().chain([Piece { first, next, file }]).chain(after);
        let replaced = self.pieces.splice(from..to, new).collect();
        self.unused(replaced)
    }

    /// Forgets what lies below the local start. Returns the files of which nothing is left.
    pub(super) fn trim(&mut self) -> Vec<Arc<CleanFile>> {
        self.local_start = self.first_local();
        let count = self.pieces.partition_point(|piece| piece.next <= self.local_start);
        let removed = self.pieces.drain(..count).collect();
        self.unused(removed)
    }

    fn unused(&self, removed: Vec<Piece>) -> Vec<Arc<CleanFile>> {
        let mut files: Vec<Arc<CleanFile>> = Vec::new();
        for Piece { file, .. } in removed {
            if !self.uses(&file) && !files.iter().any(|other| Arc::ptr_eq(other, &file)) {
                files.push(file);
            }
        }
        files
    }

    /// The pieces that are left of a file.
    pub(super) fn pieces_of<'a>(&'a self, file: &'a Arc<CleanFile>) -> impl Iterator<Item = &'a Piece> {
        let from = self.pieces.partition_point(|piece| piece.next.0 <= file.summary.first);
        let inside = self.pieces[from..].iter().take_while(|piece| piece.first.0 < file.summary.next);
        inside.filter(|piece| Arc::ptr_eq(&piece.file, file))
    }

    pub(super) fn uses(&self, file: &Arc<CleanFile>) -> bool {
        self.pieces_of(file).next().is_some()
    }

    /// The offset after the last one that a clean file covers.
    pub(crate) fn end(&self) -> Offset {
        self.pieces.last().map_or(Offset(i64::MIN), |piece| piece.next)
    }

    /// The held records of each piece, in ascending order.
    pub(super) fn held(&self) -> impl Iterator<Item = Held> {
        self.pieces.iter().filter_map(|piece| piece.held(self.log_start))
    }

    /// Below this offset, clean files cover everything, and have only held records and the newest record of each key.
    pub(crate) fn clean_end(&self) -> Offset {
        let (mut end, mut mapped_to) = (self.log_start, Offset(i64::MAX));
        for piece in &self.pieces {
            if piece.first > end {
                break;
            }
            mapped_to = mapped_to.min(Offset(piece.file.summary.mapped_to));
            end = end.max(piece.next.min(mapped_to));
        }
        end
    }

    /// The pieces before the first offset that is read from a segment, and that offset.
    pub(crate) fn before_segments(&self) -> (&[Piece], Offset) {
        let mut end = self.segments_start.max(self.log_start);
        let is_before = |piece: &&Piece| {
            let touches = piece.first <= end;
            end = if touches { end.max(piece.next) } else { end };
            touches
        };
        let count = self.pieces.iter().take_while(is_before).count();
        (&self.pieces[..count], end)
    }

    /// The offsets below `end` in pieces that are not cleaned up to it.
    pub(super) fn less_clean_than(&self, end: Offset) -> Vec<Range<Offset>> {
        let below = self.pieces.iter().take_while(|piece| piece.first < end);
        let less_clean = below.filter(|piece| piece.file.summary.mapped_to < end.0);
        less_clean.map(|piece| piece.first..piece.next.min(end)).collect()
    }

    /// The last offset, up to this one, at which a piece begins or ends.
    pub(super) fn boundary_before(&self, offset: Offset) -> Offset {
        let begun = &self.pieces[..self.pieces.partition_point(|piece| piece.first <= offset)];
        begun.last().map_or(Offset(0), |piece| if offset < piece.next { piece.first } else { piece.next })
    }

    /// The offsets that neither a clean file nor a segment holds.
    pub(super) fn gaps(&self) -> Vec<OffsetRange> {
        let (mut gaps, mut offset) = (Vec::new(), self.log_start);
        while offset < self.segments_start {
            match self.source(offset) {
                Source::File(piece) => offset = piece.next,
                Source::Segments { .. } => break,
                Source::Remote => offset = self.local_start,
                Source::Missing(gap) => {
                    gaps.push(gap);
                    offset = gap.last.plus(1);
                }
            }
        }
        gaps
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clean::Summary;

    fn layout(segments_start: i64, files: &[(i64, i64, i64)]) -> (Layout, Vec<u64>) {
        let mut layout = Layout {
            pieces: Vec::new(),
            log_start: Offset(0),
            segments_start: Offset(segments_start),
            head: None,
            local_start: Offset(0),
            evicted_to: Offset(0),
        };
        let mut hidden = Vec::new();
        for (number, &(first, next, mapped_to)) in (1..).zip(files) {
            let summary = Summary { number, first, next, mapped_to, ..Summary::default() };
            let files = layout.cover(Arc::new(CleanFile::new("file".into(), summary)));
            hidden.extend(files.iter().map(|file| file.summary.number));
        }
        (layout, hidden)
    }

    #[test]
    fn a_newer_file_hides_what_it_covers() {
        let (partly, hidden) = layout(0, &[(0, 100, 0), (40, 60, 0), (0, 50, 0)]);
        let pieces =
            partly.pieces.iter().map(|piece| (piece.first.0, piece.next.0, piece.file.summary.number));
        assert_eq!(pieces.collect::<Vec<_>>(), [(0, 50, 3), (50, 60, 2), (60, 100, 1)]);
        assert_eq!(hidden, [0; 0]);
        assert_eq!(layout(0, &[(0, 100, 0), (40, 60, 0), (0, 100, 0)]).1, [1, 2]);
    }

    #[test]
    fn only_offsets_below_the_segments_can_be_missing() {
        let (layout, _) = layout(50, &[(10, 20, 20), (60, 70, 70)]);
        let gaps: Vec<_> = layout.gaps().iter().map(|gap| (gap.first.0, gap.last.0)).collect();
        assert_eq!(gaps, [(0, 9), (20, 49)]);
        assert!(matches!(layout.source(Offset(50)), Source::Segments { until: Offset(60) }));
        assert_eq!(layout.clean_end(), Offset(0));
    }

    #[test]
    fn the_clean_end_is_no_higher_than_any_earlier_file_was_cleaned() {
        let clean_end = |files| layout(0, files).0.clean_end().0;
        assert_eq!(clean_end(&[(0, 10, 30), (10, 30, 30)]), 30);
        assert_eq!(clean_end(&[(0, 10, 30), (10, 20, 0), (20, 30, 30)]), 10, "the second was fetched");
        assert_eq!(clean_end(&[(0, 10, 25), (10, 30, 30)]), 25, "the first has not met the last keys");
    }

    #[test]
    fn a_fetched_file_is_less_clean_until_the_cleaner_has_caught_up() {
        let less_clean = |files| -> Vec<_> {
            let ranges = layout(0, files).0.less_clean_than(Offset(30));
            ranges.iter().map(|range| (range.start.0, range.end.0)).collect()
        };

        assert_eq!(less_clean(&[(0, 10, 50), (10, 40, 30), (40, 50, 0)]), []);
        assert_eq!(less_clean(&[(0, 10, 30), (10, 20, 0), (20, 30, 30)]), [(10, 20)]);
        assert_eq!(less_clean(&[(0, 39, 0), (0, 11, 11)]), [(0, 11), (11, 30)]);
    }

    #[test]
    fn both_ends_of_a_piece_are_boundaries() {
        let (layout, _) = layout(0, &[(5, 10, 20), (10, 20, 20)]);
        let boundaries = [4, 5, 9, 10, 19, 20, 99].map(|offset| layout.boundary_before(Offset(offset)).0);
        assert_eq!(boundaries, [0, 5, 5, 10, 10, 20, 20]);
    }
}
