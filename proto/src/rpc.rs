//! gRPC methods as values, and a codec for all their messages, so that tonic's generic code is compiled once.

use std::marker::PhantomData;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use prost::Message;
use tonic::client::{Grpc, GrpcService};
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::codegen::{Body, StdError, http};
use tonic::metadata::MetadataMap;
use tonic::{Extensions, Request, Status};

/// The header that names the cluster for which a request is meant. A broker of another cluster rejects the request.
pub const CLUSTER_ID_HEADER: &str = "caudal-cluster-id";

/// The header with the id of the broker that must serve a call. Any other broker passes the call to that one.
pub const BROKER_HEADER: &str = "caudal-broker";

/// The value of [`BROKER_HEADER`] in a response, if the broker that got the call has understood the header.
pub const BROKER_REACHED: &str = "reached";

/// The same if the call was not passed on, and so had no effect.
pub const BROKER_UNREACHABLE: &str = "unreachable";

/// The `idempotency_level` option of a method.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Idempotency {
    /// A request that may have arrived must not be repeated.
    Unknown,
    /// The method only reads.
    NoSideEffects,
    /// Repeating a request has no further effect.
    Idempotent,
}

/// A method without the types of its messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct MethodInfo {
    /// `/caudal.v1.SERVICE/METHOD`.
    pub path: &'static str,
    /// Whether its requests may be repeated.
    pub idempotency: Idempotency,
}

/// A method with request `Q` and response `R`. Those of a stream are [`tonic::Streaming`]. See [`crate::methods`].
pub struct Method<Q, R> {
    /// Its path and options.
    pub info: MethodInfo,
    is_dry_run: fn(&Q) -> bool,
    response: PhantomData<fn() -> R>,
}

impl<Q, R> Clone for Method<Q, R> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<Q, R> Copy for Method<Q, R> {}

impl<Q, R> Method<Q, R> {
    pub(crate) const fn new(
        path: &'static str,
        idempotency: Idempotency,
        is_dry_run: fn(&Q) -> bool,
    ) -> Self {
        Method { info: MethodInfo { path, idempotency }, is_dry_run, response: PhantomData }
    }
}

impl<Q: Message + 'static, R> Method<Q, R> {
    /// Prepares a unary call.
    pub fn call(self, request: Q) -> Call {
        let is_repeatable = self.info.idempotency != Idempotency::Unknown || (self.is_dry_run)(&request);
        Call { method: self.info, is_repeatable, request: Payload::new(request) }
    }
}

/// A unary call of any method. Cheap to clone.
#[derive(Clone)]
pub struct Call {
    /// The method.
    pub method: MethodInfo,
    /// Whether it may be repeated after a lost response: the method allows that, or the request has `validate_only`.
    pub is_repeatable: bool,
    request: Payload,
}

impl Call {
    /// Makes one attempt, and returns a response of at most `bytes_max` for [`decode`].
    ///
    /// # Errors
    /// Those of a generated client.
    pub async fn send<C>(&self, channel: C, headers: MetadataMap, bytes_max: usize) -> Result<Bytes, Status>
    where
        C: GrpcService<tonic::body::Body>,
        C::ResponseBody: Body<Data = Bytes> + Send + 'static,
        <C::ResponseBody as Body>::Error: Into<StdError> + Send,
    {
        let mut grpc = Grpc::new(channel).max_decoding_message_size(bytes_max);
        grpc.ready().await.map_err(|it| Status::unknown(format!("Service was not ready: {}", it.into())))?;
        let request = Request::from_parts(headers, Extensions::new(), self.request.clone());
        let path = http::uri::PathAndQuery::from_static(self.method.path);
        Ok(grpc.unary(request, path, AnyCodec(Ok)).await?.into_inner())
    }
}

/// Decodes what [`AnyCodec`] has received. Fields of type `bytes` are not copied.
///
/// # Errors
/// `INTERNAL`, as gRPC specifies for a message that cannot be parsed.
pub fn decode<M: Message + Default>(message: Bytes) -> Result<M, Status> {
    M::decode(message).map_err(|error| Status::internal(error.to_string()))
}

/// A message of any type. It is encoded straight into tonic's buffer, since encoding it to bytes first would add a copy.
#[derive(Clone)]
pub struct Payload(Arc<dyn Fn(&mut EncodeBuf<'_>) + Send + Sync>);

impl Payload {
    /// Erases the type of a message.
    pub fn new(message: impl Message + 'static) -> Payload {
        Payload(Arc::new(move |buffer| message.encode(buffer).expect("invariant: the buffer grows")))
    }
}

/// Sends a [`Payload`], and passes each message that arrives through a function. `AnyCodec(Ok)` yields its bytes.
pub struct AnyCodec<T>(pub fn(Bytes) -> Result<T, Status>);

impl<T: Send + 'static> Codec for AnyCodec<T> {
    type Encode = Payload;
    type Decode = T;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        AnyCodec(self.0)
    }

    fn decoder(&mut self) -> Self {
        AnyCodec(self.0)
    }
}

/// Most messages are small, and glibc's allocator caches blocks up to this size. tonic begins with 8 KiB.
fn small_buffers() -> BufferSettings {
    BufferSettings::new(1024, 32 * 1024)
}

impl<T> Encoder for AnyCodec<T> {
    type Item = Payload;
    type Error = Status;

    fn encode(&mut self, message: Payload, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        (message.0)(buffer);
        Ok(())
    }

    fn buffer_settings(&self) -> BufferSettings {
        small_buffers()
    }
}

impl<T> Decoder for AnyCodec<T> {
    type Item = T;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<T>, Status> {
        (self.0)(buffer.copy_to_bytes(buffer.remaining())).map(Some)
    }

    fn buffer_settings(&self) -> BufferSettings {
        small_buffers()
    }
}
