//! A connection as tonic takes it: its requests find the client in their extensions.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use caudal_broker_api::access::ClientConnection;
use caudal_broker_api::listener::{Accepted, Connection};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_stream::wrappers::ReceiverStream;
use tokio_stream::{Stream, StreamExt};
use tonic::transport::server::Connected;

pub(crate) struct GrpcConnection {
    io: Connection,
    client: Arc<ClientConnection>,
}

/// The accepted connections, each with the client that `register` creates for it.
pub(crate) fn incoming(
    connections: Accepted,
    register: impl Fn(&Connection) -> ClientConnection,
) -> impl Stream<Item = io::Result<GrpcConnection>> {
    let wrap = move |io| GrpcConnection { client: Arc::new(register(&io)), io };
    ReceiverStream::new(connections).map(move |accepted| accepted.map(&wrap))
}

impl Connected for GrpcConnection {
    type ConnectInfo = Arc<ClientConnection>;

    fn connect_info(&self) -> Arc<ClientConnection> {
        Arc::clone(&self.client)
    }
}

impl AsyncRead for GrpcConnection {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().io).poll_read(cx, buf)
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
