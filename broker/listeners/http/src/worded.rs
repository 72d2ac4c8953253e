//! Adds a text to hyper's own refusals: hyper answers a malformed or too large head with a status alone.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::limits::{HTTP_HEAD_BYTES_MAX, HTTP_HEADERS_MAX};

/// A connection that adds texts to hyper's refusals.
#[derive(Debug)]
pub struct Worded<S> {
    io: S,
    /// The rest of a replaced answer that is not written yet.
    left: Bytes,
}

impl<S> Worded<S> {
    /// Wraps a connection.
    pub fn new(io: S) -> Worded<S> {
        Worded { io, left: Bytes::new() }
    }
}

/// The answer with a text, if hyper left it without one. The listener's own answers all have a body.
fn worded(answer: &[u8]) -> Option<Bytes> {
    let text = std::str::from_utf8(answer).ok()?;
    let status = text.strip_prefix("HTTP/1.1 ")?.lines().next()?;
    if !text.to_ascii_lowercase().contains("\r\ncontent-length: 0\r\n") {
        return None;
    }
    let why = match status.get(..3)? {
        "400" => "this is no request of HTTP/1.1\n".to_owned(),
        "414" | "431" => {
            format!(
                "the head of a request has {HTTP_HEAD_BYTES_MAX} bytes and {HTTP_HEADERS_MAX} lines at most\n"
            )
        }
        _ => return None,
    };
    let head = "content-type: text/plain; charset=utf-8\r\nconnection: close";
    Some(format!("HTTP/1.1 {status}\r\n{head}\r\ncontent-length: {}\r\n\r\n{why}", why.len()).into())
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Worded<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        if this.left.is_empty() {
            let Some(worded) = worded(bytes) else { return Pin::new(&mut this.io).poll_write(cx, bytes) };
            this.left = worded;
        }
        while this.left.has_remaining() {
            match ready!(Pin::new(&mut this.io).poll_write(cx, &this.left))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => this.left.advance(written),
            }
        }
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().io).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().io).poll_shutdown(cx)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Worded<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().io).poll_read(cx, buf)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    async fn through(answer: &str) -> String {
        // The connection is so small that the answer is written in pieces.
        let (io, mut client) = tokio::io::duplex(7);
        let mut worded = Worded::new(io);
        let written = async move {
            worded.write_all(answer.as_bytes()).await.unwrap();
            worded.shutdown().await.unwrap();
        };
        let mut received = String::new();
        let ((), read) = tokio::join!(written, client.read_to_string(&mut received));
        read.unwrap();
        received
    }

    #[tokio::test]
    async fn a_refusal_without_a_text_gets_one_and_others_stay() {
        let told = through("HTTP/1.1 431 Request Header Fields Too Large\r\ncontent-length: 0\r\n\r\n").await;
        assert!(told.starts_with("HTTP/1.1 431 ") && told.ends_with("has 8192 bytes and 64 lines at most\n"));
        assert!(
            through("HTTP/1.1 400 Bad Request\r\ncontent-length: 0\r\n\r\n").await.ends_with("HTTP/1.1\n")
        );
        for own in ["HTTP/1.1 400 Bad Request\r\ncontent-length: 3\r\n\r\nno\n", "HTTP/1.1 200 OK\r\n\r\n"] {
            assert_eq!(through(own).await, own);
        }
    }
}
