//! Counts the jobs that are ready for a worker.
//!
//! The lag includes every record that a queue has not read, also those that its filter will skip. In a queue with delays these
//! are the waiting jobs, and without a receiver the queue reads nothing. So a description reads them, within a limit.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use caudal_broker_queues::{Filter, Partition, Progress, Status};
use caudal_proto::v1;
use tokio::time::timeout;

use crate::QueueContext;
use crate::chunks::Read;
use crate::describe::Logs;
use crate::limits::{CHUNK_BYTES, READY_SCAN_BYTES, READY_SCAN_MS};
use crate::positions::{end_of, partitions_of};

/// Sets the bounds that follow from the lag and the counts.
pub(crate) fn set_bounds(description: &mut v1::QueueDescription, status: &Status) {
    let counts = status.counts;
    let not_ready = counts.leased + counts.delayed + counts.dead;
    let read = counts.ready.cast_signed();
    let most = description.lag.map(|lag| lag.saturating_sub_unsigned(not_ready).max(0));

    let has_read_all = description.partitions.iter().all(|it| it.end_offset <= Some(it.next_offset));
    let skips_nothing = status.definition.rules.filter.is_empty() || has_read_all;
    description.ready_min = most.map_or(read, |most| if skips_nothing { most } else { read.min(most) });
    description.ready_max = most;
}

/// One request's search through unread records. All its queues share the limits.
pub(crate) struct UnreadScan<'a> {
    context: QueueContext,
    logs: &'a Logs,
    bytes: u64,
    deadline_ms: u64,
}

impl UnreadScan<'_> {
    pub(crate) fn new<'a>(context: &QueueContext, logs: &'a Logs) -> UnreadScan<'a> {
        let deadline_ms = context.now().mono_ms + READY_SCAN_MS;
        UnreadScan { context: context.for_queues(), logs, bytes: 0, deadline_ms }
    }

    /// Narrows the bounds of the queues with delays. They meet if all unread records of a queue were examined.
    pub(crate) async fn narrow(&mut self, descriptions: &mut [v1::QueueDescription], statuses: &[Status]) {
        let mut queues: Vec<_> = descriptions.iter_mut().zip(statuses).collect();
        queues.retain(|(description, status)| {
            // With a receiver, the queue is reading these records itself.
            description.ready_max > Some(description.ready_min)
                && status.definition.has_delays()
                && !status.has_receivers
        });

        // Queues with the same isolation share their reads.
        let mut ahead = BTreeMap::new();
        for (_, status) in &queues {
            let rules = &status.definition.rules;
            let (_, starts) = ahead.entry(rules.read_uncommitted).or_insert((rules, Vec::new()));
            starts.extend(self.unread_starts(status));
        }
        for (rules, starts) in ahead.into_values() {
            self.context.read_ahead(rules, starts).await;
        }

        for (description, status) in queues {
            self.narrow_one(description, status).await;
        }
    }

    /// The first unread offset of each partition that has one.
    fn unread_starts(&self, status: &Status) -> Vec<(Partition, i64)> {
        let next: BTreeMap<_, _> =
            status.partitions.iter().map(|it| (it.position.partition, it.next)).collect();
        let start = |partition| {
            let next = next.get(&partition).copied().unwrap_or(0);
            let log = self.logs.get(&(partition, next))?;
            let start = next.max(log.log_start);
            (start < end_of(&status.definition, log)).then_some((partition, start))
        };
        partitions_of(&self.context.live_topics(&status.definition)).into_iter().filter_map(start).collect()
    }

    async fn narrow_one(&mut self, description: &mut v1::QueueDescription, status: &Status) {
        let definition = &status.definition;
        let Some(mut most) = description.ready_max else { return };
        let Ok(filter) = Filter::parse(&definition.rules.filter) else { return };

        let mut least = description.ready_min;
        let mut is_complete = true;
        for partition in partitions_of(&self.context.live_topics(definition)) {
            let unread = Progress::unread(partition);
            let known = status.partitions.iter().find(|it| it.position.partition == partition);
            let progress = known.unwrap_or(&unread);
            let Some(log) = self.logs.get(&(partition, progress.next)) else { return };

            let offsets = progress.next.max(log.log_start)..end_of(definition, log);
            let (matching, reached) = self.read(status, &filter, progress, offsets.clone()).await;
            let lag_before = |offset| progress.lag(log.log_start..offset, &log.sparse());
            least += matching;
            most -= lag_before(reached) - lag_before(offsets.start) - matching;
            is_complete &= reached >= offsets.end;
        }

        let most = most.max(least);
        description.ready_min = if is_complete { most } else { least };
        description.ready_max = Some(most);
    }

    /// The unfinished records that match the filter, and the offset at which the search has stopped.
    async fn read(
        &mut self,
        status: &Status,
        filter: &Filter,
        progress: &Progress,
        mut offsets: Range<i64>,
    ) -> (i64, i64) {
        let finished = progress.skipped.as_ref().map_or(&[][..], |skipped| &skipped.spans);
        let is_finished = |offset| {
            let span = finished.get(finished.partition_point(|span| span.last < offset));
            span.is_some_and(|span| span.first <= offset)
        };

        let mut matching = 0;
        while !offsets.is_empty() {
            let left = Duration::from_millis(self.deadline_ms.saturating_sub(self.context.now().mono_ms));
            if left.is_zero() || self.bytes >= READY_SCAN_BYTES {
                break;
            }

            let partition = progress.position.partition;
            let reads = [Read { partition, from: offsets.start, bytes: CHUNK_BYTES }];
            let found = timeout(left, self.context.chunks(&status.definition.rules, &reads)).await;
            let Some(Ok(Some(chunk))) = found.ok().and_then(|mut found| found.pop()) else { break };

            let records = chunk.records(offsets.start).take_while(|(offset, _)| *offset < offsets.end);
            for (offset, record) in records {
                self.bytes += record.as_ref().map_or(0, |record| u64::from(record.bytes));
                let is_job = record.is_none_or(|record| filter.matches(&|name| record.header(name)));
                matching += i64::from(is_job && !is_finished(offset));
            }
            offsets.start = chunk.to.min(offsets.end);
            self.context.api.end_step().await;
        }
        (matching, offsets.start)
    }
}
