//! One request of a share session as one call of the queue, so that its acknowledgements and its lease share a sync.

use std::collections::BTreeMap;
use std::mem::take;
use std::ops::Range;

use bytes::Bytes;
use caudal_broker_api::topics::{PartitionId, TopicId};
use caudal_broker_api_queues::{receiver_token, receiver_token_up_to};
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::share_acknowledge::{AcknowledgementBatch, Topic};
use caudal_kafka::messages::share_fetch::{AcquiredRecords, PartitionResult, Request};
use caudal_proto::v1;
use uuid::Uuid;

use super::session::{Session, release};
use super::{ShareError, acknowledgements};
use crate::Kafka;
use crate::limits::{FETCH_WAIT_MS_MAX, ITEMS_PER_REQUEST_MAX};

pub(super) struct Exchange<'a> {
    kafka: &'a Kafka,
    session: &'a mut Session,
    settlements: Vec<v1::Settlement>,
    /// For each of the client's settlements: its partition, and whether the member must hold its records.
    sources: Vec<(PartitionId, bool)>,
    pub(super) results: BTreeMap<PartitionId, PartitionResult>,
}

impl<'a> Exchange<'a> {
    /// Collects the acknowledgements of a request. They are accepted even if another broker now leads their partition.
    pub(super) async fn new(kafka: &'a Kafka, session: &'a mut Session, request: &Request) -> Exchange<'a> {
        let mut exchange = Exchange {
            kafka,
            session,
            settlements: Vec::new(),
            sources: Vec::new(),
            results: BTreeMap::new(),
        };
        let mut steps = kafka.context.steps();
        for Topic { topic_id, partitions } in &request.topics {
            for partition in partitions {
                steps.item().await;
                let id = PartitionId { topic: TopicId(*topic_id), partition: partition.partition_index };
                exchange.results.entry(id).or_default();
                if let Err(error) = exchange.add(id, &partition.acknowledgement_batches, request.is_renew_ack)
                {
                    exchange.fail_acknowledgement(id, error);
                }
            }
        }
        exchange
    }

    fn add(
        &mut self,
        id: PartitionId,
        batches: &[AcknowledgementBatch],
        may_renew: bool,
    ) -> Result<(), ShareError> {
        if batches.is_empty() {
            return Ok(());
        }
        check_partition(self.kafka, id)?;
        let token = receiver_token(&self.session.group, id);
        for run in acknowledgements::runs(batches, may_renew, ITEMS_PER_REQUEST_MAX - self.settlements.len())?
        {
            self.sources.push((id, !run.is_gap));
            self.settlements.push(v1::Settlement {
                token: token.clone(),
                first_offset: run.first,
                last_offset: run.last,
                outcome: run.outcome.into(),
                ..v1::Settlement::default()
            });
        }
        Ok(())
    }

    /// Applies the acknowledgements, and acquires nothing.
    pub(super) async fn settle(&mut self) -> Result<(), ShareError> {
        if self.settlements.is_empty() {
            return Ok(());
        }
        match self.kafka.queues().settle(self.session.settle_request(take(&mut self.settlements))).await {
            Ok(response) => self.note_failures(&response.failures),
            Err(failed) => self.fail_all(failed.into(), &[])?,
        }
        Ok(())
    }

    /// Applies the acknowledgements and acquires records.
    pub(super) async fn receive(&mut self, request: &Request) -> Result<(), ShareError> {
        let readable = self.readable().await;
        if readable.is_empty() {
            return self.settle().await;
        }
        // Clients do not acknowledge what they acquired from a previous leader. If that broker crashed, nothing else would
        // release those records before their locks expire.
        let new: Vec<_> = readable.iter().filter(|id| !self.session.partitions[*id].is_taken_over).collect();
        if self.settlements.len() + new.len() > ITEMS_PER_REQUEST_MAX {
            self.settle().await?;
        }
        self.settlements.extend(new.iter().map(|id| release(receiver_token(&self.session.group, **id))));
        let receive = self.receive_request(request, &readable);
        let response = match self.kafka.queues().receive(receive).await {
            Ok(received) => received.response,
            Err(failed) => return self.fail_all(failed.into(), &readable),
        };
        for id in new {
            self.session.partitions.entry(*id).or_default().is_taken_over = true;
        }
        self.note_failures(&response.failures);
        response.leased.into_iter().for_each(|leased| self.deliver(leased));
        self.session.lock_ms = response.lease_ms;
        Ok(())
    }

    /// The fetched partitions that this broker leads, in order. The others get an error.
    async fn readable(&mut self) -> Vec<PartitionId> {
        let context = &self.kafka.context;
        let (mut readable, mut errors, mut steps) = (Vec::new(), Vec::new(), context.steps());
        // The partitions of a topic are adjacent, so one check of the topic serves them all.
        let mut checked: Option<(TopicId, Range<i32>)> = None;
        for (id, partition) in
            self.session.partitions.iter_mut().filter(|(_, partition)| partition.is_fetched)
        {
            steps.item().await;
            let check = match &checked {
                Some((topic, numbers)) if *topic == id.topic && numbers.contains(&id.partition) => Ok(()),
                _ => check_partition(self.kafka, *id).map(|numbers| checked = Some((id.topic, numbers))),
            };
            match check {
                Err(error) => errors.push((*id, error)),
                Ok(()) if context.leader(*id).0.map(|node| node.0) == Some(context.node()) => {
                    readable.push(*id)
                }
                Ok(()) => {
                    partition.is_taken_over = false;
                    errors.push((*id, ShareError { code: ErrorCode::NOT_LEADER_OR_FOLLOWER, message: None }));
                }
            }
        }
        errors.into_iter().for_each(|(id, error)| self.fail_fetch(id, error));
        readable
    }

    fn receive_request(&mut self, request: &Request, readable: &[PartitionId]) -> v1::ReceiveRequest {
        let of_topic = |ids: &[PartitionId]| v1::TopicPartitions {
            topic_id: Bytes::copy_from_slice(ids[0].topic.0.as_bytes()),
            topic: String::new(),
            partitions: ids.iter().map(|id| id.partition).collect(),
        };
        let has_errors = self.results.values().any(|result| result.error_code != ErrorCode::NONE);
        let max_wait_ms = u32::try_from(request.max_wait_ms).unwrap_or(0).min(FETCH_WAIT_MS_MAX);
        v1::ReceiveRequest {
            queue: self.session.group.clone(),
            receiver: self.session.member.clone(),
            max_records: request.max_records.unsigned_abs(),
            max_bytes: request.max_bytes.max(1).unsigned_abs(),
            max_wait_ms: if has_errors { 0 } else { max_wait_ms },
            format: v1::FetchFormat::Batches.into(),
            partitions: readable.chunk_by(|one, other| one.topic == other.topic).map(of_topic).collect(),
            settlements: take(&mut self.settlements),
            ..Default::default()
        }
    }

    fn deliver(&mut self, leased: v1::LeasedRecords) {
        let topic = TopicId(Uuid::from_slice(&leased.topic_id).unwrap_or_default());
        let id = PartitionId { topic, partition: leased.partition };
        self.session.partitions.entry(id).or_default().delivered =
            receiver_token_up_to(&self.session.group, &leased.token);
        let result = self.results.entry(id).or_default();
        result.records.0.extend(leased.batches);
        result.acquired_records.extend(leased.spans.iter().map(|span| AcquiredRecords {
            first_offset: span.first_offset,
            last_offset: span.last_offset,
            delivery_count: i16::try_from(span.delivery_count).unwrap_or(i16::MAX),
        }));
    }

    fn note_failures(&mut self, failures: &[v1::SettleFailure]) {
        let sources = take(&mut self.sources);
        // Kafka has no code for an acknowledgement that is stored and waits for earlier records of its key.
        for failure in failures.iter().filter(|failure| failure.error() != v1::SettleError::Waiting) {
            let Some((id, true)) = sources.get(failure.settlement as usize) else { continue };
            let why = format!(
                "this member does not hold offsets {} to {}; their acquisition lock may have expired",
                failure.first_offset, failure.last_offset
            );
            self.fail_acknowledgement(*id, ShareError::new(ErrorCode::INVALID_RECORD_STATE, why));
        }
    }

    /// Reports a temporary error for each partition, because clients discard their session and its records after an error of
    /// the whole request. Other errors are returned.
    fn fail_all(&mut self, error: ShareError, fetched: &[PartitionId]) -> Result<(), ShareError> {
        if !error.is_temporary() && error.code != ErrorCode::TOPIC_AUTHORIZATION_FAILED {
            return Err(error);
        }
        self.kafka.redirect_if_demoted();
        for (id, _) in take(&mut self.sources) {
            self.fail_acknowledgement(id, error.clone().if_temporary(ErrorCode::REQUEST_TIMED_OUT));
        }
        for id in fetched {
            self.fail_fetch(*id, error.clone().if_temporary(ErrorCode::KAFKA_STORAGE_ERROR));
        }
        Ok(())
    }

    fn fail_acknowledgement(&mut self, id: PartitionId, error: ShareError) {
        let result = self.results.entry(id).or_default();
        (result.acknowledge_error_code, result.acknowledge_error_message) = (error.code, error.message);
    }

    fn fail_fetch(&mut self, id: PartitionId, error: ShareError) {
        let result = self.results.entry(id).or_default();
        (result.error_code, result.error_message) = (error.code, error.message);
    }
}

/// Returns the numbers of all partitions of its topic.
///
/// Errors: the partition does not exist, or the caller lacks the request's permission on its topic.
pub(super) fn check_partition(kafka: &Kafka, id: PartitionId) -> Result<Range<i32>, ShareError> {
    let topic = kafka.context.topic_by_id(id.topic).map_err(|refusal| ShareError::of_partition(&refusal))?;
    let numbers = 0..topic.partition_count();
    if numbers.contains(&id.partition) {
        return Ok(numbers);
    }
    let why = format!("topic {:?} has no partition {}", topic.name, id.partition);
    Err(ShareError::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, why))
}
