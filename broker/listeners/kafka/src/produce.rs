//! `Produce`: sends batches to their shards, for all requests of a connection at once, and answers in order.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::{Buf, Bytes};
use caudal_broker_api::access::Quota;
use caudal_broker_api::budget::LOOK;
use caudal_broker_api::errors::Refusal;
use caudal_broker_api::records::{Acks, Appended, Appender, FirstSequence, PartitionHandle, Transaction};
use caudal_broker_api::topics::PartitionId;
use caudal_kafka::messages::leader::NodeEndpoint;
use caudal_kafka::messages::produce::{
    Partition, PartitionResult, RecordError, Request, Response, Topic, TopicResult,
};
use caudal_kafka::{Api, ErrorCode, Output, RequestHeader};
use caudal_proto::batch;
use tokio::time::timeout;

use super::affinity::Streak;
use super::connection::Closed;
use super::first_sequences::{FirstSequences, Position, topic_key};
use super::limits::{PRODUCE_LOCAL_MS, PRODUCE_MS_MAX};
use super::sequence_gaps::Refused;
use super::throttle::{self, Throttle};
use super::{Kafka, codes};
use crate::{topic_lookup, transactions};

/// The lowest version that is accepted; see `table.rs`.
pub(super) const VERSION_MIN: i16 = 3;

/// From this version on, a transactional batch adds its partition to the transaction.
const ADDS_FROM: i16 = 12;

/// The number of a request, and the position of one of its batches.
type BatchKey = (u64, usize);

/// The `Produce` requests of one connection that are under way.
#[derive(Default)]
pub(super) struct Produces {
    /// Created for the first batch: most connections never produce.
    appender: Option<Appender<BatchKey>>,
    /// In order, from the oldest one that is not answered or has a batch under way.
    begun: VecDeque<PendingResponse>,
    /// The number of the first request in `begun`.
    first: u64,
    /// How many requests have been answered since the connection began.
    told: u64,
    refused: Refused,
    first_sequences: FirstSequences,
    pub(super) streak: Streak,
}

struct PendingResponse {
    version: i16,
    correlation_id: i32,
    acks: Acks,
    /// When it began, by the broker's clock.
    since_micros: u64,
    /// When batches without a result are answered as timed out.
    due_ms: u64,
    /// The same, if one of them waits for other replicas.
    replicas_due_ms: u64,
    response: Response,
    sent_batches: Vec<SentBatch>,
    /// Batches without a result.
    open: usize,
    /// How many requests had been answered when this one began.
    told_before: u64,
    is_told: bool,
}

/// A batch that was sent to its shard, and the position of its result.
struct SentBatch {
    topic: usize,
    partition: usize,
    is_open: bool,
    /// Where its sequences end, if it has a producer.
    end: Option<Position>,
}

impl Produces {
    /// Whether another request may begin.
    pub(super) fn has_room(&self) -> bool {
        self.appender.as_ref().is_none_or(Appender::has_room)
    }

    /// Whether all requests are answered.
    pub(super) fn is_told(&self) -> bool {
        self.begun.iter().all(|begun| begun.is_told)
    }

    /// Sends the batches of a request to their shards.
    ///
    /// # Errors
    /// The request is malformed or too old, or a batch was refused whose producer wants no answer.
    pub(super) async fn begin(
        &mut self,
        kafka: &Kafka,
        header: &RequestHeader,
        body: Bytes,
        throttle: &mut Throttle,
    ) -> Result<(), Closed> {
        let (api, version) = (header.api, header.version);
        if version < VERSION_MIN {
            return Err(Closed::NotOffered { api, version });
        }
        let request: Request = header.body(body)?;
        let acks = match request.acks {
            -1 => Some(Acks::All),
            0 => Some(Acks::None),
            1 => Some(Acks::Leader),
            _ => None,
        };
        let is_first = self.first == 0 && self.begun.is_empty();
        let quota = if is_first { check_quota(kafka, acks).await } else { Ok(()) };
        let clock = kafka.context.clock();
        let timeout_ms = u64::try_from(request.timeout_ms).unwrap_or(0).min(PRODUCE_MS_MAX);
        let now_ms = clock.now().mono_ms;
        self.begun.push_back(PendingResponse {
            version,
            correlation_id: header.correlation_id,
            acks: acks.unwrap_or(Acks::All),
            since_micros: clock.micros(),
            due_ms: now_ms + timeout_ms.max(PRODUCE_LOCAL_MS),
            replicas_due_ms: now_ms + timeout_ms,
            response: Response::default(),
            sent_batches: Vec::new(),
            open: 0,
            told_before: self.told,
            is_told: false,
        });
        let transaction =
            request.transactional_id.as_deref().map(|id| Transaction { id, adds: version >= ADDS_FROM });
        for topic in request.topic_data {
            self.begin_topic(kafka, topic, transaction, acks.is_some(), &quota).await?;
        }
        self.newest().response.throttle_time_ms = throttle.after(&kafka.context, api);
        Ok(())
    }

