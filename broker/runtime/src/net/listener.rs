//! Opens listening sockets: one for each shard on the same address, so that the kernel distributes connections.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};

use socket2::{Domain, Protocol, SockRef, Socket, Type};

/// Connections that the kernel keeps for a shard that is busy.
const BACKLOG: i32 = 4096;

/// Like [`listen_alone`], with one descriptor for each of `shards`. If the kernel cannot distribute connections, all refer to one
/// socket, and the first shard that is free accepts a connection.
///
/// # Errors
/// The system's error; `AddrInUse` when another process listens there.
pub fn listen(address: SocketAddr, shards: u32) -> io::Result<(SocketAddr, Vec<TcpListener>)> {
    // The first socket listens before it shares its port. Otherwise two brokers could each get half of the connections.
    let (bound, first) = listen_alone(address)?;
    let mut listeners = vec![first];
    for _ in 1..shards {
        let next = join(&listeners[0]).or_else(|error| {
            tracing::debug!("shards share one socket at {bound}, because SO_REUSEPORT failed: {error}");
            listeners[0].try_clone()
        })?;
        listeners.push(next);
    }
    Ok((bound, listeners))
}

/// Listens on `address` with one socket. Port 0 takes a free port. `[::]` means all addresses of both families, also on a host
/// without IPv6.
///
/// # Errors
/// The system's error; `AddrInUse` when another process listens there.
pub fn listen_alone(mut address: SocketAddr) -> io::Result<(SocketAddr, TcpListener)> {
    let socket = match bind(address) {
        // Kernels and sandboxes without IPv6 return various errors.
        Err(error) if address.ip() == Ipv6Addr::UNSPECIFIED && error.kind() != io::ErrorKind::AddrInUse => {
            address.set_ip(Ipv4Addr::UNSPECIFIED.into());
            bind(address)
                .inspect(|_| tracing::info!("listening only on {address}: IPv6 is not available: {error}"))?
        }
        bound => bound?,
    };
    socket.listen(BACKLOG)?;
    let listener = TcpListener::from(socket);
    Ok((listener.local_addr()?, listener))
}

/// Accepts a connection. An IPv4 client has its IPv4 address, which a socket for both families reports as `::ffff:a.b.c.d`.
///
/// # Errors
/// The system's error.
pub async fn accept(listener: &tokio::net::TcpListener) -> io::Result<(tokio::net::TcpStream, SocketAddr)> {
    let (stream, mut client) = listener.accept().await?;
    client.set_ip(client.ip().to_canonical());
    Ok((stream, client))
}

/// Opens another socket on the port of `first`. This fails under gVisor, which ignores an option that is set after `bind`.
fn join(first: &TcpListener) -> io::Result<TcpListener> {
    // macOS accepts the option, but gives all connections to one of the sockets.
    if !cfg!(target_os = "linux") {
        return Err(io::ErrorKind::Unsupported.into());
    }
    SockRef::from(first).set_reuse_port(true)?;
    let address = first.local_addr()?;
    let next = socket(address)?;
    next.set_reuse_port(true)?;
    next.bind(&address.into())?;
    next.listen(BACKLOG)?;
    Ok(next.into())
}

fn bind(address: SocketAddr) -> io::Result<Socket> {
    let socket = socket(address)?;
    socket.bind(&address.into())?;
    Ok(socket)
}

fn socket(address: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    if address.is_ipv6() {
        // The default depends on net.ipv6.bindv6only.
        socket.set_only_v6(false)?;
    }
    // Connections of a process that has ended do not block the port; a listening socket does.
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use std::net::TcpStream;

    use super::*;

    #[test]
    fn shards_share_a_port_that_nobody_else_gets() {
        for shards in [1, 3] {
            let (address, listeners) = listen("127.0.0.1:0".parse().unwrap(), shards).unwrap();
            assert_eq!(listeners.len(), shards as usize);
            assert!(listeners.iter().all(|l| l.local_addr().unwrap() == address));
            TcpStream::connect(address).unwrap();
            for other in [1, 2] {
                let error = listen(address, other).unwrap_err();
                assert_eq!(error.kind(), io::ErrorKind::AddrInUse, "{shards} and {other}: {error}");
            }
            drop(listeners);
            listen(address, 2).unwrap();
        }
    }

    #[tokio::test]
    async fn an_ipv4_client_of_the_ipv6_wildcard_has_its_ipv4_address() {
        let (address, listener) = listen_alone("[::]:0".parse().unwrap()).unwrap();
        let client = TcpStream::connect((Ipv4Addr::LOCALHOST, address.port())).unwrap();
        let (_, seen) = accept(&tokio::net::TcpListener::from_std(listener).unwrap()).await.unwrap();
        assert_eq!(seen, client.local_addr().unwrap());
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn every_listener_of_a_port_gets_connections() {
        let (address, listeners) = listen("127.0.0.1:0".parse().unwrap(), 2).unwrap();
        let clients: Vec<_> = (0..64).map(|_| TcpStream::connect(address).unwrap()).collect();
        let taken: Vec<usize> =
            listeners.iter().map(|l| std::iter::from_fn(|| l.accept().ok()).count()).collect();
        assert_eq!(taken.iter().sum::<usize>(), clients.len());
        assert!(taken.iter().all(|&n| n > 0), "{taken:?}");
    }
}
