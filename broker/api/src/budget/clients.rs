//! What each client has of the broker. A client is an address.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Weak};

use caudal_broker_runtime::stalls::Outstanding;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::limits;

/// Clients that are remembered before those that have disconnected are removed.
const CLIENTS_KEPT: usize = 1024;

/// One value for each client. It lives as long as a request of that client keeps it.
#[derive(Debug)]
pub(crate) struct ByClient<T, K = IpAddr>(Mutex<BTreeMap<K, Weak<T>>>);

/// The memory that each client uses, over all shards and listeners.
pub(crate) type Clients = ByClient<Memory>;

/// What one client has in memory.
#[derive(Debug)]
pub(crate) struct Memory {
    /// Bytes of incompletely received messages.
    pub partial: Arc<Outstanding>,
    /// Bytes of answers that it has not read.
    pub answers: Arc<Outstanding>,
    /// Allows one message to be read on when there is no room for more.
    pub last: Arc<Semaphore>,
}

impl Default for Memory {
    fn default() -> Memory {
        let outstanding = |max| Arc::new(Outstanding::new(max));
        Memory {
            partial: outstanding(limits::INCOMPLETE_BYTES_TOGETHER),
            answers: outstanding(limits::RESPONSE_BYTES_PER_CLIENT_MAX),
            last: Arc::new(Semaphore::new(1)),
        }
    }
}

impl<T, K> Default for ByClient<T, K> {
    fn default() -> ByClient<T, K> {
        ByClient(Mutex::default())
    }
}

impl<T, K: Ord> ByClient<T, K> {
    /// The value of a client: all callers share one as long as any of them keeps it, then a `new` one is made.
    pub(crate) fn of(&self, client: K, new: impl FnOnce() -> T) -> Arc<T> {
        let mut known = self.0.lock();
        if let Some(own) = known.get(&client).and_then(Weak::upgrade) {
            return own;
        }
        if known.len() >= CLIENTS_KEPT {
            known.retain(|_, own| own.strong_count() > 0);
        }
        let own = Arc::new(new());
        known.insert(client, Arc::downgrade(&own));
        own
    }
}
