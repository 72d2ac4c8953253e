//! A TCP socket below TLS. It can move to another runtime, and notices when the other side takes no bytes.

mod buffer_options;
mod buffers;
mod evicted;
mod round_trip;
mod tracking;
mod zero_copy;

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Sleep, sleep};

use self::buffers::Buffers;
pub use self::buffers::SocketMemory;
use self::evicted::EvictionGuard;
pub(crate) use self::round_trip::round_trip;
pub use self::tracking::ClientSockets;
pub(crate) use self::tracking::{Role, Tracked};
use crate::host::background::is_replay_thread;
use crate::limits::SEND_STEP_BYTES;
use crate::meters::ShardMeter;

/// One end of a TCP connection.
#[derive(Debug)]
pub(crate) struct Socket {
    /// `None` on its way to another runtime.
    tcp: Option<Tracked<TcpStream>>,
    /// Counts the connection if it stalls; `None` if it may stall for any time.
    meter: Option<Arc<ShardMeter>>,
    /// Set while the socket accepts no bytes: when that has lasted too long.
    stalled: Option<Pin<Box<Sleep>>>,
    /// What it has sent to a client since its task last yielded.
    step_bytes: usize,
    evictions: EvictionGuard,
    /// `None` if the kernel's buffers are not counted.
    buffers: Option<Box<Buffers>>,
}

impl Socket {
    pub(super) fn new(tcp: TcpStream) -> Socket {
        Socket {
            tcp: Some(Tracked::new(tcp)),
            meter: None,
            stalled: None,
            step_bytes: 0,
            evictions: EvictionGuard::default(),
            buffers: None,
        }
    }

    /// Marks it as a client's connection. That fails while clients are rejected.
    pub(super) fn track(&mut self, sockets: &Arc<ClientSockets>) -> io::Result<()> {
        self.tcp.as_mut().ok_or(io::ErrorKind::NotConnected)?.track(sockets, Role::Connection)
    }

    /// From now on a write fails when the socket has taken nothing for `stall_timeout_ms`.
    pub(super) fn limit_stalls(&mut self, meter: Arc<ShardMeter>) {
        self.meter = Some(meter);
    }

    /// From now on, the kernel's buffers for this socket count in `memory`.
    pub(super) fn count_buffers(&mut self, memory: Arc<SocketMemory>) {
        self.buffers = Some(Box::new(Buffers::new(memory)));
    }

    fn with_buffers(&mut self, update: impl FnOnce(&mut Buffers, &TcpStream)) {
        if let Some(buffers) = &mut self.buffers
            && let Some(tcp) = &self.tcp
        {
            update(buffers, tcp.get());
        }
    }

    /// Ready when there is something to read, or the connection has ended.
    pub(super) fn poll_readable(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let result = self.tcp()?.poll_read_ready(cx);
        if result.is_pending() {
            self.with_buffers(|buffers, _| buffers.drained());
        }
        result
    }

    /// Takes the connection out of this value, and out of its runtime.
    pub(super) fn detach(&mut self) -> io::Result<Tracked<std::net::TcpStream>> {
        self.tcp.take().ok_or(io::ErrorKind::NotConnected)?.convert(TcpStream::into_std)
    }

    /// Puts a detached connection back, in the current runtime.
    pub(super) fn attach(&mut self, tcp: Tracked<std::net::TcpStream>) -> io::Result<()> {
        self.tcp = Some(tcp.convert(TcpStream::from_std)?);
        Ok(())
    }

    /// Registers the connection with the current runtime instead of its previous one.
    pub(super) fn reattach(&mut self) -> io::Result<()> {
        let tcp = self.detach()?;
        self.attach(tcp)
    }

    pub(super) fn tcp(&self) -> io::Result<&TcpStream> {
        Ok(self.tcp.as_ref().ok_or(io::ErrorKind::NotConnected)?.get())
    }

    fn pinned(&mut self) -> io::Result<Pin<&mut TcpStream>> {
        Ok(Pin::new(self.tcp.as_mut().ok_or(io::ErrorKind::NotConnected)?.get_mut()))
    }

    /// Lets the shard look at its other sockets after each [`SEND_STEP_BYTES`] for a client that reads as fast as it can send.
    fn poll_step(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if self.step_bytes < SEND_STEP_BYTES || self.meter.is_none() || is_replay_thread() {
            return Poll::Ready(());
        }
        self.step_bytes = 0;
        // Its first poll schedules the task behind the next look at the sockets.
        std::pin::pin!(tokio::task::yield_now()).poll(cx)
    }

    fn wrote(&mut self, cx: &mut Context<'_>, result: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        let written = if let Poll::Ready(Ok(bytes)) = result { bytes } else { 0 };
        self.step_bytes = if result.is_ready() { self.step_bytes.saturating_add(written) } else { 0 };
        self.with_buffers(|buffers, tcp| buffers.after_write(tcp, written));
        // Only clients are sent slices of maps.
        if self.meter.is_some() {
            self.evictions.note_write(cx, result.is_ready().then_some(written));
        }
        let Some(meter) = self.meter.as_ref().filter(|_| result.is_pending()) else {
            self.stalled = None;
            return result;
        };
        let stalled = self.stalled.get_or_insert_with(|| Box::pin(sleep(meter.stall_timeout)));
        if stalled.as_mut().poll(cx).is_ready() {
            meter.stuck.fetch_add(1, Ordering::Relaxed);
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "the peer has stopped reading")));
        }
        Poll::Pending
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.with_buffers(Buffers::before_read);
        let before = buf.filled().len();
        let result = self.pinned()?.poll_read(cx, buf);
        self.with_buffers(|buffers, tcp| match result {
            Poll::Ready(_) => buffers.after_read(tcp, buf.filled().len() - before),
            Poll::Pending => buffers.drained(),
        });
        result
    }
}

impl AsyncWrite for Socket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.poll_step(cx));
        self.with_buffers(Buffers::before_write);
        let result = self.pinned()?.poll_write(cx, bytes);
        self.wrote(cx, result)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_step(cx));
        ready!(self.evictions.poll_cached(cx, slices));
        self.with_buffers(Buffers::before_write);
        let result = match zero_copy::poll_write(self.tcp()?, cx, slices) {
            Poll::Ready(Some(written)) => Poll::Ready(Ok(written)),
            Poll::Ready(None) => self.pinned()?.poll_write_vectored(cx, slices),
            Poll::Pending => Poll::Pending,
        };
        self.wrote(cx, result)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.pinned()?.poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::io::AsyncWriteExt;

    use super::*;

    #[tokio::test]
    async fn a_client_that_does_not_read_is_noticed_below_tls() {
        let (mut server, _client) = crate::net::tls::tests::pair().await;
        server.socket_mut().limit_stalls(Arc::new(ShardMeter::new(&[])));
        let error = loop {
            // The time is over as soon as it has begun.
            if let Some(stalled) = &mut server.socket_mut().stalled {
                stalled.set(sleep(Duration::ZERO));
            }
            if let Ok(Err(error)) =
                tokio::time::timeout(Duration::from_millis(20), server.write_all(&[0; 1 << 16])).await
            {
                break error;
            }
        };
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }
}
