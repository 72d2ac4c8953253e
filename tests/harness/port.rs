//! Reserves ports for listeners whose address must be known before their broker runs, or must survive its restart.

use std::io;
use std::sync::Mutex;

use tokio::net::TcpSocket;

/// A port of the loopback interface, reserved until this is dropped.
///
/// Its socket is bound but does not listen. So Linux gives the port to no other socket, and refuses connections to it. A
/// listener that names the port and sets `SO_REUSEADDR`, as brokers do, can still use it.
#[derive(Debug)]
pub struct Port {
    _socket: TcpSocket,
    number: u16,
}

impl Port {
    /// Reserves any free port.
    pub fn reserve() -> io::Result<Port> {
        let socket = TcpSocket::new_v4()?;
        socket.bind(([127, 0, 0, 1], 0).into())?;
        socket.set_reuseaddr(true)?;
        Ok(Port { number: socket.local_addr()?.port(), _socket: socket })
    }

    /// HOST:PORT.
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.number)
    }
}

/// A port that stays reserved until this process exits.
pub fn free() -> io::Result<u16> {
    static RESERVED: Mutex<Vec<Port>> = Mutex::new(Vec::new());
    let port = Port::reserve()?;
    let number = port.number;
    RESERVED.lock().expect("a push does not panic").push(port);
    Ok(number)
}

#[test]
fn a_port_stays_reserved_before_and_after_its_listener() {
    use std::net::{TcpListener, TcpStream};

    let address = ([127, 0, 0, 1], free().unwrap()).into();
    let is_reserved = || TcpSocket::new_v4().unwrap().bind(address).is_err();
    assert!(is_reserved());
    assert_eq!(TcpStream::connect(address).unwrap_err().kind(), io::ErrorKind::ConnectionRefused);
    drop(TcpListener::bind(address).unwrap());
    assert!(is_reserved());
}