    /// Sends the batches of one topic of the newest request.
    ///
    /// # Errors
    /// As [`Produces::finish`].
    async fn begin_topic(
        &mut self,
        kafka: &Kafka,
        topic: Topic,
        transaction: Option<Transaction<'_>>,
        has_valid_acks: bool,
        quota: &Result<(), Refusal>,
    ) -> Result<(), Closed> {
        let found = topic_lookup::topic(&kafka.context, &topic.name, topic.topic_id);
        self.newest().response.responses.push(TopicResult {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partition_responses: Vec::with_capacity(topic.partition_data.len()),
        });
        let key = topic_key(found.as_ref().map_or(&*topic.name, |found| &*found.name));
        for Partition { index, records } in topic.partition_data {
            let mut result = PartitionResult { index, ..PartitionResult::default() };
            let batch = records.unwrap_or_default();
            let sequence = self.first_sequences.arrived(key, index, &batch);
            if !has_valid_acks {
                (result.error_code, result.base_offset) = (ErrorCode::INVALID_REQUIRED_ACKS, -1);
            } else {
                let id = found.as_ref().ok().map(|topic| PartitionId { topic: topic.id, partition: index });
                let view = topic_lookup::view(&kafka.context, &found, index);
                let checked = view.as_ref().map_err(Clone::clone).and_then(|view| {
                    quota.clone()?;
                    check_single(&batch).map(|()| view)
                });
                let sent = match checked {
                    Ok(view) => self.send(kafka, view, batch, sequence, transaction).await?,
                    Err(refusal) => {
                        kafka.context.count_rejected_batch(&refusal);
                        Err(refusal)
                    }
                };
                if let Err(refusal) = sent {
                    self.reject(kafka, &mut result, (id, view.as_ref().ok()), refusal)?;
                }
            }
            if let Some(results) = self.newest().response.responses.last_mut() {
                results.partition_responses.push(result);
            }
        }
        Ok(())
    }

    /// Sets the result of a batch of the newest request that has not reached its shard.
    ///
    /// # Errors
    /// Its producer wants no answer.
    fn reject(
        &mut self,
        kafka: &Kafka,
        result: &mut PartitionResult,
        (id, view): (Option<PartitionId>, Option<&PartitionHandle>),
        refusal: Refusal,
    ) -> Result<(), Closed> {
        if self.newest().acks == Acks::None {
            return Err(refusal.into());
        }
        let order = (self.first + self.begun.len() as u64 - 1, self.newest().told_before);
        let refusal = match id {
            Some(id) => self.refused.answer(id, order, refusal),
            None => refusal,
        };
        let begun = self.newest();
        refuse(result, begun.version, kafka, (id, view), &refusal, &mut begun.response.node_endpoints);
        Ok(())
    }

    fn newest(&mut self) -> &mut PendingResponse {
        self.begun.back_mut().expect("invariant: a request is there before its batches")
    }

    /// Sends one batch to its shard, or sets the reason why it is refused.
    ///
    /// # Errors
    /// As [`Produces::finish`].
    async fn send(
        &mut self,
        kafka: &Kafka,
        view: &PartitionHandle,
        batch: Bytes,
        (first_sequence, end): (FirstSequence, Option<Position>),
        transaction: Option<Transaction<'_>>,
    ) -> Result<Result<(), Refusal>, Closed> {
        // One request may have more batches than may be under way.
        while let Some(appender) = self.appender.as_mut().filter(|appender| appender.is_full()) {
            let appended = appender.next(&kafka.context).await;
            self.finish(kafka, Some(appended))?;
        }
        let key = (self.first + self.begun.len() as u64 - 1, self.newest().sent_batches.len());
        let acks = self.newest().acks;
        // As in Kafka, the request's transactional id is not even checked for other batches.
        let transaction =
            transaction.filter(|_| batch::Header::parse(&batch).is_ok_and(|it| it.is_transactional()));
        self.streak.note(view.shard(), batch.len());
        let appender = self.appender.get_or_insert_with(|| Appender::correcting(&kafka.context));
        if let Err(refusal) =
            appender.submit_with(&kafka.context, key, view, batch, acks, (first_sequence, transaction)).await
        {
            return Ok(Err(refusal));
        }
        let begun = self.newest();
        let topic = begun.response.responses.len() - 1;
        let partition = begun.response.responses[topic].partition_responses.len();
        begun.sent_batches.push(SentBatch { topic, partition, is_open: true, end });
        if acks == Acks::All && view.is_replicated() {
            begun.due_ms = begun.replicas_due_ms;
        }
        begun.open += 1;
        Ok(Ok(()))
    }

