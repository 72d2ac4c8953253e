//! What each client has of the broker. A client is an address.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Weak};

use caudal_broker_runtime::stalls::Outstanding;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::limits;

/// Clients that are remembered before those that have disconnected are removed.
const CLIENTS_KEPT: usize = 1024;

/// One value for each client. It lives as long as a request of that client keeps it.
#[derive(Debug)]
pub(crate) struct ByClient<T, K = IpAddr>(Mutex<BTreeMap<K, Weak<T>>>);

/// The memory that each client uses, over all shards and listeners.
#[derive(Debug)]
pub(crate) struct Clients {
    pub memory: ByClient<Memory>,
    /// Bounds the sum of the clients' request reserves, in bytes.
    pub request_reserve: Arc<Semaphore>,
}

impl Default for Clients {
    fn default() -> Clients {
        let request_reserve = Arc::new(Semaphore::new(limits::REQUEST_RESERVE_BYTES));
        Clients { memory: ByClient::default(), request_reserve }
    }
}

impl Clients {
    /// Waits until a client's reserve has space for a whole request. `None` if the request is too large for the reserve.
    pub(crate) async fn reserve(&self, client: &Memory, bytes: usize) -> Option<ReadPermit> {
        if bytes > limits::ORDINARY_REQUEST_BYTES {
            return None;
        }
        let own = Arc::clone(&client.request_reserve).acquire_many_owned(bytes as u32).await.ok()?;
        let shared = Arc::clone(&self.request_reserve).acquire_many_owned(bytes as u32).await.ok()?;
        Some(ReadPermit::Reserved([own, shared]))
    }
}

/// Allows a request to be read although its client's budget is full.
#[derive(Debug)]
pub enum ReadPermit {
    /// The size of the request, from the client's reserve and from the broker's.
    Reserved([OwnedSemaphorePermit; 2]),
    /// For one request of any size.
    Exclusive(OwnedSemaphorePermit),
}

impl ReadPermit {
    /// The bytes that do not count against the budget.
    pub fn reserved_bytes(&self) -> usize {
        match self {
            ReadPermit::Reserved([own, _]) => own.num_permits(),
            ReadPermit::Exclusive(_) => 0,
        }
    }

    /// Whether it is valid for a request of this size.
    pub fn covers(&self, bytes: usize) -> bool {
        matches!(self, ReadPermit::Exclusive(_)) || bytes <= self.reserved_bytes()
    }
}

/// What one client has in memory.
#[derive(Debug)]
pub(crate) struct Memory {
    /// Bytes of incompletely received messages.
    pub partial: Arc<Outstanding>,
    /// Bytes of answers that it has not read.
    pub answers: Arc<Outstanding>,
    /// Allows one message to be read on when there is no room for more.
    pub last: Arc<Semaphore>,
    /// The free bytes of its reserve for requests.
    pub request_reserve: Arc<Semaphore>,
    /// The used bytes of its reserve for responses.
    pub reserved_responses: AtomicUsize,
}

impl Default for Memory {
    fn default() -> Memory {
        let outstanding = |max| Arc::new(Outstanding::new(max));
        Memory {
            partial: outstanding(limits::INCOMPLETE_BYTES_TOGETHER),
            answers: outstanding(limits::RESPONSE_BYTES_PER_CLIENT_MAX),
            last: Arc::new(Semaphore::new(1)),
            request_reserve: Arc::new(Semaphore::new(limits::REQUEST_RESERVE_BYTES_PER_CLIENT)),
            reserved_responses: AtomicUsize::new(0),
        }
    }
}

impl<T, K> Default for ByClient<T, K> {
    fn default() -> ByClient<T, K> {
        ByClient(Mutex::default())
    }
}

impl<T, K: Ord> ByClient<T, K> {
    /// The values that are in use.
    pub(crate) fn all(&self) -> Vec<Arc<T>> {
        self.0.lock().values().filter_map(Weak::upgrade).collect()
    }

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
