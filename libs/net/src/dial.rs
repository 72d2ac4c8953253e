//! Connects to a name that has several addresses, of which some may drop packets or never respond.
//!
//! Attempts are staggered as in RFC 8305, so a healthy first address gets the only connection. An address that has not
//! responded is tried last from then on, so a caller's retry begins at the next one.

mod order;
#[cfg(all(test, target_os = "linux"))]
mod tests;
mod watched;

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use tokio::net::{TcpStream, lookup_host};
use tokio::time::{sleep, timeout};

pub use order::responded;
pub use watched::Watched;

/// How long an address has to accept a connection before the next one is tried as well. RFC 8305 recommends this value.
const ACCEPT_PATIENCE: Duration = Duration::from_millis(250);

/// The same for a handshake, which takes several round trips.
const HANDSHAKE_PATIENCE: Duration = Duration::from_secs(1);

/// The address of a new connection, which counts as silent until it is confirmed.
#[derive(Debug)]
#[must_use = "an address that is never confirmed is tried last"]
pub struct Unconfirmed(Option<SocketAddr>);

impl Unconfirmed {
    /// Call it when the server has responded. Accepting a connection proves little: the kernel or a proxy may have done that.
    pub fn confirm(self) {
        if let Some(address) = self.0 {
            responded(address);
        }
    }
}

/// The addresses of a host, for callers whose timeouts are too long to need a [`Resolver`](crate::resolver::Resolver).
///
/// # Errors
/// The lookup failed.
pub async fn look_up(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    Ok(lookup_host((host.to_owned(), port)).await?.collect())
}

/// Whether a request that has timed out is worth repeating: an address of its host is silent, and another one may not be.
///
/// Without TLS there is no handshake, so only a request shows that an address is silent.
pub async fn has_better_address(host: &str, port: u16) -> bool {
    let addresses = within(HANDSHAKE_PATIENCE, look_up(host, port)).await.unwrap_or_default();
    addresses.iter().any(order::is_silent) && !addresses.iter().all(order::is_silent)
}

/// Connects to the first address that accepts, and sets `TCP_NODELAY`. `limit` applies to each address.
///
/// # Errors
/// No address accepted a connection.
pub async fn connect(addresses: &[SocketAddr], limit: Duration) -> io::Result<(TcpStream, Unconfirmed)> {
    Candidates::new(addresses, limit).first_to_accept().await
}

/// Like [`connect`], with a handshake. While one is overdue, the next address gets one too, so it must have no side effects.
///
/// The inner result is that of the first handshake to end. A rejection is final: waiting for another address would hide it.
///
/// # Errors
/// No address accepted a connection.
pub async fn connect_with<T, E, F: Future<Output = Result<T, E>>>(
    addresses: &[SocketAddr],
    limit: Duration,
    mut handshake: impl FnMut(TcpStream) -> F,
) -> io::Result<Result<(T, Unconfirmed), E>> {
    let mut candidates = Candidates::new(addresses, limit);
    let mut handshakes = Vec::new();
    let mut accepted = candidates.first_to_accept().await?;
    let (address, result) = loop {
        handshakes.push((accepted.1, Box::pin(handshake(accepted.0))));
        let another = async {
            sleep(HANDSHAKE_PATIENCE).await;
            candidates.first_to_accept().await
        };

        // If no other address accepts, the handshakes in progress continue.
        tokio::select! {
            biased;
            ended = first_to_end(&mut handshakes) => break ended,
            Ok(next) = another => accepted = next,
        }
    };
    Ok(result.map(|connection| (connection, address)))
}

/// The addresses that have neither accepted nor failed, in the order in which they are tried.
struct Candidates {
    waiting: VecDeque<SocketAddr>,
    /// A name with one address needs no bookkeeping.
    are_several: bool,
    limit: Duration,
}

impl Candidates {
    fn new(addresses: &[SocketAddr], limit: Duration) -> Candidates {
        let waiting = order::arrange(addresses);
        Candidates { are_several: waiting.len() > 1, waiting, limit }
    }

    async fn first_to_accept(&mut self) -> io::Result<(TcpStream, Unconfirmed)> {
        let mut attempts = Vec::new();
        let mut errors = Vec::new();
        while !self.waiting.is_empty() || !attempts.is_empty() {
            if let Some(address) = self.waiting.pop_front() {
                if self.are_several {
                    order::attempted(address);
                }
                attempts.push((address, Box::pin(within(self.limit, TcpStream::connect(address)))));
            }

            // Both a failure and a delay start the next attempt.
            match timeout(ACCEPT_PATIENCE, first_to_end(&mut attempts)).await {
                Ok((address, Ok(tcp))) => {
                    tcp.set_nodelay(true)?;
                    self.waiting.extend(attempts.iter().map(|(overtaken, _)| *overtaken));
                    return Ok((tcp, Unconfirmed(self.are_several.then_some(address))));
                }
                Ok((_, Err(error))) => errors.push(error),
                Err(_) => {}
            }
        }

        // Brokers take a refusal to mean that the process has exited. It may still run behind an address that timed out.
        let rank = |error: &io::Error| match error.kind() {
            io::ErrorKind::TimedOut => 0,
            io::ErrorKind::ConnectionRefused => 1,
            _ => 2,
        };
        let no_address = || io::Error::new(io::ErrorKind::NotFound, "the name has no address");
        Err(errors.into_iter().min_by_key(rank).unwrap_or_else(no_address))
    }
}

/// Removes the first future that ends, and returns its key and its output.
async fn first_to_end<K, F: Future>(futures: &mut Vec<(K, Pin<Box<F>>)>) -> (K, F::Output) {
    poll_fn(|context| {
        for index in 0..futures.len() {
            if let Poll::Ready(output) = futures[index].1.as_mut().poll(context) {
                return Poll::Ready((futures.remove(index).0, output));
            }
        }
        Poll::Pending
    })
    .await
}

async fn within<T>(limit: Duration, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout(limit, work).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}
