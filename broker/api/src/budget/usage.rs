//! Reports the usage of the budgets that all connections share.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use caudal_broker_base::usage::SharedBudget;
use caudal_broker_config::sizing::{Share, Sizing};
use caudal_broker_runtime::meters::Meters;
use caudal_broker_runtime::views::Views;

use super::clients::{Clients, Memory};
use super::permits::Permits;
use crate::limits::{RELAY_POLLS_MAX, REQUESTS_PER_SHARD_MAX};

const CONNECTIONS: SharedBudget = SharedBudget {
    name: "connections",
    unit: "connections of a listener",
    advice: "at the limit, new connections wait; close unused ones, or raise the open-file limit or memory_bytes",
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

const BROKER_REQUESTS: SharedBudget = SharedBudget {
    name: "broker_request_bytes",
    unit: "bytes for the requests of all clients",
    advice: "at the limit, large requests are throttled; look for slow clients, or raise memory_bytes",
};

const BROKER_WRITES: SharedBudget = SharedBudget {
    name: "broker_write_bytes",
    unit: "bytes for the unacknowledged batches of all producers",
    advice: "at the limit, producers wait; look for slow disks and followers, or raise memory_bytes",
};

const BROKER_RESPONSES: SharedBudget = SharedBudget {
    name: "broker_response_bytes",
    unit: "bytes for the unread responses of all clients",
    advice: "at the limit, fetch responses are smaller; look for paused consumers, or raise memory_bytes",
};

const BROKER_STREAMS: SharedBudget = SharedBudget {
    name: "broker_stream_bytes",
    unit: "bytes for the open requests and streams of all clients",
    advice: "at the limit, idle streams are closed and requests are throttled; raise memory_bytes",
};

const BROKER_WINDOWS: SharedBudget = SharedBudget {
    name: "broker_window_bytes",
    unit: "bytes for the produce streams that have to wait",
    advice: "at the limit, further ones are throttled; look for slow disks and quotas, or raise memory_bytes",
};

/// The usage and the limit of each budget that a client address has, for the address that uses most of it.
fn client_usage(clients: &Clients) -> [(SharedBudget, usize, usize); 5] {
    let sizes = &clients.sizes;
    let all = clients.memory.all();
    let most = |used: &dyn Fn(&Memory) -> usize| all.iter().map(|client| used(client)).max().unwrap_or(0);
    let responses = most(&|client| client.reserved_responses.load(Relaxed));
    let requests = most(&|client| sizes.request_reserve.client - client.request_reserve.available_permits());
    let all_requests = sizes.request_reserve.broker - clients.request_reserve.available_permits();
    [
        (CLIENT_RESPONSES, most(&|client| client.answers.bytes()), sizes.responses.client),
        (RESPONSE_RESERVE, responses, sizes.response_reserve.client),
        (CLIENT_REQUESTS, most(&|client| client.partial.bytes()), sizes.unreserved_requests.client),
        (REQUEST_RESERVE, requests, sizes.request_reserve.client),
        (REQUEST_RESERVE, all_requests, sizes.request_reserve.broker),
    ]
}

/// The same for the budgets that all clients share.
fn broker_usage(clients: &Clients, sizing: Sizing) -> [(SharedBudget, usize, usize); 6] {
    let sizes = &clients.sizes;
    let windows = sizing.bytes(Share::WINDOWS);
    [
        (BROKER_REQUESTS, clients.requests.bytes(), sizes.requests.broker),
        (BROKER_WRITES, clients.writes.bytes(), sizes.writes),
        (BROKER_RESPONSES, clients.responses.bytes(), sizes.responses.broker),
        (RESPONSE_RESERVE, clients.reserved_responses.load(Relaxed), sizes.response_reserve.broker),
        (BROKER_STREAMS, clients.streams.bytes(), sizing.bytes(Share::STREAMS)),
        (BROKER_WINDOWS, windows - clients.windows.available_permits(), windows),
    ]
}

pub(crate) fn register(views: &Views, meters: Arc<Meters>, polling: Arc<Permits>, clients: Arc<Clients>) {
    views.usage.register(move |views| {
        let mut all = vec![(POLLS, RELAY_POLLS_MAX - polling.available(), RELAY_POLLS_MAX)];
        all.extend(client_usage(&clients));
        all.extend(broker_usage(&clients, views.sizing));
        for shard in &meters.shards {
            all.push((REQUESTS, shard.open_requests.load(Relaxed), REQUESTS_PER_SHARD_MAX));
            all.push((INCOMPLETE, shard.partial_bytes.load(Relaxed), clients.sizes.incomplete_per_shard));
            // This includes the permit that each shard holds for its next connection.
            for (free, max) in shard.listeners.lock().iter() {
                all.extend(free.upgrade().map(|free| (CONNECTIONS, max - free.available_permits(), *max)));
            }
        }
        all.into_iter().map(|(budget, used, limit)| budget.usage(used as u64, limit as u64)).collect()
    });
}
