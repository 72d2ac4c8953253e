//! Delivers leased messages in key order, and settles each one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use caudal_broker_api_queues::{QueueContext, keys, setting};
use caudal_proto::v1::{self, Outcome};
use prost::Message;
use tokio::time::timeout;

use super::Shared;
use super::endpoint::{Endpoint, Failure};
use super::envelope::Payload;
use super::limits::{
    BACKOFF_MS_MIN, BYTES_PER_REQUEST, DEADLINE_MS_MAX, LEASE_MARGIN_MS, MESSAGE_BACKOFF_MS_MAX, PERMIT_WAIT,
};
use crate::message::from_record;

/// What the messages of one lease share.
pub(super) struct Delivery {
    pub(super) shared: Arc<Shared>,
    pub(super) endpoint: Arc<Endpoint>,
    pub(super) owner: QueueContext,
    /// As it was before the lease.
    pub(super) queue: v1::Queue,
}

pub(super) struct Leased {
    token: Bytes,
    partition: i32,
    is_copy: bool,
    record: v1::FetchedRecord,
    attempt: u32,
}

/// Groups records into sequences that may be delivered concurrently. The queue leases no more of a key while one is held.
pub(super) fn sequences(queue: &v1::Queue, leased: v1::LeasedRecords) -> Vec<Vec<Leased>> {
    let is_ordered = setting(queue, keys::ORDER) == "key";
    let (mut sequences, mut by_key) = (Vec::new(), BTreeMap::<Bytes, Vec<Leased>>::new());
    for record in leased.records {
        let span = leased.spans.get(leased.spans.partition_point(|span| span.last_offset < record.offset));
        let key = record.record.as_ref().and_then(|record| record.key.clone()).filter(|_| is_ordered);
        let attempt = span.map_or(1, |span| span.delivery_count);
        let is_copy = crate::message::has_copies(queue, &leased.topic);
        let message =
            Leased { token: leased.token.clone(), partition: leased.partition, is_copy, record, attempt };
        match key {
            Some(key) => by_key.entry(key).or_default().push(message),
            None => sequences.push(vec![message]),
        }
    }
    sequences.extend(by_key.into_values());
    sequences
}

impl Delivery {
    /// Sends a message only after the acknowledgement of the previous one is committed, and the lease of the rest is renewed.
    pub(super) async fn run(self: Arc<Self>, sequence: Vec<Leased>) -> Result<(), Failure> {
        let mut unsent = &sequence[..];
        while let [message, rest @ ..] = unsent {
            let Some(result) = self.send(message).await else { break };
            if result.is_err() {
                let released = message.settlement(Outcome::Release, self.retry_delay_ms(message.attempt));
                self.settle(returned(rest).chain([released]).collect()).await?;
                return result;
            }
            unsent = rest;
            let renewed =
                rest.iter().map(|later| later.settlement(Outcome::Extend, Some(lease_ms(&self.queue))));
            if !self.settle(renewed.chain([message.settlement(Outcome::Accept, None)]).collect()).await? {
                break;
            }
        }
        if !unsent.is_empty() {
            self.settle(returned(unsent).collect()).await?;
        }
        Ok(())
    }

    /// `None` if nothing was sent, because the broker is at its limit or the subscription has changed.
    async fn send(&self, message: &Leased) -> Option<Result<(), Failure>> {
        let weight = 1 + message.record.encoded_len() / BYTES_PER_REQUEST;
        let admitted = async {
            let permit =
                self.shared.requests.acquire(self.owner.caller_name(), &self.queue.name, weight).await;
            (QueueContext::new(&self.shared.context).queue(&self.queue.name).await.ok()? == self.queue)
                .then_some(permit)
        };
        let _permit = timeout(PERMIT_WAIT, admitted).await.ok()??;
        let content = from_record(message.partition, message.record.clone(), message.is_copy);
        let payload = Payload::new(&self.queue, content, message.attempt);
        let deadline = Duration::from_millis(deadline_ms(&self.queue).into());
        Some(self.endpoint.post(&self.shared.connector, &payload, deadline).await)
    }

    /// Whether the lease still held all these records.
    async fn settle(&self, settlements: Vec<v1::Settlement>) -> Result<bool, Failure> {
        let request = v1::SettleRequest { queue: self.queue.name.clone(), settlements, ..Default::default() };
        Ok(self.owner.settle(request).await.map_err(|failed| failed.error().message)?.failures.is_empty())
    }

    /// `None` leaves the delay to the subscription's retry policy.
    fn retry_delay_ms(&self, attempt: u32) -> Option<u32> {
        match [keys::BACKOFF_MIN_MS, keys::BACKOFF_MAX_MS].map(|key| number(&self.queue, key)) {
            [min_ms, _] if min_ms >= BACKOFF_MS_MIN => None,
            [_, 0] => Some(backoff_ms(attempt, MESSAGE_BACKOFF_MS_MAX)),
            [_, max_ms] => Some(backoff_ms(attempt, max_ms)),
        }
    }
}

impl Leased {
    pub(super) fn is_retry(&self) -> bool {
        self.attempt > 1
    }

    fn settlement(&self, outcome: Outcome, duration_ms: Option<u32>) -> v1::Settlement {
        let (token, offset) = (self.token.clone(), self.record.offset);
        v1::Settlement {
            token,
            first_offset: offset,
            last_offset: offset,
            outcome: outcome.into(),
            duration_ms,
            reason: String::new(),
        }
    }
}

fn returned(unsent: &[Leased]) -> impl Iterator<Item = v1::Settlement> {
    unsent.iter().rev().map(|message| message.settlement(Outcome::Return, None))
}

/// The pause after this many consecutive failures.
pub(super) fn backoff_ms(failures: u32, max_ms: u32) -> u32 {
    BACKOFF_MS_MIN.saturating_mul(2_u32.saturating_pow(failures.saturating_sub(1))).min(max_ms)
}

pub(super) fn lease_ms(queue: &v1::Queue) -> u32 {
    deadline_ms(queue) + LEASE_MARGIN_MS
}

fn deadline_ms(queue: &v1::Queue) -> u32 {
    number(queue, keys::LEASE_MS).min(DEADLINE_MS_MAX)
}

fn number(queue: &v1::Queue, key: &str) -> u32 {
    setting(queue, key).parse().unwrap_or_default()
}
