//! Opens connections to other brokers: with TLS if this broker has a cluster key.

use std::io;
use std::time::Duration;

use caudal_broker_state::Member;
use caudal_proto::resolver::Resolver;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::socket;
use crate::limits::{PEER_CONNECT_MS, PEER_FIRST_LOOKUP_MS, PEER_HELLO_MS};
use crate::net::socket::Socket;
use crate::net::tls::{Carries, Mode, Stream, Tls};

/// An address is kept however old it is, because the hello shows whether it now belongs to another broker.
static RESOLVER: Resolver = Resolver::new(Duration::MAX);

/// Looks up names ahead of a check that tries each broker only once, which slow lookups would otherwise skip.
pub async fn await_lookups(addresses: Vec<String>) {
    let mut lookups = JoinSet::new();
    for address in addresses {
        lookups.spawn(async move { within(PEER_FIRST_LOOKUP_MS, RESOLVER.resolve(&address)).await });
    }
    lookups.join_all().await;
}

/// Whether the last lookup of this address failed, or the first one has not completed.
pub(crate) fn is_unresolved(address: &str) -> bool {
    RESOLVER.problem(address).is_some()
}

/// Connects for a hello to the peer listener at `address`.
pub(super) async fn for_frames(tls: &Tls, address: &str) -> io::Result<Stream> {
    dial(tls, Carries::Frames, address, address).await
}

/// Connects for forwarded requests: to a broker's peer listener with TLS, or else to its gRPC listener.
///
/// # Errors
/// It is not reached, does not take requests, or is another broker.
pub async fn for_requests(tls: &Tls, to: &Member) -> io::Result<Stream> {
    let stream = dial(tls, Carries::Requests, &to.peer_address, &to.address).await?;
    match stream.broker() {
        Some(found) if found != to.uuid => {
            Err(io::Error::other(format!("node {} is not at {}", to.id, to.peer_address)))
        }
        _ => Ok(stream),
    }
}

async fn dial(tls: &Tls, carries: Carries, encrypted: &str, plaintext: &str) -> io::Result<Stream> {
    if tls.mode() != Mode::Open {
        let handshake = Box::pin(tls.connect(connect(encrypted).await?, carries));
        if let Some(stream) = within(PEER_HELLO_MS, handshake).await? {
            return Ok(stream);
        }
    }
    if tls.mode() == Mode::Required {
        return Err(io::Error::other(
            "it closed the connection during the TLS handshake, as a broker without the cluster key does: \
             copy cluster.key to it",
        ));
    }
    Ok(tls.plaintext_peer(Socket::new(connect(plaintext).await?)))
}

async fn connect(address: &str) -> io::Result<TcpStream> {
    let name_lookup = |error: io::Error| match RESOLVER.problem(address) {
        Some(problem) => io::Error::new(error.kind(), problem),
        None => error,
    };
    let resolved = within(PEER_CONNECT_MS, RESOLVER.resolve(address)).await.map_err(name_lookup)?;
    let tcp = within(PEER_CONNECT_MS, TcpStream::connect(resolved.as_slice())).await.map_err(name_lookup)?;
    socket::prepare(&tcp)?;
    Ok(tcp)
}

/// The result of `work`, or `TimedOut`.
pub(super) async fn within<T>(ms: u64, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout(Duration::from_millis(ms), work).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}