    /// Waits for the next result; `None` when the oldest request has timed out. Waits for ever if nothing is under way.
    pub(super) async fn next(&mut self, kafka: &Kafka) -> Option<Appended<BatchKey>> {
        let (context, clock) = (&kafka.context, kafka.context.clock());
        let due_ms = self.begun.iter().find(|begun| !begun.is_told).map(|begun| begun.due_ms);
        match (&mut self.appender, due_ms) {
            (Some(appender), Some(due_ms)) => {
                let left = Duration::from_millis(due_ms.saturating_sub(clock.now().mono_ms));
                timeout(left, appender.next(context)).await.ok()
            }
            (Some(appender), None) => Some(appender.next(context).await),
            (None, _) => std::future::pending().await,
        }
    }

    /// Takes a result, and any others that have arrived.
    ///
    /// # Errors
    /// A batch was refused whose producer wants no answer: closing the connection tells it.
    pub(super) fn finish(&mut self, kafka: &Kafka, sent: Option<Appended<BatchKey>>) -> Result<(), Closed> {
        let mut next = sent;
        while let Some(sent) = next {
            self.finish_one(kafka, sent)?;
            next = self.appender.as_mut().and_then(|appender| appender.try_next(&kafka.context));
        }
        Ok(())
    }

    fn finish_one(&mut self, kafka: &Kafka, sent: Appended<BatchKey>) -> Result<(), Closed> {
        let Appended { key: (number, position), partition, outcome } = sent;
        let at = usize::try_from(number - self.first).unwrap_or(usize::MAX);
        let Some(begun) = self.begun.get_mut(at) else { return Ok(()) };
        let Some(batch) = begun.sent_batches.get_mut(position) else { return Ok(()) };

        batch.is_open = false;
        begun.open -= 1;
        if let Some(end) = batch.end.filter(|_| outcome.is_ok()) {
            self.first_sequences.written(end);
        }

        let Response { responses, node_endpoints, .. } = &mut begun.response;
        // It was answered as timed out: its result has no place any more.
        let results = responses.get_mut(batch.topic).map(|topic| &mut topic.partition_responses);
        let Some(result) = results.and_then(|results| results.get_mut(batch.partition)) else {
            return Ok(());
        };
        match outcome {
            Ok(receipt) => {
                result.base_offset = receipt.base_offset.0;
                result.log_start_offset = partition.log_start().0;
                // The append time, if the records have that and not their producer's.
                if partition.uses_append_time() {
                    result.log_append_time_ms = receipt.append_time;
                }
            }
            Err(refusal) if begun.acks == Acks::None => return Err(refusal.into()),
            Err(refusal) => {
                let order = (number, begun.told_before);
                let refusal = self.refused.answer(partition.id(), order, refusal);
                refuse(
                    result,
                    begun.version,
                    kafka,
                    (Some(partition.id()), Some(&partition)),
                    &refusal,
                    node_endpoints,
                );
            }
        }
        Ok(())
    }

    /// Answers the requests that can be answered, in order.
    pub(super) fn tell(&mut self, kafka: &Kafka, output: &mut Output) {
        let clock = kafka.context.clock();
        for begun in self.begun.iter_mut().filter(|begun| !begun.is_told) {
            if begun.open > 0 {
                if clock.now().mono_ms < begun.due_ms {
                    break;
                }
                begun.time_out();
            }
            if begun.acks != Acks::None {
                output.response(begun.version, begun.correlation_id, &begun.response);
            }
            let micros = clock.micros() - begun.since_micros;
            kafka.context.meter().kafka.answered(Api::Produce as i16, micros);
            begun.is_told = true;
            self.told += 1;
            begun.response = Response::default();
        }
        while self.begun.front().is_some_and(|begun| begun.is_told && begun.open == 0) {
            self.begun.pop_front();
            self.first += 1;
        }
        if self.begun.is_empty() {
            self.refused.clear();
        }
    }
}

impl PendingResponse {
    /// Batches without a result may still be written: a producer that sends them again will find out.
    fn time_out(&mut self) {
        for batch in self.sent_batches.iter().filter(|batch| batch.is_open) {
            let result = &mut self.response.responses[batch.topic].partition_responses[batch.partition];
            (result.error_code, result.base_offset) = (ErrorCode::REQUEST_TIMED_OUT, -1);
        }
    }
}

