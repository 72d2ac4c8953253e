//! Tokens, and the outcomes that receivers report with them.

use bytes::Bytes;
use caudal_broker_api::Boxed;
use caudal_broker_api::errors::{Failed, check_count, invalid};
use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::Operation;
use caudal_broker_queues::{Action, Exchange, Failure, Outcome, Request, SettleError, Settlement, Span};
use caudal_proto::v1;

use super::limits::{HOLD_MS_MAX, LEASE_MS, REASON_BYTES_MAX, RECEIVER_BYTES_MAX, SETTLEMENTS_MAX};
use crate::QueueContext;

/// A token grants nothing: permissions are checked with each use. Its checksum detects one that is damaged or of another queue.
pub(super) fn token(queue: &str, lease: u64, partition: PartitionId) -> Bytes {
    let fields = [&lease.to_be_bytes()[..], &partition.to_bytes()].concat();
    [&fields[..], &checksum(queue, &fields)].concat().into()
}

/// A token for whichever leases the receiver of a request has in a partition. Kafka's clients know no leases.
pub fn receiver_token(queue: &str, partition: PartitionId) -> Bytes {
    token(queue, 0, partition)
}

/// As [`receiver_token`], without the leases that are newer than this token's.
pub fn receiver_token_up_to(queue: &str, newest: &[u8]) -> Option<Bytes> {
    parse_token(queue, newest).map(|(lease, partition)| token(queue, UP_TO + lease % UP_TO, partition))
}

/// Marks the lease in such a token.
const UP_TO: u64 = 1 << 63;

fn checksum(queue: &str, fields: &[u8]) -> [u8; 4] {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(queue.as_bytes());
    hasher.update(fields);
    hasher.finalize().to_be_bytes()
}

fn parse_token(queue: &str, token: &[u8]) -> Option<(u64, PartitionId)> {
    let (fields, _) = token.split_last_chunk().filter(|(fields, sum)| **sum == checksum(queue, fields))?;
    let (lease, partition) = fields.split_first_chunk()?;
    let (topic, number) = partition.split_last_chunk()?;
    Some((u64::from_be_bytes(*lease), PartitionId::of_fields(topic, i32::from_be_bytes(*number))?))
}

pub(super) fn check_lease_ms(field: &str, ms: u32) -> Result<u32, Refusal> {
    let why = || format!("{ms} ms is out of range: expected {} to {}", LEASE_MS.start(), LEASE_MS.end());
    LEASE_MS.contains(&ms).then_some(ms).ok_or_else(|| invalid(field, why()))
}

fn outcome(settlement: &v1::Settlement) -> Result<Outcome, Refusal> {
    if !(0..=settlement.last_offset).contains(&settlement.first_offset) {
        return Err(invalid("settlements.first_offset", "it must be from 0 to last_offset"));
    }
    Ok(match (settlement.outcome(), settlement.duration_ms) {
        (v1::Outcome::Unspecified, _) => {
            return Err(invalid("settlements.outcome", "an outcome is required"));
        }
        (v1::Outcome::Release, Some(ms)) if ms > HOLD_MS_MAX => {
            return Err(invalid(
                "settlements.duration_ms",
                format!("{ms} ms exceeds the limit of {HOLD_MS_MAX}"),
            ));
        }
        (v1::Outcome::Extend, Some(ms)) => {
            check_lease_ms("settlements.duration_ms", ms).map(|_| Outcome::Extend)?
        }
        (v1::Outcome::Extend, None) => Outcome::Extend,
        (v1::Outcome::Accept, _) => Outcome::Accept,
        (v1::Outcome::Release, _) => Outcome::Release,
        (v1::Outcome::Reject, _) => Outcome::Reject,
        (v1::Outcome::Return, _) => Outcome::Return,
    })
}

