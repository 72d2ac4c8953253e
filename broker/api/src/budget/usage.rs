//! Reports the usage of the budgets that all connections share.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use caudal_broker_base::usage::SharedBudget;
use caudal_broker_runtime::meters::Meters;
use caudal_broker_runtime::pacing::outstanding::Outstanding;
use caudal_broker_runtime::views::Views;

use super::clients::{Clients, Memory};
use super::permits::Permits;
use crate::limits::{RELAY_POLLS_MAX, REQUESTS_PER_SHARD_MAX};

const CONNECTIONS: SharedBudget = SharedBudget {
    name: "connections",
    unit: "connections of the broker",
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

/// The usage and the limit of each budget. Of those that a client address has, it is the fullest one.
fn memory_usage(clients: &Clients) -> [(SharedBudget, usize, usize); 11] {
    let sizes = &clients.sizes;
    let all = clients.memory.all();
    let most =
        |of: fn(&Memory) -> &Outstanding| all.iter().map(|client| of(client).bytes()).max().unwrap_or(0);
    let shared = |budget, counter: &Outstanding| (budget, counter.bytes(), counter.limit());
    [
        (CLIENT_RESPONSES, most(|client| &client.answers), sizes.responses.client),
        (RESPONSE_RESERVE, most(|client| &client.response_reserve), sizes.response_reserve.client),
        (CLIENT_REQUESTS, most(|client| &client.partial), sizes.unreserved_requests.client),
        (REQUEST_RESERVE, most(|client| &client.request_reserve), sizes.request_reserve.client),
        (BROKER_REQUESTS, clients.requests.bytes(), sizes.requests.broker),
        shared(REQUEST_RESERVE, &clients.request_reserve),
        shared(BROKER_WRITES, &clients.writes),
        shared(BROKER_RESPONSES, &clients.responses),
        shared(RESPONSE_RESERVE, &clients.response_reserve),
        shared(BROKER_STREAMS, &clients.streams),
        shared(BROKER_WINDOWS, &clients.windows),
    ]
}

pub(crate) fn register(views: &Views, meters: Arc<Meters>, polling: Arc<Permits>, clients: Arc<Clients>) {
    views.usage.register(move |_| {
        let mut all = vec![(POLLS, RELAY_POLLS_MAX - polling.available(), RELAY_POLLS_MAX)];
        all.extend(memory_usage(&clients));
        for shard in &meters.shards {
            all.push((REQUESTS, shard.open_requests.load(Relaxed), REQUESTS_PER_SHARD_MAX));
            all.push((INCOMPLETE, shard.partial_bytes.bytes(), clients.sizes.incomplete_per_shard));
            for (free, max) in shard.listeners.lock().iter() {
                all.extend(free.upgrade().map(|free| (CONNECTIONS, max - free.available_permits(), *max)));
            }
        }
        all.into_iter().map(|(budget, used, limit)| budget.usage(used as u64, limit as u64)).collect()
    });
}
