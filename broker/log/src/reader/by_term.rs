//! Finds where the records of a term end.

use caudal_broker_base::ids::{Offset, Term};

use super::walk::{Step, Walk};
use super::{ReadError, Reader};
use crate::shared::View;

/// The end of a term.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TermEnd {
    /// The newest term that is not later than the requested one.
    pub term: Term,
    /// The first offset of a later term.
    pub next_offset: Offset,
}

impl Reader {
    /// The end of `term`; `None` if the log has no entry of a later term.
    ///
    /// It reads only headers of frames: some through the index, and those from the last indexed one on.
    ///
    /// # Errors
    /// The file system fails, or the segment where the term ends cannot be read.
    pub fn end_of_term(&self, term: Term) -> Result<Option<TermEnd>, ReadError> {
        let segments = self.shared.segments();
        let at = segments.sealed.partition_point(|sealed| sealed.tip.term <= term);
        match segments.sealed.get(at) {
            Some(sealed) => in_segment(&self.load(sealed)?, term),
            None => in_segment(&segments.live(), term),
        }
    }
}

fn in_segment(view: &View, term: Term) -> Result<Option<TermEnd>, ReadError> {
    // Copied, because the writer has to wait while the lock is held.
    let offsets: Vec<Offset> = view.indexes.read().0.entries().iter().map(|entry| entry.offset).collect();
    let (mut from, mut to) = (0, offsets.len());
    while from < to {
        let middle = from.midpoint(to);
        match term_at(view, offsets[middle])?.is_some_and(|found| found <= term) {
            true => from = middle + 1,
            false => to = middle,
        }
    }
    let mut walk = match from.checked_sub(1) {
        Some(last) => Walk::over_headers(view, offsets[last], true),
        None => Walk::from_position(view, None, true),
    };
    let mut newest = view.base.term;
    loop {
        match walk.step(view.next_offset)? {
            Step::Frame { header, .. } if header.term > term => {
                return Ok(Some(TermEnd { term: newest.min(term), next_offset: header.base_offset }));
            }
            Step::Frame { header, .. } => newest = header.term,
            Step::Damaged { .. } => {}
            Step::End => return Ok(None),
        }
    }
}

/// The term of the last indexed frame at an offset, or of the next frame that can be read.
fn term_at(view: &View, offset: Offset) -> Result<Option<Term>, ReadError> {
    let mut walk = Walk::over_headers(view, offset, true);
    loop {
        match walk.step(view.next_offset)? {
            Step::Frame { header, .. } => return Ok(Some(header.term)),
            Step::Damaged { .. } => {}
            Step::End => return Ok(None),
        }
    }
}