/// The failures of a request, with the precise error for those settlements whose token is invalid.
pub(super) fn failures(exchange: &Exchange, failures: &[Failure]) -> Vec<v1::SettleFailure> {
    let failure = |failure: &Failure| {
        let error = match (exchange.settlements.get(failure.settlement as usize), failure.error()) {
            (Some(Settlement { lease: NO_LEASE, .. }), _) => v1::SettleError::InvalidToken,
            (_, SettleError::Stale) => v1::SettleError::Stale,
            (_, SettleError::Unknown) => v1::SettleError::Unknown,
            (_, SettleError::Waiting) => v1::SettleError::Waiting,
        };
        let (settlement, Span { first, last }) = (failure.settlement, failure.span);
        v1::SettleFailure { settlement, first_offset: first, last_offset: last, error: error.into() }
    };
    failures.iter().map(failure).collect()
}

/// Stands for an invalid token: no coordinator issues this lease.
const NO_LEASE: u64 = UP_TO - 1;

impl QueueContext {
    /// # Errors
    /// The queue does not exist, a settlement is malformed, or the caller lacks a permission.
    pub fn settle(&self, request: v1::SettleRequest) -> Boxed<'_, Result<v1::SettleResponse, Failed>> {
        Box::pin(async move {
            let exchange = self.exchange(&request.queue, &request.receiver, &request.settlements)?;
            let response =
                self.at_coordinator(Request::new(&request.queue, Action::Exchange(exchange.clone()))).await?;
            Ok(v1::SettleResponse { failures: failures(&exchange, &response.failures) })
        })
    }

    /// Checks what `Receive` and `Settle` have in common.
    pub(super) fn exchange(
        &self,
        queue: &str,
        receiver: &str,
        settlements: &[v1::Settlement],
    ) -> Result<Exchange, Refusal> {
        self.on_queue(Operation::Read, queue)?;
        check_count("settlements", settlements.len(), SETTLEMENTS_MAX)?;
        if receiver.len() > RECEIVER_BYTES_MAX {
            let why = format!("{} bytes exceed the limit of {RECEIVER_BYTES_MAX}", receiver.len());
            return Err(invalid("receiver", why));
        }
        let mut last: Option<(&Bytes, (u64, PartitionId))> = None;
        let mut exchange = Exchange { receiver: receiver.to_owned(), ..Exchange::default() };
        for settlement in settlements {
            let known = last.filter(|(token, _)| **token == settlement.token).map(|(_, fields)| Ok(fields));
            let (lease, partition) = known.unwrap_or_else(|| self.check_token(queue, &settlement.token))?;
            last = Some((&settlement.token, (lease, partition)));
            exchange.settlements.push(Settlement {
                lease: if lease < UP_TO { lease } else { 0 },
                newest: lease.checked_sub(UP_TO),
                partition: partition.into(),
                span: Span { first: settlement.first_offset, last: settlement.last_offset },
                outcome: outcome(settlement)?.into(),
                duration_ms: settlement.duration_ms,
                reason: settlement.reason[..settlement.reason.floor_char_boundary(REASON_BYTES_MAX)]
                    .to_owned(),
            });
        }
        Ok(exchange)
    }

    fn check_token(&self, queue: &str, token: &[u8]) -> Result<(u64, PartitionId), Refusal> {
        let Some((lease, partition)) = parse_token(queue, token) else {
            return Ok((NO_LEASE, PartitionId::CONTROL));
        };
        match self.api.topic_name(partition.topic) {
            Some(name) if self.is_redriven_topic(queue, &name) => Ok((lease, partition)),
            Some(name) => self.check_read(partition.topic, &name).map(|()| (lease, partition)),
            None if self.api.is_deleted(partition.topic) => Ok((lease, partition)),
            None if self.api.views().topics_are_known() => Ok((NO_LEASE, partition)),
            None => Err(Refusal::LeaderNotReady),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_token_is_valid_only_unchanged_and_for_its_queue(lease: u64, topic: [u8; 16], number: i32, bit in 0..256_usize) {
            let partition = PartitionId::of_fields(&topic, number).unwrap();
            let mut bytes = token("jobs", lease, partition).to_vec();
            prop_assert_eq!(parse_token("jobs", &bytes), Some((lease, partition)));
            prop_assert_eq!(parse_token("mail", &bytes), None);
            prop_assert_eq!(parse_token("jobs", &bytes[..bit / 8]), None);
            bytes[bit / 8] ^= 1 << (bit % 8);
            prop_assert_eq!(parse_token("jobs", &bytes), None);
        }
    }
}
