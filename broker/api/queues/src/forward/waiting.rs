//! `ListWaitingJobs`: searches the unfinished part of the rungs and the inputs for the records that are due first.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use caudal_broker_api::Boxed;
use caudal_broker_api::errors::{Failed, check_count, invalid};
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_queues::{Filter, Partition, Span, Status};
use caudal_broker_state::Quota;
use caudal_proto::batch::IndexedRecord;
use caudal_proto::delay::{self, DUE_HEADER, SOURCE_HEADER, waiting_topic};
use caudal_proto::timer::timer_name;
use caudal_proto::v1;
use prost::Message;
use tokio::time::timeout;

use crate::QueueContext;
use crate::chunks::Read;
use crate::limits::{
    CHUNK_BYTES, DESCRIBE_WAIT, WAITING_JOB_BYTES, WAITING_JOBS_DEFAULT, WAITING_JOBS_MAX,
    WAITING_PREVIEW_BYTES, WAITING_SCAN_BYTES, WAITING_SCAN_MS,
};
use crate::positions::{END, end_of, partitions_of, topic_name};

const TOO_MANY: &str = "there are more waiting records than one request reads";
const UNREADABLE: &str = "a partition could not be read; see `caudal cluster health`";

/// The longest `TOPIC:PARTITION:OFFSET`.
const SOURCE_BYTES_MAX: usize = 300;

impl QueueContext {
    /// # Errors
    /// The queue does not exist, or the caller may not describe it or read its inputs and its waiting topic.
    pub fn list_waiting_jobs(
        &self,
        request: v1::ListWaitingJobsRequest,
    ) -> Boxed<'_, Result<v1::ListWaitingJobsResponse, Failed>> {
        Box::pin(async move {
            self.on_queue(Operation::Describe, &request.queue)?;
            check_count("limit", request.limit as usize, WAITING_JOBS_MAX)?;
            let limit = if request.limit == 0 { WAITING_JOBS_DEFAULT } else { request.limit as usize };
            let definition = self.definition(&request.queue).await?;
            let forwarder = match definition.forward_to() {
                Some(_) => request.queue,
                None if definition.has_delays() => timer_name(&request.queue),
                None => return Ok(v1::ListWaitingJobsResponse::default()),
            };
            self.api.check(Right::topic(Operation::Read, &waiting_topic(&forwarder)))?;

            if let Some(slot) = self.api.slot() {
                slot.builds(limit * WAITING_JOB_BYTES).await;
            }
            let _turn = self.api.turn_to_describe().await;
            // The positions are read before the ends, so a job that moves meanwhile is found at least once.
            let status = self.status(&forwarder, true).await?;
            self.check_reader(&status.name, &status.definition)?;
            let mut search = Search {
                context: self.for_queues(),
                filter: Filter::parse(&status.definition.rules.filter)
                    .map_err(|why| invalid("filter", why))?,
                status,
                earliest: Earliest { limit, jobs: BTreeMap::new(), has_more: false },
                bytes: 0,
                deadline_ms: self.now().mono_ms + WAITING_SCAN_MS,
            };
            let partial_reason = search.run().await.err().unwrap_or_default().to_owned();

            let response = v1::ListWaitingJobsResponse {
                jobs: search.earliest.jobs.into_values().collect(),
                has_more: search.earliest.has_more,
                partial_reason,
            };
            self.api.charge_quota(Quota::FetchBytes, response.encoded_len() as u64);
            Ok(response)
        })
    }
}

struct Search {
    context: QueueContext,
    status: Status,
    filter: Filter,
    earliest: Earliest,
    bytes: u64,
    deadline_ms: u64,
}

impl Search {
    /// The error says why the search is incomplete. The short rungs come first, because their records tend to be due first.
    async fn run(&mut self) -> Result<(), &'static str> {
        let waiting = self.status.definition.waiting_topic(&self.status.name);
        let mut partitions = partitions_of(&self.context.live_topics(&self.status.definition));
        partitions.sort_by_key(|partition| Some(partition.topic) != waiting);
        let lookups: Vec<_> = partitions.iter().map(|partition| (*partition, END)).collect();
        let logs = self.context.logs(&lookups, DESCRIBE_WAIT).await;
        let progress = std::mem::take(&mut self.status.partitions);
        let mut positions: BTreeMap<_, _> =
            progress.into_iter().map(|it| (it.position.partition, it.position)).collect();

