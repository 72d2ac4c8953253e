//! Serves one row of the table of methods. All unary rows share one instance of tonic's generic code.

use std::any::Any;
use std::convert::Infallible;
use std::future::ready;

use caudal_broker_api::RequestContext;
use caudal_broker_api::access::Needs;
use caudal_broker_api::errors::Failed;
use caudal_broker_api::listener::Task;
use caudal_proto::rpc::{AnyCodec, Method, Payload, decode};
use prost::Message;
use tokio_stream::Stream;
use tonic::body::Body;
use tonic::codec::Codec;
use tonic::codegen::http;
use tonic::server::Grpc;
use tonic::{Request, Status, Streaming};
use tonic_prost::ProstCodec;
use tower::service_fn;

use crate::call::{Reply, reply, split};
use crate::counted;
use crate::limits::GRPC_MESSAGE_BYTES_MAX;
use crate::shapes::{SHAPES, Taken};
use crate::weight::Weight;

pub(crate) type Serving = Task<Result<http::Response<Body>, Infallible>>;

struct Decoded(Box<dyn Any + Send>);

pub(crate) struct Row {
    pub(crate) path: &'static str,
    pub(crate) needs: Needs,
    /// Such responses wait while their client has too many unread bytes.
    pub(crate) returns_records: bool,
    /// The handler checks its caller's login while it runs, and counts the memory of its responses by group and user.
    pub(crate) is_supervised: bool,
    /// The position of its method in [`crate::METHODS`].
    pub(crate) counter: usize,
    request: Option<Taken>,
    handler: Handler,
}

enum Handler {
    /// The codec decodes, not the handler: only the step that completes a long message runs off the shard's thread, and the
    /// request may end later.
    Unary(AnyCodec<Decoded>, Box<dyn Fn(Request<Decoded>) -> Task<Reply<Payload>> + Send + Sync>),
    Stream(Box<dyn Fn(http::Request<Body>) -> Serving + Send + Sync>),
}

impl Row {
    fn new(path: &'static str, needs: Needs, handler: Handler) -> Row {
        let counter = counted::method(path);
        let request = SHAPES.request(path);
        Row { path, needs, returns_records: false, is_supervised: false, counter, request, handler }
    }

    pub(crate) fn weight(&self) -> Weight {
        Weight::of_request(self.path, self.request)
    }

    pub(crate) fn returning_records(self) -> Row {
        Row { returns_records: true, ..self }
    }

    pub(crate) fn serve(&'static self, request: http::Request<Body>) -> Serving {
        match &self.handler {
            Handler::Unary(codec, handler) => {
                let (mut grpc, service) = (limited(AnyCodec(codec.0)), service_fn(handler));
                Box::pin(async move { Ok(grpc.unary(service, request).await) })
            }
            Handler::Stream(serve) => serve(request),
        }
    }
}

pub(crate) fn unary<Q: Message + Default + 'static, R: Message + 'static, E: Into<Failed>, F>(
    method: Method<Q, R>,
    needs: Needs,
    handler: impl Fn(RequestContext, Q) -> F + Copy + Send + Sync + 'static,
) -> Row
where
    F: Future<Output = Result<R, E>> + Send,
{
    with_headers(method, needs, move |request| {
        let (context, message) = split(request);
        async move { reply(handler(context, message).await) }
    })
}

/// A unary method whose handler needs the whole request.
pub(crate) fn with_headers<Q: Message + Default + 'static, R: Message + 'static, F>(
    method: Method<Q, R>,
    needs: Needs,
    handler: impl Fn(Request<Q>) -> F + Copy + Send + Sync + 'static,
) -> Row
where
    F: Future<Output = Reply<R>> + Send,
{
    let codec = AnyCodec(|message| Ok(Decoded(Box::new(decode::<Q>(message)?))));
    let serve = move |request: Request<Decoded>| -> Task<Reply<Payload>> {
        let request = request.map(|it| *it.0.downcast::<Q>().expect("invariant: this row decoded it"));
        Box::pin(async move { Ok(handler(request).await?.map(Payload::new)) })
    };
    let handler = Handler::Unary(codec, Box::new(serve));
    Row::new(method.info.path, needs, handler)
}

pub(crate) fn stream<Q: Message + Default + 'static, R: Message + 'static, S>(
    method: Method<Streaming<Q>, Streaming<R>>,
    needs: Needs,
    open: fn(Request<Streaming<Q>>) -> Reply<S>,
) -> Row
where
    S: Stream<Item = Result<R, Status>> + Send + 'static,
{
    let service = service_fn(move |request| ready(open(request)));
    let serve = move |request: http::Request<Body>| -> Serving {
        Box::pin(async move { Ok(limited(ProstCodec::<R, Q>::new()).streaming(service, request).await) })
    };
    let handler = Handler::Stream(Box::new(serve));
    Row::new(method.info.path, needs, handler)
}

/// A method with one request, and a stream of responses.
pub(crate) fn server_stream<Q: Message + Default + 'static, R: Message + 'static, S>(
    method: Method<Q, Streaming<R>>,
    needs: Needs,
    open: fn(Request<Q>) -> Reply<S>,
) -> Row
where
    S: Stream<Item = Result<R, Status>> + Send + 'static,
{
    let service = service_fn(move |request| ready(open(request)));
    let serve = move |request: http::Request<Body>| -> Serving {
        Box::pin(
            async move { Ok(limited(ProstCodec::<R, Q>::new()).server_streaming(service, request).await) },
        )
    };
    let handler = Handler::Stream(Box::new(serve));
    Row::new(method.info.path, needs, handler)
}

/// A stream that supervises itself: see [`Row::is_supervised`].
pub(crate) fn supervised<Q: Message + Default + 'static, R: Message + 'static, S>(
    method: Method<Streaming<Q>, Streaming<R>>,
    needs: Needs,
    open: fn(Request<Streaming<Q>>) -> Reply<S>,
) -> Row
where
    S: Stream<Item = Result<R, Status>> + Send + 'static,
{
    Row { is_supervised: true, ..stream(method, needs, open) }
}

/// A supervised stream that decodes and encodes its own messages.
pub(crate) fn framed<Q, R>(
    method: Method<Streaming<Q>, Streaming<R>>,
    needs: Needs,
    open: fn(http::Request<Body>) -> http::Response<Body>,
) -> Row {
    let serve = move |request| -> Serving { Box::pin(ready(Ok(open(request)))) };
    Row { is_supervised: true, ..Row::new(method.info.path, needs, Handler::Stream(Box::new(serve))) }
}

fn limited<C: Codec>(codec: C) -> Grpc<C> {
    let bytes_max = GRPC_MESSAGE_BYTES_MAX;
    Grpc::new(codec).max_decoding_message_size(bytes_max).max_encoding_message_size(bytes_max)
}
