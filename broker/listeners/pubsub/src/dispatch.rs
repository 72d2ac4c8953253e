//! Routes a request to its handler. All unary methods share one instance of tonic's generic code, which a generated server would
//! compile once for each of them.

use std::time::Duration;

use bytes::Bytes;
use caudal_broker_api::RequestContext;
use caudal_broker_api::access::{Needs, Operation};
use caudal_broker_api::errors::shown;
use caudal_broker_api::listener::{GrpcMethod, Task};
use caudal_proto::rpc::{AnyCodec, Payload};
use prost::Message;
use tonic::body::Body;
use tonic::codegen::http;
use tonic::server::Grpc;
use tonic::{Request, Response, Status, Streaming};
use tower::service_fn;

use crate::limits::{
    ACK_IDS_MAX, DEADLINE_MARGIN_MS, PUBLISH_BYTES_MAX, PYTHON_ACK_IDS_LISTED, REQUEST_BYTES_MAX,
};
use crate::push::Push;
use crate::status::invalid;
use crate::streaming_pull::{self, Responses};
use crate::{acknowledge, lists, publish, pull, snapshots, subscriptions, topics};

pub(crate) const PACKAGE: &str = "/google.pubsub.v1.";

/// Pub/Sub's clients call this service at the same endpoint.
pub(crate) const IAM: &str = "/google.iam.v1.IAMPolicy/";

pub(crate) fn method(path: &str) -> Option<GrpcMethod> {
    let name = path.strip_prefix(PACKAGE).or_else(|| path.strip_prefix(IAM))?;
    let operation = match name {
        "Publisher/Publish" => Operation::Write,
        "Publisher/CreateTopic" => Operation::Create,
        "Publisher/UpdateTopic" => Operation::AlterConfigs,
        "Publisher/DeleteTopic" => Operation::Delete,
        // This only lets a handler look up topics. Calls on queues check their own permissions.
        _ => Operation::Describe,
    };
    Some(GrpcMethod {
        needs: Needs::Topic(operation),
        request_bytes_max: if name == "Publisher/Publish" { PUBLISH_BYTES_MAX } else { REQUEST_BYTES_MAX },
        returns_records: matches!(name, "Subscriber/Pull" | "Subscriber/StreamingPull"),
    })
}

pub(crate) fn serve(
    context: RequestContext,
    push: Push,
    request: http::Request<Body>,
) -> Task<http::Response<Body>> {
    let mut grpc = Grpc::new(AnyCodec(Ok)).max_decoding_message_size(PUBLISH_BYTES_MAX);
    let (uri, listed_max) = (request.uri().clone(), listed_ack_ids_max(&request));
    if uri.path().strip_prefix(PACKAGE) == Some("Subscriber/StreamingPull") {
        let handler = move |request: Request<Streaming<Bytes>>| -> Task<Result<Response<Responses>, Status>> {
            let opening = streaming_pull::open(context.clone(), request.into_inner(), listed_max);
            Box::pin(async move { opening.await.map(Response::new) })
        };
        return Box::pin(async move { grpc.streaming(service_fn(handler), request).await });
    }
    let timeout = request.headers().get("grpc-timeout").and_then(|value| value.to_str().ok());
    let patience = timeout.and_then(patience).unwrap_or(Duration::MAX);
    let handler = move |request: Request<Bytes>| -> Task<Result<Response<Payload>, Status>> {
        let (context, push, uri, message) =
            (context.clone(), push.clone(), uri.clone(), request.into_inner());
        Box::pin(async move {
            let reply = unary(&context, &push, uri.path(), patience, listed_max, message).await?;
            Ok(Response::new(reply.into_payload()))
        })
    };
    Box::pin(async move { grpc.unary(service_fn(handler), request).await })
}

/// The response of any method.
pub(crate) trait Reply: Send {
    fn into_payload(self: Box<Self>) -> Payload;

    fn into_bytes(self: Box<Self>) -> Vec<u8>;
}

impl<M: Message + 'static> Reply for M {
    fn into_payload(self: Box<Self>) -> Payload {
        Payload::new(*self)
    }

    fn into_bytes(self: Box<Self>) -> Vec<u8> {
        M::encode_to_vec(&self)
    }
}

