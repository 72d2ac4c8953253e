//! Divides the broker's memory for requests, writes and responses among its clients (ADR 66).
//!
//! With enough memory, a client's budgets are the constants of `limits.rs`. With less, one client can fill only a part of the
//! broker's.

use caudal_broker_config::sizing::{Share, Sizing};

use crate::limits;

/// One budget, in bytes.
#[derive(Debug, Clone, Copy)]
pub struct Limit {
    /// For one client address.
    pub client: usize,
    pub broker: usize,
}

#[derive(Debug, Clone, Copy)]
pub struct Sizes {
    /// Above this many bytes of requests, a Kafka request needs a permit.
    pub unreserved_requests: Limit,
    /// The permits for ordinary requests.
    pub request_reserve: Limit,
    /// The permits for larger ones, of all clients.
    pub large_requests: usize,
    /// Above this, requests are rejected. A client's requests that are being served count too.
    pub requests: Limit,
    /// A request that takes more can never be served.
    pub largest_request: usize,
    /// The requests of a user, beyond what its produce quota allows at once.
    pub above_quota_per_user: usize,
    /// Requests and streams of all users while they wait for a quota.
    pub quota_waits: usize,
    /// The part of a client's requests that may be incomplete.
    pub incomplete_per_client: usize,
    pub incomplete_per_shard: usize,
    /// How far ordinary requests may exceed all limits.
    pub extra_for_ordinary: usize,
    /// How far short requests may exceed even that.
    pub extra_for_short: usize,
    /// Unanswered batches of all Kafka connections and produce streams.
    pub writes: usize,
    /// Those that the producers of one shard may send ahead.
    pub sent_ahead_per_shard: u64,
    pub responses: Limit,
    pub response_reserve: Limit,
}

impl Sizes {
    pub fn new(sizing: Sizing) -> Sizes {
        let requests = sizing.bytes(Share::REQUESTS);
        let responses = sizing.bytes(Share::RESPONSES);
        // The unreserved requests and the large ones together are within the broker's limit.
        let unreserved_requests =
            Limit { client: (requests / 8).min(limits::INCOMPLETE_BYTES_TOGETHER), broker: requests / 4 };
        let large_requests = requests / 2;
        let largest_request = requests / 8 + large_requests;
        let per_client = (requests / 4).max(limits::REQUEST_BYTES_PER_CLIENT_MIN);
        let per_broker = unreserved_requests.broker + large_requests;
        // All shards together send ahead less than one partition may have uncommitted, so that batches rarely wait for it.
        let sent_ahead = sizing.bytes_per_shard(Share::WRITES) as u64 / 4;
        Sizes {
            unreserved_requests,
            request_reserve: Limit {
                client: (requests / 8).min(limits::REQUEST_RESERVE_BYTES_PER_CLIENT),
                broker: (requests / 4).min(limits::REQUEST_RESERVE_BYTES),
            },
            large_requests,
            requests: Limit { client: per_client, broker: per_broker },
            largest_request,
            above_quota_per_user: requests / 8,
            quota_waits: requests / 16 * 3,
            incomplete_per_client: largest_request.min(limits::INCOMPLETE_BYTES_PER_CLIENT_MAX),
            incomplete_per_shard: per_broker.min(limits::INCOMPLETE_BYTES_MAX),
            extra_for_ordinary: (requests / 16).min(limits::INCOMPLETE_BYTES_FOR_ORDINARY),
            extra_for_short: (requests / 16).min(limits::INCOMPLETE_BYTES_FOR_SHORT),
            writes: sizing.bytes(Share::WRITES),
            sent_ahead_per_shard: sent_ahead.clamp(limits::STREAMED_BYTES_MIN, limits::STREAMED_BYTES_MAX),
            responses: Limit {
                client: (responses / 4).min(limits::RESPONSE_BYTES_PER_CLIENT_MAX),
                broker: responses / 2,
            },
            response_reserve: Limit {
                client: (responses / 4).min(limits::RESPONSE_RESERVE_BYTES_PER_CLIENT),
                broker: responses / 2,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_memory_takes_the_largest_batch() {
        let sizes = Sizes::new(Sizing::new(*limits::MEMORY_BYTES.start(), 2, 2));
        assert!(sizes.large_requests > limits::BATCH_BYTES_CEILING + limits::ORDINARY_REQUEST_BYTES);
        assert!(sizes.request_reserve.client >= limits::ORDINARY_REQUEST_BYTES);
        assert_eq!(sizes.incomplete_per_client, 30 << 20, "as in docs/reference/limits.md");
    }
}
