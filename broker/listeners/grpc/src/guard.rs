//! Wraps every service: admits only callers that have logged in, bounds what clients do not read or send only in part, and closes
//! their connections in the end.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use http_body::{Body as HttpBody, Frame, SizeHint};
use tokio::time::sleep;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::{HeaderMap, Request, Response};
use tonic::server::NamedService;
use tonic::transport::server::Connected;

use super::in_steps::InSteps;
use super::incoming::Measured;
use super::login::{Logins, StreamLogin};
use super::status::{status, understood};
use super::weight::Weight;
use super::{counted, own_body};
use crate::api::access::Security;
use crate::api::inflating::Inflating;
use crate::api::slots::{Origin, RequestSlot, RequestSlots};
use crate::api::steps::{self, Next};
use crate::api::turns::Turns;
use crate::limits::LONG_FROM_BYTES;
use crate::refusal::Refusal;
use crate::runtime::clock::Clock;
use crate::runtime::connections::{Closer, Connection};
use crate::runtime::meters::ShardMeter;
use crate::runtime::stalls::{Outstanding, Progress};
use crate::runtime::tls::Proof;
use crate::state::Quota;

/// What a request can learn about its connection.
#[derive(Clone)]
pub struct Client {
    peer: SocketAddr,
    closer: Arc<Closer>,
    outstanding: Arc<Outstanding>,
    origin: Arc<Origin>,
    logins: Arc<Logins>,
}

impl Client {
    /// The client's address.
    pub fn peer(&self) -> SocketAddr {
        self.peer
    }

    /// Whether its certificate shows that it has the cluster key.
    pub fn is_operator(&self) -> bool {
        self.logins.proof == Proof::Operator
    }
}

impl Connected for Connection {
    type ConnectInfo = Client;

    fn connect_info(&self) -> Client {
        let (peer, closer, outstanding) = (self.peer(), self.closer(), self.outstanding());
        let origin = Arc::new(Origin::new(peer.ip(), Arc::clone(&closer)));
        let logins = Arc::new(Logins::new(peer.ip(), self.proof(), Arc::clone(&closer)));
        Client { peer, closer, outstanding, origin, logins }
    }
}

/// A service whose requests and responses are limited.
#[derive(Clone)]
pub struct Guarded<S> {
    /// The service.
    pub service: S,
    /// Counts requests, and watches for stalled clients.
    pub meter: Arc<ShardMeter>,
    /// The slots of its requests.
    pub slots: Arc<RequestSlots>,
    /// Where messages that take long are decoded.
    pub inflating: Inflating,
    /// Large messages are read in steps.
    pub turns: Turns,
    /// Measures how long requests take.
    pub clock: Clock,
    pub security: Arc<Security>,
}

impl<S: NamedService> NamedService for Guarded<S> {
    const NAME: &'static str = S::NAME;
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
        let mut guarded = self.clone();
        let (method, since) = (counted::method(request.uri().path()), self.clock.micros());
        Box::pin(async move {
            let served = guarded.serve(request, counted::is_stream(method)).await;
            let micros =
                (served.is_ok() && !counted::is_stream(method)).then(|| guarded.clock.micros() - since);
            let response = served.unwrap_or_else(|refusal| status(&refusal).into_http());
            // A method that fails before its first answer leaves its status in the extensions of the response.
            guarded.meter.requests.count(method, counted::outcome(response.extensions().get()), micros);
            Ok(response)
        })
    }
}

impl<S> Guarded<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
    S::Future: Send + Unpin + 'static,
{
    async fn serve(&mut self, request: Request<Body>, is_stream: bool) -> Result<Response<Body>, Refusal> {
        let (mut head, body) = request.into_parts();
        let unknown = || Refusal::Internal { why: "the request has no connection".to_owned() };
        let client = head.extensions.get::<Client>().cloned().ok_or_else(unknown)?;
        let slot = Arc::new(self.slots.take(&client.origin)?);
        let caller = client.logins.admit(&self.security, self.clock, &head).await?;
        if let Some(delay) = self.security.charge(&caller, Quota::Requests, 1) {
            sleep(delay).await;
        }
        // Health and reflection have streams too, and are not among the counted methods.
        let may_last = is_stream || !head.uri.path().starts_with("/caudal.");
        let login = caller.login().filter(|_| may_last).map(|login| StreamLogin::new(&self.security, login));
        head.extensions.insert(caller);
        head.extensions.insert(Arc::clone(&slot));
        let is_fetch = head.uri.path().starts_with("/caudal.v1.FetchService/Fetch");
        let [sending, taking] = [false, is_fetch].map(|is_bulk| {
            let outstanding = [Arc::clone(&client.outstanding), slot.answers()];
            self.meter.stalls.watch(outstanding, is_bulk, Arc::clone(&client.closer))
        });
        let next = Arc::new(Next::default());
        // A stream stops reading when it likes, and would keep its client's turn meanwhile.
        let body = if may_last { body } else { Body::new(InSteps::new(body, &self.turns, client.peer.ip())) };
        let body =
            Measured::new(body, Weight::of(head.uri.path()), Arc::clone(&slot), sending, Arc::clone(&next));
        let response = self.service.call(Request::from_parts(head, Body::new(body)));
        let Ok(mut response) = steps::carry_out(response, &next, client.peer.ip(), &self.inflating).await?;
        if let Some(status) = response.extensions().get::<tonic::Status>().and_then(understood) {
            response = status.into_http();
        }
        own_body::replace(&mut response);
        let (head, mut body) = response.into_parts();
        let mut first = None;
        if slot.answer_bytes() >= LONG_FROM_BYTES {
            (first, body) = self.inflating.run(client.peer.ip(), move || encode(body)).await?;
        }
        Ok(Response::from_parts(head, Body::new(Watched { first, body, progress: taking, slot, login })))
    }
}

