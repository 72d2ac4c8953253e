//! Splits the records of one request into batches that their topic accepts, and writes them through the partitions' leaders.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use caudal_broker_base::ids::PartitionId;
use caudal_broker_runtime::lifecycle::RunningWrite;
use caudal_proto::batch::{self, Builder, Codec};
use caudal_proto::v1::{self, PartitionError, Reason};
use caudal_proto::{delay, record_id};

use super::direct;
use crate::errors::{Refusal, partition_error};
use crate::limits::{SPLIT_BATCH_BYTES, SPLIT_BATCH_RECORDS};
use crate::topics::{Topic, topic_id_bytes};
use crate::{Boxed, RequestContext};

/// The partition for a request's records without a key. The counter is hashed, or a client that alternates between topics would
/// use only some of their partitions.
pub fn any_partition(partitions: i32) -> i32 {
    static REQUESTS: AtomicU64 = AtomicU64::new(0);
    let mut hasher = DefaultHasher::new();
    REQUESTS.fetch_add(1, Ordering::Relaxed).hash(&mut hasher);
    (hasher.finish() as i32).rem_euclid(partitions.max(1))
}

/// The unwritten batches of each partition, in order.
pub struct SplitWrite<'a> {
    topic: &'a Topic,
    /// Whether a queue forwards the topic, so that a delivery time must be valid.
    has_delays: bool,
    timestamp_ms: i64,
    batches: BTreeMap<i32, VecDeque<Batch>>,
    keeps_throttled: bool,
    has_written: bool,
    /// Held from the first batch on, so that a shutdown does not leave the request partly written.
    running: Option<RunningWrite>,
    /// If set, the leaders check the batches as it says.
    guard: Option<v1::GuardedBatch>,
    has_ids: bool,
}

#[derive(Default)]
struct Batch {
    records: Builder,
    /// Replaces `records` once it has been sent.
    finished: Option<Bytes>,
    positions: Vec<usize>,
}

impl Batch {
    fn is_full(&self) -> bool {
        self.records.len() >= SPLIT_BATCH_RECORDS || self.records.bytes() >= SPLIT_BATCH_BYTES
    }

    fn finish(&mut self, has_ids: bool) -> Result<Bytes, Refusal> {
        let bytes = match self.finished.take() {
            Some(bytes) => bytes,
            None if has_ids => batch::mark_ids(std::mem::take(&mut self.records).finish(Codec::None, None)?),
            None => std::mem::take(&mut self.records).finish(Codec::None, None)?,
        };
        Ok(self.finished.insert(bytes).clone())
    }
}

/// A record of a request.
pub struct NewRecord<'a, H> {
    /// `None` means the time of the request.
    pub timestamp_ms: Option<i64>,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    pub headers: H,
    /// Only [`RequestContext::write_keyed`] takes it.
    pub id: Option<RecordId<'a>>,
}

/// What makes the retry of a record recognizable.
#[derive(Debug, Clone, Copy)]
pub struct RecordId<'a> {
    pub id: &'a str,
    /// The [digest](record_id::digest) of the value as it was sent, if another one is stored. A constant accepts any value.
    pub digest: Option<&'a str>,
    /// Chooses the partition of a record without a key.
    pub route: &'a str,
}

/// The outcome for consecutive records of one partition.
pub struct Written {
    pub partition: i32,
    /// The position in the request of each record.
    pub positions: Vec<usize>,
    pub base_offset: Result<i64, PartitionError>,
    /// The records that were stored earlier, by their place in `positions`. The base offset is that of the others.
    pub duplicates: Vec<v1::DuplicateRecord>,
}

