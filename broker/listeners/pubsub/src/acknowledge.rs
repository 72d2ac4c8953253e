//! Acknowledge and ModifyAckDeadline: settles the records behind ack IDs, and reports the result for each ID.

use std::collections::HashMap;
use std::ops::Range;

use bytes::Bytes;
use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::{check_count, shown};
use caudal_broker_api_queues::QueueContext;
use caudal_proto::v1::{self, Outcome, SettleError};
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};

use crate::ack_id::AckId;
use crate::limits::{ACK_ID_BYTES_SHOWN, ACK_IDS_MAX};
use crate::names::Kind;
use crate::status::{failed, invalid};
use crate::{fields, wire};

// Clients compare the first in full, and repeat the request for an ID whose reason starts with `TRANSIENT_`.
const INVALID: &str = "PERMANENT_FAILURE_INVALID_ACK_ID";
const UNORDERED: &str = "TRANSIENT_FAILURE_UNORDERED_ACK_ID";
const UNAVAILABLE: &str = "TRANSIENT_FAILURE_SERVICE_UNAVAILABLE";
const REJECTED: &str = "PERMANENT_FAILURE_REQUEST_REJECTED";

/// An outcome and its duration in ms.
pub(crate) type Action = (Outcome, Option<u32>);

pub(crate) const ACCEPT: Action = (Outcome::Accept, None);

/// A deadline of 0 is a negative acknowledgement.
pub(crate) fn deadline_action(field: &str, seconds: i32) -> Result<Action, Status> {
    Ok(match fields::deadline_ms(field, seconds)? {
        0 => (Outcome::Release, None),
        ms => (Outcome::Extend, Some(ms)),
    })
}

pub(crate) async fn acknowledge(
    context: &RequestContext,
    request: wire::AcknowledgeRequest,
    listed_max: usize,
) -> Result<(), Status> {
    unary(context, &request.subscription, &request.ack_ids, ACCEPT, listed_max).await
}

pub(crate) async fn modify_deadline(
    context: &RequestContext,
    request: wire::ModifyAckDeadlineRequest,
    listed_max: usize,
) -> Result<(), Status> {
    let action = deadline_action("ack_deadline_seconds", request.ack_deadline_seconds)?;
    unary(context, &request.subscription, &request.ack_ids, action, listed_max).await
}

async fn unary(
    context: &RequestContext,
    subscription: &str,
    ids: &[String],
    action: Action,
    listed_max: usize,
) -> Result<(), Status> {
    let queue = Kind::Subscription.parse("subscription", subscription)?.local;
    if ids.is_empty() {
        return Err(invalid("ack_ids", "at least one ack ID is required"));
    }
    check_count("ack_ids", ids.len(), ACK_IDS_MAX).map_err(failed)?;
    let errors = settle(context, &queue, ids, &vec![action; ids.len()])
        .await
        .map_err(|it| none_applied(it, ids, listed_max))?;
    let failures = ids.iter().zip(errors).filter_map(|(id, error)| match error? {
        SettleError::InvalidToken => Some((id, INVALID)),
        _ if !is_exactly_once(id) => None,
        SettleError::Waiting => Some((id, UNORDERED)),
        _ => Some((id, INVALID)),
    });
    let mut failures: Vec<_> = failures.collect();
    // If the list is cut, those that the client can retry matter most.
    failures.sort_by_key(|(_, reason)| *reason != UNORDERED);
    let Some((first, reason)) = failures.first() else {
        return Ok(());
    };
    let why = match *reason {
        UNORDERED => {
            "must wait for the earlier messages of its ordering key: acknowledge those and try again"
        }
        _ => "has expired, or was not issued by this subscription",
    };
    let message = format!("{} of {} ack IDs failed: {:?} {why}", failures.len(), ids.len(), shown(first));
    failures.truncate(listed_max);
    Err(with_failures(Code::InvalidArgument, &message, &failures))
}

pub(crate) fn is_exactly_once(id: &str) -> bool {
    AckId::parse(id).is_some_and(|id| id.exactly_once)
}

/// The error of a whole request. A client may report success for an ID that the details do not list.
fn none_applied(status: Status, ids: &[String], listed_max: usize) -> Status {
    let is_transient = matches!(status.code(), Code::Unavailable | Code::ResourceExhausted);
    let reason = if is_transient { UNAVAILABLE } else { REJECTED };
    let failures: Vec<_> =
        ids.iter().filter(|id| is_exactly_once(id)).map(|id| (id, reason)).take(listed_max).collect();
    if failures.is_empty() { status } else { with_failures(status.code(), status.message(), &failures) }
}

