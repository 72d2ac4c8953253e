//! Finds the offset from which a replica must remember the ids of its records.

use std::sync::Arc;

use caudal_broker_base::ids::Offset;
use caudal_broker_log::Reader;

use crate::disk::readers::Readers;
use crate::remote::cold::Lookup;

/// An offset below which every record was appended before `time`; `None` if the log cannot be read now.
pub(super) async fn start(readers: &Readers, reader: Arc<Reader>, end: Offset, time: i64) -> Option<Offset> {
    let local_start = reader.local_start().max(reader.log_start());
    let local = Arc::clone(&reader);
    let first = readers.run(move || first_since(&local, local_start, end, time)).await.ok()??;

    // Segments that were deleted during the search count as remote.
    if first > reader.local_start() {
        return Some(first);
    }
    let remote = readers.cold().look_up(&reader, Lookup::AppendedSince(time)).await.ok()?;
    Some(remote.map_or(first, |(offset, _)| offset.min(first)))
}

/// Append times never decrease in a log.
fn first_since(reader: &Reader, mut low: Offset, mut high: Offset, time: i64) -> Option<Offset> {
    while low < high {
        let middle = Offset(low.0.midpoint(high.0));
        match reader.record_at(middle, reader.committed()).ok()? {
            Some((offset, dates)) if dates.taken < time => low = offset.plus(1).min(high),
            _ => high = middle,
        }
    }
    Some(low)
}
