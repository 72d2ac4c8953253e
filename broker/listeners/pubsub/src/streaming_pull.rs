//! StreamingPull: a loop of long polls by one receiver, alongside the client's acknowledgements and keepalives.
//!
//! The queue's coordinator counts what is outstanding, because clients acknowledge through any broker. For the same reason,
//! closing a stream releases nothing.

use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::{Refusal, check_count, shown};
use caudal_broker_api::listener::Task;
use caudal_broker_api_queues::QueueContext;
use caudal_proto::rpc::Payload;
use caudal_proto::v1::{self, SettleError};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_stream::Stream;
use tonic::{Status, Streaming};

use crate::ack_id::AckId;
use crate::acknowledge::{self, ACCEPT, Action};
use crate::dispatch::decode;
use crate::limits::{ACK_IDS_MAX, STREAM_POLL_MS};
use crate::status::{failed, invalid};
use crate::wire::{self, StreamingPullRequest, StreamingPullResponse};
use crate::{fields, pull, subscription};

const DEADLINE: &str = "stream_ack_deadline_seconds";

/// The responses. The stream's work runs only while they are polled, so it pauses if the client stops reading.
pub(crate) struct Responses {
    ready: mpsc::Receiver<Result<Payload, Status>>,
    work: Option<Task<()>>,
}

impl Stream for Responses {
    type Item = Result<Payload, Status>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if self.work.as_mut().is_some_and(|work| work.as_mut().poll(cx).is_ready()) {
            self.work = None;
        }
        self.ready.poll_recv(cx)
    }
}

struct Session {
    context: RequestContext,
    /// The next long poll. The client can change its lease duration.
    poll: Mutex<v1::ReceiveRequest>,
    /// As of the last long poll.
    properties: Mutex<wire::SubscriptionProperties>,
    responses: mpsc::Sender<Result<Payload, Status>>,
}

pub(crate) async fn open(
    context: RequestContext,
    mut requests: Streaming<Bytes>,
    listed_max: usize,
) -> Result<Responses, Status> {
    let first: StreamingPullRequest = decode(requests.message().await?.unwrap_or_default())?;
    let poll = v1::ReceiveRequest {
        max_wait_ms: STREAM_POLL_MS,
        lease_ms: fields::deadline_ms(DEADLINE, first.stream_ack_deadline_seconds)?,
        // Zero or less means no limit.
        max_outstanding_records: first.max_outstanding_messages.try_into().unwrap_or(0),
        max_outstanding_bytes: first.max_outstanding_bytes.try_into().unwrap_or(0),
        ..pull::new_receiver(&context, &first.subscription, &first.client_id)?
    };
    let properties =
        subscription::properties(&QueueContext::new(&context).queue(&poll.queue).await.map_err(failed)?);
    let (responses, ready) = mpsc::channel(1);
    let session = Session { context, poll: poll.into(), properties: properties.into(), responses };
    let work = async move {
        let ended = tokio::select! {
            biased;
            () = session.context.stopping() => Err(failed(Refusal::ShuttingDown)),
            ended = session.read(first, requests) => ended,
            ended = session.deliver(listed_max) => ended,
        };
        if let Err(status) = ended {
            drop(session.responses.send(Err(status)).await);
        }
    };
    Ok(Responses { ready, work: Some(Box::pin(work)) })
}

impl Session {
    /// With exactly-once delivery, a client extends the leases of each response, and drops the messages whose IDs the error lists.
    /// It would pass an expired message that is not listed to the application, so a response has at most `listed_max`.
    async fn deliver(&self, listed_max: usize) -> Result<(), Status> {
        // A long poll is a task of its own, so that it does not keep shared resources while the stream is paused.
        let mut polling = JoinSet::new();
        while self.responses.reserve().await.is_ok() {
            let (context, poll) = (self.context.clone(), self.poll.lock().clone());
            polling.spawn(async move { pull::receive(&context, poll).await });
            let finished = polling.join_next().await.and_then(Result::ok);
            let delivery = finished.ok_or_else(|| failed(Refusal::ShuttingDown))??;
            *self.properties.lock() = delivery.properties;
            let count =
                if delivery.properties.exactly_once_delivery_enabled { listed_max } else { usize::MAX };
            let mut messages = delivery.messages.into_iter();
            while messages.len() > 0 {
                let received_messages = messages.by_ref().take(count).collect();
                self.send(StreamingPullResponse { received_messages, ..Default::default() }).await;
            }
        }
        Ok(())
    }

