//! Reads fixed ranges of offsets to their ends, a few records at a time.
//!
//! # Invariants
//! * The ranges are chosen once, so the result does not depend on the speed of the broker or on records that arrive meanwhile.
//! * A record that exists but cannot be read or searched is an error, and is never left out.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;

use bytes::Bytes;
use caudal_proto::batch::Record;
use http::StatusCode;

use super::source::Source;
use super::{Origin, Query};
use crate::call::Call;
use crate::limits::{
    EXPORT_BYTES, EXPORT_QUOTA_WAIT_MS, EXPORT_RECORDS, EXPORT_SPARSE_BYTES, PARTITIONS_PER_SCAN,
};
use crate::reply::Failure;

/// Returns the records partition by partition, each from its oldest to its newest.
#[derive(Clone)]
pub(crate) struct Export {
    source: Source,
    query: Query,
    /// What one step reads before it jumps to the next pending offset.
    step_bytes: usize,
    /// In order, each with its partition. None is empty.
    pending: VecDeque<(i32, Range<i64>)>,
    /// When a step last read any offsets.
    advanced_ms: u64,
}

impl Export {
    /// The records of all pages of a query.
    pub(crate) async fn of_query(call: &Call, query: Query) -> Result<Export, Failure> {
        // Both directions cover the same offsets, and a log is cheaper to read forwards.
        let origin = if query.is_backwards() { Origin::Oldest } else { query.origin };
        let query = Query { origin, cursor: None, limit: EXPORT_RECORDS, ..query };
        let mut source = Source::open(call, &call.topic, None)?;

        let mut pending = VecDeque::new();
        let selected = query.selected(&source)?;
        for start in selected.clone().step_by(PARTITIONS_PER_SCAN as usize) {
            let partitions = start..selected.end.min(start + PARTITIONS_PER_SCAN);
            for (partition, log) in partitions.clone().zip(query.logs(&source, partitions).await?) {
                if let Some(error) = &log.error {
                    return Err(unreadable(partition, &error.message));
                }
                pending.push_back((partition, query.range(0, &log)));
            }
        }
        pending.retain(|(_, range)| !range.is_empty());

        if query.filter.is_some() {
            source.load_schemas().await;
        }
        Ok(Export::new(source, query, EXPORT_BYTES, pending))
    }

    /// The records at these partitions and offsets, if they still exist.
    pub(crate) fn of_places(
        call: &Call,
        topic_id: &Bytes,
        places: &[(i32, i64)],
        uncommitted: bool,
    ) -> Result<Export, Failure> {
        let sorted = Vec::from_iter(BTreeSet::from_iter(places.iter().copied()));
        let runs = sorted.chunk_by(|one, next| (one.0, one.1 + 1) == *next);
        let pending = runs.map(|run| (run[0].0, run[0].1..run[run.len() - 1].1 + 1)).collect();

        let query = Query { uncommitted, ..Query::new(Origin::Oldest, EXPORT_RECORDS) };
        Ok(Export::new(Source::open(call, &call.topic, Some(topic_id))?, query, EXPORT_SPARSE_BYTES, pending))
    }

    fn new(source: Source, query: Query, step_bytes: usize, pending: VecDeque<(i32, Range<i64>)>) -> Export {
        Export { advanced_ms: source.context.clock().now().mono_ms, source, query, step_bytes, pending }
    }

    pub(crate) fn topic(&self) -> &str {
        &self.source.topic.name
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.source.context.clock().now().mono_ms
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.pending.is_empty()
    }

    /// The next records, each with its partition. A search may advance without finding any.
    pub(crate) async fn next(&mut self) -> Result<Vec<(i32, Record)>, Failure> {
        let Some((partition, first)) = self.pending.front().cloned() else { return Ok(Vec::new()) };

        // A step may pass several ranges, so that a batch that they share is fetched once.
        let count = self.pending.partition_point(|(other, _)| *other == partition);
        let offsets = first.start..self.pending[count - 1].1.end;
        let mut merge =
            self.source.read(&self.query, vec![(partition, offsets)], self.step_bytes).await?.merge;
        if self.source.decoder.as_ref().is_some_and(|decoder| decoder.has_missed_the_registry()) {
            let message = "the schema registry is unavailable, so the search could miss records: try again";
            return Err(Failure::new(StatusCode::SERVICE_UNAVAILABLE, message));
        }

        // The next call tries again after an error that followed some progress, and while a quota may be the cause.
        let lane = &merge.lanes[0];
        let waits_for_quota = lane.is_starved && self.now_ms() < self.advanced_ms + EXPORT_QUOTA_WAIT_MS;
        if lane.has_advanced() {
            self.advanced_ms = self.now_ms();
        } else if let Some(error) = lane.error.as_ref().filter(|_| !waits_for_quota) {
            return Err(unreadable(partition, error));
        }

        let next = lane.remaining().start;
        merge.records.retain(|(_, record)| {
            self.pending.range(..count).any(|(_, range)| range.contains(&record.offset))
        });
        self.pending.range_mut(..count).for_each(|(_, range)| range.start = range.start.max(next));
        self.pending.retain(|(_, range)| !range.is_empty());
        Ok(merge.records)
    }
}

fn unreadable(partition: i32, why: &str) -> Failure {
    let message = format!("cannot read partition {partition}: {why}; select other partitions, or try again");
    Failure::new(StatusCode::SERVICE_UNAVAILABLE, message)
}
