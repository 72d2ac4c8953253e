//! `ListOffsets`: the start of a partition, its end, the offset of a time, and the age of a record.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use caudal_broker_base::ids::{Offset, PartitionId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::{ReadLimit, Reader, Visibility};
use caudal_broker_runtime::views::partition_view::PartitionView;
use caudal_proto::v1;
use caudal_proto::v1::list_offsets_item::At;

use super::partition::PartitionHandle;
use super::reading;
use crate::RequestContext;
use crate::errors::reasons::partition_error;
use crate::errors::{check_count, invalid};
use crate::limits::{self, TIMES_MS_MAX, TIMES_REPAIR_PAUSE_MS, TIMES_REPAIR_WAIT_MS};
use crate::topics::locate;

/// No record was found.
const NONE: i64 = -1;

impl RequestContext {
    /// Answers every item, or says why it cannot.
    ///
    /// # Errors
    /// Too many items.
    pub async fn list_offsets(
        &self,
        request: v1::ListOffsetsRequest,
    ) -> Result<v1::ListOffsetsResponse, Refusal> {
        check_count("items", request.items.len(), limits::ITEMS_PER_REQUEST_MAX)?;
        // The others may have elected a new leader without this one noticing: its end would be outdated.
        let shared = request.items.iter().filter_map(|item| {
            let view = locate::locate(self, item.topic.as_ref(), item.partition).ok()?;
            (view.state().replicas.len() > 1 && check_ready(self, &view).is_ok()).then_some(view.id)
        });
        let not_led = self.shards.not_led(shared.collect()).await;
        let near_end = request.items.iter().filter_map(|item| {
            let view = locate::locate(self, item.topic.as_ref(), item.partition).ok()?;
            let needs_end = matches!(item.at?, At::TimestampMs(_))
                || item.at == Some(At::Anchor(v1::OffsetAnchor::End.into()));
            (needs_end && !not_led.contains_key(&view.id)).then_some(PartitionHandle(view))
        });
        self.wait_for_acknowledged(near_end.collect::<Vec<_>>()).await;
        let lookups = request.items.iter().filter_map(|item| {
            let at = item.at.filter(|at| !matches!(at, At::Anchor(_)))?;
            Some((locate::locate(self, item.topic.as_ref(), item.partition).ok()?, at))
        });
        self.prepare_lookups(lookups.collect()).await;
        let mut results = Vec::with_capacity(request.items.len());
        let mut times = Times::default();
        for item in request.items {
            results.push(match one(self, &item, &not_led, &mut times).await {
                Ok(result) => result,
                Err(refusal) => failed(&item, partition_error(&refusal)),
            });
        }
        Ok(v1::ListOffsetsResponse { results })
    }

    /// The record that a time leads to: its offset and timestamp. `times` bounds the work of one request.
    ///
    /// # Errors
    /// The caller lacks the permission, the log cannot be read, or the request has used up its time.
    pub async fn offset_by_time(
        &self,
        partition: &PartitionHandle,
        time: Time,
        times: &mut Times,
    ) -> Result<Option<(Offset, i64)>, Refusal> {
        self.on_topic(partition.topic())?;
        times.find(self, &partition.0, time).await
    }

    /// # Errors
    /// This broker does not know the partition's exact offsets, or not yet.
    pub fn check_leader(&self, partition: &PartitionHandle) -> Result<(), Refusal> {
        check_ready(self, &partition.0)
    }
}

pub(crate) fn failed(item: &v1::ListOffsetsItem, error: v1::PartitionError) -> v1::ListOffsetsResult {
    v1::ListOffsetsResult {
        partition: item.partition.unwrap_or_default(),
        offset: NONE,
        timestamp_ms: NONE,
        append_time_ms: NONE,
        error: Some(error),
        ..v1::ListOffsetsResult::default()
    }
}

async fn one(
    context: &RequestContext,
    item: &v1::ListOffsetsItem,
    not_led: &BTreeMap<PartitionId, Refusal>,
    times: &mut Times,
) -> Result<v1::ListOffsetsResult, Refusal> {
    let view = locate::locate(context, item.topic.as_ref(), item.partition)?;
    if let Some(refusal) = not_led.get(&view.id) {
        return Err(refusal.clone());
    }
    context.check_growth_finished(view.id.topic)?;
    let at = item.at.ok_or_else(|| invalid("at", "an anchor, a timestamp or an offset is required"))?;
    find(context, &view, at, times).await
}