/// Takes the first frame of a body with one message, which encodes all of it.
fn encode(mut body: Body) -> (Option<Result<Frame<Bytes>, tonic::Status>>, Body) {
    match Pin::new(&mut body).poll_frame(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(first) => (first, body),
        Poll::Pending => (None, body),
    }
}

/// A response's body that reports its progress.
struct Watched {
    /// What was taken from `body` beside the shard's thread.
    first: Option<Result<Frame<Bytes>, tonic::Status>>,
    body: Body,
    progress: Arc<Progress>,
    /// Held until the response is complete.
    slot: Arc<RequestSlot>,
    login: Option<StreamLogin>,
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
        if !this.progress.asked(cx.waker()) && is_between_messages {
            return Poll::Pending;
        }
        let frame = match this.first.take() {
            Some(first) => Poll::Ready(Some(first)),
            None => Pin::new(&mut this.body).poll_frame(cx),
        };
        // After the body: a refusal in it for this reason must not reach the client, which only has to log in again.
        let login = this.login.as_mut().filter(|_| is_between_messages);
        if let Some(refusal) = login.and_then(|login| login.ended(cx)) {
            (this.body, this.login) = (Body::empty(), None);
            let mut trailers = HeaderMap::new();
            return Poll::Ready(Some(
                status(&refusal).add_header(&mut trailers).map(|()| Frame::trailers(trailers)),
            ));
        }
        if let Poll::Ready(Some(Ok(frame))) = &frame
            && let Some(data) = frame.data_ref()
        {
            this.progress.handed_out(data.len() + this.body.size_hint().lower() as usize);
            this.slot.built(0);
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

    use super::*;
    use crate::limits::LONG_FROM_FIELDS;
    use crate::runtime::readers::Readers;
    use crate::runtime::tls::Mode;
    use crate::runtime::views::Views;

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
        let meter = Arc::new(ShardMeter::new(&[]));
        let clock = Clock::start();
        let mut guarded = Guarded {
            service: Told(told),
            security: Arc::new(Security::new(Mode::Open, Arc::new(Views::new(1)), clock, None, 1)),
            slots: Arc::new(RequestSlots::new(Arc::clone(&meter), Arc::default())),
            inflating: Inflating::new(Readers::start(clock).unwrap()),
            turns: Turns::new(clock),
            meter,
            clock,
        };
        let peer = SocketAddr::from(([10, 0, 0, 1], 1));
        for (path, fields, here) in [
            ("/caudal.v1.ProduceService/Produce", LONG_FROM_FIELDS - 1, true),
            ("/caudal.v1.ProduceService/Produce", LONG_FROM_FIELDS, false),
            // The messages of a stream are read while it is answered.
            ("/caudal.v1.ProduceService/ProduceStream", LONG_FROM_FIELDS, true),
        ] {
            let message = [0x78, 1].repeat(fields);
            let length = u32::try_from(message.len()).unwrap().to_be_bytes();
            let whole = Whole(Some([&[0], &length[..], &message].concat().into()));
            let closer = Arc::<Closer>::default();
            let origin = Arc::new(Origin::new(peer.ip(), Arc::clone(&closer)));
            let logins = Arc::new(Logins::new(peer.ip(), Proof::Plaintext, Arc::clone(&closer)));
            let client = Client { peer, logins, closer, outstanding: Arc::new(Outstanding::new(1)), origin };
            let request = Request::post(path).extension(client).body(Body::new(whole)).unwrap();
            guarded.call(request).await.unwrap();
            let is_here = *heard.borrow() == Some(thread::current().id());
            assert_eq!(is_here, here, "{path}: {fields} fields");
            assert_eq!(guarded.meter.partial_bytes.load(std::sync::atomic::Ordering::Relaxed), 0);
        }
    }
}
