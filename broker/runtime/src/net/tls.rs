//! TLS of all listeners and between brokers. The first byte of a connection tells TLS from plaintext.
//!
//! # Invariants
//! * Without a cluster key nothing is encrypted, and no byte is looked at.
//! * [`Proof::Broker`] exists only on connections of peer listeners.
//! * A broker falls back to plaintext only in [`Mode::Optional`], and never because of a certificate.
//! * A connection ends when the authority of the other side's certificate is withdrawn.

mod files;
mod generation;
mod java_subject;
mod renewal;
mod stream;
#[cfg(test)]
pub(super) mod tests;
mod trust;

use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use caudal_net::authority::{Authority, AuthorityHash};
use caudal_net::tls::{ALPN_H2, FIRST_BYTE, explain, explained};
use parking_lot::{Mutex, MutexGuard};
use rustls::pki_types::{CertificateDer, UnixTime};
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, watch};
use tokio_rustls::{LazyConfigAcceptor, TlsConnector, TlsStream};

use super::socket::Socket;
use crate::limits::TLS_HANDSHAKES_AT_ONCE;
use crate::net::closer::Closer;
pub use files::TlsError;
use generation::Generation;
pub use java_subject::java_subject;
pub use renewal::Renewal;
pub use stream::{Detached, Stream};

/// What a broker demands of those that connect.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Mode {
    /// It has no cluster key.
    #[default]
    Open,
    /// It has one, and `security.require` is false.
    Optional,
    /// It has one.
    Required,
}

/// What the other side of a connection has proved in its handshake.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Proof {
    /// There was no handshake.
    Plaintext,
    /// TLS without a client certificate.
    Encrypted,
    /// It is a broker with the cluster key.
    Broker,
    /// It is a client with the cluster key.
    Operator,
    /// It has a certificate from the cluster key, for the user with this id.
    User(u64),
    /// It has a certificate from `tls.client_authority`.
    Subject {
        /// Its subject in the form of RFC 4514.
        subject: Arc<str>,
        /// The same subject as [`java_subject`] spells it.
        in_java: Option<Arc<str>>,
    },
}

/// The kinds of listeners.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Port {
    Grpc,
    Kafka,
    Kinesis,
    Registry,
    Http,
    Peer,
}

/// What a connection to a peer listener is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Carries {
    /// A hello, and then envelopes or questions.
    Frames,
    /// Forwarded gRPC requests.
    Requests,
}

/// The TLS of one broker. The default is that of a broker without a cluster key.
#[derive(Debug, Default)]
pub struct Tls {
    mode: Mode,
    current: watch::Sender<Option<Arc<Generation>>>,
    verified: Mutex<Vec<Verified>>,
    /// Each plaintext connection with another broker holds a clone.
    plaintext_peers: Arc<()>,
}

/// A connection whose other side has shown a certificate.
#[derive(Debug)]
struct Verified {
    chain: Vec<CertificateDer<'static>>,
    by: Arc<Generation>,
    closer: Weak<Closer>,
}

impl Tls {
    /// What it demands.
    pub fn mode(&self) -> Mode {
        self.mode
    }

    /// The hashes of its cluster keys; the first signs.
    pub fn authorities(&self) -> Vec<String> {
        self.generation().iter().flat_map(|current| &current.authorities).map(ToString::to_string).collect()
    }

    /// The cluster key with this hash, unless it has been dropped.
    pub fn authority(&self, hash: AuthorityHash) -> Option<Authority> {
        self.generation()?.trust.key.authorities().iter().find(|key| key.hash() == hash).cloned()
    }

    /// The first of them.
    pub fn signer(&self) -> Option<AuthorityHash> {
        self.generation().map(|current| current.authorities[0])
    }

    /// Waits until the first cluster key is not `key`.
    pub(super) async fn signer_differs(&self, key: Option<AuthorityHash>) {
        let mut changes = self.current.subscribe();
        while self.signer() == key && changes.changed().await.is_ok() {}
    }

    /// When the certificate for clients expires, since 1970.
    pub fn expires(&self) -> Option<Duration> {
        self.generation().map(|current| current.expires)
    }

    /// How many plaintext connections with other brokers are open.
    pub fn plaintext_peers(&self) -> usize {
        Arc::strong_count(&self.plaintext_peers) - 1
    }

    /// A connection with another broker that stays plaintext.
    pub(super) fn plaintext_peer(&self, socket: Socket) -> Stream {
        Stream::plain(socket, Some(Arc::clone(&self.plaintext_peers)))
    }

