//! Calls with the header `caudal-broker`, which name the broker that must serve them: see ADR 105.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use caudal_broker_api::access::{ClientConnection, Needs};
use caudal_broker_api::errors::{Refusal, invalid};
use caudal_broker_api::{NotPassed, RequestContext};
use caudal_proto::rpc::{BROKER_HEADER, BROKER_REACHED, BROKER_UNREACHABLE};
use http_body::{Body as HttpBody, Frame};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{HeaderMap, HeaderValue, Request, Response};

use crate::guard::Watched;
use crate::row::Row;
use crate::status::status;
use crate::table;

/// The method of a call with the header, if that names another broker. Logins and supervised streams are served here, whichever broker they name.
pub(crate) fn for_another_broker(context: &RequestContext, request: &Request<Body>) -> Option<&'static Row> {
    if named(request.headers()) == Some(context.node()) {
        return None;
    }

    table::find(request.uri().path()).filter(|row| row.needs != Needs::Nothing && !row.is_supervised)
}

/// Tells the client that the header was understood. Earlier releases ignore it, and serve the call themselves.
pub(crate) fn confirm(response: &mut Response<Body>) {
    response.headers_mut().entry(BROKER_HEADER).or_insert(HeaderValue::from_static(BROKER_REACHED));
}

/// Authenticates a call, and responds with what the broker that it names responds.
pub(crate) async fn pass(
    context: &RequestContext,
    row: &Row,
    is_stream: bool,
    request: Request<Body>,
) -> Response<Body> {
    let passed = try_pass(context, row, is_stream, request).await;
    let mut response = passed.unwrap_or_else(|refusal| status(&refusal).into_http());

    confirm(&mut response);
    response
}

async fn try_pass(
    context: &RequestContext,
    row: &Row,
    is_stream: bool,
    request: Request<Body>,
) -> Result<Response<Body>, Refusal> {
    let (mut head, body) = request.into_parts();
    let unknown = || Refusal::Internal { why: "the request has no connection".to_owned() };
    let client = head.extensions.remove::<Arc<ClientConnection>>().ok_or_else(unknown)?;
    let context = context.begin_request(&client, row.needs, &head.headers).await?;
    let node = named(&head.headers).ok_or_else(|| invalid(BROKER_HEADER, "expected the id of a broker"))?;

    // The other broker measures the messages, and ends a call that sends none.
    let slot = Arc::clone(context.slot().expect("invariant: a request that has begun has a slot"));
    slot.used();
    context.close_when_redirecting(&client);

    // A shutdown waits for running calls, but streams and long polls would not end by themselves.
    let outcome = tokio::select! {
        outcome = context.pass_call(&client, node, Request::from_parts(head, body)) => outcome,
        () = context.stopping(), if is_stream || row.returns_records => Err(NotPassed::Lost),
    };
    let (head, body) = match outcome {
        Ok(response) => response.into_parts(),
        Err(NotPassed::Lost) => return Ok(lost(node).into_http()),
        Err(NotPassed::Unreachable) => return Ok(unreachable(context.node(), node)),
    };

    let stopping = is_stream.then(|| Box::pin(context.stopping()) as Stopping);
    let body = Body::new(Passed { body, node, stopping });
    let login = is_stream.then(|| context.stream_login()).flatten();
    let body = Watched::passed(body, context.watch_progress(&client), slot, login, row.returns_records);
    Ok(Response::from_parts(head, Body::new(body)))
}

fn named(headers: &HeaderMap) -> Option<i32> {
    headers.get(BROKER_HEADER)?.to_str().ok()?.parse().ok()
}

/// It has no reason, like the status that a client's own library makes of a broken connection.
fn lost(node: i32) -> Status {
    Status::unavailable(format!("the connection to node {node} was lost"))
}

fn unreachable(here: i32, node: i32) -> Response<Body> {
    let mut response = Status::unavailable(format!("node {here} cannot reach node {node}")).into_http();

    response.headers_mut().insert(BROKER_HEADER, HeaderValue::from_static(BROKER_UNREACHABLE));
    response
}

type Stopping = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The response of another broker, which ends with a status even if the connection to it breaks.
struct Passed {
    body: Body,
    node: i32,
    /// Ends a stream when this broker stops.
    stopping: Option<Stopping>,
}

impl HttpBody for Passed {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        let is_stopping = this.stopping.as_mut().is_some_and(|it| it.as_mut().poll(cx).is_ready());
        if !is_stopping {
            let frame = ready!(Pin::new(&mut this.body).poll_frame(cx));
            if !matches!(frame, Some(Err(_))) {
                return Poll::Ready(frame);
            }
        }

        this.body = Body::empty();
        this.stopping = None;
        let mut trailers = HeaderMap::new();
        Poll::Ready(Some(lost(this.node).add_header(&mut trailers).map(|()| Frame::trailers(trailers))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
}
