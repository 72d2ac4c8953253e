//! Serves the records of topics over plain HTTP, and the REST APIs of extensions, with the logins, limits and counters of their gRPC methods.
//!
//! # Invariants
//! * No request that a web page can send reaches a gRPC method: tonic checks neither the HTTP version nor the content type.
//! * A web page can change nothing, and can read no response.

mod body;
mod browsers;
mod records;
mod webhooks;

use std::sync::Arc;

use caudal_broker_api::RequestContext;
use caudal_broker_api::access::{ClientConnection, Needs, Operation};
use caudal_broker_api::errors::{check_count, shown};
use caudal_broker_api::listener::{GrpcMethod, Task};
use caudal_proto::v1::Reason;
use serde_json::{Value, json};
use tonic::body::Body;
use tonic::codegen::http::header::{CONNECTION, ETAG, RETRY_AFTER, WWW_AUTHENTICATE};
use tonic::codegen::http::request::Parts;
use tonic::codegen::http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, Version};
use tonic::{Code, Status};
use tonic_types::StatusExt;

use self::records::KeyRead;
use crate::extensions::Extensions;
use crate::limits::{HTTP2_HEADERS_BYTES_MAX, JSON_GROWTH};
use crate::status::status;
use crate::{METHODS, counted};

const BEARER_CHALLENGE: &str = "Bearer realm=\"caudal\"";

/// A request whose response is one JSON document.
struct Call {
    /// The counter, permissions and limits are those of a gRPC method.
    counter: usize,
    method: GrpcMethod,
    serve: Handler,
}

/// Takes the caller's handle and the request's body.
type Handler = Box<dyn FnOnce(RequestContext, Vec<u8>) -> Task<Result<Reply, Status>> + Send>;

struct Reply {
    json: Vec<u8>,
    /// The version of the key after a conditional write.
    version: Option<String>,
}

impl Reply {
    fn plain(json: Vec<u8>) -> Reply {
        Reply { json, version: None }
    }
}

/// A web page can set gRPC's content type only after a preflight request, and none succeeds.
pub(crate) fn is_not_grpc(request: &Request<Body>) -> bool {
    let headers = request.headers();
    request.version() != Version::HTTP_2
        || request.uri().path().starts_with("/v1/")
        || (!header(headers, "content-type").starts_with("application/grpc") && browsers::is_browser(headers))
}

