//! Counts the connections of each client to one listener.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::OwnedSemaphorePermit;

/// What one connection holds of the limits, until it is dropped.
#[derive(Debug)]
pub(crate) struct Room {
    _permit: OwnedSemaphorePermit,
    /// `None` for another broker: the peer listener limits those.
    client: Option<(Arc<Clients>, IpAddr)>,
}

/// How many connections each client has: a single one may not take all. A client is an address.
#[derive(Debug)]
pub(super) struct Clients {
    max: usize,
    connections: Mutex<BTreeMap<IpAddr, Own>>,
}

/// The connections of one client.
#[derive(Debug, Default)]
struct Own {
    open: usize,
    /// It was logged that the client has too many.
    told: bool,
}

impl Room {
    /// For a connection of another broker.
    pub(super) fn of_broker(permit: OwnedSemaphorePermit) -> Room {
        Room { _permit: permit, client: None }
    }
}

impl Clients {
    /// Each client may have `max` connections.
    pub(super) fn new(max: usize) -> Arc<Clients> {
        Arc::new(Clients { max, connections: Mutex::default() })
    }

    /// Adds a connection of a client; `None` if the client has too many.
    pub(super) fn room(self: &Arc<Self>, client: IpAddr, permit: OwnedSemaphorePermit) -> Option<Room> {
        let mut all = self.connections.lock();
        let own = all.entry(client).or_default();
        if own.open >= self.max {
            if !std::mem::replace(&mut own.told, true) {
                tracing::warn!(
                    %client,
                    "closing a connection: its client already has {} connections to this listener, half of the \
                     limit. Clients behind one proxy or NAT count as one; a higher ulimit -n (LimitNOFILE) \
                     or memory_bytes may allow more",
                    own.open
                );
            }
            return None;
        }
        own.open += 1;
        Some(Room { _permit: permit, client: Some((Arc::clone(self), client)) })
    }
}

impl Drop for Room {
    fn drop(&mut self) {
        let Some((clients, client)) = &self.client else { return };
        let mut all = clients.connections.lock();
        if let Some(own) = all.get_mut(client) {
            own.open -= 1;
            if own.open == 0 {
                all.remove(client);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::Semaphore;

    use super::*;

    #[test]
    fn why_a_connection_is_closed_is_told_once_and_not_before() {
        let clients = Clients::new(1);
        let (permits, client) = (Arc::new(Semaphore::new(9)), IpAddr::from([10, 0, 0, 1]));
        let room = || clients.room(client, Arc::clone(&permits).try_acquire_owned().unwrap());
        let told = || clients.connections.lock().get(&client).map(|own| own.told);
        let first = room();
        assert_eq!((first.is_some(), told()), (true, Some(false)));
        assert_eq!((room().is_none(), told()), (true, Some(true)));
        drop(first);
        assert_eq!((told(), permits.available_permits()), (None, 9));
    }
}
