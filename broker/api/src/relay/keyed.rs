//! Writes the records of a request to the partitions of their keys, for `Publish`, the HTTP API and webhooks.
//!
//! # Invariants
//! * Nothing is written unless all records are valid.
//! * An error that blames the client means that nothing was written.

use std::sync::Arc;
use std::time::Duration;

use caudal_broker_base::ids::TopicId;
use caudal_broker_state::{Route, Topic};
use caudal_proto::record_id;
use caudal_proto::v1::{self, PartitionError, Reason};
use tokio::time::sleep;

use super::first_id;
use super::split::{NewRecord, SplitWrite, Written, any_partition};
use crate::RequestContext;
use crate::errors::{RETRY_AFTER_MS, Refusal, invalid, partition_error};
use crate::limits::{RELAY_MS, SPLIT_RECORD_BYTES, SPLIT_STEP_BYTES};
use crate::records::version;

/// The name and the value of a record's header.
pub type HeaderRef<'a> = (&'a str, Option<&'a [u8]>);

/// The records of a request.
pub trait Records: Sync {
    /// How this protocol's clients give a record a key.
    const KEY_ADVICE: &'static str;

    /// How long a request that is written in part goes on while it is throttled. If it fails, a retry duplicates that part, and is
    /// throttled at the same place.
    const THROTTLED_WAIT_MS: u64;

    /// Whether the records are validated before any is sent. A single record can be left to its leader, which validates only new ones.
    const IS_VALIDATED_FIRST: bool = true;

    fn count(&self) -> usize;

    fn record(&self, position: usize) -> NewRecord<'_, impl Iterator<Item = HeaderRef<'_>> + Clone>;
}

pub fn invalid_record(position: usize, why: impl Into<String>) -> Refusal {
    invalid(&format!("records[{position}]"), why)
}

/// What the key of a conditional write must have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Condition {
    /// No record, or a tombstone.
    NoRecord,
    Version(String),
}

/// Where a request writes.
pub struct Target<'a> {
    pub topic: &'a Arc<Topic>,
    /// Overrides the keys.
    pub partition: Option<i32>,
    /// The caller must have called [`RequestContext::check_conditions`].
    pub condition: Option<Condition>,
}

/// Where a record is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stored {
    pub partition: i32,
    pub offset: i64,
    /// It was stored by an earlier request, or as an earlier record of this one.
    pub is_duplicate: bool,
}

impl Stored {
    pub fn version(&self, topic: TopicId) -> String {
        version(topic, self.partition, self.offset)
    }
}

struct KeyedWrite<'a, R> {
    context: &'a RequestContext,
    target: Target<'a>,
    records: R,
    id_count: usize,
    /// By position; `None` until the record is known to be stored.
    places: Vec<Option<Stored>>,
}

impl RequestContext {
    /// Returns the place of each record, once all are committed.
    ///
    /// # Errors
    /// A record is invalid, an id is reused, the condition is false, or a partition does not accept its records.
    pub async fn write_keyed<R: Records>(
        &self,
        target: Target<'_>,
        records: R,
    ) -> Result<Vec<Stored>, PartitionError> {
        let rejected = |refusal| partition_error(&refusal);
        let id_count = count_ids(&target, &records).map_err(rejected)?;
        let places = vec![None; records.count()];
        if id_count == 0 {
            return KeyedWrite { context: self, target, records, id_count, places }.run().await;
        }

        self.on_topic(&target.topic.name).map_err(rejected)?;
        let topic = first_id::with_ids(self, target.topic).await.map_err(rejected)?;
        // Once the topic has grown, a record must not arrive where its retry has already looked for it.
        let context = &self.with_partition_count(topic.partition_count());
        let mut write =
            KeyedWrite { context, target: Target { topic: &topic, ..target }, records, id_count, places };
        if write.target.partition.is_none() {
            for route in topic.earlier_routes() {
                Box::pin(write.find_originals(route)).await?;
            }
        }
        write.run().await
    }
}

