//! Lets another thread disconnect the clients of a blocked shard, so that they fail over as after a crash.
//!
//! # Invariants
//! * A descriptor is removed from [`ClientSockets`] before it is closed, and other threads use it only under the lock. So they
//!   never use a number that has been reused for something else.
//! * Reads and writes do not take the lock.
#![expect(unsafe_code, reason = "a duplicate of each descriptor would halve the connection limit")]

use std::collections::BTreeMap;
use std::io;
use std::net::Shutdown;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, RawFd};
use std::sync::Arc;

use parking_lot::Mutex;
use socket2::SockRef;

/// The connections that one call rejects for each listener, so that clients cannot keep its thread busy.
const REJECTED_AT_ONCE: usize = 256;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Listener,
    Connection,
}

/// All sockets on which the shards serve clients or forwarded requests.
#[derive(Debug, Default)]
pub struct ClientSockets(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    descriptors: BTreeMap<RawFd, Role>,
    is_suspended: bool,
}

impl ClientSockets {
    /// Resets all connections, and rejects new ones until [`ClientSockets::resume`]. It must be called repeatedly, because the
    /// kernel keeps queueing connections for a blocked shard.
    pub(crate) fn suspend(&self) {
        let mut state = self.0.lock();
        let was_suspended = std::mem::replace(&mut state.is_suspended, true);
        for (descriptor, role) in &state.descriptors {
            // SAFETY: its `Tracked` cannot close the descriptor without the lock, which is held until the borrow ends.
            let socket = unsafe { BorrowedFd::borrow_raw(*descriptor) };
            match role {
                Role::Listener => reject_queued(socket),
                Role::Connection if was_suspended => {}
                Role::Connection => reset(socket),
            }
        }
    }

    pub(crate) fn resume(&self) {
        self.0.lock().is_suspended = false;
    }
}

/// The listener is non-blocking. It stays open, so that no other process can take its port.
fn reject_queued(listener: BorrowedFd<'_>) {
    for _ in 0..REJECTED_AT_ONCE {
        let Ok((connection, _)) = SockRef::from(&listener).accept() else { return };
        reset(connection.as_fd());
    }
}

/// Ends a connection without closing its descriptor. Errors are ignored, because the connection may have ended already.
fn reset(connection: BorrowedFd<'_>) {
    // On Linux this also discards unread requests, which would otherwise run long after their clients have retried elsewhere.
    let _ = caudal_broker_fs::platform::disconnect(connection);
    let _ = SockRef::from(&connection).shutdown(Shutdown::Both);
}

/// Owns a socket that may be one of the [`ClientSockets`].
#[derive(Debug)]
pub(crate) struct Tracked<T> {
    /// Declared first, so that it is dropped before the socket is closed.
    entry: Option<Entry>,
    socket: T,
}

#[derive(Debug)]
struct Entry {
    sockets: Arc<ClientSockets>,
    descriptor: RawFd,
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.sockets.0.lock().descriptors.remove(&self.descriptor);
    }
}

impl<T: AsFd> Tracked<T> {
    pub(crate) fn new(socket: T) -> Self {
        Tracked { entry: None, socket }
    }

    /// Adds the socket to `sockets`. That fails for a connection while they are suspended.
    pub(crate) fn track(&mut self, sockets: &Arc<ClientSockets>, role: Role) -> io::Result<()> {
        assert!(self.entry.is_none(), "invariant: a socket is tracked once");
        let mut state = sockets.0.lock();
        if state.is_suspended && role == Role::Connection {
            return Err(io::Error::other("this broker rejects clients while its writes are blocked"));
        }
        let descriptor = self.socket.as_fd().as_raw_fd();
        let previous = state.descriptors.insert(descriptor, role);
        assert!(previous.is_none(), "invariant: a closed descriptor is not tracked");
        self.entry = Some(Entry { sockets: Arc::clone(sockets), descriptor });
        Ok(())
    }

    /// Changes the type of a connection. It is not tracked meanwhile, because a failed conversion closes it.
    pub(crate) fn convert<U: AsFd>(mut self, convert: fn(T) -> io::Result<U>) -> io::Result<Tracked<U>> {
        let sockets = self.entry.take().map(|entry| Arc::clone(&entry.sockets));
        let mut converted = Tracked::new(convert(self.socket)?);
        if let Some(sockets) = sockets {
            converted.track(&sockets, Role::Connection)?;
        }
        Ok(converted)
    }

    pub(crate) fn get(&self) -> &T {
        &self.socket
    }

    /// For reads and writes. The caller must not replace the socket.
    pub(super) fn get_mut(&mut self) -> &mut T {
        &mut self.socket
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_released_descriptor_is_left_alone() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (mut server, _) = listener.accept().unwrap();
        let sockets = Arc::<ClientSockets>::default();
        // The number outlives its entry, as it does when another socket reuses it.
        Tracked::new(&server).track(&sockets, Role::Connection).unwrap();
        sockets.suspend();
        server.write_all(b"x").unwrap();
        client.read_exact(&mut [0]).unwrap();
    }
}