impl<'a> SplitWrite<'a> {
    pub fn new(topic: &'a Topic, timestamp_ms: i64) -> SplitWrite<'a> {
        SplitWrite {
            topic,
            has_delays: delay::is_forwarded(topic.annotations.keys()),
            timestamp_ms,
            batches: BTreeMap::new(),
            keeps_throttled: false,
            has_written: false,
            running: None,
            guard: None,
            has_ids: false,
        }
    }

    /// Has the leaders check the batches. Call it before the first record is added.
    pub(super) fn guard(&mut self, guard: v1::GuardedBatch, has_ids: bool) {
        self.guard = Some(guard);
        self.has_ids = has_ids;
    }

    pub(super) fn batch_count(&self) -> usize {
        self.batches.values().map(VecDeque::len).sum()
    }

    /// Whether a throttled batch stays for the next call of [`SplitWrite::write_next`], once a part of the request is written.
    pub fn keep_throttled(&mut self, keeps: bool) {
        self.keeps_throttled = keeps;
    }

    /// Adds the record at `position` of the request, with the time of the request.
    ///
    /// # Errors
    /// The record alone is too large for the topic, or the topic has delays and its delivery time is invalid.
    pub fn push<'h>(
        &mut self,
        partition: i32,
        position: usize,
        key: Option<&'h [u8]>,
        value: &'h [u8],
        headers: impl Iterator<Item = (&'h str, Option<&'h [u8]>)> + Clone,
    ) -> Result<(), String> {
        self.push_record(
            partition,
            position,
            NewRecord { timestamp_ms: None, key, value: Some(value), headers, id: None },
        )
    }

    /// As [`SplitWrite::push`], for a record that may be a tombstone or have its own timestamp.
    ///
    /// # Errors
    /// As [`SplitWrite::push`], or the topic does not accept the timestamp.
    pub fn push_record<'h>(
        &mut self,
        partition: i32,
        position: usize,
        record: NewRecord<'h, impl Iterator<Item = (&'h str, Option<&'h [u8]>)> + Clone>,
    ) -> Result<(), String> {
        let NewRecord { timestamp_ms, key, value, headers, id } = record;
        timestamp_ms.map_or(Ok(()), |timestamp_ms| self.check_timestamp(timestamp_ms))?;

        let timestamp_ms = timestamp_ms.unwrap_or(self.timestamp_ms);
        if self.has_delays {
            self.check_delivery_time(&headers, timestamp_ms)?;
        }

        // In a batch with ids, the headers that a client has sent would count as ids.
        let has_ids = self.has_ids;
        let is_allowed =
            move |name: &str| !has_ids || (name != record_id::HEADER && name != record_id::DIGEST_HEADER);
        let own = [
            (record_id::HEADER, id.map(|it| it.id)),
            (record_id::DIGEST_HEADER, id.and_then(|it| it.digest)),
        ];
        let own = own.into_iter().filter_map(|(name, value)| Some((name, Some(value?.as_bytes()))));
        let headers = headers.filter(move |(name, _)| is_allowed(name)).chain(own);

        // The records of a conditional write stay in one batch if they can.
        let is_whole = self.guard.as_ref().is_some_and(|guard| guard.version.is_some());
        let (name, limit) = (&self.topic.name, self.topic.config.max_message_bytes);
        let push = |batch: &mut Batch| {
            let pushed = batch.records.push_within(limit, timestamp_ms, key, value, headers.clone());
            let fits = matches!(pushed, Ok(true));
            batch.positions.extend(fits.then_some(position));
            fits
        };
        let batches = self.batches.entry(partition).or_default();
        if !batches.back_mut().filter(|batch| is_whole || !batch.is_full()).is_some_and(push) {
            let mut batch = Batch::default();
            if !push(&mut batch) {
                return Err(format!("it is too large for topic {name}, whose max.message.bytes is {limit}"));
            }
            batches.push_back(batch);
        }
        Ok(())
    }

    /// The record would otherwise be acknowledged, and then become a dead letter.
    fn check_delivery_time<'h>(
        &self,
        headers: &(impl Iterator<Item = (&'h str, Option<&'h [u8]>)> + Clone),
        timestamp_ms: i64,
    ) -> Result<(), String> {
        let last = |name: &str| headers.clone().filter(|(key, _)| *key == name).last();
        let Some((name, value)) = delay::deliver_at(last) else { return Ok(()) };

        let timestamp_ms = if self.topic.config.append_time { self.timestamp_ms } else { timestamp_ms };
        match delay::due_time(value.unwrap_or_default(), timestamp_ms) {
            Ok(_) => Ok(()),
            Err(error) => Err(format!("{name}: {error}")),
        }
    }

    /// The leaders check this too, but by then other partitions may have been written.
    fn check_timestamp(&self, timestamp_ms: i64) -> Result<(), String> {
        let config = &self.topic.config;
        let oldest = self.timestamp_ms.saturating_sub(config.timestamp_before_ms);
        let problem = if timestamp_ms < 0 {
            "is negative"
        } else if !config.takes_newest(timestamp_ms, self.timestamp_ms) {
            "is further in the future than message.timestamp.after.max.ms allows"
        } else if timestamp_ms < oldest && !config.append_time {
            "is older than message.timestamp.before.max.ms allows"
        } else {
            return Ok(());
        };
        Err(format!(
            "timestamp_ms {timestamp_ms} {problem}: expected milliseconds since 1970, and the broker's time is {}",
            self.timestamp_ms
        ))
    }

    pub fn is_finished(&self) -> bool {
        self.batches.values().all(VecDeque::is_empty)
    }

    /// Writes the next batch of each partition. If one fails, the rest of that partition fails with it, so a failure cannot
    /// reorder a key.
    ///
    /// # Errors
    /// As [`RequestContext::relay_produce`], or the broker has begun to shut down before the first call.
    pub fn write_next<'b>(
        &'b mut self,
        context: &'b RequestContext,
        patience: Duration,
    ) -> Boxed<'b, Result<Vec<Written>, Refusal>> {
        Box::pin(async move {
            if self.running.is_none() {
                self.running = Some(context.life.begin_write().ok_or(Refusal::ShuttingDown)?);
            }

            let mut sent = Vec::new();
            for (&partition, rest) in &mut self.batches {
                let Some(mut batch) = rest.pop_front() else { continue };
                let bytes = batch.finish(self.has_ids)?;
                sent.push(((partition, bytes), batch, rest));
            }

            let mut outcomes = None;
            if let ([((partition, bytes), ..)], None) = (&sent[..], &self.guard) {
                let id = PartitionId { topic: self.topic.id, partition: *partition };
                let appended = direct::append(context, id, bytes.clone(), patience).await;
                outcomes = appended.map(|base_offset| vec![(base_offset, Vec::new())]);
            }
            let outcomes = match outcomes {
                Some(outcomes) => outcomes,
                None => {
                    let batches = sent.iter().map(|(batch, ..)| batch.clone());
                    let request = produce_request(self.topic, self.guard.as_ref(), batches);
                    context.relay_produce(request, patience).await?.results.into_iter().map(outcome).collect()
                }
            };

            self.has_written |= outcomes.iter().any(|(base_offset, _)| base_offset.is_ok());
            let mut written = Vec::with_capacity(sent.len());
            for ((base_offset, duplicates), ((partition, _), batch, rest)) in outcomes.into_iter().zip(sent) {
                let is_throttled =
                    base_offset.as_ref().is_err_and(|error| error.reason() == Reason::Throttled);
                if is_throttled && self.keeps_throttled && self.has_written {
                    rest.push_front(batch);
                    continue;
                }
                let mut positions = batch.positions;
                if base_offset.is_err() {
                    positions.extend(rest.drain(..).flat_map(|batch| batch.positions));
                }
                written.push(Written { partition, positions, base_offset, duplicates });
            }
            Ok(written)
        })
    }
}

