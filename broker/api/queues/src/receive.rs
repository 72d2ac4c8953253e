//! `Receive`: leases records at the coordinator, and reads them from their partitions.

use std::sync::Arc;
use std::time::Duration;

use caudal_broker_api::Boxed;
use caudal_broker_api::errors::{Failed, check_count, invalid};
use caudal_broker_api::limits::{FETCH_WAIT_MS_MAX, QUOTA_FETCH_WAIT_MS};
use caudal_broker_api::topics::topic_id_bytes;
use caudal_broker_base::ids::TopicId;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_queues::{
    Action, Definition, Exchange, Lease, Outcome, Partition, Request, Response, Settlement, Span,
};
use caudal_broker_state::Quota;
use caudal_proto::timer::due_topic;
use caudal_proto::v1;
use tokio::time::sleep;

use super::coordinator::{Cleanup, nonce};
use super::forward::check_receiver;
use super::limits::{LEASE_BYTES_MAX, LEASE_RECORDS_MAX, PARTITIONS_MAX, UNREADABLE_MS};
use super::positions::topic_name;
use super::reading::Reading;
use super::settle::{check_lease_ms, failures, token};
use crate::QueueContext;

#[derive(Debug)]
pub struct Received {
    /// The definition under which the records were leased.
    pub queue: Arc<v1::Queue>,
    pub response: v1::ReceiveResponse,
}

fn check(request: &v1::ReceiveRequest) -> Result<(), Refusal> {
    if request.receiver.is_empty() {
        return Err(invalid("receiver", "a name for the receiver is required"));
    }
    if request.max_wait_ms > FETCH_WAIT_MS_MAX {
        let why = format!("{} exceeds the limit of {FETCH_WAIT_MS_MAX} ms", request.max_wait_ms);
        return Err(invalid("max_wait_ms", why));
    }
    if request.lease_ms != 0 {
        check_lease_ms("lease_ms", request.lease_ms)?;
    }
    v1::FetchFormat::try_from(request.format)
        .map_err(|_| invalid("format", format!("{} is not a valid FetchFormat", request.format)))?;
    check_count(
        "partitions",
        request.partitions.iter().map(|it| it.partitions.len().max(1)).sum(),
        PARTITIONS_MAX,
    )
}

