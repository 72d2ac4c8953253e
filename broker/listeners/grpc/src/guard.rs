//! Wraps the router: admits only callers that have logged in, bounds what clients do not read or send only in part, and closes
//! their connections in the end.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use caudal_broker_api::RequestContext;
use caudal_broker_api::access::{ClientConnection, StreamLogin};
use caudal_broker_api::budget::{Next, Progress, RequestSlot};
use caudal_broker_api::errors::{Refusal, partition_error};
use caudal_proto::methods::{CONSUME, PRODUCE_STREAM};
use caudal_proto::rpc::BROKER_HEADER;
use http_body::{Body as HttpBody, Frame, SizeHint};
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::{HeaderMap, Request, Response};

use super::consume::Supervision;
use super::extensions::{Extensions, Route};
use super::gzip::{self, Inflated};
use super::in_steps::InSteps;
use super::incoming::Measured;
use super::row::Row;
use super::status::{for_consumer, status, understood};
use super::weight::Weight;
use super::windows::{LargeWindow, LargeWindows};
use super::{counted, own_body, passage, rest};
use crate::limits::LONG_FROM_BYTES;
use crate::{STANDARD_SERVICES, table};

/// The router, with limits on its requests and responses.
#[derive(Clone)]
pub(crate) struct Guarded<S> {
    pub(crate) service: S,
    /// Has no caller. Shared, because the guard is cloned for each request.
    pub(crate) context: Arc<RequestContext>,
    pub(crate) extensions: Arc<Extensions>,
    /// The names under which REST requests are served without TLS.
    pub(crate) hosts: Arc<[String]>,
    /// Set if its connections have large windows.
    pub(crate) large_windows: Option<LargeWindows>,
}

impl<S> Service<Request<Body>> for Guarded<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible> + Clone + Send + 'static,
    S::Future: Send + Unpin + 'static,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.service.poll_ready(cx)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        if rest::is_not_grpc(&request) {
            let Guarded { context, extensions, hosts, .. } = self.clone();
            return Box::pin(async move { Ok(rest::respond(&context, &extensions, &hosts, request).await) });
        }
        let row = table::find(request.uri().path());
        let route = if row.is_none() { self.extensions.route(request.uri().path()) } else { None };
        if row.is_none() && route.is_none() && !is_served(request.uri().path()) {
            // The router responds that there is no such service, and does not read the request.
            return Box::pin(self.service.call(request));
        }
        // Only the clients of extensions know a single address. Those of Caudal's own API find other brokers by themselves.
        if route.is_some()
            && let Some(client) = request.extensions().get::<Arc<ClientConnection>>()
        {
            self.context.close_when_redirecting(client);
        }
        let (mut guarded, clock) = (self.clone(), self.context.clock());
        let counter = row.map(|row| row.counter).or(route.as_ref().map(|route| route.counter));
        let method = counter.unwrap_or_else(|| counted::method(request.uri().path()));
        let (is_stream, since) = (self.extensions.methods()[method].is_stream, clock.micros());
        let names_broker = request.headers().contains_key(BROKER_HEADER);
        if names_broker && let Some(row) = passage::for_another_broker(&self.context, &request) {
            return Box::pin(
                async move { Ok(passage::pass(&guarded.context, row, is_stream, request).await) },
            );
        }
        let is_consumer = request.uri().path() == CONSUME.info.path;
        let rejection = move |refusal| {
            if is_consumer { for_consumer(partition_error(&refusal)) } else { status(&refusal) }
        };
        Box::pin(async move {
            let served = guarded.serve(request, row, route, is_stream).await;
            let micros = (served.is_ok() && !is_stream).then(|| clock.micros() - since);
            let mut response = served.unwrap_or_else(|refusal| rejection(refusal).into_http());
            if names_broker {
                passage::confirm(&mut response);
            }
            // A method that fails before its first answer leaves its status in the extensions of the response.
            guarded.context.meter().requests.count(
                method,
                counted::outcome(response.extensions().get()),
                micros,
            );
            Ok(response)
        })
    }
}