/// Also checks the ids, and the keys of a conditional write.
fn count_ids(target: &Target<'_>, records: &impl Records) -> Result<usize, Refusal> {
    if target.condition.is_some() && records.count() == 0 {
        return Err(invalid("records", "a conditional write needs a record"));
    }

    let mut count = 0;
    for position in 0..records.count() {
        let NewRecord { key, id, .. } = records.record(position);
        if id.is_some_and(|id| !(1..=record_id::BYTES_MAX).contains(&id.id.len())) {
            return Err(invalid_record(
                position,
                format!("an id must have 1 to {} bytes", record_id::BYTES_MAX),
            ));
        }
        if target.condition.is_some() && (key.is_none() || key != records.record(0).key) {
            return Err(invalid_record(position, "all records of a conditional write need the same key"));
        }
        count += usize::from(id.is_some());
    }
    Ok(count)
}

/// The partition of a record's key, or else of its id.
fn home<H>(record: &NewRecord<'_, H>, (partitioner, count): Route) -> Option<i32> {
    let key = record.key.or(record.id.map(|id| id.route.as_bytes()))?;
    Some(partitioner.partition(key, count))
}

impl<'a, R: Records> KeyedWrite<'a, R> {
    async fn run(self) -> Result<Vec<Stored>, PartitionError> {
        let batches = self.build().await.map_err(|refusal| partition_error(&refusal))?;

        // The batches have copies of the records.
        let KeyedWrite { context, records, id_count, mut places, .. } = self;
        drop(records);
        let errors = append(context, batches, &mut places, R::THROTTLED_WAIT_MS).await;

        let written = places.iter().flatten().filter(|place| !place.is_duplicate).count();
        match failure(errors, written, places.len(), id_count == places.len()) {
            Some(error) => Err(error),
            None => Ok(places.into_iter().flatten().collect()),
        }
    }

    fn batches(&self, guard: Option<v1::GuardedBatch>) -> SplitWrite<'a> {
        let mut batches = SplitWrite::new(self.target.topic, self.context.clock().now().wall_ms);
        guard.into_iter().for_each(|guard| batches.guard(guard, self.id_count > 0));
        batches
    }

    /// Validates the records, and sorts those that are not stored yet into the batches of their partitions.
    async fn build(&self) -> Result<SplitWrite<'a>, Refusal> {
        let Target { topic, partition: chosen, condition } = &self.target;
        let records = &self.records;
        let parts = |position| {
            let record = records.record(position);
            (record.key, record.value, record.headers.collect())
        };
        if R::IS_VALIDATED_FIRST
            && let Some(first) = self.context.invalid_records(topic, records.count(), &parts).await?.first()
        {
            return Err(invalid_record(first.record as usize, first.to_string()));
        }

        let version = condition.clone().map(|condition| match condition {
            Condition::NoRecord => String::new(),
            Condition::Version(version) => version,
        });
        let is_guarded = version.is_some() || self.id_count > 0;
        let guard =
            v1::GuardedBatch { version, repeatable: self.id_count == records.count(), ..Default::default() };
        let mut batches = self.batches(is_guarded.then_some(guard));

        let unkeyed = any_partition(topic.partition_count());
        self.push(&mut batches, |record| Some(chosen.or(home(record, topic.route())).unwrap_or(unkeyed)))
            .await?;
        if condition.is_some() && batches.batch_count() > 1 {
            let limit = topic.config.max_message_bytes;
            return Err(invalid(
                "records",
                format!("those of a conditional write must fit max.message.bytes={limit} together"),
            ));
        }
        Ok(batches)
    }

    /// Adds the records that are not stored yet, and for which `choose` names a partition.
    async fn push(
        &self,
        batches: &mut SplitWrite<'_>,
        choose: impl Fn(&NewRecord<'_, ()>) -> Option<i32>,
    ) -> Result<(), Refusal> {
        let topic = self.target.topic;
        let mut step_bytes = 0;
        for position in (0..self.records.count()).filter(|position| self.places[*position].is_none()) {
            if step_bytes > SPLIT_STEP_BYTES {
                self.context.end_step().await;
                step_bytes = 0;
            }

            let record = self.records.record(position);
            let NewRecord { timestamp_ms, key, value, id, .. } = record;
            if key.is_none() && topic.config.compacts {
                return Err(invalid_record(
                    position,
                    format!("topic {} is compacted: {}", topic.name, R::KEY_ADVICE),
                ));
            }
            step_bytes += SPLIT_RECORD_BYTES + length(key) + length(value);
            step_bytes +=
                record.headers.clone().map(|(name, value)| name.len() + length(value)).sum::<usize>();

            if let Some(partition) = choose(&NewRecord { timestamp_ms, key, value, headers: (), id }) {
                batches
                    .push_record(partition, position, record)
                    .map_err(|why| invalid_record(position, why))?;
            }
        }
        Ok(())
    }

    /// Looks for the ids where an earlier route would have stored them.
    async fn find_originals(&mut self, route: Route) -> Result<(), PartitionError> {
        let topic = self.target.topic;
        let lookup = v1::GuardedBatch { lookup_only: true, repeatable: true, ..Default::default() };
        let mut batches = self.batches(Some(lookup));
        let earlier_home = |record: &NewRecord<'_, ()>| {
            let partition = record.id.and(home(record, route))?;
            (partition < topic.partition_count() && Some(partition) != home(record, topic.route()))
                .then_some(partition)
        };
        self.push(&mut batches, earlier_home).await.map_err(|refusal| partition_error(&refusal))?;

        let errors = append(self.context, batches, &mut self.places, 0).await;
        for place in &mut self.places {
            place.take_if(|place| !place.is_duplicate);
        }
        failure(errors, 0, self.places.len(), true).map_or(Ok(()), Err)
    }
}

