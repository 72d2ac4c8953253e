//! Connections to addresses on loopback that drop packets, refuse, or never respond.

#![allow(clippy::unwrap_used, reason = "what fails in a test's helper fails the test")]

use std::io::ErrorKind;
use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicU8, Ordering};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket};

use super::*;

/// It only ends a test that hangs.
const LIMIT: Duration = Duration::from_secs(60);

/// A socket that refuses connections. Each has its own IP address, because the process remembers silent ones.
fn closed() -> (SocketAddr, TcpSocket) {
    static NEXT: AtomicU8 = AtomicU8::new(1);
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind((Ipv4Addr::new(127, 0, 1, NEXT.fetch_add(1, Ordering::Relaxed)), 0).into()).unwrap();
    (socket.local_addr().unwrap(), socket)
}

fn silent() -> (SocketAddr, TcpListener) {
    let (address, socket) = closed();
    (address, socket.listen(16).unwrap())
}

/// Linux drops the packets for a listener whose backlog is full.
async fn dropping() -> (SocketAddr, (TcpListener, TcpStream)) {
    let (address, socket) = closed();
    let listener = socket.listen(0).unwrap();
    (address, (listener, TcpStream::connect(address).await.unwrap()))
}

/// Sends one byte on each connection, and keeps it open.
fn healthy() -> SocketAddr {
    let (address, listener) = silent();
    tokio::spawn(async move {
        let mut open = Vec::new();
        while let Ok((mut tcp, _)) = listener.accept().await {
            let _ = tcp.write_u8(1).await;
            open.push(tcp);
        }
    });
    address
}

async fn greeting(mut tcp: TcpStream) -> io::Result<SocketAddr> {
    within(LIMIT, tcp.read_u8()).await?;
    tcp.peer_addr()
}

#[tokio::test]
async fn a_healthy_first_address_gets_every_connection() {
    let (second, unused) = silent();
    let addresses = [healthy(), second];
    for _ in 0..3 {
        let (tcp, address) = connect(&addresses, LIMIT).await.unwrap();
        Watched::new(tcp, address).read_u8().await.unwrap();
        // After this time, an address that was not confirmed would lose its place.
        sleep(ACCEPT_PATIENCE).await;
        assert_eq!(order::arrange(&addresses), addresses);
    }
    assert_eq!(unused.into_std().unwrap().accept().unwrap_err().kind(), ErrorKind::WouldBlock);
}

#[tokio::test]
async fn one_call_passes_every_kind_of_bad_address_and_the_next_begins_at_the_good_one() {
    let (dropping, _dropping) = dropping().await;
    let (closed, _closed) = closed();
    let (silent, _silent) = silent();
    let addresses = [dropping, closed, silent, healthy()];
    let (reached, address) = connect_with(&addresses, LIMIT, greeting).await.unwrap().unwrap();
    assert_eq!(reached, addresses[3]);
    address.confirm();
    assert_eq!(order::arrange(&addresses)[0], reached);
}

#[tokio::test]
async fn each_retry_begins_at_the_next_address() {
    let listeners = [silent(), silent(), silent()];
    let addresses = listeners.each_ref().map(|(address, _)| *address);
    for expected in addresses.iter().cycle().take(4) {
        let (tcp, address) = connect(&addresses, LIMIT).await.unwrap();
        assert_eq!(tcp.peer_addr().unwrap(), *expected);
        let error = Watched::with_limit(tcp, address, ACCEPT_PATIENCE).read_u8().await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::TimedOut);
    }
}

#[tokio::test]
async fn the_limit_spares_an_only_address_and_one_that_has_responded() {
    let (only, _only) = silent();
    let (tcp, address) = connect(&[only], LIMIT).await.unwrap();
    let alone = Watched::with_limit(tcp, address, Duration::ZERO);

    let (tcp, address) = connect(&[healthy(), healthy()], LIMIT).await.unwrap();
    tcp.readable().await.unwrap();
    let mut responsive = Watched::with_limit(tcp, address, Duration::ZERO);
    responsive.read_u8().await.unwrap();

    for mut stream in [alone, responsive] {
        assert!(timeout(ACCEPT_PATIENCE, stream.read_u8()).await.is_err());
    }
}

#[tokio::test]
async fn a_slow_handshake_survives_the_failure_of_the_other_addresses() {
    let (closed, _closed) = closed();
    let slow = |tcp| async {
        sleep(HANDSHAKE_PATIENCE + ACCEPT_PATIENCE).await;
        greeting(tcp).await
    };
    assert!(connect_with(&[healthy(), closed], LIMIT, slow).await.unwrap().is_ok());
}

#[tokio::test]
async fn a_rejected_handshake_is_reported_although_another_address_drops_packets() {
    let (dropping, _dropping) = dropping().await;
    let reject = |_| async { Err::<(), _>("untrusted") };
    let result = connect_with(&[dropping, healthy()], LIMIT, reject).await;
    assert_eq!(result.unwrap().unwrap_err(), "untrusted");
}

#[tokio::test]
async fn a_name_refuses_connections_only_if_no_address_timed_out() {
    let (dropping, _dropping) = dropping().await;
    let (first, _first) = closed();
    let (second, _second) = closed();
    for (addresses, limit, expected) in [
        (vec![first, second], LIMIT, ErrorKind::ConnectionRefused),
        (vec![first, dropping, second], ACCEPT_PATIENCE, ErrorKind::TimedOut),
        (Vec::new(), LIMIT, ErrorKind::NotFound),
    ] {
        assert_eq!(connect(&addresses, limit).await.unwrap_err().kind(), expected);
    }
}

#[test]
fn families_alternate_and_duplicates_are_removed() {
    let parse = |list: &str| list.split(' ').map(|it| it.parse().unwrap()).collect::<Vec<SocketAddr>>();
    let found = parse("[::1]:1 [::1]:2 [::1]:3 127.0.0.1:1 127.0.0.1:1");
    assert_eq!(order::arrange(&found), parse("[::1]:1 127.0.0.1:1 [::1]:2 [::1]:3"));
}