    /// Makes the handshake with a peer listener; `None` if that closes the connection, as one without a key does. The caller
    /// limits the time.
    pub(super) async fn connect(&self, tcp: TcpStream, carries: Carries) -> io::Result<Option<Stream>> {
        let Some(current) = self.generation() else { return Ok(None) };
        let mut config = current.outgoing.clone();
        config.alpn_protocols.extend((carries == Carries::Requests).then(|| ALPN_H2.to_vec()));
        let name = tcp.peer_addr()?.ip().into();
        let mut stream = match TlsConnector::from(Arc::new(config)).connect(name, Socket::new(tcp)).await {
            Ok(io) => self.established(io.into(), current),
            Err(error)
                if matches!(error.kind(), io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset) =>
            {
                return Ok(None);
            }
            Err(error) => return Err(io::Error::other(explain(&error))),
        };
        if stream.proof() != Proof::Broker {
            return Err(io::Error::other("this is a client listener, not a broker's peer.listen address"));
        }
        if carries == Carries::Requests {
            // A gRPC server speaks first. If none takes the connection, the caller knows that no request was carried out.
            stream.answered().await?;
        }
        Ok(Some(stream))
    }

    fn established(&self, io: TlsStream<Socket>, by: Arc<Generation>) -> Stream {
        let chain = io.get_ref().1.peer_certificates().unwrap_or_default().to_vec();
        let proof = chain.first().map_or(Proof::Encrypted, |first| by.trust.proof(first));
        let closer = Arc::default();
        if !chain.is_empty() {
            self.verified().push(Verified { chain, by, closer: Arc::downgrade(&closer) });
        }
        Stream::encrypted(io, proof, closer)
    }

    /// Closes the connections whose certificates would not be accepted any more.
    fn close_withdrawn(&self, now: Duration) {
        let Some(current) = self.generation() else { return };
        // Taken out, so that no shard waits for the lock while signatures are verified.
        let mut open = std::mem::take(&mut *self.verified());
        open.retain_mut(|one| {
            let Some(closer) = one.closer.upgrade() else { return false };
            let holds = Arc::ptr_eq(&one.by, &current)
                || current.trust.still_holds(&one.chain, UnixTime::since_unix_epoch(now));
            one.by = Arc::clone(&current);
            if !holds {
                closer.close();
            }
            holds
        });
        self.verified().append(&mut open);
    }

    fn generation(&self) -> Option<Arc<Generation>> {
        self.current.borrow().clone()
    }

    fn verified(&self) -> MutexGuard<'_, Vec<Verified>> {
        self.verified.lock()
    }
}

/// Makes the handshakes of one listener on one thread.
#[derive(Debug)]
pub struct Acceptor {
    tls: Arc<Tls>,
    port: Port,
    turns: Semaphore,
}

impl Acceptor {
    /// For a listener of this kind.
    pub fn new(tls: &Arc<Tls>, port: Port) -> Acceptor {
        Acceptor { tls: Arc::clone(tls), port, turns: Semaphore::new(TLS_HANDSHAKES_AT_ONCE) }
    }

    /// Makes the handshake if the other side begins one. The caller limits the time, and decides about plaintext.
    ///
    /// # Errors
    /// The connection or its handshake fails.
    pub async fn accept(&self, tcp: TcpStream) -> io::Result<Stream> {
        self.accept_socket(Socket::new(tcp)).await
    }

    pub(super) async fn accept_socket(&self, socket: Socket) -> io::Result<Stream> {
        let mut first = [0];
        match self.tls.generation() {
            // In a box, so that a connection that has sent nothing does not take the memory of a handshake.
            Some(current) if socket.tcp()?.peek(&mut first).await? > 0 && first == [FIRST_BYTE] => {
                Box::pin(self.handshake(socket, current)).await.map_err(explained)
            }
            _ if self.port == Port::Peer => Ok(self.tls.plaintext_peer(socket)),
            _ => Ok(Stream::plain(socket, None)),
        }
    }

    async fn handshake(&self, socket: Socket, current: Arc<Generation>) -> io::Result<Stream> {
        let hello = LazyConfigAcceptor::new(rustls::server::Acceptor::default(), socket).await?;
        let answered = self.in_turn(|| hello.into_stream(current.listener(self.port))).await;
        Ok(self.tls.established(answered.await?.into(), current))
    }

    /// Runs the key exchange and the signature, after the thread's other tasks. A turn never includes a wait for the client, so
    /// slow clients cannot take them all.
    async fn in_turn<T>(&self, compute: impl FnOnce() -> T) -> T {
        let _turn = self.turns.acquire().await;
        tokio::task::yield_now().await;
        compute()
    }
}