/// Sets the error of a batch that was not written, and its partition's current leader.
fn refuse(
    result: &mut PartitionResult,
    version: i16,
    kafka: &Kafka,
    (id, view): (Option<PartitionId>, Option<&PartitionHandle>),
    refusal: &Refusal,
    endpoints: &mut Vec<NodeEndpoint>,
) {
    let code = match refusal.transaction() {
        Some(refusal) => transactions::codes::of(refusal, Api::Produce, version),
        None => code(refusal),
    };
    result.error_code = if version < topic_lookup::IDS_FROM { codes::by_name(code) } else { code };
    result.base_offset = -1;
    result.log_start_offset = view.map_or(-1, |view| view.log_start().0);
    result.error_message = Some(match refusal {
        Refusal::ProducerUnknown { producer_id } => {
            format!("the partition does not know producer {producer_id}: retry its batches, the oldest first")
                .into()
        }
        refusal => refusal.to_string().into(),
    });
    if let Refusal::KeyRequired { record, further, .. } = refusal {
        // Clients report another error for the valid records of the batch.
        let error =
            |index: &u32| RecordError { batch_index: index.cast_signed(), batch_index_error_message: None };
        result.record_errors = [record].into_iter().chain(further).map(error).collect();
    }
    if let Refusal::SchemaViolation { first, further, .. } = refusal {
        result.record_errors.extend([&**first].into_iter().chain(further).map(|violation| RecordError {
            batch_index: violation.record.cast_signed(),
            batch_index_error_message: Some(violation.to_string().into()),
        }));
    }
    result.current_leader = topic_lookup::leader(kafka, result.error_code, id, endpoints);
}

/// For the first request of a connection: a client must not escape its throttle time by reconnecting.
///
/// # Errors
/// The user is far above its quota. A request without a response waits instead.
async fn check_quota(kafka: &Kafka, acks: Option<Acks>) -> Result<(), Refusal> {
    while throttle::excess(&kafka.context, Quota::ProduceBytes).is_some() {
        if acks != Some(Acks::None) || timeout(LOOK, kafka.context.stopping()).await.is_ok() {
            return Err(Refusal::Throttled { limit: "the user's quota of produced bytes" });
        }
    }
    Ok(())
}

/// The code for a batch that was not written.
fn code(refusal: &Refusal) -> ErrorCode {
    match refusal {
        // This code says that the batch was not written. After a timeout librdkafka assumes that it was, once the next one is.
        Refusal::Throttled { .. } => ErrorCode::NOT_ENOUGH_REPLICAS,
        // Clients retry after this code, from their oldest batch on: see `first_sequences.rs`.
        Refusal::ProducerUnknown { .. } => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        // Clients retry after `CORRUPT_MESSAGE`, which can only help if the bytes were changed on their way.
        Refusal::Batch(batch::Error::Checksum { .. }) => ErrorCode::CORRUPT_MESSAGE,
        refusal => match codes::partition(refusal) {
            ErrorCode::CORRUPT_MESSAGE
            | ErrorCode::INVALID_REQUEST
            | ErrorCode::UNSUPPORTED_FOR_MESSAGE_FORMAT => ErrorCode::INVALID_RECORD,
            code => code,
        },
    }
}

/// A request may have only one batch for each partition.
///
/// # Errors
/// There is no batch, or more than one.
fn check_single(records: &[u8]) -> Result<(), Refusal> {
    let length = records.get(8..12).map(|mut length| length.get_i32());
    // Older formats have no batches: they are refused later.
    let is_batch = records.get(16) == Some(&2);
    let whole = length.and_then(|length| usize::try_from(length).ok()).map_or(0, |length| length + 12);
    if records.is_empty() || (is_batch && whole >= batch::HEADER_BYTES && whole < records.len()) {
        let why = "a request must contain exactly one batch per partition".to_owned();
        return Err(Refusal::InvalidArgument { field: "records".to_owned(), why });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use caudal_proto::batch::{Builder, Codec};

    use super::*;

    #[test]
    fn a_partition_takes_one_batch() {
        let mut builder = Builder::new();
        builder.push(1, None, Some(b"x"), std::iter::empty()).unwrap();
        let one = builder.finish(Codec::None, None).unwrap();
        assert_eq!(check_single(&one), Ok(()));
        for wrong in [Vec::new(), [&one[..], &one].concat()] {
            assert!(matches!(check_single(&wrong), Err(Refusal::InvalidArgument { .. })));
        }
        // The checksum tells a truncated batch from two batches.
        assert!(check_single(&one[..one.len() - 1]).is_ok());
    }
}
