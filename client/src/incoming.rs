//! The receiving side of a stream with batches. tonic's decoder copies every message out of its HTTP/2 frames. Here a batch that
//! has arrived in one frame stays there (`docs/internals/adr/0006-generated-stream-services.md`).

mod frames;

use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Buf;
use caudal_proto::body::PREFIX_BYTES;
use prost::Message;
use tokio::sync::oneshot;
use tokio_stream::Stream;
use tonic::body::Body;
use tonic::codegen::http::{Request, StatusCode};
use tonic::codegen::{Body as _, BoxFuture, Service, http};
use tonic::{Code, Status, Streaming};

use self::frames::Frames;
use crate::config::GRPC_MESSAGE_BYTES_MAX;
use crate::connection::Channel;

/// A channel for one request, which keeps the body of a successful response from tonic.
pub(crate) struct Undecoded {
    channel: Channel,
    body: Option<oneshot::Sender<Body>>,
}

impl Service<Request<Body>> for Undecoded {
    type Response = http::Response<Body>;
    type Error = <Channel as Service<Request<Body>>>::Error;
    type Future = BoxFuture<Self::Response, Self::Error>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Service::<Request<Body>>::poll_ready(&mut self.channel, cx)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let (response, to) = (self.channel.call(request), self.body.take());
        Box::pin(async move {
            let mut response = response.await?.map(Body::new);
            if let Some(to) = to.filter(|_| response.status() == StatusCode::OK) {
                // If the caller has given up, the body is not needed.
                let _ = to.send(std::mem::take(response.body_mut()));
            }
            Ok(response)
        })
    }
}

/// The messages of a response. An error is the last item.
pub(crate) struct Incoming<M> {
    /// `None` after the last item.
    body: Option<Body>,
    frames: Frames,
    /// The length of the next message, if its prefix was read.
    length: Option<usize>,
    message: PhantomData<fn() -> M>,
}

impl<M: Message + Default> Incoming<M> {
    /// Opens a stream with `call`, which is a method of a generated client.
    ///
    /// # Errors
    /// Those of the call, and the answer of a proxy in the broker's place.
    pub(crate) async fn open<Call>(
        channel: Channel,
        call: impl FnOnce(Undecoded) -> Call,
    ) -> Result<Incoming<M>, Status>
    where
        Call: Future<Output = Result<tonic::Response<Streaming<M>>, Status>>,
    {
        let (to, mut body) = oneshot::channel();
        let mut decoded = call(Undecoded { channel, body: Some(to) }).await?.into_inner();
        match body.try_recv() {
            Ok(body) => Ok(Incoming::new(body)),
            // tonic knows which error each HTTP status stands for.
            Err(_) => Err(decoded.message().await.err().unwrap_or_else(|| broken("is not a gRPC response"))),
        }
    }

    fn new(body: Body) -> Incoming<M> {
        Incoming { body: Some(body), frames: Frames::default(), length: None, message: PhantomData }
    }

    fn poll_message(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<M>, Status>> {
        loop {
            if let Some(message) = self.decode()? {
                return Poll::Ready(Ok(Some(message)));
            }
            let Some(body) = &mut self.body else { return Poll::Ready(Ok(None)) };
            let frame = ready!(Pin::new(body).poll_frame(cx)).transpose()?;
            let trailers = match frame.map(|frame| frame.into_data()) {
                Some(Ok(data)) => {
                    self.frames.push(data);
                    continue;
                }
                Some(Err(frame)) => frame.into_trailers().ok(),
                None => None,
            };
            return Poll::Ready(match trailers.as_ref().and_then(Status::from_header_map) {
                Some(status) if status.code() != Code::Ok => Err(status),
                _ if self.length.is_some() || self.frames.has_remaining() => {
                    Err(broken("ends in the middle of a message"))
                }
                _ => Ok(None),
            });
        }
    }

    /// The next message, if all of it has arrived.
    fn decode(&mut self) -> Result<Option<M>, Status> {
        if self.length.is_none() && self.frames.remaining() >= PREFIX_BYTES {
            let (flag, length) = (self.frames.get_u8(), self.frames.get_u32() as usize);
            if flag != 0 {
                return Err(broken("has a compressed message, which was not requested"));
            }
            if length > GRPC_MESSAGE_BYTES_MAX {
                let why = format!("a message has {length} bytes, and the limit is {GRPC_MESSAGE_BYTES_MAX}");
                return Err(Status::out_of_range(why));
            }
            self.length = Some(length);
        }
        let Some(length) = self.length.take_if(|length| *length <= self.frames.remaining()) else {
            return Ok(None);
        };
        let message = M::decode((&mut self.frames).take(length));
        message.map(Some).map_err(|error| broken(&format!("cannot be decoded: {error}")))
    }
}

impl<M: Message + Default> Stream for Incoming<M> {
    type Item = Result<M, Status>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = self.get_mut();
        let next = ready!(this.poll_message(cx));
        if !matches!(next, Ok(Some(_))) {
            (this.body, this.frames, this.length) = Default::default();
        }
        Poll::Ready(next.transpose())
    }
}

fn broken(what: &str) -> Status {
    Status::internal(format!("the stream {what}"))
}

#[cfg(test)]
mod tests;
