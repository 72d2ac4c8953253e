//! What each client has of the broker. A client is an address.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Weak};

use caudal_broker_config::sizing::{Share, Sizing};
use caudal_broker_runtime::meters::outstanding::Outstanding;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::sizes::Sizes;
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
    pub sizes: Sizes,
    /// Bounds the sum of the clients' request reserves, in bytes.
    pub request_reserve: Arc<Semaphore>,
    /// Bounds the sum of the clients' [`ReadPermit::Exclusive`], in bytes.
    large_requests: Arc<Semaphore>,
    /// Bounds the flow-control windows of streams that are not being read, in bytes.
    pub windows: Arc<Semaphore>,
    /// Requests that are arriving or being served. This and the next three are sums of the shards' counters.
    pub requests: Arc<Outstanding>,
    /// Batches that wait for their outcome.
    pub writes: Arc<Outstanding>,
    pub responses: Arc<Outstanding>,
    /// The state of open requests and streams.
    pub streams: Arc<Outstanding>,
    /// The used bytes of all reserves for responses.
    pub reserved_responses: AtomicUsize,
}

impl Clients {
    pub(crate) fn new(sizing: Sizing) -> Clients {
        let sizes = Sizes::new(sizing);
        Clients {
            memory: ByClient::default(),
            sizes,
            request_reserve: Arc::new(Semaphore::new(sizes.request_reserve.broker)),
            large_requests: Arc::new(Semaphore::new(sizes.large_requests)),
            windows: Arc::new(Semaphore::new(sizing.bytes(Share::WINDOWS))),
            requests: outstanding(sizes.unreserved_requests.broker),
            writes: outstanding(sizes.writes),
            responses: outstanding(sizes.responses.broker),
            streams: outstanding(sizing.bytes(Share::STREAMS)),
            reserved_responses: AtomicUsize::new(0),
        }
    }

    /// Waits until a client has no other large request, and the broker has space for this one.
    pub(crate) async fn admit_large(&self, client: &Memory, bytes: usize) -> Option<ReadPermit> {
        let own = Arc::clone(&client.last).acquire_owned().await.ok()?;
        let bytes = u32::try_from(bytes.min(self.sizes.large_requests)).ok()?;
        let shared = Arc::clone(&self.large_requests).acquire_many_owned(bytes).await.ok()?;
        Some(ReadPermit::Exclusive([own, shared]))
    }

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
    /// The client's turn for one request of any size, and that size from the broker's budget.
    Exclusive([OwnedSemaphorePermit; 2]),
}

impl ReadPermit {
    /// The bytes that do not count against the budget.
    pub fn reserved_bytes(&self) -> usize {
        match self {
            ReadPermit::Reserved([own, _]) => own.num_permits(),
            ReadPermit::Exclusive(_) => 0,
        }
    }
}

/// What one client has in memory.
#[derive(Debug)]
pub(crate) struct Memory {
    /// Bytes of incompletely received messages.
    pub partial: Arc<Outstanding>,
    /// The memory of complete requests that have no response yet.
    pub served: Arc<Outstanding>,
    /// Bytes of answers that it has not read.
    pub answers: Arc<Outstanding>,
    /// Allows one message to be read on when there is no room for more.
    pub last: Arc<Semaphore>,
    /// The free bytes of its reserve for requests.
    pub request_reserve: Arc<Semaphore>,
    /// The used bytes of its reserve for responses.
    pub reserved_responses: AtomicUsize,
}

impl Memory {
    pub(crate) fn new(sizes: &Sizes) -> Memory {
        Memory {
            partial: outstanding(sizes.unreserved_requests.client),
            served: outstanding(sizes.requests.client),
            answers: outstanding(sizes.responses.client),
            last: Arc::new(Semaphore::new(1)),
            request_reserve: Arc::new(Semaphore::new(sizes.request_reserve.client)),
            reserved_responses: AtomicUsize::new(0),
        }
    }
}

fn outstanding(max: usize) -> Arc<Outstanding> {
    Arc::new(Outstanding::new(max))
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
