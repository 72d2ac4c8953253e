//! `POST /v1/webhooks/NAME`: stores the body of a signed webhook as one record.
//!
//! The checks against browsers do not apply: a web page cannot sign, and no other credential counts here.

use std::sync::Arc;

use caudal_broker_api::RequestContext;
use caudal_broker_api::access::ClientConnection;
use caudal_broker_api::errors::{Refusal, check_count, invalid, partition_error, shown};
use caudal_broker_api::webhooks::{Endpoint, Sender, SignedDelivery};
use caudal_proto::methods;
use http_body::Body as _;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::request::Parts;
use tonic::codegen::http::{Method, Request, Response, Version};

use super::records::write_response;
use super::{body, failure, header, response};
use crate::counted;
use crate::limits::HTTP2_HEADERS_BYTES_MAX;
use crate::status::for_http_write;

const PREFIX: &str = "/v1/webhooks/";

pub(super) fn is_delivery(request: &Request<Body>) -> bool {
    request.method() == Method::POST && request.uri().path().starts_with(PREFIX)
}

pub(super) async fn respond(context: &RequestContext, request: Request<Body>) -> Response<Body> {
    let since = context.clock().micros();
    let (head, mut body) = request.into_parts();
    let result = serve(context, &head, &mut body).await;
    let counter = counted::method(methods::PRODUCE.info.path);
    let micros = Some(context.clock().micros() - since);
    context.meter().requests.count(counter, counted::outcome(result.as_ref().err()), micros);
    if result.is_err() && head.version != Version::HTTP_2 {
        body::discard(body).await;
    }
    result.map_or_else(|status| failure(&status), response)
}

async fn serve(context: &RequestContext, head: &Parts, body: &mut Body) -> Result<Body, Status> {
    let client = head.extensions.get::<Arc<ClientConnection>>();
    let client = client.ok_or_else(|| Status::internal("the request has no connection"))?;
    let name = &head.uri.path()[PREFIX.len()..];
    let name = name.strip_suffix('/').unwrap_or(name);
    let Some(endpoint) = context.webhooks().find(name) else {
        return Err(Status::not_found(format!("this broker has no webhook endpoint {:?}", shown(name))));
    };
    let (sender, stored) = match receive(context, client, endpoint, head, body).await {
        Ok(delivery) => (Sender::Verified, delivery.store(client).await),
        Err(refusal) => (Sender::Unverified, Err(partition_error(&refusal))),
    };
    context.report_delivery(client, endpoint, sender, stored.as_ref().err());
    let stored = stored.map_err(for_http_write)?;
    Ok(Body::new(write_response(context, &stored, None).await))
}

/// Reads the body if the headers are acceptable, and verifies the signature.
async fn receive(
    context: &RequestContext,
    client: &ClientConnection,
    endpoint: &Arc<Endpoint>,
    head: &Parts,
    body: &mut Body,
) -> Result<SignedDelivery, Refusal> {
    let header_bytes = head.headers.iter().map(|(name, value)| name.as_str().len() + value.len()).sum();
    check_count("bytes of headers", header_bytes, HTTP2_HEADERS_BYTES_MAX as usize)?;
    let length = body.size_hint().exact().map(|bytes| usize::try_from(bytes).unwrap_or(usize::MAX));
    let delivery = context.begin_delivery(client, endpoint, &head.headers, length)?;
    // The broker would have to decompress for a client that it does not know yet.
    if !matches!(header(&head.headers, "content-encoding"), "" | "identity") {
        return Err(invalid("Content-Encoding", "a signed webhook must not be compressed"));
    }
    let slot = delivery.context().slot().expect("invariant: a delivery that has begun has a slot");
    let bytes = body::read(body, delivery.bytes_max(), slot, context.watch_progress(client)).await?;
    delivery.verify(bytes).await
}
