//! Leases records and turns them into the messages of one response, for Pull and StreamingPull.

use std::hash::{DefaultHasher, Hasher};
use std::time::Duration;

use caudal_broker_api::RequestContext;
use caudal_broker_api_queues::QueueContext;
use caudal_proto::v1;
use prost::Message;
use tonic::Status;

use crate::ack_id::AckId;
use crate::limits::{LEASE_BYTES, PULL_WAIT_MS, RESPONSE_BYTES_MAX};
use crate::names::Kind;
use crate::status::{failed, invalid};
use crate::{acknowledge, message, subscription, wire};

pub(crate) struct Delivery {
    pub(crate) messages: Vec<wire::ReceivedMessage>,
    pub(crate) properties: wire::SubscriptionProperties,
}

pub(crate) async fn pull(
    context: &RequestContext,
    pull: wire::PullRequest,
    patience: Duration,
) -> Result<wire::PullResponse, Status> {
    let mut request = new_receiver(context, &pull.subscription, "")?;
    request.max_records = match u32::try_from(pull.max_messages) {
        Ok(count @ 1..) => count,
        _ => return Err(invalid("max_messages", "it must be at least 1")),
    };
    let wait = patience.min(Duration::from_millis(if pull.return_immediately { 0 } else { PULL_WAIT_MS }));
    let since = context.clock().micros();
    let left_ms =
        || wait.saturating_sub(Duration::from_micros(context.clock().micros() - since)).as_millis() as u32;
    let polling = async {
        loop {
            request.max_wait_ms = left_ms();
            let messages = receive(context, request.clone()).await?.messages;
            if !messages.is_empty() || left_ms() == 0 {
                return Ok::<_, Status>(messages);
            }
        }
    };
    // A receive that is cancelled returns its records to the queue.
    let received_messages = tokio::select! {
        biased;
        messages = polling => messages?,
        () = tokio::time::sleep(patience) => Vec::new(),
        () = context.stopping() => Vec::new(),
    };
    Ok(wire::PullResponse { received_messages })
}

/// A request with a receiver name of its own, so that flow control applies to each stream separately.
///
/// Up to its last hyphen, the name identifies the client, at which the coordinator isolates last attempts. Node's library sends
/// no `client_id`, so all its streams from one address count as one client.
pub(crate) fn new_receiver(
    context: &RequestContext,
    subscription: &str,
    client_id: &str,
) -> Result<v1::ReceiveRequest, Status> {
    let mut client = context.address().to_string();
    if !client_id.is_empty() {
        let mut hasher = DefaultHasher::new();
        hasher.write(client_id.as_bytes());
        client += &format!("-{:08x}", hasher.finish() >> 32);
    }
    Ok(v1::ReceiveRequest {
        queue: Kind::Subscription.parse("subscription", subscription)?.local,
        receiver: format!("pubsub-{client}-{:016x}", uuid::Uuid::new_v4().as_u64_pair().1),
        max_bytes: LEASE_BYTES,
        format: v1::FetchFormat::Records.into(),
        ..Default::default()
    })
}

/// One long poll.
pub(crate) async fn receive(
    context: &RequestContext,
    request: v1::ReceiveRequest,
) -> Result<Delivery, Status> {
    let received = QueueContext::new(context).receive(request).await.map_err(failed)?;
    let mut messages = to_messages(&received.queue, received.response.leased)?;
    let mut bytes = 0;
    let surplus = messages.iter().position(|message| {
        let size = message.encoded_len();
        let is_full = bytes > 0 && bytes + size > RESPONSE_BYTES_MAX;
        bytes += if is_full { 0 } else { size };
        is_full
    });
    context.slot().inspect(|slot| slot.built(bytes));
    if let Some(first) = surplus {
        // The queue only estimates sizes. If this fails, the records are delivered again when their lease expires.
        let ids: Vec<String> = messages.drain(first..).map(|message| message.ack_id).collect();
        let actions = vec![(v1::Outcome::Return, None); ids.len()];
        drop(acknowledge::settle(context, &received.queue.name, &ids, &actions).await);
    }
    Ok(Delivery { messages, properties: subscription::properties(&received.queue) })
}

fn to_messages(
    queue: &v1::Queue,
    leased: Vec<v1::LeasedRecords>,
) -> Result<Vec<wire::ReceivedMessage>, Status> {
    let exactly_once = subscription::properties(queue).exactly_once_delivery_enabled;
    let counts_attempts = subscription::has_dead_letter_topic(queue);
    let mut messages = Vec::with_capacity(leased.iter().map(|leased| leased.records.len()).sum());
    for v1::LeasedRecords { topic, partition, token, spans, records, .. } in leased {
        let is_copy = message::has_copies(queue, &topic);
        let token = token[..].try_into().map_err(|_| Status::internal("a lease has an invalid token"))?;
        for record in records {
            let span = spans.get(spans.partition_point(|span| span.last_offset < record.offset));
            let attempt = span.filter(|_| counts_attempts).map_or(0, |span| span.delivery_count);
            let ack_id = AckId { token, offset: record.offset, exactly_once }.encode();
            let message = message::from_record(partition, record, is_copy);
            messages.push(wire::ReceivedMessage {
                ack_id,
                delivery_attempt: i32::try_from(attempt).unwrap_or(i32::MAX),
                message: Some(message),
            });
        }
    }
    Ok(messages)
}
