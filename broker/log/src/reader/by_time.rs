//! Finds offsets by time.

use std::cell::Cell;

use bytes::Bytes;
use caudal_broker_base::ids::Offset;

use super::walk::{Step, Walk};
use super::{ReadError, Reader};

use crate::limits::INFLATE_BYTES_MAX;
use crate::shared::View;

impl Reader {
    /// The first record below `end` whose timestamp is `timestamp_ms` or later: its offset and its timestamp. `None` if there
    /// is none.
    ///
    /// # Errors
    /// The file system fails. Damaged records are skipped.
    pub fn offset_for_time(
        &self,
        timestamp_ms: i64,
        end: Offset,
    ) -> Result<Option<(Offset, i64)>, ReadError> {
        let _hold = self.hold(end)?;
        let segments = self.shared.segments();
        let (found, start) = self.find_clean(
            (Offset(0), end),
            || timestamp_ms,
            |batch, from| {
                in_batch((batch.first(), batch.header.max_timestamp), &batch.bytes, timestamp_ms, from)
            },
        )?;
        if found.is_some() {
            return Ok(found);
        }
        for sealed in &segments.sealed {
            if sealed.facts.max_timestamp.is_none_or(|newest| newest < timestamp_ms)
                || sealed.tip.next_offset <= start
            {
                continue;
            }
            if sealed.base.next_offset >= end {
                return Ok(None);
            }
            let view = match self.load(sealed) {
                Err(ReadError::Damaged { .. }) => continue,
                view => view?,
            };
            if let Some(found) = in_segment(&view, timestamp_ms, start, end)? {
                return Ok(Some(found));
            }
        }
        if segments.active.max_timestamp() < timestamp_ms {
            return Ok(None);
        }
        in_segment(&segments.live(), timestamp_ms, start, end)
    }

    /// The first of the records below `end` with the largest timestamp: its offset and its timestamp. `None` if there is no
    /// record.
    ///
    /// # Errors
    /// The file system fails. Damaged records are skipped.
    pub fn newest_record(&self, end: Offset) -> Result<Option<(Offset, i64)>, ReadError> {
        let hold = self.hold(end)?;
        let segments = self.shared.segments();
        let newest = Cell::new(None);
        let at_least = || newest.get().unwrap_or(i64::MIN);
        let (_, log_start) = self.find_clean((Offset(0), end), at_least, |batch, from| {
            let timestamp = match batch.first() >= from {
                true => Some(batch.header.max_timestamp),
                false => newest_from(&batch.bytes, from),
            };
            newest.set(newest.get().max(timestamp));
            None::<()>
        })?;
        let mut newest = newest.get();
        for sealed in &segments.sealed {
            let (first, next) = (sealed.base.next_offset, sealed.tip.next_offset);
            if sealed.facts.max_timestamp <= newest || next <= log_start || first >= end {
                continue;
            }
            newest = newest.max(match first >= log_start && next <= end {
                true => sealed.facts.max_timestamp,
                false => match self.load(sealed) {
                    Err(ReadError::Damaged { .. }) => None,
                    view => newest_in(&view?, log_start, end)?,
                },
            });
        }
        if Some(segments.active.max_timestamp()) > newest {
            newest = newest.max(newest_in(&segments.live(), log_start, end)?);
        }
        drop(hold);
        newest.map_or(Ok(None), |newest| self.offset_for_time(newest, end))
    }
}

/// The largest timestamp of a segment's records from `log_start` to before `end`.
fn newest_in(view: &View, log_start: Offset, end: Offset) -> Result<Option<i64>, ReadError> {
    let mut walk = Walk::over_headers(view, log_start.max(view.base.next_offset), true);
    let mut newest = None;
    loop {
        match walk.step(end)? {
            Step::End => return Ok(newest),
            Step::Frame { header, .. } if header.next_offset() > end => return Ok(newest),
            Step::Frame { header, position } if header.base_offset < log_start => {
                // The segment's newest record may already be deleted.
                let Ok(batch) = walk.payload(&header, position) else { continue };
                newest = newest.max(newest_from(&batch, log_start));
            }
            Step::Frame { header, .. } if header.count > 0 => newest = newest.max(Some(header.max_timestamp)),
            Step::Frame { .. } | Step::Damaged { .. } => {}
        }
    }
}

/// The largest timestamp of a batch's records from an offset on.
fn newest_from(batch: &Bytes, from: Offset) -> Option<i64> {
    let records = caudal_proto::batch::records(batch, INFLATE_BYTES_MAX).ok()?.filter_map(Result::ok);
    records.filter(|record| record.offset >= from.0).map(|record| record.timestamp).max()
}

fn in_segment(
    view: &View,
    timestamp_ms: i64,
    log_start: Offset,
    end: Offset,
) -> Result<Option<(Offset, i64)>, ReadError> {
    let position = view.indexes.read().1.before(timestamp_ms);
    let mut walk = Walk::from_position(view, position, true);
    // A damaged batch is skipped. The search ends at `end`.
    let mut reached = Offset(i64::MIN);
    while reached < end.min(view.next_offset) {
        match walk.step(end)? {
            Step::End => return Ok(None),
            Step::Damaged { next, .. } => reached = next,
            Step::Frame { header, position } => {
                reached = header.next_offset();
                let newer = header.count > 0 && header.max_timestamp >= timestamp_ms;
                if !newer || header.next_offset() <= log_start || header.next_offset() > end {
                    continue;
                }
                let Ok(batch) = walk.payload(&header, position) else { continue };
                if let Some(found) =
                    in_batch((header.base_offset, header.max_timestamp), &batch, timestamp_ms, log_start)
                {
                    return Ok(Some(found));
                }
            }
        }
    }
    Ok(None)
}

/// The first such record of a batch; if the batch cannot be decoded, its first record.
fn in_batch(
    (base_offset, max_timestamp): (Offset, i64),
    batch: &Bytes,
    timestamp_ms: i64,
    log_start: Offset,
) -> Option<(Offset, i64)> {
    let whole = Some((base_offset.max(log_start), max_timestamp));
    let Ok(records) = caudal_proto::batch::records(batch, INFLATE_BYTES_MAX) else { return whole };
    for record in records {
        let Ok(record) = record else { return whole };
        if record.timestamp >= timestamp_ms && record.offset >= log_start.0 {
            return Some((Offset(record.offset), record.timestamp));
        }
    }
    None
}