/// Finds an offset in a partition that this broker leads.
///
/// # Errors
/// This broker does not know the exact offsets, or the log cannot be read.
pub(crate) async fn find(
    context: &RequestContext,
    view: &Arc<PartitionView>,
    at: At,
    times: &mut Times,
) -> Result<v1::ListOffsetsResult, Refusal> {
    check_ready(context, view)?;
    // A reader that begins at the start may wait there until a closed partition is repaired.
    if !matches!(at, At::Anchor(anchor) if anchor == v1::OffsetAnchor::Start as i32) {
        reading::check_opened(view, &view.state())?;
    }
    let (mut timestamp_ms, mut append_time_ms) = (NONE, NONE);
    let last_stable = view.last_stable();
    let (log_start, high_watermark) = (view.log_start(), view.high_watermark());
    let offset = match at {
        At::Anchor(anchor) => match v1::OffsetAnchor::try_from(anchor) {
            Ok(v1::OffsetAnchor::Start) => log_start,
            Ok(v1::OffsetAnchor::End) => high_watermark,
            _ => {
                return Err(invalid("anchor", "expected OFFSET_ANCHOR_START or OFFSET_ANCHOR_END"));
            }
        },
        At::TimestampMs(timestamp) => {
            let found = times.find(context, view, Time::Since(timestamp)).await?;
            timestamp_ms = found.map_or(NONE, |(_, timestamp)| timestamp);
            found.map_or(Offset(NONE), |(offset, _)| offset)
        }
        At::Offset(from)
            if has_only_omitted(context, view, (Offset(from).max(log_start), high_watermark)).await =>
        {
            high_watermark
        }
        At::Offset(from) => {
            let found = by_offset(context, view, Offset(from), high_watermark).await?;
            append_time_ms = found.map_or(NONE, |(_, time)| time);
            found.map_or(Offset(NONE), |(offset, _)| offset)
        }
    };
    let sparse_ranges = match (at, view.reader()) {
        (At::Offset(from), Some(reader)) => {
            context.readers.cold().sparse_ranges(&reader, Offset(from).max(log_start))
        }
        _ => Vec::new(),
    };
    Ok(v1::ListOffsetsResult {
        topic_id: locate::topic_id(view.id.topic),
        partition: view.id.partition,
        offset: offset.0,
        timestamp_ms,
        leader_epoch: locate::epoch(view.state().epoch),
        error: None,
        append_time_ms,
        log_start: log_start.0,
        high_watermark: high_watermark.0,
        last_stable_offset: Some(last_stable.0),
        sparse_ranges: sparse_ranges.into_iter().map(Into::into).collect(),
    })
}

/// Checks that this broker knows a partition's exact offsets.
///
/// # Errors
/// It does not, or not yet.
pub(crate) fn check_ready(context: &RequestContext, view: &PartitionView) -> Result<(), Refusal> {
    match reading::serves(&context.views, view, &view.state())? {
        true => Ok(()),
        false => Err(Refusal::LeaderNotReady),
    }
}

/// The time that a record is looked up by.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Time {
    /// The first record whose timestamp is at or after this.
    Since(i64),
    /// The first record with the largest timestamp.
    Newest,
}

/// The timestamps that one request has looked up so far: each lookup may inflate a batch.
#[derive(Debug, Default)]
pub struct Times {
    found: BTreeMap<(PartitionId, Time), Option<(Offset, i64)>>,
    /// How long a reader thread has worked for it.
    ms: u64,
    /// How long it has waited for repairs.
    waited_ms: u64,
}

