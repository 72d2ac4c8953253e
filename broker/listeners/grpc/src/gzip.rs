//! Decompresses the messages of a request with `grpc-encoding: gzip`, so that the other guards see their real size.

use std::io::Read;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use bytes::{Bytes, BytesMut};
use caudal_broker_api::RequestContext;
use caudal_broker_api::budget::{Progress, Sizes};
use caudal_broker_api::errors::{Refusal, check_count, invalid};
use caudal_proto::body::PREFIX_BYTES;
use flate2::bufread::MultiGzDecoder;
use http_body::{Body as HttpBody, Frame};
use tokio::task::JoinSet;
use tonic::Status;
use tonic::body::Body;

use crate::limits::{INLINE_GZIP_BYTES_MAX, INLINE_INFLATED_BYTES_MAX};
use crate::status::status;

pub(crate) const ENCODING: &str = "grpc-encoding";

/// A request's body, with one whole uncompressed message in each frame.
pub(crate) struct Inflated {
    body: Body,
    context: RequestContext,
    progress: Arc<Progress>,
    /// For one message, before and after decompression.
    bytes_max: usize,
    received: BytesMut,
    /// A task, because a stream that is not polled must not keep its turn on the reader pool.
    inflating: JoinSet<Result<Bytes, Refusal>>,
}

impl Inflated {
    pub(crate) fn new(
        body: Body,
        context: RequestContext,
        progress: Arc<Progress>,
        bytes_max: usize,
    ) -> Inflated {
        // The memory of a message is counted only after its decompression, so that stops where no request could be served.
        let bytes_max = bytes_max.min(Sizes::new(context.sizing()).largest_request);
        Inflated { body, context, progress, bytes_max, received: BytesMut::new(), inflating: JoinSet::new() }
    }

    /// Takes the next message with its prefix, if all of it has arrived.
    fn take_message(&mut self) -> Result<Option<Bytes>, Refusal> {
        self.context.slot().map_or(Ok(()), |slot| slot.holds(self.received.len()))?;
        let Some(&[_, length @ ..]) = self.received.first_chunk::<PREFIX_BYTES>() else { return Ok(None) };
        let length = u32::from_be_bytes(length) as usize;
        check_count("request size in bytes", length, self.bytes_max)?;
        let end = PREFIX_BYTES + length;
        Ok((self.received.len() >= end).then(|| self.received.split_to(end).freeze()))
    }
}

impl HttpBody for Inflated {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        loop {
            if let Some(finished) = ready!(this.inflating.poll_join_next(cx)) {
                let message = finished.unwrap_or(Err(Refusal::ShuttingDown));
                return Poll::Ready(Some(message.map(Frame::data).map_err(|refusal| status(&refusal))));
            }
            if let Some(message) = this.take_message().map_err(|refusal| status(&refusal))? {
                if message[0] != 1 {
                    return Poll::Ready(Some(Ok(Frame::data(message))));
                }
                if message.len() <= INLINE_GZIP_BYTES_MAX
                    && let Ok(small) =
                        inflate(&message[PREFIX_BYTES..], this.bytes_max.min(INLINE_INFLATED_BYTES_MAX))
                {
                    return Poll::Ready(Some(Ok(Frame::data(small))));
                }

                let (context, bytes_max) = (this.context.clone(), this.bytes_max);
                let work = move || inflate(&message[PREFIX_BYTES..], bytes_max);
                let pending = this.received.len();
                this.inflating.spawn(async move {
                    let message = context.offload(work).await??;
                    context.slot().map_or(Ok(()), |slot| slot.holds(pending + message.len()))?;
                    Ok(message)
                });
                continue;
            }
            if !this.received.is_empty() {
                this.progress.expects();
            }
            let frame = ready!(Pin::new(&mut this.body).poll_frame(cx)?);
            this.progress.asked(Waker::noop());
            match frame.and_then(|frame| frame.into_data().ok()) {
                Some(data) => this.received.extend_from_slice(&data),
                None if this.received.is_empty() => return Poll::Ready(None),
                None => {
                    return Poll::Ready(Some(Err(status(&invalid("request", "it ends within a message")))));
                }
            }
        }
    }
}

/// The uncompressed message, with its prefix.
pub(crate) fn inflate(compressed: &[u8], bytes_max: usize) -> Result<Bytes, Refusal> {
    let mut message = vec![0; PREFIX_BYTES];
    let read = MultiGzDecoder::new(compressed).take(bytes_max as u64 + 1).read_to_end(&mut message);
    let length = read.map_err(|error| invalid("request", format!("it is not valid gzip: {error}")))?;
    if length > bytes_max {
        return Err(invalid(
            "request",
            format!("it exceeds the limit of {bytes_max} bytes after decompression"),
        ));
    }
    message[1..PREFIX_BYTES].copy_from_slice(&(length as u32).to_be_bytes());
    Ok(message.into())
}
