//! What each client has of the broker's memory. A client is an address.

use std::sync::Arc;

use caudal_broker_config::sizing::{Share, Sizing};
use caudal_broker_runtime::pacing::outstanding::{Charge, Outstanding};

use super::by_client::ByClient;
use super::sizes::Sizes;
use crate::limits;

/// The memory that clients use, over all shards and listeners.
#[derive(Debug)]
pub(crate) struct Clients {
    pub memory: ByClient<Memory>,
    pub sizes: Sizes,
    /// Requests that are arriving or being served. This and the next three are sums of the shards' counters.
    pub requests: Arc<Outstanding>,
    /// Batches that wait for their outcome.
    pub writes: Arc<Outstanding>,
    pub responses: Arc<Outstanding>,
    /// The state of open requests and streams.
    pub streams: Arc<Outstanding>,
    /// The flow-control windows of streams that are not being read.
    pub windows: Arc<Outstanding>,
    /// The part of the requests, streams and windows that waits for a quota.
    pub quota_waits: Arc<Outstanding>,
    /// This and the next two are sums of the counters in each client's [`Memory`].
    pub request_reserve: Arc<Outstanding>,
    large_requests: Arc<Outstanding>,
    pub response_reserve: Outstanding,
}

impl Clients {
    pub(crate) fn new(sizing: Sizing) -> Clients {
        let sizes = Sizes::new(sizing);
        Clients {
            memory: ByClient::default(),
            sizes,
            requests: outstanding(sizes.unreserved_requests.broker),
            writes: outstanding(sizes.writes),
            responses: outstanding(sizes.responses.broker),
            streams: outstanding(sizing.bytes(Share::STREAMS)),
            windows: outstanding(sizing.bytes(Share::WINDOWS)),
            quota_waits: outstanding(sizes.quota_waits),
            request_reserve: outstanding(sizes.request_reserve.broker),
            large_requests: outstanding(sizes.large_requests),
            response_reserve: Outstanding::new(sizes.response_reserve.broker),
        }
    }

    /// Waits until a client has no other large request, and the broker has space for this one.
    pub(crate) async fn admit_large(&self, client: &Memory, bytes: usize) -> ReadPermit {
        let own = client.large_request.charge(bytes).await;
        ReadPermit::Exclusive([own, self.large_requests.charge(bytes).await])
    }

    /// Waits until a client's reserve has space for a whole request. `None` if the request is too large for the reserve.
    pub(crate) async fn reserve(&self, client: &Memory, bytes: usize) -> Option<ReadPermit> {
        if bytes > limits::ORDINARY_REQUEST_BYTES {
            return None;
        }
        let own = client.request_reserve.charge(bytes).await;
        Some(ReadPermit::Reserved([own, self.request_reserve.charge(bytes).await]))
    }
}

/// Allows a request to be read although its client's budget is full.
#[derive(Debug)]
pub enum ReadPermit {
    /// The size of the request, from the client's reserve and from the broker's.
    Reserved([Charge; 2]),
    /// The client's turn for one request of any size, and that size from the broker's budget.
    Exclusive([Charge; 2]),
}

impl ReadPermit {
    /// The bytes that do not count against the budget.
    pub fn reserved_bytes(&self) -> usize {
        match self {
            ReadPermit::Reserved([own, _]) => own.bytes(),
            ReadPermit::Exclusive(_) => 0,
        }
    }
}

/// What one client has in memory.
#[derive(Debug)]
pub(crate) struct Memory {
    /// Requests that are arriving or being served.
    pub requests: Arc<Outstanding>,
    /// The part of them that is incomplete.
    pub partial: Arc<Outstanding>,
    /// Responses that it has not read.
    pub answers: Arc<Outstanding>,
    pub request_reserve: Arc<Outstanding>,
    /// Any request fills this.
    large_request: Arc<Outstanding>,
    pub response_reserve: Outstanding,
}

impl Memory {
    pub(crate) fn new(sizes: &Sizes) -> Memory {
        Memory {
            requests: outstanding(sizes.requests.client),
            partial: outstanding(sizes.unreserved_requests.client),
            answers: outstanding(sizes.responses.client),
            request_reserve: outstanding(sizes.request_reserve.client),
            large_request: outstanding(1),
            response_reserve: Outstanding::new(sizes.response_reserve.client),
        }
    }
}

fn outstanding(max: usize) -> Arc<Outstanding> {
    Arc::new(Outstanding::new(max))
}
