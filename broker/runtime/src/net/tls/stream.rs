//! The bytes of a connection, with or without TLS.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use caudal_net::authority::{AuthorityHash, Role};
use caudal_net::tls::{ALPN_H2, explained};
use rustls::pki_types::CertificateDer;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::TlsStream;
use uuid::Uuid;

use super::Proof;
use crate::net::closer::Closer;
use crate::net::socket::{Socket, Tracked};

/// A connection after its handshake. TLS keeps written bytes back while the socket is full, so writers must flush.
#[derive(Debug)]
pub struct Stream(Kind);

#[derive(Debug)]
enum Kind {
    Plain {
        socket: Socket,
        /// Counts a connection with another broker.
        _counted: Option<Arc<()>>,
    },
    Encrypted(Box<Encrypted>),
}

#[derive(Debug)]
struct Encrypted {
    io: TlsStream<Socket>,
    proof: Proof,
    /// Closed when the other side's certificate is no longer trusted.
    withdrawn: Arc<Closer>,
}

/// A connection on its way to another runtime.
#[derive(Debug)]
pub struct Detached(Stream, Tracked<std::net::TcpStream>);

impl Detached {
    /// Puts the connection into the current runtime.
    pub(crate) fn attach(mut self) -> io::Result<Stream> {
        self.0.socket_mut().attach(self.1)?;
        Ok(self.0)
    }
}

impl Stream {
    pub(super) fn plain(socket: Socket, counted: Option<Arc<()>>) -> Stream {
        Stream(Kind::Plain { socket, _counted: counted })
    }

    pub(super) fn encrypted(io: TlsStream<Socket>, proof: Proof, withdrawn: Arc<Closer>) -> Stream {
        Stream(Kind::Encrypted(Box::new(Encrypted { io, proof, withdrawn })))
    }

    /// What the other side has proved.
    pub fn proof(&self) -> Proof {
        self.tls().map_or(Proof::Plaintext, |tls| tls.proof.clone())
    }

    /// The identity that the other side has proved, if it is a broker.
    pub fn broker(&self) -> Option<Uuid> {
        match Role::of(self.brokers_certificate()?)? {
            Role::Node(identity) => Some(Uuid::from_u128(identity)),
            Role::Operator | Role::User(_) => None,
        }
    }

    /// The cluster key by which it has proved that.
    pub(crate) fn key(&self) -> Option<AuthorityHash> {
        AuthorityHash::of_issuer(self.brokers_certificate()?)
    }

    fn brokers_certificate(&self) -> Option<&CertificateDer<'static>> {
        self.tls().filter(|tls| tls.proof == Proof::Broker)?.io.get_ref().1.peer_certificates()?.first()
    }

    /// Whether the handshake has agreed on HTTP/2.
    pub(crate) fn is_grpc(&self) -> bool {
        self.tls().is_some_and(|tls| tls.io.get_ref().1.alpn_protocol() == Some(ALPN_H2))
    }

    /// Waits for the other side's first bytes over TLS, and leaves them unread.
    pub(super) async fn answered(&mut self) -> io::Result<()> {
        if let Kind::Encrypted(tls) = &mut self.0
            && tls.io.fill_buf().await.map_err(explained)?.is_empty()
        {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(())
    }

    /// Takes the connection out of the current runtime.
    pub(crate) fn detach(mut self) -> io::Result<Detached> {
        let tcp = self.socket_mut().detach()?;
        Ok(Detached(self, tcp))
    }

    /// Ready when there is something to read, or the connection has ended. TLS may hold bytes that the socket no longer has.
    pub(crate) fn poll_readable(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.0 {
            Kind::Plain { socket, .. } => socket.poll_readable(cx),
            Kind::Encrypted(tls) => {
                tls.withdrawn.check(cx)?;
                Pin::new(&mut tls.io).poll_fill_buf(cx).map_ok(|_| ()).map(any_end)
            }
        }
    }

    pub(crate) fn socket(&self) -> &Socket {
        match &self.0 {
            Kind::Plain { socket, .. } => socket,
            Kind::Encrypted(tls) => tls.io.get_ref().0,
        }
    }

    pub(crate) fn socket_mut(&mut self) -> &mut Socket {
        match &mut self.0 {
            Kind::Plain { socket, .. } => socket,
            Kind::Encrypted(tls) => tls.io.get_mut().0,
        }
    }

    fn tls(&self) -> Option<&Encrypted> {
        match &self.0 {
            Kind::Plain { .. } => None,
            Kind::Encrypted(tls) => Some(tls),
        }
    }

    fn writer(&mut self) -> io::Result<Pin<&mut (dyn AsyncWrite + Unpin)>> {
        Ok(Pin::new(match &mut self.0 {
            Kind::Plain { socket, .. } => socket,
            Kind::Encrypted(tls) if tls.withdrawn.is_closed() => {
                return Err(io::ErrorKind::ConnectionAborted.into());
            }
            Kind::Encrypted(tls) => &mut tls.io,
        }))
    }
}

/// Accepts an end without TLS's closing message, which many clients leave out. Every protocol here notices a cut message.
fn any_end(read: io::Result<()>) -> io::Result<()> {
    read.or_else(
        |error| if error.kind() == io::ErrorKind::UnexpectedEof { Ok(()) } else { Err(explained(error)) },
    )
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match &mut self.0 {
            Kind::Plain { socket, .. } => Pin::new(socket).poll_read(cx, buf),
            Kind::Encrypted(tls) => {
                tls.withdrawn.check(cx)?;
                Pin::new(&mut tls.io).poll_read(cx, buf).map(any_end)
            }
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.writer()?.poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.writer()?.poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.writer()?.poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.writer()?.poll_shutdown(cx)
    }
}
