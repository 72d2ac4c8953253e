//! `Produce`: sends batches to their shards, for all requests of a connection at once, and answers in order.

mod message_set;
mod pending;

use std::net::SocketAddr;

use bytes::{Buf, Bytes};
use caudal_broker_api::access::Quota;
use caudal_broker_api::errors::Refusal;
use caudal_broker_api::records::{Acks, Append, Appended, Appender, PartitionHandle, Transaction};
use caudal_broker_api::topics::PartitionId;
use caudal_kafka::messages::leader::NodeEndpoint;
use caudal_kafka::messages::produce::{Partition, PartitionResult, RecordError, Request, Topic};
use caudal_kafka::{Api, ErrorCode, Output, RequestHeader};
use caudal_proto::batch;

use self::pending::{Pending, PendingRequest, Place};
use super::affinity::Streak;
use super::connection::Closed;
use super::first_sequences::{FirstSequences, Position, topic_key};
use super::limits::{PRODUCE_LOCAL_MS, PRODUCE_MESSAGES_MAX, PRODUCE_MS_MAX};
use super::old_requests::OldRequest;
use super::sequence_gaps::{BatchSequence, SequenceGaps};
use super::throttle::{self, Throttle};
use super::{Kafka, codes};
use crate::{topic_lookup, transactions};

/// Older versions have message sets instead of record batches.
const BATCHES_FROM: i16 = 3;

/// From this version on, a transactional batch adds its partition to the transaction.
const ADDS_FROM: i16 = 12;

/// Identifies a batch in flight.
pub(super) struct BatchKey {
    place: Place,
    /// Where its sequences end, if it has a producer.
    end: Option<Position>,
}

/// The `Produce` requests of one connection that are under way.
#[derive(Default)]
pub(super) struct Produces {
    /// Created for the first batch: most connections never produce.
    appender: Option<Appender<BatchKey>>,
    pending: Pending,
    gaps: SequenceGaps,
    first_sequences: FirstSequences,
    pub(super) streak: Streak,
}

/// What all batches of a request share.
struct Shared<'a> {
    peer: SocketAddr,
    header: &'a RequestHeader,
    /// `None` if the request has an invalid value.
    acks: Option<Acks>,
    transaction: Option<Transaction<'a>>,
    quota: Result<(), Refusal>,
}

impl Produces {
    /// Whether another request may begin.
    pub(super) fn has_room(&self) -> bool {
        self.appender.as_ref().is_none_or(Appender::has_room)
    }

    /// Whether all requests are answered.
    pub(super) fn is_answered(&self) -> bool {
        self.pending.oldest().is_none()
    }

    /// Whether the connection has had no request yet.
    pub(super) fn is_unused(&self) -> bool {
        self.pending.answered() == 0 && self.is_answered()
    }

    /// When the oldest request times out, by the broker's clock; `u64::MAX` if there is none.
    pub(super) fn deadline(&self) -> u64 {
        self.pending.oldest().map_or(u64::MAX, |request| request.due_micros)
    }

    /// Sends the batches of a request to their shards.
    ///
    /// # Errors
    /// The request is malformed, or a batch was refused whose producer wants no answer.
    pub(super) async fn begin(
        &mut self,
        kafka: &Kafka,
        peer: SocketAddr,
        header: &RequestHeader,
        body: Bytes,
        throttle: &mut Throttle,
    ) -> Result<(), Closed> {
        let (api, version) = (header.api, header.version);
        let request: Request = header.body(body)?;
        let acks = match request.acks {
            -1 => Some(Acks::All),
            0 => Some(Acks::None),
            1 => Some(Acks::Leader),
            _ => None,
        };
        let quota = if self.is_unused() { check_quota(kafka, acks) } else { Ok(()) };
        let timeout_ms = u64::try_from(request.timeout_ms).unwrap_or(0).min(PRODUCE_MS_MAX);
        let since_micros = kafka.context.clock().micros();
        self.pending.push_request(PendingRequest {
            version,
            correlation_id: header.correlation_id,
            acks: acks.unwrap_or(Acks::All),
            since_micros,
            due_micros: since_micros + 1000 * timeout_ms.max(PRODUCE_LOCAL_MS),
            replicas_due_micros: since_micros + 1000 * timeout_ms,
            open: 0,
            rejected: 0,
            topics: 0,
            throttle_time_ms: 0,
            node_endpoints: Vec::new(),
        });
        let transaction =
            request.transactional_id.as_deref().map(|id| Transaction { id, adds: version >= ADDS_FROM });
        let shared = Shared { peer, header, acks, transaction, quota };
        let mut result = Ok(());
        for topic in request.topic_data {
            result = self.begin_topic(kafka, topic, &shared).await;
            if result.is_err() {
                break;
            }
        }
        // Also if the connection is about to be closed: the batches before a rejected one are written.
        if let Some(appender) = &mut self.appender {
            appender.flush(&kafka.context).await;
        }
        self.pending.newest().throttle_time_ms = throttle.after(&kafka.context, api);
        result
    }

