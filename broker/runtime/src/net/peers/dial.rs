//! Opens connections to other brokers: with TLS if this broker has a cluster key.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use caudal_broker_state::Member;
use caudal_net::dial::{Unconfirmed, Watched, connect, connect_with};
use caudal_net::resolver::Resolver;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::socket;
use crate::limits::{PEER_CONNECT_MS, PEER_FIRST_LOOKUP_MS, PEER_HELLO_MS};
use crate::net::socket::Socket;
use crate::net::tls::{Carries, Mode, Stream, Tls};

const CONNECT_LIMIT: Duration = Duration::from_millis(PEER_CONNECT_MS);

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
pub(super) async fn for_frames(tls: &Tls, address: &str) -> io::Result<(Stream, Unconfirmed)> {
    dial(tls, Carries::Frames, address, address).await
}

/// Connects for forwarded requests: to a broker's peer listener with TLS, or else to its gRPC listener.
///
/// # Errors
/// It is not reached, does not take requests, or is another broker.
pub async fn for_requests(tls: &Tls, to: &Member) -> io::Result<Watched<Stream>> {
    let (stream, chosen) = dial(tls, Carries::Requests, &to.peer_address, &to.address).await?;
    match stream.broker() {
        Some(found) if found != to.uuid => {
            Err(io::Error::other(format!("node {} is not at {}", to.id, to.peer_address)))
        }
        // The connection is pooled, so nothing else would move it away from a silent address.
        _ => Ok(Watched::with_limit(stream, chosen, Duration::from_millis(PEER_HELLO_MS))),
    }
}

async fn dial(
    tls: &Tls,
    carries: Carries,
    encrypted: &str,
    plaintext: &str,
) -> io::Result<(Stream, Unconfirmed)> {
    let mut unused = None;
    if tls.mode() != Mode::Open {
        let addresses = resolve(encrypted).await?;
        let connected = connect_with(&addresses, CONNECT_LIMIT, |tcp| handshake(tls, carries, tcp)).await;
        match connected.map_err(|error| name_lookup(encrypted, error))?? {
            (Some(stream), chosen) => return Ok((stream, chosen)),
            (None, chosen) => unused = Some(chosen),
        }
    }
    if tls.mode() == Mode::Required {
        return Err(io::Error::other(
            "it closed the connection during the TLS handshake, as a broker without the cluster key does: \
             copy cluster.key to it",
        ));
    }

    // A broker without the key responds by closing the connection. Its address must keep its place.
    if let Some(chosen) = unused {
        chosen.confirm();
    }
    let addresses = resolve(plaintext).await?;
    let (tcp, chosen) =
        connect(&addresses, CONNECT_LIMIT).await.map_err(|error| name_lookup(plaintext, error))?;
    socket::prepare(&tcp)?;
    Ok((tls.plaintext_peer(Socket::new(tcp)), chosen))
}

async fn handshake(tls: &Tls, carries: Carries, tcp: TcpStream) -> io::Result<Option<Stream>> {
    socket::prepare(&tcp)?;
    within(PEER_HELLO_MS, tls.connect(tcp, carries)).await
}

async fn resolve(address: &str) -> io::Result<Vec<SocketAddr>> {
    within(PEER_CONNECT_MS, RESOLVER.resolve(address)).await.map_err(|error| name_lookup(address, error))
}

/// Blames the name lookup, if it has a problem.
fn name_lookup(address: &str, error: io::Error) -> io::Error {
    match RESOLVER.problem(address) {
        Some(problem) => io::Error::new(error.kind(), problem),
        None => error,
    }
}

/// The result of `work`, or `TimedOut`.
pub(super) async fn within<T>(ms: u64, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout(Duration::from_millis(ms), work).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}
