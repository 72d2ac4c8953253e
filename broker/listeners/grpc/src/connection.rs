//! A connection as tonic takes it: its requests find the client in their extensions.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use caudal_broker_api::access::ClientConnection;
use caudal_broker_api::listener::{Accepted, Connection};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_stream::wrappers::ReceiverStream;
use tokio_stream::{Stream, StreamExt};
use tonic::transport::server::Connected;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

pub(crate) struct GrpcConnection {
    io: Connection,
    client: Arc<ClientConnection>,
    has_begun: bool,
    /// tonic tells the HTTP versions apart by the preface, but after a TLS handshake the SDK and other brokers wait for the
    /// server's settings. So if the handshake has selected HTTP/2, tonic gets the preface at once.
    early_preface: &'static [u8],
    /// What has yet to arrive of the client's own preface, which is then checked and dropped.
    late_preface: &'static [u8],
    /// What has been read since the connection's task last had to wait.
    read_in_turn: usize,
}

/// The accepted connections, each with the client that `register` creates for it.
pub(crate) fn incoming(
    connections: Accepted,
    register: impl Fn(&Connection) -> ClientConnection,
) -> impl Stream<Item = io::Result<GrpcConnection>> {
    let wrap = move |mut io: Connection| {
        io.limit_http1_reads();
        let preface = if io.has_negotiated_http2() { PREFACE } else { &[] };
        GrpcConnection {
            client: Arc::new(register(&io)),
            io,
            has_begun: !preface.is_empty(),
            early_preface: preface,
            late_preface: preface,
            read_in_turn: 0,
        }
    };
    ReceiverStream::new(connections).map(move |accepted| accepted.map(&wrap))
}

impl GrpcConnection {
    pub(crate) fn round_trip(&self) -> Duration {
        self.io.round_trip()
    }

    /// Reads what is left of a turn of `turn_bytes`, or else yields to the other tasks.
    fn poll_turn(
        &mut self,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
        turn_bytes: usize,
    ) -> Poll<io::Result<()>> {
        // Every `Pending` begins a new turn.
        let before = std::mem::take(&mut self.read_in_turn);
        if before >= turn_bytes {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }

        let left = turn_bytes - before;
        let filled = buf.filled().len();
        if buf.remaining() <= left {
            ready!(Pin::new(&mut self.io).poll_read(cx, buf))?;
        } else {
            let mut part = ReadBuf::new(buf.initialize_unfilled_to(left));
            ready!(Pin::new(&mut self.io).poll_read(cx, &mut part))?;
            let bytes = part.filled().len();
            buf.advance(bytes);
        }

        self.read_in_turn = before + buf.filled().len() - filled;
        Poll::Ready(Ok(()))
    }
}

impl Connected for GrpcConnection {
    type ConnectInfo = Arc<ClientConnection>;

    fn connect_info(&self) -> Arc<ClientConnection> {
        Arc::clone(&self.client)
    }
}

impl AsyncRead for GrpcConnection {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let (this, before) = (self.get_mut(), buf.filled().len());
        if !this.early_preface.is_empty() {
            let (some, rest) = this.early_preface.split_at(this.early_preface.len().min(buf.remaining()));
            buf.put_slice(some);
            this.early_preface = rest;
            return Poll::Ready(Ok(()));
        }
        while !this.late_preface.is_empty() {
            let mut bytes = [0; PREFACE.len()];
            let mut read = ReadBuf::new(&mut bytes[..this.late_preface.len()]);
            ready!(Pin::new(&mut this.io).poll_read(cx, &mut read))?;
            let rest = this.late_preface.strip_prefix(read.filled()).filter(|_| !read.filled().is_empty());
            this.late_preface = rest.ok_or(io::Error::from(io::ErrorKind::InvalidData))?;
        }
        if let Some(turn_bytes) = this.client.turn_bytes() {
            return this.poll_turn(cx, buf, turn_bytes);
        }
        ready!(Pin::new(&mut this.io).poll_read(cx, buf))?;
        // A Kafka client would take an HTTP/1 error for the length of a response, and allocate a gigabyte.
        if !std::mem::replace(&mut this.has_begun, true) && buf.filled().get(before) == Some(&0) {
            return Poll::Ready(Err(io::ErrorKind::InvalidData.into()));
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for GrpcConnection {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().io).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().io).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().io).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().io).poll_shutdown(cx)
    }
}