pub(crate) async fn unary(
    context: &RequestContext,
    push: &Push,
    path: &str,
    patience: Duration,
    listed_max: usize,
    message: Bytes,
) -> Result<Box<dyn Reply>, Status> {
    // A request counts against its client's memory until it is served: it may have arrived in far fewer bytes.
    if let Some(slot) = context.slot() {
        slot.serves(0).and_then(|()| slot.holds(message.len())).map_err(crate::status::failed)?;
    }
    macro_rules! call {
        ($handler:path $(, $argument:expr)?) => {
            Box::new(Box::pin($handler(context, decode(message)? $(, $argument)?)).await?) as Box<dyn Reply>
        };
    }
    Ok(match path.strip_prefix(PACKAGE).unwrap_or_default() {
        "Publisher/Publish" => call!(publish::publish, patience),
        "Publisher/CreateTopic" => call!(topics::create),
        "Publisher/UpdateTopic" => call!(topics::update),
        "Publisher/GetTopic" => call!(topics::get),
        "Publisher/DeleteTopic" => call!(topics::delete),
        "Publisher/ListTopics" => call!(lists::topics),
        "Publisher/ListTopicSubscriptions" => call!(lists::topic_subscriptions),
        "Publisher/ListTopicSnapshots" => call!(lists::topic_snapshots),
        "Subscriber/Pull" => call!(pull::pull, patience),
        "Subscriber/Acknowledge" => call!(acknowledge::acknowledge, listed_max),
        "Subscriber/ModifyAckDeadline" => call!(acknowledge::modify_deadline, listed_max),
        "Subscriber/CreateSubscription" => call!(subscriptions::create, push),
        "Subscriber/UpdateSubscription" => call!(subscriptions::update, push),
        "Subscriber/ModifyPushConfig" => call!(subscriptions::modify_push_config, push),
        "Subscriber/GetSubscription" => call!(subscriptions::get),
        "Subscriber/DeleteSubscription" => call!(subscriptions::delete),
        "Subscriber/ListSubscriptions" => call!(lists::subscriptions),
        "Subscriber/CreateSnapshot" => call!(snapshots::create),
        "Subscriber/UpdateSnapshot" => call!(snapshots::update),
        "Subscriber/GetSnapshot" => call!(snapshots::get),
        "Subscriber/DeleteSnapshot" => call!(snapshots::delete),
        "Subscriber/ListSnapshots" => call!(lists::snapshots),
        "Subscriber/Seek" => call!(snapshots::seek),
        _ => return Err(unsupported(path)),
    })
}

pub(crate) fn unsupported(path: &str) -> Status {
    let advice = if path.starts_with(IAM) { ": use ACLs instead" } else { "" };
    Status::unimplemented(format!("Caudal does not support {}{advice}", shown(path)))
}

pub(crate) fn decode<T: Message + Default>(message: Bytes) -> Result<T, Status> {
    T::decode(message).map_err(|error| invalid("request", error.to_string()))
}

/// How many failed ack IDs an error may list. With the emulator setting, Python's client discards a large error and reports
/// success. It never reports success for an unlisted ID, as other clients may.
fn listed_ack_ids_max(request: &http::Request<Body>) -> usize {
    let agent = request.headers().get(http::header::USER_AGENT).and_then(|value| value.to_str().ok());
    let is_python = agent.is_some_and(|agent| agent.contains("grpc-python"));
    if is_python && request.uri().scheme_str() == Some("http") { PYTHON_ACK_IDS_LISTED } else { ACK_IDS_MAX }
}

/// How long a call with this `grpc-timeout` may wait, so that its response still arrives in time.
fn patience(timeout: &str) -> Option<Duration> {
    let timeout = caudal_broker_api::listener::parse_grpc_timeout(timeout)?;
    Some(timeout - (timeout / 4).min(Duration::from_millis(DEADLINE_MARGIN_MS)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_stops_waiting_before_its_deadline() {
        for (timeout, ms) in [("1M", 59_000), ("2S", 1_500), ("400m", 300), ("8000u", 6), ("0n", 0)] {
            assert_eq!(patience(timeout), Some(Duration::from_millis(ms)), "{timeout}");
        }
        assert_eq!(patience("99999999H"), Some(Duration::from_secs(99_999_999 * 3600 - 1)));
        assert_eq!(["", "S", "1", "-1S", "1é"].map(patience), [None; 5]);
    }
}
