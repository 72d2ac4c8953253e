//! One connection of a client, and its limits: the time until the first request, and the time without reading.
//!
//! A connection that never sends anything costs a descriptor and little memory until its handshake is overdue. One whose client
//! does not read is closed after `stall_timeout_ms`. There are two cases. The socket accepts no bytes: the socket
//! notices that. Or the client reads the socket but keeps a stream's flow-control window closed: the stream notices that, and
//! calls [`Closer::close`].

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, Interest, ReadBuf};
use tokio::time::{Sleep, sleep};

use super::accepting::Room;
use super::socket::round_trip;
use super::tls::{Proof, Stream};
use crate::limits;
use crate::meters::ShardMeter;
use crate::net::closer::Closer;
use crate::pacing::outstanding::Outstanding;

/// How often a connection that is not being read is checked for its end.
const END_LOOK: Duration = Duration::from_millis(250);

/// One connection, with its time limits.
#[derive(Debug)]
pub struct Connection {
    io: Stream,
    peer: SocketAddr,
    closer: Arc<Closer>,
    outstanding: Arc<Outstanding>,
    /// Set until the first bytes have arrived, not counting those of TLS: how many are missing, and when they are overdue.
    handshake: Option<(usize, Pin<Box<Sleep>>)>,
    /// The first bytes of an HTTP/2 client that have yet to arrive. Empty once the protocol is known.
    http2_prefix: &'static [u8],
    read_bytes_max: u64,
    counted: Counted,
    _room: Room,
}

/// Counts a connection as open, until it is dropped.
#[derive(Debug)]
pub(super) struct Counted(Arc<ShardMeter>);

impl Counted {
    pub(super) fn new(meter: &Arc<ShardMeter>) -> Counted {
        meter.connections.fetch_add(1, Ordering::Relaxed);
        meter.accepted.fetch_add(1, Ordering::Relaxed);
        Counted(Arc::clone(meter))
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.connections.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Connection {
    /// The client's address.
    pub fn peer(&self) -> SocketAddr {
        self.peer
    }

    /// The round-trip time to the client, or to a proxy in front of it. Zero if it is not known.
    pub fn round_trip(&self) -> Duration {
        self.io.socket().tcp().and_then(round_trip).unwrap_or_default()
    }

    /// What the client has proved in its TLS handshake.
    pub fn proof(&self) -> Proof {
        self.io.proof()
    }

    /// Whether its TLS handshake has agreed on HTTP/2.
    pub fn has_negotiated_http2(&self) -> bool {
        self.io.is_grpc()
    }

    /// Limits each read to [`limits::HTTP1_READ_BYTES_MAX`] if the client uses HTTP/1. Call it before the first read.
    pub fn limit_http1_reads(&mut self) {
        self.http2_prefix = b"PRI ";
    }

    fn detect_http1(&mut self, received: &[u8]) {
        let (expected, rest) = self.http2_prefix.split_at(self.http2_prefix.len().min(received.len()));
        if received.starts_with(expected) {
            self.http2_prefix = rest;
        } else {
            self.http2_prefix = &[];
            self.read_bytes_max = limits::HTTP1_READ_BYTES_MAX;
        }
    }

    /// Closes the connection from another task.
    pub fn closer(&self) -> Arc<Closer> {
        Arc::clone(&self.closer)
    }

    /// The bytes of its responses that the client has not read.
    pub fn outstanding(&self) -> Arc<Outstanding> {
        Arc::clone(&self.outstanding)
    }

    /// How long the client may leave a response unread, or a request incomplete.
    pub fn stall_timeout(&self) -> Duration {
        self.counted.0.stall_timeout
    }

    /// From now on, the current thread polls the socket. Its limits and counters stay those of the shard that accepted it.
    ///
    /// # Errors
    /// The socket cannot be registered, and is closed.
    pub fn reattach(&mut self) -> io::Result<()> {
        self.io.socket_mut().reattach()
    }

    /// Waits until there is something to read, or the connection ends.
    ///
    /// # Errors
    /// It was closed by another task, or failed.
    pub async fn readable(&mut self) -> io::Result<()> {
        poll_fn(|cx| {
            self.closer.check(cx)?;
            self.io.poll_readable(cx)
        })
        .await
    }

    /// Waits until the client has closed its side, even if some of its bytes were not read.
    pub async fn ended(&self) {
        let Ok(tcp) = self.io.socket().tcp() else { return };
        // While there are unread bytes, the socket is always ready.
        while tcp.ready(Interest::READABLE).await.is_ok_and(|ready| !ready.is_read_closed()) {
            sleep(END_LOOK).await;
        }
    }

    pub(super) fn new(mut io: Stream, peer: SocketAddr, room: Room, counted: Counted) -> Connection {
        io.socket_mut().limit_stalls(Arc::clone(&counted.0));
        Connection {
            io,
            peer,
            closer: Arc::default(),
            outstanding: Arc::new(Outstanding::new(limits::RESPONSE_BYTES_MAX)),
            handshake: None,
            http2_prefix: &[],
            read_bytes_max: u64::MAX,
            counted,
            _room: room,
        }
    }

    /// The connection fails unless this many bytes arrive before `overdue`.
    pub(super) fn expecting(self, bytes: usize, overdue: Pin<Box<Sleep>>) -> Connection {
        Connection { handshake: Some((bytes, overdue)), ..self }
    }
}

impl AsyncRead for Connection {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        this.closer.check(cx)?;
        let before = buf.filled().len();
        let result = Pin::new(&mut (&mut this.io).take(this.read_bytes_max)).poll_read(cx, buf);
        this.detect_http1(&buf.filled()[before..]);
        if let Some((missing, overdue)) = &mut this.handshake {
            *missing = missing.saturating_sub(buf.filled().len() - before);
            if *missing == 0 {
                this.handshake = None;
            } else if result.is_pending() && overdue.as_mut().poll(cx).is_ready() {
                return Poll::Ready(Err(io::Error::new(
                    io::ErrorKind::TimedOut,
                    "the client did not send its first bytes in time",
                )));
            }
        }
        result
    }
}

impl AsyncWrite for Connection {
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