fn produce_request(
    topic: &Topic,
    guard: Option<&v1::GuardedBatch>,
    batches: impl Iterator<Item = (i32, Bytes)>,
) -> v1::ProduceRequest {
    let topic = v1::TopicRef { topic: Some(v1::topic_ref::Topic::Id(topic_id_bytes(topic.id))) };
    let item = |(partition, batch)| {
        let data = match guard {
            Some(guard) => v1::produce_item::Data::Guarded(v1::GuardedBatch { batch, ..guard.clone() }),
            None => v1::produce_item::Data::Batch(batch),
        };
        v1::ProduceItem { topic: Some(topic.clone()), partition: Some(partition), data: Some(data) }
    };
    v1::ProduceRequest { acks: v1::Acks::All.into(), items: batches.map(item).collect() }
}

/// The base offset of a batch, and its duplicates.
fn outcome(result: v1::ProduceResult) -> (Result<i64, PartitionError>, Vec<v1::DuplicateRecord>) {
    match result.result {
        Some(v1::produce_result::Result::Receipt(receipt)) => (Ok(receipt.base_offset), receipt.duplicates),
        Some(v1::produce_result::Result::Error(error)) => (Err(error), Vec::new()),
        None => (Err(partition_error(&Refusal::UnknownOutcome)), Vec::new()),
    }
}