        let mut result = Ok(());
        let mut unfinished = Vec::new();
        for (partition, log) in partitions.into_iter().zip(logs) {
            if log.error.is_some() {
                result = Err(UNREADABLE);
                continue;
            }
            let position = positions.remove(&partition).unwrap_or_default();
            let offsets = position.offset.max(log.log_start)..end_of(&self.status.definition, &log);
            if !offsets.is_empty() {
                unfinished.push((partition, offsets, position.finished));
            }
        }

        let starts = unfinished.iter().map(|(partition, offsets, _)| (*partition, offsets.start)).collect();
        self.context.read_ahead(&self.status.definition.rules, starts).await;
        for (partition, offsets, finished) in unfinished {
            let is_rung = Some(partition.topic) == waiting;
            result = result.and(self.read(partition, offsets, &finished, is_rung).await);
        }
        result
    }

    async fn read(
        &mut self,
        partition: Partition,
        mut offsets: Range<i64>,
        finished: &[Span],
        is_rung: bool,
    ) -> Result<(), &'static str> {
        while !offsets.is_empty() {
            let left_ms = self.deadline_ms.saturating_sub(self.context.now().mono_ms);
            if left_ms == 0 || self.bytes >= WAITING_SCAN_BYTES {
                return Err(TOO_MANY);
            }
            let reads = [Read { partition, from: offsets.start, bytes: CHUNK_BYTES }];
            let chunks = self.context.chunks(&self.status.definition.rules, &reads);
            let mut found = timeout(Duration::from_millis(left_ms), chunks).await.map_err(|_| TOO_MANY)?;
            let Some(Ok(Some(chunk))) = found.pop() else { return Err(UNREADABLE) };

            for (offset, record) in
                chunk.records(offsets.start).take_while(|(offset, _)| *offset < offsets.end)
            {
                let Some(record) = record else { continue };
                self.bytes += u64::from(record.bytes);
                let span = finished.get(finished.partition_point(|span| span.last < offset));
                if span.is_some_and(|span| span.first <= offset) {
                    continue;
                }
                // A record without a valid time is about to become a dead letter.
                let schedule =
                    if is_rung { schedule_of_copy(&record) } else { self.schedule(partition, &record) };
                if let Some((due_ms, source)) = schedule {
                    self.earliest.add(due_ms, source, &record);
                }
            }
            offsets.start = chunk.to;
            self.context.api.end_step().await;
        }
        Ok(())
    }

    /// The due time and the source that the forwarder will give a record of an input topic.
    fn schedule(&self, partition: Partition, record: &IndexedRecord<'_>) -> Option<(i64, String)> {
        if !self.filter.matches(&|name| record.header(name)) {
            return None;
        }
        let definition = &self.status.definition;
        let due_ms = match delay::deliver_at(|name| record.header(name)) {
            Some(value) => delay::due_time(value, record.timestamp()).ok()?,
            None => record.timestamp().saturating_add(definition.forward_delay_ms().ok()??),
        };
        Some((
            due_ms,
            format!("{}:{}:{}", topic_name(definition, partition), partition.number, record.offset),
        ))
    }
}

fn schedule_of_copy(record: &IndexedRecord<'_>) -> Option<(i64, String)> {
    let text = |name: &str| str::from_utf8(record.header(name)?).ok();
    let source = text(SOURCE_HEADER).filter(|source| source.len() <= SOURCE_BYTES_MAX);
    Some((text(DUE_HEADER)?.parse().ok()?, source.unwrap_or_default().to_owned()))
}

/// The jobs that are due first. The copies of a job have the same due time and source, and so the same entry.
struct Earliest {
    limit: usize,
    jobs: BTreeMap<(i64, String), v1::WaitingJob>,
    has_more: bool,
}

impl Earliest {
    fn add(&mut self, due_ms: i64, source: String, record: &IndexedRecord<'_>) {
        if self.has_more && self.jobs.last_key_value().is_some_and(|(last, _)| last.0 < due_ms) {
            return;
        }

        // Slices would keep their whole batches in memory.
        let preview = |bytes: &[u8]| Bytes::copy_from_slice(&bytes[..bytes.len().min(WAITING_PREVIEW_BYTES)]);
        let job = v1::WaitingJob {
            due_ms,
            source: source.clone(),
            key_preview: record.key.map(preview),
            value_preview: record.value.map(preview),
        };
        self.jobs.insert((due_ms, source), job);
        if self.jobs.len() > self.limit {
            self.jobs.pop_last();
            self.has_more = true;
        }
    }
}