    /// Adds the batches of one topic of the newest request.
    ///
    /// # Errors
    /// As [`Produces::finish`].
    async fn begin_topic(&mut self, kafka: &Kafka, topic: Topic, shared: &Shared<'_>) -> Result<(), Closed> {
        let found = topic_lookup::topic(&kafka.context, &topic.name, topic.topic_id);
        let key = topic_key(found.as_ref().map_or(&*topic.name, |found| &*found.name));
        self.pending.push_topic(topic.name, topic.topic_id);
        for Partition { index, records } in topic.partition_data {
            let batch = records.unwrap_or_default();
            let (first_sequence, end) = self.first_sequences.arrived(key, index, &batch);
            // This result stays if the request times out. The batch may still be written: a producer that sends it again finds out.
            let error_code = if shared.acks.is_some() {
                ErrorCode::REQUEST_TIMED_OUT
            } else {
                ErrorCode::INVALID_REQUIRED_ACKS
            };
            let result = PartitionResult { index, error_code, base_offset: -1, ..PartitionResult::default() };
            let place = self.pending.push_result(result, BatchSequence::of(&batch));
            let Some(acks) = shared.acks else { continue };

            let view = topic_lookup::view(&kafka.context, &found, index);
            let checked = view.as_ref().map_err(Clone::clone).and_then(|view| {
                shared.quota.clone()?;
                check_single(&batch).map(|()| view)
            });
            let checked = match checked {
                Ok(view) if shared.header.version < BATCHES_FROM && message_set::is_message_set(&batch) => {
                    // Boxed, or every connection would carry the memory of a conversion.
                    Box::pin(convert(kafka, shared, view, &batch)).await.map(|batch| (view, batch))
                }
                checked => checked.map(|view| (view, batch)),
            };
            let added = match checked {
                Ok((partition, batch)) => {
                    self.wait_for_room(kafka).await?;
                    // As in Kafka, the request's transactional id is not even checked for other batches.
                    let transaction = shared
                        .transaction
                        .filter(|_| batch::Header::parse(&batch).is_ok_and(|it| it.is_transactional()));
                    let append = Append { partition, batch, acks, first_sequence, transaction };
                    self.add(kafka, BatchKey { place, end }, append).await
                }
                Err(refusal) => {
                    kafka.context.count_rejected_batch(&refusal);
                    Err(refusal)
                }
            };
            if let Err(refusal) = added {
                let id = found.as_ref().ok().map(|topic| PartitionId { topic: topic.id, partition: index });
                self.reject(kafka, place, (id, view.as_ref().ok()), refusal)?;
            }
        }
        Ok(())
    }

    /// One request may have more batches than may be in flight.
    ///
    /// # Errors
    /// As [`Produces::finish`].
    async fn wait_for_room(&mut self, kafka: &Kafka) -> Result<(), Closed> {
        while let Some(appender) = self.appender.as_mut().filter(|appender| appender.is_full()) {
            appender.flush(&kafka.context).await;
            let appended = appender.next(&kafka.context).await;
            self.finish(kafka, appended)?;
        }
        Ok(())
    }

    /// Adds a batch of the newest request to those for its shard.
    async fn add(&mut self, kafka: &Kafka, key: BatchKey, append: Append<'_>) -> Result<(), Refusal> {
        let waits_for_replicas = append.acks == Acks::All && append.partition.is_replicated();
        self.streak.note(append.partition.shard(), append.batch.len());
        let appender = self.appender.get_or_insert_with(|| Appender::correcting(&kafka.context));
        appender.add(&kafka.context, key, append).await?;
        let request = self.pending.newest();
        if waits_for_replicas {
            request.due_micros = request.replicas_due_micros;
        }
        request.open += 1;
        Ok(())
    }

