//! Limits the connections of the broker, and those of each client address (ADR 77).

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::limits::CONNECTIONS_RESERVED_PER_LISTENER;

/// The connections that one listener may have at a time, on all shards.
#[derive(Debug, Clone)]
pub struct ConnectionLimit {
    /// All listeners use this pool first.
    shared: Arc<Pool>,
    /// Keeps this listener reachable while the clients of another one fill the shared pool.
    reserve: Arc<Pool>,
}

/// A number of connections, of which one client address may have half.
#[derive(Debug)]
struct Pool {
    max: usize,
    permits: Arc<Semaphore>,
    clients: Mutex<BTreeMap<IpAddr, Client>>,
}

#[derive(Debug, Default)]
struct Client {
    open: usize,
    has_been_rejected: bool,
}

/// Counts one connection of a client in a pool, until it is dropped.
#[derive(Debug)]
struct Claim {
    pool: Arc<Pool>,
    client: IpAddr,
}

/// What one connection holds of the limits, until it is dropped.
#[derive(Debug)]
pub(crate) struct Room {
    _permit: OwnedSemaphorePermit,
    /// `None` for another broker: the peer listener limits those.
    _claim: Option<Claim>,
}

impl Room {
    /// For a connection of another broker.
    pub(super) fn of_broker(permit: OwnedSemaphorePermit) -> Room {
        Room { _permit: permit, _claim: None }
    }
}

impl ConnectionLimit {
    /// A pool of `max` connections, without a reserve.
    pub fn new(max: usize) -> ConnectionLimit {
        ConnectionLimit { shared: Pool::new(max), reserve: Pool::new(0) }
    }

    /// The limit of a listener that shares this pool, and has a reserve of its own.
    pub fn for_listener(&self) -> ConnectionLimit {
        let reserve = Pool::new(CONNECTIONS_RESERVED_PER_LISTENER);
        ConnectionLimit { shared: Arc::clone(&self.shared), reserve }
    }

    /// The free connections of the shared pool, and its size.
    pub(super) fn gauge(&self) -> (Weak<Semaphore>, usize) {
        (Arc::downgrade(&self.shared.permits), self.shared.max)
    }

    /// Waits for a free connection. Returns `None` if the client has too many.
    pub(super) async fn admit(&self, client: IpAddr) -> Option<Room> {
        let Some(claim) = self.shared.claim(client) else {
            // This client must not wait, because the listener's other clients would wait behind it.
            let room = self.reserve.claim(client).and_then(Claim::try_acquire);
            if room.is_none() && self.shared.is_first_rejection(client) {
                tracing::warn!(
                    %client,
                    "closing a connection: its client already has {} connections to this broker, half of the \
                     limit. Clients behind one proxy or NAT count as one; a higher ulimit -n (LimitNOFILE) \
                     or memory_bytes may allow more",
                    self.shared.max_per_client()
                );
            }
            return room;
        };
        tokio::select! {
            biased;
            room = claim.acquire() => room,
            Some(room) = async { self.reserve.claim(client)?.acquire().await } => Some(room),
        }
    }
}

impl Pool {
    fn new(max: usize) -> Arc<Pool> {
        Arc::new(Pool { max, permits: Arc::new(Semaphore::new(max)), clients: Mutex::default() })
    }

    fn max_per_client(&self) -> usize {
        self.max.div_ceil(2)
    }

    /// Returns `None` if the client has its half.
    fn claim(self: &Arc<Self>, client: IpAddr) -> Option<Claim> {
        let mut clients = self.clients.lock();
        if clients.get(&client).map_or(0, |known| known.open) >= self.max_per_client() {
            return None;
        }
        clients.entry(client).or_default().open += 1;
        Some(Claim { pool: Arc::clone(self), client })
    }

    fn is_first_rejection(&self, client: IpAddr) -> bool {
        let mut clients = self.clients.lock();
        clients.get_mut(&client).is_some_and(|known| !std::mem::replace(&mut known.has_been_rejected, true))
    }
}

impl Claim {
    async fn acquire(self) -> Option<Room> {
        let permit = Arc::clone(&self.pool.permits).acquire_owned().await.ok()?;
        Some(Room { _permit: permit, _claim: Some(self) })
    }

    fn try_acquire(self) -> Option<Room> {
        let permit = Arc::clone(&self.pool.permits).try_acquire_owned().ok()?;
        Some(Room { _permit: permit, _claim: Some(self) })
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        let mut clients = self.pool.clients.lock();
        let known = clients.get_mut(&self.client).expect("invariant: a client with a claim is known");
        known.open -= 1;
        if known.open == 0 {
            clients.remove(&self.client);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    use super::*;

    const RESERVE: usize = CONNECTIONS_RESERVED_PER_LISTENER;

    fn address(number: u32) -> IpAddr {
        IpAddr::from(number.to_be_bytes())
    }

    fn admit(limit: &ConnectionLimit, client: u32) -> Poll<Option<Room>> {
        pin!(limit.admit(address(client))).poll(&mut Context::from_waker(Waker::noop()))
    }

    /// Admits the clients until one waits or is rejected.
    fn fill(limit: &ConnectionLimit, clients: impl IntoIterator<Item = u32>) -> Vec<Room> {
        let mut rooms = Vec::new();
        for client in clients {
            let Poll::Ready(Some(room)) = admit(limit, client) else { break };
            rooms.push(room);
        }
        rooms
    }

    #[test]
    fn one_listener_can_use_the_whole_pool_but_not_the_reserve_of_another() {
        let pool = ConnectionLimit::new(100);
        let busy = pool.for_listener();
        let other = pool.for_listener();
        let mut rooms = fill(&busy, 0..1000);
        assert_eq!(rooms.len(), 100 + RESERVE);
        assert!(admit(&busy, 1000).is_pending());
        assert_eq!(fill(&other, 0..1000).len(), RESERVE);
        rooms.drain(..10);
        assert_eq!(fill(&other, 0..1000).len(), 10 + RESERVE);
    }

    #[test]
    fn one_address_gets_half_of_the_pool_on_all_listeners_together() {
        let pool = ConnectionLimit::new(100);
        let busy = pool.for_listener();
        let rooms = fill(&busy, [1; 1000]);
        assert_eq!(rooms.len(), 50 + RESERVE / 2);
        assert!(matches!(admit(&busy, 1), Poll::Ready(None)));
        assert!(!pool.shared.is_first_rejection(address(1)), "the rejection is logged only once");
        assert_eq!(fill(&pool.for_listener(), [1; 1000]).len(), RESERVE / 2);
    }

    #[test]
    fn an_address_is_forgotten_with_its_last_connection_so_that_no_sweep_is_needed() {
        let limit = ConnectionLimit::new(100_000);
        let mut rooms = fill(&limit, 0..200_000);
        assert_eq!(rooms.len(), 100_000);
        while rooms.pop().is_some() {
            assert_eq!(limit.shared.clients.lock().len(), rooms.len());
        }
        assert!(limit.reserve.clients.lock().is_empty());
    }
}