impl QueueContext {
    /// Settles records and leases others. A request with settlements does not wait. If the call is dropped or fails, what it
    /// has leased is returned to the queue.
    ///
    /// # Errors
    /// The queue does not exist, the request is invalid, or the caller may not read the queue or one of its topics.
    pub fn receive(&self, request: v1::ReceiveRequest) -> Boxed<'_, Result<Received, Failed>> {
        Box::pin(async move {
            let name = &request.queue;
            let mut exchange = self.exchange(name, &request.receiver, &request.settlements)?;
            check(&request)?;
            let deadline_ms = self.now().mono_ms + u64::from(request.max_wait_ms);
            let definitions = &self.memory.definitions;
            // Only the current definition may lead to a rejection.
            let is_readable = |it: &Arc<Definition>| {
                self.may_read_all(name, it) && check_receiver(it, &request.receiver).is_ok()
            };
            let mut definition = match definitions.get(name).filter(is_readable) {
                Some(known) => known,
                None => definitions.remember(name, self.definition(name).await?),
            };
            loop {
                if definition.has_delays() && request.partitions.is_empty() {
                    // Its name follows from that of the queue, so a rejection need not hide it.
                    self.api.check(Right::topic(Operation::Read, &due_topic(name)))?;
                }
                let lease = self.lease(&request, &definition, deadline_ms)?;
                let mut response = v1::ReceiveResponse { lease_ms: lease.duration_ms, ..Default::default() };
                exchange.lease = self.is_within_quota(exchange.settlements.is_empty()).await.then_some(lease);
                if exchange.lease.is_some() || !exchange.settlements.is_empty() {
                    let (revision, nonce) = (definition.revision, nonce());
                    let abandon = Cleanup::new(self, name, nonce, Action::Abandon(()));
                    let action = Action::Exchange(exchange.clone());
                    let mut leased = self
                        .at_coordinator(Request { revision, nonce, ..Request::new(name, action) })
                        .await?;
                    if let Some(newer) = leased.definition.take() {
                        abandon.dismiss();
                        definition = definitions.remember(name, newer);
                        continue;
                    }
                    response.failures = failures(&exchange, &leased.failures);
                    response.leased =
                        self.leased_records(&request, &definition, &leased, response.lease_ms).await?;
                    abandon.dismiss();
                }
                let waits = exchange.settlements.is_empty() && self.now().mono_ms < deadline_ms;
                if !response.leased.is_empty() || !waits {
                    return Ok(Received { queue: Arc::new(self.shown_queue(name, &definition)), response });
                }
            }
        })
    }

    pub(crate) fn check_read(&self, id: TopicId, name: &str) -> Result<(), Refusal> {
        let checked = self.api.check(Right::topic(Operation::Read, name));
        checked.map(drop).map_err(|refusal| self.api.without_hidden_name(refusal, id, name))
    }

    /// A caller is held back before it leases anything, so that it keeps no records from others.
    async fn is_within_quota(&self, may_wait: bool) -> bool {
        if let Some(slot) = self.api.slot() {
            slot.builds(0).await;
        }
        let delay = || self.api.quota_delay(Quota::FetchBytes);
        if let Some(wait) = delay().filter(|_| may_wait) {
            sleep(wait.min(Duration::from_millis(QUOTA_FETCH_WAIT_MS))).await;
        }
        delay().is_none()
    }

    fn lease(
        &self,
        request: &v1::ReceiveRequest,
        definition: &Definition,
        deadline_ms: u64,
    ) -> Result<Lease, Refusal> {
        check_receiver(definition, &request.receiver)?;
        let now_ms = self.now().mono_ms;
        let excluded = self.memory.unreadable.at(&request.queue, now_ms);
        let wait_ms = deadline_ms.saturating_sub(now_ms) as u32;
        let or = |value: u32, default: u32| if value == 0 { default } else { value };
        Ok(Lease {
            records: or(request.max_records, LEASE_RECORDS_MAX).min(LEASE_RECORDS_MAX),
            bytes: or(request.max_bytes, LEASE_BYTES_MAX),
            duration_ms: or(request.lease_ms, definition.rules.lease_ms),
            outstanding_records: request.max_outstanding_records,
            outstanding_bytes: request.max_outstanding_bytes,
            partitions: self.wanted_partitions(&request.queue, &request.partitions, definition)?,
            wait_ms: if excluded.is_empty() { wait_ms } else { wait_ms.min(UNREADABLE_MS) },
            excluded,
        })
    }

    /// Checks the permissions on their topics. Topics that the queue does not read are ignored.
    fn wanted_partitions(
        &self,
        queue: &str,
        named: &[v1::TopicPartitions],
        definition: &Definition,
    ) -> Result<Vec<Partition>, Refusal> {
        if named.is_empty() {
            return self.check_reader(queue, definition).map(|()| Vec::new());
        }
        // No topic has this partition. It keeps the list from being empty, which would mean all.
        let mut partitions = vec![Partition::default()];
        for named in named {
            let id = TopicId::from_slice(&named.topic_id).or_else(|| self.api.topic_id(&named.topic));
            let Some(topic) = id.and_then(|id| definition.topic(id.into())) else { continue };
            self.check_reader_of(queue, definition, topic)?;
            partitions.extend(named.partitions.iter().map(|&number| Partition { topic: topic.id, number }));
        }
        partitions.sort_unstable();
        Ok(partitions)
    }

    /// Reads a lease's records, and settles those that the receiver does not get.
    async fn read_lease(
        &self,
        queue: &str,
        definition: &Definition,
        leased: &Response,
        lease_ms: u32,
    ) -> Result<Vec<Reading>, Failed> {
        let mut since_ms = self.now().mono_ms;
        if let Some(slot) = self.api.slot() {
            slot.builds(leased.leased.iter().map(|span| span.bytes as usize).sum()).await;
        }
        // An expired lease counts as a delivery attempt, so records are returned in time if the remote store is slow. Their
        // download continues, and serves the next lease.
        let is_tiered =
            leased.leased.chunk_by(|one, next| one.partition.topic == next.partition.topic).any(|spans| {
                self.api
                    .views()
                    .topic_by_id(spans[0].partition.topic.into())
                    .is_some_and(|topic| topic.config.tiering.enabled)
            });
        let patience_ms = is_tiered.then_some(u64::from(lease_ms / 2));
        let readings = self
            .read_leased(&definition.rules, &leased.leased, patience_ms, self.timing(queue, definition))
            .await;
        let now_ms = self.now().mono_ms;
        self.memory.unreadable.note(queue, &readings, now_ms, now_ms - since_ms);
        let mut settlements: Vec<Settlement> =
            readings.iter().flat_map(|it| undelivered(it, leased.lease)).collect();
        // After a slow read, the lease may have expired and another receiver may have the records.
        if now_ms - since_ms > u64::from(lease_ms / 4) {
            settlements.extend(readings.iter().flat_map(|it| extensions(it, leased.lease, lease_ms)));
            since_ms = now_ms;
        }
        if !settlements.is_empty() {
            let exchange = Exchange { settlements, ..Exchange::default() };
            let settled = self.at_coordinator(Request::new(queue, Action::Exchange(exchange))).await?;
            if !settled.failures.is_empty() || self.now().mono_ms - since_ms > lease_ms.into() {
                return Err(Refusal::TimedOut.into());
            }
        }
        Ok(readings)
    }

    async fn leased_records(
        &self,
        request: &v1::ReceiveRequest,
        definition: &Definition,
        leased: &Response,
        lease_ms: u32,
    ) -> Result<Vec<v1::LeasedRecords>, Failed> {
        let bytes: u64 = leased.leased.iter().map(|span| span.bytes).sum();
        let mut readings = self.read_lease(&request.queue, definition, leased, lease_ms).await?;
        readings.retain(|reading| !reading.found.is_empty());
        let (as_records, lease, queue) =
            (request.format() == v1::FetchFormat::Records, leased.lease, request.queue.clone());
        let topics: Vec<String> = readings.iter().map(|it| topic_name(definition, it.partition)).collect();
        let sent = readings.iter().flat_map(|reading| &reading.batches).map(|batch| batch.len() as u64).sum();
        let build = move || -> Vec<v1::LeasedRecords> {
            let records = |(reading, topic): (Reading, String)| v1::LeasedRecords {
                topic_id: topic_id_bytes(reading.partition.topic.into()),
                topic,
                partition: reading.partition.number,
                token: token(&queue, lease, reading.partition.into()),
                records: if as_records { reading.records().collect() } else { Vec::new() },
                batches: if as_records { Vec::new() } else { reading.batches },
                spans: reading.found,
            };
            readings.into_iter().zip(topics).map(records).collect()
        };
        let records = if as_records && bytes > LEASE_BYTES_MAX.into() {
            self.api.offload(build).await?
        } else {
            build()
        };
        // A permission may have been withdrawn during the wait.
        self.api.check(Right::group(Operation::Read, &request.queue))?;
        for topic in definition.topics.iter().filter(|topic| records.iter().any(|it| it.topic == topic.name))
        {
            self.check_reader_of(&request.queue, definition, topic)?;
        }
        self.api.charge_quota(Quota::FetchBytes, sent);
        Ok(records)
    }
}

/// The outcomes of the leased records that the receiver does not get.
fn undelivered(reading: &Reading, lease: u64) -> impl Iterator<Item = Settlement> {
    let unread = reading.unread.iter().map(|leased| (leased.span, Outcome::Return));
    let settlement = move |(span, outcome): (Span, Outcome)| Settlement {
        lease,
        partition: reading.partition,
        span,
        outcome: outcome.into(),
        ..Settlement::default()
    };
    let postponed = reading.early.iter().map(move |&(offset, delay_ms)| Settlement {
        duration_ms: Some(delay_ms),
        ..settlement((Span::of(offset), Outcome::Postpone))
    });
    postponed.chain(reading.missing.iter().copied().chain(unread).map(settlement))
}

fn extensions(reading: &Reading, lease: u64, lease_ms: u32) -> impl Iterator<Item = Settlement> {
    reading.found.iter().map(move |found| Settlement {
        lease,
        partition: reading.partition,
        span: Span { first: found.first_offset, last: found.last_offset },
        outcome: Outcome::Extend.into(),
        duration_ms: Some(lease_ms),
        newest: None,
        reason: String::new(),
    })
}