    /// Sets the result of a batch that was not written.
    ///
    /// # Errors
    /// Its producer wants no answer.
    fn reject(
        &mut self,
        kafka: &Kafka,
        place: Place,
        (id, view): (Option<PartitionId>, Option<&PartitionHandle>),
        refusal: Refusal,
    ) -> Result<(), Closed> {
        let Some((request, result)) = self.pending.get_mut(place) else { return Ok(()) };
        if request.acks == Acks::None {
            return Err(refusal.into());
        }
        refuse(result, request.version, kafka, (id, view), &refusal, &mut request.node_endpoints);
        request.rejected += 1;
        if request.rejected > PRODUCE_MESSAGES_MAX {
            result.error_message = None;
        }
        Ok(())
    }

    /// Waits for the next outcome, for ever if nothing is under way.
    pub(super) async fn next(&mut self, kafka: &Kafka) -> Appended<BatchKey> {
        match &mut self.appender {
            Some(appender) => appender.next(&kafka.context).await,
            None => std::future::pending().await,
        }
    }

    /// Takes an outcome, and any others that have arrived.
    ///
    /// # Errors
    /// A batch was refused whose producer wants no answer: closing the connection tells it.
    pub(super) fn finish(&mut self, kafka: &Kafka, first: Appended<BatchKey>) -> Result<(), Closed> {
        self.finish_one(kafka, first)?;
        while let Some(next) = self.appender.as_mut().and_then(|appender| appender.try_next(&kafka.context)) {
            self.finish_one(kafka, next)?;
        }
        Ok(())
    }

    fn finish_one(&mut self, kafka: &Kafka, appended: Appended<BatchKey>) -> Result<(), Closed> {
        let Appended { key: BatchKey { place, end }, partition, outcome } = appended;
        if let Some(end) = end.filter(|_| outcome.is_ok()) {
            self.first_sequences.written(end);
        }
        let Some((request, result)) = self.pending.get_mut(place) else { return Ok(()) };
        request.open -= 1;
        match outcome {
            Ok(receipt) => {
                result.error_code = ErrorCode::NONE;
                result.base_offset = receipt.base_offset.0;
                result.log_start_offset = partition.log_start().0;
                // The append time, if the records have that and not their producer's.
                if partition.uses_append_time() {
                    result.log_append_time_ms = receipt.append_time;
                }
                Ok(())
            }
            Err(refusal) => self.reject(kafka, place, (Some(partition.id()), Some(&partition)), refusal),
        }
    }

    /// Answers the requests that are complete or have timed out, in order.
    pub(super) fn respond(&mut self, kafka: &Kafka, output: &mut Output) {
        while let Some(request) = self.pending.oldest() {
            let now_micros = kafka.context.clock().micros();
            if request.open > 0 && now_micros < request.due_micros {
                return;
            }
            kafka.context.meter().kafka.answered(Api::Produce as i16, now_micros - request.since_micros);
            self.pending.respond_to_oldest(&mut self.gaps, output);
        }
    }
}

/// Converts a message set to a batch, and warns if it is compressed.
async fn convert(
    kafka: &Kafka,
    shared: &Shared<'_>,
    partition: &PartitionHandle,
    set: &[u8],
) -> Result<Bytes, Refusal> {
    let converted = message_set::convert(&kafka.context, partition, set).await;
    if converted.as_ref().is_err_and(message_set::is_compressed) {
        let request = OldRequest {
            api: Api::Produce,
            version: shared.header.version,
            lowest_version: BATCHES_FROM,
            client_id: shared.header.client_id.as_deref().unwrap_or_default(),
        };
        request.warn(&kafka.context, shared.peer, "upgrade the client, or disable its compression");
    }
    converted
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
        None if version < BATCHES_FROM => old_code(refusal),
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
/// The user is far above its quota. A request without a response has waited instead, before it was read.
fn check_quota(kafka: &Kafka, acks: Option<Acks>) -> Result<(), Refusal> {
    if acks != Some(Acks::None) && throttle::excess(&kafka.context, Quota::ProduceBytes).is_some() {
        return Err(Refusal::Throttled { limit: "the user's quota of produced bytes" });
    }
    Ok(())
}

/// The code for a message set that was not written.
fn old_code(refusal: &Refusal) -> ErrorCode {
    match refusal {
        // lua-resty-kafka drops its messages after any error that is not about the partition's leader.
        Refusal::Throttled { .. } => ErrorCode::LEADER_NOT_AVAILABLE,
        refusal if message_set::is_compressed(refusal) => ErrorCode::UNSUPPORTED_COMPRESSION_TYPE,
        refusal => code(refusal),
    }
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
    // Older formats have no batches: they are converted or rejected later.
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
