//! Offsets without records: those that never had any, and those whose records are lost.

use std::time::Duration;

use caudal_client::config::CREDIT_BYTES_MIN;
use caudal_client::{ErrorKind, Start};

use super::Job;
use super::error::{Error, Gap};
use super::topic::{Offsets, ends};

/// The search for empty ranges is given up after this time, and repeated later.
const SEARCH_PATIENCE: Duration = Duration::from_secs(5);

/// Of the partitions in `positions`, those that have no committed record from there to their end, with that end.
///
/// Transaction markers, aborted records and compaction leave such ranges. The position of the group's consumer cannot prove
/// one: after a revocation it may be beyond records that were never returned. So a separate consumer reads the range.
pub(super) async fn empty_ranges(job: &Job, positions: &Offsets) -> Offsets {
    match tokio::time::timeout(SEARCH_PATIENCE, search(job, positions)).await {
        Ok(Ok(ends)) => ends,
        // The group's consumer meets the same error, and handles it.
        Ok(Err(_)) | Err(_) => Offsets::new(),
    }
}

async fn search(job: &Job, positions: &Offsets) -> Result<Offsets, Error> {
    let topic = &job.options.topic;
    let mut ends = ends(job, &positions.keys().copied().collect::<Vec<_>>()).await?;
    ends.retain(|partition, end| positions.get(partition).is_some_and(|position| position < end));
    if ends.is_empty() {
        return Ok(ends);
    }
    let mut consumer = job.client.consumer().buffer_bytes(CREDIT_BYTES_MIN).build().await?;
    for (&partition, &end) in &ends {
        consumer.assign_until(topic, partition, Start::Offset(positions[&partition]), end).await?;
    }
    while !ends.is_empty()
        && let Some(record) = consumer.next().await?
    {
        ends.remove(&record.partition);
        consumer.unassign(topic, record.partition).await?;
    }
    Ok(ends)
}

/// Interprets an error of the consumer, whose partitions are at `positions`. If it means that records are lost, returns their
/// partition, the offset after them, and the description.
pub(super) fn lost_records(
    error: caudal_client::Error,
    positions: &Offsets,
) -> Result<(i32, i64, Gap), Error> {
    let number = |key: &str| error.metadata().get(key)?.parse::<i64>().ok();
    let position =
        number("partition").and_then(|partition| positions.get_key_value(&i32::try_from(partition).ok()?));
    let Some((&partition, &first)) = position else { return Err(error.into()) };
    let is_out_of_range = error.kind() == ErrorKind::OutOfRange;
    match (number("log_start"), number("high_watermark"), number("last_offset")) {
        (Some(start), ..) if is_out_of_range && first < start => {
            Ok((partition, start, Gap::Deleted { partition, first, last: start - 1 }))
        }
        (_, Some(end), _) if is_out_of_range && first > end => {
            Err(Error::Ahead { partition, offset: first, end })
        }
        (.., Some(last)) if first <= last => {
            Ok((partition, last + 1, Gap::Unreadable { partition, first, last, reason: error.to_string() }))
        }
        _ => Err(error.into()),
    }
}
