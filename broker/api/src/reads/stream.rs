//! `Read`: the records of a key or a topic, one response at a time. The client's cursor is its only lasting state.

use std::time::Duration;

use bytes::Bytes;
use caudal_broker_base::ids::{Offset, TopicId};
use caudal_proto::v1::{self, PartitionError, Reason, ScanMode};
use tokio::time::sleep;

use super::cursor::{Cursor, LOG_START};
use super::ends::{self, End};
use super::lanes::Lanes;
use super::{PATIENCE, scan_item, set_version};
use crate::errors::{Refusal, invalid, partition_error};
use crate::limits::{READ_PROGRESS_MS, RELAY_PAUSE_MS};
use crate::records::scan;
use crate::topics::{topic_id_bytes, topic_ref};
use crate::{Boxed, RequestContext};

/// A read in progress.
pub struct TopicRead {
    context: RequestContext,
    topic: TopicId,
    /// None or one.
    keys: Vec<Bytes>,
    newest_first: bool,
    follows: bool,
    records_left: u64,
    lanes: Lanes,
    /// The last scan has advanced in no partition.
    is_stalled: bool,
}

impl RequestContext {
    /// # Errors
    /// The request or its cursor is invalid, the caller may not read the topic, or a partition has no leader.
    pub fn begin_topic_read(&self, request: v1::ReadRequest) -> Boxed<'_, Result<TopicRead, PartitionError>> {
        Box::pin(async move {
            let rejected = |refusal| partition_error(&refusal);
            check(&request).map_err(rejected)?;
            let topic = self.find_topic(topic_ref(&request.topic)).await.map_err(rejected)?;
            let text = Some(request.cursor.as_str()).filter(|text| !text.is_empty());
            let cursor = text.map(|text| Cursor::from_text(text, &topic, request.newest_first));
            let cursor = cursor.transpose().map_err(rejected)?;

            let ends = ends::confirmed(self, topic.id, 0).await?;
            Ok(TopicRead {
                context: self.clone(),
                topic: topic.id,
                lanes: first_lanes(&request, cursor.as_ref(), &ends).map_err(rejected)?,
                // A slice would keep the whole request in memory.
                keys: Vec::from_iter(request.key.as_deref().map(Bytes::copy_from_slice)),
                newest_first: request.newest_first,
                follows: request.follow,
                records_left: if request.max_records == 0 { u64::MAX } else { request.max_records },
                is_stalled: false,
            })
        })
    }
}

fn check(request: &v1::ReadRequest) -> Result<(), Refusal> {
    if request.newest_first && (request.follow || request.start_at_end) {
        return Err(invalid("newest_first", "a backward read cannot follow the topic or skip its records"));
    }
    scan::check_keys("key", request.key.iter())
}

fn first_lanes(request: &v1::ReadRequest, cursor: Option<&Cursor>, ends: &[End]) -> Result<Lanes, Refusal> {
    // Another broker has learned of added partitions sooner than this one.
    if cursor.is_some_and(|cursor| cursor.offsets.len() > ends.len()) {
        return Err(Refusal::LeaderNotReady);
    }

    let mut lanes = Lanes::new(request.newest_first, request.key.is_some());
    for (at, end) in ends.iter().enumerate() {
        let high_watermark = end.high_watermark;
        match cursor {
            Some(cursor) => {
                // A partition that the cursor lacks was added later, so all its records are newer.
                let unlisted = if request.newest_first { 0 } else { LOG_START };
                let offset = cursor.offsets.get(at).copied().unwrap_or(unlisted);
                if offset > high_watermark {
                    let [offset, high_watermark] = [offset, high_watermark].map(Offset);
                    let log_start = Offset(end.log_start);
                    return Err(Refusal::OffsetOutOfRange { offset, log_start, high_watermark });
                }
                lanes.add(offset, high_watermark, cursor.tombstones_to.get(at).copied().unwrap_or(0));
            }
            None if request.newest_first => lanes.add(high_watermark, high_watermark, 0),
            // The records of open transactions count as new.
            None if request.start_at_end => lanes.add(end.last_stable, end.last_stable, 0),
            None => lanes.add(LOG_START, high_watermark, 0),
        }
    }
    Ok(lanes)
}