impl<S> Guarded<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
    S::Future: Send + Unpin + 'static,
{
    async fn serve(
        &mut self,
        request: Request<Body>,
        row: Option<&Row>,
        route: Option<Route>,
        is_stream: bool,
    ) -> Result<Response<Body>, Refusal> {
        let (mut head, body) = request.into_parts();
        let unknown = || Refusal::Internal { why: "the request has no connection".to_owned() };
        let client = head.extensions.remove::<Arc<ClientConnection>>().ok_or_else(unknown)?;
        let (extension, method, weight) = match route {
            Some(Route { extension, method, weight, .. }) => (Some(extension), Some(method), weight),
            None => (None, None, row.map_or_else(|| Weight::of(head.uri.path()), Row::weight)),
        };
        let (needs, is_fetch, is_supervised) = match (method, row) {
            (Some(method), _) => (method.needs, method.returns_records, false),
            (None, Some(row)) => (row.needs, row.returns_records, row.is_supervised),
            (None, None) => (table::needs_without_row(head.uri.path()), false, false),
        };
        let context = self.context.begin_request(&client, needs, &head.headers).await?;
        let slot = Arc::clone(context.slot().expect("invariant: a request that has begun has a slot"));
        // Health and reflection have streams too, and are not among the counted methods.
        let may_last = is_stream || head.uri.path().starts_with("/grpc.");
        let login = (may_last && !is_supervised).then(|| context.stream_login()).flatten();
        let is_producer = head.uri.path() == PRODUCE_STREAM.info.path;
        let _window = self.large_windows.as_ref().filter(|_| is_producer).map(LargeWindows::count);
        let sending = context.watch_progress(&client);
        let progress = context.watch_progress(&client);
        if is_supervised {
            head.extensions.insert(Supervision { progress: Arc::clone(&progress), connection: client });
        }
        let next = Arc::new(Next::default());
        // A stream stops reading when it likes, and would keep its client's turn meanwhile.
        let mut body =
            if may_last { body } else { Body::new(InSteps::new(body, context.turns(), context.address())) };
        if head.headers.get(gzip::ENCODING).is_some_and(|encoding| encoding == "gzip") {
            head.headers.remove(gzip::ENCODING);
            body = Body::new(Inflated::new(
                body,
                context.clone(),
                Arc::clone(&sending),
                weight.inflated_bytes_max(),
            ));
        }
        let body = Measured::new(body, weight, Arc::clone(&slot), sending, Arc::clone(&next));
        let mut request = Request::from_parts(head, Body::new(body));
        let Ok(mut response) = match extension {
            Some(extension) => {
                Ok(context.run_in_steps(extension.call(context.clone(), request), &next).await?)
            }
            None => {
                request.extensions_mut().insert(context.clone());
                context.run_in_steps(self.service.call(request), &next).await?
            }
        };
        slot.serves(0)?;
        slot.shrinks_to(0);
        if let Some(status) = response.extensions().get::<tonic::Status>().and_then(understood) {
            response = status.into_http();
        }
        own_body::replace(&mut response);
        let (head, mut body) = response.into_parts();
        let mut first = None;
        if slot.answer_bytes() >= LONG_FROM_BYTES {
            (first, body) = Box::pin(context.offload(move || encode(body))).await?;
        }
        let is_extension = method.is_some();
        let body =
            Watched { first, body, progress, slot, _window, login, is_fetch, is_extension, is_supervised };
        Ok(Response::from_parts(head, Body::new(body)))
    }
}

/// Whether a path is that of a service which the router has.
fn is_served(path: &str) -> bool {
    let service = path.split('/').nth(1).unwrap_or_default();
    table::SERVICES.contains(service) || STANDARD_SERVICES.contains(&service)
}

/// Takes the first frame of a body with one message, which encodes all of it.
fn encode(mut body: Body) -> (Option<Result<Frame<Bytes>, tonic::Status>>, Body) {
    match Pin::new(&mut body).poll_frame(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(first) => (first, body),
        Poll::Pending => (None, body),
    }
}

/// A response's body that reports its progress.
pub(crate) struct Watched {
    /// What was taken from `body` beside the shard's thread.
    first: Option<Result<Frame<Bytes>, tonic::Status>>,
    body: Body,
    progress: Arc<Progress>,
    /// Held until the response is complete.
    slot: Arc<RequestSlot>,
    _window: Option<LargeWindow>,
    login: Option<StreamLogin>,
    /// Responses with records also wait for the client's other connections.
    is_fetch: bool,
    /// Clients of other protocols do not reconnect after `UNAUTHENTICATED`.
    is_extension: bool,
    /// Its responses do not count against their client's address.
    is_supervised: bool,
}

impl Watched {
    /// For the response of another broker.
    pub(crate) fn passed(
        body: Body,
        progress: Arc<Progress>,
        slot: Arc<RequestSlot>,
        login: Option<StreamLogin>,
        is_fetch: bool,
    ) -> Watched {
        Watched {
            first: None,
            body,
            progress,
            slot,
            _window: None,
            login,
            is_fetch,
            is_extension: false,
            is_supervised: false,
        }
    }
}