    /// Serves requests until the client closes its side.
    async fn read(&self, first: StreamingPullRequest, mut requests: Streaming<Bytes>) -> Result<(), Status> {
        let expects_keepalives = first.protocol_version >= 1;
        self.serve(first, false).await?;
        let mut steps = self.context.steps();
        while let Some(message) = requests.message().await? {
            steps.item().await;
            let request: StreamingPullRequest = decode(message)?;
            if request.max_outstanding_messages != 0 || request.max_outstanding_bytes != 0 {
                let field = "max_outstanding_messages or max_outstanding_bytes";
                return Err(invalid(field, "only the first request of a stream can set it"));
            }
            if let ms @ 1.. = fields::deadline_ms(DEADLINE, request.stream_ack_deadline_seconds)? {
                self.poll.lock().lease_ms = ms;
            }
            self.serve(request, expects_keepalives).await?;
        }
        Ok(())
    }

    async fn serve(&self, request: StreamingPullRequest, must_respond: bool) -> Result<(), Status> {
        let field = "modify_deadline_seconds";
        if request.modify_deadline_seconds.len() != request.modify_deadline_ack_ids.len() {
            return Err(invalid(field, "it must have as many elements as modify_deadline_ack_ids"));
        }
        let deadlines =
            request.modify_deadline_seconds.iter().map(|it| acknowledge::deadline_action(field, *it));
        let deadlines: Vec<Action> = deadlines.collect::<Result<_, _>>()?;
        let accepted = self.settle(&vec![ACCEPT; request.ack_ids.len()], request.ack_ids).await?;
        let modified = self.settle(&deadlines, request.modify_deadline_ack_ids).await?;
        if must_respond || accepted.is_some() || modified.is_some() {
            let response = StreamingPullResponse {
                acknowledge_confirmation: accepted,
                modify_ack_deadline_confirmation: modified.map(|it| wire::ModifyAckDeadlineConfirmation {
                    ack_ids: it.ack_ids,
                    invalid_ack_ids: it.invalid_ack_ids,
                    temporary_failed_ack_ids: it.unordered_ack_ids,
                }),
                ..Default::default()
            };
            self.send(response).await;
        }
        Ok(())
    }

    /// Returns a confirmation only with exactly-once delivery.
    async fn settle(
        &self,
        actions: &[Action],
        ids: Vec<String>,
    ) -> Result<Option<wire::AcknowledgeConfirmation>, Status> {
        if ids.is_empty() {
            return Ok(None);
        }
        check_count("ack_ids", ids.len(), ACK_IDS_MAX).map_err(failed)?;
        if let Some(malformed) = ids.iter().find(|id| AckId::parse(id).is_none()) {
            return Err(invalid("ack_ids", format!("{:?} is not an ack ID", shown(malformed))));
        }
        let queue = self.poll.lock().queue.clone();
        let errors = acknowledge::settle(&self.context, &queue, &ids, actions).await?;
        let mut confirmation = None::<wire::AcknowledgeConfirmation>;
        for (id, error) in ids.into_iter().zip(errors).filter(|(id, _)| acknowledge::is_exactly_once(id)) {
            let confirmation = confirmation.get_or_insert_default();
            match error {
                None => confirmation.ack_ids.push(id),
                Some(SettleError::Waiting) => confirmation.unordered_ack_ids.push(id),
                Some(_) => confirmation.invalid_ack_ids.push(id),
            }
        }
        Ok(confirmation)
    }

    /// Every response has the properties: Python's client takes their absence to mean that exactly-once delivery is off.
    async fn send(&self, mut response: StreamingPullResponse) {
        if let Ok(permit) = self.responses.reserve().await {
            response.subscription_properties = Some(*self.properties.lock());
            permit.send(Ok(Payload::new(response)));
        }
    }
}
