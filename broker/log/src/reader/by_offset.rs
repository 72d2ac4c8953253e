//! Finds the record at an offset, to learn when the leader appended it.

use caudal_broker_base::ids::Offset;

use super::walk::{Step, Walk};
use super::{ReadError, Reader};
use crate::shared::View;

/// Two dates of a batch, in ms.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Dates {
    /// When the leader appended it.
    pub taken: i64,
    /// The newest timestamp of its records.
    pub made: i64,
}

impl Dates {
    /// Since when the batch exists. If the leader's date lies in the future, its clock was wrong, or an earlier entry was
    /// appended with a wrong clock. Then the producer's date counts.
    pub fn since(self, now_ms: i64) -> i64 {
        if self.taken > now_ms && (0..=now_ms).contains(&self.made) { self.made } else { self.taken }
    }
}

impl Reader {
    /// The first record at or after `from` and below `end`: its offset, and the dates of its batch. `None` if there is none.
    ///
    /// It reads one block of a clean file, or a few headers of frames.
    ///
    /// # Errors
    /// The file system fails. Records that cannot be read any more are skipped.
    pub fn record_at(&self, from: Offset, end: Offset) -> Result<Option<(Offset, Dates)>, ReadError> {
        let _hold = self.hold(end)?;
        let mut segments = self.shared.segments();
        let (found, segments_from) = self.find_clean(
            (from, end),
            || i64::MIN,
            |_, _| {},
            |batch, from| {
                Some((
                    batch.first().max(from),
                    Dates { taken: batch.append_time, made: batch.header.max_timestamp },
                ))
            },
        )?;
        if found.is_some() {
            return Ok(found);
        }
        let mut next = from.max(segments_from);
        let mut reloaded = false;
        while next < end {
            let view = match self.view(&segments, next) {
                Ok(Some(view)) => view,
                // The segments have changed since: one was sealed, or removed by retention.
                _ if !reloaded => {
                    reloaded = true;
                    segments = self.shared.segments();
                    next = next.max(segments.log_start);
                    continue;
                }
                Ok(None) => break,
                Err(ReadError::Damaged { last, .. }) => {
                    next = Offset(last.0 + 1);
                    continue;
                }
                Err(error) => return Err(error),
            };
            if let Some(found) = first_record(&view, Walk::over_headers(&view, next, true), next, end)? {
                return Ok(Some(found));
            }
            next = view.next_offset;
        }
        Ok(None)
    }
}

/// The first record at or after `from` that a walk over a segment finds.
pub(super) fn first_record(
    view: &View,
    mut walk: Walk<'_>,
    from: Offset,
    end: Offset,
) -> Result<Option<(Offset, Dates)>, ReadError> {
    let mut reached = Offset(i64::MIN);
    while reached < end.min(view.next_offset) {
        match walk.step(end)? {
            Step::End => break,
            Step::Damaged { next, .. } => reached = next,
            Step::Frame { header, .. } => {
                reached = header.next_offset();
                if header.count > 0 && reached > from {
                    let dates = Dates { taken: header.append_time, made: header.max_timestamp };
                    return Ok((reached <= end).then_some((header.base_offset.max(from), dates)));
                }
            }
        }
    }
    Ok(None)
}