impl HttpBody for Watched {
    type Data = Bytes;
    type Error = tonic::Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, tonic::Status>>> {
        let this = self.get_mut();
        // A message that leaves in pieces counts as a whole, and so needs no more room once it has begun.
        let is_between_messages = this.body.size_hint().lower() == 0;
        let has_room = this.progress.asked(cx.waker());
        if is_between_messages {
            this.slot.sent();
            // A response that is counted already must not wait: such responses alone can use up the client's budget.
            let is_admitted =
                this.slot.answer_bytes() > 0 || (has_room && (!this.is_fetch || this.slot.admit(cx.waker())));
            if !is_admitted {
                return Poll::Pending;
            }
        }
        let frame = match this.first.take() {
            Some(first) => Poll::Ready(Some(first)),
            None => Pin::new(&mut this.body).poll_frame(cx),
        };
        // After the body: a refusal in it for this reason must not reach the client, which only has to log in again.
        let login = this.login.as_mut().filter(|_| is_between_messages);
        if let Some(refusal) = login.and_then(|login| login.ended(cx)) {
            (this.body, this.login) = (Body::empty(), None);
            let status = match this.is_extension {
                true => tonic::Status::unavailable(refusal.to_string()),
                false => status(&refusal),
            };
            let mut trailers = HeaderMap::new();
            return Poll::Ready(Some(status.add_header(&mut trailers).map(|()| Frame::trailers(trailers))));
        }
        if let Poll::Ready(Some(Ok(frame))) = &frame
            && let Some(data) = frame.data_ref()
        {
            let unsent = data.len() + this.body.size_hint().lower() as usize;
            this.progress.handed_out(unsent);
            if !this.is_supervised {
                this.slot.handed_out(unsent);
            }
        }
        frame
    }

    fn is_end_stream(&self) -> bool {
        self.first.is_none() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use std::thread::{self, ThreadId};

    use tonic::codegen::http::Version;

    use super::*;
    use crate::limits::LONG_FROM_FIELDS;

    /// A message that arrives in one piece.
    struct Whole(Option<Bytes>);

    impl HttpBody for Whole {
        type Data = Bytes;
        type Error = tonic::Status;

        fn poll_frame(
            mut self: Pin<&mut Self>,
            _: &mut Context<'_>,
        ) -> Poll<Option<Result<Frame<Bytes>, tonic::Status>>> {
            Poll::Ready(self.0.take().map(|bytes| Ok(Frame::data(bytes))))
        }
    }

    /// A service that reports on which thread it gets the end of its message, which is where it would decode it.
    #[derive(Clone)]
    struct Told(tokio::sync::watch::Sender<Option<ThreadId>>);

    impl Service<Request<Body>> for Told {
        type Response = Response<Body>;
        type Error = Infallible;
        type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>> + Send>>;

        fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
            Poll::Ready(Ok(()))
        }

        fn call(&mut self, request: Request<Body>) -> Self::Future {
            let (mut body, told) = (request.into_body(), self.0.clone());
            Box::pin(async move {
                while let Some(frame) = std::future::poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await {
                    assert!(frame.is_ok());
                    told.send_replace(Some(thread::current().id()));
                }
                Ok(Response::new(Body::empty()))
            })
        }
    }

    #[tokio::test]
    async fn long_messages_are_decoded_beside_the_shards_thread() {
        let (told, heard) = tokio::sync::watch::channel(None);
        let mut guarded = Guarded {
            service: Told(told),
            context: Arc::new(caudal_broker_api::server::detached().unwrap()),
            extensions: Arc::new(Extensions::new(Vec::new())),
            hosts: Arc::default(),
            large_windows: None,
        };
        for (path, fields, here) in [
            ("/caudal.v1.ProduceService/Produce", LONG_FROM_FIELDS - 1, true),
            ("/caudal.v1.ProduceService/Produce", LONG_FROM_FIELDS, false),
            // The messages of a stream are read while it is answered.
            ("/caudal.v1.ProduceService/ProduceStream", LONG_FROM_FIELDS, true),
        ] {
            let message = [0x78, 1].repeat(fields);
            let length = u32::try_from(message.len()).unwrap().to_be_bytes();
            let whole = Whole(Some([&[0], &length[..], &message].concat().into()));
            let client = Arc::new(ClientConnection::detached());
            let request = Request::post(path)
                .version(Version::HTTP_2)
                .extension(client)
                .body(Body::new(whole))
                .unwrap();
            guarded.call(request).await.unwrap();
            let is_here = *heard.borrow() == Some(thread::current().id());
            assert_eq!(is_here, here, "{path}: {fields} fields");
            assert_eq!(guarded.context.meter().partial_bytes.bytes(), 0);
        }
    }
}