fn with_failures(code: Code, message: &str, failures: &[(&String, &str)]) -> Status {
    let listed = failures.iter().filter(|(id, _)| id.len() <= ACK_ID_BYTES_SHOWN);
    let reasons: HashMap<_, _> = listed.map(|&(id, reason)| (id.clone(), reason.to_owned())).collect();
    let details =
        ErrorDetails::with_error_info("EXACTLY_ONCE_ACKID_FAILURE", "pubsub.googleapis.com", reasons);
    Status::with_error_details(code, message, details)
}

/// Applies each action to the ID at its position. Returns the error of each ID; a malformed one has an invalid token.
pub(crate) async fn settle(
    context: &RequestContext,
    queue: &str,
    ids: &[String],
    actions: &[Action],
) -> Result<Vec<Option<SettleError>>, Status> {
    let mut sorted: Vec<(AckId, usize)> =
        ids.iter().zip(0..).filter_map(|(id, position)| Some((AckId::parse(id)?, position))).collect();
    sorted.sort_unstable();
    let (settlements, ranges) = merge(&sorted, actions);
    let request = v1::SettleRequest { queue: queue.to_owned(), settlements, ..Default::default() };
    let failures = QueueContext::new(context).settle(request).await.map_err(failed)?.failures;
    let mut errors = vec![Some(SettleError::InvalidToken); ids.len()];
    sorted.iter().for_each(|(_, position)| errors[*position] = None);
    for failure in failures {
        let merged = &sorted[ranges.get(failure.settlement as usize).cloned().unwrap_or_default()];
        let from = merged.partition_point(|(id, _)| id.offset < failure.first_offset);
        for (_, position) in merged[from..].iter().take_while(|(id, _)| id.offset <= failure.last_offset) {
            errors[*position] = Some(failure.error());
        }
    }
    Ok(errors)
}

/// One settlement for each run of consecutive offsets, and the range of `sorted` that it covers.
fn merge(sorted: &[(AckId, usize)], actions: &[Action]) -> (Vec<v1::Settlement>, Vec<Range<usize>>) {
    let continues = |(a, at): &(AckId, usize), (b, next): &(AckId, usize)| {
        a.token == b.token && b.offset - a.offset <= 1 && actions[*at] == actions[*next]
    };
    let mut end = 0;
    let settlement = |run: &[(AckId, usize)]| {
        let ((first, position), (last, _)) = (run[0], run[run.len() - 1]);
        let (outcome, duration_ms) = actions[position];
        end += run.len();
        let settlement = v1::Settlement {
            token: Bytes::copy_from_slice(&first.token),
            first_offset: first.offset,
            last_offset: last.offset,
            outcome: outcome.into(),
            duration_ms,
            reason: String::new(),
        };
        (settlement, end - run.len()..end)
    };
    sorted.chunk_by(continues).map(settlement).unzip()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(token: u8, offset: i64) -> AckId {
        AckId { token: [token; 32], offset, exactly_once: true }
    }

    #[test]
    fn a_run_ends_at_a_gap_another_lease_or_another_action() {
        let sorted: Vec<_> =
            [id(1, 0), id(1, 1), id(1, 1), id(1, 3), id(2, 4), id(2, 5)].into_iter().zip(0..).collect();
        let mut actions = [ACCEPT; 6];
        actions[5] = (Outcome::Release, None);
        let (settlements, ranges) = merge(&sorted, &actions);
        let offsets: Vec<_> = settlements.iter().map(|it| (it.first_offset, it.last_offset)).collect();
        assert_eq!(offsets, [(0, 1), (3, 3), (4, 4), (5, 5)]);
        assert_eq!(ranges, [0..3, 3..4, 4..5, 5..6]);
    }

    #[test]
    fn an_outage_lists_every_exactly_once_id_as_transient() {
        let ids = [id(1, 0).encode(), id(1, 1).encode()];
        let status = none_applied(Status::unavailable("election"), &ids, ACK_IDS_MAX);
        assert_eq!(status.code(), Code::Unavailable);
        let reasons = status.get_details_error_info().unwrap().metadata;
        assert!(ids.iter().all(|id| reasons[id].starts_with("TRANSIENT_")));
    }
}
