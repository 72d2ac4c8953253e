//! Frames: a length (u32, big-endian) and one protobuf message.

use std::io;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use prost::Message;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio_stream::StreamExt;
use tokio_util::codec::{FramedRead, LengthDelimitedCodec, LengthDelimitedCodecError};

use crate::net::tls::Stream;

/// Bytes that are read at a time, as long as frames are small.
const READ_BYTES: usize = 64 * 1024;

/// A write buffer that has grown beyond this is freed after use.
pub(super) const WRITE_BYTES_KEPT: usize = 1024 * 1024;

/// The incoming frames of a connection.
pub(super) type Frames = FramedRead<Stream, LengthDelimitedCodec>;

/// Why there is no next frame.
#[derive(Debug, thiserror::Error)]
pub(super) enum FrameError {
    /// The other end closed the connection between two frames.
    #[error("the connection was closed")]
    End,
    /// The length exceeds the limit: no memory was taken for it.
    #[error("a frame is longer than {max} bytes, or the peer uses another protocol")]
    TooLong {
        /// The limit.
        max: usize,
    },
    /// The bytes are not a valid message.
    #[error("invalid frame: {0}")]
    Malformed(#[from] prost::DecodeError),
    /// The connection failed, or ended within a frame.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// Reads frames of at most `max` bytes from `stream`.
pub(super) fn frames(stream: Stream, max: usize) -> Frames {
    let codec = LengthDelimitedCodec::builder().max_frame_length(max).new_codec();
    FramedRead::with_capacity(stream, codec, READ_BYTES)
}

/// The next frame's bytes.
pub(super) async fn next(frames: &mut Frames) -> Result<Bytes, FrameError> {
    match frames.next().await {
        None => Err(FrameError::End),
        Some(Ok(frame)) => Ok(frame.freeze()),
        Some(Err(error)) if error.get_ref().is_some_and(|why| why.is::<LengthDelimitedCodecError>()) => {
            Err(FrameError::TooLong { max: frames.decoder().max_frame_length() })
        }
        Some(Err(error)) => Err(error.into()),
    }
}

/// The next frame as a small message, which takes about as much memory as the frame.
pub(super) async fn next_message<M: Message + Default>(frames: &mut Frames) -> Result<M, FrameError> {
    Ok(M::decode(next(frames).await?)?)
}

/// Writes one frame. `buffer` is reused between calls.
pub(super) async fn write<M: Message>(
    stream: &mut (impl AsyncWrite + Unpin),
    message: &M,
    buffer: &mut BytesMut,
) -> io::Result<()> {
    buffer.clear();
    let length = message.encoded_len();
    buffer.reserve(size_of::<u32>() + length);
    buffer.put_u32(u32::try_from(length).map_err(|_| io::Error::from(io::ErrorKind::FileTooLarge))?);
    message.encode(buffer).map_err(io::Error::other)?;
    while buffer.has_remaining() {
        stream.write_buf(buffer).await?;
    }
    if buffer.capacity() > WRITE_BYTES_KEPT {
        *buffer = BytesMut::new();
    }
    stream.flush().await
}