fn length(bytes: Option<&[u8]>) -> usize {
    bytes.map_or(0, <[u8]>::len)
}

/// Writes batches until one fails, and notes the places of their records.
async fn append(
    context: &RequestContext,
    mut batches: SplitWrite<'_>,
    places: &mut [Option<Stored>],
    throttled_wait_ms: u64,
) -> Vec<PartitionError> {
    let mut errors = Vec::new();
    let until_ms = context.clock().now().mono_ms + throttled_wait_ms;
    while !batches.is_finished() && errors.is_empty() {
        batches.keep_throttled(context.clock().now().mono_ms < until_ms);
        let outcomes = batches.write_next(context, Duration::from_millis(RELAY_MS)).await;
        let outcomes = outcomes.map_err(|refusal| errors.push(partition_error(&refusal))).unwrap_or_default();
        if outcomes.is_empty() && errors.is_empty() {
            sleep(Duration::from_millis(RETRY_AFTER_MS.into())).await;
        }

        for Written { partition, positions, base_offset, duplicates } in outcomes {
            let Ok(mut next_offset) = base_offset.map_err(|error| errors.push(error)) else { continue };
            let mut duplicates = duplicates.into_iter().peekable();
            for (at, position) in (0..).zip(positions) {
                let original = duplicates.next_if(|duplicate| duplicate.position == at);
                let offset = original.map_or(next_offset, |original| original.offset);
                next_offset += i64::from(original.is_none());
                places[position] = Some(Stored { partition, offset, is_duplicate: original.is_some() });
            }
        }
    }
    errors
}

/// A client error promises that nothing was written, so any other failure is an unknown outcome.
fn failure(
    errors: Vec<PartitionError>,
    written: usize,
    count: usize,
    has_ids: bool,
) -> Option<PartitionError> {
    let is_in_doubt =
        |error: &PartitionError| matches!(error.reason(), Reason::UnknownOutcome | Reason::TimedOut);
    let error = errors.iter().find(|error| is_in_doubt(error)).or(errors.first())?.clone();
    if written == 0 {
        // A leader knows of added partitions sooner than this broker.
        let has_grown = error.reason() == Reason::InvalidPartitions;
        return Some(if has_grown { partition_error(&Refusal::LeaderNotReady) } else { error });
    }

    let retry = if has_ids { "which a retry recognizes" } else { "and a retry duplicates them" };
    let message = format!("at least {written} of {count} records were written, {retry}: {}", error.message);
    Some(PartitionError { reason: Reason::UnknownOutcome.into(), message, ..error })
}

#[test]
fn a_request_that_may_have_written_a_record_is_never_a_client_error() {
    let reason = |refusals: &[Refusal], written| {
        failure(refusals.iter().map(partition_error).collect(), written, 9, false).map(|error| error.reason())
    };
    let rejected = invalid_record(0, "no");
    assert_eq!(reason(&[], 9), None);
    assert_eq!(reason(std::slice::from_ref(&rejected), 0), Some(Reason::InvalidArgument));
    assert_eq!(reason(std::slice::from_ref(&rejected), 1), Some(Reason::UnknownOutcome));
    assert_eq!(reason(&[rejected, Refusal::UnknownOutcome], 0), Some(Reason::UnknownOutcome));
}
