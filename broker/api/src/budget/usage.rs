//! Reports the usage of the budgets that all connections share.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use caudal_broker_base::usage::SharedBudget;
use caudal_broker_runtime::meters::Meters;
use caudal_broker_runtime::views::Views;

use super::clients::{Clients, Memory};
use super::permits::Permits;
use crate::limits::{self, INCOMPLETE_BYTES_MAX, RELAY_POLLS_MAX, REQUESTS_PER_SHARD_MAX};

const CONNECTIONS: SharedBudget = SharedBudget {
    name: "connections",
    unit: "connections of a listener and shard",
    advice: "at the limit, new connections wait; close unused ones, or raise the open-file limit",
};

const REQUESTS: SharedBudget = SharedBudget {
    name: "open_requests",
    unit: "requests and streams of a shard",
    advice: "at the limit, idle streams are closed and requests are throttled; add shards or brokers",
};

const INCOMPLETE: SharedBudget = SharedBudget {
    name: "incomplete_request_bytes",
    unit: "bytes for the incomplete requests of a shard",
    advice: "at the limit, large requests are throttled; look for slow clients",
};

const POLLS: SharedBudget = SharedBudget {
    name: "relayed_polls",
    unit: "relayed long polls",
    advice: "at the limit, further ones wait; spread the consumers over more brokers",
};

const CLIENT_RESPONSES: SharedBudget = SharedBudget {
    name: "client_response_bytes",
    unit: "bytes for the unread responses of one client address",
    advice: "at the limit, its fetch responses are smaller; look for slow or paused consumers",
};

const RESPONSE_RESERVE: SharedBudget = SharedBudget {
    name: "response_reserve_bytes",
    unit: "reserve bytes for the unread responses of one client address",
    advice: "at the limit, its requests wait; look for paused consumers, or lower stall_timeout_ms",
};

const CLIENT_REQUESTS: SharedBudget = SharedBudget {
    name: "client_request_bytes",
    unit: "bytes for the incomplete requests of one client address",
    advice: "at the limit, its large Kafka requests are read one at a time; look for slow producers",
};

const REQUEST_RESERVE: SharedBudget = SharedBudget {
    name: "request_reserve_bytes",
    unit: "reserve bytes for incomplete Kafka requests",
    advice: "at the limit, producers wait for slow ones at the same address; reduce their request size",
};

/// The usage and the limit of each budget that a client address has, for the address that uses most of it.
fn client_usage(clients: &Clients) -> [(SharedBudget, usize, usize); 5] {
    use limits::{REQUEST_RESERVE_BYTES, REQUEST_RESERVE_BYTES_PER_CLIENT};
    let all = clients.memory.all();
    let most = |used: fn(&Memory) -> usize| all.iter().map(|client| used(client)).max().unwrap_or(0);
    let responses = most(|client| client.reserved_responses.load(Relaxed));
    let requests =
        most(|client| REQUEST_RESERVE_BYTES_PER_CLIENT - client.request_reserve.available_permits());
    let all_requests = REQUEST_RESERVE_BYTES - clients.request_reserve.available_permits();
    [
        (CLIENT_RESPONSES, most(|client| client.answers.bytes()), limits::RESPONSE_BYTES_PER_CLIENT_MAX),
        (RESPONSE_RESERVE, responses, limits::RESPONSE_RESERVE_BYTES_PER_CLIENT),
        (CLIENT_REQUESTS, most(|client| client.partial.bytes()), limits::INCOMPLETE_BYTES_TOGETHER),
        (REQUEST_RESERVE, requests, REQUEST_RESERVE_BYTES_PER_CLIENT),
        (REQUEST_RESERVE, all_requests, REQUEST_RESERVE_BYTES),
    ]
}

pub(crate) fn register(views: &Views, meters: Arc<Meters>, polling: Arc<Permits>, clients: Arc<Clients>) {
    views.usage.register(move |_| {
        let mut all = vec![(POLLS, RELAY_POLLS_MAX - polling.available(), RELAY_POLLS_MAX)];
        all.extend(client_usage(&clients));
        for shard in &meters.shards {
            all.push((REQUESTS, shard.open_requests.load(Relaxed), REQUESTS_PER_SHARD_MAX));
            all.push((INCOMPLETE, shard.partial_bytes.load(Relaxed), INCOMPLETE_BYTES_MAX));
            // This includes the permit that a listener holds for its next connection.
            for (free, max) in shard.listeners.lock().iter() {
                all.extend(free.upgrade().map(|free| (CONNECTIONS, max - free.available_permits(), *max)));
            }
        }
        all.into_iter().map(|(budget, used, limit)| budget.usage(used as u64, limit as u64)).collect()
    });
}
