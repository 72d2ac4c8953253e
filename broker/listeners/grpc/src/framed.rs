//! The messages of a stream that holds no memory while it is idle.
//!
//! tonic's decoder and encoder each keep a buffer as large as their largest message, for as long as the stream is open.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, BufMut, Bytes};
use caudal_broker_api::errors::invalid;
use caudal_proto::body::PREFIX_BYTES;
use http_body::{Body as HttpBody, Frame};
use prost::Message;
use tokio_stream::Stream;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::header::CONTENT_TYPE;
use tonic::codegen::http::{HeaderMap, Response};
use tonic::metadata::GRPC_CONTENT_TYPE;

use crate::answers::Answers;
use crate::limits::GRPC_MESSAGE_BYTES_MAX;
use crate::status::status;

/// Decodes a request's body. Each message gets its own allocation.
pub(crate) struct Requests {
    body: Body,
    /// The unread part of the last frame.
    frame: Bytes,
    /// What has arrived of the next message, with its prefix.
    partial: Vec<u8>,
}

impl Requests {
    pub(crate) fn new(body: Body) -> Requests {
        Requests { body, frame: Bytes::new(), partial: Vec::new() }
    }

    /// Returns `None` once the client has closed the stream. Safe to cancel.
    pub(crate) async fn next<M: Message + Default>(&mut self) -> Result<Option<M>, Status> {
        loop {
            if let Some(message) = self.complete()? {
                return M::decode(message).map(Some).map_err(|error| malformed(&error.to_string()));
            }

            match poll_fn(|cx| Pin::new(&mut self.body).poll_frame(cx)).await {
                Some(frame) => self.frame = frame?.into_data().unwrap_or_default(),
                None if self.partial.is_empty() => return Ok(None),
                None => return Err(malformed("the stream ends within a message")),
            }
        }
    }

    /// Adds the frame's bytes to the next message, and returns that if it is complete.
    fn complete(&mut self) -> Result<Option<Bytes>, Status> {
        if !self.fill(PREFIX_BYTES) {
            return Ok(None);
        }

        // The guard has decompressed gzip.
        let mut prefix = &self.partial[..PREFIX_BYTES];
        if prefix.get_u8() != 0 {
            return Err(malformed("a message is compressed, but grpc-encoding is not gzip"));
        }
        let length = prefix.get_u32() as usize;
        if length > GRPC_MESSAGE_BYTES_MAX {
            let why = format!("a message of {length} bytes exceeds the limit of {GRPC_MESSAGE_BYTES_MAX}");
            return Err(Status::out_of_range(why));
        }

        let is_complete = self.fill(PREFIX_BYTES + length);
        Ok(is_complete.then(|| Bytes::from(std::mem::take(&mut self.partial)).slice(PREFIX_BYTES..)))
    }

    /// Returns whether `partial` has reached this length.
    fn fill(&mut self, length: usize) -> bool {
        let missing = length.saturating_sub(self.partial.len());
        if missing >= self.frame.len() {
            // Even an empty frame would keep the connection's buffer in memory.
            let frame = std::mem::take(&mut self.frame);
            self.partial.reserve_exact(if frame.is_empty() { 0 } else { missing });
            self.partial.extend_from_slice(&frame);
        } else {
            self.partial.reserve_exact(missing);
            self.partial.extend_from_slice(&self.frame[..missing]);
            self.frame.advance(missing);
        }
        self.partial.len() >= length
    }
}

fn malformed(why: &str) -> Status {
    status(&invalid("request", why))
}

/// Encodes messages, which then leave together.
pub(crate) fn encode(messages: &[impl Message]) -> Bytes {
    let bytes = messages.iter().map(|message| PREFIX_BYTES + message.encoded_len()).sum();
    let mut encoded = Vec::with_capacity(bytes);
    for message in messages {
        encoded.put_u8(0);
        encoded.put_u32(message.encoded_len() as u32);
        message.encode(&mut encoded).expect("invariant: a vector grows");
    }
    encoded.into()
}

/// A response with what [`encode`] has returned, and then the status.
pub(crate) fn response(answers: Answers<Bytes>) -> Response<Body> {
    let mut response = Response::new(Body::new(Responses(Some(answers))));
    response.headers_mut().insert(CONTENT_TYPE, GRPC_CONTENT_TYPE);
    response
}

/// `None` once the status is sent.
struct Responses(Option<Answers<Bytes>>);

impl HttpBody for Responses {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Some(answers) = &mut self.0 else { return Poll::Ready(None) };
        let status = match ready!(Pin::new(answers).poll_next(cx)) {
            Some(Ok(messages)) => return Poll::Ready(Some(Ok(Frame::data(messages)))),
            Some(Err(status)) => status,
            None => Status::ok(""),
        };

        self.0 = None;
        let mut trailers = HeaderMap::new();
        Poll::Ready(Some(status.add_header(&mut trailers).map(|()| Frame::trailers(trailers))))
    }
}

#[cfg(test)]
mod tests {
    use tonic::Code;

    use super::*;

    struct Pieces(std::vec::IntoIter<Bytes>);

    impl HttpBody for Pieces {
        type Data = Bytes;
        type Error = Status;

        fn poll_frame(
            mut self: Pin<&mut Self>,
            _: &mut Context<'_>,
        ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
            Poll::Ready(self.0.next().map(|piece| Ok(Frame::data(piece))))
        }
    }

    fn in_pieces(bytes: &[u8], piece: usize) -> Requests {
        let pieces: Vec<_> = bytes.chunks(piece).map(Bytes::copy_from_slice).collect();
        Requests::new(Body::new(Pieces(pieces.into_iter())))
    }

    #[tokio::test]
    async fn messages_arrive_however_they_are_cut_and_leave_no_buffer() {
        let messages = ["first", "", "third", ""].map(String::from);
        let encoded = encode(&messages);
        for piece in 1..=encoded.len() {
            let mut requests = in_pieces(&encoded, piece);
            for message in &messages {
                assert_eq!(requests.next::<String>().await.unwrap().as_ref(), Some(message));
            }

            assert_eq!(requests.next::<String>().await.unwrap(), None);
            assert_eq!(requests.partial.capacity(), 0);
        }
    }

    #[tokio::test]
    async fn malformed_messages_are_rejected() {
        for (bytes, code) in [
            (&[0, 0, 0][..], Code::InvalidArgument),
            (&[0, 0, 0, 0, 2, 8], Code::InvalidArgument),
            (&[0, 0, 0, 0, 1, 0xff], Code::InvalidArgument),
            (&[1, 0, 0, 0, 0], Code::InvalidArgument),
            (&[0, 4, 0, 0, 1], Code::OutOfRange),
        ] {
            assert_eq!(in_pieces(bytes, 2).next::<String>().await.unwrap_err().code(), code, "{bytes:?}");
        }
    }
}