impl TopicRead {
    /// Whether the last response was returned.
    pub fn is_finished(&self) -> bool {
        self.records_left == 0 || (self.lanes.caught_up && !self.follows)
    }

    /// The next response, with at most `records_max` records. It has none if only the state has changed, or after a while.
    ///
    /// # Errors
    /// A partition cannot be read, or the broker shuts down. The last cursor stays valid.
    pub fn next_response(
        &mut self,
        records_max: usize,
    ) -> Boxed<'_, Result<v1::ReadResponse, PartitionError>> {
        Box::pin(async move {
            let records_max = records_max.min(usize::try_from(self.records_left).unwrap_or(usize::MAX));
            let report_micros = self.context.clock.micros() + READ_PROGRESS_MS * 1000;
            let state_before = self.state();
            let mut records = loop {
                let records = self.lanes.take_records(records_max);
                self.lanes.update_caught_up();
                let is_due = self.state() != state_before || self.context.clock.micros() >= report_micros;
                if is_due || !records.is_empty() {
                    break records;
                }

                let stopping = self.context.stopping();
                tokio::select! {
                    biased;
                    () = stopping => return Err(partition_error(&Refusal::ShuttingDown)),
                    scanned = self.scan_once() => scanned?,
                }
            };

            self.records_left -= records.len() as u64;
            records.iter_mut().for_each(|record| set_version(self.topic, record));
            let bytes = records.iter().map(scan::record_memory).sum::<usize>() + self.lanes.buffered_bytes();
            self.context.slot().inspect(|slot| slot.built(bytes));

            let (caught_up, held_back) = self.state();
            let cursor = self.lanes.cursor(topic_id_bytes(self.topic)).to_text();
            let missed_tombstones = self.lanes.missed_tombstones;
            Ok(v1::ReadResponse { records, cursor, caught_up, held_back, missed_tombstones })
        })
    }

    /// `caught_up` and `held_back`.
    fn state(&self) -> (bool, bool) {
        (self.lanes.caught_up, self.lanes.is_held_back())
    }

    /// Scans every partition that has no records in memory. If none can advance, it first waits for a change.
    async fn scan_once(&mut self) -> Result<(), PartitionError> {
        let scans = self.lanes.next_scans();
        let items: Vec<_> =
            scans.iter().map(|&(at, offset, end)| scan_item(self.topic, at, offset, end)).collect();
        if self.is_stalled {
            // A partition may wake the read without having records for it.
            sleep(Duration::from_millis(RELAY_PAUSE_MS)).await;
        }
        if self.lanes.is_idle() {
            self.context.relay_scan_wait(items.clone()).await;
        }

        let mode = if self.newest_first { ScanMode::Backward } else { ScanMode::Forward };
        let request =
            v1::ScanRequest { items, mode: mode.into(), keys: self.keys.clone(), ..Default::default() };
        let results = self.context.relay_scan(request, PATIENCE).await;

        self.is_stalled = true;
        let mut partition_count = 0;
        for ((partition, ..), mut result) in
            scans.into_iter().zip(results.map_err(|it| partition_error(&it))?)
        {
            match result.error.take() {
                // A quota slows a stream down, and does not end it.
                Some(error) if error.reason() == Reason::Throttled => {}
                Some(error) => return Err(error),
                None => {
                    partition_count = partition_count.max(result.partition_count);
                    self.is_stalled &= !self.lanes.accept(partition, result);
                }
            }
        }
        self.add_partitions_up_to(partition_count).await
    }

    /// Includes partitions that the leaders know, and this read does not.
    async fn add_partitions_up_to(&mut self, count: i32) -> Result<(), PartitionError> {
        if count as usize <= self.lanes.count() {
            return Ok(());
        }
        let ends = ends::confirmed(&self.context, self.topic, count).await?;
        for end in &ends[self.lanes.count()..] {
            let offset = if self.newest_first { end.high_watermark } else { LOG_START };
            self.lanes.add(offset, end.high_watermark, 0);
        }
        Ok(())
    }
}