impl Times {
    /// The record that a time leads to: its offset and timestamp.
    ///
    /// # Errors
    /// The log is not open, or cannot be read. `Throttled`: the request has used up its time. `Repairing`: the record may be
    /// damaged, and its repair takes longer than the request waits.
    pub(crate) async fn find(
        &mut self,
        context: &RequestContext,
        view: &Arc<PartitionView>,
        time: Time,
    ) -> Result<Option<(Offset, i64)>, Refusal> {
        loop {
            let (first, last) = match self.search(context, view, time).await {
                Err(Refusal::DataDamaged { first, last }) => (first, last),
                result => return result,
            };
            context.shards.damaged(view.id);
            if self.waited_ms >= TIMES_REPAIR_WAIT_MS {
                return Err(Refusal::Repairing { first, last });
            }
            self.waited_ms += TIMES_REPAIR_PAUSE_MS;
            tokio::time::sleep(Duration::from_millis(TIMES_REPAIR_PAUSE_MS)).await;
            check_ready(context, view)?;
        }
    }

    async fn search(
        &mut self,
        context: &RequestContext,
        view: &Arc<PartitionView>,
        time: Time,
    ) -> Result<Option<(Offset, i64)>, Refusal> {
        if let Some(found) = self.found.get(&(view.id, time)) {
            return Ok(*found);
        }
        let reader = view.reader().ok_or(Refusal::LeaderNotReady)?;
        let found = loop {
            let local_start = reader.local_start();
            let remote = context.readers.cold().look_up(&reader, time.into()).await?;
            if remote.is_some() && time != Time::Newest {
                break remote;
            }
            let local = self.search_local(context, view, Arc::clone(&reader), time).await;
            // Otherwise segments were deleted meanwhile, and neither search may have seen their records.
            if reader.local_start() <= local_start.max(reader.log_start()) {
                break local?.into_iter().chain(remote).max_by_key(|(_, timestamp)| *timestamp);
            }
        };
        let found = found.map(|(offset, timestamp)| (offset.max(view.log_start()), timestamp));
        self.found.insert((view.id, time), found);
        Ok(found)
    }

    async fn search_local(
        &mut self,
        context: &RequestContext,
        view: &PartitionView,
        reader: Arc<Reader>,
        time: Time,
    ) -> Result<Option<(Offset, i64)>, Refusal> {
        if self.ms > TIMES_MS_MAX {
            return Err(Refusal::Throttled { limit: "the time of one request for looking up timestamps" });
        }
        let (clock, end) = (context.clock, view.high_watermark());
        let look = move || {
            let since = clock.now().mono_ms;
            let found = match time {
                Time::Since(timestamp) => reader.offset_for_time(timestamp, end),
                Time::Newest => reader.newest_record(end),
            };
            (found, clock.now().mono_ms - since)
        };
        let (found, ms) = context.inflating.run(context.caller.address, look).await?;
        self.ms += ms;
        found.map_err(|error| reading::refusal(view, view.log_start(), error))
    }
}

/// The first record at or after `from` and below `end`: its offset and append time.
///
/// # Errors
/// The log is not open, or cannot be read.
async fn by_offset(
    context: &RequestContext,
    view: &Arc<PartitionView>,
    from: Offset,
    end: Offset,
) -> Result<Option<(Offset, i64)>, Refusal> {
    if from >= end {
        return Ok(None);
    }
    let reader = view.reader().ok_or(Refusal::LeaderNotReady)?;
    let found = context.readers.record_at(&reader, from, end).await;
    let found = found.map_err(|error| Refusal::Internal { why: error.to_string() })?;
    found.map_err(|error| reading::refusal(view, from, error))
}

/// Whether a range that ends at the high watermark holds only markers and aborted records. A consumer before it has no lag.
async fn has_only_omitted(
    context: &RequestContext,
    view: &PartitionView,
    (from, end): (Offset, Offset),
) -> bool {
    let is_short = (1..=limits::OMITTED_OFFSETS_SCANNED_MAX).contains(&end.0.saturating_sub(from.0));
    let reader =
        view.reader().filter(|reader| is_short && view.last_stable() >= end && reader.may_end_with_marker());
    let Some(reader) = reader else { return false };
    let read =
        context.readers.read(&reader, (from, end), ReadLimit::About(1), Visibility::COMMITTED_RECORDS).await;
    matches!(read, Ok(Ok(read)) if read.batches.is_empty() && read.next_offset >= end)
}