/// Also ends the connection if its client should use another broker.
pub(crate) async fn respond(
    context: &RequestContext,
    extensions: &Extensions,
    hosts: &[String],
    request: Request<Body>,
) -> Response<Body> {
    let client = request.extensions().get::<Arc<ClientConnection>>().cloned();
    let is_http2 = request.version() == Version::HTTP_2;
    if is_http2 && let Some(client) = &client {
        // tonic cannot shut down one HTTP/2 connection gracefully.
        context.close_when_redirecting(client);
    }
    let mut response = route(context, extensions, hosts, request).await;
    if !is_http2 && client.is_some_and(|client| context.should_reconnect(&client)) {
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    response
}

async fn route(
    context: &RequestContext,
    extensions: &Extensions,
    hosts: &[String],
    request: Request<Body>,
) -> Response<Body> {
    if webhooks::is_delivery(&request) {
        return Box::pin(webhooks::respond(context, request)).await;
    }
    let ((head, mut body), since) = (request.into_parts(), context.clock().micros());
    let of_extension = || {
        let call = extensions.iter().find_map(|extension| extension.rest_call(&head))?;
        let route = extensions.route(&call.path)?;
        let serve: Handler =
            Box::new(|context, json| Box::pin(async { (call.serve)(context, json).await.map(Reply::plain) }));
        Some(Call { counter: route.counter, method: route.method, serve })
    };
    let (counter, result) = match (KeyRead::of(&head), records::call(&head).or_else(of_extension)) {
        (Some(read), _) => {
            (counted::method(read.method().path), Box::pin(serve_key_read(context, hosts, read, &head)).await)
        }
        (None, Some(call)) => (call.counter, serve(context, hosts, call, &head, &mut body).await),
        (None, None) => {
            let request = shown(&format!("{} {}", head.method, head.uri.path()));
            let advice = "this port serves gRPC, GET and POST /v1/topics/TOPIC/records, GET /v1/topics/TOPIC/keys/KEY, \
                          and Pub/Sub's REST API; the console and the metrics are at http.listen";
            (METHODS.len() - 1, Err(Status::not_found(format!("{request} is not a method: {advice}"))))
        }
    };
    let micros = Some(context.clock().micros() - since);
    context.meter().requests.count(counter, counted::outcome(result.as_ref().err()), micros);
    if result.is_err() && head.version != Version::HTTP_2 {
        body::discard(body).await;
    }
    result.unwrap_or_else(|status| reject(context, &head, &status))
}

/// The response to a failed request. A request to write records is also logged, and may be asked for a password.
fn reject(context: &RequestContext, head: &Parts, status: &Status) -> Response<Body> {
    let mut response = failure(status);
    let client = head.extensions.get::<Arc<ClientConnection>>();
    let Some((topic, client)) = records::posted_topic(head).zip(client) else { return response };
    if response.status() == StatusCode::PRECONDITION_FAILED {
        // A conflict is a normal result, so it is not logged.
        let version = status.get_details_error_info().and_then(|mut info| info.metadata.remove("version"));
        set_etag(&mut response, version.as_deref().filter(|version| !version.is_empty()));
        return response;
    }

    context.log_rejected_write(client, topic, response.status().as_u16(), status.message());
    // Without TLS, the client would reveal its password. A browser would remember it, and send it for any website.
    let may_offer_basic = client.is_encrypted() && browsers::sign_of_browser(&head.headers).is_none();
    if may_offer_basic && response.status() == StatusCode::UNAUTHORIZED {
        // Basic comes first, because some clients read only one challenge.
        let basic = HeaderValue::from_static("Basic realm=\"caudal\", charset=\"UTF-8\"");
        response.headers_mut().insert(WWW_AUTHENTICATE, basic);
        response.headers_mut().append(WWW_AUTHENTICATE, HeaderValue::from_static(BEARER_CHALLENGE));
    }
    response
}

/// Checks a request's headers and its caller's login. Returns the caller's handle and connection.
async fn begin<'a>(
    context: &RequestContext,
    hosts: &[String],
    needs: Needs,
    head: &'a Parts,
) -> Result<(RequestContext, &'a Arc<ClientConnection>), Status> {
    let rejected = |refusal| status(&refusal);
    let client = head.extensions.get::<Arc<ClientConnection>>();
    let client = client.ok_or_else(|| Status::internal("the request has no connection"))?;
    let header_bytes = head.headers.iter().map(|(name, value)| name.as_str().len() + value.len()).sum();
    check_count("bytes of headers", header_bytes, HTTP2_HEADERS_BYTES_MAX as usize).map_err(rejected)?;
    browsers::reject(head, client.is_encrypted(), hosts)?;
    Ok((context.begin_request(client, needs, &head.headers).await.map_err(rejected)?, client))
}

async fn serve_key_read(
    context: &RequestContext,
    hosts: &[String],
    read: KeyRead<'_>,
    head: &Parts,
) -> Result<Response<Body>, Status> {
    let (context, client) = begin(context, hosts, Needs::Topic(Operation::Read), head).await?;
    context.slot().inspect(|slot| slot.used());
    read.serve(&context, client, head).await
}

async fn serve(
    context: &RequestContext,
    hosts: &[String],
    Call { method, serve, .. }: Call,
    head: &Parts,
    body: &mut Body,
) -> Result<Response<Body>, Status> {
    let rejected = |refusal| status(&refusal);
    let (context, client) = begin(context, hosts, method.needs, head).await?;
    let slot = Arc::clone(context.slot().expect("invariant: a request that has begun has a slot"));
    let (sending, bytes_max) = (context.watch_progress(client), JSON_GROWTH * method.request_bytes_max);
    let encoding = header(&head.headers, "content-encoding");
    let json = body::read(body, bytes_max, &slot, sending).await.map_err(rejected)?;
    let json = body::decompress(&context, encoding, json, bytes_max).await.map_err(rejected)?;
    slot.holds(json.len()).map_err(rejected)?;
    if head.method == Method::GET || method.returns_records {
        slot.builds(0).await;
    }
    let Reply { json, version } = serve(context.clone(), json).await?;
    slot.holds(0).map_err(rejected)?;

    let mut response = response(json_body(&context, client, json));
    set_etag(&mut response, version.as_deref());
    Ok(response)
}

fn set_etag(response: &mut Response<Body>, version: Option<&str>) {
    let Some(version) = version else { return };
    let etag = HeaderValue::try_from(format!("\"{version}\"")).expect("invariant: a version is ASCII");
    response.headers_mut().insert(ETAG, etag);
}

/// A body that counts against its client until it is sent.
fn json_body(context: &RequestContext, client: &Arc<ClientConnection>, json: Vec<u8>) -> Body {
    let slot = Arc::clone(context.slot().expect("invariant: a request that has begun has a slot"));
    // The response to a write has not waited for memory, and can be far larger than its request.
    slot.shrinks_to(json.len());
    Body::new(body::Pieces::new(json.into(), slot, context.watch_progress(client)))
}

/// Empty if it is missing or not ASCII.
fn header<'a>(headers: &'a HeaderMap, name: &str) -> &'a str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

fn response(json: Body) -> Response<Body> {
    let mut response = Response::new(json);
    for (name, value) in [
        ("content-type", "application/json; charset=UTF-8"),
        ("cache-control", "no-store"),
        ("x-content-type-options", "nosniff"),
        ("cross-origin-resource-policy", "same-origin"),
    ] {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

/// An error in the format of Google's APIs, with its HTTP status.
fn error_document(status: &Status) -> (StatusCode, Value) {
    let info = status.get_details_error_info();
    let is = |reason: Reason| info.as_ref().is_some_and(|info| info.reason == reason.as_str_name());
    let (code, name) = match status.code() {
        _ if is(Reason::VersionConflict) => (StatusCode::PRECONDITION_FAILED, "ABORTED"),
        _ if is(Reason::IdReused) => (StatusCode::UNPROCESSABLE_ENTITY, "ALREADY_EXISTS"),
        Code::InvalidArgument | Code::OutOfRange => (StatusCode::BAD_REQUEST, "INVALID_ARGUMENT"),
        Code::FailedPrecondition => (StatusCode::BAD_REQUEST, "FAILED_PRECONDITION"),
        Code::Unauthenticated => (StatusCode::UNAUTHORIZED, "UNAUTHENTICATED"),
        Code::PermissionDenied => (StatusCode::FORBIDDEN, "PERMISSION_DENIED"),
        Code::NotFound => (StatusCode::NOT_FOUND, "NOT_FOUND"),
        Code::AlreadyExists => (StatusCode::CONFLICT, "ALREADY_EXISTS"),
        Code::ResourceExhausted => (StatusCode::TOO_MANY_REQUESTS, "RESOURCE_EXHAUSTED"),
        Code::Unimplemented => (StatusCode::NOT_IMPLEMENTED, "UNIMPLEMENTED"),
        Code::Unavailable => (StatusCode::SERVICE_UNAVAILABLE, "UNAVAILABLE"),
        Code::DeadlineExceeded => (StatusCode::GATEWAY_TIMEOUT, "DEADLINE_EXCEEDED"),
        _ => (StatusCode::INTERNAL_SERVER_ERROR, "INTERNAL"),
    };
    let mut error = json!({"code": code.as_u16(), "message": status.message(), "status": name});
    if let Some(info) = info {
        error["details"] = json!([{
            "@type": "type.googleapis.com/google.rpc.ErrorInfo",
            "reason": info.reason,
            "domain": info.domain,
            "metadata": info.metadata,
        }]);
    }
    (code, json!({"error": error}))
}

pub(crate) fn failure(status: &Status) -> Response<Body> {
    let (code, document) = error_document(status);
    let mut response = response(Body::new(format!("{document}\n")));
    *response.status_mut() = code;
    if code == StatusCode::UNAUTHORIZED {
        response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static(BEARER_CHALLENGE));
    }
    if matches!(code, StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE) {
        response.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static("1"));
    }
    response
}
